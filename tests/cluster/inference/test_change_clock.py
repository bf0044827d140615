# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``propagated`` events and followed versions start a change's clock at the same moment."""

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster import Settings
from tests.support import PCAPS
from tests.support.scripted_messages import MS, A, B, C, Entry, ScriptedEngine, Section, kv

FOLLOW_ALL = Settings(follow=("*", "*"), follow_limit=100_000)


def announce(engine, node, version, *, after_ms):
    """Let a node send a Syn which says that it has A's keys up to ``version``."""
    engine.wait(after_ms - 1)  # the message itself takes a millisecond
    digest = {
        member: Entry(heartbeat=engine.frame + 2, max_version=version if member == A else 0) for member in (A, B, C)
    }
    engine.syn(node, B if node == A else A, digest)


def send_value(engine, sender, receiver, *, version=1, after_ms):
    engine.wait(after_ms - 1)
    engine.ack(sender, receiver, Section(A, [kv("k", version=version)], from_version=version - 1))


def engine_with(*nodes, settings=FOLLOW_ALL):
    engine = ScriptedEngine(settings)
    for node in nodes:
        announce(engine, node, 0, after_ms=1)
    return engine


def propagated(engine):
    """Return the last node and the milliseconds of each ``propagated`` event."""
    return [(event.last, round(event.seconds * 1000)) for event in engine.events_of("propagated")]


def followed(engine):
    """Return each observer of the last followed version, and its delay in milliseconds."""
    step = engine.cluster.followed()[-1]
    return [(rung.observer.node_id, (rung.time - step.owner_time) // MS) for rung in step.rungs]


@pytest.mark.parametrize("settings", [FOLLOW_ALL, Settings()], ids=["following", "not following"])
def test_clock_starts_with_a_value_that_comes_before_its_owners_digest(settings):
    engine = engine_with(A, B, C, settings=settings)
    send_value(engine, B, C, after_ms=100)
    announce(engine, C, 1, after_ms=700)
    announce(engine, A, 1, after_ms=900)
    assert propagated(engine) == [(C.node_id, 700)]


def test_observers_keep_their_times_if_the_value_comes_last():
    engine = engine_with(A, B, C)
    announce(engine, A, 1, after_ms=100)
    announce(engine, C, 1, after_ms=200)
    announce(engine, B, 1, after_ms=300)
    announce(engine, A, 2, after_ms=400)
    send_value(engine, A, B, after_ms=500)
    assert followed(engine) == [(C.node_id, 200), (B.node_id, 500)]
    assert propagated(engine) == [(B.node_id, 500)]


def test_clock_starts_over_if_the_owner_did_not_have_the_value():
    engine = engine_with(A, B, C)
    send_value(engine, C, B, after_ms=100)
    announce(engine, A, 0, after_ms=100)
    announce(engine, A, 1, after_ms=3000)
    announce(engine, B, 1, after_ms=200)
    announce(engine, C, 1, after_ms=300)
    assert followed(engine) == [(B.node_id, 200), (C.node_id, 500)]
    assert propagated(engine) == [(C.node_id, 500)]


def test_sender_of_a_forged_version_is_still_awaited_for_the_real_ones():
    engine = engine_with(A, B, C)
    send_value(engine, C, B, version=1000, after_ms=100)
    announce(engine, A, 1, after_ms=100)
    announce(engine, B, 1, after_ms=200)
    announce(engine, C, 1, after_ms=300)
    assert propagated(engine) == [(C.node_id, 500)]


def test_node_that_first_spoke_after_the_clock_started_is_not_the_last_one():
    engine = engine_with(A, B)
    send_value(engine, A, B, after_ms=100)
    announce(engine, C, 0, after_ms=100)
    announce(engine, A, 1, after_ms=100)
    announce(engine, B, 1, after_ms=100)
    announce(engine, C, 1, after_ms=100)
    assert propagated(engine) == followed(engine) == [(B.node_id, 300)]


@pytest.mark.parametrize("name", ["quickwit-metastore-killed", "quickwit-rolling-restart", "quickwit-healthy"])
def test_event_has_the_last_node_and_delay_of_the_followed_version(name):
    cluster = Cluster(FOLLOW_ALL)
    events = [
        event for event in cluster.events(read_messages(PCAPS / f"{name}.pcap.gz")) if event.event == "propagated"
    ]
    steps = {(step.subject.generation_id, step.version): step.as_dict() for step in cluster.followed()}
    pairs = [(event, steps[key]) for event in events if (key := (event.generation_id, event.version)) in steps]
    assert pairs
    for event, step in pairs:
        delays = {rung["node_id"]: float(rung["seconds"]) for rung in step["observers"] if rung["time"]}
        assert event.seconds == pytest.approx(delays[event.last], abs=1e-5)
        assert delays[event.last] == max(delays.values())
