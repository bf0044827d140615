# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the guard that keeps a replay from giving a node the members and keys of another cluster.

A node rejects a Syn from another cluster, but accepts any SynAck or Ack. So the replay has to ask it first.
"""

import random
import subprocess
from itertools import dropwhile, islice

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.node import cluster_guard
from scapy_chitchat.records.classes import Syn, SynAck
from scapy_chitchat.replay.tally import kind_of
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import output_of, run
from tests.support.packets import EMPTY_ACK
from tests.support.peers import NO_GOSSIP, running_nodes
from tests.support.releases import NEWEST
from tests.support.replaying import (
    THREE_NODES_CLUSTER_ID,
    ack_with_keys,
    member_entry,
    mock_node,
    write_captured,
    write_messages,
)
from tests.support.systems import needs_linux
from tests.support.waiting import wait_until_contains


def without_syns(datagrams):
    return [data for data in datagrams if kind_of(data) != "Syn"]


def payloads_in(capture):
    return [captured.data for captured in read_messages(capture)]


@pytest.fixture
def impatient_guard(monkeypatch):
    """Make the guard wait 50 ms for each answer. Only use this if the node won't answer anyway."""
    answer_to = cluster_guard.answer_to
    monkeypatch.setattr(cluster_guard, "answer_to", lambda *arguments: answer_to(*arguments, timeout=0.05))


# --- mock nodes ---


def test_node_only_gets_syn_acks_and_acks_from_its_own_cluster(short_capture, tmp_path):
    other_capture = tmp_path / "other.pcapng"
    other_addresses = [f"--map-addr=127.0.0.{host}=127.9.0.{host}" for host in (1, 2, 3)]
    output_of("replay", "-w", other_capture, "--cluster-id", "other", *other_addresses, short_capture)

    with mock_node(THREE_NODES_CLUSTER_ID) as (address, received):
        result = run("replay", "--to", address, "--asap", other_capture, short_capture)

    assert without_syns(received) == without_syns(payloads_in(short_capture))
    assert result.returncode == 1
    assert "not in cluster 'other'" in result.stderr


def test_capture_that_starts_mid_handshake_is_sent_in_full(tmp_path):
    from_first_syn_ack = dropwhile(lambda captured: captured.message.type != "SynAck", read_messages(THREE_NODES_PCAP))
    messages = islice(from_first_syn_ack, 30)
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, _):
        result = run("replay", "--to", address, "--asap", write_captured(tmp_path / "late.pcapng", messages))
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.startswith("sent        30 messages")


def test_lone_ack_is_skipped_without_cluster_id(tmp_path):
    with mock_node("c") as (address, received):
        result = run("replay", "--to", address, write_messages(tmp_path, [EMPTY_ACK]))
    assert (result.returncode, received) == (1, [])
    assert "the captures do not show" in result.stderr


def test_lone_ack_is_sent_with_the_nodes_cluster_id(tmp_path):
    with mock_node("c") as (address, received):
        result = run("replay", "--to", address, "--cluster-id", "c", write_messages(tmp_path, [EMPTY_ACK]))
    assert (result.returncode, without_syns(received)) == (0, [EMPTY_ACK])


@pytest.mark.usefixtures("impatient_guard")
def test_stalled_node_only_gets_syns(short_capture, udp_receiver):
    result = run("replay", "--to", udp_receiver.endpoint, "--asap", short_capture)
    assert set(map(kind_of, udp_receiver.received())) == {"Syn"}
    assert result.returncode == 1
    assert "did not say whether" in result.stderr


@pytest.mark.long  # the guard waits 3 seconds for an answer
@needs_linux("/proc/net/udp, which shows whether a program reads its socket")
def test_sink_that_reads_but_never_answers_gets_every_message(short_capture):
    with mock_node(THREE_NODES_CLUSTER_ID, max_answers=0) as (address, received):
        result = run("replay", "--to", address, "--asap", short_capture)
    assert without_syns(received) == without_syns(payloads_in(short_capture))
    assert f"nothing at {address} answered" in result.stderr


@pytest.mark.long  # the guard waits 4 seconds for an answer
@pytest.mark.parametrize("types", ["Syn,SynAck,Ack", "Ack"])
def test_node_that_stops_answering_fails_the_replay(short_capture, types):
    with mock_node(THREE_NODES_CLUSTER_ID, max_answers=5) as (address, _):
        result = run("replay", "--to", address, "--asap", "--type", types, short_capture)
    assert result.returncode == 1
    assert "stopped answering" in result.stderr


# --- real nodes ---


@pytest.mark.parametrize(
    ("node_release", "options"),
    [
        pytest.param("0.10", [], id="whole capture"),
        pytest.param(NEWEST, ["--cluster-id", "typo"], id="wrong cluster ID"),
        pytest.param(NEWEST, ["--type", "SynAck,Ack"], id="no Syns"),
        pytest.param("0.10", ["--since", "+1"], id="late start"),
    ],
)
def test_real_node_stores_nothing_from_another_cluster(node, options):
    result = run("replay", "--to", node.address, "--asap", *options, THREE_NODES_PCAP)
    assert result.returncode == 1
    assert "the node is not in cluster" in result.stderr
    assert "--cluster-id" in result.stderr
    assert node.stored_keys() == {}


def write_handshake(writer, cluster_id, member, client):
    """Write a Syn from ``client``, and a SynAck that answers it with one key of ``member``."""
    server = "127.0.0.1:7280"
    syn_ack = SynAck(digest=(member_entry(node_id=member, max_version=1),), delta=ack_with_keys(1, name=member).delta)
    writer.datagram((client, server), encode(Syn(cluster_id=cluster_id)), nanoseconds=0)
    writer.datagram((server, client), encode(syn_ack), nanoseconds=0)


@pytest.mark.long  # the guard waits 2 seconds for each answer that is too large
@pytest.mark.usefixtures("peer", "private_network")
def test_node_too_large_to_answer_only_gets_its_own_cluster(tmp_path):
    """A 0.9 node with this many keys and members builds a SynAck that doesn't fit in a datagram, so it stays silent."""
    keys = {f"k{number}": random.Random(number).randbytes(12).hex() for number in range(6000)}
    crowd = Syn(cluster_id="own", digest=tuple(member_entry(node_id=f"m{number}") for number in range(150)))
    with CaptureWriter(tmp_path / "two-clusters.pcapng") as writer:
        write_handshake(writer, "own", member="friend", client="127.0.0.1:7001")
        write_handshake(writer, "foreign", member="stranger", client="127.0.0.1:7002")

    settings = {"version": "0.9", "node_id": "large", "cluster_id": "own", "interval": NO_GOSSIP, "keys": keys}
    with running_nodes(settings, stderr=subprocess.DEVNULL) as nodes:
        address = nodes.address["large"]
        run("replay", "--to", address, write_messages(tmp_path, [crowd]))
        wait_until_contains(lambda: nodes.members_known_to("large"), "m149")

        assert run("replay", "--to", address, "--asap", tmp_path / "two-clusters.pcapng").returncode == 1
        wait_until_contains(lambda: nodes.members_known_to("large"), "friend")
        assert "stranger" not in nodes.members_known_to("large")
