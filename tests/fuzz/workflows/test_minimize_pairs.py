# SPDX-License-Identifier: GPL-2.0-or-later
"""``fuzz minimize`` says when no single member is to blame, and asks for enough time to find a pair."""

from contextlib import closing

import pytest

from scapy_chitchat.fuzz.search.stored_cases import NO_SINGLE_CULPRIT
from scapy_chitchat.fuzz.workflows.minimization import Minimization
from tests.support.model_applications import KEYS, Application, Bug, ModelTarget, run_campaign, virtual_time


def minimize_twice(application, seconds):
    """Minimize a new finding for ``seconds``, then for as long as that run asks. Return both, and their progress."""
    progress = []
    with virtual_time() as clock, closing(ModelTarget(application, clock, 1)) as target:
        (finding,) = run_campaign(application, clock, 1, 5).progress.findings
        first = Minimization(finding, target)
        first.run(seconds, progress.append)
        second = Minimization(first.finding, target)
        second.run(first.seconds_needed, progress.append)
    return first, second, progress


@pytest.mark.parametrize(("seconds", "is_known"), [(20, False), (150, True)])
def test_advised_time_is_enough_to_find_a_pair_of_culprits(seconds, is_known):
    application = Application((Bug("two keys", "panic"),), KEYS, interval=1.0, start=9)
    first, second, progress = minimize_twice(application, seconds)
    assert (first.finding.cause, first.needs_several) == ("", is_known)
    assert any(text.startswith(NO_SINGLE_CULPRIT) for text in progress)
    assert application.bugs[0].is_described_by(second.finding.cause)


def test_minimize_does_not_rule_out_a_single_culprit_when_time_runs_out():
    application = Application((Bug("key", "panic"),), KEYS, interval=1.0, start=9)
    _, second, progress = minimize_twice(application, 20)
    assert application.bugs[0].is_described_by(second.finding.cause)
    assert not any(NO_SINGLE_CULPRIT in text for text in progress)
