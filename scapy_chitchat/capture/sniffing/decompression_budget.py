# SPDX-License-Identifier: GPL-2.0-or-later
"""Limits the work that decompression adds to a live capture, per sender and overall.

A 65 KB datagram can decompress to 180 MB, and a 50-byte one can hold 7,000 operations. A few of those per second would
keep us from reading anything else. But real messages can grow a hundredfold too, so we can't go by the ratio alone.

Work in proportion to a message's own size is free, so a flood can't crowd out ordinary messages. Any other message is
paid for from three token buckets: one for the sending socket, one for its host, and one shared by all senders.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.datagrams import Datagram
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.records.codec import OPERATIONS, least_size
from scapy_chitchat.records.outlines import count_items
from scapy_chitchat.wire.headers import type_of
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, ProtocolVersion
from scapy_chitchat.wire.stream import unpacked_size

RATES = (15_000, 30_000, 60_000)
"""The work per second that a socket, a host and all senders may cause. The unit is an item of a digest or delta."""
BURST_SECONDS = 5
"""How many seconds' worth of unused work a bucket can save up."""
BYTES_PER_ITEM = 512
"""Decompressed bytes that cost as much as one item."""

FREE_GROWTH, FREE_ITEMS = 32, 10_000
"""A message is free up to this multiple of its size plus one block, with one item for each byte up to this number."""
SMALLEST_ITEM = min(least_size(record, version) for record in OPERATIONS for version in ProtocolVersion)
"""Bytes of the smallest operation."""
_MAX_BUCKETS = 4096


def without_oversized(datagrams: Iterable[Datagram], counters: Counters) -> Iterator[Datagram]:
    """Yield the datagrams, but skip and count the messages for which the budget has no room."""
    budget = _Budget()
    for datagram in datagrams:
        data = datagram.data
        unpacked, free_items = unpacked_size(data), min(len(data), FREE_ITEMS)
        is_small = unpacked <= MAX_BLOCK_OUTPUT + FREE_GROWTH * len(data)
        if (
            (is_small and unpacked <= SMALLEST_ITEM * free_items)
            or type_of(data) is None
            or (is_small and count_items(data, free_items) is not None)
            or budget.try_charge(datagram, unpacked)
        ):
            yield datagram
        else:
            counters.oversized += 1
            counters.oversized_from = join_address(datagram.source, datagram.source_port)


class _Budget:
    def __init__(self) -> None:
        self._buckets: dict[object, tuple[float, float]] = {}
        """(work left, time of the last update in seconds) by (address, port), by address, and under None for all."""

    def try_charge(self, datagram: Datagram, unpacked: int) -> bool:
        """Return True if a message may be read. The work to find that out is charged, too."""
        if len(self._buckets) > _MAX_BUCKETS:
            self._buckets = {None: self._buckets[None]}
        now, left = datagram.nanoseconds / 10**9, {}
        for key, rate in zip(((datagram.source, datagram.source_port), datagram.source, None), RATES, strict=True):
            work, since = self._buckets.get(key, (rate * BURST_SECONDS, now))
            left[key] = min(work + max(now - since, 0) * rate, rate * BURST_SECONDS)
        byte_cost = unpacked // BYTES_PER_ITEM
        max_items = int(min(left.values())) - byte_cost
        if max_items <= 0:
            return False
        items = count_items(datagram.data, max_items)
        cost = byte_cost + (max_items if items is None else items)
        self._buckets.update((key, (work - cost, now)) for key, work in left.items())
        return items is not None
