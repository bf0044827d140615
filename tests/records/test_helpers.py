# SPDX-License-Identifier: GPL-2.0-or-later
"""The helpers that find, check, replace and write parts of a message."""

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import Chitchat, DecodeError, decode, encode, findings
from scapy_chitchat.records import errors
from scapy_chitchat.records.checks import DIGEST_NEAR_LIMIT, finding, is_plain
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.records.outlines import count_items, outline
from scapy_chitchat.records.places import length_fields, with_blocks
from scapy_chitchat.records.sections import sections, with_ids
from scapy_chitchat.wire.protocol import STREAM_LIMIT, BlockType
from scapy_chitchat.wire.stream import block_bytes

ADDRESS = "127.0.0.1:7280"
NODE, KEY = NodeOp("a", 1, ADDRESS, 0, 0), KeyValueOp("k", "v" * 200, 1, "Set")


def digest(*names):
    return tuple(NodeDigest(name, 1, ADDRESS, 1, 0, 0) for name in names)


def uncompressed(*items):
    return block_bytes(BlockType.Uncompressed, b"".join(item_bytes(item, 1) for item in items)) + b"\0"


@pytest.mark.parametrize("port", [7280, 4000])
def test_decode_accepts_any_layer_of_a_scapy_packet(port):
    syn = Syn(cluster_id="c")
    packet, header = IP(bytes(IP() / UDP(sport=port, dport=port) / encode(syn))), Chitchat(encode(syn))
    for layer in (packet, packet[UDP], packet.lastlayer(), header, header.payload, IP() / header):
        assert decode(layer) == syn


@pytest.mark.parametrize("data", [5, "text", None])
def test_decode_raises_type_error_for_an_int_a_string_or_none(data):
    with pytest.raises(TypeError, match="must be bytes or a Scapy packet"):
        decode(data)


MESSAGES = {
    "plain": encode(SynAck(digest=digest("a", "b"), delta=(NODE, KEY))),
    "plain without a digest": encode(Ack(delta=(NODE, KEY))),
    "trailing-bytes": encode(Ack()) + b"x",
    "digest-near-limit": encode(SynAck(digest=digest("a" * DIGEST_NEAR_LIMIT))),
    "unsorted-digest": encode(SynAck(digest=digest("b", "a"))),
    "reset": encode(Ack(delta=(NodeOp("a", 1, ADDRESS, 5, 0),))),
    "unusual-blocks": with_blocks(Ack(), "delta", uncompressed(NODE, KEY)),
}


@pytest.mark.parametrize("name", MESSAGES)
def test_is_plain_is_true_only_without_findings(name):
    data = MESSAGES[name]
    codes = [] if name.startswith("plain") else [name]
    assert [each.code for each in findings(data)] == codes
    assert is_plain(outline(data, STREAM_LIMIT), data) == (not codes)


def test_findings_and_errors_omit_empty_details():
    full, bare = finding("reset", 1, "why", "delta").as_dict(), finding("reset", 1).as_dict()
    assert full.keys() - bare.keys() == {"detail", "stream"}
    assert str(DecodeError("cut", 1, "why")) == "cut at byte 1: why"


def test_count_items_returns_none_above_the_limit():
    data = encode(SynAck(digest=digest("a", "b", "c"), delta=(NODE, KEY)))
    assert (count_items(data, 9), count_items(data, 2), count_items(encode(Ack()), 9)) == (5, None, 0)
    assert count_items(data[:20], 9) == count_items(data[:2], 9) == 9


def test_length_fields_finds_the_string_length_and_the_ip_version():
    assert length_fields(NODE, item_bytes(NODE, 0), 0) == [(1, 2), (12, 1)]


def test_with_blocks_replaces_only_the_given_stream():
    replaced = with_blocks(SynAck(1, digest=digest("a"), delta=(NODE,)), "digest", uncompressed(*digest("b")))
    assert decode(replaced) == SynAck(1, digest=digest("b"), delta=(NODE,))


def test_with_ids_handles_messages_with_only_one_list():
    def new(member):
        return member._replace(node_id="b")

    assert with_ids(Syn(digest=digest("a"), cluster_id="c"), new).digest == digest("b")
    assert with_ids(Ack(delta=(NODE,)), new).delta[0].node_id == "b"


@pytest.mark.parametrize("delta", [[KEY], [KEY, NODE]])
def test_sections_raises_if_the_delta_does_not_start_with_a_node_op(delta):
    with pytest.raises(ValueError, match="before its first Node"):
        sections(delta)


@pytest.mark.parametrize(
    ("item", "reason"),
    [
        (KeyValueOp("k", "v", 1, "Gone"), "KeyValueOp.status: 'Gone' is not one of Set, "),
        (KeyValueOp("k", "v", -1, "Set"), "KeyValueOp.version: -1 does not fit"),
        ("text", "'text' (is not a digest entry|does not belong)"),
    ],
)
def test_item_bytes_and_encode_name_the_invalid_item(item, reason):
    with pytest.raises(ValueError, match=reason):
        item_bytes(item, 0)
    with pytest.raises(ValueError, match=reason):
        encode(SynAck(digest=digest("a"), delta=(NODE, KEY, item)))


def test_type_from_a_later_version_is_reported_with_that_version(monkeypatch):
    assert errors.why_unencodable(Ack()) == ""
    monkeypatch.setattr(errors, "first_version", lambda _: 1)
    assert errors.why_unencodable(Ack()) == "version: Ack needs version 1"
    assert errors.why_refused(encode(Ack()), STREAM_LIMIT).reason == "type 2 needs version 1"


def test_only_v0_limits_a_digest_to_65535_entries():
    entries = ("wrong",) * 2**16
    assert "at most 65,535" in errors.why_unencodable(SynAck(0, digest=entries))
    assert "does not belong" in errors.why_unencodable(SynAck(1, digest=entries))
