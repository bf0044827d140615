# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the ``ToInterface`` channel and its guard, which are behind ``replay --as-captured``.

The interface, the sockets and the clock are fakes, so these tests don't need root. test_as_captured.py uses real ones.
"""

from math import inf
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from scapy_chitchat.net import interfaces
from scapy_chitchat.net.interfaces import BARE_HARDWARE, ETHERNET_HARDWARE, LOOPBACK_HARDWARE
from scapy_chitchat.net.queues import Queue
from scapy_chitchat.replay import Rewriting, ToInterface
from scapy_chitchat.replay.channels import to_interface
from scapy_chitchat.replay.channels.to_interface import (
    ECHO_NANOSECONDS,
    ECHO_SLACK,
    LONGEST_SLEEP,
    guard_of_listeners,
    is_loopback,
)
from tests.replay.outgoing import outgoing
from tests.support.packets import SYN

# Any six bytes will do as a MAC address.
OWN_MAC, NEIGHBOUR_MAC, UNKNOWN_MAC, CAPTURED_SOURCE_MAC = b"myself", b"friend", b"nobody", b"sender"
BROADCAST_MAC = b"\xff" * 6
IPV4, IPV6 = b"\x08\x00", b"\x86\xdd"
TO_NEIGHBOUR = NEIGHBOUR_MAC + CAPTURED_SOURCE_MAC + IPV4


@pytest.fixture
def sockets(monkeypatch):
    """The channel's packet socket (``frames``) and its raw IP socket (``packets``)."""
    sockets = SimpleNamespace(frames=Mock(), packets=Mock())
    socket_module = Mock()
    socket_module.socket.side_effect = [sockets.frames, sockets.packets]
    monkeypatch.setattr(to_interface, "socket", socket_module)
    return sockets


@pytest.fixture
def open_channel(monkeypatch, sockets, clock):
    """A function that returns a channel to a fake interface, whose link comes up after ``up_at`` seconds."""

    def open_channel(hardware=ETHERNET_HARDWARE, *, up_at=0, **rewriting):
        monkeypatch.setattr(interfaces, "hardware", lambda _: hardware)
        monkeypatch.setattr(interfaces, "mtu", lambda _: 1500)
        monkeypatch.setattr(interfaces, "mac", lambda _: OWN_MAC)
        monkeypatch.setattr(interfaces, "neighbours", lambda: {NEIGHBOUR_MAC})
        monkeypatch.setattr(interfaces, "is_running", lambda _: clock.now >= up_at)
        return ToInterface("fake0", Rewriting(**rewriting))

    return open_channel


# --- link layers ---


@pytest.mark.parametrize(
    ("captured_header", "addresses", "expected_header"),
    [
        pytest.param(TO_NEIGHBOUR, {}, TO_NEIGHBOUR, id="to a neighbour"),
        pytest.param(TO_NEIGHBOUR, {"127.0.0.1": "127.0.0.2"}, BROADCAST_MAC + OWN_MAC + IPV4, id="new IP address"),
        pytest.param(UNKNOWN_MAC + CAPTURED_SOURCE_MAC + IPV4, {}, BROADCAST_MAC + OWN_MAC + IPV4, id="unknown MAC"),
    ],
)
def test_ethernet_frame_is_broadcast_unless_it_still_goes_to_a_neighbour(
    open_channel, sockets, captured_header, addresses, expected_header
):
    open_channel(addresses=addresses).send(outgoing(SYN, link=captured_header))
    frame, address = sockets.frames.sendto.call_args.args
    assert frame.startswith(expected_header + b"\x45")  # 0x45 starts an IPv4 header
    assert frame.endswith(SYN)
    assert address == ("fake0", 0)


def test_interface_without_a_link_layer_gets_bare_ip_packets(open_channel, sockets):
    open_channel(min(BARE_HARDWARE)).send(outgoing(SYN, link=TO_NEIGHBOUR))
    packet, address = sockets.frames.sendto.call_args.args
    assert packet.startswith(b"\x45")
    assert packet.endswith(SYN)
    assert address == ("fake0", 0x0800)


def test_ipv6_on_loopback_is_sent_in_a_frame_with_zero_mac_addresses(open_channel, sockets):
    open_channel(LOOPBACK_HARDWARE).send(outgoing(SYN, ip="::1"))
    frame, address = sockets.frames.sendto.call_args.args
    assert frame.startswith(bytes(12) + IPV6 + b"\x60")  # 0x60 starts an IPv6 header
    assert frame.endswith(SYN)
    assert address == ("fake0", 0)


def test_ipv4_on_loopback_is_sent_through_a_raw_ip_socket(open_channel, sockets):
    open_channel(LOOPBACK_HARDWARE).send(outgoing(SYN))
    assert (sockets.frames.sendto.call_count, sockets.packets.sendto.call_count) == (0, 1)


@pytest.mark.parametrize(
    ("hardware", "ip_sockets"), [(ETHERNET_HARDWARE, 0), (LOOPBACK_HARDWARE, 1)], ids=["Ethernet", "loopback"]
)
def test_finish_closes_the_sockets_that_were_opened(open_channel, sockets, hardware, ip_sockets):
    open_channel(hardware).finish(patience=0)
    assert (sockets.frames.close.call_count, sockets.packets.close.call_count) == (1, ip_sockets)


def test_unknown_link_layer_raises_os_error(open_channel):
    with pytest.raises(OSError, match="ARP type 12345"):
        open_channel(hardware=12345)


@pytest.mark.parametrize(("hardware", "expected"), [(LOOPBACK_HARDWARE, True), (ETHERNET_HARDWARE, False)])
def test_is_loopback_goes_by_the_hardware_type(monkeypatch, hardware, expected):
    monkeypatch.setattr(interfaces, "hardware", lambda _: hardware)
    assert is_loopback("fake0") is expected


# --- waiting ---


def test_to_interface_waits_for_the_link_to_come_up(open_channel, clock):
    open_channel(up_at=1)
    assert clock.now == pytest.approx(1, abs=0.1)


def test_to_interface_raises_if_the_link_stays_down(open_channel):
    with pytest.raises(OSError, match="the link is down"):
        open_channel(up_at=inf)


def test_wait_sleeps_in_short_steps_so_that_ctrl_c_is_noticed(open_channel, clock):
    open_channel().wait(3 * LONGEST_SLEEP)
    assert clock.sleeps == [LONGEST_SLEEP] * 3


# --- recognizing our own packets in a live capture ---


@pytest.mark.parametrize(
    ("delay", "expected"),
    [
        pytest.param(-ECHO_SLACK - 1, False, id="captured before it was sent"),
        pytest.param(-ECHO_SLACK, True, id="timestamp rounded down"),
        pytest.param(ECHO_NANOSECONDS // 2, True, id="soon after"),
        pytest.param(ECHO_NANOSECONDS, False, id="too late"),
    ],
)
def test_is_echo_is_true_only_right_after_the_same_packet_was_sent(open_channel, clock, delay, expected):
    channel = open_channel()
    clock.sleep(1)
    channel.send(outgoing(SYN))
    captured = outgoing(SYN, nanoseconds=clock.time_ns() + delay).datagram
    assert channel.is_echo(captured) is expected


def test_is_echo_forgets_the_older_half_of_the_packets_at_max_remembered(open_channel, clock, monkeypatch):
    monkeypatch.setattr(to_interface, "MAX_REMEMBERED", 4)
    channel = open_channel()
    messages = []
    for data in (b"1", b"2", b"3", b"4", b"5"):
        clock.sleep(1)
        messages.append(outgoing(data, nanoseconds=clock.time_ns()))
        channel.send(messages[-1])
    assert [message.data for message in messages if channel.is_echo(message.datagram)] == [b"3", b"4", b"5"]


# --- the cluster guard ---


@pytest.mark.parametrize(
    ("queue", "expected_clusters"),
    [
        pytest.param(Queue(waiting=0, dropped=0), ["own"], id="a node is listening"),
        pytest.param(None, ["own", "other"], id="nothing is listening"),
    ],
)
def test_guard_of_listeners_checks_the_cluster_only_if_something_is_listening(monkeypatch, queue, expected_clusters):
    cluster_guard = SimpleNamespace(allows=lambda cluster_id: cluster_id == "own")
    monkeypatch.setattr(to_interface, "ClusterGuard", lambda *_, **__: cluster_guard)
    monkeypatch.setattr(to_interface, "queue_at", lambda _: queue)
    allows = guard_of_listeners(Rewriting())
    datagram = outgoing(SYN).datagram
    assert [cluster_id for cluster_id in ("own", "other") if allows(datagram, cluster_id)] == expected_clusters
