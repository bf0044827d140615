# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the fuzzer stops a node on macOS, by simulating the system call that behaves differently there."""

import errno
import os
from unittest.mock import Mock

import pytest

from scapy_chitchat.fuzz.process import Process
from tests.support.systems import needs_unix


@needs_unix("process groups")
def test_ending_a_crashed_node_tolerates_eperm_on_macos(monkeypatch):
    """killpg fails with EPERM if the group only contains a zombie (xnu, killpg1 in bsd/kern/kern_sig.c)."""
    node = Process("false")
    monkeypatch.setattr(os, "killpg", Mock(side_effect=PermissionError(errno.EPERM, "Operation not permitted")))
    node.terminate(1)
    node.end()
    with pytest.raises(ChildProcessError):  # because the zombie has already been reaped
        os.waitpid(node.pid, os.WNOHANG)
