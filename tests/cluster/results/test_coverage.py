# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Cluster.coverage``, which says how much of the traffic a capture has, and so what it can't show."""

import pytest

from tests.support.captures import FIVE_NODES_PCAP
from tests.support.engine_runs import cached_messages, run_engine
from tests.support.scripted_messages import A, B, C, Entry, ScriptedEngine, engine_after_handshake

NODE_1 = "127.0.0.2:7280"


@pytest.mark.parametrize(
    ("is_captured", "covered_nodes", "text"),
    [
        pytest.param(lambda index, message: True, 5, "", id="everything"),
        pytest.param(
            lambda index, message: NODE_1 in (message.source, message.destination),
            1,
            "This capture shows the traffic of 1 of 5 nodes. The rest is inferred.",
            id="one host",
        ),
        pytest.param(
            lambda index, message: message.source == NODE_1,
            0,
            "This capture shows only what node-1 sent, so there is no way to tell if it got answers.",
            id="only outgoing",
        ),
        pytest.param(
            lambda index, message: message.destination == NODE_1,
            0,
            "This capture shows only what node-1 received, so there is no way to tell if it answered.",
            id="only incoming",
        ),
        pytest.param(
            lambda index, message: index % 10 != 0,
            5,
            "9% of the messages that nodes read are not in this capture, or arrived twice.",
            id="every tenth message missing",
        ),
    ],
)
def test_partial_capture_is_described_in_the_coverage_and_blames_no_node(is_captured, covered_nodes, text):
    messages = cached_messages(FIVE_NODES_PCAP)
    run = run_engine(message for index, message in enumerate(messages) if is_captured(index, message))
    assert run.events_of("unanswered", "not-read", "contradiction", "silent", "dead", "restarted") == []
    (coverage,) = run.cluster.coverage()
    assert len(coverage.captured) == covered_nodes
    assert coverage.text == (f"{text} Events may have happened earlier than shown." if text else "")


def test_coverage_has_message_count_share_and_response_time_per_direction():
    engine = engine_after_handshake()  # each of these three messages follows the last after 1 ms
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.wait(120)
    engine.syn_ack(A, B, {A: Entry(heartbeat=6, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(A, B, {A: Entry(heartbeat=8, max_version=1), B: Entry(heartbeat=4)})  # answers an uncaptured Syn

    (coverage,) = engine.cluster.coverage()
    pairs = {(pair.source, pair.destination): pair for pair in coverage.pairs}
    b_to_a, a_to_b = pairs[B.node_id, A.node_id], pairs[A.node_id, B.node_id]
    assert (b_to_a.messages, b_to_a.share) == (2, 2 / 3)
    assert (a_to_b.messages, a_to_b.share) == (4, 1)
    assert b_to_a.response_time == pytest.approx(0.001)  # the lower of 1 ms and 121 ms
    assert b'"response_time":' in coverage.as_json()


def test_response_time_is_not_measured_if_the_request_may_be_uncaptured():
    engine = ScriptedEngine()
    a_entry = Entry(heartbeat=10, max_version=1)
    engine.syn(B, C, {B: Entry(heartbeat=10, max_version=1)})
    engine.syn(A, B, {A: a_entry, B: Entry(heartbeat=10, max_version=1)})
    engine.syn_ack(B, A, {A: a_entry, B: Entry(heartbeat=11, max_version=1)})
    engine.wait(300)
    # Besides this round, B has read an uncaptured message. That was probably the Ack for its SynAck.
    engine.syn(B, C, {A: a_entry, B: Entry(heartbeat=13, max_version=1)})
    engine.wait(200)
    engine.ack(A, B)  # so this may answer another SynAck, rather than being 500 ms late
    (coverage,) = engine.cluster.coverage()
    assert {pair.response_time for pair in coverage.pairs if pair.destination == A.node_id} == {None}


def test_capture_without_timestamps_gives_no_liveness_verdicts_and_says_why():
    engine = ScriptedEngine()
    for heartbeat in range(2, 40):
        for sender, receiver in ((A, B), (B, A)):
            engine.now = 0  # so that all messages get the same timestamp
            engine.syn(sender, receiver, {A: Entry(heartbeat=heartbeat), B: Entry(heartbeat=heartbeat)})
    engine.cluster.finish()
    assert engine.replica(A, B).alive is None
    assert engine.events_of("dead") == []
    (coverage,) = engine.cluster.coverage()
    assert coverage.text == "The frames have no timestamps, so there is no way to tell which nodes are alive."


def test_new_node_that_has_only_talked_to_the_captured_one_does_not_count_as_captured():
    engine = ScriptedEngine()
    engine.syn(B, A, {A: Entry(heartbeat=1), B: Entry(heartbeat=2)})
    engine.syn_ack(A, B, {A: Entry(heartbeat=2), B: Entry(heartbeat=2)})
    engine.syn(B, A, {A: Entry(heartbeat=2), B: Entry(heartbeat=20)})  # B has read messages that we didn't see
    engine.syn_ack(A, B, {A: Entry(heartbeat=3), B: Entry(heartbeat=20)})
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    engine.syn_ack(A, C, {A: Entry(heartbeat=4), B: Entry(heartbeat=20), C: Entry(heartbeat=2)})
    engine.syn(C, A, {A: Entry(heartbeat=4), B: Entry(heartbeat=20), C: Entry(heartbeat=4)})
    (coverage,) = engine.cluster.coverage()
    assert coverage.captured == [A.node_id]
