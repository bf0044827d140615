# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers for the generated readers and writers of both packets and records. None of them needs Scapy."""

import struct
from collections.abc import Callable
from functools import lru_cache
from typing import Any

from scapy_chitchat.net.addresses import ADDRESS_SIZES, address_bytes, address_text
from scapy_chitchat.wire.encoding.stream import decompress_block
from scapy_chitchat.wire.protocol import BlockType

PARSE_ERRORS = (struct.error, ValueError, LookupError)
"""The errors that readers raise for bytes that no node would write."""

_U16 = struct.Struct("<H")


class StuckError(ValueError):
    """A fast reader gave up at the item or block at offset ``pos``. ``items`` is what it had read until then."""

    def __init__(self, items: list[Any], pos: int) -> None:
        super().__init__(pos)
        self.items = items
        self.pos = pos


class BoundedCache(dict[Any, Any]):
    """Caches the results of ``make`` by its argument, and starts over once it has ``most`` of them."""

    def __init__(self, make: Callable[[Any], Any], most: int = 65536) -> None:
        self.make = make
        self.most = most

    def __missing__(self, key: Any) -> Any:
        if len(self) >= self.most:
            self.clear()
        value = self[key] = self.make(key)
        return value


def unpackers(form: str) -> BoundedCache:
    """Return a cache of functions that unpack a string and the fields after it. Its key is the length of the string.

    ``form``: the format of these fields for ``struct``, such as ``QB``.
    """
    return BoundedCache(lambda length: struct.Struct(f"<{length}s{form}").unpack_from, most=4096)


SOCKET_SIZES = {version: size + _U16.size for version, size in ADDRESS_SIZES.items()}
"""The size of an IP address plus its port, for each IP version."""

IPS_AND_PORTS = BoundedCache(lambda raw: (address_text(raw[:-2]), _U16.unpack(raw[-2:])[0]))
"""Maps the bytes of an IP address and its port to ``(ip, port)``."""


@lru_cache(maxsize=65536, typed=True)
def socket_bytes(ip: str, port: int) -> bytes:
    """Return the bytes of an IP address with its version before it, and its port after it."""
    raw = address_bytes(ip)
    return (b"\4" if len(raw) == 4 else b"\6") + raw + _U16.pack(port)


def read_blocks(data: bytes, pos: int, limit: int) -> tuple[bytes, int]:
    """Return the decompressed data of the blocks at offset ``pos``, and the offset after the last block.

    Raises StuckError for an invalid block, and as soon as the data has more than ``limit`` bytes.
    """
    if data[pos : pos + 1] == b"\0":  # in a quiet cluster most streams are empty
        return b"", pos + 1
    parts: list[bytes] = []
    last_compressed = last_decompressed = b""
    end = len(data)
    try:
        while kind := data[pos]:
            start = pos + 3  # after the type and the length
            stop = start + _U16.unpack_from(data, pos + 1)[0]
            if stop > end:
                raise ValueError
            part = data[start:stop]
            if kind == BlockType.Compressed:
                if part != last_compressed:  # hostile messages repeat one block thousands of times
                    last_decompressed = decompress_block(part)
                    last_compressed = part
                part = last_decompressed
            elif kind != BlockType.Uncompressed:
                raise ValueError
            limit -= len(part)
            if limit < 0:
                raise ValueError
            parts.append(part)
            pos = stop
    except PARSE_ERRORS:
        raise StuckError(parts, pos) from None
    return b"".join(parts), pos + 1
