# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``fuzz minimize`` on a bug that takes two members to trigger.

It should say so once it has ruled out a single culprit, and advise enough time to find the pair. The applications are
models that take 9 s to start, on a virtual clock.
"""

import pytest

from scapy_chitchat.fuzz.search.stored_cases import NO_SINGLE_CULPRIT
from tests.support.model_applications import KEYS, Application, Bug, minimize, run_campaign

NEEDS_TWO_MEMBERS = Bug("two keys", "panic")
NEEDS_ONE_MEMBER = Bug("key", "panic")


def minimize_twice(bug, clock, seconds):
    """Minimize a new finding for ``seconds``, then for as long as that run advises. Return both, and their messages."""
    application = Application((bug,), KEYS, interval=1.0, start=9)
    (finding,) = run_campaign(application, clock, seed=1, seconds=5).progress.findings
    messages = []
    first = minimize(application, clock, finding, seconds, show=messages.append)
    second = minimize(application, clock, first.finding, first.seconds_needed, show=messages.append)
    return first, second, "\n".join(messages)


@pytest.mark.parametrize(
    ("seconds", "rules_out_single_culprit"),
    [pytest.param(20, False, id="stopped early"), pytest.param(200, True, id="stopped halfway")],
)
def test_advised_time_is_enough_to_find_a_pair_of_culprits(clock, seconds, rules_out_single_culprit):
    first, second, messages = minimize_twice(NEEDS_TWO_MEMBERS, clock, seconds)
    assert first.finding.cause == ""
    assert first.needs_several is rules_out_single_culprit
    assert NO_SINGLE_CULPRIT in messages
    assert NEEDS_TWO_MEMBERS.is_described_by(second.finding.cause)


def test_minimize_does_not_rule_out_a_single_culprit_when_time_runs_out(clock):
    _, second, messages = minimize_twice(NEEDS_ONE_MEMBER, clock, seconds=20)
    assert NEEDS_ONE_MEMBER.is_described_by(second.finding.cause)
    assert NO_SINGLE_CULPRIT not in messages
