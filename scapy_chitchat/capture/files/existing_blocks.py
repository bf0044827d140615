# SPDX-License-Identifier: GPL-2.0-or-later
"""Looks at an existing output file just closely enough to tell what writing to it would destroy."""

import mmap
import os
from collections.abc import Iterator
from contextlib import suppress
from typing import BinaryIO, Literal

from scapy_chitchat.capture.files.recognition import PCAP_MAGICS

_SECTION = 0x0A0D0D0A  # the same in both byte orders
_HEADER_KINDS = (_SECTION, 1, 5)  # section, interface and statistics blocks
_BYTE_ORDERS: dict[bytes, Literal["little", "big"]] = {
    b"\x1a\x2b\x3c\x4d\x00\x01": "big",
    b"\x4d\x3c\x2b\x1a\x01\x00": "little",
}
"""The magic number of a section header, followed by the major version 1."""
_MIN_BLOCK_SIZE = 12
_PACKET = 6
_MIN_PACKET_SIZE = 32
_PCAP_HEADER_SIZE = 24


def whole_blocks(file: BinaryIO, start: int = 0) -> Iterator[tuple[int, int]]:
    """Yield the kind and the end offset of each pcapng block, from ``start`` up to the first torn block."""
    order: Literal["little", "big"] = "little"
    end = file.seek(start)
    while len(head := file.read(_MIN_BLOCK_SIZE)) == _MIN_BLOCK_SIZE:
        kind = int.from_bytes(head[:4], order)
        if kind == _SECTION:
            byte_order = _BYTE_ORDERS.get(head[8:] + file.read(2))
            if byte_order is None:  # no reader would get past this header
                return
            order = byte_order
        size = int.from_bytes(head[4:8], order)
        if size < _MIN_BLOCK_SIZE or size % 4:
            return
        end += size
        file.seek(end - 4)
        if file.read(4) != head[4:8]:  # a block has its size at both ends
            return
        yield kind, end


def has_packet_after(file: BinaryIO, offset: int) -> bool:
    """Return True if a whole packet block begins anywhere from ``offset`` on. The file must not be empty."""
    orders: tuple[Literal["little", "big"], ...] = ("little", "big")
    with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as data:
        for order in orders:
            kind = _PACKET.to_bytes(4, order)
            start = data.find(kind, offset)
            while start >= 0:
                size_field = data[start + 4 : start + 8]
                size = int.from_bytes(size_field, order)
                if size >= _MIN_PACKET_SIZE and data[start + size - 4 : start + size] == size_field:
                    return True
                start = data.find(kind, start + 1)
    return False


def counts_as_empty(path: str) -> bool:
    """Return True if a regular file is empty, or is a capture with nothing but headers. An unreadable one isn't."""
    size = os.path.getsize(path)
    if not size:  # a mounted bucket can't read a file that is being created
        return True
    header_size = 0
    with suppress(OSError), open(path, "rb") as file:
        if file.read(4) in PCAP_MAGICS:
            return size == _PCAP_HEADER_SIZE
        for kind, end in whole_blocks(file):
            if kind not in _HEADER_KINDS:
                break
            header_size = end
    return header_size == size
