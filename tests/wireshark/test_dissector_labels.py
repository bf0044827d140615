# SPDX-License-Identifier: GPL-2.0-or-later
"""What a user reads: labels, summaries, the Info column, expert items. The dissectors in Lua and in C show the same."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatBadCluster, ChitchatSyn, ChitchatSynAck, read_messages
from scapy_chitchat import KeyValueOp as Key
from scapy_chitchat import NodeDigest as Entry
from scapy_chitchat import NodeOp as Section
from scapy_chitchat import SetMaxVersionOp as MaxVersion
from scapy_chitchat.records.sections import delta_of, digest_of
from scapy_chitchat.wireshark.experts import EXPERTS
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.captures import FIVE_NODES_PCAP, STORY_PCAP
from tests.support.dissecting import write_addressed_messages
from tests.support.tsharks import Tshark, every_c_dissector, every_dissector

pytestmark = pytest.mark.long

ADDRESSES = ["10.0.0.1", "::1", "::", "fd00::", "fd00:0:0:1::2", "1:0:2:3:4:5:6:7"]
SYN_ACK = Chitchat(version=1) / ChitchatSynAck(
    digest=[Entry(node_id=f"n{n}", ip=ip, heartbeat=7, max_version=2**64 - 1) for n, ip in enumerate(ADDRESSES)],
    delta=[
        Section(node_id="n0", last_gc_version=3),
        Key(key="leader", value="n1", version=4),
        Key(key="old", version=5, status="Delete"),
        Key(key="lease", value="x", version=6, status="DeleteAfterTtl"),
        Section(node_id="other", from_version_excluded=2),
        MaxVersion(max_version=9),
    ],
)


@every_dissector
def test_summary_line_has_the_tags_the_keys_and_the_sender(tshark: Tshark, tmp_path: Path) -> None:
    capture = write_datagrams(tmp_path / "a.pcap", [bytes(SYN_ACK)])
    shown = tshark.run(capture, "-P", "-O", "chitchat")
    assert " [Reset: n0] [Deleted: n0, old] SynAck V1, 6 nodes, leader=n1, lease=x of n0, 1 more key, n0 → ?\n" in shown
    lines = [line.strip() for line in shown.splitlines()]
    assert (
        lines[lines.index("Type: SynAck (1)") + 1]
        == "[Exchange: n0 → 10.0.0.2:7280 [not linked: messages are missing, or more than one matches]]"
    )
    assert {
        "Digest (6 nodes)",
        "Delta (2 nodes, 3 keys)",
        "Section: n0, after version 0, 3 keys [Reset]",
        "Section: other, after version 2, 0 keys",
        "leader = n1 (version 4)",
        "old [deleted] (version 5)",
        "lease = x [TTL] (version 6)",
        "Set Max Version: 9",
        "Node ID Length: 2 bytes",
        "Port: 7280",
        "Block: end of stream",
        *(
            f"n{n} ({f'[{ip}]' if ':' in ip else ip}:7280): heartbeat 7, max version {2**64 - 1}"
            for n, ip in enumerate(ADDRESSES)
        ),
    } <= set(lines)
    assert re.search(r"Block: zstd, \d+ bytes, \d\d\d decompressed", shown)


@every_dissector
def test_only_a_compressed_delta_gets_a_decompressed_tab(tshark: Tshark, tmp_path: Path) -> None:
    large = [Section(), *(Key(key=f"k{n}", value="v" * 100, version=n + 1) for n in range(500))]
    tabs = []
    for delta in ([Section(node_id="n", generation_id=0x1122334455667788)], large):
        capture = write_datagrams(tmp_path / f"{len(delta)}.pcap", [bytes(Chitchat() / ChitchatAck(delta=delta))])
        tabs.append(re.findall(r"^(Decompressed.*) \(\d+ bytes\):$", tshark.run(capture, "-V", "-x"), re.M))
    assert tabs == [[], ["Decompressed delta"]]


@every_dissector
def test_expert_items_also_appear_as_chitchat_finding_fields(tshark: Tshark, tmp_path: Path) -> None:
    messages = [ChitchatSyn(), ChitchatBadCluster(), ChitchatSyn(cluster_id=b"\xff")]
    capture = write_addressed_messages(
        tmp_path / "a.pcap", [("9.9.9.1", "9.9.9.2", Chitchat() / body) for body in messages]
    )
    fields = ["_ws.expert.message", "chitchat.finding", "chitchat.finding.severity", "chitchat.malformed"]
    assert tshark.run(capture, "-2", "-Tfields", *(f"-e{name}" for name in fields)).splitlines() == [
        "No response\tno-response\tWarning\t",
        "Refused by another cluster\tbad-cluster\tWarning\t",
        "Invalid UTF-8\tbad-utf8\tError\tbad-utf8",
    ]
    assert max(len(expert.summary) for expert in EXPERTS.values()) <= 35


@every_dissector
def test_trailing_bytes_mention_gro_only_if_they_start_with_a_header(tshark: Tshark, tmp_path: Path) -> None:
    syn = bytes(Chitchat() / ChitchatSyn())
    shown = tshark.run(
        write_datagrams(tmp_path / "a.pcap", [syn * 2, syn + b"xy"]), "-Tfields", "-echitchat.finding.detail"
    )
    assert ["GRO" in line for line in shown.splitlines()] == [True, False]


@pytest.mark.parametrize("passes", [[], ["-2"]])
@every_dissector
def test_digest_entries_and_node_id_filters_work_on_the_first_pass(tshark: Tshark, passes: list[str]) -> None:
    capture = FIVE_NODES_PCAP
    messages = list(read_messages(capture))

    def frames(condition: str) -> list[int]:
        return [int(line.split()[0]) for line in tshark.run(capture, *passes, "-Y", condition).splitlines()]

    assert frames("chitchat.digest_entries == 5") == [m.frame for m in messages if len(digest_of(m.message)) == 5]
    (address,) = {e.gossip_advertise_addr for m in messages for e in digest_of(m.message) if e.node_id == "node-3"}
    assert frames('chitchat.node_id == "node-3"') == [
        m.frame
        for m in messages
        if address in (m.source, m.destination)
        or any(item.node_id == "node-3" for item in (*digest_of(m.message), *delta_of(m.message)))
    ]


@every_dissector
def test_snap_length_of_200_keeps_node_names_and_response_links(tshark: Tshark, tmp_path: Path) -> None:
    subprocess.run(["editcap", "-s", "200", STORY_PCAP, cut := tmp_path / "cut.pcapng"], check=True)
    unanswered = [
        tshark.run(
            capture, "-2", "-Y", 'chitchat.finding in {"no-response", "not-yet-seen"} && chitchat.type == 0'
        ).count("\n")
        for capture in (STORY_PCAP, cut)
    ]
    assert unanswered[0] == 73
    assert 70 <= unanswered[1] <= 73
    assert tshark.run(cut, "-2", "-Y", "chitchat.cut && chitchat.src_node && chitchat.response_to").count("\n") > 1000


@every_c_dissector
def test_c_plugin_prints_the_same_details_as_lua(tshark: Tshark, tmp_path: Path) -> None:
    subprocess.run(["editcap", "-s", "200", "-r", STORY_PCAP, cut := tmp_path / "cut.pcapng", "1-3200"], check=True)
    subprocess.run(["editcap", "-r", STORY_PCAP, whole := tmp_path / "whole.pcapng", "1-300", "2900-3100"], check=True)
    for capture in (cut, whole, PCAPS / "v0-bad-cluster.pcap", PCAPS / "v0-ipv6.pcap"):
        in_c, in_lua = (each.run(capture, "-2", "-P", "-O", "chitchat") for each in (tshark, Tshark(tshark.folder)))
        different = [pair for pair in zip(in_c.splitlines(), in_lua.splitlines(), strict=False) if pair[0] != pair[1]]
        assert not different[:3], capture
