"""Which run has a node_id or an address: the one that lives. Two that live are a fault, and no restart."""

from __future__ import annotations

import pytest

from scapy_chitchat.cluster import Settings
from tests.support.scripted_messages import A, B, C, Entry, ScriptedEngine, ScriptedNode, engine_after_handshake


def runs(engine: ScriptedEngine) -> dict[tuple[str, int], str]:
    """Which runs are current, and which earlier."""
    return {(node.node_id, node.generation_id): node.run for node in engine.cluster.at()[0].nodes}


def gossip(engine: ScriptedEngine, seconds: int, *peers: ScriptedNode, since: int = 10) -> None:
    """Let these nodes have a round in each second, in which all hear of all."""
    for second in range(seconds):
        engine.wait(1000)
        for peer in peers:
            engine.syn(peer, C, dict.fromkeys(peers, Entry(heartbeat=since + 2 * second)))


@pytest.mark.parametrize("generation", [5, 0])
def test_new_generation_at_the_same_address_is_reported_as_restarted(generation: int) -> None:
    engine = engine_after_handshake()
    again = ScriptedNode(1, generation=generation)
    engine.syn(again, B, {again: Entry(heartbeat=2)})
    (restarted,) = engine.events_of("restarted")
    assert (restarted.generation_id, restarted.earlier_generation_id) == (generation, 1)
    assert runs(engine) == {("n1", 1): "earlier", ("n1", generation): "current", ("n2", 1): "current"}
    assert engine.events_of("contradiction") == []


def test_restarted_node_stays_current_when_its_digest_lists_its_old_generation() -> None:
    engine = engine_after_handshake()
    again = ScriptedNode(1, generation=0)
    engine.syn(again, B, {again: Entry(heartbeat=2)})
    engine.syn(again, B, {again: Entry(heartbeat=6), A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    engine.syn(again, B, {again: Entry(heartbeat=8), A: Entry(heartbeat=4, max_version=1), B: Entry(heartbeat=3)})
    assert runs(engine)["n1", 0] == "current"
    assert len(engine.events_of("restarted")) == 1


def test_uncaptured_last_heartbeats_of_the_old_generation_are_no_contradiction() -> None:
    engine = engine_after_handshake()
    again = ScriptedNode(1, generation=5)
    engine.syn(again, B, {again: Entry(heartbeat=4), A: Entry(heartbeat=40), B: Entry(heartbeat=9)})
    engine.syn(again, B, {again: Entry(heartbeat=6), A: Entry(heartbeat=40, max_version=1), B: Entry(heartbeat=11)})
    assert engine.events_of("contradiction") == []
    assert runs(engine)["n1", 5] == "current"


def test_period_without_digests_does_not_turn_a_namesake_into_a_restart() -> None:
    engine = ScriptedEngine(Settings(interval=1.0))
    engine.syn(A, B, {A: Entry(heartbeat=2)})
    for _ in range(20):
        engine.wait(1000)
        engine.ack(A, B)
    engine.syn(
        ScriptedNode(7, name="n1", generation=2), B, {ScriptedNode(7, name="n1", generation=2): Entry(heartbeat=2)}
    )
    assert engine.event_kinds() == ["joined", "joined"]


def test_restart_is_detected_if_the_first_message_is_a_syn_ack() -> None:
    engine = engine_after_handshake()
    engine.syn(A, B, {A: Entry(heartbeat=9, max_version=1), B: Entry(heartbeat=3)})
    again = ScriptedNode(1, generation=0)
    engine.syn(B, A, {A: Entry(heartbeat=9, max_version=1), B: Entry(heartbeat=6)})
    engine.syn_ack(again, B, {again: Entry(heartbeat=2), A: Entry(heartbeat=9, max_version=1), B: Entry(heartbeat=6)})
    assert [event.generation_id for event in engine.events_of("restarted")] == [0]


def test_restart_at_a_new_address_is_reported_after_five_silent_rounds() -> None:
    engine = ScriptedEngine(Settings(interval=1.0))
    gossip(engine, 5, A, B)
    moved = ScriptedNode(7, name="n1", generation=2)
    gossip(engine, 4, moved, B, since=30)
    assert engine.events_of("restarted") == [], "the earlier run may live"
    gossip(engine, 4, moved, B, since=40)
    (restarted,) = engine.events_of("restarted")
    assert (restarted.node_id, restarted.generation_id, restarted.earlier_generation_id) == ("n1", 2, 1)


def test_two_live_nodes_with_one_node_id_emit_same_name_and_both_stay_current() -> None:
    engine = ScriptedEngine(Settings(interval=1.0))
    namesake = ScriptedNode(7, name="n1", generation=2)
    gossip(engine, 5, A, B)
    gossip(engine, 12, A, namesake, B, since=30)
    (same,) = engine.events_of("same-name")
    assert (same.node_id, same.addresses) == ("n1", [A.address, namesake.address])
    assert engine.events_of("restarted") == []
    assert runs(engine) == {("n1", 1): "current", ("n1", 2): "current", ("n2", 1): "current"}


def test_new_node_at_the_address_of_a_stopped_one_emits_address_taken() -> None:
    engine = ScriptedEngine(Settings(interval=1.0))
    gossip(engine, 5, A, B)
    heir = ScriptedNode(1, name="heir")
    gossip(engine, 8, heir, B, since=30)
    (taken,) = engine.events_of("address-taken")
    assert (taken.node_id, taken.earlier_node_id, taken.addresses) == ("heir", "n1", [A.address])
    assert engine.events_of("odd-address") == engine.events_of("restarted") == []


def test_two_live_nodes_that_advertise_one_address_emit_odd_address() -> None:
    engine = ScriptedEngine(Settings(interval=1.0))
    other = ScriptedNode(7, advertised=A.address)
    gossip(engine, 12, A, other, B)
    (odd,) = engine.events_of("odd-address")
    assert odd.why == "n1 advertises it, too"
    assert engine.events_of("address-taken") == []


def test_dead_node_is_reported_silent_only_if_its_traffic_was_captured() -> None:
    for missing, silences in ((0, ["n1"]), (9, [])):
        engine = ScriptedEngine(Settings(interval=1.0, initial_interval=1.0))
        for second in range(10):
            engine.wait(1000)
            beat = 2 + second * (2 + missing)
            engine.syn(B, A, {A: Entry(heartbeat=beat), B: Entry(heartbeat=2 + second)})
            engine.syn_ack(A, B, {A: Entry(heartbeat=beat + 1), B: Entry(heartbeat=2 + second)})
            engine.syn(A, C, {A: Entry(heartbeat=beat + 2), B: Entry(heartbeat=2 + second)})
        for second in range(30):
            engine.wait(1000)
            engine.syn(B, C, {A: Entry(heartbeat=beat + 2), B: Entry(heartbeat=30 + second)})
        assert [event.node_id for event in engine.events_of("dead")] == ["n1"]
        assert [event.node_id for event in engine.events_of("silent")] == silences
