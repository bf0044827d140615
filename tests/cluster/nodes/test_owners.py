# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which generation owns a node_id or an address, and the events for restarts, clashes and silences.

A, B and C are generation 1. The engine can't rely on a later generation having a higher generation_id, so some tests
restart A as generation 0.
"""

import pytest

from scapy_chitchat.cluster import Settings
from scapy_chitchat.cluster.nodes.owners import Owners
from scapy_chitchat.cluster.traffic.inbox import Inbox
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import A, B, C, Entry, ScriptedEngine, ScriptedNode, engine_after_handshake

RESTARTED_A = ScriptedNode(1, generation=0)
A_ELSEWHERE = ScriptedNode(7, name=A.node_id, generation=2)
"""A node with A's name, but another address."""


def current_generations_of_a(engine):
    (state,) = engine.cluster.at()
    return {node.generation_id for node in state.nodes if node.node_id == A.node_id and node.run == "current"}


def gossip(engine, nodes, *, seconds, first_heartbeat=10):
    """Let each node send a Syn every second, which lists all these nodes with a new heartbeat."""
    for second in range(seconds):
        engine.wait(1000)
        for node in nodes:
            engine.syn(node, C, dict.fromkeys(nodes, Entry(heartbeat=first_heartbeat + 2 * second)))


def engine_with_a_and_b():
    """A and B have gossiped for five seconds, and their heartbeats are below 30."""
    engine = ScriptedEngine(Settings(interval=1.0))
    gossip(engine, [A, B], seconds=5)
    return engine


# --- restarts at the same address ---


@pytest.mark.parametrize("generation", [pytest.param(5, id="higher ID"), pytest.param(0, id="lower ID")])
def test_new_generation_at_the_same_address_is_reported_as_restarted(generation):
    engine = engine_after_handshake()
    restarted = ScriptedNode(1, generation=generation)
    engine.syn(restarted, B, {restarted: Entry(heartbeat=2)})

    (restart,) = engine.events_of("restarted")
    assert (restart.generation_id, restart.earlier_generation_id) == (generation, A.generation)
    (state,) = engine.cluster.at()
    assert {(node.node_id, node.generation_id): node.run for node in state.nodes} == {
        (A.node_id, A.generation): "earlier",
        (A.node_id, generation): "current",
        (B.node_id, B.generation): "current",
    }
    assert engine.events_of("contradiction") == []


def test_restarted_node_stays_current_when_its_digest_lists_its_old_generation():
    engine = engine_after_handshake()
    engine.syn(RESTARTED_A, B, {RESTARTED_A: Entry(heartbeat=2)})
    learned_from_b = {A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)}
    engine.syn(RESTARTED_A, B, {RESTARTED_A: Entry(heartbeat=6), **learned_from_b})
    engine.syn(RESTARTED_A, B, {RESTARTED_A: Entry(heartbeat=8), **learned_from_b})
    assert current_generations_of_a(engine) == {RESTARTED_A.generation}
    assert len(engine.events_of("restarted")) == 1


def test_uncaptured_last_heartbeats_of_the_old_generation_are_no_contradiction():
    engine = engine_after_handshake()
    restarted = ScriptedNode(1, generation=5)
    # The capture only saw A reach heartbeat 2, but the new generation has heard from B that it reached 40.
    engine.syn(restarted, B, {restarted: Entry(heartbeat=4), A: Entry(heartbeat=40), B: Entry(heartbeat=9)})
    digest = {restarted: Entry(heartbeat=6), A: Entry(heartbeat=40, max_version=1), B: Entry(heartbeat=11)}
    engine.syn(restarted, B, digest)
    assert engine.events_of("contradiction") == []
    assert current_generations_of_a(engine) == {restarted.generation}


def test_restart_is_detected_if_the_first_message_is_a_syn_ack():
    """A seed node may have no seeds of its own, so it stays quiet until another node contacts it."""
    engine = engine_after_handshake()
    old_entry = Entry(heartbeat=9, max_version=1)
    engine.syn(A, B, {A: old_entry, B: Entry(heartbeat=3)})
    engine.syn(B, A, {A: old_entry, B: Entry(heartbeat=6)})
    engine.syn_ack(RESTARTED_A, B, {RESTARTED_A: Entry(heartbeat=2), A: old_entry, B: Entry(heartbeat=6)})
    assert [event.generation_id for event in engine.events_of("restarted")] == [RESTARTED_A.generation]


def test_replaced_generation_becomes_current_again_if_it_sends_a_new_digest():
    engine = engine_after_handshake()
    engine.syn(RESTARTED_A, B, {RESTARTED_A: Entry(heartbeat=2)})
    engine.syn(A, B, {A: Entry(heartbeat=8, max_version=1), B: Entry(heartbeat=3)})
    assert current_generations_of_a(engine) == {A.generation}


# --- the same name at another address ---


def test_restart_at_a_new_address_is_reported_after_five_silent_rounds():
    engine = engine_with_a_and_b()
    gossip(engine, [A_ELSEWHERE, B], seconds=4, first_heartbeat=30)
    assert engine.events_of("restarted") == []

    gossip(engine, [A_ELSEWHERE, B], seconds=4, first_heartbeat=40)
    (restart,) = engine.events_of("restarted")
    assert restart.node_id == A.node_id
    assert (restart.generation_id, restart.earlier_generation_id) == (A_ELSEWHERE.generation, A.generation)


def test_period_without_digests_does_not_turn_a_namesake_into_a_restart():
    engine = ScriptedEngine(Settings(interval=1.0))
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    for _ in range(20):  # Acks have no digest, so they can't show whether A's heartbeat has stopped
        engine.wait(1000)
        engine.ack(A, B)
    engine.syn(A_ELSEWHERE, B, {A_ELSEWHERE: Entry(heartbeat=2)})
    assert engine.event_kinds() == ["joined", "joined"]


def test_two_live_nodes_with_one_node_id_emit_same_name_and_both_stay_current():
    engine = engine_with_a_and_b()
    gossip(engine, [A, A_ELSEWHERE, B], seconds=12, first_heartbeat=30)
    (clash,) = engine.events_of("same-name")
    assert (clash.node_id, clash.addresses) == (A.node_id, [A.address, A_ELSEWHERE.address])
    assert engine.events_of("restarted") == []
    assert current_generations_of_a(engine) == {A.generation, A_ELSEWHERE.generation}


# --- another name at the same address ---


def test_new_node_at_the_address_of_a_stopped_one_emits_address_taken():
    engine = engine_with_a_and_b()
    successor = ScriptedNode(1, name="successor")
    gossip(engine, [successor, B], seconds=8, first_heartbeat=30)
    (takeover,) = engine.events_of("address-taken")
    assert (takeover.node_id, takeover.earlier_node_id, takeover.addresses) == ("successor", A.node_id, [A.address])
    assert engine.events_of("odd-address") == []
    assert engine.events_of("restarted") == []


def test_two_live_nodes_that_advertise_one_address_emit_odd_address():
    engine = ScriptedEngine(Settings(interval=1.0))
    misconfigured = ScriptedNode(7, advertised=A.address)
    gossip(engine, [A, misconfigured, B], seconds=12)
    (clash,) = engine.events_of("odd-address")
    assert clash.why == "n1 advertises it, too"
    assert engine.events_of("address-taken") == []


# --- silences ---


@pytest.mark.parametrize(
    ("uncaptured_per_round", "reported_silent"),
    [pytest.param(0, [A.node_id], id="traffic captured"), pytest.param(9, [], id="most traffic missing")],
)
def test_dead_node_is_reported_silent_only_if_its_traffic_was_captured(uncaptured_per_round, reported_silent):
    engine = ScriptedEngine(Settings(interval=1.0, initial_interval=1.0))
    for second in range(10):
        # Each second, A reads a Syn and has a round. Any further increase is messages that we didn't see it read.
        heartbeat = 2 + second * (2 + uncaptured_per_round)
        b_entry = Entry(heartbeat=2 + second)
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=heartbeat), B: b_entry})
        engine.syn_ack(A, B, {A: Entry(heartbeat=heartbeat + 1), B: b_entry})
        engine.syn(A, C, {A: Entry(heartbeat=heartbeat + 2), B: b_entry})
    last_entry_of_a = Entry(heartbeat=heartbeat + 2)
    for second in range(30):
        engine.wait(1000)
        engine.syn(B, C, {A: last_entry_of_a, B: Entry(heartbeat=30 + second)})

    assert [event.node_id for event in engine.events_of("dead")] == [A.node_id]
    assert [event.node_id for event in engine.events_of("silent")] == reported_silent


SUBJECT, OBSERVER = 0, 1


def owners_and_their_events():
    """Return an ``Owners`` that knows SUBJECT and OBSERVER, and the list to which it adds further events."""
    events = []
    ids = [ChitchatId(*node.identity()) for node in (A, B)]
    owners = Owners(ids, emit=lambda kind, generation, **fields: events.append((kind, generation, fields)))
    owners.add_generations({SUBJECT: 0, OBSERVER: 1}, now=0)
    events.clear()
    return owners, events


def test_report_silence_emits_how_long_the_subject_was_silent():
    owners, events = owners_and_their_events()
    owners.report_silence(SUBJECT, silence=11 * SECOND, observer=OBSERVER, pause=0, now=100 * SECOND)
    assert events == [("silent", SUBJECT, {"seconds": 11.0, "silent": "subject"})]


def test_report_silence_blames_the_observer_if_it_was_paused_itself():
    owners, events = owners_and_their_events()
    owners.report_silence(SUBJECT, silence=0, observer=OBSERVER, pause=7 * SECOND, now=100 * SECOND)
    assert events == [("silent", OBSERVER, {"seconds": 7.0, "silent": "observer"})]


def test_unproven_silence_is_emitted_once_the_next_heartbeat_shows_a_stall():
    owners, events = owners_and_their_events()
    owners.take_own_heartbeat(SUBJECT, heartbeat=5, inbox=Inbox(), now=97 * SECOND, interval=SECOND)
    owners.report_silence(SUBJECT, silence=0, observer=OBSERVER, pause=0, now=100 * SECOND)
    assert events == []

    owners.take_own_heartbeat(SUBJECT, heartbeat=6, inbox=Inbox(), now=110 * SECOND, interval=SECOND)
    assert events == [("silent", SUBJECT, {"seconds": 13.0, "silent": "subject"})]
