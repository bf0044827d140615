# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads and writes the packets of digests and deltas quickly, with the functions of items.py. layers.py names these.

Lists and items for which there is no such function are read and written field by field.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from typing import Any

from scapy.packet import Packet

from scapy_chitchat.net.addresses import address_bytes, address_text
from scapy_chitchat.wire import items
from scapy_chitchat.wire.fields import utf8_text
from scapy_chitchat.wire.packet import blank
from scapy_chitchat.wire.protocol import DeletionStatus

ListReader = Callable[..., "tuple[list[Packet], int]"]
"""A function that returns the items of a list as packets, and the offset after them. Raises StuckError for an odd item.

Its arguments: the layers of the items, the bytes, the offset of the list, the number of its items or None for all, the
most items to read, and whether to accept values that a node refuses.
"""

_ADDRESSES = items.BoundedCache(lambda raw: (address_text(raw[:-2]), raw[-2] | raw[-1] << 8))
"""The IP address and port, by their bytes on the wire."""


def read_entries(
    layers: tuple[Any, ...], data: bytes, pos: int, count: int | None, most: int, leniently: bool
) -> tuple[list[Packet], int]:
    """Return the entries of a digest as packets, and the offset after them.

    ``layers``: the layer of the entries, in a tuple. ``count``: the number of entries; None: all in ``data``.
    ``leniently``: whether to accept a node_id that is not UTF-8. Raises StuckError if there are more than ``most``
    entries, or for an entry that no node writes.
    """
    text = utf8_text if leniently else bytes.decode
    return items.read_digest(data, pos, count, _entry_maker(*layers), _ADDRESSES, text, most)


def read_operations(
    layers: tuple[Any, ...], data: bytes, pos: int, count: int | None, most: int, leniently: bool
) -> tuple[list[Packet], int]:
    """Return the operations of a delta as packets, and the offset after them.

    ``layers``: those of Node, KeyValue and SetMaxVersion operations. ``count`` is ignored: all in ``data`` are read.
    ``leniently``: whether to accept text that is not UTF-8, and unknown statuses. Raises StuckError if there are more
    than ``most`` operations, or for an operation that no node writes.
    """
    text, statuses = (utf8_text, range(256)) if leniently else (bytes.decode, range(len(DeletionStatus)))
    return items.read_delta(data, pos, _operation_makers(*layers), _ADDRESSES, statuses, text=text, most=most)


@cache
def _entry_maker(layer: Any) -> Callable[..., Packet]:
    return lambda node_id, generation_id, address, heartbeat, last_gc_version, max_version: blank(
        layer,
        {
            "node_id": node_id, "generation_id": generation_id, "ip": address[0], "port": address[1],
            "heartbeat": heartbeat, "last_gc_version": last_gc_version, "max_version": max_version,
        },
    )  # fmt: skip


@cache
def _operation_makers(node: Any, key_value: Any, max_version: Any) -> Any:
    return (
        lambda node_id, generation_id, address, last_gc_version, from_version_excluded: blank(
            node,
            {
                "node_id": node_id, "generation_id": generation_id, "ip": address[0], "port": address[1],
                "last_gc_version": last_gc_version, "from_version_excluded": from_version_excluded,
            },
        ),
        lambda key, value, version, status, _node_id, _generation_id: blank(
            key_value, {"key": key, "value": value, "version": version, "status": status}
        ),
        lambda highest, _node_id, _generation_id: blank(max_version, {"max_version": highest}),
    )  # fmt: skip


# --- writing ---

# Their parameters are the values that an item has if nobody set a length, a tag or an IP version.


def pack_entry(
    node_id: str, generation_id: int, ip: str, port: int, heartbeat: int, last_gc_version: int, max_version: int
) -> bytes:
    """Return the bytes of a NodeDigest."""
    identity = items.identity_bytes(_encoded(node_id), generation_id, address_bytes(ip), port)
    return identity + items.three_u64_bytes(heartbeat, last_gc_version, max_version)


def pack_node(
    node_id: str, generation_id: int, ip: str, port: int, last_gc_version: int, from_version_excluded: int
) -> bytes:
    """Return the bytes of a NodeOp."""
    identity = items.identity_bytes(_encoded(node_id), generation_id, address_bytes(ip), port)
    return b"\0" + identity + items.two_u64_bytes(last_gc_version, from_version_excluded)


def pack_key_value(key: str, value: str, version: int, status: int) -> bytes:
    """Return the bytes of a KeyValueOp."""
    return items.key_value_bytes(_encoded(key), _encoded(value), version, status)


def _encoded(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")
