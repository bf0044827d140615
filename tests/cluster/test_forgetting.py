# SPDX-License-Identifier: GPL-2.0-or-later
"""``Cluster.forget`` keeps the memory of a long-running engine bounded, without dropping anything that it still needs.

There are two limits. A generation is forgotten once nobody has mentioned it since the time passed to ``forget``. A
node's replicas and its waiting messages are freed sooner, after two minutes of silence.
"""

import gc
from types import FunctionType, ModuleType

import pytest

from scapy_chitchat.cluster.traffic.decoding import Sections
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_gossip import split_address
from tests.support.scripted_messages import (
    START,
    A,
    B,
    C,
    Entry,
    HeldValue,
    ScriptedEngine,
    ScriptedNode,
    Section,
    engine_after_handshake,
    kv,
)

HOUR = 3600 * SECOND
TWO_HOURS_IN_MS = 2 * 3600 * 1000


def node_ids(engine):
    (state,) = engine.cluster.at()
    return [node.node_id for node in state.nodes]


def observer_ids(engine):
    (state,) = engine.cluster.at()
    return [observer.node_id for observer in state.observers]


def engine_two_hours_after_handshake():
    engine = engine_after_handshake()
    engine.wait(TWO_HOURS_IN_MS)
    return engine


# --- generations ---


def test_forget_drops_nodes_that_have_not_been_mentioned_since_the_cutoff():
    engine = engine_two_hours_after_handshake()
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(engine.now - HOUR)
    assert node_ids(engine) == [C.node_id]


def test_forgotten_node_that_comes_back_gets_a_new_joined_event():
    engine = engine_two_hours_after_handshake()
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(engine.now - HOUR)
    engine.syn(A, C, {A: Entry(heartbeat=9000, max_version=1)})
    assert [event.node_id for event in engine.events_of("joined")] == [A.node_id, B.node_id, C.node_id, A.node_id]
    assert A.node_id in node_ids(engine)


def test_forget_keeps_a_silent_node_that_a_recent_digest_lists():
    engine = engine_two_hours_after_handshake()
    engine.syn(A, C, {A: Entry(heartbeat=7200, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now - HOUR)
    assert node_ids(engine) == [A.node_id, B.node_id]
    assert engine.keys(A, A) == {"k": HeldValue("v", version=1, certain=True)}


def test_forget_keeps_nodes_listed_in_a_digest_sent_exactly_at_the_cutoff():
    engine = engine_after_handshake()
    engine.wait(1000)
    engine.syn(A, B, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now)
    assert {node_id for node_id, _ in engine.cluster.generations()["c"]} == {A.node_id, B.node_id}


def test_unread_digest_does_not_bring_back_a_forgotten_node():
    engine = engine_two_hours_after_handshake()
    # A's first Syn still lists B, but its latest doesn't. Both are waiting in C's inbox when B is forgotten.
    engine.syn(A, C, {A: Entry(heartbeat=7200, max_version=1), C: Entry(heartbeat=2), B: Entry(heartbeat=3)})
    engine.syn(A, C, {A: Entry(heartbeat=7201, max_version=1), C: Entry(heartbeat=2)})
    engine.cluster.forget(engine.now - HOUR)
    assert B.node_id not in node_ids(engine)

    engine.syn_ack(C, A, {C: Entry(heartbeat=5), A: Entry(heartbeat=7201)})  # C has read both
    (state,) = engine.cluster.at()
    assert B.node_id not in {replica.node_id for observer in state.observers for replica in observer.replicas}


def test_forget_changes_nothing_if_all_messages_are_newer_than_the_cutoff():
    engine = engine_after_handshake()
    before = engine.cluster.at()
    engine.cluster.forget(engine.now - HOUR)
    assert engine.cluster.at() == before


def test_forget_copes_with_an_address_that_has_never_received_a_message():
    engine = engine_after_handshake()
    engine.ack(ScriptedNode(9), B)
    engine.cluster.forget(START)
    assert {node_id for node_id, _ in engine.cluster.generations()["c"]} == {A.node_id, B.node_id}


def test_forget_drops_the_addresses_of_forgotten_nodes():
    engine = engine_two_hours_after_handshake()
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(engine.now - SECOND)
    assert len(engine.cluster._peers) == 1  # only C's address is left


# --- the two-minute limit ---


@pytest.mark.parametrize(
    ("silence_ms", "remaining"),
    [pytest.param(119_500, [A, B, C], id="just under"), pytest.param(120_500, [C], id="just over")],
)
def test_forget_drops_observers_after_two_minutes_of_silence(silence_ms, remaining):
    engine = engine_after_handshake()
    engine.wait(silence_ms)
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(before=0)
    assert observer_ids(engine) == [node.node_id for node in remaining]


def test_dead_node_that_is_still_listed_loses_its_replicas_and_inbox():
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=5, max_version=1), B: Entry(heartbeat=3)})  # B never reads this
    engine.wait(110_000)
    engine.syn(A, C, {A: Entry(heartbeat=115, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now - HOUR)
    assert observer_ids(engine) == [A.node_id, B.node_id]

    engine.wait(20_000)
    engine.syn(A, C, {A: Entry(heartbeat=135, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now - HOUR)
    assert observer_ids(engine) == [A.node_id]
    assert node_ids(engine) == [A.node_id, B.node_id]
    assert list(engine.cluster._peers.at(*split_address(B.address)).inbox.waiting) == []


def test_forget_drops_unanswered_requests_after_two_minutes():
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=9, max_version=1)})
    engine.wait(121_000)
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(before=0)
    open_requests = [request for pair in engine.cluster._peers._pairs.values() for request in pair.open_requests]
    assert [request.source for request in open_requests] == [C.address]


# --- memory ---

MAX_OBJECTS_PER_GENERATION = 12
"""A forgotten generation keeps its entry in the roster, which takes a few objects."""


def count_reachable_objects(root):
    """Count the objects that ``root`` keeps alive, except for the cache of sections, which has its own limit."""
    seen = set()
    pending = [root]
    while pending:
        item = pending.pop()
        if id(item) not in seen and not isinstance(item, type | ModuleType | FunctionType | Sections):
            seen.add(id(item))
            pending += gc.get_referents(item)
    return len(seen)


def run_three_nodes(engine, generation):
    """Start a new generation of three nodes, which exchange their keys and then gossip for four seconds."""
    nodes = first, second, third = [ScriptedNode(number, generation) for number in (1, 2, 3)]
    for node, peer in ((first, second), (second, third), (third, first)):
        engine.syn(node, peer, {node: Entry(heartbeat=2, max_version=1)})
        peer_digest = {node: Entry(heartbeat=2), peer: Entry(heartbeat=3, max_version=1)}
        engine.syn_ack(peer, node, peer_digest, Section(peer, [kv("of", version=1)]))
        engine.ack(node, peer, Section(node, [kv("key", version=1)]))
    for heartbeat in range(5, 9):
        engine.wait(1000)
        engine.syn(first, second, dict.fromkeys(nodes, Entry(heartbeat=heartbeat, max_version=1)))


def objects_kept_per_generation(*, forget):
    """Replace a three-node cluster 30 times, and measure the growth in the second half, once caches are warm."""
    engine = ScriptedEngine()
    sizes = {}
    for generation in range(1, 31):
        run_three_nodes(engine, generation)
        engine.wait(TWO_HOURS_IN_MS)
        if forget:
            engine.cluster.forget(engine.now - HOUR)
        if generation in (15, 30):
            sizes[generation] = count_reachable_objects(engine.cluster)
    new_generations = 15 * 3
    return (sizes[30] - sizes[15]) / new_generations


def test_forget_keeps_memory_nearly_constant_as_nodes_come_and_go():
    assert objects_kept_per_generation(forget=True) < MAX_OBJECTS_PER_GENERATION
    # This shows that the measurement would notice a leak.
    assert objects_kept_per_generation(forget=False) >= MAX_OBJECTS_PER_GENERATION
