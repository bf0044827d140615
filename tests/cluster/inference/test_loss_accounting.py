# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests each of the eight numbered rules in the docstring of loss_accounting.py.

A node's heartbeat counts the messages that it reads. A captured message that it didn't read is *skipped*, and a step of
its heartbeat that no captured message accounts for is *unexplained*.
"""

import pytest
from msgspec.structs import replace

from scapy_chitchat.cluster.base.clock import ClusterClock
from scapy_chitchat.cluster.inference.loss_accounting import LossAccounting
from scapy_chitchat.cluster.nodes.life import Life
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.traffic.decoding import Roster
from scapy_chitchat.cluster.traffic.inbox import Delivered, InboxResult
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.util.units import MILLISECOND, SECOND
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.support.scripted_messages import A, B, C, Entry, Section, digest_columns, engine_after_handshake, kv

SENDER, RECEIVER, OLD_RECEIVER = range(3)
"""The generations. The last is the receiver before it restarted, and has the same address."""
SENDER_ADDRESS, RECEIVER_ADDRESS = "10.0.0.1:7280", "10.0.0.2:7280"
SENT_AT = 100 * SECOND


def message(kind):
    return Delivered(SENT_AT, frame=1, kind=kind, source=SENDER_ADDRESS, to=RECEIVER_ADDRESS, sender=SENDER, length=100)


class TwoNodes:
    """A ``LossAccounting`` for a live sender and receiver, whose rounds take a second."""

    def __init__(self, answer_size=0):
        roster = Roster()
        ids = [("sender", 1, SENDER_ADDRESS), ("receiver", 2, RECEIVER_ADDRESS), ("receiver", 1, RECEIVER_ADDRESS)]
        lives = {roster[identity]: Life.first_named(SECOND) for identity in ids}
        self.receiver_life = lives[RECEIVER]
        self.receiver_life.came_alive(SECOND)

        peers = Peers(roster)
        self.pair = peers.pair(peers.at("10.0.0.1", 7280), peers.at("10.0.0.2", 7280))
        self.sender, self.receiver = Observer(SENDER, None), Observer(RECEIVER, None)
        self.sender.spoke_from(self.pair.source)
        self.receiver.spoke_from(self.pair.destination)

        self.clock = ClusterClock()
        self.event_kinds = []
        self.last_event_fields = {}
        self.losses = LossAccounting(
            observers={SENDER: self.sender, RECEIVER: self.receiver},
            lives=lives,
            peers=peers,
            answer_size=lambda *_: answer_size,
            clock=self.clock,
            emit=self._emit,
        )

    def _emit(self, kind, _generation, **fields):
        self.event_kinds.append(kind)
        self.last_event_fields = fields

    def receiver_sends_digest(self, *, read=0, skipped=0, unexplained=0, kind="Ack"):
        """Account for a digest which shows that the receiver has read or skipped this many messages."""
        result = InboxResult([message(kind)] * read, [message(kind)] * skipped, unexplained)
        self.losses.inbox_settled(self.receiver, result, begins_round=False, interval=SECOND)

    def syn_times_out(self):
        """Give up on a Syn three rounds after SENT_AT."""
        self.losses.request_timed_out(message("Syn"), self.pair, now=SENT_AT + 3 * SECOND, frame=2, interval=SECOND)


@pytest.mark.parametrize(("captured", "expected"), [(79, False), (80, True)])
def test_rule_1_has_traffic_of_needs_80_percent_of_the_messages(captured, expected):
    nodes = TwoNodes()
    nodes.receiver_sends_digest(read=captured, unexplained=100 - captured)
    assert nodes.losses.has_traffic_of(RECEIVER) is expected


@pytest.mark.parametrize(("uncaptured", "expected"), [(0, True), (1, True), (4, True), (5, False)])
def test_rule_1_has_traffic_of_is_true_if_a_node_reads_almost_nothing(uncaptured, expected):
    """A node that is cut off may still read a few local probes. One message per five rounds is allowed."""
    nodes = TwoNodes()
    nodes.receiver.rounds.count = 20
    nodes.receiver_sends_digest(unexplained=uncaptured)
    assert nodes.losses.has_traffic_of(RECEIVER) is expected
    assert nodes.losses.share([RECEIVER]) is None


@pytest.mark.parametrize(
    ("missing", "captured_since", "expected"),
    [
        pytest.param(0, 0, True, id="no gap"),
        pytest.param(1, 99, False, id="99 messages after a gap"),
        pytest.param(1, 100, True, id="100 messages after a gap"),
        pytest.param(2, 100, False, id="1 percent of all messages missing"),
    ],
)
def test_rule_2_is_whole_again_100_messages_after_a_small_gap(missing, captured_since, expected):
    nodes = TwoNodes()
    nodes.receiver_sends_digest(read=100, unexplained=missing)
    nodes.receiver_sends_digest(read=captured_since)
    assert nodes.losses.is_whole(nodes.receiver.inbox) is expected


def test_rule_2_is_whole_again_for_the_local_node_although_other_hosts_are_not_captured():
    nodes = TwoNodes()
    nodes.losses.inbox_settled(nodes.sender, InboxResult([], [], 500), begins_round=False, interval=SECOND)
    nodes.receiver_sends_digest(read=100, unexplained=1)
    nodes.receiver_sends_digest(read=100)
    assert nodes.losses.is_whole(nodes.receiver.inbox)
    assert not nodes.losses.is_whole(nodes.sender.inbox)


@pytest.mark.parametrize(
    ("known_generation", "not_captured"),
    [
        pytest.param(SENDER, 7, id="knows only a peer"),
        pytest.param(OLD_RECEIVER, 7 - 2 * 3, id="knows its old generation: two handshakes of three messages"),
    ],
)
def test_rule_3_handshakes_of_a_node_with_itself_do_not_count_as_not_captured(known_generation, not_captured):
    nodes = TwoNodes()
    nodes.receiver.last_digest = digest_columns({known_generation: Entry(heartbeat=1)})
    nodes.receiver_sends_digest(unexplained=7)
    assert nodes.losses.not_captured == not_captured


@pytest.mark.parametrize(("unexplained", "event_kind"), [(0, "not-read"), (1, "not-captured")])
def test_rule_4_skipped_message_is_not_read_only_without_unexplained_steps(unexplained, event_kind):
    nodes = TwoNodes()
    nodes.receiver_sends_digest(skipped=1, unexplained=unexplained)
    assert nodes.event_kinds == [event_kind]


@pytest.mark.parametrize(
    ("answered", "skipped", "heartbeat", "expected"),
    [
        pytest.param(0, 1, 5, True, id="only answers V0"),
        pytest.param(1, 1, 5, False, id="answers V1"),
        pytest.param(0, 0, 0, False, id="no V1"),
        pytest.param(1, 0, 0, True, id="answer matched with a probe's first Syn"),
    ],
)
def test_rule_4_suspects_the_protocol_version_until_the_node_has_answered_v1(answered, skipped, heartbeat, expected):
    nodes = TwoNodes()
    answered_syn = replace(message("Syn"), version=answered, heartbeat=heartbeat, answered_at=SENT_AT)
    result = InboxResult([answered_syn], [replace(message("Syn"), version=skipped)], 0)
    nodes.losses.inbox_settled(nodes.receiver, result, begins_round=False, interval=SECOND)
    assert ("V1" in str(nodes.last_event_fields.get("why"))) is expected


@pytest.mark.parametrize(("size", "event_kinds"), [(MAX_DATAGRAM, []), (MAX_DATAGRAM + 1, ["oversized-answer"])])
def test_rule_5_unanswered_syn_is_oversized_answer_above_max_datagram(size, event_kinds):
    nodes = TwoNodes(answer_size=size)
    nodes.receiver_sends_digest(read=1, kind="Syn")
    assert nodes.event_kinds == event_kinds


@pytest.mark.parametrize(
    ("value_size", "unanswered_peers"),
    [pytest.param(100, [], id="small values"), pytest.param(40_000, [B.address], id="only one value fits at a time")],
)
def test_rule_5_answer_size_adds_up_all_values_that_the_peer_is_missing(value_size, unanswered_peers):
    value = "v" * value_size
    engine = engine_after_handshake()
    # The engine sees two more of A's values, in separate messages.
    engine.syn(C, A, {C: Entry(heartbeat=2)})
    digest = {A: Entry(heartbeat=3, max_version=2), C: Entry(heartbeat=2)}
    engine.syn_ack(A, C, digest, Section(A, [kv("k", version=1), kv("l", version=2, value=value)]))
    engine.syn(A, C, {A: Entry(heartbeat=4, max_version=3), C: Entry(heartbeat=2)})
    engine.ack(A, B, Section(A, [kv("m", version=3, value=value)], from_version=2))
    # B asks for everything. A's heartbeat then shows that it has read the Syn, but it sends no SynAck.
    engine.syn(B, A, {B: Entry(heartbeat=5)})
    engine.syn(A, C, {A: Entry(heartbeat=6, max_version=3), B: Entry(heartbeat=5), C: Entry(heartbeat=2)})
    assert [event.to for event in engine.events_of("oversized-answer")] == unanswered_peers


@pytest.mark.parametrize(("elapsed_ms", "not_captured"), [(1874, 1), (1875, 0)])
def test_rule_6_rounds_without_a_syn_do_not_count_as_not_captured(elapsed_ms, not_captured):
    """A round may begin an eighth of the interval early, so two of them fit into 1,875 ms."""
    nodes = TwoNodes()
    nodes.receiver.rounds.began(heartbeat=2, to=SENDER_ADDRESS, now=SENT_AT, last_stall=(0, 0))
    nodes.clock.message_captured(SENT_AT + elapsed_ms * MILLISECOND, frame=2, decimals=6)
    nodes.receiver_sends_digest(unexplained=2)
    assert nodes.losses.not_captured == not_captured


@pytest.mark.parametrize(
    ("digest_after", "unexplained", "event_kinds"),
    [
        pytest.param(2 * SECOND, 0, ["unanswered"], id="proven"),
        pytest.param(1 * SECOND, 0, [], id="digest is too early"),
        pytest.param(2 * SECOND, 1, [], id="an uncaptured message may be the answer"),
    ],
)
def test_rule_7_unanswered_needs_a_later_digest_from_the_sender(digest_after, unexplained, event_kinds):
    nodes = TwoNodes()
    nodes.sender.last_digest_at = SENT_AT + digest_after
    nodes.sender.inbox.heartbeat_rose_unexplained(unexplained)
    nodes.syn_times_out()
    assert nodes.event_kinds == event_kinds


@pytest.mark.parametrize(
    ("alive_for", "is_lost"),
    [pytest.param(1 * SECOND, False, id="one round"), pytest.param(2 * SECOND, True, id="two rounds")],
)
def test_rule_8_request_is_lost_only_if_the_receiver_outlives_it_by_a_round(alive_for, is_lost):
    nodes = TwoNodes()
    nodes.sender.last_digest_at = SENT_AT + 2 * SECOND
    nodes.receiver_life.heartbeat_rose(heartbeat=9, now=SENT_AT + alive_for, interval=SECOND, capture_resumed=0)
    nodes.syn_times_out()
    assert [outcome.is_lost for outcome in nodes.pair.outcomes] == [is_lost]
    assert len(nodes.losses.lost_requests) == nodes.pair.lost_syns == int(is_lost)
