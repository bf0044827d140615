# SPDX-License-Identifier: GPL-2.0-or-later
"""The fuzzer finds most bugs of an application in a minute, although each hides the others.

``python -m tests.fuzz.search.test_scheduler FIRST LAST [SECONDS]`` judges any seeds.
"""

from __future__ import annotations

import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import pytest

from tests.support.model_applications import KEYS, Application, Bug, campaign_findings, reproduce_outcome, virtual_time


def judge(seed, seconds=60):
    """Count the bugs that a run finds in an application with four, and what becomes of its findings."""
    application, counts, found = Application.with_four_bugs(seed), Counter(bugs=4), set()
    with virtual_time() as clock:
        for finding in campaign_findings(application, clock, seed, seconds):
            bug = application.bug_of(finding)
            found.add(bug)
            counts["confirmed"] += finding.reproduced > 0
            if finding.cause:
                counts["true cause" if bug.is_described_by(finding.cause) else "wrong cause"] += 1
            counts[f"reproduce: {reproduce_outcome(application, clock, seed, finding)}"] += 1
    return counts + Counter(found=len(found))


@pytest.mark.long
def test_one_minute_run_finds_three_quarters_of_the_bugs():
    counts = sum(map(judge, range(1, 16)), Counter())
    assert 4 * counts["found"] >= 3 * counts["bugs"]
    assert counts["wrong cause"] == counts["reproduce: passes"] == 0


def first_findings(seconds, *bugs, **settings):
    with virtual_time() as clock:
        return list(campaign_findings(Application(bugs, KEYS, **settings), clock, 1, seconds, stop_on_first=True))


@pytest.mark.parametrize("symptom", ["panic", "request"])
def test_members_stay_live_until_a_slow_timer_sees_them(symptom):
    application = Application((Bug("key", symptom),), KEYS, timer=5, is_punctual=True, initial_interval=0.1)
    with virtual_time() as clock:
        (finding,) = campaign_findings(application, clock, 1, 20, stop_on_first=True)
        assert finding.reproduced == 1
        assert reproduce_outcome(application, clock, 1, finding) == "fails"


def test_check_that_fails_while_any_member_is_live_is_not_a_finding():
    assert first_findings(60, Bug("url", "check"), routes_requests=True) == [], "it has no such key"
    (finding,) = first_findings(600, Bug("twin", "check"), routes_requests=True)
    assert "two generations" in finding.cause


def test_failure_is_reported_even_if_time_runs_out_during_its_test():
    assert [each.kind for each in first_findings(2, Bug("key", "check"))] == ["check"]


if __name__ == "__main__":
    first, last, seconds, *_ = *map(int, sys.argv[1:]), 60
    total, seeds = Counter(), range(first, last + 1)
    with ProcessPoolExecutor() as pool:
        for seed, counts in zip(seeds, pool.map(partial(judge, seconds=seconds), seeds), strict=True):
            total += counts
            if counts["wrong cause"] or counts["reproduce: passes"]:
                print(seed, dict(counts), flush=True)
    print(", ".join(f"{name} {count}" for name, count in total.most_common()))
