# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the ``watch`` command as a whole: how it leaves a real terminal, and its optional dependency."""

import os
import signal
import subprocess
import sys

import pytest

from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND, run
from tests.support.systems import unix_module
from tests.support.waiting import TIMEOUT

TERMINAL_MODES = {"alternate screen": b"\x1b[?1049", "mouse clicks": b"\x1b[?1000", "mouse motion": b"\x1b[?1003"}
"""Each of these escape sequences turns a mode on if it ends in "h", and off if it ends in "l"."""


class WatchOnTerminal:
    """A ``watch`` process on a pseudo-terminal, and everything that has been read from that terminal."""

    def __init__(self):
        self.terminal, child_end = unix_module("pty").openpty()
        self.process = subprocess.Popen(
            [*COMMAND, "watch", THREE_NODES_PCAP],
            stdin=child_end,
            stdout=child_end,
            stderr=child_end,
            env={**os.environ, "TERM": "xterm"},
            start_new_session=True,
        )
        os.close(child_end)
        self.output = b""

    def read_until(self, text):
        while text not in self.output:
            chunk = self._read()
            assert chunk, f"watch exited after printing {self.output!r}"
            self.output += chunk

    def read_to_end(self):
        while chunk := self._read():
            self.output += chunk

    def _read(self):
        try:
            return os.read(self.terminal, 65536)
        except OSError:  # how Linux reports that the other end is closed
            return b""

    def close_terminal(self):
        if self.terminal is not None:
            os.close(self.terminal)
            self.terminal = None


@pytest.fixture
def watch():
    """A ``watch`` process that has drawn its first screen."""
    watch = WatchOnTerminal()
    try:
        watch.read_until(b"for help")
        yield watch
    finally:
        watch.process.kill()
        watch.process.wait()
        watch.close_terminal()


def modes_left_on(output):
    return [
        mode
        for mode, sequence in TERMINAL_MODES.items()
        if not 0 <= output.rfind(sequence + b"h") < output.rfind(sequence + b"l")
    ]


@pytest.mark.parametrize(
    "keys_before", [pytest.param(b"", id="overview"), pytest.param(b"/", id="prompt", marks=pytest.mark.long)]
)
def test_ctrl_c_restores_the_terminal_and_exits_0(watch, keys_before):
    if keys_before:
        os.write(watch.terminal, keys_before)
        watch.read_until(b"Search")
    os.write(watch.terminal, b"\x03")
    watch.read_to_end()
    assert watch.process.wait(TIMEOUT) == 0
    assert modes_left_on(watch.output) == []


@pytest.mark.long
@pytest.mark.parametrize("signal_name", ["SIGTERM", "SIGHUP"])
def test_watch_restores_the_terminal_when_a_signal_stops_it(watch, signal_name):
    watch.process.send_signal(signal.Signals[signal_name])
    watch.read_to_end()
    watch.process.wait(TIMEOUT)
    assert modes_left_on(watch.output) == []


@pytest.mark.long
def test_watch_exits_when_its_terminal_is_closed(watch):
    watch.close_terminal()
    assert watch.process.wait(TIMEOUT) is not None


def test_missing_watch_extra_is_reported_with_install_advice(monkeypatch):
    monkeypatch.setitem(sys.modules, "textual", None)
    result = run("watch", THREE_NODES_PCAP)
    assert result.returncode == 1
    assert "needs textual, from the 'watch' extra: run " in result.stderr


def test_textual_is_not_imported_until_watch_runs():
    """It is optional, and slow to import."""
    script = """
import sys
from scapy_chitchat.cli.commands import sniff, timeline, watch
print([name for name in sys.modules if name == "textual"])
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True) == "[]\n"
