# SPDX-License-Identifier: GPL-2.0-or-later
"""The watchdog stops a node once the pipe from the fuzzer closes."""

from __future__ import annotations

import signal
import subprocess
import sys
import uuid

import pytest

from scapy_chitchat.fuzz import watchdog
from tests.support.systems import needs_linux


@needs_linux("/proc")
@pytest.mark.parametrize(("knows_group", "expected"), [(True, "SIGTERM"), (False, "SIGKILL")])
def test_watchdog_stops_the_node_when_its_stdin_closes(knows_group: bool, expected: str) -> None:
    mark = uuid.uuid4().hex
    node_command = [sys.executable, "-I", "-S", "-c", "print(flush=True); input()"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(node_command, env={"MARK": mark}, start_new_session=True, **pipes) as node:
        node.stdout.readline()
        command = [sys.executable, "-I", "-S", watchdog.SCRIPT, f"MARK={mark}"]
        with subprocess.Popen(command, env={"PATH": ""}, stdin=subprocess.PIPE) as process:
            process.stdin.write(b"%d\n" % node.pid if knows_group else b"")
            process.stdin.close()
            assert node.wait() == -signal.Signals[expected]
        assert process.returncode == 0
