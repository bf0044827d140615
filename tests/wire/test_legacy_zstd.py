# SPDX-License-Identifier: GPL-2.0-or-later
"""Frames of zstd 0.4 to 0.7 decompress to the same bytes as in a node."""

import random
import re
import struct

import cramjam
import pytest

from scapy_chitchat import DecodeError, KeyValueOp, NodeOp, decode
from scapy_chitchat.wire.stream import UnpackerMissing, block_bytes, decompress_block
from tests.support.legacy_zstd import END_BLOCK, LEGACY_HEADERS, frame_of_version, raw_block
from tests.support.peers import Oracle
from tests.support.programs import needs_peer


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


@pytest.mark.parametrize("first_block", [raw_block, literals_block])
@pytest.mark.parametrize("version", [5, 6, 7])
def test_compressed_block_after_the_first_is_decompressed(version, first_block):
    frame = LEGACY_HEADERS[version] + first_block(b"one, ") + literals_block(b"two") + END_BLOCK
    assert decompress_block(frame) == b"one, two"


@pytest.mark.parametrize("version", [6, 7])
def test_block_can_copy_from_beyond_the_window(version):
    text = random.Random(1).randbytes(20_000)
    blocks = [raw_block(text[start : start + 1000]) for start in range(0, len(text), 1000)]
    frame = b"".join([LEGACY_HEADERS[version], *blocks, copying_block(len(text), 30), END_BLOCK])
    assert decompress_block(frame) == text + text[:30]


def test_frame_is_not_called_invalid_if_cramjam_does_not_support_its_format(monkeypatch):
    def fail(*_):
        raise cramjam.DecompressionError("Unknown frame descriptor")

    monkeypatch.setattr(cramjam.zstd, "decompress", fail)
    monkeypatch.setattr(cramjam.zstd, "decompress_into", fail)
    with pytest.raises(UnpackerMissing):
        decompress_block(frame_of_version(4, b"data"))


def random_ack(rng):
    """Return an Ack with one long value, in a frame that has random blocks and may be damaged."""
    version = rng.randrange(4, 8)
    blocks = [raw_block(b"start")]
    size = len("start")
    for _ in range(rng.randrange(1, 12)):
        text = bytes(rng.choices(b"abcdefgh", k=rng.choice([10, 30, 900, 4000])))
        choices = [(raw_block(text), len(text))]
        if version >= 5:
            choices.append((literals_block(text), len(text)))
        if version >= 6:
            choices.append((copying_block(rng.randint(1, size), 20), 20))
        if version == 7:
            choices += [(struct.pack(">BHc", 0x80, len(text), b"r"), len(text)), (raw_block(b""), 0)]
        block, length = rng.choice(choices)
        blocks.append(block)
        size += length

    operations = bytes(NodeOp(node_id="n")) + bytes(KeyValueOp(key="k", value="?" * size, version=1))
    before, after = operations.split(b"?" * size)
    parts = [LEGACY_HEADERS[version], raw_block(before), *blocks, raw_block(after), END_BLOCK]
    if rng.random() < 0.5:
        index = rng.randrange(len(parts))
        damaged = bytearray(parts[index])
        damaged[rng.randrange(min(len(damaged), 11))] = rng.choice([0, 1, 4, 0x40, 0x80, 0xC0, rng.randrange(256)])
        parts[index] = damaged
    return b"\x53\xb0\0\2" + block_bytes(1, b"".join(parts)) + b"\0"


def plain_values(data):
    """Return the values in a message that only have letters, or None if the message is invalid."""
    try:
        delta = decode(data).delta
    except DecodeError:
        return None
    return [op.value for op in delta if re.fullmatch("[a-z]+", getattr(op, "value", ""))]


@needs_peer
def test_random_legacy_frames_are_decoded_like_a_real_node_does():
    rng = random.Random(1)
    messages = [random_ack(rng) for _ in range(1000)]
    with Oracle("0.13") as oracle:
        answers = oracle.ask(messages)
    assert 500 < sum(answer["ok"] for answer in answers) < 900
    for data, answer in zip(messages, answers, strict=True):
        expected = re.findall(r'value: "([a-z]+)"', answer["debug"]) if answer["ok"] else None
        assert plain_values(data) == expected, data.hex()
