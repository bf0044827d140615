# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests building packets with unusual values.

Anything that can be encoded is sent, however wrong it is. Anything else raises an error that names the field.
"""

import re

import pytest
from scapy.fields import RawVal

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    UnbuildableError,
    decode,
)
from tests.support.packets import both_versions, built_syn_ack, dissected_syn_ack, redissect
from tests.wire.samples import ACK, in_udp

# --- values that can be encoded ---


@pytest.mark.parametrize(
    ("layer", "fields", "expected_hex"),
    [
        pytest.param(ChitchatSyn, {"cluster_id": RawVal(b"\xff\xfe")}, "0000 0200 fffe", id="raw string"),
        pytest.param(ChitchatSyn, {"cluster_id_len": RawVal(b"x"), "cluster_id": "y"}, "0000 78 79", id="raw length"),
        pytest.param(ChitchatSyn, {"cluster_id_len": 4, "cluster_id": ABSENT}, "0000 0400", id="absent string"),
        pytest.param(ChitchatSyn, {"digest_count": ABSENT, "cluster_id": "y"}, "0100 79", id="absent count"),
        pytest.param(ChitchatSyn, {"digest": RawVal(b"x")}, "0000 78 0000", id="raw list counts as no items"),
        pytest.param(SetMaxVersionOp, {"tag": RawVal(b"\x99\x98"), "max_version": ABSENT}, "9998", id="raw tag"),
        pytest.param(
            KeyValueOp,
            {"key": None, "value": None, "version": None},
            "01 0000 0000 0100000000000000 00",
            id="None in strings and the version",
        ),
        pytest.param(Block, {"data": None}, "02 0000", id="None as data"),
        pytest.param(Block, {"type": 7, "data": "text"}, "07 0400 74657874", id="unknown block type"),
    ],
)
def test_wrong_but_encodable_values_are_sent_as_they_are(layer, fields, expected_hex):
    assert bytes(layer(**fields)) == bytes.fromhex(expected_hex)


@pytest.mark.parametrize("missing", [None, ABSENT], ids=repr)
def test_none_and_absent_are_built_like_empty_values(missing):
    assert bytes(KeyValueOp(key=missing)) == bytes(KeyValueOp(key=""))
    assert bytes(ChitchatSyn(digest=missing)) == bytes(ChitchatSyn(digest=[]))
    assert bytes(ChitchatAck(delta=missing)) == bytes(ChitchatAck(delta=[]))
    assert bytes(Block(type="NoMoreBlocks", data=missing)) == b"\0"


def test_list_field_accepts_a_single_item_a_tuple_or_bytes():
    item = NodeOp()
    expected = bytes(ChitchatAck(delta=[item]))
    assert bytes(ChitchatAck(delta=item)) == expected
    assert bytes(ChitchatAck(delta=(item,))) == expected
    assert bytes(ChitchatAck(delta=[bytes(item)])) == expected
    assert bytes(ChitchatAck(delta=RawVal(bytes(item)))) == expected


@both_versions
def test_list_field_accepts_records(version):
    data = bytes(built_syn_ack(version))
    record = decode(data)
    assert bytes(Chitchat(version=version) / ChitchatSynAck(digest=record.digest, delta=list(record.delta))) == data


def test_record_in_the_wrong_list_raises():
    record = decode(bytes(built_syn_ack(0)))
    with pytest.raises(ValueError, match="NodeDigest is not a valid item in a delta"):
        ChitchatAck(delta=record.digest)


def test_appending_a_record_raises_and_suggests_plus_equals():
    ack = ChitchatAck()
    ack.delta.append(decode(ACK).delta[0])
    with pytest.raises(UnbuildableError, match=r"use \+="):
        bytes(ack)


# --- values that can't be encoded ---


@pytest.mark.parametrize(
    ("layer", "field", "value", "reason"),
    [
        pytest.param(
            ChitchatSyn,
            "cluster_id",
            "x" * 65_536,
            "65,536 bytes, but cluster_id_len can be at most 65,535",
            id="string too long",
        ),
        pytest.param(ChitchatSyn, "cluster_id", 5, "5 is not a string", id="number as string"),
        pytest.param(ChitchatSyn, "cluster_id", "\ud800", "'utf-8' codec", id="lone surrogate"),
        pytest.param(ChitchatSyn, "cluster_id_len", -1, "-1 does not fit in 16 bits", id="negative length"),
        pytest.param(
            ChitchatSyn,
            "digest",
            [b""] * 65_536,
            "65,536 entries, but digest_count can be at most 65,535",
            id="too many entries",
        ),
        pytest.param(ChitchatSyn, "digest", [5], "5 is not a packet", id="number as entry"),
        pytest.param(ChitchatSyn, "digest", [NodeDigest], f"{NodeDigest!r} is not a packet", id="class as entry"),
        pytest.param(ChitchatSyn, "digest", "text", "'text' is not a packet", id="string as digest"),
        pytest.param(ChitchatAck, "delta", [None], "None is not a packet", id="None as operation"),
        pytest.param(ChitchatAck, "delta_blocks", [5], "5 is not a packet", id="number as block"),
    ],
)
def test_unencodable_value_in_a_body_raises_with_its_layer_and_field(layer, field, value, reason):
    with pytest.raises(UnbuildableError, match=re.escape(f"{layer.__name__}.{field}: {reason}")):
        bytes(in_udp(Chitchat() / layer(**{field: value})))


LIST_FOR_ITEM = {NodeDigest: "digest", KeyValueOp: "delta", Block: "delta_blocks"}


@both_versions
@pytest.mark.parametrize(
    ("layer", "field", "value", "reason"),
    [
        pytest.param(NodeDigest, "node_id", "é" * 32_768, "65,536 bytes", id="string too long"),
        pytest.param(NodeDigest, "node_id", 1.5, "1.5 is not a string", id="number as string"),
        pytest.param(NodeDigest, "ip", "localhost", "'localhost'", id="host name"),
        pytest.param(NodeDigest, "ip", "", "''", id="empty IP"),
        pytest.param(NodeDigest, "ip", "fe80::1%eth0", "'fe80::1%eth0'", id="IP with a zone"),
        pytest.param(NodeDigest, "ip", 167772161, "167772161", id="number as IP"),
        pytest.param(NodeDigest, "heartbeat", 2**64, f"{2**64} does not fit in 64 bits", id="number too large"),
        pytest.param(NodeDigest, "port", -1, "-1 does not fit in 16 bits", id="negative number"),
        pytest.param(NodeDigest, "port", "80", "'80' is not an integer", id="string as number"),
        pytest.param(KeyValueOp, "status", 256, "256 does not fit in 8 bits", id="status too large"),
        pytest.param(KeyValueOp, "key_len", 70_000, "70000 does not fit in 16 bits", id="length too large"),
        pytest.param(Block, "data", bytes(65_536), "65,536 bytes", id="data too long"),
        pytest.param(Block, "data", 7, "7 is not a bytes object", id="number as data"),
    ],
)
def test_unencodable_value_in_an_item_raises_with_its_layer_and_field(layer, field, value, reason, version):
    item = layer(**{field: value})
    message = Chitchat(version=version) / ChitchatSynAck(**{LIST_FOR_ITEM[layer]: [item]})
    with pytest.raises(UnbuildableError, match=re.escape(f"{layer.__name__}.{field}: {reason}")):
        bytes(message)


def test_v1_digest_can_have_more_than_65535_entries():
    entries = [bytes(NodeDigest())] * 65_536
    assert len(decode(bytes(Chitchat(version=1) / ChitchatSyn(digest=entries))).digest) == 65_536


def test_overlong_string_is_blamed_even_if_its_length_was_set_to_match():
    with pytest.raises(UnbuildableError, match="key: 70,000 bytes"):
        bytes(KeyValueOp(key="k" * 70_000, key_len=70_000))


def test_overlong_value_in_a_dissected_item_raises_with_its_field():
    message = Chitchat(ACK)
    message[KeyValueOp].value = "x" * 70_000
    with pytest.raises(UnbuildableError, match=r"KeyValueOp\.value: 70,000 bytes"):
        bytes(message)


def test_unknown_enum_name_raises_on_assignment():
    with pytest.raises(ValueError, match=r"KeyValueOp\.status: 'Sat' is not one of Set, Delete, DeleteAfterTtl"):
        KeyValueOp(status="Sat")


@pytest.mark.parametrize(("field", "invalid_value"), [("heartbeat", -1), ("node_id", 5), ("ip", "no address")])
def test_message_with_an_invalid_value_can_be_shown_and_corrected(field, invalid_value):
    message = dissected_syn_ack(1)
    entry = message.digest[0]
    valid_value = getattr(entry, field)

    setattr(entry, field, invalid_value)
    with pytest.raises(UnbuildableError, match=f"NodeDigest.{field}"):
        bytes(message)
    assert f"= {invalid_value}\n" in message.show(dump=True)

    setattr(entry, field, valid_value)
    assert bytes(message) == bytes(built_syn_ack(1))


def test_count_can_still_be_left_out_of_a_message_with_an_error():
    message = redissect(Chitchat() / ChitchatSynAck(digest=[NodeDigest(node_id=b"\xff")]))
    size_with_count = len(message)
    message.digest_count = ABSENT
    assert len(message) == size_with_count - 2


@pytest.mark.parametrize(
    "packet",
    [
        NodeDigest(max_version=KeyValueOp().version),
        NodeOp(generation_id=None),
        KeyValueOp(status=None),
        Chitchat(version=None) / ChitchatAck(),
        ChitchatAck(delta=[NodeOp(), SetMaxVersionOp(max_version=None)]),
    ],
    ids=lambda packet: type(packet).__name__,
)
def test_none_in_a_plain_number_is_refused(packet):
    with pytest.raises(UnbuildableError, match="None is not an integer"):
        bytes(packet)


def test_none_is_refused_in_an_item_with_an_error_too():
    operation = NodeOp(bytes(NodeOp(node_id=b"\xff", port=5)))
    operation.port = None
    with pytest.raises(UnbuildableError, match="port: None"):
        bytes(operation)
