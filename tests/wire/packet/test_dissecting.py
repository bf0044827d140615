# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how invalid messages are dissected.

Dissection never raises. It records the first error in ``trouble``, and keeps the bytes that it can't read in a
Malformed packet, so that the message still builds to the same bytes.
"""

import pytest

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from tests.support.packets import built_syn_ack, redissect
from tests.wire.samples import UNKNOWN, ack_with_blocks, corrupt_block, end_block, finding_codes, first_error


@pytest.mark.parametrize(
    ("message_hex", "code", "offset"),
    [
        pytest.param("53", "too-short", 0, id="half a magic number"),
        pytest.param("53b0", "too-short", 0, id="no version"),
        pytest.param("53b0 00", "bad-type", 3, id="no type"),
        pytest.param("54b0 00 03", "bad-magic", 0, id="wrong magic number"),
        pytest.param("53b0 ff 03", "bad-version", 2, id="unknown version"),
        pytest.param("53b0 00 ff", "bad-type", 3, id="unknown type"),
        pytest.param("53b0 00 00", "field-short", 4, id="no digest count"),
        pytest.param("53b0 00 00 0100", "field-short", 6, id="no digest entry"),
        pytest.param("53b0 00 00 0000 0500 6162", "string-short", 8, id="truncated cluster ID"),
        pytest.param("53b0 00 00 0100 0000 0000000000000000 05", "bad-ip-version", 16, id="IP version 5"),
        pytest.param("53b0 00 00 0100 0000 0000000000000000 04 7f00", "field-short", 17, id="truncated IP"),
        pytest.param("53b0 01 02 ff", "bad-block-type", 4, id="unknown block type"),
        pytest.param("53b0 01 02 01", "field-short", 5, id="no block length"),
        pytest.param("53b0 01 02 02 0500 0102", "block-short", 7, id="truncated block"),
        pytest.param("53b0 01 02 01 0100 00 00", "bad-zstd", 4, id="not zstd"),
        pytest.param("53b0 01 02 02 0100 02", "field-short", 8, id="no end of stream"),
    ],
)
def test_invalid_message_has_trouble_with_its_code_and_offset(message_hex, code, offset):
    data = bytes.fromhex(message_hex)
    message = Chitchat(data)
    error = first_error(message)
    assert (error.code, error.offset, error.stream) == (code, offset, None)
    assert (message[Malformed].code, message[Malformed].reason) == (code, str(error))
    assert bytes(message) == data


@pytest.mark.parametrize(
    ("delta_hex", "code", "offset", "operation_count"),
    [
        pytest.param("ff", "bad-tag", 0, 0, id="first tag"),
        pytest.param("02 0100000000000000 ff", "bad-tag", 9, 1, id="second tag"),
        pytest.param("02 0100000000000000 02 01", "field-short", 10, 2, id="truncated second operation"),
        pytest.param("01 0000 0000 0100000000000000 ff", "bad-status", 13, 1, id="status"),
        pytest.param("01 0100 ff 0000 0100000000000000 00", "bad-utf8", 3, 1, id="key"),
    ],
)
def test_trouble_offset_in_a_stream_counts_decompressed_bytes(delta_hex, code, offset, operation_count):
    delta = bytes.fromhex(delta_hex)
    ack = Chitchat(ack_with_blocks(delta[:4], delta[4:])).payload
    assert (ack.trouble.code, ack.trouble.offset, ack.trouble.stream) == (code, offset, "delta")
    assert len([op for op in ack.delta if not isinstance(op, Malformed)]) == operation_count
    assert [block.data for block in ack.delta_blocks[:2]] == [delta[:4], delta[4:]]


# --- errors that don't stop dissection ---


def test_invalid_utf8_is_trouble_but_the_string_is_still_read():
    data = bytes.fromhex("53b0 00 00 0000 0200 61ff")
    message = Chitchat(data)
    assert (message.payload.trouble.code, message.payload.trouble.offset) == ("bad-utf8", 9)
    assert message.cluster_id == "a\udcff"
    assert Malformed not in message
    assert bytes(message) == data


def test_dissection_continues_after_invalid_utf8_or_status():
    delta = [KeyValueOp(key=b"\xff"), KeyValueOp(status=UNKNOWN), SetMaxVersionOp(max_version=4)]
    bad_key, bad_status, valid = redissect(Chitchat() / ChitchatAck(delta=delta)).delta
    assert (bad_key.key, bad_status.status, valid.max_version) == ("\udcff", UNKNOWN, 4)


def test_unknown_tag_of_a_lone_item_is_kept():
    data = bytes(NodeOp(tag=UNKNOWN))
    assert NodeOp(data).trouble.code == "bad-tag"
    assert bytes(NodeOp(data)) == data


def test_trouble_is_the_first_of_several_errors():
    operation = KeyValueOp(bytes(KeyValueOp(key=b"\xff", value=b"\xfe", status=UNKNOWN)))
    assert (operation.key, operation.value, operation.status) == ("\udcff", "\udcfe", UNKNOWN)
    assert (operation.trouble.code, operation.trouble.offset) == ("bad-utf8", 3)


@pytest.mark.parametrize(("data", "code"), [(b"ab", "too-short"), (b"abc", "bad-magic"), (b"abcd", "bad-magic")])
def test_malformed_header_has_the_same_code_as_findings(data, code):
    assert [Chitchat(data)[Malformed].code] == finding_codes(data) == [code]


def test_malformed_has_the_code_of_the_first_error_and_not_of_the_one_that_stopped_dissection():
    truncated = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff")]))[:-5]
    assert [Chitchat(truncated)[Malformed].code] == finding_codes(truncated) == ["bad-utf8"]


# --- what is left of a list ---


def test_items_before_a_truncated_one_are_kept():
    names = ["a", "b", "c"]
    truncated = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=name) for name in names]))[:-30]
    message = Chitchat(truncated)
    *entries, rest = message.digest
    assert [entry.node_id for entry in entries] == names
    assert entries[-1].max_version is ABSENT
    assert isinstance(rest, Malformed)
    assert bytes(message) == truncated


def test_truncated_blocks_and_their_items_both_end_in_malformed():
    # The first block has two bytes of a SetMaxVersion, and the message ends in the length of the second block.
    ack = Chitchat(bytes.fromhex("53b0 00 02  02 0200 0205  02 07")).payload
    reason = "field-short at byte 10: len needs 2 bytes, found 1"

    complete_block, truncated_block, rest_of_blocks = ack.delta_blocks
    assert complete_block.data == b"\x02\x05"
    assert truncated_block.len is ABSENT
    assert (rest_of_blocks.load, rest_of_blocks.reason) == (b"\x07", reason)

    operation, rest_of_items = ack.delta
    assert operation.max_version is ABSENT
    assert (rest_of_items.load, rest_of_items.reason) == (b"\x05", reason)
    assert not ack.payload


def test_blocks_after_a_corrupt_one_are_not_read_as_items():
    blocks = [corrupt_block(), Block(data=bytes(NodeOp())), end_block()]
    message = redissect(Chitchat() / ChitchatAck(delta_blocks=blocks))
    assert [type(item) for item in message.delta] == [Malformed]


@pytest.mark.parametrize("buffer_type", [bytearray, memoryview])
def test_bytearray_and_memoryview_can_be_dissected(buffer_type):
    data = bytes(built_syn_ack(1))
    assert Chitchat(buffer_type(data)) == Chitchat(data)
    assert bytes(Chitchat(buffer_type(data))) == data
