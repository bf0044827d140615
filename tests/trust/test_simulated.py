# SPDX-License-Identifier: GPL-2.0-or-later
"""``diagnose`` tells the truth about simulated stories, and the judge notices if it does not.

A seed always gives the same datagrams on Linux. ``python -m tools.trust`` runs any other seeds.
"""

from __future__ import annotations

import sys
from pathlib import Path
from tempfile import gettempdir

import pytest

from scapy_chitchat.diagnosis import incidents, links, outage_damage, repeated_exits, roles
from tests.support.trust.stories import FAULTS, ShortFaultsStory, Story
from tests.support.trust.trial import try_seed

pytestmark = [
    pytest.mark.long,
    pytest.mark.usefixtures("peer"),
    pytest.mark.skipif(sys.platform != "linux", reason="elsewhere, a seed does not fix the nodes' choice of peers"),
]

KEPT = Path(gettempdir()) / "chitchat-trust"
"""Where the captures of a failure stay."""
SEEDS = (1, 3, 4, 21, 22, 26, 38, 62, 69, 82, 85, 89, 138, 10087, 10214, 20072, 20076, 20079, 20121, 30079)


def test_seeds_cover_every_kind_of_fault_and_routine_change():
    kinds = {incident.kind for story in map(Story, SEEDS) for incident in (*story.faults, *story.routine)}
    assert kinds >= {*FAULTS, "rollout", "scale-down", "scale-up"}


@pytest.mark.parametrize("seed", SEEDS)
def test_diagnosis_of_a_random_story_matches_what_really_happened(seed):
    wrong = [str(result) for result in try_seed(seed, KEPT) if result.mistakes]
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize("seed", [3, 7, 11])
def test_diagnosis_of_short_recurring_faults_matches_what_really_happened(seed):
    wrong = [str(result) for result in try_seed(seed, KEPT, ShortFaultsStory) if result.mistakes]
    assert not wrong, "\n".join(wrong)


BROKEN = {
    "false all-clear": (4, roles.Roles, "vacancy", lambda *_: (0, "")),
    "verdict without a fault": (3, outage_damage, "_LONG_OUTAGE", 0),
    "many entries": (138, incidents, "_group_by_fault", lambda episodes: [[each] for each in episodes]),
    "never ends": (35, repeated_exits, "is_likely_to_recur", lambda *_: True),
    "wrong direction": (46, links, "_fate", lambda *_: ("lost", True)),
}
"""Some checks of the judge, each with a seed and a change of a rule that must make it fail."""


@pytest.mark.parametrize("check", BROKEN)
def test_judge_notices_a_bug_planted_in_a_rule_and_keeps_the_captures(check, monkeypatch, tmp_path):
    seed, *change = BROKEN[check]
    monkeypatch.setattr(*change)
    assert check in {name for result in try_seed(seed, tmp_path) for name, _ in result.mistakes}
    assert (tmp_path / str(seed) / "network.pcap").exists()
