# SPDX-License-Identifier: GPL-2.0-or-later
"""Events put together: nothing is lost in it, and what goes on and on takes one row."""

from __future__ import annotations

from collections import Counter
from functools import cache
from typing import Any

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.event_log import MAX_ENTRIES, REPEATING, Entry, Log
from scapy_chitchat.analysis.formatting.events import together
from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.records.identity import ChitchatId
from tests.support.captures import STORY_PCAP


def event(kind: str, node_id: str, at: float, observer: str = "", **more: Any) -> Event:
    seen_by = ChitchatId(observer, 1, f"{observer}:7280") if observer else None
    about: dict[str, Any] = {"event": kind, "node_id": node_id, "generation_id": 1, "observer": seen_by, **more}
    return Event(time=int(at * SECOND), decimals=6, frame=int(at * 1000), cluster_id="prod", **about)


def logged(*events: Event) -> tuple[Entry, ...]:
    log = Log()
    for event in events:
        log.add(event)
    return log.entries()


@cache
def story() -> tuple[Event, ...]:
    return tuple(Cluster().events(read_messages(STORY_PCAP)))


def test_merging_a_real_captures_events_halves_their_number_and_loses_none() -> None:
    parts = [story()[at : at + MAX_ENTRIES] for at in range(0, len(story()), MAX_ENTRIES)]
    entries = [entry for part in parts for entry in logged(*part)]
    assert sum(entry.times for entry in entries) == len(story())
    told = Counter(id(event) for entry in entries for event in entry.events)
    assert all(told[id(event)] == 1 for event in story() if event.event not in REPEATING)
    assert len(entries) < len(story()) / 2


def test_dead_verdicts_about_one_node_are_merged() -> None:
    [entry] = logged(*(event("dead", "a", at, f"n{at}") for at in range(3)))
    assert together(entry.events) == "a is considered dead by 3 nodes: n0, n1, n2"


def test_dead_verdicts_by_one_observer_are_merged() -> None:
    [entry] = logged(event("dead", "a", 1, "x"), event("dead", "b", 1, "x"), event("dead", "c", 1, "x"))
    assert together(entry.events) == "x considers 3 nodes dead: a, b, c"


def test_entry_about_one_observer_does_not_take_another_observers_verdict() -> None:
    assert len(logged(event("dead", "a", 1, "x"), event("dead", "b", 1, "x"), event("dead", "a", 1, "y"))) == 2
    assert len(logged(event("dead", "a", 1, "x"), event("alive", "a", 1, "x"))) == 2


def test_verdict_that_flips_back_and_forth_gets_an_entry_each_time() -> None:
    assert len(logged(event("dead", "a", 1, "x"), event("alive", "a", 2, "x"), event("dead", "a", 3, "x"))) == 3
    assert len(logged(event("dead", "a", 1, "x"), event("dead", "a", 7, "y"))) == 2


def test_repeated_event_is_counted_without_moving_its_entry() -> None:
    asked = [event("unanswered", "a", at, to="b:1", type="Syn") for at in range(1, 5)]
    entries = logged(asked[0], event("joined", "c", 1), *asked[1:])
    assert [(entry.events[0].event, entry.times) for entry in entries] == [("unanswered", 4), ("joined", 1)]
    entries = logged(asked[0], event("joined", "c", 1), event("unanswered", "d", 2, to="b:1", type="Syn"))
    assert [entry.events[0].event for entry in entries] == ["joined", "unanswered"]
    assert together(entries[1].events) == "b:1 did not answer 2 nodes: a, d"


def test_log_keeps_max_entries_and_drops_the_topics_of_older_ones() -> None:
    log = Log()
    for number in range(MAX_ENTRIES * 3):
        log.add(event("dead", f"a{number}", number * 10, f"x{number}"))
    assert len(log.entries()) == MAX_ENTRIES
    assert len(log._latest) == 2 * MAX_ENTRIES
