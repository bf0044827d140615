# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides when a request has waited long enough for us to record its outcome."""

from collections import deque
from collections.abc import Iterator
from math import inf

from scapy_chitchat.cluster.traffic.inbox import Delivered
from scapy_chitchat.cluster.traffic.requests import Pair
from scapy_chitchat.util.units import SECOND

_TIMEOUT_ROUNDS = 3
"""How many gossip rounds we wait. Fewer would mistake late answers for lost ones, and more would delay the events."""
_MIN_TIMEOUT = SECOND
"""The timeout while the gossip interval is unknown, or when it is very short."""
_MAX_REQUESTS = 100_000
"""Limits memory use: beyond this many requests, the oldest are dropped without an outcome."""


class RequestTimeouts:
    """A queue of the recent requests in all clusters, including those that have already been answered."""

    def __init__(self) -> None:
        self._queue: deque[tuple[int, Delivered, Pair]] = deque(maxlen=_MAX_REQUESTS)
        """(due time, request, pair), in the order in which the requests were sent."""
        self.next_due: float = inf
        """When the oldest request is due."""

    def add(self, request: Delivered, pair: Pair, interval: int) -> None:
        """Start the timeout for a Syn or SynAck."""
        timeout = _TIMEOUT_ROUNDS * interval
        if timeout < _MIN_TIMEOUT:  # faster than max()
            timeout = _MIN_TIMEOUT
        self._queue.append((request.time + timeout, request, pair))
        self.next_due = self._queue[0][0]

    def requests(self) -> list[Delivered]:
        """Return the requests in the queue."""
        return [request for _, request, _ in self._queue]

    def pop_due(self, now: int) -> Iterator[tuple[Delivered, Pair]]:
        """Remove and yield each request that is due, answered or not, with its pair."""
        while self._queue and self.next_due < now:
            _, request, pair = self._queue.popleft()
            self.next_due = self._queue[0][0] if self._queue else inf
            if not request.answered_at:
                pair.request_timed_out(request)
            yield request, pair
