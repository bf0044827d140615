# SPDX-License-Identifier: GPL-2.0-or-later
# Generated from wire/layers.py by `python -m tools.regenerate`. Do not edit: change the layers, or tools/codec.
"""Reads and writes the items of digests and deltas as packets, quickly, if they are as a node sends them."""

from collections.abc import Callable
from itertools import repeat
from struct import Struct
from typing import Any

from scapy_chitchat.wire import protocol as enums
from scapy_chitchat.wire.encoding.codec_helpers import (
    IPS_AND_PORTS,
    PARSE_ERRORS,
    SOCKET_SIZES,
    StuckError,
    socket_bytes,
    unpackers,
)
from scapy_chitchat.wire.fields import utf8_text
from scapy_chitchat.wire.items.shortcuts import blank

CHECKSUM = 0xA9F7C4C9
"""The checksum of the layers from which this module was generated."""

_read_H = Struct("<H").unpack_from
_read_xH = Struct("<xH").unpack_from
_read_xQ = Struct("<xQ").unpack_from
_read_sH = unpackers("H")
_read_sQB = unpackers("QB")
_read_sQQ = unpackers("QQ")
_read_sQQQ = unpackers("QQQ")
_write_BH = Struct("<BH").pack
_write_BQ = Struct("<BQ").pack
_write_H = Struct("<H").pack
_write_Q = Struct("<Q").pack
_write_QB = Struct("<QB").pack
_write_QQ = Struct("<QQ").pack
_write_QQQ = Struct("<QQQ").pack
_DeletionStatus_known = {each.value: each.value for each in enums.DeletionStatus}


def read_digest(
    data: bytes, pos: int, count: int | None, protocol: int, most: int, layers: Any, leniently: bool
) -> tuple[list[Any], int]:
    """Return ``count`` items of a digest (None: all in ``data``), and the offset after them.

    Raises StuckError at an item that no node writes, or if there are more than ``most``.
    """
    items: list[Any] = []
    at, end = pos, len(data)
    text = utf8_text if leniently else bytes.decode
    try:
        for _ in repeat(None, most if count is None else min(count, most)):
            at = pos
            if pos >= end:
                break
            (node_id_len,) = _read_H(data, pos)
            pos += 2
            node_id, generation_id, ip_version = _read_sQB[node_id_len](data, pos)
            pos += node_id_len + 9
            size = SOCKET_SIZES[ip_version]
            gossip_advertise_addr, heartbeat, last_gc_version, max_version = _read_sQQQ[size](data, pos)
            pos += size + 24
            ip, port = IPS_AND_PORTS[gossip_advertise_addr]
            items.append(
                blank(
                    layers[0],
                    {
                        "node_id": text(node_id),
                        "generation_id": generation_id,
                        "ip": ip,
                        "port": port,
                        "heartbeat": heartbeat,
                        "last_gc_version": last_gc_version,
                        "max_version": max_version,
                    },
                )
            )
        at = pos
        if len(items) != count if count is not None else pos < end:
            raise ValueError
    except PARSE_ERRORS:
        raise StuckError(items, at) from None
    return items, pos


def read_delta(
    data: bytes, pos: int, count: int | None, protocol: int, most: int, layers: Any, leniently: bool
) -> tuple[list[Any], int]:
    """Return ``count`` items of a delta (None: all in ``data``), and the offset after them.

    Raises StuckError at an item that no node writes, or if there are more than ``most``.
    """
    items: list[Any] = []
    at, end = pos, len(data)
    text = utf8_text if leniently else bytes.decode
    try:
        for _ in repeat(None, most if count is None else min(count, most)):
            at = pos
            if pos >= end:
                break
            tag = data[pos]
            if tag == 1:  # KeyValueOp
                (key_len,) = _read_xH(data, pos)
                pos += 3
                key, value_len = _read_sH[key_len](data, pos)
                pos += key_len + 2
                value, version, status = _read_sQB[value_len](data, pos)
                pos += value_len + 9
                items.append(
                    blank(
                        layers[1],
                        {
                            "key": text(key),
                            "value": text(value),
                            "version": version,
                            "status": status if leniently else _DeletionStatus_known[status],
                        },
                    )
                )
            elif tag == 2:  # SetMaxVersionOp
                (max_version,) = _read_xQ(data, pos)
                pos += 9
                items.append(blank(layers[2], {"max_version": max_version}))
            elif tag == 0:  # NodeOp
                (node_id_len,) = _read_xH(data, pos)
                pos += 3
                node_id, generation_id, ip_version = _read_sQB[node_id_len](data, pos)
                pos += node_id_len + 9
                size = SOCKET_SIZES[ip_version]
                gossip_advertise_addr, last_gc_version, from_version_excluded = _read_sQQ[size](data, pos)
                pos += size + 16
                ip, port = IPS_AND_PORTS[gossip_advertise_addr]
                items.append(
                    blank(
                        layers[0],
                        {
                            "node_id": text(node_id),
                            "generation_id": generation_id,
                            "ip": ip,
                            "port": port,
                            "last_gc_version": last_gc_version,
                            "from_version_excluded": from_version_excluded,
                        },
                    )
                )
            else:
                raise ValueError
        at = pos
        if len(items) != count if count is not None else pos < end:
            raise ValueError
    except PARSE_ERRORS:
        raise StuckError(items, at) from None
    return items, pos


def write_node_digest(
    item: Any,
    *,
    node_id: Any,
    generation_id: Any,
    ip: Any,
    port: Any,
    heartbeat: Any,
    last_gc_version: Any,
    max_version: Any,
) -> bytes:
    """Return the bytes of a NodeDigest."""
    raw_node_id = node_id.encode("utf-8", "surrogateescape")
    return b"".join(
        (
            _write_H(len(raw_node_id)),
            raw_node_id,
            _write_Q(generation_id),
            socket_bytes(ip, port),
            _write_QQQ(heartbeat, last_gc_version, max_version),
        )
    )


def write_node_op(
    item: Any, *, node_id: Any, generation_id: Any, ip: Any, port: Any, last_gc_version: Any, from_version_excluded: Any
) -> bytes:
    """Return the bytes of a NodeOp."""
    raw_node_id = node_id.encode("utf-8", "surrogateescape")
    return b"".join(
        (
            _write_BH(0, len(raw_node_id)),
            raw_node_id,
            _write_Q(generation_id),
            socket_bytes(ip, port),
            _write_QQ(last_gc_version, from_version_excluded),
        )
    )


def write_key_value_op(item: Any, *, key: Any, value: Any, version: Any, status: Any) -> bytes:
    """Return the bytes of a KeyValueOp."""
    raw_key = key.encode("utf-8", "surrogateescape")
    raw_value = value.encode("utf-8", "surrogateescape")
    return b"".join(
        (_write_BH(1, len(raw_key)), raw_key, _write_H(len(raw_value)), raw_value, _write_QB(version, status))
    )


def write_set_max_version_op(item: Any, *, max_version: Any) -> bytes:
    """Return the bytes of a SetMaxVersionOp."""
    return _write_BQ(2, max_version)


READERS: dict[str, Callable[..., tuple[list[Any], int]]] = {"digest": read_digest, "delta": read_delta}
"""The reader of each list. It also gets the layers of the items, and whether to accept values that nodes refuse."""

WRITERS: dict[str, Callable[..., bytes]] = {
    "NodeDigest": write_node_digest,
    "NodeOp": write_node_op,
    "KeyValueOp": write_key_value_op,
    "SetMaxVersionOp": write_set_max_version_op,
}
"""The writer of each item. It gets the packet and the values that it has if no length, tag or IP version is set."""
