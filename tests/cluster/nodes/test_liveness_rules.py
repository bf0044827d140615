# SPDX-License-Identifier: GPL-2.0-or-later
"""Where the outputs agree and differ about dead nodes and silent observers."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import (
    Votes,
    counts_in_state,
    counts_in_summaries,
    is_dead_in_diagnosis,
    is_dead_in_metrics,
    is_dead_in_state,
)


@pytest.mark.parametrize(
    ("votes", "seconds", "dead_in"),
    [
        (Votes(alive=0, dead=2), 4, []),
        (Votes(alive=1, dead=1), 6, ["metrics"]),
        (Votes(alive=0, dead=2), 6, ["metrics", "diagnosis"]),
        (Votes(alive=0, dead=0), 10, ["diagnosis"]),
        (Votes(alive=1, dead=1), 10, ["state", "metrics", "diagnosis"]),
    ],
)
def test_state_metrics_and_diagnosis_need_different_evidence_of_death(
    votes: Votes, seconds: int, dead_in: list[str]
) -> None:
    silence = seconds * SECOND
    answers = {
        "state": is_dead_in_state(lambda: votes, last_spoke=0, now=silence),
        "metrics": is_dead_in_metrics(votes, silence, SECOND),
        "diagnosis": is_dead_in_diagnosis(lambda: votes, silence, SECOND, is_replaced=False, has_lived=True),
    }
    assert [output for output, is_dead in answers.items() if is_dead] == dead_in


@pytest.mark.parametrize(
    ("seconds", "in_state", "in_summaries"), [(5, True, True), (10, False, True), (11, False, False)]
)
def test_silent_observer_counts_in_summaries_for_ten_seconds(seconds: int, in_state: bool, in_summaries: bool) -> None:
    assert counts_in_state(0, seconds * SECOND, SECOND) == in_state
    assert counts_in_summaries(0, seconds * SECOND, SECOND) == in_summaries
