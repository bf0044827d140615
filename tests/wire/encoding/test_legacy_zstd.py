# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests blocks in the formats of zstd 0.1 to 0.7. Nodes never write those, but they can read them."""

import random
import re
import struct

import pytest
import zstandard

from scapy_chitchat import Chitchat, DecodeError, KeyValueOp, NodeOp, NotDissected, decode
from scapy_chitchat.wire.encoding.stream import UnpackerMissing, UnpackError, block_bytes, decompress_block
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, BlockType
from tests.support.legacy_zstd import END_BLOCK, LEGACY_HEADERS, frame_of_version, raw_block
from tests.wire.samples import ACK_HEADER

cramjam = pytest.importorskip("cramjam")


def frame(version, *blocks):
    return LEGACY_HEADERS[version] + b"".join(blocks) + END_BLOCK


def frame_with_header(version, header_hex):
    """Return a frame with the content "data", given the part of its header that follows the magic number."""
    magic = LEGACY_HEADERS[version][:4]
    return magic + bytes.fromhex(header_hex) + raw_block(b"data") + END_BLOCK


def repeated_byte_block(count):
    """Return a block of zstd 0.7 that stands for ``count`` times the letter r."""
    return (0x80_0000 | count).to_bytes(3, "big") + b"r"


def compressed_block(content):
    return struct.pack(">BH", 0, len(content)) + content


def literals_block(data):
    """Return a compressed block of zstd 0.5 to 0.7 that has nothing but up to 4,095 literal bytes."""
    return compressed_block(struct.pack(">H", 0xA000 | len(data)) + data + b"\0")


def copying_block(distance, size):
    """Return a compressed block of zstd 0.6 or 0.7 that copies 3 to 34 bytes of earlier output."""
    offset = distance + 3
    no_literals, one_sequence, fixed_codes = 0x80, 1, 0x54
    codes = [0, offset.bit_length() - 1, size - 3]  # for the number of literals, the offset and the size
    bits = offset.to_bytes((offset.bit_length() + 7) // 8, "little")
    return compressed_block(bytes([no_literals, one_sequence, fixed_codes, *codes]) + bits)


def ack_with_frames(frames):
    return ACK_HEADER + block_bytes(BlockType.Compressed, frames) + block_bytes(BlockType.NoMoreBlocks)


VALID = {
    **{f"zstd 0.{version}": (frame_of_version(version, b"data"), b"data") for version in (4, 5, 6, 7)},
    "repeated byte": (frame(7, repeated_byte_block(5)), b"rrrrr"),
    "largest output": (frame(7, repeated_byte_block(MAX_BLOCK_OUTPUT)), b"r" * MAX_BLOCK_OUTPUT),
    "empty block ends a 0.6 frame": (LEGACY_HEADERS[6] + raw_block(b"data") + raw_block(b""), b"data"),
    "empty block is skipped in 0.7": (frame(7, raw_block(b""), raw_block(b"data")), b"data"),
    "content size in 0.6": (frame_with_header(6, "40 04"), b"data"),
    "largest window, 128 MiB": (frame_with_header(7, "00 88"), b"data"),
    "modern frame fills the rest": (
        frame(7, repeated_byte_block(MAX_BLOCK_OUTPUT - 1)) + zstandard.compress(b"r"),
        b"r" * MAX_BLOCK_OUTPUT,
    ),
}

INVALID = {
    "truncated": frame_of_version(7, b"data")[:-1],
    "repeated byte in 0.6": frame(6, repeated_byte_block(5)),
    "too much output": frame(7, repeated_byte_block(MAX_BLOCK_OUTPUT + 1)),
    "modern frame overflows": frame(7, repeated_byte_block(MAX_BLOCK_OUTPUT)) + zstandard.compress(b"r"),
    "empty compressed block": frame(7, compressed_block(b"")),
    "corrupt compressed block": frame(7, compressed_block(b"\xff" * 9)),
    "reserved bits": frame_with_header(5, "f0"),
    "dictionary": frame_with_header(7, "01 00 07"),
    "window too large": frame_with_header(7, "00 89"),
    "garbage after the frame": frame_of_version(7, b"data") + b"garbage",
    "garbage after a frame that we can't read": frame_of_version(1, b"data") + b"garbage",
}


@pytest.mark.parametrize(("data", "expected"), VALID.values(), ids=VALID)
def test_valid_legacy_frame_is_decompressed(data, expected):
    assert decompress_block(data) == expected


@pytest.mark.parametrize("data", INVALID.values(), ids=INVALID)
def test_invalid_legacy_frame_raises_unpack_error(data):
    with pytest.raises(UnpackError) as raised:
        decompress_block(data)
    assert type(raised.value) is UnpackError  # its subclass UnpackerMissing would mean that the frame may be valid


def test_real_node_agrees_on_which_of_these_frames_are_invalid(ask_oracle):
    frames = {name: data for name, (data, _) in VALID.items()} | INVALID
    answers = ask_oracle([ack_with_frames(data) for data in frames.values()])
    errors = dict(zip(frames, (answer.get("error", "") for answer in answers), strict=True))
    assert [name for name, error in errors.items() if "failed to decompress" in error] == list(INVALID)


@pytest.mark.parametrize("first_block", [raw_block, literals_block])
@pytest.mark.parametrize("version", [5, 6, 7])
def test_compressed_block_after_the_first_is_decompressed(version, first_block):
    assert decompress_block(frame(version, first_block(b"one, "), literals_block(b"two"))) == b"one, two"


@pytest.mark.parametrize("version", [6, 7])
def test_block_can_copy_from_beyond_the_window(version):
    data = random.Random(1).randbytes(20_000)
    blocks = [raw_block(data[start : start + 1000]) for start in range(0, len(data), 1000)]
    assert decompress_block(frame(version, *blocks, copying_block(len(data), 30))) == data + data[:30]


@pytest.mark.parametrize("version", [1, 2, 3])
def test_frame_older_than_0_4_raises_unpacker_missing(version):
    with pytest.raises(UnpackerMissing, match=f"version 0.{version}"):
        decompress_block(frame_of_version(version, b"data"))


def test_layers_show_a_frame_older_than_0_4_as_not_dissected():
    (rest,) = Chitchat(ack_with_frames(frame_of_version(1, b"data"))).delta
    assert (type(rest), rest.code) == (NotDissected, "stream-limit")


def test_frame_is_not_called_invalid_if_cramjam_does_not_support_its_format(monkeypatch):
    def fail(*_):
        raise cramjam.DecompressionError("Unknown frame descriptor")

    monkeypatch.setattr(cramjam.zstd, "decompress", fail)
    monkeypatch.setattr(cramjam.zstd, "decompress_into", fail)
    with pytest.raises(UnpackerMissing):
        decompress_block(frame_of_version(4, b"data"))


# --- random frames ---


def random_blocks(rng, version):
    """Return blocks of the kinds that this version has, and the number of letters that they decompress to."""
    blocks, size = [raw_block(b"start")], len("start")
    for _ in range(rng.randrange(1, 12)):
        length = rng.choice([10, 30, 900, 4000])
        letters = bytes(rng.choices(b"abcdefgh", k=10)) * (length // 10)
        choices = [(raw_block(letters), length)]
        if version >= 5:
            choices.append((literals_block(letters), length))
        if version >= 6:
            choices.append((copying_block(rng.randint(1, size), 20), 20))
        if version == 7:
            choices += [(repeated_byte_block(length), length), (raw_block(b""), 0)]
        block, block_size = rng.choice(choices)
        blocks.append(block)
        size += block_size
    return blocks, size


def random_ack(rng):
    """Return an Ack whose only value is made up of random blocks. Half the time, one of the headers is damaged."""
    version = rng.randrange(4, 8)
    blocks, size = random_blocks(rng, version)
    placeholder = b"?" * size
    before, after = bytes(NodeOp(node_id="n") / KeyValueOp(key="k", value=placeholder)).split(placeholder)
    parts = [LEGACY_HEADERS[version], raw_block(before), *blocks, raw_block(after), END_BLOCK]
    if rng.random() < 0.5:
        index = rng.randrange(len(parts))
        damaged = bytearray(parts[index])
        damaged[rng.randrange(min(len(damaged), 11))] = rng.choice([0, 1, 4, 0x40, 0x80, 0xC0, rng.randrange(256)])
        parts[index] = damaged
    return ack_with_frames(b"".join(parts))


def values_of_letters(data):
    """Return the values in a message that only have letters, or None if the message is invalid."""
    try:
        delta = decode(data).delta
    except DecodeError:
        return None
    return [op.value for op in delta if re.fullmatch("[a-z]+", getattr(op, "value", ""))]


def test_random_legacy_frames_are_decoded_like_a_real_node_does(ask_oracle):
    rng = random.Random(1)
    messages = [random_ack(rng) for _ in range(300)]
    answers = ask_oracle(messages)
    assert 150 < len([answer for answer in answers if answer["ok"]]) < 270
    for data, answer in zip(messages, answers, strict=True):
        expected = re.findall(r'value: "([a-z]+)"', answer["debug"]) if answer["ok"] else None
        assert values_of_letters(data) == expected, data.hex()
