# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``GossipSocket`` against simulated behaviour of macOS and Windows. Each test cites its source."""

import socket
from unittest.mock import Mock

import pytest

from scapy_chitchat import GossipSocket
from scapy_chitchat.net.udp import BUFFER_SIZE, Line


def test_gossip_socket_requests_a_large_send_buffer(monkeypatch):
    """Otherwise macOS can't send a datagram of more than 9,216 bytes (xnu, udp_sendspace in udp_usrreq.c)."""
    setsockopt = Mock()
    monkeypatch.setattr(socket.socket, "setsockopt", setsockopt)
    GossipSocket("127.0.0.1:0").close()
    setsockopt.assert_any_call(socket.SOL_SOCKET, socket.SO_SNDBUF, BUFFER_SIZE)


def test_connection_reset_on_windows_is_treated_as_a_closed_port(monkeypatch):
    """On a UDP socket, WSAECONNRESET means ICMP "port unreachable" (Microsoft's documentation of recvfrom)."""
    with GossipSocket("127.0.0.1:0") as server, Line(server.ins.getsockname()) as client:
        monkeypatch.setattr(socket.socket, "recvfrom", Mock(side_effect=ConnectionResetError))
        assert server.recv() is None  # one peer that has gone away must not stop a server
        with pytest.raises(ConnectionRefusedError):
            client.receive()
