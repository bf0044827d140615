# SPDX-License-Identifier: GPL-2.0-or-later
"""Each rule of loss accounting, without an engine or a capture."""

from __future__ import annotations

from array import array

import pytest

from scapy_chitchat.cluster.base.clock import ClusterClock
from scapy_chitchat.cluster.base.units import MILLISECOND, SECOND
from scapy_chitchat.cluster.inference.loss_accounting import LossAccounting
from scapy_chitchat.cluster.nodes.life import Life
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.traffic.decoding import Roster
from scapy_chitchat.cluster.traffic.digests import Digest
from scapy_chitchat.cluster.traffic.inbox import Delivered, InboxResult
from scapy_chitchat.cluster.traffic.peers import Peers
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

ASKER, RECEIVER, EARLIER = range(3)
START = 100 * SECOND


class TwoNodes:
    """The loss accounting of two live nodes with rounds of a second. The receiver had an earlier generation."""

    def __init__(self, answer_size: int = 0) -> None:
        roster = Roster()
        ids = [("a", 1, "10.0.0.1:1"), ("b", 2, "10.0.0.2:1"), ("b", 1, "10.0.0.2:1")]
        lives = {roster[each]: Life.first_named(SECOND) for each in ids}
        peers = Peers(roster)
        self.pair = peers.pair(peers.at("10.0.0.1", 1), peers.at("10.0.0.2", 1))
        self.asker, self.receiver = Observer(ASKER, None), Observer(RECEIVER, None)
        self.asker.spoke_from(self.pair.source)
        self.receiver.spoke_from(self.pair.destination)
        self.life = lives[RECEIVER]
        self.life.came_alive(SECOND)
        self.clock = ClusterClock()
        self.events: list[str] = []
        observers = {ASKER: self.asker, RECEIVER: self.receiver}
        self.losses = LossAccounting(observers, lives, peers, lambda *_: answer_size, self.clock, self.emit)

    def emit(self, event: str, subject: int, **fields: object) -> None:
        self.events.append(event)

    def settle(self, *, read: int = 0, skipped: int = 0, unexplained: int = 0, kind: str = "Ack") -> None:
        """Let the receiver's digest show what became of so many messages."""
        result = InboxResult([message(kind)] * read, [message(kind)] * skipped, unexplained)
        self.losses.inbox_settled(self.receiver, result, begins_round=False, interval=SECOND)

    def time_out(self) -> None:
        """Let a Syn from the time START stay without an answer."""
        self.losses.request_timed_out(message("Syn"), self.pair, START + 3 * SECOND, frame=2, interval=SECOND)


def message(kind: str) -> Delivered:
    return Delivered(START, 1, kind, "10.0.0.1:1", "10.0.0.2:1", ASKER, 100)


@pytest.mark.parametrize(("read", "has_traffic"), [(79, False), (80, True)])
def test_rule_1_has_traffic_of_needs_80_percent_of_the_messages(read: int, has_traffic: bool) -> None:
    nodes = TwoNodes()
    nodes.settle(read=read, unexplained=100 - read)
    assert nodes.losses.has_traffic_of(RECEIVER) == has_traffic


@pytest.mark.parametrize(("uncaptured", "has_traffic"), [(0, True), (1, True), (4, True), (20, False)])
def test_rule_1_has_traffic_of_is_true_if_a_node_reads_almost_nothing(uncaptured: int, has_traffic: bool) -> None:
    nodes = TwoNodes()
    nodes.receiver.rounds.count = 20
    nodes.settle(unexplained=uncaptured)
    assert nodes.losses.has_traffic_of(RECEIVER) == has_traffic
    assert nodes.losses.share([RECEIVER]) is None


@pytest.mark.parametrize(
    ("missing", "since", "is_whole"), [(0, 0, True), (1, 99, False), (1, 100, True), (2, 100, False)]
)
def test_rule_2_is_whole_again_100_messages_after_a_small_gap(missing: int, since: int, is_whole: bool) -> None:
    nodes = TwoNodes()
    nodes.settle(read=100, unexplained=missing)
    nodes.settle(read=since)
    assert nodes.losses.is_whole(nodes.receiver.inbox) == is_whole


@pytest.mark.parametrize(("known", "not_captured"), [(ASKER, 7), (EARLIER, 1)])
def test_rule_3_handshakes_of_a_node_with_itself_do_not_count_as_not_captured(known: int, not_captured: int) -> None:
    nodes = TwoNodes()
    nodes.receiver.last_digest = Digest({known: 0}, array("Q", [1]), array("Q", [0]), array("Q", [0]))
    nodes.settle(unexplained=7)
    assert nodes.losses.not_captured == not_captured


@pytest.mark.parametrize(("unexplained", "events"), [(0, ["not-read"]), (1, ["not-captured"])])
def test_rule_4_skipped_message_is_not_read_only_without_unexplained_steps(unexplained: int, events: list[str]) -> None:
    nodes = TwoNodes()
    nodes.settle(skipped=1, unexplained=unexplained)
    assert nodes.events == events


@pytest.mark.parametrize(("size", "events"), [(MAX_DATAGRAM, []), (MAX_DATAGRAM + 1, ["oversized-answer"])])
def test_rule_5_unanswered_syn_is_oversized_answer_above_max_datagram(size: int, events: list[str]) -> None:
    nodes = TwoNodes(answer_size=size)
    nodes.settle(read=1, kind="Syn")
    assert nodes.events == events


@pytest.mark.parametrize(("milliseconds", "not_captured"), [(1874, 1), (1875, 0)])
def test_rule_6_rounds_without_a_syn_do_not_count_as_not_captured(milliseconds: int, not_captured: int) -> None:
    nodes = TwoNodes()
    nodes.receiver.rounds.began(2, "10.0.0.1:1", START, last_stall=(0, 0))
    nodes.clock.message_captured(START + milliseconds * MILLISECOND, frame=2, decimals=6)
    nodes.settle(unexplained=2)
    assert nodes.losses.not_captured == not_captured


@pytest.mark.parametrize(("seconds", "unexplained", "events"), [(2, 0, ["unanswered"]), (1, 0, []), (2, 1, [])])
def test_rule_7_unanswered_needs_a_later_digest_from_the_sender(
    seconds: int, unexplained: int, events: list[str]
) -> None:
    nodes = TwoNodes()
    nodes.asker.last_digest_at = START + seconds * SECOND
    nodes.asker.inbox.heartbeat_rose_unexplained(unexplained)
    nodes.time_out()
    assert nodes.events == events


@pytest.mark.parametrize(("seconds", "is_lost"), [(1, False), (2, True)])
def test_rule_8_request_is_lost_only_if_the_receiver_outlives_it_by_a_round(seconds: int, is_lost: bool) -> None:
    nodes = TwoNodes()
    nodes.asker.last_digest_at = START + 2 * SECOND
    nodes.life.heartbeat_rose(9, START + seconds * SECOND, interval=SECOND, capture_resumed=0)
    nodes.time_out()
    assert [outcome.is_lost for outcome in nodes.pair.outcomes] == [is_lost]
    assert len(nodes.losses.lost_requests) == nodes.pair.lost_syns == is_lost
