# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the tests of live capture."""

import signal
import time
from contextlib import ExitStack

import pytest

from scapy_chitchat.capture.sniffing import deadline, dumpcap_tcpdump, live
from tests.support.lab import Lab


@pytest.fixture
def lab(namespaces):
    """A host with two links, in network namespaces. See tests/support/lab.py."""
    with ExitStack() as stack:
        yield Lab(stack)


class FakeClock:
    """Replaces the ``time`` module in the live capture's modules. Time only passes when it is advanced or slept."""

    def __init__(self):
        self._monotonic_ns = 1000 * 10**9
        self._system_ns = 1_800_000_000 * 10**9
        self.is_frozen = False
        """While this is true, not even ``sleep`` advances the clock, so nothing can time out."""

    def monotonic(self):
        return self._monotonic_ns / 10**9

    def time_ns(self):
        return self._system_ns

    def advance(self, seconds):
        self._monotonic_ns += round(seconds * 10**9)
        self.shift_system_time(seconds)

    def shift_system_time(self, seconds):
        """Change only the system clock, as NTP or an administrator might."""
        self._system_ns += round(seconds * 10**9)

    def sleep(self, seconds):
        time.sleep(0.001)  # give real threads and processes a turn
        if not self.is_frozen:
            self.advance(seconds)


@pytest.fixture
def clock(monkeypatch):
    clock = FakeClock()
    for module in (deadline, dumpcap_tcpdump, live):
        monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture(autouse=True)
def _restore_signal_handlers():
    """A live capture leaves these signals ignored, which the child processes of later tests would inherit."""
    numbers = [getattr(signal, name) for name in ("SIGUSR1", "SIGUSR2", "SIGINFO") if hasattr(signal, name)]
    handlers = {number: signal.getsignal(number) for number in numbers}
    yield
    for number, handler in handlers.items():
        signal.signal(number, handler)
