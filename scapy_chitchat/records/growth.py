# SPDX-License-Identifier: GPL-2.0-or-later
"""Estimates a message's *growth*: the bytes that we add to its strings when we print or export it.

A node ID is sent once per section, but we repeat it for every operation, and tables repeat the cluster ID in every row.
So a 100-byte datagram with a long name and many operations could turn into gigabytes. That is why the stream limit and
the live budget apply to the growth too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from operator import attrgetter
from typing import Any

from scapy_chitchat.records.classes import KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.records.parts import Stream
from scapy_chitchat.wire.protocol import MAX_ITEMS

LONGEST_USUAL_NAME = 255
"""This many bytes of a name may be repeated for free. No host or pod has a longer name, so real ones never count."""
HARMLESS_GROWTH = 1 << 20
"""Any message may grow by this much, however low the limit is."""
HARMLESS_SIZE = 2400
"""A message that decompresses to this size stays within HARMLESS_GROWTH, even if half of it is one unprintable name."""
_SPECIAL_GROWTH = 5
"""The growth per *special* byte: a control character, or any byte of a string that isn't all ASCII. JSON needs six
bytes for a control character, and a single emoji makes Python use four bytes for every character of the string."""
_PRINTABLE_ASCII = bytes(range(0x20, 0x7F))
_FREE_SPECIAL_BYTES = 1 << 20
_ITEM_GROWTH = 1 << 10
"""The growth per item beyond MAX_ITEMS, so that a SynAck's two lists can't cost twice as much as one."""


def full_size(data: bytes, streams: Iterable[Stream]) -> int:
    """Return the size of a datagram together with its decompressed streams."""
    size = len(data)
    for _, decompressed, _, _ in streams:
        size += len(decompressed)
    return size


def repeat_cost(name: str | None) -> int:
    """Return the growth from printing a node ID or cluster ID once more."""
    if not name:
        return 0
    return max(0, len(name) + _SPECIAL_GROWTH * _special_bytes(name) - LONGEST_USUAL_NAME)


def may_grow(size: int, names: Iterable[str | None]) -> bool:
    """Quickly rule out any growth, given a message's ``full_size`` and the names that we repeat."""
    return size > _FREE_SPECIAL_BYTES or any(map(repeat_cost, names))


def growth(values: Mapping[str, Any]) -> int:
    """Return the growth of a message with these fields."""
    digest, delta = values.get("digest", ()), values.get("delta", ())
    total = repeat_cost(values.get("cluster_id")) * len(digest)
    for node_id, count in Counter(map(attrgetter("node_id"), delta)).items():
        total += repeat_cost(node_id) * (count - 1)
    total += _ITEM_GROWTH * max(0, len(digest) + len(delta) - MAX_ITEMS)
    special_bytes = sum(map(_special_bytes, _strings((*digest, *delta))))
    return total + _SPECIAL_GROWTH * max(0, special_bytes - _FREE_SPECIAL_BYTES)


def outgrows(values: Mapping[str, Any], limit: int) -> bool:
    """Return whether a message with these fields grows by more than the stream limit allows."""
    return growth(values) > max(limit, HARMLESS_GROWTH)


def _strings(items: Iterable[object]) -> Iterator[str]:
    for item in items:
        if isinstance(item, KeyValueOp):
            yield item.key
            yield item.value
        elif isinstance(item, (NodeDigest, NodeOp)):
            yield item.node_id


def _special_bytes(text: str) -> int:
    encoded = text.encode()
    return len(encoded.translate(None, _PRINTABLE_ASCII) if text.isascii() else encoded)
