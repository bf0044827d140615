# SPDX-License-Identifier: GPL-2.0-or-later
"""When the channels and the player send, and what. Clock and sockets are mocks, so nothing waits or leaves."""

from math import inf
from unittest.mock import Mock

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture import Datagram
from scapy_chitchat.net import interfaces
from scapy_chitchat.records.classes import Ack, Syn, SynAck
from scapy_chitchat.replay import Messages, Outgoing, Pace, Rewriting, Tally, ToNode, channels, play, player
from scapy_chitchat.replay.channels import BUFFER_BUDGET, DATAGRAM_OVERHEAD, QUIET_SECONDS, ToInterface, endpoints
from scapy_chitchat.replay.runs import NodeReplay
from tests.support.replaying import write_syns_at

SYN, SYN_ACK = encode(Syn(cluster_id="c")), encode(SynAck())
OURS, THEIRS = ("127.0.0.1", 1), ("127.0.0.1", 2)


class Clock:
    """Stands in for the module ``time``. Only sleeping advances it."""

    now = 0.0

    def sleep(self, seconds):
        self.now += seconds
        assert self.now < 1000, "the wait has no end"

    def perf_counter(self):
        return self.now

    monotonic = perf_counter

    def time_ns(self):
        return round(self.now * 10**9)


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(channels, "time", clock)
    monkeypatch.setattr(player, "time", clock)
    return clock


def outgoing(data=SYN, kind="Syn", ip="127.0.0.1", link=b"", second=0):
    return Outgoing(0, data, kind, Datagram(1, second, 0, ip, 1, ip, 2, data, False), link)


# --- to a node ---


@pytest.fixture
def network(monkeypatch, clock):
    """The surroundings of ToNode. ``answers`` has the times and bytes of what the node sends."""

    def receive(_):
        if not network.answers or network.answers[0][0] > clock.now:
            raise BlockingIOError
        return network.answers.pop(0)[1]

    network = Mock(answers=[], recv=receive, getsockname=lambda: OURS, getpeername=lambda: THEIRS)
    network.queue_at.return_value = None
    monkeypatch.setattr(channels, "connected_to", lambda _: network)
    monkeypatch.setattr(channels, "requests", network)
    monkeypatch.setattr(channels, "queue_at", network.queue_at)
    monkeypatch.setattr(channels, "wait_until_ready", lambda _, seconds: clock.sleep(seconds) or True)
    return network


@pytest.mark.parametrize(
    ("window", "size", "seconds"),
    [(True, BUFFER_BUDGET // 2, 0.1), (True, DATAGRAM_OVERHEAD, 0), (False, BUFFER_BUDGET // 2, 0)],
)
def test_window_waits_until_the_nodes_buffer_has_room(network, clock, window, size, seconds):
    full, empty = Mock(waiting=BUFFER_BUDGET, dropped=0), Mock(waiting=0, dropped=0)
    network.queue_at.side_effect = lambda _: full if clock.now < 0.1 else empty
    channel = ToNode(THEIRS, Tally(), window=window)
    for _ in range(2):
        channel.send(outgoing(bytes(size)))
    assert clock.now == pytest.approx(seconds, abs=0.005)


@pytest.mark.parametrize(
    ("times", "seconds"), [([], QUIET_SECONDS), ([0.04], 0.04 + QUIET_SECONDS), ([0.04, 0.07], 0.07)]
)
def test_window_waits_for_answers_or_silence_if_the_buffer_is_not_visible(network, clock, times, seconds):
    network.answers = [(time, SYN_ACK) for time in times]
    channel = ToNode(THEIRS, Tally(), window=True)
    channel.tally.sent["Syn"] = 2
    for _ in range(2):
        channel.send(outgoing(bytes(BUFFER_BUDGET // 2)))
    assert clock.now == pytest.approx(seconds, abs=0.005)


@pytest.mark.parametrize(("answered_at", "seconds"), [(1, 1), (inf, 3)])
def test_finish_waits_for_the_last_answer_until_patience_runs_out(network, clock, answered_at, seconds):
    network.answers = [(answered_at, SYN_ACK)]
    channel = ToNode(THEIRS, Tally())
    channel.tally.sent["Syn"] = 1
    channel.finish(3)
    assert clock.now == pytest.approx(seconds, abs=0.1)


def test_window_sends_the_largest_message_without_checking_an_empty_buffer(network):
    network.queue_at.side_effect = [None]
    ToNode(THEIRS, Tally(), window=True).send(outgoing(bytes(65_507)))
    assert network.send.called


@pytest.mark.parametrize("window", [False, True])
@pytest.mark.parametrize("asap", [False, True])
def test_node_replay_uses_the_window_only_with_asap(network, window, asap):
    plan = Mock(pace=Pace(asap=asap), messages=lambda *_: Mock(tally=Tally()))
    channel = NodeReplay(plan, THEIRS, verify=False, window=window).channel
    network.queue_at.reset_mock()
    for _ in range(2):
        channel.send(outgoing(bytes(BUFFER_BUDGET // 2)))
    assert network.queue_at.called == (window and asap)


def test_on_answer_gets_each_answer_with_the_nodes_address(network):
    shown, answers = [], [encode(Ack()), SYN_ACK, encode(SynAck(1))]
    network.answers = [(0, data) for data in answers]
    channel = ToNode(THEIRS, Tally(), shown.append)
    channel.send(outgoing())
    channel.send(outgoing(SYN_ACK, "SynAck"))
    assert not shown
    channel.wait(0)
    channel.send(outgoing(b"a later Syn"))
    assert [(each.data, each.source) for each in shown] == [(data, "127.0.0.1:2") for data in answers]
    assert (channel.tally.answered_syn, channel.tally.first_syn_ack) == (SYN, SYN_ACK)
    assert channel.is_echo(shown[0].datagram)
    assert not channel.is_echo(outgoing(ip="127.0.0.2").datagram)


def test_connection_refused_is_counted_and_the_message_is_sent_again(network):
    network.send.side_effect = [ConnectionRefusedError, None]
    network.recv = Mock(side_effect=[ConnectionRefusedError, BlockingIOError])
    channel = ToNode(THEIRS, Tally())
    channel.send(outgoing())
    channel.wait(0)
    assert (channel.tally.nobody, network.send.call_count) == (2, 2)


# --- to an interface ---

ETHERNET, LOOPBACK, BARE = interfaces.ETHERNET_HARDWARE, interfaces.LOOPBACK_HARDWARE, min(interfaces.BARE_HARDWARE)
TO_NEIGHBOUR, TO_ALL = b"friendsender\x08\x00", b"\xff" * 6 + b"myself\x08\x00"


@pytest.fixture
def interface(monkeypatch, clock):
    """A function that returns a channel to a mock interface, and its sockets for frames and for IP packets."""

    def opened(hardware, addresses=(), up_at=0):
        frames, packets = Mock(), Mock()
        monkeypatch.setattr(channels, "socket", Mock(socket=Mock(side_effect=[frames, packets])))
        for name, value in {"mtu": 1500, "hardware": hardware, "neighbours": {b"friend"}, "mac": b"myself"}.items():
            monkeypatch.setattr(interfaces, name, Mock(return_value=value))
        monkeypatch.setattr(interfaces, "is_running", lambda _: clock.now >= up_at)
        return ToInterface("mock", Rewriting(addresses=dict(addresses))), frames, packets

    return opened


@pytest.mark.parametrize(
    ("hardware", "message", "addresses", "start", "protocol"),
    [
        (ETHERNET, outgoing(link=TO_NEIGHBOUR), {}, TO_NEIGHBOUR + b"\x45", 0),
        (ETHERNET, outgoing(link=TO_NEIGHBOUR), {"127.0.0.1": "127.0.0.2"}, TO_ALL + b"\x45", 0),
        (ETHERNET, outgoing(link=b"nobodysender\x08\x00"), {}, TO_ALL + b"\x45", 0),
        (LOOPBACK, outgoing(ip="::1"), {}, bytes(12) + b"\x86\xdd\x60", 0),
        (BARE, outgoing(link=TO_NEIGHBOUR), {}, b"\x45", 0x0800),
    ],
    ids=["neighbour", "rewritten", "stranger", "loopback", "tunnel"],
)
def test_link_header_depends_on_the_interface_and_the_destination(
    interface, hardware, message, addresses, start, protocol
):
    channel, frames, _ = interface(hardware, addresses)
    channel.send(message)
    channel.finish(0)
    frame, address = frames.sendto.call_args.args
    assert (frame[: len(start)], frame[-len(SYN) :], address) == (start, SYN, ("mock", protocol))


def test_ipv4_on_loopback_is_sent_through_a_raw_ip_socket(interface):
    channel, frames, packets = interface(LOOPBACK)
    channel.send(outgoing())
    channel.finish(0)
    assert (frames.sendto.call_count, packets.sendto.call_count, packets.close.call_count) == (0, 1, 1)


def test_to_interface_raises_if_the_link_stays_down(interface):
    interface(ETHERNET, up_at=1)
    with pytest.raises(OSError, match="the link is down"):
        interface(ETHERNET, up_at=inf)
    with pytest.raises(OSError, match="neither Ethernet nor plain IP"):
        interface(12345)


def test_is_echo_forgets_the_oldest_packets_at_max_remembered(interface, monkeypatch):
    monkeypatch.setattr(channels, "MAX_REMEMBERED", 4)
    channel, *_ = interface(ETHERNET)
    messages = [outgoing(bytes(second), second=second) for second in range(1, 6)]
    for message in messages:
        channel.wait(1)
        channel.send(message)
    assert [channel.is_echo(each.datagram) for each in messages] == [False, False, True, True, True]
    assert not channel.is_echo(outgoing(bytes(5), second=6).datagram)


@pytest.mark.parametrize(
    ("captured", "target", "source"),
    [("127.0.0.5", "127.0.0.6", "127.0.0.5"), ("127.0.0.5", "::1", "::1"), ("::1", "127.0.0.6", "127.0.0.1")],
)
def test_endpoints_gives_the_source_the_ip_version_of_the_target(captured, target, source):
    assert endpoints(outgoing(ip=captured).datagram, Rewriting(), (target, 9)) == (source, 1, target, 9)


def test_to_file_flushes_on_a_wait_of_zero_seconds(tmp_path):
    channel = channels.ToFile(str(tmp_path / "a.pcapng"), Rewriting())
    channel.send(outgoing())
    channel.wait(0)
    assert [each.data for each in read_messages(tmp_path / "a.pcapng")] == [SYN]
    channel.finish(0)


# --- the player ---


def test_play_sends_each_message_when_it_is_due(tmp_path, clock):
    moments, times, pauses, watched = [*range(19), 100], [], [], []
    channel = Mock(send=lambda _: times.append(clock.now), wait=clock.sleep)
    messages = Messages([write_syns_at(tmp_path / "a", *moments)])
    tally = play(messages, channel, watch=lambda: watched.append(len(times)), pauses=pauses.append, seconds=500)
    assert (times, pauses, watched, tally.ended_early) == (moments, [82], [16], False)


def test_time_limit_stops_an_asap_replay(tmp_path, clock):
    messages = Messages([write_syns_at(tmp_path / "a", *range(9))], pace=Pace(asap=True))
    tally = play(messages, Mock(send=lambda _: clock.sleep(1)), seconds=3)
    assert (tally.sent.total(), tally.ended_early) == (3, True)


@pytest.mark.parametrize(("limit", "value"), [("READY_MESSAGES", 3), ("READY_BYTES", 3 * len(SYN))])
@pytest.mark.parametrize(("speed", "expected"), [(1, [3, 4, 5, 5, 5]), (1000, [3, 3, 3, 4, 5])])
def test_play_prepares_a_limited_number_of_messages_while_there_is_time(
    tmp_path, clock, monkeypatch, limit, value, speed, expected
):
    monkeypatch.setattr(player, limit, value)
    read, counts = Mock(return_value=False), []
    messages = Messages([write_syns_at(tmp_path / "a", *range(5))], pace=Pace(speed))
    messages.is_echo = read
    play(messages, Mock(send=lambda _: counts.append(read.call_count), wait=clock.sleep))
    assert counts == expected
