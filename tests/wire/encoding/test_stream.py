# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests splitting, compressing and decompressing blocks, which has to work exactly as it does in a node."""

import random
import struct
from concurrent.futures import ThreadPoolExecutor

import pytest
import zstandard

from scapy_chitchat.wire.encoding.stream import (
    UnpackError,
    compress_block,
    decompress_block,
    frame_start,
    split_stream,
    stream_bytes,
    unpacked_size,
)
from scapy_chitchat.wire.protocol import BLOCK_SIZE, MAX_BLOCK_OUTPUT, BlockType
from tests.support.decompression_bombs import ACK_HEADER
from tests.support.legacy_zstd import legacy_frame
from tests.support.programs import needs_library

NOISE = random.Random(1).randbytes(MAX_BLOCK_OUTPUT)
TEXT = b"the same words again and again, " * 3000


def frame(data, **options):
    """Compress with zstandard's ordinary API, which makes different libzstd calls from ours."""
    return zstandard.ZstdCompressor(level=3, **options).compress(data)


# --- compressing ---


@pytest.mark.parametrize("size", [100, 1000, BLOCK_SIZE])
def test_compress_block_writes_a_standard_zstd_frame(size):
    block_type, data = compress_block(TEXT[:size])
    assert block_type == BlockType.Compressed
    assert zstandard.decompress(data) == TEXT[:size]


@pytest.mark.parametrize("size", [1, 9, 100, BLOCK_SIZE])
def test_compress_block_leaves_incompressible_data_uncompressed(size):
    assert compress_block(NOISE[:size]) == (BlockType.Uncompressed, NOISE[:size])


def test_compress_block_always_compresses_to_save_9_bytes_but_never_for_6():
    """A node gives libzstd a buffer as large as the input. In between, it depends on the spare room that it needs."""
    rng = random.Random(1)
    savings = set()
    for _ in range(1000):
        data = NOISE[: rng.randrange(20, 300)] + NOISE[: rng.randrange(40)]
        saved = len(data) - len(frame(data))
        block_type, _ = compress_block(data)
        if saved >= 9:
            assert block_type == BlockType.Compressed, data.hex()
        if saved <= 6:
            assert block_type == BlockType.Uncompressed, data.hex()
        savings.add(saved)
    assert savings >= {5, 6, 7, 8, 9, 10}


@pytest.mark.parametrize(
    ("size", "block_sizes"),
    [
        (0, []),
        (1, [1]),
        (BLOCK_SIZE, [BLOCK_SIZE]),
        (BLOCK_SIZE + 1, [BLOCK_SIZE, 1]),
        (40000, [BLOCK_SIZE, BLOCK_SIZE, 7232]),
    ],
)
def test_split_stream_makes_blocks_of_16384_bytes(size, block_sizes):
    pieces = [data for _, data in split_stream(NOISE[:size])]
    assert [len(piece) for piece in pieces] == block_sizes
    assert b"".join(pieces) == NOISE[:size]


def test_stream_bytes_adds_block_headers_and_the_end_block():
    assert stream_bytes(b"abc") == b"\2\3\0abc\0"


@pytest.mark.parametrize("size", [255, 256, BLOCK_SIZE])  # from 256 on, the header needs two bytes for the size
def test_frame_start_predicts_the_headers_that_compress_block_writes(size):
    _, data = compress_block(TEXT[:size])
    headers = frame_start(size, packed=len(data))
    assert data[: len(headers)] == headers


# --- decompressing ---

ACCEPTED = {
    "one frame": (frame(TEXT[:5000]), TEXT[:5000]),
    "two frames": (frame(b"one, ") + frame(b"two"), b"one, two"),
    "no frames": (b"", b""),
    "skippable frame": (struct.pack("<II", 0x184D2A50, 3) + b"any" + frame(b"x"), b"x"),
    "zstd 0.7": pytest.param(legacy_frame(b"old"), b"old", marks=needs_library("cramjam")),
    "checksum": (frame(b"checked", write_checksum=True), b"checked"),
    "no content size": (frame(b"unsized", write_content_size=False), b"unsized"),
    "largest output": (frame(NOISE), NOISE),
}


@pytest.mark.parametrize(("data", "expected"), ACCEPTED.values(), ids=ACCEPTED)
def test_decompress_block_accepts_what_a_node_accepts(data, expected):
    assert decompress_block(data) == expected


def test_decompress_block_accepts_the_largest_window():
    # The frame has no content size, a window of 2 ** (10 + 21) bytes, and one raw block of 2 bytes.
    assert decompress_block(bytes.fromhex("28b52ffd 00 a8 110000 6869")) == b"hi"


REJECTED = {
    "not zstd": b"not zstd",
    "truncated frame": frame(TEXT[:5000])[:-3],
    "garbage after the frame": frame(b"x") + b"y",
    "wrong checksum": frame(b"checked", write_checksum=True)[:-1] + b"\xff",
    "one byte too much output": frame(NOISE + b"!"),
    "too much output in two frames": frame(NOISE) + frame(b"!"),
}


@pytest.mark.parametrize("data", REJECTED.values(), ids=REJECTED)
def test_decompress_block_rejects_what_a_node_rejects(data):
    with pytest.raises(UnpackError, match=r"\w"):
        decompress_block(data)


def test_blocks_can_be_compressed_and_decompressed_in_parallel_threads():
    blocks = [NOISE[start : start + 3000] + TEXT[:3000] for start in range(0, 60000, 500)]
    frames = [compress_block(block)[1] for block in blocks]
    with ThreadPoolExecutor(8) as pool:
        assert list(pool.map(decompress_block, frames * 10)) == blocks * 10
        assert [data for _, data in pool.map(compress_block, blocks * 10)] == frames * 10


# --- estimating the size without decompressing ---


@pytest.mark.parametrize("size", [200, 255, 256, 3000, BLOCK_SIZE, 40000])
def test_unpacked_size_adds_up_the_sizes_in_the_frame_headers(size):
    assert unpacked_size(ACK_HEADER + stream_bytes(bytes(size))) == size


def test_unpacked_size_finds_a_frame_at_the_very_start():
    assert unpacked_size(frame(bytes(200))) == 200


def test_unpacked_size_does_not_count_a_block_that_is_too_small_to_compress():
    assert unpacked_size(ACK_HEADER + stream_bytes(b"\0")) == 0


def test_unpacked_size_reads_the_header_of_a_legacy_frame():
    assert unpacked_size(legacy_frame(b"five!")) == 5


@pytest.mark.parametrize(
    "data", [frame(b"x", write_content_size=False), frame(b"x")[:5]], ids=["no content size", "truncated header"]
)
def test_unpacked_size_assumes_the_maximum_for_a_frame_without_a_size(data):
    assert unpacked_size(data) == MAX_BLOCK_OUTPUT
