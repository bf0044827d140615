# SPDX-License-Identifier: GPL-2.0-or-later
"""The frames of zstd 0.1 to 0.7. Nodes never write them, but their libzstd reads all seven formats (its lib/legacy).

This module only finds out how a frame is laid out. That is enough to recognize many frames that a node drops, and to
tell whether the optional cramjam package can be trusted with the others. stream.py does the decompressing.

A frame is a header and a series of blocks. Each block starts with three big-endian bytes, whose top two bits are its
type and whose low 19 bits are its size.
"""

from __future__ import annotations

import re
from enum import IntEnum
from typing import NamedTuple

_VERSIONS = {b"\xfd\x2f\xb5\x1e": 1} | {b"%c\xb5\x2f\xfd" % (0x20 + version): version for version in range(2, 8)}
"""The minor version for each magic number. Only zstd 0.1 wrote its magic number big-endian."""

MAGIC = re.compile(b"|".join(map(re.escape, _VERSIONS)))
"""Matches the start of a frame in any of the legacy formats."""

_MAGIC_SIZE = 4
_BLOCK_HEADER_SIZE = 3
_FIRST_STREAMABLE_VERSION = 4
_RESERVED_DESCRIPTOR_BITS = {4: 0xF0, 5: 0xF0, 6: 0x20, 7: 0x08}


class _BlockType(IntEnum):
    COMPRESSED = 0
    RAW = 1
    REPEATED_BYTE = 2
    END = 3


class LegacyFrame(NamedTuple):
    """What we know about a frame without decompressing it."""

    version: int
    """The minor version of its format, from 1 to 7."""
    end: int
    """The offset after its last byte."""
    is_streamable: bool
    """Whether libzstd's streaming decoder, which cramjam uses, gives the same bytes as a node if it succeeds."""


def legacy_frame_at(data: bytes, start: int) -> LegacyFrame | None:
    """Return the legacy frame at offset ``start``, or None if there isn't one. Raises ValueError if it is invalid."""
    version = _VERSIONS.get(data[start : start + _MAGIC_SIZE])
    if version is None:
        return None
    is_streamable = version >= _FIRST_STREAMABLE_VERSION
    descriptor = _number(data, start + _MAGIC_SIZE, 1)
    if descriptor & _RESERVED_DESCRIPTOR_BITS.get(version, 0):
        raise ValueError("a legacy zstd frame has reserved bits set in its header")
    pos = first_block = start + _header_size(version, descriptor)
    while True:
        header = _number(data, pos, _BLOCK_HEADER_SIZE)
        kind = header >> 22
        if kind == _BlockType.REPEATED_BYTE and version < 7:
            raise ValueError("a legacy zstd frame has a type of block that its version doesn't support")
        size = 1 if kind == _BlockType.REPEATED_BYTE else header & 0x7FFFF
        is_last = kind == _BlockType.END or (size == 0 and version < 7)
        if is_last:
            return LegacyFrame(version, pos + _BLOCK_HEADER_SIZE, is_streamable)

        # The streaming decoder takes an empty block for the end of the frame. It also reuses its output buffer for each
        # block, and so may have overwritten the earlier output that a compressed block copies from.
        may_copy_earlier_block = kind == _BlockType.COMPRESSED and pos > first_block
        if size == 0 or may_copy_earlier_block:
            is_streamable = False
        pos += _BLOCK_HEADER_SIZE + size


def _header_size(version: int, descriptor: int) -> int:
    """Return the size of a frame header, including the magic number. ``descriptor``: the byte after that number."""
    if version <= 3:  # these have no descriptor
        return _MAGIC_SIZE
    fixed = _MAGIC_SIZE + 1
    if version <= 5:
        return fixed
    if version == 6:
        return fixed + (0, 1, 2, 8)[descriptor >> 6]  # the content size
    is_single_segment = bool(descriptor & 0x20)
    window = 0 if is_single_segment else 1
    dictionary_id = (0, 1, 2, 4)[descriptor & 3]
    content_size = (1 if is_single_segment else 0, 2, 4, 8)[descriptor >> 6]
    return fixed + window + dictionary_id + content_size


def _number(data: bytes, pos: int, size: int) -> int:
    if pos + size > len(data):
        raise ValueError("a legacy zstd frame is truncated")
    return int.from_bytes(data[pos : pos + size], "big")
