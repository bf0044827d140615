# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the lines that the dissector shows in the packet details pane."""

import re
from dataclasses import replace

import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.captures import STORY_PCAP
from tests.support.dissecting import write_excerpt
from tests.support.tsharks import every_c_dissector, every_dissector

MAX_U64 = 2**64 - 1
SHOWN_ADDRESSES = {
    "10.0.0.1": "10.0.0.1:7280",
    # These have their runs of zeros in every position, since the dissector abbreviates IPv6 addresses itself.
    "::1": "[::1]:7280",
    "::": "[::]:7280",
    "fd00::": "[fd00::]:7280",
    "fd00:0:0:1::2": "[fd00:0:0:1::2]:7280",
    "1:0:2:3:4:5:6:7": "[1:0:2:3:4:5:6:7]:7280",
}


@pytest.fixture
def syn_ack_output(tshark, tmp_path):
    """The stripped lines that tshark prints for a SynAck with every kind of operation, starting with its summary."""
    digest = [
        NodeDigest(node_id=f"n{index}", ip=ip, heartbeat=7, max_version=MAX_U64)
        for index, ip in enumerate(SHOWN_ADDRESSES)
    ]
    delta = [
        NodeOp(node_id="n0", last_gc_version=3),
        KeyValueOp(key="leader", value="n1", version=4),
        KeyValueOp(key="old", version=5, status="Delete"),
        KeyValueOp(key="lease", value="x", version=6, status="DeleteAfterTtl"),
        NodeOp(node_id="other", from_version_excluded=2),
        SetMaxVersionOp(max_version=9),
    ]
    syn_ack = Chitchat(version=1) / ChitchatSynAck(digest=digest, delta=delta)
    output = tshark.run(write_datagrams(tmp_path / "syn_ack.pcap", [bytes(syn_ack)]), "-P", "-O", "chitchat")
    return [line.strip() for line in output.splitlines()]


@every_dissector
def test_summary_line_has_the_tags_the_keys_and_the_sender(syn_ack_output):
    assert syn_ack_output[0].endswith(
        " [Reset: n0] [Deleted: n0, old] SynAck V1, 6 nodes, leader=n1, lease=x of n0, 1 more key, n0 → ?"
    )


@every_dissector
def test_exchange_line_follows_the_type_and_says_why_there_is_no_link(syn_ack_output):
    exchange = syn_ack_output[syn_ack_output.index("Type: SynAck (1)") + 1]
    assert exchange == "[Exchange: n0 → 10.0.0.2:7280 [not linked: messages are missing, or more than one matches]]"


@every_dissector
def test_digest_entries_show_their_address_heartbeat_and_max_version(syn_ack_output):
    assert [line for line in syn_ack_output if ": heartbeat " in line] == [
        f"n{index} ({address}): heartbeat 7, max version {MAX_U64}"
        for index, address in enumerate(SHOWN_ADDRESSES.values())
    ]


@every_dissector
@pytest.mark.parametrize(
    "line",
    [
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
    ],
)
def test_syn_ack_details_contain_line(syn_ack_output, line):
    assert line in syn_ack_output


@every_dissector
def test_compressed_block_shows_both_of_its_sizes(syn_ack_output):
    assert re.search(r"Block: zstd, \d+ bytes, \d{3} decompressed", "\n".join(syn_ack_output))


@every_dissector
def test_string_with_a_nul_byte_is_marked_as_continuing(sharkd, tmp_path):
    ack = Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a"), KeyValueOp(key="k", value="v\0w")])
    details = sharkd.details(write_datagrams(tmp_path / "nul.pcap", [bytes(ack)]))
    assert [line for line in details if "NUL byte" in line] == ["Value: v [continues after a NUL byte]"]


@every_dissector
def test_digest_marks_the_older_generation_of_a_node(sharkd, tmp_path):
    digest = [NodeDigest(node_id="a", ip="10.0.0.1", generation_id=number, heartbeat=number) for number in (1, 2)]
    details = sharkd.details(write_datagrams(tmp_path / "syn.pcap", [bytes(Chitchat() / ChitchatSyn(digest=digest))]))
    assert "Digest (1 node in 2 generations)" in details
    assert [line for line in details if ": heartbeat " in line] == [
        "a (10.0.0.1:7280): heartbeat 1, max version 0 [not its highest generation]",
        "a (10.0.0.1:7280): heartbeat 2, max version 0",
    ]


@every_c_dissector
@pytest.mark.parametrize(
    ("capture", "frame_ranges", "snap_length", "member"),
    [
        # Frames 2900 to 3200 of the story have late responses and resets.
        pytest.param(STORY_PCAP, ["1-300", "2900-3100"], 65535, "searcher-0", id="story"),
        pytest.param(STORY_PCAP, ["1-3200"], 200, "searcher-0", id="truncated story"),
        pytest.param(PCAPS / "v0-bad-cluster.pcap", [], 65535, "", id="BadCluster"),
        pytest.param(PCAPS / "v0-ipv6.pcap", ["1-200"], 65535, "", id="IPv6"),
    ],
)
def test_c_plugin_prints_the_same_details_as_lua(tshark, capture, frame_ranges, snap_length, member, tmp_path):
    excerpt = write_excerpt(tmp_path / "excerpt.pcapng", capture, *frame_ranges, snap_length=snap_length)
    options = ("-2", "-P", "-O", "chitchat", "-o", f"chitchat.member:{member}")
    from_c = tshark.run(excerpt, *options).splitlines()
    from_lua = replace(tshark, in_c=False).run(excerpt, *options).splitlines()
    for c_line, lua_line in zip(from_c, from_lua, strict=True):  # pytest would take minutes to diff the whole lists
        assert c_line == lua_line
