# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the dissector's zstd decoder, which is written in Lua, accepts and rejects the same input as libzstd.

The reference is the call that a chitchat node makes: ZSTD_decompressDCtx, with room for 65,535 bytes. Section numbers
refer to RFC 8878.
"""

import itertools
import random
import re
import struct
import subprocess
from functools import cache
from pathlib import Path
from typing import NamedTuple

import pytest
import zstandard

from scapy_chitchat.wire.encoding.stream import decompress_leniently, ffi, lib
from tests.support import ROOT
from tests.support.programs import skip_unless_installed

ZSTD_LUA = ROOT / "scapy_chitchat" / "wireshark" / "lua" / "zstd" / "zstd.lua"
DRIVER = Path(__file__).with_name("zstd_driver.lua")
MAIN_INTERPRETERS = [
    "lua5.2",  # only has floating-point numbers
    "lua5.4",  # has integers too
]
OTHER_INTERPRETERS = ["lua5.1", "luajit", "lua5.3"]
INTERPRETERS = [*MAIN_INTERPRETERS, *(pytest.param(name, marks=pytest.mark.long) for name in OTHER_INTERPRETERS)]

NODE_LIMIT = 65_535
MAGIC = bytes.fromhex("28b52ffd")
RAW, RLE, COMPRESSED = 0, 1, 2
"""The block types."""


class Outcome(NamedTuple):
    accepted: bool
    content: bytes
    """The decompressed data, or else the reason for rejecting the input."""


@pytest.fixture(params=INTERPRETERS)
def lua(request):
    skip_unless_installed(request.param)
    return request.param


def with_counts(*, few, many):
    """Run a test with a few inputs in every interpreter, and with many in the main ones."""
    cases = [(name, few) for name in MAIN_INTERPRETERS]
    cases += [pytest.param(name, few, marks=pytest.mark.long) for name in OTHER_INTERPRETERS]
    cases += [pytest.param(name, many, marks=pytest.mark.long) for name in MAIN_INTERPRETERS]
    return pytest.mark.parametrize(("lua", "count"), cases, indirect=["lua"])


def decompress_in_lua(lua, inputs, limit=NODE_LIMIT):
    """Return the outcome for each input. zstd_driver.lua describes the format of the requests and replies."""
    requests = b"".join(struct.pack("<I", len(data)) + data for data in inputs)
    command = [lua, DRIVER, ZSTD_LUA, str(limit)]
    result = subprocess.run(command, input=requests, capture_output=True)
    assert result.returncode == 0, result.stderr
    outcomes, offset = [], 0
    while offset < len(result.stdout):
        accepted, length = struct.unpack_from("<?I", result.stdout, offset)
        offset += 5 + length
        outcomes.append(Outcome(accepted, result.stdout[offset - length : offset]))
    return outcomes


def decompress_in_libzstd(data, limit=NODE_LIMIT):
    context = ffi.gc(lib.ZSTD_createDCtx(), lib.ZSTD_freeDCtx)
    output = ffi.new("char[]", max(limit, 1))
    size = lib.ZSTD_decompressDCtx(context, output, limit, data, len(data))
    if lib.ZSTD_isError(size):
        return Outcome(False, ffi.string(lib.ZSTD_getErrorName(size)))
    return Outcome(True, ffi.buffer(output, size)[:])


def assert_matches_libzstd(lua, inputs, limit=NODE_LIMIT, *, crafted=False):
    """Check that both decoders agree on each input, and return whether each was accepted."""
    outcomes = decompress_in_lua(lua, inputs, limit)
    for data, ours in zip(inputs, outcomes, strict=True):
        theirs = decompress_in_libzstd(data, limit)
        evidence = f"{len(data)} bytes, {data[:64].hex()}: Lua gave {ours.content[:64]}, libzstd {theirs.content[:64]}"
        if not ours.accepted:
            assert not re.search(rb":\d+:", ours.content), f"Lua error: {evidence}"
            assert not theirs.accepted, evidence
        elif crafted and not theirs.accepted:  # Lua follows libzstd 1.5.7, as our test nodes do
            assert decompress_leniently(data) == ours.content, evidence
        else:
            assert ours == theirs, evidence
    return [outcome.accepted for outcome in outcomes]


# --- data that exercises different parts of the format ---


def noise(rng, size):
    return rng.randbytes(size)


def skewed_symbols(rng, size):
    symbols = rng.sample(range(256), rng.choice([2, 5, 16, 90]))
    weights = [(index + 1) ** -1.5 for index in range(len(symbols))]
    return bytes(rng.choices(symbols, weights, k=size))


def text(rng, size):
    words = [bytes(rng.choices(b"abcdefghijklmnopqrstuvwxyz_.", k=rng.randint(2, 12))) for _ in range(150)]
    return b" ".join(rng.choice(words) for _ in range(size // 3 + 1))[:size]


def records(rng, size):
    return b"".join(b"\x01\x09\0node-%04d" % rng.randrange(9999) + rng.randbytes(4) for _ in range(size // 16 + 1))[
        :size
    ]


def repeated_pattern(rng, size):
    pattern = rng.randbytes(rng.randint(1, 300))
    return (pattern * (size // len(pattern) + 1))[:size]


def repeated_byte(rng, size):
    return bytes([rng.randrange(256)]) * size


def copies_of_earlier_data(rng, size):
    data = bytearray(b"seed")
    while len(data) < size:
        start = rng.randrange(len(data))
        data += data[start : start + rng.randint(3, 400)] if rng.random() < 0.6 else rng.randbytes(rng.randint(1, 30))
    return bytes(data[:size])


def sample_data(rng, size):
    kinds = (noise, skewed_symbols, text, records, repeated_pattern, repeated_byte, copies_of_earlier_data)
    return rng.choice(kinds)(rng, size)


# --- frames that libzstd wrote ---


def frame_with_many_blocks(rng, data, compressor):
    """Flush at random places. That gives raw and RLE blocks, and compressed ones that reuse earlier tables."""
    stream, frame, offset = compressor.compressobj(), b"", 0
    while offset < len(data):
        size = rng.choice([rng.randint(1, 250), rng.randint(1, 3000), rng.randint(1, 20_000)])
        frame += stream.compress(data[offset : offset + size]) + stream.flush(zstandard.COMPRESSOBJ_FLUSH_BLOCK)
        offset += size
    return frame + stream.flush()


@cache
def valid_frames(*, seed, count, max_size):
    """Return frames with random contents, compression levels and options."""
    rng = random.Random(seed)
    frames = []
    for _ in range(count):
        data = sample_data(rng, rng.choice([rng.randrange(60), rng.randrange(2000), rng.randrange(max_size + 1)]))
        parameters = zstandard.ZstdCompressionParameters.from_level(
            rng.choice([-7, -1, 1, 3, 3, 3, 5, 9, 16, 19]),
            window_log=rng.randint(10, 20),
            enable_ldm=rng.random() < 0.2,
            write_checksum=rng.random() < 0.3,
            write_content_size=rng.random() < 0.7,
        )
        compressor = zstandard.ZstdCompressor(compression_params=parameters)
        frames.append(
            compressor.compress(data) if rng.random() < 0.4 else frame_with_many_blocks(rng, data, compressor)
        )
    return frames


@pytest.fixture(scope="module")
def contents_by_frame():
    """Data of many sizes, each compressed at another level."""
    rng = random.Random(1)
    sizes = (0, 1, 2, 17, 255, 256, 1000, 4096, 16_384, rng.randrange(65_536), NODE_LIMIT)
    contents = [sample_data(rng, size) for size in sizes for _ in range(3)]
    levels = itertools.cycle(level for level in range(-7, 23) if level != 0)
    return {zstandard.compress(content, level=next(levels)): content for content in contents * 2}


def test_frames_of_every_compression_level_round_trip(lua, contents_by_frame):
    outcomes = decompress_in_lua(lua, contents_by_frame)
    assert outcomes == [Outcome(True, content) for content in contents_by_frame.values()]


def test_frame_with_only_long_matches_round_trips(lua):
    """Its table of match lengths starts with over 36 unused codes, and the decoder skips those 36 at a time."""
    rng = random.Random(1)
    content = b"".join(rng.randbytes(rng.randint(80, 160)) * 2 for _ in range(200))
    assert decompress_in_lua(lua, [zstandard.compress(content)]) == [Outcome(True, content)]


@with_counts(few=20, many=150)
def test_frames_with_many_blocks_and_random_options_are_decoded(lua, count):
    assert assert_matches_libzstd(lua, valid_frames(seed=2, count=count, max_size=NODE_LIMIT)) == [True] * count


def test_concatenated_frames_skippable_frames_and_empty_input_are_accepted(lua):
    rng = random.Random(3)

    def skippable_frame():
        return struct.pack("<II", 0x184D2A50 + rng.randrange(16), 7) + rng.randbytes(7)

    frames = valid_frames(seed=4, count=20, max_size=3000)
    inputs = [b"", skippable_frame(), skippable_frame() * 2]
    for _ in range(20):
        inputs.append(b"".join(rng.choice([rng.choice(frames), skippable_frame()]) for _ in range(3)))
    assert assert_matches_libzstd(lua, inputs) == [True] * len(inputs)


@pytest.mark.parametrize("limit", [0, 1, 1000, 16_384, pytest.param(65_536, marks=pytest.mark.long)])
def test_output_may_reach_the_limit_but_not_exceed_it(lua, limit):
    rng = random.Random(5)
    sizes = [size for size in (limit - 1, limit, limit + 1) if size >= 0 for _ in range(4)]
    contents = [sample_data(rng, size) for size in sizes]
    for declares_size in (True, False):
        compressor = zstandard.ZstdCompressor(level=3, write_content_size=declares_size)
        accepted = assert_matches_libzstd(lua, [compressor.compress(content) for content in contents], limit)
        assert accepted == [size <= limit for size in sizes]


def test_frame_is_accepted_only_with_the_right_checksum(lua):
    rng = random.Random(6)
    compressor = zstandard.ZstdCompressor(level=3, write_checksum=True)
    sizes = [*range(70), 1000, 40_000]  # XXH64 reads 32 bytes at a time, and then the rest in steps of 8, 4 and 1
    frames = [compressor.compress(sample_data(rng, size)) for size in sizes]
    corrupted = [frame[:-1] + bytes([frame[-1] ^ 1]) for frame in frames]

    assert assert_matches_libzstd(lua, frames) == [True] * len(frames)
    assert set(decompress_in_lua(lua, corrupted)) == {Outcome(False, b"checksum mismatch")}


def test_every_incomplete_prefix_of_a_frame_is_rejected(lua):
    compressor = zstandard.ZstdCompressor(write_checksum=True)
    frame = frame_with_many_blocks(random.Random(7), sample_data(random.Random(8), 900), compressor)
    prefixes = [frame[:size] for size in range(1, len(frame))]
    assert assert_matches_libzstd(lua, [*prefixes, frame]) == [False] * len(prefixes) + [True]


# --- handwritten frames ---

SMALLEST_WINDOW = 0
"""The window descriptor for 1,024 bytes, which is then also the largest block that the RFC allows."""
LARGE_WINDOW = 0x38


def last_block(block_type, data, size=None):
    header = (len(data) if size is None else size) << 3 | block_type << 1 | 1
    return header.to_bytes(3, "little") + data


def frame_of(block_type, data, *, size=None, window=LARGE_WINDOW):
    """Return a frame with a single block, and without a content size."""
    return MAGIC + bytes([0, window]) + last_block(block_type, data, size)


def test_content_size_of_all_ones_means_unknown(lua):
    eight_byte_content_size = 0xC0
    frame = MAGIC + bytes([eight_byte_content_size, LARGE_WINDOW]) + b"\xff" * 8 + last_block(RAW, b"hello")
    assert assert_matches_libzstd(lua, [frame], crafted=True) == [True]


def test_raw_and_rle_blocks_may_be_larger_than_the_window(lua):
    frames = [
        frame_of(RLE, b"q", size=5000, window=SMALLEST_WINDOW),
        frame_of(RAW, bytes(5000), window=SMALLEST_WINDOW),
    ]
    assert assert_matches_libzstd(lua, frames, crafted=True) == [True, True]


def test_window_of_4_gib_or_more_is_rejected(lua):
    descriptors = range(0, 256, 5)
    accepted = assert_matches_libzstd(lua, [frame_of(RAW, b"abc", window=window) for window in descriptors])
    assert accepted == [10 + (window >> 3) < 32 for window in descriptors]  # the upper five bits are the exponent


def test_compressed_block_needs_exactly_a_literals_header_and_a_sequence_count(lua):
    expected = {
        b"": False,
        b"\0": False,
        b"\0\0": True,
        b"\0\x80\0": True,  # a count of 0, written in two bytes
        b"\0\0\0": False,  # a byte after the count of 0
    }
    accepted = assert_matches_libzstd(lua, [frame_of(COMPRESSED, block) for block in expected], crafted=True)
    assert dict(zip(expected, accepted, strict=True)) == expected


def frame_with_one_long_match(match_length, literals, literals_type):
    """Return a block with one sequence: the literals, and then a match that repeats the last of them."""
    literals_section = bytes([len(literals) << 3 | literals_type]) + (
        literals[:1] if literals_type == RLE else literals
    )
    all_tables_rle = 0b01010100
    offset_code, match_length_code = 0, 46  # code 46 stands for 1,027 plus the next ten bits
    sequences_section = bytes([1, all_tables_rle, len(literals), offset_code, match_length_code])
    bits = (1 << 10 | (match_length - 1027)).to_bytes(2, "little")
    return frame_of(COMPRESSED, literals_section + sequences_section + bits, window=SMALLEST_WINDOW)


def test_match_may_overrun_the_largest_block_as_far_as_libzstd_allows(lua):
    """Depending on where it keeps the literals, libzstd lets a block grow by up to 32 bytes, or without limit."""
    frames = [
        frame_with_one_long_match(match_length, literals, literals_type)
        for match_length in range(1027, 1070)
        for literals in (b"x", b"0123456789")
        for literals_type in (RAW, RLE)
    ]
    assert set(assert_matches_libzstd(lua, frames, crafted=True)) == {True, False}


def test_rle_literals_are_decoded_up_to_the_limit(lua):
    rle_with_20_bit_size, no_sequences = 0b1101, b"\0"
    counts = (0, 1, 31, 4096, NODE_LIMIT, NODE_LIMIT + 1)
    blocks = [(count << 4 | rle_with_20_bit_size).to_bytes(3, "little") + b"x" + no_sequences for count in counts]
    accepted = assert_matches_libzstd(lua, [frame_of(COMPRESSED, block) for block in blocks])
    assert accepted == [count <= NODE_LIMIT for count in counts]


def test_dictionary_id_must_be_zero(lua):
    single_segment, content_size = 0x20, b"\3"
    frames = [
        MAGIC
        + bytes([single_segment | flag])
        + dictionary_id.to_bytes(width, "big")
        + content_size
        + last_block(RAW, b"abc")
        for flag, width in ((1, 1), (2, 2), (3, 4))
        for dictionary_id in (0, 1)
    ]
    assert assert_matches_libzstd(lua, frames) == [True, False] * 3


# --- mutated frames ---


def compressed_blocks(frame):
    """Return the offset and the size of each compressed block's content."""
    descriptor = frame[4]
    is_single_segment = descriptor >> 5 & 1
    window_size = 0 if is_single_segment else 1
    dictionary_id_size = (0, 1, 2, 4)[descriptor & 3]
    content_size_size = (is_single_segment, 2, 4, 8)[descriptor >> 6]
    offset = len(MAGIC) + 1 + window_size + dictionary_id_size + content_size_size
    blocks, is_last = [], False
    while not is_last:
        header = int.from_bytes(frame[offset : offset + 3], "little")
        is_last, block_type, size = header & 1, header >> 1 & 3, header >> 3
        offset += 3
        if block_type == COMPRESSED:
            blocks.append((offset, size))
        offset += 1 if block_type == RLE else size
    return blocks


def mutate_anywhere(rng, frame):
    mutated = bytearray(frame)
    for _ in range(rng.choice([1, 1, 2, 4])):
        at = rng.randrange(min(len(mutated), rng.choice([12, 40, 100_000])))  # often in the headers
        change = rng.choice(["flip", "set", "insert", "delete", "truncate"])
        if change == "flip":
            mutated[at] ^= 1 << rng.randrange(8)
        elif change == "set":
            mutated[at] = rng.choice([0, 1, 127, 128, 255])
        elif change == "insert":
            mutated[at:at] = rng.randbytes(rng.randint(1, 4))
        elif change == "delete" and len(mutated) > at + 5:
            del mutated[at : at + rng.randint(1, 4)]
        elif at > 0:
            del mutated[at:]
    return bytes(mutated)


def mutate_blocks(rng, frame):
    """Only change bytes inside compressed blocks, and remove the checksum, so that many results are still accepted."""
    mutated = bytearray(frame)
    checksum_flag = 4
    if mutated[4] & checksum_flag:
        mutated[4] &= ~checksum_flag
        del mutated[-4:]
    blocks = compressed_blocks(frame)
    for _ in range(rng.choice([1, 1, 2, 4]) if blocks else 0):
        start, size = rng.choice(blocks)
        reach = min(size, rng.choice([3, 12, 100, size]))
        at = start + (rng.randrange(reach) if rng.random() < 0.8 else size - 1 - rng.randrange(reach))
        mutated[at] = rng.choice([mutated[at] ^ 1 << rng.randrange(8), 0, 1, 127, 128, 255, rng.randrange(256)])
    return bytes(mutated)


@cache
def mutated_frames(mutate, count):
    rng = random.Random(10)
    frames = valid_frames(seed=11, count=min(count // 4, 200), max_size=8000)
    return [mutate(rng, rng.choice(frames)) for _ in range(count)]


def libzstd_uses_fast_huffman_decoder():
    """Return whether libzstd uses the decoder that zstd_inexact.lua imitates. It doesn't on x86-64 without BMI2.

    We move the boundary between two Huffman streams by one byte, which only that decoder tolerates.
    """
    frame = zstandard.compress(bytes(random.Random(9).choices(b"abcdefgh", k=4000)), level=1)
    (start, _size), *_ = compressed_blocks(frame)
    size_format = frame[start] >> 2 & 3
    tree = start + (3 if size_format < 2 else size_format + 2)  # section 3.1.1.3.1.1
    tree_size = frame[tree] if frame[tree] < 128 else (frame[tree] - 126) // 2  # section 4.2.1.1
    jump_table = tree + 1 + tree_size
    for stream in (0, 1):
        moved = bytearray(frame)
        stream_sizes = list(struct.unpack_from("<3H", moved, jump_table))
        stream_sizes[stream] += 1
        stream_sizes[stream + 1] -= 1
        struct.pack_into("<3H", moved, jump_table, *stream_sizes)
        if decompress_in_libzstd(bytes(moved)).accepted:
            return True
    return False


@with_counts(few=200, many=2500)
@pytest.mark.parametrize("mutate", [mutate_anywhere, mutate_blocks])
def test_mutated_frames_get_the_verdict_and_bytes_of_libzstd(lua, mutate, count):
    if not libzstd_uses_fast_huffman_decoder():
        pytest.skip("libzstd is stricter about Huffman streams on this processor than on most")
    accepted = assert_matches_libzstd(lua, mutated_frames(mutate, count), crafted=True)
    assert 0.04 < accepted.count(True) / count < 0.96


def test_zstd_modules_avoid_syntax_that_only_some_lua_versions_have():
    """This also works on a machine with just one interpreter."""
    source = "".join(path.read_text("utf-8") for path in ZSTD_LUA.parent.glob("zstd*.lua"))
    without_comments_and_strings = re.sub(r'--[^\n]*|"(?:\\.|[^"\\])*"', "", source)
    unportable = r"//|&|\||~(?!=)|<<|>>|\bgoto\b|\bbit32\b|<const>|<close>"
    assert re.findall(unportable, without_comments_and_strings) == []
