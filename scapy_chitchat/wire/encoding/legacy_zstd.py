# SPDX-License-Identifier: GPL-2.0-or-later
"""The frames of zstd 0.1 to 0.7. Nodes never write them, but their libzstd reads all seven formats (its lib/legacy).

This module takes a frame apart, which is enough to recognize many frames that a node drops. It also prepares the others
for the optional cramjam package. stream.py does the decompressing.

A frame is a header and a series of blocks. Each block starts with three big-endian bytes, whose top two bits are its
type and whose low 19 bits are its size.
"""

import re
from enum import IntEnum
from typing import NamedTuple

from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT

_VERSIONS = {b"\xfd\x2f\xb5\x1e": 1} | {b"%c\xb5\x2f\xfd" % (0x20 + version): version for version in range(2, 8)}
"""The minor version for each magic number. Only zstd 0.1 wrote its magic number big-endian."""

MAGIC = re.compile(b"|".join(map(re.escape, _VERSIONS)))
"""Matches the start of a frame in any of the legacy formats."""

STREAMING_HEADERS = {
    4: b"\x24\xb5\x2f\xfd\x07",
    5: b"\x25\xb5\x2f\xfd\x07",
    6: b"\x26\xb5\x2f\xfd\x06",
    7: b"\x27\xb5\x2f\xfd\x00\x40",
}
"""For each version that libzstd can stream, a frame header with a window of 256 KiB and no checksum."""

_MAGIC_SIZE = 4
_BLOCK_HEADER_SIZE = 3
_RESERVED_DESCRIPTOR_BITS = {4: 0xF0, 5: 0xF0, 6: 0x20, 7: 0x08}
_MAX_WINDOW = 1 << 27


class _BlockType(IntEnum):
    COMPRESSED = 0
    RAW = 1
    REPEATED_BYTE = 2
    END = 3


class _Block(NamedTuple):
    kind: _BlockType
    size: int
    """The size in its header. For a repeated byte, that is the number of repeats."""
    data: bytes


class LegacyFrame(NamedTuple):
    """What we know about a frame without decompressing it."""

    version: int
    """The minor version of its format, from 1 to 7."""
    end: int
    """The offset after its last byte."""
    blocks: tuple[_Block, ...] = ()
    """Its blocks, except for the empty ones and the one that ends the frame."""

    def for_streaming(self) -> bytes:
        """Return a frame that gives the same result in libzstd's streaming decoder as this one does in a node.

        cramjam only has the streaming decoder, whereas a node decompresses in one go, and ignores the window size and
        the checksum. With a small window, the streaming decoder overwrites output that a later block may copy from, and
        returns the wrong bytes. It also stops at an empty block, and doesn't support repeated bytes.
        """
        parts = [STREAMING_HEADERS[self.version]]
        for kind, size, data in self.blocks:
            if kind == _BlockType.REPEATED_BYTE:
                parts += _block_header(_BlockType.RAW, size), data * size
            else:
                parts += _block_header(kind, size), data
        return b"".join([*parts, _block_header(_BlockType.END, 0)])


def legacy_frame_at(data: bytes, start: int) -> LegacyFrame | None:
    """Return the legacy frame at offset ``start``, or None if there isn't one. Raises ValueError if it is invalid."""
    version = _VERSIONS.get(data[start : start + _MAGIC_SIZE])
    if version is None:
        return None
    pos = _skip_header(data, start + _MAGIC_SIZE, version)
    blocks: list[_Block] = []
    min_output = 0
    while True:
        header = int.from_bytes(_take(data, pos, _BLOCK_HEADER_SIZE), "big")
        pos += _BLOCK_HEADER_SIZE
        kind, size = _BlockType(header >> 22), header & 0x7FFFF
        if kind == _BlockType.REPEATED_BYTE and version < 7:
            raise ValueError("a legacy zstd frame has a type of block that its version doesn't support")
        is_last = kind == _BlockType.END or (size == 0 and version < 7)
        if is_last:
            return LegacyFrame(version, pos, tuple(blocks))

        if kind != _BlockType.COMPRESSED:
            min_output += size
        elif size == 0:
            raise ValueError("a legacy zstd frame has an empty compressed block")
        if min_output > MAX_BLOCK_OUTPUT:
            raise ValueError(f"a legacy zstd frame holds more than {MAX_BLOCK_OUTPUT:,} bytes")
        content = _take(data, pos, 1 if kind == _BlockType.REPEATED_BYTE else size)
        pos += len(content)
        if size:
            blocks.append(_Block(kind, size, content))


def _skip_header(data: bytes, pos: int, version: int) -> int:
    """Check the part of a frame header at ``pos``, after the magic number. Return the offset of the first block."""
    if version <= 3:  # these have nothing but the magic number
        return pos
    (descriptor,) = _take(data, pos, 1)
    pos += 1
    if descriptor & _RESERVED_DESCRIPTOR_BITS[version]:
        raise ValueError("a legacy zstd frame has reserved bits set in its header")
    if version <= 5:
        return pos
    if version == 6:
        return pos + (0, 1, 2, 8)[descriptor >> 6]  # the content size

    is_single_segment = bool(descriptor & 0x20)
    window_code = _take(data, pos, 0 if is_single_segment else 1)
    pos += len(window_code)
    dictionary_id = _take(data, pos, (0, 1, 2, 4)[descriptor & 3])
    pos += len(dictionary_id)
    content_size = _take(data, pos, (1 if is_single_segment else 0, 2, 4, 8)[descriptor >> 6])
    if any(dictionary_id):
        raise ValueError("a legacy zstd frame needs a dictionary")
    window = int.from_bytes(content_size[:4], "little") if is_single_segment else _window_size(window_code[0])
    if window > _MAX_WINDOW:
        raise ValueError("a legacy zstd frame has a window that is too large")
    return pos + len(content_size)


def _window_size(code: int) -> int:
    exponent, eighths = divmod(code, 8)
    base = 1024 << exponent
    return base + base // 8 * eighths


def _block_header(kind: _BlockType, size: int) -> bytes:
    return (kind << 22 | size).to_bytes(_BLOCK_HEADER_SIZE, "big")


def _take(data: bytes, pos: int, size: int) -> bytes:
    if pos + size > len(data):
        raise ValueError("a legacy zstd frame is truncated")
    return data[pos : pos + size]
