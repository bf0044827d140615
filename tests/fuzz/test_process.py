# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for running the user's command, and for stopping everything that it has started."""

import os
import shlex
import signal
import subprocess
import sys
from subprocess import PIPE

import pytest

from scapy_chitchat.fuzz.process import Process, TargetDownError, require_startable
from tests.support.systems import needs_linux, needs_spawn

pytestmark = needs_spawn


def test_process_raises_if_the_program_does_not_exist():
    with pytest.raises(TargetDownError, match="cannot start '/no/such/program'"):
        Process("/no/such/program")


@pytest.mark.parametrize("command", ["A=b node", "~/node", "true && node", "true; node", "node 2>log", "node | cat"])
def test_require_startable_rejects_shell_syntax_and_suggests_sh_c(command):
    with pytest.raises(TargetDownError, match="not run by a shell") as raised:
        require_startable(command)
    suggestion = str(raised.value).partition("use this instead: ")[2]
    assert shlex.split(suggestion) == ["sh", "-c", command]
    require_startable(suggestion)


@pytest.mark.parametrize("command", ["env A=b node", "node --key a=b;c", 'node "a && b"', r"node \; --url a?b&c"])
def test_require_startable_accepts_quoted_or_embedded_shell_characters(command):
    require_startable(command)


def test_start_runs_no_fork_handlers_since_they_would_swallow_ctrl_c():
    program = """
import os
from scapy_chitchat.fuzz.process import Process
os.register_at_fork(after_in_parent=lambda: print("forked"))
Process("sleep 60").end()
"""
    assert subprocess.check_output([sys.executable, "-c", program]) == b""


PARENT_PROGRAM = """
import sys
from concurrent.futures import ThreadPoolExecutor
from scapy_chitchat.fuzz.process import Process

with ThreadPoolExecutor() as thread:
    process = thread.submit(Process, sys.argv[1]).result()
print("running" if process.exit_code is None else "exited", flush=True)
input()
"""
"""Starts a Process and waits. It does so from a thread, because the end of that thread mustn't stop the node."""


@needs_linux("setsid and /proc")
@pytest.mark.parametrize(
    ("signal_name", "prefix"),
    [
        pytest.param("SIGTERM", "env -i", id="node without the environment mark"),
        pytest.param("SIGKILL", 'trap "" TERM; setsid', id="node outside the process group", marks=pytest.mark.long),
    ],
)
def test_node_is_stopped_if_the_program_that_started_it_is_killed(tmp_path, signal_name, prefix):
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    node = f'sh -c "exec > {fifo}; sleep 60; echo survived"'
    command = [sys.executable, "-c", PARENT_PROGRAM, f"sh -c '{prefix} {node} & wait'"]
    with subprocess.Popen(command, stdin=PIPE, stdout=PIPE) as parent, fifo.open("rb") as node_output:
        assert parent.stdout.readline() == b"running\n"
        parent.send_signal(signal.Signals[signal_name])
        assert node_output.read() == b""
