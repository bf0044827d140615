# SPDX-License-Identifier: GPL-2.0-or-later
"""Remembers roughly when something happened, in bounded memory."""

from collections import Counter

_MAX_SECONDS = 20_000


class TimeCounts:
    """Counts occurrences by the second. Times are in nanoseconds."""

    def __init__(self) -> None:
        self._counts: Counter[int] = Counter()
        self._forgotten = 0
        self._forgotten_until = 0
        self.slack = 0
        """How far off the recorded times may be."""

    def add(self, time: int) -> None:
        """Count an occurrence."""
        self._counts[time - time % 10**9] += 1
        if len(self._counts) > _MAX_SECONDS:
            oldest = next(iter(self._counts))
            self._forgotten += self._counts.pop(oldest)
            self._forgotten_until = max(self._forgotten_until, oldest)

    def between(self, since: float, until: float) -> int:
        """Return how many occurrences may have been in a period."""
        after = since - self.slack - 10**9  # the recorded times are rounded down to the second
        until += self.slack
        forgotten = self._forgotten if after < self._forgotten_until else 0
        return forgotten + sum(count for time, count in self._counts.items() if after < time <= until)
