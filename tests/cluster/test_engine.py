# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests of ``Cluster`` as a whole: keeping clusters apart, identifying senders, and the results that it returns."""

import json
from decimal import Decimal

from scapy_chitchat.cluster import Settings
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.util.units import SECOND
from tests.support.scripted_messages import (
    A,
    B,
    C,
    Entry,
    ScriptedEngine,
    ScriptedNode,
    digest_records,
    engine_after_handshake,
)


def engine_with_two_clusters():
    """A and B are in the cluster "one". C is in the cluster "two", and B has rejected its Syn."""
    engine = ScriptedEngine()
    engine.syn(A, B, {A: Entry(heartbeat=2, max_version=1)}, cluster_id="one")
    engine.syn(C, B, {C: Entry(heartbeat=2, max_version=1)}, cluster_id="two")
    engine.syn_ack(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=2)})
    engine.bad_cluster(B, C)
    return engine


def test_each_cluster_id_gets_a_state_with_only_its_own_nodes():
    states = engine_with_two_clusters().cluster.at()
    members = {state.cluster_id: {node.node_id for node in state.nodes} for state in states}
    assert members == {"one": {A.node_id, B.node_id}, "two": {C.node_id}}


def test_bad_cluster_event_names_the_rejected_node_and_both_clusters():
    (rejection,) = engine_with_two_clusters().events_of("bad-cluster")
    assert rejection.node_id == C.node_id
    assert (rejection.cluster_id, rejection.other_cluster) == ("two", "one")


def test_sender_behind_nat_is_identified_by_its_increasing_heartbeat():
    engine = engine_after_handshake()
    behind_nat = ScriptedNode(7, advertised="10.0.0.7:7280")
    for heartbeat in (10, 11, 12):
        digest = {
            A: Entry(heartbeat=4, max_version=1),
            B: Entry(heartbeat=4),
            behind_nat: Entry(heartbeat=heartbeat, max_version=3),
        }
        engine.syn(behind_nat, A, digest, source="192.0.2.1:4000")  # no entry has this address
    # A node only gets replicas once the engine knows that the digests are its own.
    assert engine.replica(behind_nat, A).max_version == 1


def test_at_a_later_time_gives_a_higher_phi():
    engine = engine_after_handshake()
    for second in range(4):
        engine.wait(1000)
        engine.syn(B, A, {A: Entry(heartbeat=10 + second, max_version=1), B: Entry(heartbeat=10 + 2 * second)})
    engine.cluster.finish()

    def phi_of_a_at(time):
        (state,) = engine.cluster.at(time)
        _, observer_b = state.observers
        return observer_b.replicas[0].phi

    assert phi_of_a_at(engine.now + 2 * SECOND) > phi_of_a_at(None) + 0.1


def test_figures_do_not_count_observers_that_have_been_silent_for_an_hour():
    engine = engine_after_handshake()
    (now,) = engine.cluster.figures(None)
    (an_hour_later,) = engine.cluster.figures(engine.now + 3600 * SECOND)
    assert now.observers == 2
    assert an_hour_later.observers == 0


def test_state_json_lists_nodes_and_observers():
    (state,) = engine_after_handshake().cluster.at()
    parsed = json.loads(state.as_json())
    assert [(node["node_id"], node["max_version"], node["run"]) for node in parsed["nodes"]] == [
        ("n1", 1, "current"),
        ("n2", 0, "current"),
    ]
    assert [observer["node_id"] for observer in parsed["observers"]] == ["n1", "n2"]


def test_json_times_have_as_many_decimals_as_the_capture():
    engine = engine_after_handshake()  # three messages, 1 ms apart, with nanosecond timestamps
    (state,) = engine.cluster.at()
    assert engine.events[0].as_json().startswith(b'{"time":1800000000.001000000,"frame":1,"event":"joined"')
    assert b'"time":1800000000.003000000' in state.as_json()


def test_event_time_equals_the_time_of_its_message_in_both_units():
    engine = ScriptedEngine()
    syn = Syn(cluster_id="c", digest=digest_records({A: Entry(heartbeat=2)}))
    message = engine.next_message(syn, A.address, B.address)
    engine.feed_captured(message)
    (joined,) = engine.events_of("joined")
    assert joined.time == message.nanoseconds == engine.now
    assert joined.epoch_seconds == message.time == Decimal("1800000000.001000000")


def test_default_settings_match_the_chitchat_crate():
    settings = Settings()
    assert settings.threshold == 8.0
    assert settings.window == 1000
    assert settings.max_interval == 10.0
