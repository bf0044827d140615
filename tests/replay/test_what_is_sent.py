# SPDX-License-Identifier: GPL-2.0-or-later
"""A replay sends the same bytes each time, and reports the deltas that the node ignores."""

from __future__ import annotations

import os
import random
import socket
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.node import cluster_guard
from scapy_chitchat.node.requests import syn
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.peers import running_nodes
from tests.support.replaying import LOOPBACK_ENDPOINTS, REPLAY_COMMAND, FreshNode, mock_node
from tests.support.waiting import wait_until_contains

QUICKWIT = PCAPS / "quickwit-healthy.pcap.gz"
HOME = ["--cluster-id", "laptop", "--to-loopback", "--asap", "--until", "+2"]


def test_replay_to_sends_what_replay_w_writes_with_any_hash_seed(tmp_path: Path) -> None:
    assert run("replay", "-w", tmp_path / "out", *HOME, QUICKWIT).returncode == 0
    written = [message.data for message in read_messages(tmp_path / "out")]
    for seed in "12":
        with mock_node("laptop") as (address, taken):
            subprocess.run(
                [*REPLAY_COMMAND, "--to", address, *HOME, QUICKWIT], env={**os.environ, "PYTHONHASHSEED": seed}
            )
        assert [data for data in taken if data not in (syn(0, "laptop"), syn(1, "laptop"))] == written


def test_replay_w_with_to_applies_the_address_guard(tmp_path: Path) -> None:
    done = run("replay", "--to", "127.0.0.1:7280", "-w", tmp_path / "out", "--type", "Syn", QUICKWIT)
    assert "all messages were skipped" in done.stderr


def exchange(out: CaptureWriter, cluster: str, name: str, address: str, after: int = 0) -> None:
    delta = (NodeOp(name, 1, address, 0, after), KeyValueOp("k", "v", after + 1, "Set"))
    ends = LOOPBACK_ENDPOINTS._replace(source_port=7000 + out.packets)
    out.datagram(ends, encode(Syn(cluster_id=cluster)), 10**18)
    answer = SynAck(digest=(NodeDigest(name, 1, address, 1, 0, after + 1),), delta=delta)
    out.datagram(Endpoints(*ends[2:], *ends[:2]), encode(answer), 10**18)


@pytest.mark.parametrize("options", [[], ["--allow-remote"]])
def test_ignored_deltas_are_reported_until_the_node_has_their_versions(
    node: FreshNode, options, tmp_path: Path
) -> None:
    with CaptureWriter(late := tmp_path / "late.pcapng") as out:
        exchange(out, "laptop", "old", node.address, after=5)
    done = run("replay", "--to", node.address, *options, late)
    assert "the node ignored key updates from 1 member (old)" in done.stderr
    assert "--fill-gaps" in done.stderr
    assert node.stored_keys() == {("old", node.address): {}}
    assert run("replay", "--to", node.address, *options, "--fill-gaps", late).stderr == ""
    assert run("replay", "--to", node.address, *options, late).stderr == ""


def test_capture_without_gaps_causes_no_warning() -> None:
    with mock_node("laptop") as (address, _):
        assert run("replay", "--to", address, "--cluster-id", "laptop", "--asap", THREE_NODES_PCAP).stderr == ""


def test_node_too_large_to_answer_only_gets_its_own_cluster(peer: Path, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(cluster_guard, "TIMEOUT", 0.25)
    keys = {f"k{number}": random.Random(number).randbytes(12).hex() for number in range(6000)}
    config = {"version": "0.9", "node_id": "large", "cluster_id": "own", "interval": 600000, "keys": keys}
    with running_nodes(config, stderr=subprocess.DEVNULL) as nodes, socket.socket(type=socket.SOCK_DGRAM) as members:
        members.bind(("127.0.0.1", 0))
        here, address = "{}:{}".format(*members.getsockname()), nodes.address["large"]
        digest = [NodeDigest(f"m{n}", 1, here, 1, 0, 0) for n in range(150)]
        members.sendto(syn(0, "own", digest), ("127.0.0.1", int(address.rpartition(":")[2])))
        with CaptureWriter(path := tmp_path / "two.pcapng") as out:
            exchange(out, "own", "friend", here)
            exchange(out, "foreign", "stranger", here)
        assert run("replay", "--to", address, "--asap", path).returncode == 1
        wait_until_contains(lambda: nodes.members_known_to("large"), "friend")
        assert "stranger" not in nodes.members_known_to("large")
