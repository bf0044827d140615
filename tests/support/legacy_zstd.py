# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds frames in the formats of zstd 0.1 to 0.7, which nodes read but never write."""

import struct

LEGACY_HEADERS = {
    1: b"\xfd\x2f\xb5\x1e",
    2: b"\x22\xb5\x2f\xfd",
    3: b"\x23\xb5\x2f\xfd",
    4: b"\x24\xb5\x2f\xfd\0",
    5: b"\x25\xb5\x2f\xfd\0",
    6: b"\x26\xb5\x2f\xfd\0",
    7: b"\x27\xb5\x2f\xfd\0\0",
}
"""The shortest frame header of each minor version, with the smallest window."""

END_BLOCK = b"\xc0\0\0"
"""The block that ends a frame."""


def raw_block(data: bytes) -> bytes:
    """Return a block that has ``data`` without any compression."""
    return struct.pack(">BH", 0x40, len(data)) + data


def legacy_frame(data: bytes) -> bytes:
    """Return up to 255 bytes as a zstd 0.7 frame that states its size."""
    return b"\x27\xb5\x2f\xfd" + struct.pack("BB", 0x20, len(data)) + raw_block(data) + END_BLOCK


def frame_of_version(version: int, data: bytes) -> bytes:
    """Return ``data`` as a frame of zstd 0.``version`` with one raw block."""
    return LEGACY_HEADERS[version] + raw_block(data) + END_BLOCK
