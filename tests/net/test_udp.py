# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the UDP sockets that talk to a node: unlucky port numbers, and the errors that closed ports cause."""

import errno
import socket
import sys
from contextlib import closing
from pathlib import Path
from unittest.mock import Mock

import pytest

from scapy_chitchat.fuzz.targets.prober import provoke_syn
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.net.udp import Line, connected_to, udp_socket
from scapy_chitchat.replay import Tally, ToNode
from tests.support.packets import syn_bytes


def connect_naively(address):
    sock = socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, socket.SOCK_DGRAM)
    sock.connect(address)
    return sock


def own_ports(connect, address):
    """Connect to an address 100 times, and return the local ports that the sockets got."""
    ports = set()
    for _ in range(100):
        with connect(address) as sock:
            assert sock.getpeername() == address
            ports.add(sock.getsockname()[1])
    return ports


@pytest.mark.usefixtures("private_network")
@pytest.mark.parametrize("address", [("127.0.0.1", 40002), ("::1", 40002, 0, 0)], ids=["IPv4", "IPv6"])
def test_connected_to_never_connects_a_socket_to_itself(address):
    """If nothing is listening at a port, the kernel may pick it as the socket's own. With four ports, it often does."""
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("40000 40003", "ascii")  # only affects this namespace
    assert 40002 in own_ports(connect_naively, address)
    assert 40002 not in own_ports(connected_to, address)


# --- closed ports, simulated by replacing the methods of sockets ---

closed_port_errors = pytest.mark.parametrize(
    "error", [pytest.param(ConnectionRefusedError, id="Unix"), pytest.param(ConnectionResetError, id="Windows")]
)


def fail_once(monkeypatch, method, error, *, then):
    mock = Mock(side_effect=[error, then])
    monkeypatch.setattr(socket.socket, method, mock)
    return mock


@pytest.mark.parametrize("method", ["recv", "recvfrom", "send", "sendto"])
def test_udp_socket_turns_connection_reset_into_connection_refused(monkeypatch, method):
    monkeypatch.setattr(socket.socket, method, Mock(side_effect=ConnectionResetError))
    with udp_socket(socket.AF_INET) as sock, pytest.raises(ConnectionRefusedError):
        getattr(sock, method)()


@closed_port_errors
def test_fuzzer_sends_again_after_a_closed_port_error(monkeypatch, udp_receiver, error):
    send = fail_once(monkeypatch, "send", error, then=1)
    fail_once(monkeypatch, "recv", error, then=BlockingIOError)
    with closing(Target(udp_receiver.address)) as target:
        target.send([b"x"])
    assert send.call_count == 2


@closed_port_errors
def test_provoke_syn_keeps_listening_after_a_closed_port_error(monkeypatch, udp_receiver, error):
    fail_once(monkeypatch, "sendto", error, then=1)
    fail_once(monkeypatch, "recv", error, then=syn_bytes("c"))
    assert provoke_syn(udp_receiver.address, udp_receiver.address, lambda: False).cluster_id == "c"


@closed_port_errors
def test_replay_counts_a_closed_port_error_instead_of_raising_it(monkeypatch, udp_receiver, error):
    fail_once(monkeypatch, "recv", error, then=BlockingIOError)
    channel = ToNode(udp_receiver.address, Tally())
    channel.wait(0)
    channel.finish(patience=0)
    assert channel.tally.nobody == 1


def test_report_of_a_smaller_mtu_is_not_an_error_on_macos(udp_receiver, monkeypatch):
    reports = Mock(side_effect=[OSError(errno.EMSGSIZE, "Message too long"), BlockingIOError()])
    with monkeypatch.context() as patches:
        patches.setattr(sys, "platform", "darwin")
        patches.setattr(socket.socket, "recvfrom", reports)
        with Line(("127.0.0.1", udp_receiver.port)) as line:
            assert line.receive() is None


# --- buffers ---


@pytest.mark.parametrize(("limit", "expected"), [(1_864_135, 1 << 20), (70_000, 1 << 16), (0, None)])
def test_udp_socket_settles_for_smaller_buffers_if_the_kernel_refuses_large_ones(monkeypatch, limit, expected):
    sizes = {}

    def setsockopt(_socket, _level, option, value):
        if value > limit:
            raise OSError(errno.ENOBUFS, "No buffer space available")
        sizes[option] = value

    monkeypatch.setattr(socket.socket, "setsockopt", setsockopt)
    udp_socket(socket.AF_INET).close()
    assert sizes.get(socket.SO_RCVBUF) == sizes.get(socket.SO_SNDBUF) == expected
