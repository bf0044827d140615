# SPDX-License-Identifier: GPL-2.0-or-later
"""The line that the Info column shows for a message."""

from __future__ import annotations

from pathlib import Path

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import PROD_SYN, field_values, info_column
from tests.support.tsharks import DISSECT_ALL_DATAGRAMS, Tshark, every_dissector


@every_dissector
def test_syn_shows_its_cluster_and_node_count(tshark: Tshark, tmp_path: Path) -> None:
    delta = [NodeOp(node_id="a"), *(KeyValueOp(key=f"k{each}", version=each) for each in (1, 2)), NodeOp(node_id="b")]
    more = [NodeOp(node_id="d"), KeyValueOp(key="x"), NodeOp(node_id="e"), NodeOp(node_id="f")]
    long = KeyValueOp(key="y", value="v" * 41, version=2)
    gone = KeyValueOp(key="role", status="Delete")
    own = NodeDigest(node_id="a", ip="10.0.0.1")
    messages = {
        bytes(Chitchat() / ChitchatSyn(cluster_id="日本")): "Syn V0, cluster 日本, 0 nodes",
        bytes(Chitchat() / ChitchatSyn(cluster_id="prod", digest=[own])): "Syn V0, cluster prod, 1 node, a → ?",
        bytes(Chitchat(version=1) / ChitchatSynAck(digest=[own] * 5, delta=delta)):
            "[duplicate-digest] SynAck V1, 5 nodes, k1=, k2= of a, a → ?",
        bytes(Chitchat(version=1) / ChitchatAck(delta=more)): "Ack V1, x= of d, a → ?",
        bytes(Chitchat() / ChitchatAck(delta=[*delta, *more])): "Ack V0, k1=, k2= of a, x= of d, a → ?",
        bytes(Chitchat() / ChitchatAck(delta=[*delta, *more, long])): "Ack V0, 4 keys of 5 nodes (k1, ...), a → ?",
        bytes(Chitchat() / ChitchatAck(delta=[more[0], long])): "Ack V0, y=... of d, a → ?",
        bytes(Chitchat() / ChitchatAck(delta=[more[0], KeyValueOp(key="z", value="1", status=9), long])):
            "[Malformed: bad-status] Ack V0, y=... of d, a → ?",
        bytes(Chitchat() / ChitchatAck()) + b"?": "[trailing-bytes] Ack V0, no changes, a → ?",
        bytes(Chitchat(version=1) / ChitchatAck()): "Ack V1, no changes, a → ?",
        bytes(Chitchat() / ChitchatBadCluster()): "[Refused: 10.0.0.2:7280, by a of cluster prod] BadCluster V0, a → ?",
        bytes(Chitchat() / ChitchatAck(delta=[*delta, *more, KeyValueOp(key="readiness", value="NOT_READY")])):
            "Ack V0, readiness=NOT_READY of f, 3 more keys, a → ?",
        bytes(Chitchat() / ChitchatAck(delta=[more[0], gone, more[2], gone])):
            "[Deleted: d, role] [Deleted: e, role] Ack V0, 2 keys of 2 nodes, a → ?",
        bytes(Chitchat() / ChitchatSyn(digest=[own, *(NodeDigest(node_id="b", generation_id=n) for n in (1, 2))])):
            "Syn V0, cluster , 2 nodes in 3 generations, a → ?",
        PROD_SYN[:-1]: "[Malformed: string-short] Syn V0, 1 node, a → ?",
        b"nonsense": "[Malformed: bad-magic]",
        b"\x53": "[Malformed: too-short]",
        bytes(Chitchat() / ChitchatSyn(cluster_id="a\x1b[2J\n\u202eb\\")):
            r"Syn V0, cluster a\x1b[2J\x0a\xe2\x80\xaeb\, 0 nodes, a → ?",
        bytes(Chitchat() / ChitchatSyn(cluster_id="x" * 79 + "日本")): f"Syn V0, cluster {'x' * 79}..., 0 nodes, a → ?",
    }  # fmt: skip
    capture = write_datagrams(tmp_path / "info.pcap", messages)
    infos = [info for (info,) in field_values(tshark, capture, info_column(tshark), options=DISSECT_ALL_DATAGRAMS)]
    assert [info.replace("\\\\", "\\") for info in infos] == list(messages.values())


@every_dissector
def test_info_gives_no_node_count_for_a_truncated_digest(tshark: Tshark, tmp_path: Path) -> None:
    messages = [bytes(Chitchat(version=1) / ChitchatSynAck(digest=[NodeDigest()])), PROD_SYN]
    capture = write_datagrams(tmp_path / "cut.pcap", messages, truncate_by=12)
    infos = [info for (info,) in field_values(tshark, capture, info_column(tshark))]
    assert infos == ["[cut] SynAck V1", "[cut] Syn V0"]


@every_dissector
def test_heartbeat_that_falls_from_2_to_the_63_does_not_count_as_an_increase(tshark, tmp_path):
    def syn(*heartbeats):
        digest = [NodeDigest(node_id=name, port=9, heartbeat=each) for name, each in zip("ab", heartbeats, strict=True)]
        return bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=digest))

    capture = write_datagrams(tmp_path / "high.pcap", [syn(5, 2**63), syn(6, 7)])
    assert field_values(tshark, capture, "chitchat.src_node")[1] == ("a",)


@every_dissector
def test_long_keys_are_shortened_in_the_middle(tshark, tmp_path):
    def ack(*ends, status="Set"):
        keys = [KeyValueOp(key=prefix + end, version=at, status=status) for at, end in enumerate(ends, 1)]
        return bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a"), *keys]))

    prefix, same = "indexer.shard_positions:", "é" * 40
    messages = [ack(same + "1", same + "2"), ack("1" + same, "2" + same), ack(same + "1", status="Delete")]
    assert field_values(tshark, write_datagrams(tmp_path / "keys.pcap", messages), info_column(tshark)) == [
        (f"Ack V0, {prefix}...ééééé1=, {prefix}...ééééé2= of a",),
        (f"Ack V0, 2 keys of a ({prefix}...éééééé, ...)",),
        (f"[Deleted: a, {prefix}...ééééé1] Ack V0, 1 key of a",),
    ]
