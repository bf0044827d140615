# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the bisection that finds the one member that makes a node fail."""

from statistics import mean

from scapy_chitchat.fuzz.search.bisection import first_culprit

SUSPECTS = list(range(128))


def failing_tests_to_find(culprit, start_seconds):
    failures = 0

    def fails(members):
        nonlocal failures
        failures += culprit in members
        return culprit in members

    assert first_culprit(SUSPECTS, fails, test_seconds=0.5, start_seconds=start_seconds) == culprit
    return failures


def test_first_culprit_runs_fewer_failing_tests_if_the_node_starts_slowly():
    """Each failing test costs a restart. Plain halving takes 7 tests here, and on average half of them fail."""
    assert mean(failing_tests_to_find(culprit, start_seconds=0.1) for culprit in SUSPECTS) == 3.5
    assert mean(failing_tests_to_find(culprit, start_seconds=9) for culprit in SUSPECTS) < 2
