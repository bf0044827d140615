# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the errors for messages that can't be decoded, and for records that can't be encoded."""

import copy
import pickle
import random
import re
from contextlib import suppress

import pytest
from msgspec import UNSET
from msgspec.structs import replace

from scapy_chitchat import DecodeError, decode, encode
from scapy_chitchat.records import errors
from scapy_chitchat.records.classes import Ack, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.wire.encoding.headers import HEADERS
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.records.samples import decode_error, digest, entry, items_bytes, key_op, node_op

SYN_ACK = SynAck(version=1, digest=digest("a"), delta=(node_op("b"), key_op("k"), SetMaxVersionOp(max_version=2)))


# --- decoding ---


def test_decode_error_has_the_code_offset_and_partial_values():
    truncated = encode(Syn(cluster_id="prod", digest=digest("a", "b"))).removesuffix(b"rod")
    error = decode_error(truncated)
    assert (error.code, error.offset, error.stream) == ("string-short", truncated.rindex(b"p"), None)
    assert list(error.partial) == ["version", "type", "digest"]
    assert [item["node_id"] for item in error.partial["digest"]] == ["a", "b"]


def test_decode_error_offset_in_a_stream_counts_decompressed_bytes():
    valid_operations = (node_op("a"), key_op("k" * 50, version=2))
    error = decode_error(encode(Ack(delta=(*valid_operations, key_op("l", version=2)))))
    assert (error.code, error.stream) == ("version-order", "delta")
    assert error.offset == len(items_bytes(*valid_operations))


def test_operation_before_the_first_node_op_has_no_node_id():
    error = decode_error(encode(Ack(delta=(SetMaxVersionOp(max_version=7), node_op("a")))))
    assert error.code == "no-node"
    assert error.partial["delta"][0] == {
        "op": "SetMaxVersion",
        "max_version": 7,
        "node_id": None,
        "generation_id": None,
    }


def test_str_of_a_decode_error_only_mentions_a_stream_if_it_has_one():
    assert str(DecodeError("bad-type", 3, "why")) == "bad-type at byte 3: why"
    assert str(DecodeError("bad-tag", 3, "why", "delta")) == "bad-tag at byte 3 of the decompressed delta: why"


@pytest.mark.parametrize(
    "duplicate", [copy.copy, lambda error: pickle.loads(pickle.dumps(error))], ids=["copy", "pickle"]
)
def test_decode_error_survives_copying_and_pickling(duplicate):
    error = decode_error(encode(SYN_ACK)[:30])
    same = duplicate(error)
    assert (same.code, same.offset, same.partial, str(same)) == (error.code, error.offset, error.partial, str(error))


def test_every_truncation_of_a_message_raises_a_code_for_missing_bytes():
    data = encode(SYN_ACK)
    codes = {decode_error(data[:size]).code for size in range(len(data))}
    assert codes == {"too-short", "bad-type", "field-short", "block-short"}


def test_random_bytes_raise_nothing_but_decode_error():
    rng = random.Random(1)
    prefixes = [b"", b"\x53\xb0", *HEADERS]
    for _ in range(3000):
        data = rng.choice(prefixes) + rng.randbytes(rng.randrange(80))
        with suppress(DecodeError):
            decode(data)


# --- encoding ---


@pytest.mark.parametrize(
    ("field", "value", "reason"),
    [
        pytest.param("node_id", "x" * 70_000, "70,000 bytes, at most 65,535", id="string too long"),
        pytest.param("node_id", "\udcff", "'utf-8' codec can't encode", id="lone surrogate"),
        pytest.param("heartbeat", -1, "-1 does not fit in 64 bits", id="negative"),
        pytest.param("heartbeat", 2**64, f"{2**64} does not fit in 64 bits", id="just too large"),
        pytest.param("heartbeat", "1", "'1' is not an integer", id="string as number"),
        pytest.param("gossip_advertise_addr", None, "None is not a string", id="no address"),
        pytest.param("gossip_advertise_addr", "1.2.3:4", "'1.2.3'", id="invalid IP"),
        pytest.param("gossip_advertise_addr", "[::1]:65536", "the port must be a number", id="port too large"),
        pytest.param("gossip_advertise_addr", "1.2.3.4: 5", "the port must be a number", id="space before port"),
        pytest.param("gossip_advertise_addr", "[1.2.3.4]:5", "not an IP address with a port", id="IPv4 in brackets"),
        pytest.param("gossip_advertise_addr", "::1:5", "not an IP address with a port", id="IPv6 without brackets"),
    ],
)
def test_encode_names_the_invalid_field_of_a_digest_entry(field, value, reason):
    invalid_entry = replace(entry("a"), **{field: value})
    with pytest.raises(ValueError, match=f"NodeDigest.{field}: .*{re.escape(reason)}"):
        encode(Syn(digest=(invalid_entry,)))


@pytest.mark.parametrize(
    ("field", "value", "reason"),
    [
        pytest.param("version", 255, "255 is not a known protocol version", id="unknown version"),
        pytest.param("version", [], "[] is not a known protocol version", id="unhashable version"),
        pytest.param("cluster_id", "\udcff", "'utf-8' codec can't encode", id="lone surrogate"),
        pytest.param("cluster_id", "x" * 65_536, "65,536 bytes, at most 65,535", id="string too long"),
        pytest.param("cluster_id", None, "None is not a string", id="no string"),
        pytest.param("digest", 5, "5 is not a list", id="number as list"),
        pytest.param("digest", UNSET, "UNSET is not a list", id="UNSET as a list that every version has"),
        pytest.param("digest", (5,), "5 does not belong in a digest", id="number as entry"),
        pytest.param("digest", (node_op("n"),), "NodeOpRecord(node_id='n', ", id="operation as entry"),
    ],
)
def test_encode_names_the_invalid_field_of_a_message(field, value, reason):
    with pytest.raises(ValueError, match=re.escape(f"{field}: {reason}")):
        encode(Syn(**{field: value}))


@pytest.mark.parametrize(
    ("item", "reason"),
    [
        pytest.param(key_op("k", status="Gone"), "KeyValueOp.status: 'Gone' is not one of Set, ", id="unknown status"),
        pytest.param(key_op("k", version=-1), "KeyValueOp.version: -1 does not fit", id="negative version"),
        pytest.param("text", "'text' (is not a digest entry|does not belong)", id="not an item"),
    ],
)
def test_item_bytes_and_encode_name_the_invalid_operation(item, reason):
    with pytest.raises(ValueError, match=reason):
        item_bytes(item, protocol=0)
    with pytest.raises(ValueError, match=reason):
        encode(replace(SYN_ACK, delta=(*SYN_ACK.delta, item)))


def test_largest_valid_values_are_not_blamed_for_another_invalid_field():
    operation = key_op("k" * 65_535, version=2**64 - 1, status="Gone")
    with pytest.raises(ValueError, match=r"^KeyValueOp\.status"):
        item_bytes(operation, protocol=0)


def test_encode_falls_back_to_the_original_error_if_it_has_no_explanation():
    """UNSET is never blamed, because it's valid in a field that only some protocol versions have."""
    incomplete_entry = entry("a", heartbeat=UNSET)
    with pytest.raises(ValueError, match="integer"):
        item_bytes(incomplete_entry, protocol=0)
    with pytest.raises(ValueError, match="integer"):
        encode(Syn(digest=(incomplete_entry,)))


def test_encode_rejects_an_item_in_place_of_a_message():
    with pytest.raises(ValueError, match="is not a message record"):
        encode(entry("a"))


def test_only_v0_limits_a_digest_to_65535_entries():
    entries = ("not an entry",) * 65_536
    with pytest.raises(ValueError, match="digest: 65,536 entries, at most 65,535 in V0"):
        encode(Syn(version=0, digest=entries))
    with pytest.raises(ValueError, match="does not belong in a digest"):
        encode(Syn(version=1, digest=entries))


# --- message types that an older protocol version doesn't have ---


@pytest.fixture
def types_need_version_1(monkeypatch):
    """Pretend that V1 introduced every message type."""
    monkeypatch.setattr(errors, "first_version", lambda _kind: 1)


def test_why_unencodable_is_empty_for_a_valid_message():
    assert errors.why_unencodable(Ack(version=0)) == ""


def test_why_unencodable_gives_the_version_that_a_type_needs(types_need_version_1):
    assert errors.why_unencodable(Ack(version=0)) == "version: Ack needs version 1"


def test_why_refused_reports_a_type_from_a_later_version_as_bad_type(types_need_version_1):
    error = errors.why_refused(encode(Ack(version=0)), STREAM_LIMIT)
    assert (error.code, error.offset) == ("bad-type", 3)
    assert "needs version 1" in error.reason
