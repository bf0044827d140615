# SPDX-License-Identifier: GPL-2.0-or-later
"""Everything that sends retries after ENOBUFS, which is how macOS reports a full send queue."""

from __future__ import annotations

import errno
import socket
from contextlib import closing
from itertools import cycle
from unittest.mock import Mock

import pytest

from scapy_chitchat import probe, read_messages, replay_captures
from scapy_chitchat.fuzz.targets.sockets import TargetSockets
from scapy_chitchat.net import udp
from tests.support.captures import THREE_NODES_PCAP
from tests.support.replaying import THREE_NODES_CLUSTER_ID, mock_node
from tests.support.udp import UdpReceiver

QUEUE_FULL = OSError(errno.ENOBUFS, "No buffer space available")


@pytest.fixture
def congested(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make two out of three attempts fail on the product's sockets."""
    failures = cycle([True, True, False])

    def congest(name: str) -> None:
        send = getattr(socket.socket, name)

        def congested_send(sock: socket.socket, *arguments: object) -> int:
            if type(sock) is not socket.socket and next(failures):
                raise QUEUE_FULL
            return send(sock, *arguments)

        monkeypatch.setattr(socket.socket, name, congested_send)

    congest("send")
    congest("sendto")


@pytest.mark.usefixtures("congested")
def test_replay_sends_every_message_despite_enobufs() -> None:
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, received):
        result = replay_captures(THREE_NODES_PCAP, address, asap=True, verify=False)
    assert result.ok
    assert {captured.data for captured in read_messages(THREE_NODES_PCAP)} <= set(received)


@pytest.mark.usefixtures("congested")
def test_probe_gets_its_answer_despite_enobufs() -> None:
    with mock_node("c") as (address, _):
        assert probe(address, "c").is_complete


@pytest.mark.usefixtures("congested")
def test_fuzzer_sends_each_datagram_once_despite_enobufs() -> None:
    sink = UdpReceiver()
    with sink.socket, closing(TargetSockets(sink.address)) as sockets:
        sockets.tell(b"first")
        sockets.tell(b"second")
        assert sink.received() == [b"first", b"second"]


def test_send_with_retries_raises_if_the_queue_stays_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(udp, "FULL_QUEUE_SECONDS", 0.01)
    with pytest.raises(OSError, match="No buffer space"):
        udp.send_with_retries(Mock(side_effect=QUEUE_FULL), b"x")


def test_send_with_retries_does_not_retry_other_errors() -> None:
    with pytest.raises(PermissionError):
        udp.send_with_retries(Mock(side_effect=[PermissionError(), 1]), b"x")
