"""How much of the traffic a capture holds, and what is not claimed because of what it lacks."""

from __future__ import annotations

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.cluster import Cluster
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.scripted_messages import A, B, C, Entry, ScriptedEngine, engine_after_handshake

HOST = "127.0.0.2:7280"

WAYS = {
    "whole": (lambda place, message: True, 5, ""),
    "one host": (
        lambda place, message: HOST in (message.source, message.destination),
        1,
        "This capture shows the traffic of 1 of 5 nodes. "
        "Traffic between the other nodes can only be inferred from digests.",
    ),
    "sent by one": (
        lambda place, message: message.source == HOST,
        0,
        "This capture shows only what node-1 sent, so there is no way to tell if it got answers.",
    ),
    "received by one": (
        lambda place, message: message.destination == HOST,
        0,
        "This capture shows only what node-1 received, so there is no way to tell if it answered.",
    ),
    "one of ten missing": (
        lambda place, message: place % 10,
        5,
        "9% of the messages that nodes read are not in this capture, or arrived twice.",
    ),
}


@pytest.mark.parametrize("way", WAYS)
def test_partial_capture_is_described_in_the_coverage_and_blames_no_node(way: str) -> None:
    holds, captured, text = WAYS[way]
    messages = [each for place, each in enumerate(read_messages(FIVE_NODES_PCAP)) if holds(place, each)]
    cluster = Cluster()
    kinds = {event.event for event in cluster.events(messages)}
    assert not kinds & {"unanswered", "not-read", "contradiction", "silent", "dead", "restarted"}
    (coverage,) = cluster.coverage()
    assert (len(coverage.captured), coverage.text) == (captured, text)


def test_coverage_has_message_count_share_and_response_time_per_direction() -> None:
    engine = engine_after_handshake()
    engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
    engine.wait(120)
    engine.syn_ack(A, B, {A: Entry(heartbeat=6, max_version=1), B: Entry(heartbeat=5)})
    engine.syn_ack(A, B, {A: Entry(heartbeat=8, max_version=1), B: Entry(heartbeat=4)})  # its Syn is missing
    (coverage,) = engine.cluster.coverage()
    pairs = {(each.source, each.destination): each for each in coverage.pairs}
    there, back = pairs["n2", "n1"], pairs["n1", "n2"]
    assert (there.messages, there.share, there.response_time) == (2, 2 / 3, pytest.approx(0.001))
    assert (back.messages, back.share) == (4, 1)
    assert b'"response_time":' in coverage.as_json()


def test_syn_is_not_unanswered_if_its_sender_read_an_uncaptured_message() -> None:
    for read, unanswered in ((0, 1), (1, 0)):
        engine = engine_after_handshake()
        engine.syn(B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=5)})
        engine.wait(5000)
        engine.syn(
            B, A, {A: Entry(heartbeat=2, max_version=1), B: Entry(heartbeat=6 + read)}
        )  # a round, and perhaps a message that is not captured
        assert len(engine.events_of("unanswered")) == unanswered


def test_capture_without_timestamps_gives_no_liveness_verdicts_and_says_why() -> None:
    engine = ScriptedEngine()
    for heartbeat in range(2, 40):
        engine.now = 0
        engine.syn(A, B, {A: Entry(heartbeat=heartbeat), B: Entry(heartbeat=heartbeat)})
        engine.now = 0
        engine.syn(B, A, {A: Entry(heartbeat=heartbeat), B: Entry(heartbeat=heartbeat)})
    engine.cluster.finish()
    assert engine.replica(A, B).alive is None
    assert engine.events_of("dead") == []
    (coverage,) = engine.cluster.coverage()
    assert coverage.text == "The frames have no timestamps, so there is no way to tell which nodes are alive."


def test_alive_and_phi_become_unknown_when_the_observer_goes_silent() -> None:
    engine = engine_after_handshake()
    for turn in range(4):
        engine.wait(1000)
        engine.syn(A, B, {A: Entry(heartbeat=6 + turn, max_version=1), B: Entry(heartbeat=9 + turn)})
        engine.syn(B, A, {A: Entry(heartbeat=6 + turn, max_version=1), B: Entry(heartbeat=9 + turn)})
    assert engine.replica(B, A).alive is True
    assert engine.replica(B, A).phi is not None
    engine.wait(20_000)
    engine.syn(A, B, {A: Entry(heartbeat=30, max_version=1), B: Entry(heartbeat=12)})
    assert (engine.replica(B, A).alive, engine.replica(B, A).phi) == (None, None)


def test_response_time_is_not_measured_if_the_request_may_be_uncaptured() -> None:
    engine = ScriptedEngine()
    engine.syn(B, C, {B: Entry(heartbeat=10, max_version=1)})
    engine.syn(A, B, {A: Entry(heartbeat=10, max_version=1), B: Entry(heartbeat=10, max_version=1)})
    engine.syn_ack(B, A, {A: Entry(heartbeat=10, max_version=1), B: Entry(heartbeat=11, max_version=1)})
    engine.wait(300)
    engine.syn(
        B, C, {A: Entry(heartbeat=10, max_version=1), B: Entry(heartbeat=13, max_version=1)}
    )  # one round, and the Ack, which the capture lacks
    engine.wait(200)
    engine.ack(A, B)  # to a SynAck that the capture lacks, too
    (coverage,) = engine.cluster.coverage()
    assert {each.response_time for each in coverage.pairs if each.destination == "n1"} == {None}
