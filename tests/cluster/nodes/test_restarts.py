# SPDX-License-Identifier: GPL-2.0-or-later
"""When a node's own heartbeat goes backwards, the engine has to tell a restart from a late datagram.

Such a node has kept its generation_id. The engine assumes that no datagram is delayed by more than 10 s.
"""

from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    HeldValue,
    ScriptedEngine,
    Section,
    engine_after_handshake,
    kv,
)


def restarted_generations(engine):
    return [event.earlier_generation_id for event in engine.events_of("restarted")]


def engine_after_a_restarts():
    """B has read A's key. Twenty seconds later, A starts counting again with the same generation_id."""
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.wait(20_000)
    engine.syn(A, B, {A: Entry(heartbeat=40, max_version=1), B: Entry(heartbeat=5)})
    engine.syn(A, B, {A: Entry(heartbeat=2, max_version=1)})
    return engine


def test_heartbeat_from_20_seconds_ago_is_reported_as_a_restart():
    assert restarted_generations(engine_after_a_restarts()) == [A.generation]


def test_lower_heartbeat_11_seconds_after_a_nodes_only_digest_is_a_restart():
    engine = ScriptedEngine()
    engine.syn(A, B, {A: Entry(heartbeat=50)})
    engine.wait(11_000)
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    assert restarted_generations(engine) == [A.generation]


def test_recent_low_heartbeat_is_a_restart_only_if_the_node_counts_on_from_it():
    engine = engine_after_handshake()
    engine.wait(3000)
    engine.syn(A, B, {A: Entry(heartbeat=40, max_version=1), B: Entry(heartbeat=5)})
    engine.syn(A, B, {A: Entry(heartbeat=5, max_version=1)})
    engine.syn(A, B, {A: Entry(heartbeat=42, max_version=1), B: Entry(heartbeat=5)})  # so the 5 was merely late
    engine.wait(3000)
    engine.syn(A, B, {A: Entry(heartbeat=6, max_version=1)})
    assert restarted_generations(engine) == []

    engine.wait(1100)  # the node has to keep counting for a second
    engine.syn(A, B, {A: Entry(heartbeat=9, max_version=1)})
    assert restarted_generations(engine) == [A.generation]
    assert engine.events_of("contradiction") == []


def test_restart_with_the_same_generation_id_makes_earlier_keys_uncertain():
    assert engine_after_a_restarts().keys(B, A) == {"k": HeldValue("v", version=1, certain=False)}


def test_version_reused_after_a_restart_is_contested_but_not_a_contradiction():
    engine = engine_after_a_restarts()
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    digest = {A: Entry(heartbeat=3, max_version=1), C: Entry(heartbeat=2)}
    engine.syn_ack(A, C, digest, Section(A, [kv("k", version=1, value="another")]))
    (contested,) = engine.events_of("contested")
    assert (contested.key, contested.version) == ("k", 1)
    assert engine.events_of("contradiction") == []
