# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures into real nodes: what they hold afterwards."""

from __future__ import annotations

import json
import os
import re
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.fuzz.strategies.messages import entry, section, syn_ack
from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.node.probe_answers import ToldMember
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay import Messages, Outgoing, Pace, Tally, play
from scapy_chitchat.replay.channels import ToFile, ToNode
from scapy_chitchat.replay.rewrite import Rewriting, parse_address_mapping
from scapy_chitchat.replay.verify import RecordingChannel
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.peers import receive_queue_bytes
from tests.support.replaying import LOOPBACK_ENDPOINTS, FreshNode, keys_in_capture
from tests.support.waiting import TIMEOUT, wait_until, wait_until_equal


class AtTheNodesPace(ToNode):
    """Sends when the node has taken all that came before: a socket without room drops what comes, on a busy machine."""

    def __init__(self, node: FreshNode, tally: Tally) -> None:
        host, _, port = node.address.rpartition(":")
        super().__init__((host, int(port)), tally)
        self._node = node

    def send(self, message: Outgoing) -> None:
        wait_until_equal(lambda: receive_queue_bytes(self._node.address), 0)
        super().send(message)


def replayed(node: FreshNode, capture: Path, **changes: Any) -> Tally:
    """A capture, sent to a node whose cluster is called otherwise."""
    messages = Messages([capture], rewriting=Rewriting(cluster_id="laptop", **changes), pace=Pace(asap=True))
    tally = play(messages, AtTheNodesPace(node, messages.tally), patience=TIMEOUT)
    assert not tally.skipped
    return tally


@pytest.mark.long
@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v1-five-nodes.pcap", "v0-large-fragmented.pcap.gz"])
def test_fresh_node_stores_all_keys_of_a_capture(node: FreshNode, name: str) -> None:
    replayed(node, PCAPS / name, version=0 if node.version == "0.10" else None)
    expected = keys_in_capture(PCAPS / name)
    wait_until_equal(node.stored_keys, expected)


def test_node_stores_renamed_members_under_their_new_names(node: FreshNode) -> None:
    addresses = parse_address_mapping(["127.0.0.1=127.1.0.1", "127.0.0.1:9=::1"])
    replayed(node, THREE_NODES_PCAP, new_generation=True, nodes={"node-0": "indexer"}, addresses=addresses)
    expected = keys_in_capture(THREE_NODES_PCAP)
    expected["indexer", "127.1.0.1:7280"] = expected.pop(("node-0", "127.0.0.1:7280"))
    wait_until_equal(node.stored_keys, expected)


def test_node_accepts_a_capture_that_starts_late_only_with_fill_gaps(node: FreshNode, tmp_path: Path) -> None:
    whole = list(read_messages(PCAPS / "v0-ipv6.pcap"))
    late = tmp_path / "late.pcapng"
    with CaptureWriter(late) as out:
        for captured in whole[len(whole) // 3 :]:
            out.datagram(LOOPBACK_ENDPOINTS, captured.data, captured.datagram.time * 1000)
    expected = keys_in_capture(late)
    assert any(expected.values())
    tally = replayed(node, late)
    assert tally.unanswered == 0, "so all before the last message has been read"
    assert not any(node.stored_keys().values()), "without filling, a node ignores all of it"

    def holds_all() -> bool:
        held = node.stored_keys()
        return all(values.items() <= held[identity].items() for identity, values in expected.items())

    replayed(node, late, fill_gaps=True)
    wait_until(holds_all)


@pytest.mark.long
def test_replay_json_prints_every_answer_that_it_counts(peer: Path) -> None:
    node = FreshNode(peer, "0.13")
    try:
        done = run(
            "replay", "--to", node.address, "--json", "--rate", "1000", "--cluster-id", "laptop", THREE_NODES_PCAP
        )
        answers = [json.loads(line) for line in done.stdout.splitlines()]
        shown = Counter(answer["type"] for answer in answers)
        assert set(shown) == {"SynAck", "Ack"}
        assert max(shown.values()) <= 188
        assert answers[0]["source"] == node.address
        summary = re.search(r"answered +(\d+) of 376", done.stderr)
        assert summary, done.stderr
        assert int(summary[1]) == shown.total()
        foreign = run("replay", "--to", node.address, "--rate", "1000", "--type", "Syn", THREE_NODES_PCAP)
        assert foreign.returncode == 1
        assert re.search(r"BadCluster +[1-9]", foreign.stdout)
        assert "pass its cluster ID with --cluster-id" in foreign.stderr
    finally:
        node.close()


@pytest.mark.long
def test_replay_verify_lists_the_keys_that_the_node_is_missing(peer: Path, tmp_path: Path) -> None:
    node = FreshNode(peer, "0.13")
    try:
        options = ("--verify", "--to", node.address, "--asap", "--cluster-id", "laptop")
        done = run("replay", *options, THREE_NODES_PCAP)
        assert (done.returncode, done.stderr) == (0, "")
        late = tmp_path / "late.pcapng"
        with CaptureWriter(late) as out:
            for captured in list(read_messages(PCAPS / "v0-ipv6.pcap"))[20:]:
                out.datagram(LOOPBACK_ENDPOINTS, captured.data, captured.datagram.time * 1000)
        done = run("replay", *options, late)
        assert done.returncode == 1
        assert re.search(r"node-\d \(\[::1\]:\d+, \d+\): key-\d is missing, but version \d+ was sent", done.stderr)
        assert "--fill-gaps" in done.stderr
    finally:
        node.close()


def test_differences_lists_missing_and_outdated_keys() -> None:
    node = ChitchatId("a", 1, "127.0.0.1:1")
    ops = [KeyValueOp("k", "v", 3, "Set"), KeyValueOp("gone", "", 4, "Delete"), KeyValueOp("new", "", 5, "Set")]
    data = encode(syn_ack([entry(node)], section(node, ops)))
    recording = RecordingChannel(ToFile(os.devnull, Rewriting()))
    recording.send(Outgoing(0.0, data, "SynAck", next(iter(read_messages(THREE_NODES_PCAP))).datagram, b""))

    def differences(*keys: KeyValue, last_gc_version: int = 0) -> list[str]:
        member = ToldMember("a", "127.0.0.1:1", 1, last_gc_version=last_gc_version, key_values=list(keys))
        return list(recording.differences([member]))

    assert list(recording.differences([])) == ["a (127.0.0.1:1, 1) is missing"]
    held = (KeyValue("k", "v", 3), KeyValue("gone", "", 4, "Delete"), KeyValue("new", "", 5))
    assert differences(*held) == []
    assert differences(KeyValue("k", "newer", 9), *held[1:]) == []
    assert differences(held[0], held[2], last_gc_version=4) == [], "collected"
    assert differences(held[0], held[2]) == ["a (127.0.0.1:1, 1): gone is missing, but version 4 was sent"]
    assert differences(KeyValue("k", "v", 2), *held[1:]) == [
        "a (127.0.0.1:1, 1): k has version 2, but version 3 was sent"
    ]
    assert differences(KeyValue("k", "w", 3), *held[1:]) == ["a (127.0.0.1:1, 1): k differs in version 3"]
