# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs ``diagnose`` on random *stories*: clusters of real nodes in simulated time, with known faults and rollouts.

Each story is captured in four ways, and tests/support/trust/judge.py checks every diagnosis against what really
happened. On Linux, a seed always gives the same datagrams. To try other seeds, use ``python -m tools.trust``.
"""

import sys
from pathlib import Path
from tempfile import gettempdir

import pytest

from scapy_chitchat.diagnosis import incidents
from scapy_chitchat.diagnosis.finders import links
from scapy_chitchat.diagnosis.outage import damage, repeated_exits, roles
from tests.support.trust.stories import FAULTS, ShortFaultsStory, Story
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]

FAILED_CAPTURES = Path(gettempdir()) / "chitchat-trust"
"""The captures of a story that fails are kept here, so that you can repeat the diagnosis."""
SEEDS = (1, 3, 4, 21, 22, 38, 62, 89, 138, 10087, 10214, 20072, 20076, 20079, 20121, 30079)
"""Each story takes several seconds, so only add one that has a new kind of fault, or that has uncovered a bug."""


def check_story(seed, story_class):
    failures = [str(result) for result in try_seed(seed, FAILED_CAPTURES, story_class) if result.mistakes]
    assert not failures, "\n".join(failures)


def test_seeds_cover_every_kind_of_fault_and_routine_change():
    kinds = {incident.kind for story in map(Story, SEEDS) for incident in (*story.faults, *story.routine)}
    assert kinds >= {*FAULTS, "rollout", "scale-down", "scale-up"}


@pytest.mark.parametrize("seed", SEEDS)
def test_diagnosis_of_a_random_story_matches_what_really_happened(seed):
    check_story(seed, Story)


@pytest.mark.parametrize("seed", [3, 7])
def test_diagnosis_of_short_recurring_faults_matches_what_really_happened(seed):
    check_story(seed, ShortFaultsStory)


@pytest.mark.parametrize("seed", [8, 5036])
def test_truncation_neither_hides_a_fault_behind_an_all_clear_nor_invents_one(seed):
    failures = [str(result) for result in try_seed(seed, FAILED_CAPTURES, truncated=True) if result.mistakes]
    assert not failures, "\n".join(failures)


def never_merge(episodes):
    return [[episode] for episode in episodes]


PLANTED_BUGS = {
    "false all-clear": (4, roles.Roles, "vacancy", lambda *_: (0, "")),  # no role is ever without a node
    "verdict without a fault": (3, damage, "_LONG_OUTAGE", 0),  # even a normal rollout takes too long
    "many entries": (138, incidents, "_group_by_fault", never_merge),
    "never ends": (35, repeated_exits, "is_likely_to_recur", lambda *_: True),
    "wrong direction": (46, links, "_fate", lambda *_: ("lost", True)),  # it's always the answers that are lost
}
"""For some of the judge's checks: a seed, and the arguments for a ``monkeypatch.setattr`` that should trigger it."""


@pytest.mark.parametrize("check", PLANTED_BUGS)
def test_judge_notices_a_bug_planted_in_a_rule_and_keeps_the_captures(check, monkeypatch, tmp_path):
    seed, target, attribute, replacement = PLANTED_BUGS[check]
    monkeypatch.setattr(target, attribute, replacement)
    failed_checks = {name for result in try_seed(seed, tmp_path, stop_at=check) for name, _ in result.mistakes}
    assert check in failed_checks
    assert (tmp_path / str(seed) / "network.pcap").exists()
