# SPDX-License-Identifier: GPL-2.0-or-later
"""A replay gives a node nothing from another cluster, and notices when the node stops answering."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node import cluster_guard
from scapy_chitchat.records.classes import Ack
from scapy_chitchat.replay import Messages, Pace, ToNode, play
from scapy_chitchat.replay.tally import kind_of
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.replaying import LOOPBACK_ENDPOINTS, THREE_NODES_CLUSTER_ID, FreshNode, mock_node
from tests.support.udp import UdpReceiver
from tests.support.waiting import wait_until

CAPTURED = list(read_messages(THREE_NODES_PCAP))


def part(path: Path, start: int, end: int) -> Path:
    with CaptureWriter(path) as out:
        for captured in CAPTURED[start:end]:
            out.datagram(Endpoints(*captured.datagram[3:7]), captured.data, captured.nanoseconds)
    return path


@pytest.mark.parametrize("options", [[], ["--cluster-id", "typo"], ["--type", "SynAck,Ack"], ["--since", "+1"]])
def test_real_node_stores_nothing_from_another_cluster(node: FreshNode, options: list[str]) -> None:
    done = run("replay", "--to", node.address, "--asap", *options, THREE_NODES_PCAP)
    assert done.returncode == 1
    assert "SynAck or Ack messages: the node is not in cluster" in done.stderr
    assert "--cluster-id" in done.stderr
    assert node.stored_keys() == {}


def test_node_only_gets_syn_acks_and_acks_from_its_own_cluster(tmp_path: Path) -> None:
    other = tmp_path / "other.pcapng"
    own = part(tmp_path / "own.pcapng", 0, 30)
    moves = [word for n in "123" for word in ("--map-addr", f"127.0.0.{n}=127.9.0.{n}")]
    assert run("replay", "-w", other, "--cluster-id", "other", *moves, own).returncode == 0
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, taken):
        done = run("replay", "--to", address, "--asap", other, own)
    assert [data for data in taken if kind_of(data) != "Syn"] == [
        captured.data for captured in CAPTURED[:30] if captured.message.type != "Syn"
    ]
    assert done.returncode == 1
    assert "the node is not in cluster 'other'" in done.stderr


def test_capture_that_starts_mid_handshake_is_sent_in_full(tmp_path: Path) -> None:
    first = next(n for n, captured in enumerate(CAPTURED) if captured.message.type == "SynAck")
    with mock_node(THREE_NODES_CLUSTER_ID) as (address, _):
        done = run("replay", "--to", address, "--asap", part(tmp_path / "late.pcapng", first, first + 30))
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.startswith("sent        30 messages")


def test_lone_ack_is_skipped_without_cluster_id(tmp_path: Path) -> None:
    with CaptureWriter(path := tmp_path / "ack.pcapng") as out:
        out.datagram(LOOPBACK_ENDPOINTS, encode(Ack()), 10**18)
    with mock_node("c") as (address, taken):
        done = run("replay", "--to", address, path)
        assert (done.returncode, taken) == (1, [])
        assert "do not show that they belong to the node's cluster" in done.stderr
        assert run("replay", "--to", address, "--cluster-id", "c", path).returncode == 0
    assert encode(Ack()) in taken


@pytest.mark.long
def test_stalled_node_only_gets_syns(
    udp_receiver: UdpReceiver, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(cluster_guard, "TIMEOUT", 0.01)
    done = run("replay", "--to", udp_receiver.endpoint, "--asap", part(tmp_path / "few.pcapng", 0, 9))
    assert {kind_of(data) for data in udp_receiver.received()} == {"Syn"}
    assert done.returncode == 1
    assert "did not say whether it is in their cluster" in done.stderr


@pytest.mark.long
def test_sink_that_reads_but_never_answers_gets_every_message() -> None:
    with mock_node(THREE_NODES_CLUSTER_ID, max_answers=0) as (address, taken):
        done = run("replay", "--to", address, "--asap", THREE_NODES_PCAP)
    assert taken[-500:] == [captured.data for captured in CAPTURED[-500:]]
    assert "nothing at" in done.stderr


@pytest.mark.long
@pytest.mark.parametrize("types", ["Syn,SynAck,Ack", "Ack"])
def test_node_that_stops_answering_fails_the_replay(types: str) -> None:
    with mock_node(THREE_NODES_CLUSTER_ID, max_answers=20) as (address, _):
        done = run("replay", "--to", address, "--asap", "--type", types, THREE_NODES_PCAP)
    assert done.returncode == 1
    assert "stopped answering during the replay" in done.stderr


def test_window_waits_only_once_for_a_node_that_does_not_read(
    udp_receiver: UdpReceiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    waits = []
    wait = ToNode._wait_for_room
    monkeypatch.setattr("scapy_chitchat.replay.channels.STUCK_SECONDS", 0.01)
    monkeypatch.setattr(ToNode, "_wait_for_room", lambda *given: waits.append(wait(*given)))
    messages = Messages([THREE_NODES_PCAP], pace=Pace(asap=True))
    assert play(messages, ToNode(udp_receiver.address, messages.tally, window=True), patience=0).sent.total() == 564
    assert len(waits) < 300


@pytest.mark.long
def test_as_captured_gives_a_real_node_nothing_from_another_cluster(node: FreshNode, tmp_path: Path) -> None:
    try:
        socket.socket(socket.AF_PACKET, socket.SOCK_RAW).close()
    except (AttributeError, PermissionError):
        pytest.skip("whole packets need root on Linux")
    with CaptureWriter(path := tmp_path / "to-node.pcapng") as out, UdpReceiver().socket as sender:
        for captured in CAPTURED[:30]:
            ends = Endpoints(*sender.getsockname(), "127.0.0.1", int(node.address.rpartition(":")[2]))
            out.datagram(ends, captured.data, captured.nanoseconds)
        out.flush()
        assert run("replay", "--as-captured", "-i", "lo", "--asap", path).returncode == 1
        assert node.stored_keys() == {}
        assert run("replay", "--as-captured", "-i", "lo", "--asap", "--cluster-id", "laptop", path).returncode == 0
        wait_until(node.stored_keys)
