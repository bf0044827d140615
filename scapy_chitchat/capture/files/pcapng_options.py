# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the options at the end of a pcapng block, and converts them to little-endian so they can be written again.

Each option has a 16-bit code, a 16-bit length, and a value that is padded to a multiple of four bytes. What a code
means depends on the type of the block.
"""

from __future__ import annotations

import struct
from collections.abc import Container, Iterator

TIME_RESOLUTION = 9
"""The code of if_tsresol, the unit of an interface's timestamps."""
TIME_OFFSET = 14
"""The code of if_tsoffset, the seconds to add to an interface's timestamps."""
NUMERIC_PACKET_OPTIONS = frozenset({2, 4, 5, 6})
"""The packet options whose value is a single number: flags, drop count, packet ID and queue."""
NUMERIC_INTERFACE_OPTIONS = frozenset({8, 10})
"""The interface options whose value is a single number: speed and time zone."""
_END = 0
_PROCESS_OF_PACKET = 8
"""The packet option with a process ID and a thread ID, 32 bits each."""
_CUSTOM = frozenset({2988, 2989, 19372, 19373})
"""Custom options: only the first four bytes of their value are a number in the byte order of the section."""


def padded(size: int) -> int:
    """Round a size up to a multiple of four bytes."""
    return (size + 3) // 4 * 4


def little_endian_options(data: bytes, order: str, numbers: Container[int] = (), without: Container[int] = ()) -> bytes:
    """Re-encode options as little-endian, without the end marker. ``order``: their byte order, ``<`` or ``>``.

    ``numbers``: the codes of the options whose value is a number. ``without``: the codes to leave out.
    """
    out = b""
    for code, value in read_options(data, order):
        if code in without:
            continue
        if order == ">":
            if code in numbers:
                value = value[::-1]
            elif code in _CUSTOM:
                value = value[:4][::-1] + value[4:]
            elif code == _PROCESS_OF_PACKET and numbers is NUMERIC_PACKET_OPTIONS:
                value = value[:4][::-1] + value[4:][::-1]
        out += struct.pack("<HH", code, len(value)) + value + bytes(-len(value) % 4)
    return out


def read_options(data: bytes, order: str) -> Iterator[tuple[int, bytes]]:
    """Yield the code and the value of each option of a block. ``order``: the byte order, ``<`` or ``>``."""
    at = 0
    while at + 4 <= len(data):
        code, size = struct.unpack_from(order + "HH", data, at)
        if code == _END:
            return
        yield code, data[at + 4 : at + 4 + size]
        at += 4 + (size + 3) // 4 * 4
