# SPDX-License-Identifier: GPL-2.0-or-later
"""The fuzzer's causes are true and its "passed" can be trusted, for applications with timers, delays and checks.

``python -m tests.fuzz.search.test_culprits FIRST LAST [SECONDS]`` judges any other seeds.
"""

from __future__ import annotations

import sys
from collections import Counter
from contextlib import closing

import pytest

from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.search.controls import Controls
from scapy_chitchat.fuzz.workflows import reproduction
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from tests.support.model_applications import (
    Application,
    ModelTarget,
    campaign_findings,
    reproduce_outcome,
    virtual_time,
)

SECONDS = 1800


def minimized(application, clock, seed, finding):
    with closing(ModelTarget(application, clock, seed)) as target:
        minimization = Minimization(finding, target)
        minimization.run(10 * SECONDS, lambda _: None)
    return minimization.finding


def judge(seed, seconds=SECONDS):
    """Return the verdicts about the campaign against one application. A short one is finished by minimizing."""
    application, verdicts = Application.with_one_bug(seed), set()
    with virtual_time() as clock:
        for finding in campaign_findings(application, clock, seed, seconds, stop_on_first=seed % 2 == 0):
            if (outcome := reproduce_outcome(application, clock, seed, finding)) != "fails":
                verdicts.add(f"unfixed bug {outcome}")
            if not finding.cause and seconds < SECONDS:
                finding = minimized(application, clock, seed, finding)
            if finding.cause:
                verdicts.add(
                    "true cause"
                    if application.bug_of(finding).is_described_by(finding.cause)
                    else f"wrong cause: {finding.cause}"
                )
            elif "cause unknown" not in finding.title:
                verdicts.add("wrong title")
            verdicts.add("found")
    return verdicts


@pytest.mark.parametrize("seed", [*range(1, 7), *(pytest.param(seed, marks=pytest.mark.long) for seed in range(7, 61))])
def test_campaign_finds_a_planted_bug_and_its_true_cause(seed):
    assert judge(seed) == {"found", "true cause"}


@pytest.mark.long
@pytest.mark.parametrize("seed", range(64, 73))
def test_minimize_finds_the_true_cause_after_a_short_campaign(seed):
    assert judge(seed, 60) == {"found", "true cause"}


def test_reproduce_only_passes_a_fix_if_the_case_has_failed_before():
    application = Application.with_one_bug(1)
    with virtual_time() as clock:
        (finding,) = campaign_findings(application, clock, 1, SECONDS)
        assert reproduce_outcome(application, clock, 1, finding, has_bug=False) == "passes"
        finding.reproduced = 0
        assert reproduce_outcome(application, clock, 1, finding, has_bug=False) == "cannot tell"


@pytest.mark.long
@pytest.mark.parametrize(
    ("verdict", "change"),
    [
        ("wrong cause", (Controls, "run", lambda *_: None)),
        ("unfixed bug passes", (reproduction, "patient_trials", lambda target, finding: [Trial(target, finding)])),
    ],
)
def test_judge_notices_if_a_safeguard_of_the_fuzzer_is_removed(verdict, change, monkeypatch):
    monkeypatch.setattr(*change)
    assert any(each.startswith(verdict) for seed in range(1, 200) for each in judge(seed))


if __name__ == "__main__":
    first, last, *seconds = map(int, sys.argv[1:])
    counts = Counter()
    for seed in range(first, last + 1):
        verdicts = judge(seed, *seconds)
        counts.update(verdict.partition(":")[0] for verdict in verdicts)
        if verdicts != {"found", "true cause"}:
            print(seed, sorted(verdicts), Application.with_one_bug(seed), flush=True)
    print(f"{last - first + 1} applications:", ", ".join(f"{name} {count}" for name, count in counts.most_common()))
