# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for sending signals to a running command. tests/util/test_signals.py has quick tests of the handlers."""

import gzip
import signal
import subprocess
import sys
import time
from subprocess import DEVNULL, PIPE

import pytest

from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import COMMAND, PROGRAM
from tests.support.waiting import TIMEOUT

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("command", "signal_name"), [("report", "SIGTERM"), ("report", "SIGINT"), ("export", "SIGHUP")]
)
def test_repeated_signal_still_writes_the_output_and_exits_130(command, signal_name, tmp_path):
    """``timeout`` and a closing terminal both signal twice. The second signal must not interrupt the writing."""
    output = tmp_path / "output"
    # This is more than a pipe can buffer, so the write below only returns once the command has started to read.
    start_of_capture = gzip.decompress(STORY_PCAP.read_bytes())[:500_000]
    with subprocess.Popen([*COMMAND, command, "-", "-o", output], stdin=PIPE, stdout=DEVNULL, stderr=PIPE) as process:
        process.stdin.write(start_of_capture)
        process.stdin.flush()
        for _ in range(2):
            process.send_signal(signal.Signals[signal_name])
            time.sleep(0.02)  # The kernel would merge two signals that are pending at the same time.
        assert process.wait(TIMEOUT) == 130
        assert b"interrupted: the " in process.stderr.read()
    assert output.exists()


def test_read_survives_sighup_under_nohup():
    script = f"import signal; signal.signal(signal.SIGHUP, signal.SIG_IGN); {PROGRAM}"
    with subprocess.Popen([sys.executable, "-c", script, "read", "-"], stdin=PIPE, stdout=PIPE) as process:
        process.stdin.write(THREE_NODES_PCAP.read_bytes())
        process.stdin.flush()
        process.stdout.readline()  # By now, the command has installed its signal handlers.
        process.send_signal(signal.SIGHUP)
        process.communicate(timeout=TIMEOUT)
    assert process.returncode == 0
