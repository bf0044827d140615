# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads and writes the bytes of digests, deltas and blocks as a node sends them.

The caller's functions make the items: they get the values in the order of the wire. Anything that no node would write
raises StuckError, which has the items before it. From there, the caller reads field by field and says what is wrong.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Mapping, Sequence
from itertools import repeat
from typing import Any

from scapy_chitchat.wire.protocol import MOST_ITEMS, BlockType, DeltaOpTag
from scapy_chitchat.wire.stream import decompress_block

ODD = (struct.error, ValueError, LookupError)
"""The errors that readers raise for bytes that no node would write."""

u16 = struct.Struct("<H").unpack_from
u64 = struct.Struct("<Q").unpack_from


class StuckError(ValueError):
    """The error for an item or block that no node would write. ``pos``: its offset. ``items``: what was read before."""

    def __init__(self, items: list[Any], pos: int) -> None:
        super().__init__(pos)
        self.items = items
        self.pos = pos


class BoundedCache(dict[Any, Any]):
    """The results of the function ``make`` by its argument. The cache is emptied when it has ``most`` results."""

    def __init__(self, make: Callable[[Any], Any], most: int = 65536) -> None:
        self.make = make
        self.most = most

    def __missing__(self, key: Any) -> Any:
        if len(self) >= self.most:
            self.clear()
        value = self[key] = self.make(key)
        return value


def _unpackers(form: str) -> BoundedCache:
    """Return a cache of functions that unpack a string and the fields after it. Its key is the length of the string.

    ``form``: the format of these fields for ``struct``, such as ``QB``.
    """
    return BoundedCache(lambda length: struct.Struct(f"<{length}s{form}").unpack_from, most=4096)


# of an identity: node_id, generation_id, IP version, and the bytes of address and port
_ENTRY, _ENTRY_6 = _unpackers("QB6sQQQ"), _unpackers("QB18sQQQ")
_NODE, _NODE_6 = _unpackers("QB6sQQ"), _unpackers("QB18sQQ")
_KEY, _VALUE = _unpackers("H"), _unpackers("QB")


def read_text(data: bytes, pos: int) -> tuple[str, int]:
    """Return the string whose length is at offset ``pos``, and the offset after it. It must be complete."""
    end = pos + 2 + u16(data, pos)[0]
    if end > len(data):
        raise ValueError
    return data[pos + 2 : end].decode(), end


def read_digest(
    data: bytes,
    pos: int,
    count: int | None,
    entry: Callable[..., Any],
    addresses: Mapping[bytes, Any],
    text: Callable[[bytes], str] = bytes.decode,
    most: int = MOST_ITEMS,
) -> tuple[list[Any], int]:
    """Return the ``count`` entries of the digest at offset ``pos`` (None: all in ``data``), and the offset after them.

    ``entry``: makes an entry of node_id, generation_id, address, heartbeat, last_gc_version and max_version.
    ``addresses``: the addresses for ``entry``, by the bytes of IP address and port. ``text``: decodes a node_id. Raises
    StuckError for an entry that no node writes, or if there are more than ``most`` entries.
    """
    items: list[Any] = []
    at, end = pos, len(data)
    try:
        for _ in repeat(None, most if count is None else min(count, most)):
            at = pos
            if pos >= end:
                break
            (size,) = u16(data, pos)
            values = _ENTRY[size](data, pos + 2)
            if values[2] == 4:
                pos += 41 + size
            elif values[2] == 6:
                values = _ENTRY_6[size](data, pos + 2)
                pos += 53 + size
            else:
                raise ValueError
            node_id, generation_id, _, address, heartbeat, last_gc_version, max_version = values
            items.append(
                entry(text(node_id), generation_id, addresses[address], heartbeat, last_gc_version, max_version)
            )
        at = pos
        if len(items) != count if count is not None else pos < end:
            raise ValueError
    except ODD:
        raise StuckError(items, at) from None
    return items, pos


def read_delta(
    data: bytes,
    pos: int,
    makers: tuple[Callable[..., Any], Callable[..., Any], Callable[..., Any]],
    addresses: Mapping[bytes, Any],
    statuses: Mapping[int, Any] | Sequence[Any],
    text: Callable[[bytes], str] = bytes.decode,
    most: int = MOST_ITEMS,
) -> tuple[list[Any], int]:
    """Return the operations of a delta from offset ``pos`` on, and the offset after the last one.

    ``makers``: make a Node, a KeyValue and a SetMaxVersion of their values. The last two also get the node_id and
    generation_id of their section. ``addresses``: the addresses for a Node, by the bytes of IP address and port.
    ``statuses``: the statuses for a KeyValue, by their numbers. ``text``: decodes node_ids, keys and values. Raises
    StuckError for an operation that no node writes, or if there are more than ``most`` operations.
    """
    make_node, make_key_value, make_max_version = makers
    node_id = generation_id = None
    items: list[Any] = []
    at, end = pos, len(data)
    try:
        for _ in repeat(None, most):
            at = pos
            if pos >= end:
                break
            tag = data[pos]
            if tag == 1:
                (size,) = u16(data, pos + 1)
                key, length = _KEY[size](data, pos + 3)
                pos += 5 + size
                value, version, status = _VALUE[length](data, pos)
                pos += 9 + length
                items.append(make_key_value(text(key), text(value), version, statuses[status], node_id, generation_id))
            elif tag == 0:
                (size,) = u16(data, pos + 1)
                raw, generation, ip_version, address, last_gc_version, start = _NODE[size](data, pos + 3)
                if ip_version == 4:
                    pos += 34 + size
                elif ip_version == 6:
                    raw, generation, ip_version, address, last_gc_version, start = _NODE_6[size](data, pos + 3)
                    pos += 46 + size
                else:
                    raise ValueError
                name = text(raw)
                items.append(make_node(name, generation, addresses[address], last_gc_version, start))
                node_id, generation_id = name, generation
            elif tag == 2:
                (max_version,) = u64(data, pos + 1)
                pos += 9
                items.append(make_max_version(max_version, node_id, generation_id))
            else:
                raise ValueError
        at = pos
        if pos < end:
            raise ValueError
    except ODD:
        raise StuckError(items, at) from None
    return items, pos


def head_end(data: bytes, pos: int) -> int:
    """Return the offset after the node identity at ``pos``. The address at its end is not read and may be missing.

    Raises IndexError if the IP version before the address is missing, and ValueError if it is neither 4 nor 6.
    """
    pos += 11 + (data[pos] | data[pos + 1] << 8)
    version = data[pos - 1]
    if version == 4:
        return pos + 6
    if version == 6:
        return pos + 18
    raise ValueError


def cut_delta(data: bytes) -> list[bytes]:
    """Return the bytes of each section of a delta, without a check of the values in them.

    Raises ValueError or IndexError if the end of a section cannot be found.
    """
    pieces: list[bytes] = []
    pos = start = 0
    end = len(data)
    if data and data[0] != DeltaOpTag.Node:
        raise ValueError
    for _ in repeat(None, MOST_ITEMS):
        if pos >= end:
            break
        tag = data[pos]
        if tag == 1:
            pos += 3 + (data[pos + 1] | data[pos + 2] << 8)
            pos += 11 + (data[pos] | data[pos + 1] << 8)
        elif tag == 0:
            if pos > start:
                pieces.append(data[start:pos])
                start = pos
            pos = head_end(data, pos + 1) + 16
        elif tag == 2:
            pos += 9
        else:
            raise ValueError
    if pos != end:
        raise ValueError
    if pos > start:
        pieces.append(data[start:pos])
    return pieces


def read_blocks(data: bytes, pos: int, limit: int) -> tuple[bytes, int]:
    """Return the decompressed data of the blocks at offset ``pos``, and the offset after the last block.

    Raises StuckError for a block that a node refuses, and as soon as the data has more than ``limit`` bytes.
    """
    if data[pos : pos + 1] == b"\0":  # in a quiet cluster most streams are empty
        return b"", pos + 1
    parts: list[bytes] = []
    packed = unpacked = b""
    end = len(data)
    try:
        while kind := data[pos]:
            start = pos + 3
            stop = start + u16(data, pos + 1)[0]
            if stop > end:
                raise ValueError
            part = data[start:stop]
            if kind == BlockType.Compressed:
                if part != packed:  # hostile messages repeat one block thousands of times
                    packed, unpacked = part, decompress_block(part)
                part = unpacked
            elif kind != BlockType.Uncompressed:
                raise ValueError
            limit -= len(part)
            if limit < 0:
                raise ValueError
            parts.append(part)
            pos = stop
    except ODD:
        raise StuckError(parts, pos) from None
    return b"".join(parts), pos + 1


# --- writing ---

# Each function returns the bytes of its arguments, and raises struct.error for a number that does not fit.
u16_bytes, two_u64_bytes, three_u64_bytes = (struct.Struct(form).pack for form in ("<H", "<QQ", "<QQQ"))
_IDENTITY_END, _IDENTITY_6_END = struct.Struct("<QB4sH").pack, struct.Struct("<QB16sH").pack
_KEY_START, _KEY_VALUE_END, _MAX_VERSION = (struct.Struct(form).pack for form in ("<BH", "<QB", "<BQ"))


def identity_bytes(node_id: bytes, generation_id: int, ip: bytes, port: int) -> bytes:
    """Return the bytes of a node's identity. Digest entries and, after their tag, Node operations begin with them."""
    end = _IDENTITY_END(generation_id, 4, ip, port) if len(ip) == 4 else _IDENTITY_6_END(generation_id, 6, ip, port)
    return u16_bytes(len(node_id)) + node_id + end


def key_value_bytes(key: bytes, value: bytes, version: int, status: int) -> bytes:
    """Return the bytes of a KeyValue operation."""
    return _KEY_START(1, len(key)) + key + u16_bytes(len(value)) + value + _KEY_VALUE_END(version, status)


def max_version_bytes(max_version: int) -> bytes:
    """Return the bytes of a SetMaxVersion operation."""
    return _MAX_VERSION(2, max_version)
