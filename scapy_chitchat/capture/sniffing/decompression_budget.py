# SPDX-License-Identifier: GPL-2.0-or-later
"""Limits the work that decompression adds to a live capture, per sender and overall.

A 65 KB datagram can decompress to 180 MB, and a 50-byte one can hold 7,000 operations. A few of those per second would
keep us from reading anything else. But real messages can grow a hundredfold too, so we can't go by the ratio alone.

Work in proportion to a message's own size is free, so a flood can't crowd out ordinary messages. Any other message is
paid for from three token buckets: one for the sending socket, one for its host, and one shared by all senders. So is
the extra output that very long names cause (see records/growth.py).
"""

from collections.abc import Iterable, Iterator

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.datagrams import Datagram
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.records.codec import OPERATIONS, least_size
from scapy_chitchat.records.outlines import count_items, excess_growth
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.encoding.stream import unpacked_size
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, ProtocolVersion

RATES = (15_000, 30_000, 60_000)
"""The work per second that a socket, a host and all senders may cause. The unit is an item of a digest or delta."""
BURST_SECONDS = 5
"""How many seconds' worth of unused work a bucket can save up."""
BYTES_PER_ITEM = 512
"""Decompressed bytes that cost as much as one item."""

FREE_GROWTH = 32
"""To be free, a message may decompress to at most this multiple of its size, plus one block."""
FREE_ITEMS = 10_000
"""To be free, a message may have at most one item per byte, and never more than this."""
SMALLEST_ITEM = min(least_size(record, version) for record in OPERATIONS for version in ProtocolVersion)
"""Bytes of the smallest operation."""
_MAX_BUCKETS = 4096
"""Beyond this many buckets, we forget all but the shared one, so that spoofed senders can't use up our memory."""


def without_oversized(datagrams: Iterable[Datagram], counters: Counters) -> Iterator[Datagram]:
    """Yield the datagrams, but skip and count the messages for which the budget has no room."""
    budget = _Budget()
    for datagram in datagrams:
        unpacked = unpacked_size(datagram.data)
        is_affordable = _is_free(datagram.data, unpacked) or budget.try_charge(datagram, unpacked)
        # Measuring the growth may mean decoding the message, so that has to be paid for first.
        if is_affordable and (excess := excess_growth(datagram.data, unpacked)):
            is_affordable = budget.try_charge(datagram, excess)
        if is_affordable:
            yield datagram
        else:
            counters.oversized += 1
            counters.oversized_from = join_address(datagram.source, datagram.source_port)


def _is_free(data: bytes, unpacked: int) -> bool:
    """Return True if the work for a message is in proportion to its size. ``unpacked``: its decompressed size."""
    size = len(data)
    free_items = min(size, FREE_ITEMS)
    is_small = unpacked <= MAX_BLOCK_OUTPUT + FREE_GROWTH * size
    if is_small and unpacked <= SMALLEST_ITEM * free_items:  # there is no room for too many items, so don't count
        return True
    if type_of(data) is None:  # it won't be decoded
        return True
    return is_small and count_items(data, free_items) is not None


class _Budget:
    def __init__(self) -> None:
        self._buckets: dict[object, tuple[float, float]] = {}
        """(work left, time of the last update in seconds) by (address, port), by address, and under None for all."""

    def try_charge(self, datagram: Datagram, unpacked: int) -> bool:
        """Return True if the buckets can pay for a message. Counting its items is charged even if they can't."""
        if len(self._buckets) > _MAX_BUCKETS:
            self._buckets = {None: self._buckets[None]}
        now = datagram.nanoseconds / 10**9
        keys = ((datagram.source, datagram.source_port), datagram.source, None)
        available = {}
        for key, rate in zip(keys, RATES, strict=True):
            capacity = rate * BURST_SECONDS
            work, since = self._buckets.get(key, (capacity, now))
            refill = max(now - since, 0) * rate
            available[key] = min(work + refill, capacity)

        byte_cost = unpacked // BYTES_PER_ITEM
        max_items = int(min(available.values())) - byte_cost
        if max_items <= 0:
            return False
        items = count_items(datagram.data, max_items)  # None if there are more
        cost = byte_cost + (max_items if items is None else items)
        for key, work in available.items():
            self._buckets[key] = (work - cost, now)
        return items is not None
