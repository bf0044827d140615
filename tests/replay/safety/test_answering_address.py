# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which datagrams a replay counts as answers, if they don't come from the address that it sends to."""

import socket
import subprocess
from unittest.mock import Mock

import pytest

from scapy_chitchat import encode, replay_captures
from scapy_chitchat.records.classes import SynAck
from scapy_chitchat.replay import Tally, ToNode
from scapy_chitchat.replay.channels import to_node
from tests.support.captures import THREE_NODES_PCAP
from tests.support.releases import NEWEST
from tests.support.replaying import THREE_NODES_CLUSTER_ID, mock_node
from tests.support.systems import needs_linux


@pytest.mark.usefixtures("private_network")
def test_node_on_all_addresses_has_its_answers_counted_and_is_verified(peer):
    arguments = f"node --version {NEWEST} --node-id n --cluster-id {THREE_NODES_CLUSTER_ID}"
    addresses = "--listen 0.0.0.0:7290 --advertise 127.0.1.1:7290"
    command = [peer, *arguments.split(), *addresses.split()]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as node:
        assert b"ready" in node.stdout.readline()
        result = replay_captures(THREE_NODES_PCAP, "127.0.1.1:7290", asap=True, to_loopback=True, fill_gaps=True)
    assert result.failures == []
    assert result.tally.answered == result.tally.wanted > 0
    assert result.verified


@needs_linux("a second loopback address")
@pytest.mark.parametrize("has_same_port", [True, False])
def test_datagram_from_a_stranger_is_not_an_answer(has_same_port):
    with mock_node("c") as (address, _), socket.socket(type=socket.SOCK_DGRAM) as stranger:
        channel = ToNode(address, Tally())
        _, node_port = channel.socket.getpeername()
        stranger.bind(("127.0.0.2", node_port if has_same_port else 0))
        stranger.sendto(encode(SynAck()), channel.socket.getsockname())
        channel.wait(0.05)
        channel.finish(0)
    assert channel.tally.answers == {}


@needs_linux("a second loopback address")
def test_answers_are_counted_if_the_node_stalls_when_it_is_first_asked_for_its_address(udp_receiver, monkeypatch):
    other_address = "127.0.0.2", udp_receiver.port
    monkeypatch.setattr(to_node, "answering_address", Mock(side_effect=[None, other_address]))
    channel = ToNode(("127.0.0.1", udp_receiver.port), Tally())
    channel.tally.sent["Syn"] = 3
    with socket.socket(type=socket.SOCK_DGRAM) as node:
        node.bind(other_address)
        for _ in range(3):
            node.sendto(encode(SynAck()), channel.socket.getsockname())
    channel.finish(patience=5)
    assert channel.tally.answers == {"SynAck": 3}
