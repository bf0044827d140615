# SPDX-License-Identifier: GPL-2.0-or-later
"""What an engine that listens on and on forgets, and what it must not."""

from __future__ import annotations

import gc
from types import FunctionType, ModuleType

import pytest

from scapy_chitchat.cluster import Cluster
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.traffic.decoding import Sections
from tests.support.scripted_messages import (
    START,
    A,
    B,
    C,
    Entry,
    ScriptedEngine,
    ScriptedNode,
    Section,
    engine_after_handshake,
    kv,
)

HOUR = 3600 * 10**9


def runs(cluster: Cluster) -> list[tuple[str, int]]:
    """All runs of the state."""
    return [(node.node_id, node.generation_id) for state in cluster.at() for node in state.nodes]


def reachable(root: object) -> int:
    """How many objects hang on this one, but for the sections that were read lately, whose number has its own bound."""
    seen: set[int] = set()
    left = [root]
    while left:
        each = left.pop()
        if id(each) not in seen and not isinstance(each, type | ModuleType | FunctionType | Sections):
            seen.add(id(each))
            left += gc.get_referents(each)
    return len(seen)


def life(engine: ScriptedEngine, generation: int) -> None:
    """Three nodes are started, tell of a key each, and hear of it."""
    one, two, three = (ScriptedNode(number, generation) for number in (1, 2, 3))
    for mine, other in ((one, two), (two, three), (three, one)):
        engine.syn(mine, other, {mine: Entry(heartbeat=2, max_version=1)})
        engine.syn_ack(
            other,
            mine,
            {mine: Entry(heartbeat=2), other: Entry(heartbeat=3, max_version=1)},
            Section(other, [kv("of", version=1)]),
        )
        engine.ack(mine, other, Section(mine, [kv("key", version=1)]))
    for heartbeat in range(5, 9):
        engine.wait(1000)
        engine.syn(
            one,
            two,
            {
                one: Entry(heartbeat=heartbeat, max_version=1),
                two: Entry(heartbeat=heartbeat, max_version=1),
                three: Entry(heartbeat=heartbeat, max_version=1),
            },
        )


@pytest.mark.parametrize("forgets", [True, False])
def test_forget_keeps_memory_nearly_constant_as_nodes_come_and_go(forgets: bool) -> None:
    engine = ScriptedEngine()
    sizes = []
    for generation in range(1, 31):
        life(engine, generation)
        engine.wait(2 * 3600 * 1000)
        if forgets:
            engine.cluster.forget(engine.now - HOUR)
        engine.events.clear()
        sizes.append(reachable(engine.cluster))
    grown = (sizes[-1] - sizes[14]) / (15 * 3)
    assert (grown < 12) == forgets, f"{grown:.0f} objects a run; its number and its name stay"


def test_forget_drops_nodes_that_have_not_been_mentioned_since_the_cutoff() -> None:
    engine = engine_after_handshake()
    engine.wait(2 * 3600 * 1000)
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(engine.now - HOUR)
    assert runs(engine.cluster) == [("n3", 1)]
    assert engine.event_kinds().count("joined") == 3
    engine.syn(A, C, {A: Entry(heartbeat=9000, max_version=1)})
    assert engine.event_kinds().count("joined") == 4
    assert ("n1", 1) in runs(engine.cluster)


def test_forget_keeps_a_silent_node_that_a_recent_digest_lists() -> None:
    engine = engine_after_handshake()
    engine.wait(2 * 3600 * 1000)
    engine.syn(A, C, {A: Entry(heartbeat=7200, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now - HOUR)
    assert runs(engine.cluster) == [("n1", 1), ("n2", 1)]
    assert engine.keys(A, A) == {"k": ("v", 1, True)}


def test_unread_digest_does_not_bring_back_a_forgotten_node() -> None:
    engine = engine_after_handshake()
    engine.wait(2 * 3600 * 1000)
    said = {A: Entry(heartbeat=7200, max_version=1), C: Entry(heartbeat=2)}
    engine.syn(A, C, {**said, B: Entry(heartbeat=3)})
    engine.syn(A, C, said | {A: Entry(heartbeat=7201, max_version=1)})
    engine.cluster.forget(engine.now - HOUR)
    assert ("n2", 1) not in runs(engine.cluster)
    engine.syn_ack(C, A, {C: Entry(heartbeat=5), A: Entry(heartbeat=7201)})
    assert "n2" not in {each.node_id for state in engine.cluster.at() for o in state.observers for each in o.replicas}


def test_forget_changes_nothing_if_all_messages_are_newer_than_the_cutoff() -> None:
    engine = engine_after_handshake()
    before = engine.cluster.at()
    engine.cluster.forget(engine.now - HOUR)
    assert engine.cluster.at() == before


def test_dead_node_that_is_still_listed_loses_its_replicas_and_inbox() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=5, max_version=1), B: Entry(heartbeat=3)})
    engine.wait(110_000)
    engine.syn(A, C, {A: Entry(heartbeat=115, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now - HOUR)
    assert [each.node_id for each in engine.cluster.at()[0].observers] == ["n1", "n2"]
    engine.wait(20_000)
    engine.syn(A, C, {A: Entry(heartbeat=135, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now - HOUR)
    (state,) = engine.cluster.at()
    assert [each.node_id for each in state.observers] == ["n1"]
    assert [each.node_id for each in state.nodes] == ["n1", "n2"]
    assert len(engine.cluster._peers.at("127.0.0.2", 7280).inbox.waiting) == 0, "nobody reads it any more"


def test_forget_copes_with_an_address_that_has_never_received_a_message() -> None:
    engine = engine_after_handshake()
    engine.ack(ScriptedNode(9), B)
    engine.cluster.forget(START)
    assert engine.cluster.runs()["c"]


def test_forget_drops_the_addresses_of_forgotten_nodes() -> None:
    engine = engine_after_handshake()
    engine.wait(2 * 3600 * 1000)
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(engine.now - SECOND)
    assert len(engine.cluster._peers) == 1


@pytest.mark.parametrize(("milliseconds", "observers"), [(119_500, ["n1", "n2", "n3"]), (120_500, ["n3"])])
def test_forget_drops_observers_after_two_minutes_of_silence(milliseconds: int, observers: list[str]) -> None:
    engine = engine_after_handshake()
    engine.wait(milliseconds)
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(0)
    assert [each.node_id for each in engine.cluster.at()[0].observers] == observers


def test_forget_drops_unanswered_requests_after_two_minutes() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=9, max_version=1)})
    engine.wait(121_000)
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.cluster.forget(0)
    assert [len(each.open_requests) for each in engine.cluster._peers._pairs.values() if each.open_requests] == [1]


def test_forget_keeps_nodes_listed_in_a_digest_sent_exactly_at_the_cutoff() -> None:
    engine = engine_after_handshake()
    engine.wait(1000)
    engine.syn(A, B, {A: Entry(heartbeat=7, max_version=1), B: Entry(heartbeat=3)})
    engine.cluster.forget(engine.now)
    assert {name for name, _ in engine.cluster.runs()["c"]} == {"n1", "n2"}
