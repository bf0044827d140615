# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that decoding a hostile message takes no more work or memory than an ordinary one of the same size."""

import gc
import tracemalloc

import pytest

from scapy_chitchat.capture.decode_cache import RECENT
from scapy_chitchat.records.classes import SetMaxVersionOp
from scapy_chitchat.wire.encoding.stream import block_bytes, compress_block
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, STREAM_LIMIT
from tests.records.samples import (
    ACK_HEADER,
    END_OF_STREAM,
    UNKNOWN,
    ack_with_blocks,
    decode_error,
    items_bytes,
    node_op,
    uncompressed_block,
)
from tests.support.call_counts import count_calls

MAX_CALLS_PER_BLOCK = 10
"""The blocks are read twice, with a few calls each: once by the fast decoder, and once to find the error."""


def one_block_per_byte(data):
    return b"".join(uncompressed_block(bytes([byte])) for byte in data)


@pytest.fixture(scope="module")
def delta():
    """A delta of 15 KB. With one block per byte, it nearly fills a datagram."""
    return items_bytes(node_op("n"), *[SetMaxVersionOp(max_version=1)] * 1700)


@pytest.mark.parametrize(
    ("last_block", "code", "offset_in_block"),
    [
        pytest.param(UNKNOWN, "bad-block-type", 0, id="unknown type"),
        pytest.param(b"\1\3\0bad", "bad-zstd", 0, id="not zstd"),
        pytest.param(b"\1\xff\xff", "block-short", 3, id="no data"),
    ],
)
def test_bad_block_after_thousands_of_tiny_ones_is_found_in_linear_time(delta, last_block, code, offset_in_block):
    valid_part = ACK_HEADER + one_block_per_byte(delta)
    error = decode_error(valid_part + last_block)
    assert (error.code, error.offset) == (code, len(valid_part) + offset_in_block)
    assert count_calls(decode_error, valid_part + last_block) < MAX_CALLS_PER_BLOCK * len(delta)


def test_truncated_item_in_thousands_of_tiny_blocks_is_found_in_linear_time(delta):
    data = ACK_HEADER + one_block_per_byte(delta[:-1]) + END_OF_STREAM
    error = decode_error(data)
    start_of_last_max_version = len(delta) - 8
    assert (error.code, error.offset) == ("field-short", start_of_last_max_version)
    assert count_calls(decode_error, data) < MAX_CALLS_PER_BLOCK * len(delta)


def test_cached_stream_limit_error_does_not_keep_the_decompressed_data_alive():
    full_block = block_bytes(*compress_block(bytes(MAX_BLOCK_OUTPUT)))
    bomb = ack_with_blocks(full_block * (STREAM_LIMIT // MAX_BLOCK_OUTPUT + 1))

    gc.disable()  # data in a reference cycle should count too
    tracemalloc.start()
    try:
        result = RECENT[bomb, STREAM_LIMIT]
        bytes_alive, _peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
        gc.enable()
    assert result.refusal.code == "stream-limit"
    assert bytes_alive < 1_000_000
