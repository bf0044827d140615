# SPDX-License-Identifier: GPL-2.0-or-later
"""Bisection finds the culprit with few restarts."""

from scapy_chitchat.fuzz.search.bisection import first_culprit


def test_first_culprit_runs_fewer_failing_tests_if_the_node_starts_slowly():
    def failures(culprit, start):
        results = []
        found = first_culprit(list(range(128)), lambda part: results.append(culprit in part) or results[-1], 0.5, start)
        assert found == culprit
        return sum(results)

    assert sum(failures(each, 9) for each in range(128)) < 2 * 128 < sum(failures(each, 0.1) for each in range(128))
