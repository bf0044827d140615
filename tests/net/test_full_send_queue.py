# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that everything that sends datagrams retries after ENOBUFS, which is how macOS reports a full send queue."""

import errno
import socket
from contextlib import closing
from itertools import cycle
from pathlib import Path
from unittest.mock import Mock

import pytest

from scapy_chitchat import probe, replay_captures
from scapy_chitchat.fuzz.targets.sockets import TargetSockets
from scapy_chitchat.net import udp
from tests.support.packets import EMPTY_ACK, SYN
from tests.support.replaying import mock_node, write_messages
from tests.support.udp import UdpReceiver

QUEUE_FULL = OSError(errno.ENOBUFS, "No buffer space available")


@pytest.fixture
def congested(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make two out of three attempts to send fail on the package's sockets, but not on those of the test."""
    failures = cycle([True, True, False])

    def congest(name: str) -> None:
        send = getattr(socket.socket, name)

        def congested_send(sock: socket.socket, *arguments: object) -> int:
            belongs_to_package = type(sock) is not socket.socket  # the package uses a subclass
            if belongs_to_package and next(failures):
                raise QUEUE_FULL
            return send(sock, *arguments)

        monkeypatch.setattr(socket.socket, name, congested_send)

    congest("send")
    congest("sendto")


@pytest.mark.usefixtures("congested")
def test_replay_sends_every_message_despite_enobufs(tmp_path: Path) -> None:
    messages = [SYN, EMPTY_ACK] * 5
    with mock_node("c") as (address, received):
        result = replay_captures(write_messages(tmp_path, messages), address, cluster_id="c", asap=True, verify=False)
    assert result.failures == []
    assert [data for data in received if data in messages] == messages  # the others check the node's cluster


@pytest.mark.usefixtures("congested")
def test_probe_gets_its_answer_despite_enobufs() -> None:
    with mock_node("c") as (address, _):
        assert probe(address, "c").is_complete


@pytest.mark.usefixtures("congested")
def test_fuzzer_sends_each_datagram_once_despite_enobufs(udp_receiver: UdpReceiver) -> None:
    with closing(TargetSockets(udp_receiver.address)) as sockets:
        sockets.tell(b"first")
        sockets.tell(b"second")
        assert udp_receiver.received() == [b"first", b"second"]


def test_send_with_retries_raises_if_the_queue_stays_full(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(udp, "FULL_QUEUE_SECONDS", 0.01)
    with pytest.raises(OSError, match="No buffer space"):
        udp.send_with_retries(Mock(side_effect=QUEUE_FULL), b"x")


def test_send_with_retries_does_not_retry_other_errors() -> None:
    with pytest.raises(PermissionError):
        udp.send_with_retries(Mock(side_effect=[PermissionError(), 1]), b"x")
