# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the helpers in codec_helpers.py, which the generated readers and writers use to work on plain bytes."""

import pytest
import zstandard

from scapy_chitchat.wire.encoding.codec_helpers import BoundedCache, StuckError, read_blocks, socket_bytes
from scapy_chitchat.wire.encoding.stream import block_bytes
from scapy_chitchat.wire.protocol import BlockType
from tests.wire.samples import UNKNOWN

END = b"\0"


def uncompressed(data):
    return block_bytes(BlockType.Uncompressed, data)


def compressed(data):
    return block_bytes(BlockType.Compressed, zstandard.compress(data))


def test_read_blocks_returns_the_data_and_the_offset_after_the_last_block():
    data = b"header" + uncompressed(b"one ") + compressed(b"two ") * 2 + compressed(b"three") + END
    assert read_blocks(data + b"rest", pos=len(b"header"), limit=100) == (b"one two two three", len(data))


def test_read_blocks_returns_nothing_for_an_empty_stream():
    assert read_blocks(b"header" + END + b"rest", pos=len(b"header"), limit=100) == (b"", len(b"header" + END))


def test_read_blocks_accepts_exactly_limit_bytes():
    data = uncompressed(b"12345") + END
    assert read_blocks(data, pos=0, limit=5) == (b"12345", len(data))
    with pytest.raises(StuckError):
        read_blocks(data, pos=0, limit=4)


@pytest.mark.parametrize(
    "invalid_rest",
    [
        pytest.param(b"", id="no end block"),
        pytest.param(block_bytes(UNKNOWN, b"data") + END, id="unknown type"),
        pytest.param(uncompressed(b"data")[:-1], id="truncated"),
        pytest.param(block_bytes(BlockType.Compressed, b"not zstd") + END, id="not zstd"),
    ],
)
def test_read_blocks_gets_stuck_at_the_first_invalid_block(invalid_rest):
    valid_block = uncompressed(b"valid")
    with pytest.raises(StuckError) as raised:
        read_blocks(valid_block + invalid_rest, pos=0, limit=100)
    assert (raised.value.items, raised.value.pos) == ([b"valid"], len(valid_block))


@pytest.mark.parametrize(
    ("ip", "expected_hex"), [("10.0.0.1", "04 0a000001 701c"), ("::1", "06 00000000000000000000000000000001 701c")]
)
def test_socket_bytes_has_the_ip_version_address_and_port(ip, expected_hex):
    assert socket_bytes(ip, 7280) == bytes.fromhex(expected_hex)


def test_bounded_cache_starts_over_once_it_is_full():
    cache = BoundedCache(str.upper, most=2)
    assert (cache["a"], cache["b"]) == ("A", "B")
    assert list(cache) == ["a", "b"]
    assert cache["c"] == "C"
    assert list(cache) == ["c"]
