# SPDX-License-Identifier: GPL-2.0-or-later
"""``-w -``: a capture on standard output, everything else on standard error."""

from __future__ import annotations

import io
import os
import subprocess

import pytest

from scapy_chitchat import read_messages
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND
from tests.support.systems import needs_unix, unix_module


@pytest.mark.parametrize(
    ("command", "path"),
    [("read", "-"), ("replay", "-"), pytest.param("read", "/dev/stdout", marks=needs_unix("/dev/stdout"))],
)
def test_write_to_stdout_moves_the_text_to_stderr(command: str, path: str) -> None:
    done = subprocess.run([*COMMAND, command, "-w", path, str(THREE_NODES_PCAP)], capture_output=True, check=True)
    written = [message.data for message in read_messages(io.BytesIO(done.stdout))]
    assert written == [message.data for message in read_messages(THREE_NODES_PCAP)]
    assert b"SynAck" in done.stderr


def test_write_to_stdout_exits_2_if_stderr_is_the_same_pipe() -> None:
    done = subprocess.run(
        [*COMMAND, "read", "-w", "-", THREE_NODES_PCAP], stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )
    assert (done.returncode, done.stdout.count(b"\n")) == (2, 1)


def test_write_to_a_terminal_exits_2() -> None:
    ours, theirs = unix_module("pty").openpty()
    done = subprocess.run(
        [*COMMAND, "read", "-w", "-", str(THREE_NODES_PCAP)],
        stdout=theirs,
        stderr=subprocess.PIPE,
        text=True,
        check=False,
    )
    os.close(theirs)
    os.close(ours)
    assert done.returncode == 2
    assert "standard output is a terminal: redirect it to a file" in done.stderr
    assert done.stderr.count("\n") == 1
