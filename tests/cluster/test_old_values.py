# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the values which a joining node is sent aren't mistaken for changes."""

import pytest

from scapy_chitchat.analysis.formatting.events import sentence
from scapy_chitchat.cluster import Settings
from tests.support.scripted_messages import A, B, C, Entry, ScriptedEngine, Section, kv

FOLLOW_ALL = Settings(follow=("*", "*"))


def send_to_new_node(engine, heartbeat, **versions):
    """Let C join, and get A's keys with these versions from B. ``heartbeat`` is A's."""
    key_values = [kv(key, version=version) for key, version in versions.items()]
    of_a = Entry(heartbeat=heartbeat, max_version=max(versions.values()))
    engine.syn(C, B, {C: Entry(heartbeat=2)})
    engine.syn_ack(B, C, {A: of_a, B: Entry(heartbeat=50), C: Entry(heartbeat=2)}, Section(A, key_values))
    engine.ack(C, B)
    engine.syn(C, B, {A: of_a, B: Entry(heartbeat=50), C: Entry(heartbeat=4)})


def old_keys(engine):
    return [event.key for event in engine.events_of("changed") if "since" in event.as_dict()]


@pytest.fixture
def late_join():
    """A's first key is 30 seconds old when C joins, and its second key is new."""
    engine = ScriptedEngine(FOLLOW_ALL)
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=2)})
    engine.wait(30_000)
    send_to_new_node(engine, 50, old=1, new=2)
    return engine


def test_value_that_an_earlier_digest_listed_is_old_but_the_next_one_is_a_change(late_join):
    assert list(map(sentence, late_join.events_of("changed"))) == [
        f'{A.node_id} already had old = "v" at version 1 (old value)',
        f'{A.node_id} new = "v" at version 2',
    ]


def test_old_value_has_no_delays(late_join):
    old, new = late_join.cluster.followed()
    assert old.rungs == []
    assert C.node_id in [rung.observer.node_id for rung in new.rungs if rung.time]


@pytest.mark.parametrize(("heartbeat", "expected"), [(5000, ["k"]), (5, [])], ids=["long-running", "just started"])
def test_values_in_the_first_handshake_are_old_unless_their_owner_has_just_started(heartbeat, expected):
    engine = ScriptedEngine()
    send_to_new_node(engine, heartbeat, k=1)
    assert old_keys(engine) == expected


def test_value_of_a_busy_node_is_old_even_if_it_was_set_during_the_capture():
    engine = ScriptedEngine()
    for version in range(1, 31):
        engine.syn(B, A, {A: Entry(heartbeat=version, max_version=version), B: Entry(heartbeat=version + 1)})
        engine.wait(1000)
    send_to_new_node(engine, 50, old=10, new=29)
    assert old_keys(engine) == ["old"]


def delays_of_a_late_value(announced_at, c_has_it_at, c_joins_at=0):
    """A sets a key, and then another one every second. B gets them at +30 s, and C in messages that aren't captured."""
    engine = ScriptedEngine(FOLLOW_ALL)
    for second in range(32):
        newest = max(0, second - announced_at + 1)
        members = {B: 31, A: 0}
        if second >= c_joins_at:
            members[C] = c_has_it_at
        for node, has_it_at in members.items():
            digest = {member: Entry(heartbeat=10 + 5 * second) for member in members}
            digest[A] = digest[A]._replace(max_version=newest if second >= has_it_at else 0)
            engine.syn(node, A if node is B else B, digest)
        if second == 30:
            engine.ack(A, B, Section(A, [kv("k", version=1)]))
        engine.wait(1000)
    (step,) = engine.cluster.followed()
    return {rung.observer.node_id: round((rung.time - step.owner_time) / 1e9) for rung in step.rungs}


def test_slow_value_has_a_delay_for_each_node_that_was_seen_without_it():
    assert delays_of_a_late_value(announced_at=10, c_has_it_at=14) == {C.node_id: 4, B.node_id: 21}


def test_slow_value_has_no_delay_for_a_node_that_was_never_seen_without_it():
    assert delays_of_a_late_value(announced_at=10, c_has_it_at=0) == {B.node_id: 21}


def test_slow_value_has_no_delay_for_a_node_that_joined_after_it_was_announced():
    assert delays_of_a_late_value(announced_at=10, c_has_it_at=24, c_joins_at=20) == {B.node_id: 21}


@pytest.mark.parametrize("stated_version", [0, 1])
def test_value_only_reaches_a_node_if_its_next_digest_has_it(stated_version):
    engine = ScriptedEngine(FOLLOW_ALL)
    engine.syn(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=2)})
    digest = {A: Entry(heartbeat=3, max_version=1), B: Entry(heartbeat=2)}
    engine.syn_ack(A, B, digest, Section(A, [kv("k", version=1)]))
    engine.wait(1000)
    engine.syn(B, A, {A: Entry(heartbeat=3, max_version=stated_version), B: Entry(heartbeat=4)})
    (step,) = engine.cluster.followed()
    assert [rung.observer.node_id for rung in step.rungs if rung.time] == [B.node_id] * stated_version


def test_slow_value_from_before_the_capture_has_no_delays():
    assert delays_of_a_late_value(announced_at=0, c_has_it_at=14) == {}
