# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading captures that are compressed with gzip, zstd, xz, lz4 or bzip2."""

import bz2
import gzip
import lzma
import re
import struct
import subprocess
import sys
import tracemalloc
import zlib
from functools import partial

import pytest
import zstandard

from scapy_chitchat.capture import CaptureError, CaptureFile
from scapy_chitchat.capture.files import compression
from scapy_chitchat.capture.files.feed import MAX_COMPRESSION_LAYERS
from tests.support.capture_files import START_SECONDS, pcap_bytes, pcap_header
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.small_captures import SlowPipe, frames_and_error, frames_in


def compress_with_lz4(data):
    return pytest.importorskip("lz4.frame").compress(data)


COMPRESSORS = {
    "gzip": partial(gzip.compress, compresslevel=1),
    "zstd": zstandard.compress,
    "xz": partial(lzma.compress, preset=0),
    "lz4": compress_with_lz4,
    "bzip2": partial(bz2.compress, compresslevel=1),
}
every_format = pytest.mark.parametrize("compress", COMPRESSORS.values(), ids=COMPRESSORS)

CAPTURE = pcap_bytes([b"one", b"two", b"three"], step=1)
MIB = 1 << 20


@every_format
def test_compressed_capture_is_recognized_without_a_file_name(compress):
    assert frames_in(compress(CAPTURE)) == frames_in(CAPTURE)


@every_format
def test_capture_larger_than_one_piece_is_decompressed_completely(compress):
    frames = [bytes([number]) * (compression.PIECE // 20) for number in range(50)]
    assert [frame.data for frame in frames_in(compress(pcap_bytes(frames)))] == frames


@every_format
@pytest.mark.parametrize("chunk_size", [1, 1000])
def test_concatenated_compressed_streams_are_read_as_one(compress, chunk_size):
    pipe = SlowPipe(compress(CAPTURE[:50]) + compress(CAPTURE[50:]), chunk_size)
    assert list(CaptureFile(pipe)) == frames_in(CAPTURE)


@every_format
@pytest.mark.parametrize("chunk_size", [1, 1000])
def test_streams_after_padding_or_in_another_format_are_read(compress, chunk_size):
    parts = [compress(CAPTURE[:30]), compress(CAPTURE[30:50]), COMPRESSORS["xz"](CAPTURE[50:]), b"Connection closed"]
    assert list(CaptureFile(SlowPipe(bytes(8).join(parts), chunk_size))) == frames_in(CAPTURE)


@every_format
def test_capture_that_continues_after_its_compressed_streams_is_reported(compress):
    for rest in (b"junk" + compress(CAPTURE), CAPTURE):
        frames, error = frames_and_error(compress(CAPTURE) + rest)
        assert frames == frames_in(CAPTURE)
        assert "is damaged" in str(error)


@every_format
def test_text_is_skipped_both_outside_and_inside_compression(compress):
    assert frames_in(b"Welcome\n\n" + compress(b"tcpdump: listening\n" + CAPTURE)) == frames_in(CAPTURE)


@every_format
def test_truncated_compressed_file_is_reported_as_cut_off(compress):
    with pytest.raises(CaptureError, match="is cut off"):
        frames_in(compress(CAPTURE)[:-3])


@every_format
def test_corrupt_compressed_file_is_reported_as_damaged(compress):
    longest_magic_number = 6
    with pytest.raises(CaptureError, match=r"the compressed file is damaged$"):
        frames_in(compress(CAPTURE)[:longest_magic_number] + b"\xff" * 100)


def test_truncated_gzip_file_yields_every_frame_that_zlib_can_recover(monkeypatch):
    """Zlib may have consumed all of its input, and still hold output that didn't fit in the last piece."""
    monkeypatch.setattr(compression, "PIECE", 16)
    compressed = gzip.compress(pcap_bytes([b"frame"] * 50))
    for size in range(len(compressed)):
        recovered = zlib.decompressobj(wbits=31).decompress(compressed[:size])
        expected_frames, _ = frames_and_error(recovered)
        frames, _ = frames_and_error(compressed[:size])
        assert frames == expected_frames, size


def test_compression_may_be_nested_up_to_max_compression_layers():
    data = CAPTURE
    for _ in range(MAX_COMPRESSION_LAYERS):
        data = gzip.compress(data)
    assert frames_in(data) == frames_in(CAPTURE)
    with pytest.raises(CaptureError, match=f"more than {MAX_COMPRESSION_LAYERS} layers"):
        frames_in(gzip.compress(data))


def test_lz4_capture_without_the_lz4_package_says_what_to_do():
    """This needs a new process, because a lazy import is only resolved once."""
    script = "import sys; sys.modules['lz4'] = None; from scapy_chitchat.cli import main; main()"
    command = [sys.executable, "-c", script, "read", UNUSUAL_CAPTURES / "lt1-eth4.pcap.lz4"]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 1
    assert re.search(
        r"compressed with lz4: run .*pip install .*lz4 to read it, or unpack it with lz4 -d", result.stderr
    )


@pytest.mark.parametrize(
    ("name", "bomb_mib", "limit_mib"),
    # zstd cannot pause, so it produces up to 8 MiB at a time, and a few such pieces are in memory at once
    [("gzip", 10, 6), ("xz", 10, 6), ("lz4", 10, 6), ("bzip2", 10, 6), ("zstd", 96, 64)],
)
def test_decompression_bomb_is_read_in_bounded_memory(name, bomb_mib, limit_mib):
    claimed_size = 120 * MIB
    record_header = struct.pack("<4I", START_SECONDS, 0, claimed_size, claimed_size)
    bomb = COMPRESSORS[name](pcap_header() + record_header + bytes(bomb_mib * MIB))
    tracemalloc.start()
    try:
        _, error = frames_and_error(bomb)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert "cut off after frame 0" in str(error)
    assert peak_bytes < limit_mib * MIB


@pytest.mark.parametrize("name", ["zstd", "lz4"])
@pytest.mark.parametrize("chunk_size", [1, 1000])
@pytest.mark.parametrize(("magic", "size"), [(0x184D2A50, 4), (0x184D2A5E, 0), (0x184D2A5F, 700)])
def test_skippable_frames_are_skipped_wherever_they_are(name, chunk_size, magic, size):
    skippable = struct.pack("<II", magic, size) + bytes(size)
    first, second = map(COMPRESSORS[name], (CAPTURE[:50], CAPTURE[50:]))
    for start in (b"", skippable):
        pipe = SlowPipe(start + first + skippable + second + skippable, chunk_size)
        assert list(CaptureFile(pipe)) == frames_in(CAPTURE)


def xz_header_with_a_huge_window():
    block_header = bytes.fromhex("0200210124000000")  # LZMA2 with a 1 GiB dictionary
    return COMPRESSORS["xz"](b"")[:12] + block_header + struct.pack("<I", zlib.crc32(block_header))


@pytest.mark.parametrize("header", [bytes.fromhex("28b52ffd00a0"), xz_header_with_a_huge_window()], ids=["zstd", "xz"])
def test_window_above_the_limit_is_not_reported_as_damage(header):
    with pytest.raises(CaptureError, match="128 MiB") as raised:
        frames_in(header + bytes(20))
    assert "not a pcap" not in str(raised.value)


def test_trailing_bytes_that_only_contain_the_gzip_magic_number_are_ignored():
    assert frames_in(gzip.compress(CAPTURE) + b"junk\x1f\x8bjunk") == frames_in(CAPTURE)
