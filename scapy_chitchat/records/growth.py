# SPDX-License-Identifier: GPL-2.0-or-later
"""Estimates a message's *growth*: the bytes that we add to its strings when we print or export it.

A node ID is sent once per section, but we repeat it for every operation, and tables repeat the cluster ID in every row.
So a 100-byte datagram with a long name and many operations could turn into gigabytes. That is why the stream limit and
the live budget apply to the growth too.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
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
"""The growth per *special* byte: a control character, or any byte of a non-ASCII character. JSON needs six
bytes for a control character."""
_WIDE_GROWTH = 3
"""The growth per character of a *wide* string. A single emoji makes Python use four bytes for each of them."""
_PRINTABLE_ASCII = bytes(range(0x20, 0x7F))
_FREE_SPECIAL_BYTES = 1 << 20
_OPERATION_SIZE = 100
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
    size = len(name) + _SPECIAL_GROWTH * _special_bytes(name) + _WIDE_GROWTH * _wide_length(name)
    return max(0, size - LONGEST_USUAL_NAME)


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
    wide_length = sum(map(_wide_length, _strings((*digest, *delta))))
    total += _WIDE_GROWTH * max(0, wide_length - _FREE_SPECIAL_BYTES)
    special_bytes = sum(map(_special_bytes, _strings((*digest, *delta))))
    return total + _SPECIAL_GROWTH * max(0, special_bytes - _FREE_SPECIAL_BYTES)


def outgrows(values: Mapping[str, Any], limit: int) -> bool:
    """Return whether a message with these fields grows by more than the stream limit allows."""
    return growth(values) > max(limit, HARMLESS_GROWTH)


def delta_size(delta: Sequence[object]) -> int:
    """Estimate the bytes that it takes to keep a delta and print it."""
    return sum(map(len, _strings(delta))) + _OPERATION_SIZE * len(delta) + growth({"delta": delta})


def _strings(items: Iterable[object]) -> Iterator[str]:
    for item in items:
        if isinstance(item, KeyValueOp):
            yield item.key
            yield item.value
        elif isinstance(item, (NodeDigest, NodeOp)):
            yield item.node_id


def _special_bytes(text: str) -> int:
    return len(text.encode().translate(None, _PRINTABLE_ASCII))


def _wide_length(text: str) -> int:
    is_wide = not text.isascii() and len(text.encode("utf-16-le")) > 2 * len(text)
    return len(text) if is_wide else 0
