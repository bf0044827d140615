# SPDX-License-Identifier: GPL-2.0-or-later
"""Splits: found where two groups of living nodes do not hear each other, and nowhere else."""

from __future__ import annotations

import json
from functools import cache

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster import Event
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP
from tests.support.commands import run

SECOND = 10**9


@cache
def splits(name: str) -> tuple[int, list[Event]]:
    """When a capture begins, and its events ``split``."""
    messages = list(read_messages(DIAGNOSIS_CAPTURES / name))
    events = Cluster().events(messages)
    return messages[0].datagram.nanoseconds, [each for each in events if each.event == "split"]


def test_split_events_list_both_sides_and_leave_out_a_dead_node() -> None:
    """One node was killed at +10 and is on no side; two were cut off from +30.2 to +60.2."""
    first, (begun, ended) = splits("one-dead-and-a-split.pcap.xz")
    assert begun.sides == [
        ["quickwit-control-plane-0", "quickwit-indexer-1", "quickwit-searcher-0"],
        ["quickwit-indexer-0", "quickwit-metastore-0"],
    ]
    assert ended.sides == begun.sides
    assert begun.since == ended.since
    assert abs(begun.since - first - 30.2 * SECOND) < SECOND
    last_verdict = 40.129  # of searcher-0 about indexer-0: with it each node has called the other side dead
    assert last_verdict <= (begun.time - first) / SECOND <= last_verdict + 3
    assert 60.2 <= (ended.until - first) / SECOND <= 63


def test_partition_that_never_heals_has_one_split_event_without_until() -> None:
    first, (begun,) = splits("split-in-two.pcap.gz")
    assert begun.sides == [["indexer-0", "indexer-1"], ["searcher-0", "searcher-1"]]
    assert 3.6 < (begun.since - first) / SECOND < 4
    said = begun.as_dict()
    assert "until" not in said
    assert float(said["since"]) == pytest.approx(begun.since / SECOND)


def test_node_whose_messages_are_all_lost_is_a_side_of_its_own() -> None:
    """In the story nobody hears indexer-0 from +33 to +49.5. Two others are paused, wake and restart: no splits."""
    first, (begun, ended) = splits(str(STORY_PCAP))
    others, alone = begun.sides
    assert alone == ["indexer-0"]
    assert len(others) == 8  # without the one that is paused then, and the one that was killed
    assert (begun.since - first) / SECOND == pytest.approx(33, abs=1)
    assert (ended.until - first) / SECOND == pytest.approx(50.5, abs=1.5)


def test_timeline_has_a_line_for_the_start_and_the_end_of_a_split() -> None:
    capture = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"
    begun, ended = run("timeline", "--kind", "split", capture).stdout.splitlines()
    assert "the cluster has been partitioned for 11." in begun
    assert "messages between 2 nodes (quickwit-indexer-0 and " in begun
    assert "has reconnected after 30." in ended
    first, second = map(json.loads, run("timeline", "--kind", "split", "--json", capture).stdout.splitlines())
    assert "until" not in first
    assert second["until"] > second["since"] == first["since"]
