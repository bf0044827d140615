# SPDX-License-Identifier: GPL-2.0-or-later
"""Keep messages out of a live capture that would take too long to read.

A datagram of 65 KB can hold 180 MB after decompression, and one of 50 bytes 7,000 operations. Some of them every second
would keep all others from being read.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.datagrams import Datagram
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.records.addresses import SOCKET_ADDRESSES
from scapy_chitchat.records.classes import NodeDigest
from scapy_chitchat.records.codec import OPERATIONS, STATUSES, read_message
from scapy_chitchat.wire.headers import type_of
from scapy_chitchat.wire.items import ODD, StuckError, read_delta, read_digest
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, STREAM_LIMIT
from scapy_chitchat.wire.stream import unpacked_size

GROWTH = 32
"""How many times its own size a message may hold. In captures of nodes, 26 is the most."""
SMALL = MAX_BLOCK_OUTPUT
"""Bytes that a message may hold beyond that: a single value that repeats one character can be so long."""
LIVE_ITEMS = 10_000
"""Items that a list may have. A datagram of nodes has room for about 3,000 keys with random names."""
SMALLEST_ITEM = 9
"""Bytes of a SetMaxVersion operation."""


def without_oversized(datagrams: Iterable[Datagram], counters: Counters) -> Iterator[Datagram]:
    """Yield the datagrams, but skip and count messages that hold far more data or items than real nodes send."""
    for datagram in datagrams:
        if _is_oversized(datagram.data):
            counters.oversized += 1
            counters.oversized_from = join_address(datagram.source, datagram.source_port)
        else:
            yield datagram


def _is_oversized(data: bytes) -> bool:
    if type_of(data) is None:
        return False
    size, most = len(data), min(len(data), LIVE_ITEMS)  # nodes need at least two bytes for each item
    unpacked = unpacked_size(data)
    return unpacked > SMALL + GROWTH * size or (unpacked > SMALLEST_ITEM * most and _has_more_items(data, most))


def _has_more_items(data: bytes, most: int) -> bool:
    """Return True if a digest or delta in the message has more than ``most`` items."""
    digest = partial(read_digest, entry=NodeDigest, addresses=SOCKET_ADDRESSES, most=most)
    delta = partial(read_delta, pos=0, makers=OPERATIONS, addresses=SOCKET_ADDRESSES, statuses=STATUSES, most=most)
    try:
        read_message(data, STREAM_LIMIT, digest, delta)
    except StuckError as stuck:
        return len(stuck.items) == most
    except ODD:
        pass
    return False
