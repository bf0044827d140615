# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the fuzzer names the true cause of a bug, and that ``fuzz reproduce`` never passes an unfixed one.

Each seed generates a model application with one bug, which may depend on timers, delays or a health check. To try other
seeds, run ``python -m tests.fuzz.search.test_culprits FIRST LAST [SECONDS]``.
"""

import sys
from collections import Counter
from types import SimpleNamespace

import pytest

from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.search import member_tests
from scapy_chitchat.fuzz.search.controls import Controls
from scapy_chitchat.fuzz.search.culprits import _BisectionTests
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.workflows import reproduction
from tests.support.model_applications import Application, campaign_findings, minimize, reproduce_outcome, virtual_time

FULL_RUN_SECONDS = 1800
"""Enough virtual time for a campaign to explain any bug."""

PERFECT = {"found", "true cause"}


def judge(seed, seconds=FULL_RUN_SECONDS):
    """Fuzz the seed's application, and return a set of verdicts on the fuzzer, which should be ``PERFECT``.

    If the campaign is too short to find the cause, ``fuzz minimize`` gets a chance to finish the job.
    """
    application = Application.with_one_bug(seed)
    verdicts = set()
    with virtual_time() as clock:
        for finding in campaign_findings(application, clock, seed, seconds, stop_on_first=seed % 2 == 0):
            verdicts.add("found")
            outcome = reproduce_outcome(application, clock, seed, finding)
            if outcome != "fails":
                verdicts.add(f"unfixed bug {outcome}")

            if not finding.cause and seconds < FULL_RUN_SECONDS:
                finding = minimize(application, clock, finding, 10 * FULL_RUN_SECONDS, seed).finding
            if finding.cause:
                is_true = application.bug_of(finding).is_described_by(finding.cause)
                verdicts.add("true cause" if is_true else f"wrong cause: {finding.cause}")
            elif "cause unknown" not in finding.title:
                verdicts.add("wrong title")
    return verdicts


@pytest.mark.parametrize("seed", [*range(1, 7), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(7, 41))])
def test_campaign_finds_a_planted_bug_and_its_true_cause(seed):
    assert judge(seed) == PERFECT


@pytest.mark.long
@pytest.mark.parametrize("seed", range(64, 73))
def test_minimize_finds_the_true_cause_after_a_short_campaign(seed):
    assert judge(seed, seconds=60) == PERFECT


def test_reproduce_only_passes_a_fix_if_the_case_has_failed_before(clock):
    application = Application.with_one_bug(1)
    (finding,) = campaign_findings(application, clock, seed=1, seconds=FULL_RUN_SECONDS, stop_on_first=True)
    assert reproduce_outcome(application, clock, 1, finding, has_bug=False) == "passes"
    finding.reproduced = 0
    assert reproduce_outcome(application, clock, 1, finding, has_bug=False) == "cannot tell"


@pytest.mark.parametrize(
    ("lag", "expected_wait"),
    [
        pytest.param(0.0, 0.3, id="minimum"),
        pytest.param(2.0, 4.0, id="twice the lag"),
        pytest.param(9.0, 10.5, id="maximum"),
    ],
)
def test_bisection_waits_twice_as_long_as_the_failure_took_within_limits(lag, expected_wait):
    tests_run = []
    tester = SimpleNamespace(usual_wait=0.0, run=tests_run.append)
    failed = SimpleNamespace(test=member_tests.Test([], LifeStep.DEATH, wait=1.0), lag=lag)
    _BisectionTests(tester, player=None, original=failed, is_thorough=False).fails([])
    assert [test.wait for test in tests_run] == [expected_wait]


# --- the tests above can fail ---


def first_seed_with(verdict, start=1):
    for seed in range(start, start + 200):
        if verdict in {text.partition(":")[0] for text in judge(seed)}:
            return seed
    return None


@pytest.mark.long
def test_judge_reports_a_wrong_cause_if_the_fuzzer_runs_no_controls(monkeypatch):
    monkeypatch.setattr(Controls, "run", lambda *_: None)
    assert first_seed_with("wrong cause") is not None


@pytest.mark.long
def test_judge_reports_a_false_pass_if_reproduce_does_not_wait_for_timers(monkeypatch):
    monkeypatch.setattr(reproduction, "patient_trials", lambda target, finding: [Trial(target, finding)])
    assert first_seed_with("unfixed bug passes", start=155) is not None  # the earlier seeds don't show it


def main(first, last, seconds=FULL_RUN_SECONDS):
    counts = Counter()
    for seed in range(first, last + 1):
        verdicts = judge(seed, seconds)
        counts.update(verdict.partition(":")[0] for verdict in verdicts)
        if verdicts != PERFECT:
            print(seed, sorted(verdicts), Application.with_one_bug(seed), flush=True)
    print(f"{last - first + 1} applications:", ", ".join(f"{name} {count}" for name, count in counts.most_common()))


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
