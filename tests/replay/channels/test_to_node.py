# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the ``ToNode`` channel: when it sends, and what it does with answers.

The socket and the clock are fakes, so nothing is sent and nothing waits. test_flow_control.py uses real sockets.
"""

from dataclasses import replace
from itertools import cycle
from math import inf
from unittest.mock import MagicMock, Mock

import pytest

from scapy_chitchat import encode
from scapy_chitchat.net.queues import Queue
from scapy_chitchat.net.udp import BUFFER_SIZE
from scapy_chitchat.node import cluster_guard
from scapy_chitchat.records.classes import Ack, Syn, SynAck
from scapy_chitchat.replay import Choice, Tally, ToNode
from scapy_chitchat.replay.channels import to_node
from scapy_chitchat.replay.channels.to_node import BUFFER_BUDGET, DATAGRAM_OVERHEAD, STUCK_SECONDS
from scapy_chitchat.replay.runs import replay_to_node
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.replay.outgoing import outgoing, plan_for
from tests.support.captures import THREE_NODES_PCAP

SYN, SYN_ACK = encode(Syn(cluster_id="c")), encode(SynAck())
OWN_ADDRESS, NODE_ADDRESS = ("127.0.0.1", 4000), ("127.0.0.1", 5000)
FULL, EMPTY = Queue(waiting=BUFFER_BUDGET, dropped=0), Queue(waiting=0, dropped=0)

HALF_WINDOW = (BUFFER_BUDGET // 2 - DATAGRAM_OVERHEAD) // 2
"""Two datagrams of this size fill the window exactly, because each counts as twice its size plus the overhead."""


class FakeSocket:
    """A non-blocking socket. ``answers`` lists the arrival time and the bytes of each datagram from the node."""

    def __init__(self, clock):
        self._clock = clock
        self.answers = []
        self.send, self.setblocking, self.fileno, self.close = Mock(), Mock(), Mock(), Mock()

    def recv(self, size):
        if not self.answers or self.answers[0][0] > self._clock.now:
            raise BlockingIOError
        _, data = self.answers.pop(0)
        return data[:size]

    def getsockopt(self, level, option, size=None):
        """The buffer is large, and has never dropped anything."""
        return BUFFER_SIZE if size is None else bytes(size)

    def getsockname(self):
        return OWN_ADDRESS

    def getpeername(self):
        return NODE_ADDRESS


@pytest.fixture(autouse=True)
def sock(monkeypatch, clock):
    def wait_until_ready(_, seconds):
        clock.sleep(seconds)
        return True

    sock = FakeSocket(clock)
    monkeypatch.setattr(to_node, "connected_to", lambda _: sock)
    monkeypatch.setattr(to_node, "listener_beside", lambda _: None)
    monkeypatch.setattr(to_node, "wait_until_ready", wait_until_ready)
    # These intervals add up without rounding errors, so that tests can compare times exactly.
    monkeypatch.setattr(to_node, "POLL_SECONDS", 0.25)
    monkeypatch.setattr(to_node, "QUIET_SECONDS", 1)
    return sock


@pytest.fixture(autouse=True)
def queue_at(monkeypatch):
    """The kernel's report on the node's receive buffer. By default there is none, as for a remote node."""
    queue_at = Mock(return_value=None)
    monkeypatch.setattr(to_node, "queue_at", queue_at)
    return queue_at


def send_datagrams(channel, *, count, size=HALF_WINDOW + 1):
    """Send datagrams. With the default size, the window only has room for one of them."""
    for _ in range(count):
        channel.send(outgoing(bytes(size)))


# --- the window ---


@pytest.mark.parametrize(
    ("window", "size", "expected_wait"),
    [
        pytest.param(True, HALF_WINDOW + 1, 2, id="one byte too large"),
        pytest.param(True, HALF_WINDOW, 0, id="exact fit"),
        pytest.param(False, HALF_WINDOW + 1, 0, id="no window"),
    ],
)
def test_window_waits_until_the_nodes_buffer_has_room(queue_at, clock, window, size, expected_wait):
    queue_at.side_effect = lambda _: FULL if clock.now < 2 else EMPTY
    send_datagrams(ToNode(NODE_ADDRESS, Tally(), window=window), count=2, size=size)
    assert clock.now == expected_wait


@pytest.mark.parametrize(
    ("answer_times", "expected_wait"),
    [
        pytest.param([], 1, id="no answers"),
        pytest.param([0.75], 1.75, id="an answer restarts the quiet period"),
        pytest.param([0.75, 1.25], 1.25, id="both Syns answered"),
    ],
)
def test_window_waits_for_answers_or_silence_if_the_buffer_is_not_visible(sock, clock, answer_times, expected_wait):
    sock.answers = [(time, SYN_ACK) for time in answer_times]
    channel = ToNode(NODE_ADDRESS, Tally(), window=True)
    channel.tally.sent["Syn"] = 2
    send_datagrams(channel, count=2)
    assert clock.now == expected_wait


def test_window_waits_only_once_for_a_node_that_does_not_read(queue_at, clock):
    queue_at.return_value = FULL
    send_datagrams(ToNode(NODE_ADDRESS, Tally(), window=True), count=5)
    assert clock.now == STUCK_SECONDS


def test_window_waits_again_after_a_stuck_node_has_answered(sock, queue_at, clock):
    queue_at.return_value = FULL
    channel = ToNode(NODE_ADDRESS, Tally(), window=True)
    send_datagrams(channel, count=2)
    sock.answers = [(clock.now, SYN_ACK)]
    channel.wait(0)
    send_datagrams(channel, count=1)
    assert clock.now == 2 * STUCK_SECONDS


def test_first_message_is_sent_at_once_even_if_it_exceeds_the_window(sock, queue_at, clock):
    queue_at.return_value = FULL
    send_datagrams(ToNode(NODE_ADDRESS, Tally(), window=True), count=1, size=MAX_DATAGRAM)
    assert (sock.send.call_count, clock.now) == (1, 0)


@pytest.mark.parametrize(
    ("window", "asap", "expected_wait"), [(True, True, STUCK_SECONDS), (True, False, 0), (False, True, 0)]
)
def test_node_replay_uses_the_window_only_with_asap(queue_at, clock, window, asap, expected_wait):
    queue_at.return_value = FULL
    plan = plan_for(THREE_NODES_PCAP, asap=asap)
    send_datagrams(replay_to_node(plan, NODE_ADDRESS, verify=False, window=window).channel, count=2)
    assert clock.now == expected_wait


# --- answers ---


def test_on_answer_gets_each_answer_in_full_with_the_nodes_address(sock):
    answers = [SYN_ACK, bytes(MAX_DATAGRAM)]
    sock.answers = [(0, data) for data in answers]
    received = []
    ToNode(NODE_ADDRESS, Tally(), on_answer=received.append).wait(0)
    assert [captured.data for captured in received] == answers
    assert {(captured.source, captured.destination) for captured in received} == {("127.0.0.1:5000", "127.0.0.1:4000")}


def test_answers_are_read_every_32_messages_if_the_replay_never_waits(sock):
    sock.answers = [(0, SYN_ACK)]
    channel = ToNode(NODE_ADDRESS, Tally())
    send_datagrams(channel, count=31, size=1)
    assert channel.tally.answers == {}
    send_datagrams(channel, count=1, size=1)
    assert channel.tally.answers == {"SynAck": 1}


def test_tally_keeps_the_first_syn_ack_and_the_syn_that_it_answers(sock):
    sock.answers = [(0, encode(Ack())), (0, SYN_ACK), (0, encode(SynAck(version=1)))]
    channel = ToNode(NODE_ADDRESS, Tally())
    channel.send(outgoing(SYN))
    channel.send(outgoing(SYN_ACK))
    channel.wait(0)
    channel.send(outgoing(encode(Syn(cluster_id="later"))))
    assert (channel.tally.answered_syn, channel.tally.first_syn_ack) == (SYN, SYN_ACK)


@pytest.mark.parametrize(
    ("answer_time", "patience", "expected_wait"),
    [
        pytest.param(1, 3, pytest.approx(1, abs=0.1), id="answered"),
        pytest.param(inf, 3, pytest.approx(3, abs=0.1), id="never answered"),
        pytest.param(inf, 0.01, 0.01, id="little patience"),
    ],
)
def test_finish_waits_for_the_last_answer_until_patience_runs_out(sock, clock, answer_time, patience, expected_wait):
    sock.answers = [(answer_time, SYN_ACK)]
    channel = ToNode(NODE_ADDRESS, Tally())
    channel.tally.sent["Syn"] = 1
    channel.finish(patience)
    assert clock.now == expected_wait


def test_is_echo_is_true_for_datagrams_from_or_to_the_channels_socket():
    channel = ToNode(NODE_ADDRESS, Tally())
    unrelated = outgoing(SYN).datagram
    _, own_port = OWN_ADDRESS
    assert channel.is_echo(unrelated._replace(source_port=own_port))
    assert channel.is_echo(unrelated._replace(destination_port=own_port))
    assert not channel.is_echo(unrelated)


# --- closed ports ---


def test_connection_refused_on_send_is_counted_and_the_message_is_sent_again(sock):
    sock.send.side_effect = [ConnectionRefusedError, None]
    channel = ToNode(NODE_ADDRESS, Tally())
    channel.send(outgoing(SYN))
    assert (channel.tally.nobody, sock.send.call_count) == (1, 2)


def test_connection_refused_on_receive_is_counted_and_reading_continues(sock):
    sock.recv = Mock(side_effect=[ConnectionRefusedError, SYN_ACK, BlockingIOError])
    channel = ToNode(NODE_ADDRESS, Tally())
    channel.wait(0)
    assert (channel.tally.nobody, channel.tally.answers) == (1, {"SynAck": 1})


@pytest.mark.parametrize("types", [{"Syn"}, {"Ack"}, {"Syn", "SynAck", "Ack"}], ids=["Syns", "Acks", "all"])
def test_closed_port_is_reported_once_and_at_once_without_blaming_the_cluster_id(
    sock, clock, monkeypatch, short_capture, types
):
    monkeypatch.setattr(cluster_guard, "Line", MagicMock())
    monkeypatch.setattr(cluster_guard, "ask", Mock(side_effect=ConnectionRefusedError))
    monkeypatch.setattr(cluster_guard, "queue_at", lambda _: None)
    monkeypatch.setattr(cluster_guard, "time", clock)
    sock.send.side_effect = cycle([None, ConnectionRefusedError])
    plan = replace(plan_for(short_capture), choice=Choice(types=frozenset(types)))
    sends_before_warning = []
    replay = replay_to_node(
        plan, NODE_ADDRESS, verify=False, warn=lambda _: sends_before_warning.append(sock.send.call_count)
    )

    replay.play(seconds=inf)
    result = replay.result()

    assert sends_before_warning == [0]  # we check the node before sending it anything
    assert result.tally.sent.total() == (12 if "Syn" in types else 0)
    assert result.failures == ["nothing is listening at 127.0.0.1:5000"]
