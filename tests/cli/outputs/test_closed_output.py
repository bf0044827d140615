# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for printing when standard output fails. A closed pipe, as after ``| head``, is fine, but a full disk is not.

test_unread_output.py covers the commands that have more to do than print.
"""

import io
import os
import shlex
import stat
import subprocess
import sys

import pytest

from scapy_chitchat.cli import main
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND, restoring_process_state
from tests.support.folders import file_size_limit
from tests.support.systems import needs_linux, needs_unix
from tests.support.waiting import TIMEOUT

each_way_of_printing = pytest.mark.parametrize(
    "command_line",
    [
        "read --json {capture}",
        "read -v {capture}",
        "state {capture}",
        "state --json {capture}",
        "timeline --json {capture}",
        "follow * --json {capture}",
        "report -o - {capture}",
        "wireshark generate -o -",
        "--version",
        "-h",
        "probe -h",
        "fuzz -h",
    ],
)


@pytest.fixture
def exit_code_with(short_capture, monkeypatch):
    """A function that runs a command in this process, with the given file as its standard output."""

    def exit_code_with(stdout, command_line):
        arguments = [word.format(capture=short_capture) for word in command_line.split()]
        monkeypatch.setattr(sys, "argv", ["scapy-chitchat", *arguments])
        monkeypatch.setattr(sys, "stdout", stdout)
        try:
            with restoring_process_state():
                main()
        except SystemExit as system_exit:
            return system_exit.code or 0
        return 0

    return exit_code_with


@each_way_of_printing
def test_closed_pipe_on_stdout_exits_0_silently(exit_code_with, command_line, capfd):
    read_end, write_end = os.pipe()
    os.close(read_end)
    with open(write_end, "w") as closed_pipe:
        assert exit_code_with(closed_pipe, command_line) == 0
        if not command_line.startswith("report"):  # it writes through a descriptor of its own
            assert not stat.S_ISFIFO(os.fstat(write_end).st_mode), "a failed write replaces the pipe"
    assert capfd.readouterr().err == ""


@needs_linux("/dev/full")
@each_way_of_printing
def test_full_disk_on_stdout_exits_1(exit_code_with, command_line, capfd):
    with open("/dev/full", "w") as full_disk:
        assert exit_code_with(full_disk, command_line) == 1
    assert capfd.readouterr().err.endswith("scapy-chitchat: standard output: No space left on device\n")


def test_partial_write_to_unbuffered_stdout_exits_1(exit_code_with, tmp_path, capfd):
    """Most container images set PYTHONUNBUFFERED, with which Python itself would ignore a partial write."""
    with io.TextIOWrapper(io.FileIO(tmp_path / "stdout", "w"), write_through=True) as unbuffered, file_size_limit():
        exit_code = exit_code_with(unbuffered, "state --json {capture}")
    assert exit_code == 1
    assert capfd.readouterr().err == "scapy-chitchat: standard output: File too large\n"


# --- in a real shell ---


def run_in_bash(command_line, **environment):
    script = f"{shlex.join(COMMAND)} {command_line.format(capture=shlex.quote(str(THREE_NODES_PCAP)))}"
    command = ["bash", "-o", "pipefail", "-c", script]
    return subprocess.run(command, capture_output=True, text=True, env=os.environ | environment, timeout=TIMEOUT)


@needs_unix("bash and head")
@pytest.mark.parametrize("command", ["read", pytest.param("timeline", marks=pytest.mark.long)])
def test_piping_into_head_exits_0_silently(command):
    result = run_in_bash(command + " {capture} | head -1")
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.count("\n") == 1


@pytest.mark.long
@pytest.mark.parametrize(
    ("command_line", "stderr"),
    [
        ("read {capture} >&-", ""),
        ("read - <&-", "scapy-chitchat: standard input: not a pcap or pcapng capture\n"),
        ("--version >/dev/full", "scapy-chitchat: standard output: No space left on device\n"),
    ],
    ids=["no stdout", "no stdin", "full stdout"],
)
def test_unusable_standard_stream_causes_no_traceback(command_line, stderr):
    assert run_in_bash(command_line).stderr == stderr


@pytest.mark.long
def test_read_escapes_characters_that_an_ascii_stdout_cannot_encode():
    result = run_in_bash("read -v --count 3 {capture}", PYTHONIOENCODING="ascii")
    assert (result.returncode, result.stderr) == (0, "")
    assert r"h\xe9\xe9" in result.stdout
