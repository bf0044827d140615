# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the ``split`` events on captures of real partitions. There is one when a partition begins, and one at its end.

Times are in seconds from the start of the capture.
"""

import pytest

from scapy_chitchat.util.units import SECOND
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.engine_runs import cached_engine_run

HEALED_PARTITION = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"
"""quickwit-searcher-1 is killed at 10 s. Two other nodes are cut off from 30.2 s to 60.2 s."""
LASTING_PARTITION = DIAGNOSIS_CAPTURES / "split-in-two.pcap.gz"
"""The indexers are cut off from the searchers just before 4 s, and stay that way."""


def test_split_events_list_both_sides_and_leave_out_a_dead_node():
    began, ended = cached_engine_run(HEALED_PARTITION).events_of("split")
    assert began.sides == [
        ["quickwit-control-plane-0", "quickwit-indexer-1", "quickwit-searcher-0"],
        ["quickwit-indexer-0", "quickwit-metastore-0"],
    ]
    assert ended.sides == began.sides


def test_split_since_and_until_match_the_real_partition():
    run = cached_engine_run(HEALED_PARTITION)
    began, ended = run.events_of("split")
    assert began.since == ended.since
    assert run.seconds_at(began.since) == pytest.approx(30.2, abs=1)
    assert 60.2 <= run.seconds_at(ended.until) <= 63


def test_split_is_emitted_soon_after_each_side_has_declared_the_other_dead():
    run = cached_engine_run(HEALED_PARTITION)
    began, _ = run.events_of("split")
    last_dead_verdict = 40.129  # quickwit-searcher-0 about quickwit-indexer-0
    assert last_dead_verdict <= run.seconds_at(began.time) <= last_dead_verdict + 3


def test_partition_that_never_heals_has_one_split_event_without_until():
    run = cached_engine_run(LASTING_PARTITION)
    (began,) = run.events_of("split")
    assert began.sides == [["indexer-0", "indexer-1"], ["searcher-0", "searcher-1"]]
    assert 3.6 < run.seconds_at(began.since) < 4
    fields = began.as_dict()
    assert "until" not in fields
    assert float(fields["since"]) == pytest.approx(began.since / SECOND)


def test_node_whose_messages_are_all_lost_is_a_side_of_its_own():
    """Nobody hears indexer-0 from 33 s to 49.5 s. The pauses and the restart in this capture must not be splits."""
    run = cached_engine_run(STORY_PCAP)
    began, ended = run.events_of("split")
    majority, minority = began.sides
    assert minority == ["indexer-0"]
    assert len(majority) == 8  # of the other ten nodes, one is paused and one has been killed
    assert run.seconds_at(began.since) == pytest.approx(33, abs=1)
    assert run.seconds_at(ended.until) == pytest.approx(50.5, abs=1.5)
