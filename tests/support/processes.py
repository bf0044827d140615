# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the command line, Python or pytest in a subprocess."""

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
    """Run a command on a pseudo-terminal of this width, and return its output, including escape sequences."""
    master, slave = unix_module("pty").openpty()
    command = [*COMMAND, *map(str, arguments)]
    variables = {"TERM": "xterm", "COLUMNS": str(columns), "PATH": os.environ["PATH"], **environment}
    process = subprocess.Popen(command, stdout=slave, stderr=slave, env=variables)
    os.close(slave)
    output = b""
    with contextlib.suppress(OSError):  # how Linux reports that the other end is closed
        while chunk := os.read(master, 65536):
            output += chunk
    os.close(master)
    process.wait()
    return output.decode()


def run_and_interrupt(*arguments: object) -> tuple[int, str]:
    """Pipe a capture into a command, and press Ctrl-C once it waits for more. Return its exit code and stderr."""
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
    """Run a script in ``folder``, and return its output. It must succeed without writing to stderr."""
    result = subprocess.run(
        [sys.executable, "-c", text],
        cwd=folder,
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        check=False,
    )
    assert (result.returncode, result.stderr) == (0, "")
    return result.stdout


def run_pytest(folder: Path, *arguments: str | Path) -> tuple[int, str]:
    """Run pytest in ``folder``, without our configuration. Return its exit code and output."""
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "--rootdir", folder, *arguments]
    result = subprocess.run(command, capture_output=True, text=True, check=False, cwd=folder, timeout=300)
    return result.returncode, result.stdout + result.stderr
