# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a replay asks a node about its peers before sending anything, and doesn't count that as sending time."""

import socket
import threading
import time
from contextlib import contextmanager

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import decode, encode, replay_captures
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.node import cluster_guard
from scapy_chitchat.records.classes import BadCluster, NodeDigest, Syn, SynAck
from tests.support.commands import run
from tests.support.replaying import ack_with_keys, member_entry, mock_node, write_messages

SYN = encode(Syn(cluster_id="c", digest=(member_entry(node_id="replayed"),)))
ACK = encode(ack_with_keys(1))


def entry(address, heartbeat):
    versions = {"last_gc_version": 0, "max_version": 0}
    return NodeDigest(node_id=address, generation_id=1, gossip_advertise_addr=address, heartbeat=heartbeat, **versions)


@contextmanager
def node_with_peers(own, *peers):
    """Run a mock node in the cluster "c" that advertises ``own``. Yield its IP:PORT and what it receives."""
    received = []
    with socket.socket(type=socket.SOCK_DGRAM) as node:
        node.bind(("127.0.0.1", 0))

        def serve():
            while (datagram := node.recvfrom(65535))[0]:
                data, sender = datagram
                received.append(data)
                message = decode(data)
                if isinstance(message, Syn):
                    digest = entry(own, len(received)), *(entry(peer, 1) for peer in peers)
                    answer = SynAck(digest=digest) if message.cluster_id == "c" else BadCluster()
                    node.sendto(encode(answer), sender)

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        try:
            yield f"127.0.0.1:{node.getsockname()[1]}", received
        finally:
            node.sendto(b"", node.getsockname())
            thread.join()


@pytest.mark.parametrize("options", [[], ["--cluster-id", "c"], ["--fill-gaps", "--verify"], ["--type", "Syn"]])
def test_node_with_a_remote_peer_gets_nothing(tmp_path, options):
    with node_with_peers("127.0.0.1:7280", "198.51.100.77:7280") as (address, received):
        result = run("replay", "--to", address, *options, write_messages(tmp_path, [SYN, ACK]))
    assert all(decode(data).type == "Syn" and not decode(data).digest for data in received)
    assert result.returncode == 1
    assert "198.51.100.77:7280" in result.stderr
    assert "--allow-remote" in result.stderr


@pytest.mark.usefixtures("private_network")
def test_node_with_a_remote_peer_gets_no_injected_packets(tmp_path):
    with node_with_peers("127.0.0.1:7280", "198.51.100.77:7280") as (address, received):
        with CaptureWriter(tmp_path / "in.pcapng") as writer:
            writer.datagram((address, address), SYN, nanoseconds=0)
        result = run("replay", "-i", "lo", tmp_path / "in.pcapng")
    assert SYN not in received
    assert result.returncode == 1
    assert "has a peer on another machine" in result.stderr


def test_other_clusters_syns_do_not_use_up_the_check(tmp_path):
    capture = write_messages(tmp_path, [Syn(cluster_id="other"), SYN])
    with node_with_peers("127.0.0.1:7280", "198.51.100.77:7280") as (address, received):
        result = replay_captures(capture, address, asap=True)
    assert SYN not in received
    assert "has a peer on another machine" in result.failures[0]


@pytest.mark.parametrize(
    ("members", "allow_remote"),
    [
        pytest.param(["192.0.2.1:7280"], False, id="alone in a container"),
        pytest.param(["192.0.2.1:7280", "127.0.0.1:7280"], False, id="in a container, after a replay"),
        pytest.param(["127.0.0.1:7280", "198.51.100.77:7280"], True, id="allowed"),
    ],
)
def test_node_gets_the_messages_if_it_is_safe_or_allowed(tmp_path, members, allow_remote):
    with node_with_peers(*members) as (address, received):
        replay_captures(write_messages(tmp_path, [SYN, ACK]), address, verify=False, allow_remote=allow_remote)
    assert {SYN, ACK} <= set(received)


@pytest.fixture
def slow_check(monkeypatch):
    """Make it take half a second to ask a node about a cluster."""
    ask = cluster_guard.ClusterGuard._ask

    def ask_slowly(guard, cluster_id):
        time.sleep(0.5)
        ask(guard, cluster_id)

    monkeypatch.setattr(cluster_guard.ClusterGuard, "_ask", ask_slowly)


@pytest.mark.usefixtures("slow_check")
@pytest.mark.parametrize("fill_gaps", [False, True])
def test_first_check_is_not_sending_time(tmp_path, fill_gaps):
    capture = write_messages(tmp_path, [SYN, ACK])
    with mock_node("c") as (address, received):
        result = replay_captures(capture, address, rate=10, loop=0, seconds=0.4, fill_gaps=fill_gaps, verify=False)
    own_syn = Syn(cluster_id="c")
    assert sum(decode(data) != own_syn for data in received) == result.tally.sent.total() == 4
    assert 0.29 < result.tally.seconds < 0.79


@pytest.mark.usefixtures("slow_check")
@pytest.mark.parametrize("asap", [False, True])
def test_generator_gets_its_time_after_the_first_check(asap):
    packets = (IP(src="127.0.0.1", dst="127.0.0.1") / UDP(dport=7280) / data for data in (SYN, ACK, SYN, SYN))
    with mock_node("c") as (address, received):
        replay_captures(packets, address, asap=asap, seconds=0.4, verify=False)
    assert received.count(SYN) == 3
