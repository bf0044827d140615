# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts the link-layer headers that are in the capturing host's byte order.

Other programs take the byte order of such a header from the file around it. We only write little-endian files, so we
convert the header when we write a frame that came from a big-endian one.
"""

import struct
from collections.abc import Callable

_NFLOG_HEADER_SIZE = 4
_PFLOG_IDS = struct.Struct(">4I")
"""The user and process that own the socket, and those that added the firewall rule."""
_PFLOG_IDS_AT = 44


def _swap_nflog(frame: bytes) -> bytes:
    """Convert the length and the type of each attribute. Their values are in network byte order on every host."""
    swapped = bytearray(frame)
    at = _NFLOG_HEADER_SIZE
    while at + 4 <= len(frame):
        size, kind = struct.unpack_from(">HH", frame, at)
        struct.pack_into("<HH", swapped, at, size, kind)
        if size < 4:
            break
        at += size + -size % 4
    return bytes(swapped)


def _swap_pflog(frame: bytes) -> bytes:
    """Convert the user and process IDs, unless the header is too short to have them. It starts with its length."""
    end = _PFLOG_IDS_AT + _PFLOG_IDS.size
    if len(frame) < end or frame[0] < end:
        return frame
    return frame[:_PFLOG_IDS_AT] + struct.pack("<4I", *_PFLOG_IDS.unpack_from(frame, _PFLOG_IDS_AT)) + frame[end:]


TO_LITTLE_ENDIAN: dict[int, Callable[[bytes], bytes]] = {117: _swap_pflog, 239: _swap_nflog}
"""For each link type with such a header, a function that converts a frame from a big-endian file."""
