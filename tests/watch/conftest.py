# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixtures for the tests of ``watch``."""

import pytest

_A_DAY = 86_400


@pytest.fixture(autouse=True)
def _status_line_ignores_the_clock(monkeypatch):
    """Keep messages in the status line, since on a busy machine they could disappear before a test has seen them.

    For the same reason, a slow answer doesn't count as a stall. The tests of these timeouts set their own.
    """
    monkeypatch.setattr("scapy_chitchat.watch.screens.host.MESSAGE_SECONDS", _A_DAY)
    monkeypatch.setattr("scapy_chitchat.watch.screens.host.STALLED_AFTER", _A_DAY)
    monkeypatch.setattr("scapy_chitchat.watch.backend.watcher.NEWS_SECONDS", _A_DAY)
