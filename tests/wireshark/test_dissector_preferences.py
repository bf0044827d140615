# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the preferences that limit the dissector's work. Those that select datagrams are in test_port_selection.py."""

import pytest
import zstandard

from scapy_chitchat import Block, Chitchat, ChitchatAck, NodeOp, SetMaxVersionOp, encode, read_messages
from scapy_chitchat.records import classes as records
from scapy_chitchat.wire.protocol import BlockType
from scapy_chitchat.wireshark.shared_constants import LIMITS
from tests.support.capture_files import write_datagrams
from tests.support.captures import FIVE_NODES_PCAP
from tests.support.dissecting import ScriptedCapture, field_values, info_tags, matching_frames
from tests.support.tsharks import both_dissectors, every_dissector


def write_ack_with_blocks(folder, *blocks):
    ack = Chitchat() / ChitchatAck(delta_blocks=[*blocks, Block(type=BlockType.NoMoreBlocks)])
    return write_datagrams(folder / "ack.pcap", [bytes(ack)])


# --- late_after ---


@pytest.fixture
def answer_after_300_ms(tmp_path):
    script = ScriptedCapture()
    script.syn(0, "alice", "bob")
    script.answer(0.3, "bob", "alice")
    return script.write(tmp_path)


@both_dissectors
def test_response_slower_than_late_after_is_tagged_late(tshark, answer_after_300_ms):
    output = tshark.run(answer_after_300_ms, "-o", "chitchat.late_after:200", "-P", "-O", "chitchat")
    assert "[Late response: bob, 300 ms] SynAck" in output
    assert "the limit is 200 ms" in output


@pytest.mark.long
@both_dissectors
def test_response_faster_than_late_after_is_not_tagged(tshark, answer_after_300_ms):
    assert info_tags(tshark, answer_after_300_ms, "-o", "chitchat.late_after:400") == {}


# --- decompress ---


@every_dissector
def test_decompress_off_shows_blocks_but_not_their_contents(tshark, tmp_path):
    syn_ack = next(message.data for message in read_messages(FIVE_NODES_PCAP) if message.frame == 5)
    capture = write_datagrams(tmp_path / "syn_ack.pcap", [syn_ack])
    fields = ("chitchat.block.data", "chitchat.node_digest", "chitchat.node_op", "chitchat.key_value_op")

    [(blocks, *contents)] = field_values(tshark, capture, *fields, options=("-o", "chitchat.decompress:FALSE"))

    assert blocks != ""
    assert contents == ["", "", ""]


# --- stream_limit ---


@every_dissector
def test_stream_is_not_read_beyond_stream_limit(tshark, sharkd, tmp_path):
    operations = bytes(NodeOp()) + bytes(SetMaxVersionOp(max_version=1)) * 2000
    capture = write_ack_with_blocks(tmp_path, Block(type=BlockType.Uncompressed, data=operations[:-1]))

    # Only the default limit is high enough to reach the incomplete operation at the end.
    assert sharkd.column(capture, "chitchat.finding") == ["field-short"]
    assert field_values(tshark, capture, "chitchat.finding", options=("-o", "chitchat.stream_limit:10")) == [
        ("stream-limit",)
    ]


@pytest.mark.long
@every_dissector
def test_decompression_bomb_stops_at_the_default_stream_limit(tshark, sharkd, tmp_path):
    block = Block(type=BlockType.Compressed, data=zstandard.compress(bytes(65535), level=19))
    capture = write_ack_with_blocks(tmp_path, *[block] * 2800)  # 175 MiB in a single datagram

    assert sharkd.columns(capture, "chitchat.finding", "_ws.lua.error") == [("stream-limit", "")]
    hex_dump_lines = tshark.run(capture, "-x").count("\n")
    assert 16 * hex_dump_lines < LIMITS["STREAM_LIMIT"] * 1024


# --- tree_items ---

THOUSAND_ITEMS = ("-o", "chitchat.tree_items:1000")
"""Each key takes ten items, so this leaves room for nearly 100 keys in the tree, and three times that in filters."""


def ack_with_keys(count):
    section = records.NodeOp("a", 1, "10.0.0.1:7280", last_gc_version=0, from_version_excluded=0)
    keys = (records.KeyValueOp(f"k{version}", "", version, "Set") for version in range(1, count + 1))
    return encode(records.Ack(delta=(section, *keys)))


@pytest.fixture
def many_keys(tmp_path):
    """A capture of messages with 50, 200 and 400 keys."""
    return write_datagrams(tmp_path / "keys.pcap", map(ack_with_keys, (50, 200, 400)))


@both_dissectors
@pytest.mark.parametrize(
    "passes", [pytest.param((), id="one pass"), pytest.param(("-2",), id="two passes", marks=pytest.mark.long)]
)
def test_message_beyond_tree_items_is_tagged_not_all_shown(tshark, many_keys, passes):
    assert info_tags(tshark, many_keys, *THOUSAND_ITEMS, *passes) == {2: "[Not all shown]", 3: "[Not all shown]"}
    assert matching_frames(tshark, many_keys, "chitchat.tree_limit", *THOUSAND_ITEMS, *passes) == [2, 3]


@pytest.mark.long
@both_dissectors
def test_filter_matches_keys_beyond_tree_items(tshark, many_keys):
    assert "Key: k200" not in tshark.run(many_keys, *THOUSAND_ITEMS, "-V")
    assert tshark.run(many_keys, *THOUSAND_ITEMS, "-Y", 'chitchat.key_value_op.key == "k200"').count("\n") == 2


@pytest.mark.long
@both_dissectors
def test_default_tree_items_shows_as_many_keys_as_a_real_node_sends(tshark, tmp_path):
    capture = write_datagrams(tmp_path / "keys.pcap", [ack_with_keys(21_831)])
    [(keys, finding)] = field_values(tshark, capture, "chitchat.key_value_op.key", "chitchat.finding")
    assert keys.split(",")[-1] == "k21831"
    assert finding == ""
