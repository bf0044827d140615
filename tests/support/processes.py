# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the command line, Python and pytest in processes of their own."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND
from tests.support.systems import unix_module


def run_on_terminal(columns: int, *arguments: object, **environment: str) -> str:
    """What a terminal of so many columns shows."""
    master, slave = unix_module("pty").openpty()
    command = [*COMMAND, *map(str, arguments)]
    settled = {"TERM": "xterm", "COLUMNS": str(columns), "PATH": os.environ["PATH"], **environment}
    process = subprocess.Popen(command, stdout=slave, stderr=slave, env=settled)
    os.close(slave)
    seen = b""
    with contextlib.suppress(OSError):  # the other end is closed
        while piece := os.read(master, 65536):
            seen += piece
    os.close(master)
    process.wait()
    return seen.decode()


def run_and_interrupt(*arguments: object) -> tuple[int, str]:
    """Exit code and complaints of a command that gets a capture from standard input, and Ctrl-C when it wants more."""
    process = subprocess.Popen(
        [*COMMAND, *map(str, arguments)],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.default_int_handler),
    )
    assert process.stdin is not None
    process.stdin.write(THREE_NODES_PCAP.read_bytes())
    process.stdin.flush()
    while "pipe_read" not in Path(f"/proc/{process.pid}/wchan").read_text("utf-8"):
        assert process.poll() is None
        time.sleep(0.05)
    process.send_signal(signal.SIGINT)
    _, error = process.communicate(timeout=120)
    return process.returncode, error.decode()


def run_python(text: str, folder: Path, **environment: str) -> str:
    """What Python prints when it runs this in a folder that is not ours."""
    done = subprocess.run(
        [sys.executable, "-c", text],
        cwd=folder,
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def run_pytest(folder: Path, *arguments: str | Path) -> tuple[int, str]:
    """Exit code and output of pytest in an empty folder."""
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--rootdir", folder, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder, timeout=300)
    return done.returncode, done.stdout + done.stderr
