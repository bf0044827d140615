# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the watchdog, a script that stops the node if the fuzzer dies.

The fuzzer writes the node's process group to the watchdog's stdin. When that pipe closes, the fuzzer is gone.
"""

import signal
import subprocess
import sys
import uuid
from subprocess import PIPE

import pytest

from scapy_chitchat.fuzz import watchdog
from tests.support.systems import needs_linux
from tests.support.waiting import TIMEOUT

pytestmark = needs_linux("/proc")

PYTHON = [sys.executable, "-I", "-S"]


@pytest.fixture
def mark():
    """The value of the environment variable by which the watchdog recognizes the node's processes."""
    return uuid.uuid4().hex


@pytest.fixture
def node(mark):
    command = [*PYTHON, "-c", "print('started', flush=True); input()"]
    with subprocess.Popen(command, env={"MARK": mark}, start_new_session=True, stdin=PIPE, stdout=PIPE) as process:
        process.stdout.readline()
        yield process


def start_watchdog(mark):
    """Start the watchdog with an empty PATH, because it mustn't rely on programs such as ``kill`` or ``ps``."""
    return subprocess.Popen([*PYTHON, watchdog.SCRIPT, f"MARK={mark}"], env={"PATH": ""}, stdin=PIPE)


def test_watchdog_terminates_the_process_group_when_its_stdin_closes(node, mark):
    with start_watchdog(mark) as process:
        process.stdin.write(b"%d\n" % node.pid)
        process.stdin.close()
        assert node.wait(TIMEOUT) == -signal.SIGTERM
    assert process.returncode == 0


def test_watchdog_kills_marked_processes_if_it_was_never_told_the_group(node, mark):
    with start_watchdog(mark) as process:
        process.stdin.close()
        assert node.wait(TIMEOUT) == -signal.SIGKILL
    assert process.returncode == 0


def test_watchdog_kills_a_node_that_only_gets_its_mark_after_the_fuzzer_has_died(mark):
    with start_watchdog(mark) as process:
        process.stdin.close()
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0.5)
        with subprocess.Popen([*PYTHON, "-c", "input()"], env={"MARK": mark}, stdin=PIPE) as node:
            assert node.wait(TIMEOUT) == -signal.SIGKILL
