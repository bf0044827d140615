# SPDX-License-Identifier: GPL-2.0-or-later
"""``TimeCounts`` may count too many occurrences in a period, but never too few."""

import pytest

from scapy_chitchat.util.time_counts import TimeCounts

SECOND = 10**9


def test_slack_widens_a_period_at_both_ends():
    counts = TimeCounts()
    for second in (4, 5, 25, 26):
        counts.add(second * SECOND)
    counts.slack = 5 * SECOND
    assert counts.between(10 * SECOND, 20 * SECOND) == 2


def test_forgotten_occurrences_count_in_any_period_that_may_have_had_them(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.util.time_counts._MAX_SECONDS", 2)
    counts = TimeCounts()
    for second in range(1, 6):
        counts.add(second * SECOND)
    assert [counts.between(since * SECOND, 9 * SECOND) for since in (3, 4)] == [5, 2]


@pytest.mark.parametrize("max_seconds", [0, 10], ids=["forgotten", "remembered"])
def test_occurrence_counts_in_a_period_that_starts_within_its_second(monkeypatch, max_seconds):
    monkeypatch.setattr("scapy_chitchat.util.time_counts._MAX_SECONDS", max_seconds)
    counts = TimeCounts()
    counts.add(10_700_000_000)
    assert [counts.between(since * SECOND, 12 * SECOND) for since in (10.5, 11)] == [1, 0]
