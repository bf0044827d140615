# SPDX-License-Identifier: GPL-2.0-or-later
"""States, metrics and the diagnosis deliberately use different rules for dead nodes and silent observers.

Rounds take a second in these tests, so a node has paused after 5 s of silence, and is gone after 10 s.
"""

import pytest

from scapy_chitchat.cluster.nodes.liveness_rules import (
    Votes,
    counts_in_state,
    counts_in_summaries,
    is_dead_in_diagnosis,
    is_dead_in_metrics,
    is_dead_in_state,
)
from scapy_chitchat.util.units import SECOND

ALL_SAY_DEAD = Votes(alive=0, dead=2)
HALF_SAY_DEAD = Votes(alive=1, dead=1)
NO_VERDICTS = Votes(alive=0, dead=0)


@pytest.mark.parametrize(
    ("votes", "seconds", "dead_in"),
    [
        pytest.param(ALL_SAY_DEAD, 4, [], id="not yet paused"),
        pytest.param(HALF_SAY_DEAD, 6, ["metrics"], id="paused, half say dead"),
        pytest.param(ALL_SAY_DEAD, 6, ["metrics", "diagnosis"], id="paused, all say dead"),
        pytest.param(NO_VERDICTS, 10, ["diagnosis"], id="gone, no verdicts"),
        pytest.param(HALF_SAY_DEAD, 10, ["state", "metrics", "diagnosis"], id="gone, half say dead"),
    ],
)
def test_state_metrics_and_diagnosis_need_different_evidence_of_death(votes, seconds, dead_in):
    silence = seconds * SECOND
    verdicts = {
        "state": is_dead_in_state(lambda: votes, last_spoke=0, now=silence),
        "metrics": is_dead_in_metrics(votes, silence, interval=SECOND),
        "diagnosis": is_dead_in_diagnosis(lambda: votes, silence, interval=SECOND, is_replaced=False, has_lived=True),
    }
    assert [output for output, is_dead in verdicts.items() if is_dead] == dead_in


def test_silent_observer_counts_in_a_state_for_five_rounds():
    assert counts_in_state(last_digest_at=0, now=5 * SECOND, interval=SECOND)
    assert not counts_in_state(last_digest_at=0, now=6 * SECOND, interval=SECOND)


def test_silent_observer_counts_in_summaries_for_ten_seconds():
    assert counts_in_summaries(last_digest_at=0, now=10 * SECOND, interval=SECOND)
    assert not counts_in_summaries(last_digest_at=0, now=11 * SECOND, interval=SECOND)
