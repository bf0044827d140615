# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``watching_reader``, which stops a command that isn't writing when its output loses its reader."""

import signal
import sys
from contextlib import redirect_stdout
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from scapy_chitchat.util.outputs import reader_watch
from scapy_chitchat.util.outputs.reader_watch import watching_reader
from tests.support.systems import needs_linux
from tests.support.waiting import TIMEOUT, wait_until_at_least

pytestmark = needs_linux("reliable poll() for closed pipes")


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr(reader_watch, "GRACE_SECONDS", 0)
    monkeypatch.setattr(reader_watch, "_CHECK_INTERVAL", 0.001)


def printing_to(pipe):
    return redirect_stdout(SimpleNamespace(buffer=pipe.writer))


def test_watching_reader_calls_stop_once_after_the_reader_has_gone(stdout_pipe):
    stop = Mock()
    with printing_to(stdout_pipe), watching_reader(stop):
        stdout_pipe.reader.close()
        wait_until_at_least(lambda: stop.call_count, 1)
    stop.assert_called_once_with()


def test_watching_reader_also_watches_a_capture_that_is_written_to_stdout(stdout_pipe, monkeypatch):
    """With ``-w -``, the capture has the real standard output, and printed text goes to standard error."""
    monkeypatch.setattr(reader_watch, "OPEN_OUTPUTS", [stdout_pipe.writer])
    stop = Mock()
    with redirect_stdout(sys.stderr), watching_reader(stop):
        stdout_pipe.reader.close()
        wait_until_at_least(lambda: stop.call_count, 1)


def test_watching_reader_does_not_call_stop_while_there_is_a_reader(stdout_pipe, monkeypatch):
    has_lost_reader = Mock(wraps=stdout_pipe.writer.has_lost_reader)
    monkeypatch.setattr(stdout_pipe.writer, "has_lost_reader", has_lost_reader)
    stop = Mock()
    with printing_to(stdout_pipe), watching_reader(stop):
        wait_until_at_least(lambda: has_lost_reader.call_count, 3)
    stop.assert_not_called()


def test_watching_reader_does_not_call_stop_if_the_input_will_end(stdout_pipe):
    stop, is_endless = Mock(), Mock(return_value=False)
    with printing_to(stdout_pipe), watching_reader(stop, is_endless):
        stdout_pipe.reader.close()
        wait_until_at_least(lambda: is_endless.call_count, 1)
    stop.assert_not_called()


def test_watching_reader_does_not_call_stop_during_the_grace_period(stdout_pipe, monkeypatch):
    monkeypatch.setattr(reader_watch, "GRACE_SECONDS", TIMEOUT)
    has_lost_reader = Mock(return_value=True)
    monkeypatch.setattr(stdout_pipe.writer, "has_lost_reader", has_lost_reader)
    stop = Mock()
    with printing_to(stdout_pipe), watching_reader(stop):
        wait_until_at_least(lambda: has_lost_reader.call_count, 1)
    stop.assert_not_called()


def test_watching_reader_restores_the_signal_handler_that_it_borrowed(stdout_pipe):
    previous_handler = signal.getsignal(signal.SIGWINCH)
    with printing_to(stdout_pipe), watching_reader(Mock()):
        assert signal.getsignal(signal.SIGWINCH) is not previous_handler
    assert signal.getsignal(signal.SIGWINCH) is previous_handler
