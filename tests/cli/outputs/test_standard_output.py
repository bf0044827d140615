# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``-w -``, which writes a capture to standard output and moves all text to standard error."""

import io
import os
import subprocess

import pytest

from scapy_chitchat import read_messages
from tests.support.commands import COMMAND, run
from tests.support.systems import needs_unix, unix_module


def payloads(capture):
    return [message.data for message in read_messages(capture)]


@pytest.mark.parametrize("command", ["read", "replay"])
def test_write_to_stdout_moves_the_text_to_stderr(command, short_capture, tmp_path):
    result = run(command, "-w", "-", short_capture, append_to=tmp_path / "stdout")
    assert payloads(tmp_path / "stdout") == payloads(short_capture)
    assert "SynAck" in result.stderr


@needs_unix("/dev/stdout")
def test_write_to_dev_stdout_works_like_a_dash(short_capture):
    result = subprocess.run([*COMMAND, "read", "-w", "/dev/stdout", short_capture], capture_output=True, check=True)
    assert payloads(io.BytesIO(result.stdout)) == payloads(short_capture)
    assert b"SynAck" in result.stderr


def test_write_to_stdout_exits_2_if_stderr_is_the_same_pipe(short_capture):
    command = [*COMMAND, "read", "-w", "-", short_capture]
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert result.returncode == 2
    assert result.stdout.count(b"\n") == 1


def test_write_to_a_terminal_exits_2(short_capture):
    controller, terminal = unix_module("pty").openpty()
    command = [*COMMAND, "read", "-w", "-", short_capture]
    result = subprocess.run(command, stdout=terminal, stderr=subprocess.PIPE, text=True)
    os.close(terminal)
    os.close(controller)
    assert result.returncode == 2
    assert "standard output is a terminal" in result.stderr
    assert result.stderr.count("\n") == 1
