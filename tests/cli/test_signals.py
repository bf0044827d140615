# SPDX-License-Identifier: GPL-2.0-or-later
"""Commands that are ended by a signal."""

from __future__ import annotations

import gzip
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import COMMAND, PROGRAM
from tests.support.waiting import TIMEOUT

pytestmark = pytest.mark.long


@pytest.mark.parametrize(("command", "way"), [("report", "SIGTERM"), ("report", "SIGINT"), ("export", "SIGHUP")])
def test_repeated_signal_still_writes_the_output_and_exits_130(command: str, way: str, tmp_path: Path) -> None:
    """The signal comes twice, as ``timeout`` and a terminal that closes send it."""
    written = tmp_path / "written"
    with subprocess.Popen(
        [*COMMAND, command, "-", "-o", str(written)],
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    ) as process:
        assert process.stdin
        assert process.stderr
        process.stdin.write(gzip.decompress(STORY_PCAP.read_bytes()))
        process.stdin.flush()
        for _ in range(2):
            os.kill(process.pid, signal.Signals[way])
            time.sleep(0.02)  # or the kernel makes one of them
        assert process.wait(TIMEOUT) == 130
        assert b"interrupted: the " in process.stderr.read()
    assert written.exists()


def test_ignored_sighup_stays_ignored() -> None:
    ignoring = f"import signal; signal.signal(signal.SIGHUP, signal.SIG_IGN); {PROGRAM}"
    with subprocess.Popen(
        [sys.executable, "-c", ignoring, "read", "-"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdin
        assert process.stdout
        process.stdin.write(THREE_NODES_PCAP.read_bytes())
        process.stdin.flush()
        process.stdout.readline()
        os.kill(process.pid, signal.SIGHUP)
        process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0
