# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the ``unusual-blocks`` finding, for streams that aren't compressed the way a node would do it.

To save time, a digest in a single block passes if only its headers are the usual ones. Every other stream is
compressed again and compared.
"""

import pytest
import zstandard

from scapy_chitchat.records.checks import unusual
from scapy_chitchat.records.classes import Ack, Syn
from scapy_chitchat.records.places import with_blocks
from scapy_chitchat.wire.encoding.stream import compress_block, frame_start
from scapy_chitchat.wire.protocol import BLOCK_SIZE
from tests.records.samples import END_OF_STREAM, compressed_block, entry, finding_codes, items_bytes, key_op, node_op


def entries(count):
    return tuple(entry(f"indexer-{number:03}", heartbeat=7 * number) for number in range(count))


def stream_of(*frames):
    return b"".join(map(compressed_block, frames)) + END_OF_STREAM


def v1_syn_with_frames(*frames):
    return with_blocks(Syn(version=1), "digest", stream_of(*frames))


def compress_at_another_level(data):
    frame = zstandard.compress(data, level=19)
    _, frame_of_a_node = compress_block(data)
    assert frame != frame_of_a_node
    return frame


@pytest.mark.parametrize(
    "count",
    [
        pytest.param(1, id="too small to compress"),
        pytest.param(6, id="one block"),
        pytest.param(600, id="two blocks"),
    ],
)
def test_digest_that_is_compressed_like_a_node_does_is_not_unusual(count):
    assert finding_codes(Syn(version=1, digest=entries(count))) == []


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        pytest.param({}, [], id="defaults"),
        pytest.param({"write_checksum": True}, ["unusual-blocks"], id="checksum"),
        pytest.param({"write_content_size": False}, ["unusual-blocks"], id="no content size"),
    ],
)
def test_digest_with_other_zstd_frame_options_is_unusual(options, expected):
    frame = zstandard.ZstdCompressor(**options).compress(items_bytes(*entries(6)))
    assert finding_codes(v1_syn_with_frames(frame)) == expected


def test_small_digest_in_two_blocks_is_unusual():
    first_half, second_half = items_bytes(*entries(6)[:3]), items_bytes(*entries(6)[3:])
    syn = v1_syn_with_frames(zstandard.compress(first_half), zstandard.compress(second_half))
    assert finding_codes(syn) == ["unusual-blocks"]


def test_other_compression_level_goes_unnoticed_in_a_digest():
    frame = compress_at_another_level(items_bytes(*entries(100)))
    assert finding_codes(v1_syn_with_frames(frame)) == []


def test_other_compression_level_is_unusual_in_a_delta():
    keys = [key_op(f"key-{version}", version=version) for version in range(1, 100)]
    frame = compress_at_another_level(items_bytes(node_op("a"), *keys))
    assert finding_codes(with_blocks(Ack(), "delta", stream_of(frame))) == ["unusual-blocks"]


@pytest.mark.parametrize(
    ("digest_size", "frame_size", "expected"),
    [
        pytest.param(BLOCK_SIZE, 300, [], id="fills one block"),
        pytest.param(BLOCK_SIZE + 1, 300, ["digest"], id="needs two blocks"),
        pytest.param(400, 300, [], id="shrinks by a quarter"),
        pytest.param(400, 301, ["digest"], id="shrinks by less"),
    ],
)
def test_usual_headers_only_suffice_if_a_node_would_write_one_compressed_block(digest_size, frame_size, expected):
    """The frame has the usual headers and then only zeros, so it fails as soon as its content is compared."""
    blocks = stream_of(frame_start(digest_size, frame_size).ljust(frame_size, b"\0"))
    stream = ("digest", bytes(digest_size), 0, len(blocks))
    assert [name for name, *_ in unusual([stream], blocks)] == expected
