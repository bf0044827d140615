# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the limits of our decoder, which real nodes don't have. They all give the code ``stream-limit``."""

import sys

from scapy_chitchat import decode, encode
from scapy_chitchat.records.classes import Ack, SetMaxVersionOp
from scapy_chitchat.wire.encoding.stream import stream_bytes
from scapy_chitchat.wire.protocol import MAX_ITEMS
from tests.records.samples import (
    ACK_HEADER,
    UNKNOWN,
    ack_with_blocks,
    compressed_block,
    decode_error,
    items_bytes,
    key_op,
    node_op,
)
from tests.support.legacy_zstd import legacy_frame
from tests.support.programs import needs_library


def operations(count):
    """Return the bytes of a valid delta with ``count`` operations."""
    return items_bytes(node_op("n")) + items_bytes(SetMaxVersionOp(max_version=1)) * (count - 1)


def ack_with_delta(delta):
    return ACK_HEADER + stream_bytes(delta)


def test_decode_accepts_exactly_max_items():
    assert len(decode(ack_with_delta(operations(MAX_ITEMS))).delta) == MAX_ITEMS


def test_one_more_than_max_items_raises_stream_limit():
    error = decode_error(ack_with_delta(operations(MAX_ITEMS + 1)))
    assert (error.code, error.stream) == ("stream-limit", "delta")
    assert error.offset == len(operations(MAX_ITEMS))


def test_invalid_last_item_is_reported_instead_of_the_item_limit():
    valid_part = operations(MAX_ITEMS - 1)
    error = decode_error(ack_with_delta(valid_part + UNKNOWN))
    assert (error.code, error.offset) == ("bad-tag", len(valid_part))


def test_invalid_item_beyond_max_items_is_not_looked_at():
    assert decode_error(ack_with_delta(operations(MAX_ITEMS) + UNKNOWN)).code == "stream-limit"


def test_limit_argument_is_the_largest_stream_that_decode_accepts():
    delta = (node_op("n"), key_op("k", value="v" * 50_000))  # four blocks
    data, size = encode(Ack(delta=delta)), len(items_bytes(*delta))
    assert len(decode(data, limit=size).delta) == 2
    assert decode_error(data, limit=size - 1).code == "stream-limit"


@needs_library("cramjam")
def test_legacy_zstd_without_cramjam_raises_stream_limit_with_an_install_hint(monkeypatch):
    data = ack_with_blocks(compressed_block(legacy_frame(items_bytes(node_op("n")))))
    assert decode(data).delta == (node_op("n"),)

    monkeypatch.setitem(sys.modules, "cramjam", None)  # makes importing it fail
    error = decode_error(data)
    assert error.code == "stream-limit"
    assert "pip install" in error.reason
    assert "cramjam" in error.reason
