# SPDX-License-Identifier: GPL-2.0-or-later
"""``-w -``: a capture on standard output, everything else on standard error."""

from __future__ import annotations

import io
import os
import pty
import subprocess
import sys

import pytest

from scapy_chitchat import read_messages
from tests.support import PCAPS
from tools.live import PROGRAM

THREE = PCAPS / "v0-three-nodes.pcap"
COMMAND = [sys.executable, "-c", PROGRAM]


@pytest.mark.parametrize("command", ["read", "replay"])
def test_a_capture_goes_to_standard_output(command: str) -> None:
    done = subprocess.run([*COMMAND, command, "-w", "-", str(THREE)], capture_output=True, check=True)
    written = [message.data for message in read_messages(io.BytesIO(done.stdout))]
    assert written == [message.data for message in read_messages(THREE)]
    assert b"SynAck" in done.stderr


def test_a_terminal_gets_no_capture() -> None:
    ours, theirs = pty.openpty()
    done = subprocess.run(
        [*COMMAND, "read", "-w", "-", str(THREE)], stdout=theirs, stderr=subprocess.PIPE, text=True, check=False
    )
    os.close(theirs)
    os.close(ours)
    assert done.returncode == 2
    assert "standard output is a terminal: add > FILE" in done.stderr
    assert done.stderr.count("\n") == 1
