# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Log``, which merges similar events into one entry so that frequent events don't crowd out the rest."""

from collections import Counter

import pytest

from scapy_chitchat.analysis.event_log import MAX_ENTRIES, REPEATING, Log
from scapy_chitchat.analysis.formatting.events import together
from scapy_chitchat.cluster import Event
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import SECOND
from tests.support.captures import STORY_PCAP
from tests.support.engine_runs import cached_engine_run


def event(kind, node_id, *, second=1, observer=None, **fields):
    return Event(
        event=kind,
        node_id=node_id,
        generation_id=1,
        observer=ChitchatId(observer, 1, f"{observer}:7280") if observer else None,
        time=second * SECOND,
        decimals=6,
        frame=second * 1000,
        cluster_id="prod",
        **fields,
    )


def unanswered(sender, *, second):
    return event("unanswered", sender, second=second, to="b:1", type="Syn")


def entries_for(events):
    log = Log()
    for event in events:
        log.add(event)
    return log.entries()


def test_merging_a_real_captures_events_halves_their_number_and_loses_none():
    events = cached_engine_run(STORY_PCAP).events
    # Use a new log for each batch, so that none of them has to drop old entries.
    batches = [events[start : start + MAX_ENTRIES] for start in range(0, len(events), MAX_ENTRIES)]
    entries = [entry for batch in batches for entry in entries_for(batch)]
    assert len(entries) < len(events) / 2
    assert sum(entry.times for entry in entries) == len(events)

    # Repeats of some kinds are only counted. Every other event must be stored in exactly one entry.
    times_stored = Counter(id(event) for entry in entries for event in entry.events)
    assert [event for event in events if event.event not in REPEATING and times_stored[id(event)] != 1] == []


def test_dead_verdicts_about_one_node_are_merged():
    [entry] = entries_for(event("dead", "a", observer=f"n{second}", second=second) for second in range(3))
    assert together(entry.events) == "a is considered dead by at least 3 nodes: n0, n1, n2"


def test_dead_verdicts_by_one_observer_are_merged():
    [entry] = entries_for(event("dead", node_id, observer="x") for node_id in "abc")
    assert together(entry.events) == "x considers at least 3 nodes dead: a, b, c"


def test_entry_about_one_observer_does_not_take_another_observers_verdict():
    by_x = (event("dead", "a", observer="x"), event("dead", "b", observer="x"))
    by_y = (event("dead", "a", observer="y"),)
    assert [entry.events for entry in entries_for(by_x + by_y)] == [by_x, by_y]


def test_verdict_that_flips_back_and_forth_gets_an_entry_each_time():
    kinds = ["dead", "alive", "dead"]
    entries = entries_for(event(kind, "a", observer="x", second=second) for second, kind in enumerate(kinds))
    assert [entry.events[0].event for entry in entries] == kinds


@pytest.mark.parametrize(("seconds_apart", "entry_count"), [(5, 1), (6, 2)])
def test_verdicts_are_merged_only_if_they_are_within_5_seconds(seconds_apart, entry_count):
    events = [event("dead", "a", observer="x", second=1), event("dead", "a", observer="y", second=1 + seconds_apart)]
    assert len(entries_for(events)) == entry_count


def test_repeated_event_is_counted_without_moving_its_entry():
    repeats = [unanswered("a", second=second) for second in (2, 3, 4)]
    entries = entries_for([unanswered("a", second=1), event("joined", "c"), *repeats])
    assert [(entry.events[0].event, entry.times) for entry in entries] == [("unanswered", 4), ("joined", 1)]


def test_entry_keeps_its_start_time_when_it_gains_a_different_event():
    entries = entries_for([unanswered("a", second=1), event("joined", "c"), unanswered("d", second=2)])
    assert [(entry.events[0].event, entry.time) for entry in entries] == [("unanswered", SECOND), ("joined", SECOND)]
    assert together(entries[0].events) == "b:1 did not answer 2 nodes: a, d"


def test_log_keeps_max_entries_and_drops_the_topics_of_older_ones():
    log = Log()
    for number in range(3 * MAX_ENTRIES):
        log.add(event("dead", f"a{number}", observer=f"x{number}", second=10 * number))
    assert len(log.entries()) == MAX_ENTRIES
    assert len(log._latest) == 2 * MAX_ENTRIES  # a verdict has two topics: its subject and its observer


def test_verdict_is_not_merged_into_an_entry_from_before_the_opposite_verdict():
    verdicts = [("alive", "y"), ("dead", "x"), ("alive", "x")]
    entries = entries_for(event(kind, "a", observer=observer) for kind, observer in verdicts)
    assert [entry.events[0].event for entry in entries] == ["alive", "dead", "alive"]
