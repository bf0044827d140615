# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps statistics in bounded memory, however long the capture is and however many names it contains."""

from collections import Counter
from collections.abc import Callable

MAX_BINS = 240
"""The maximum number of bins in a series, and therefore of points on a curve."""

FIRST_WIDTH = 1_000_000_000
"""The initial bin width in nanoseconds, which is the default gossip interval."""


def count_bounded[Item](counter: Counter[Item], item: Item, limit: int) -> None:
    """Add 1 to the count of an item. New items are ignored once the counter has ``limit`` items."""
    if item in counter or len(counter) < limit:
        counter[item] += 1


class Bins[Bin]:
    """A time series in bins of equal width. When there are too many, neighbours are merged into bins twice as wide."""

    def __init__(self, start: int, new: Callable[[], Bin], merged: Callable[[Bin, Bin], Bin]) -> None:
        """Begin at a time in nanoseconds since 1970. ``new()`` makes a bin, ``merged(earlier, later)`` joins two."""
        self.start = start
        self.width = FIRST_WIDTH
        self._bins: dict[int, Bin] = {}
        self._new = new
        self._merged = merged

    def at(self, time: int) -> Bin:
        """Return the bin for a time in nanoseconds since 1970. Times before the start belong to the first bin."""
        since = max(0, time - self.start)
        while since // self.width >= MAX_BINS:
            self._double_width()
        number = since // self.width
        if number not in self._bins:
            self._bins[number] = self._new()
        return self._bins[number]

    def add_all(self, other: Bins[Bin]) -> None:
        """Merge the bins of another series with the same start into this one."""
        while self.width < other.width:
            self._double_width()
        for number, added in other._bins.items():
            since = number * other.width
            own = self.at(self.start + since)
            self._bins[since // self.width] = self._merged(own, added)

    def end_at(self, time: int) -> None:
        """Keep exactly the bins that are complete by this time, even empty ones. Nothing may be added afterwards."""
        self.at(time)
        complete = (time - self.start) // self.width
        self._bins = {number: self._bins.get(number) or self._new() for number in range(complete)}

    def _double_width(self) -> None:
        self.width *= 2
        narrow_bins = sorted(self._bins.items())
        self._bins = {}
        for number, narrow in narrow_bins:
            earlier = self._bins.get(number // 2)
            self._bins[number // 2] = narrow if earlier is None else self._merged(earlier, narrow)

    def __len__(self) -> int:
        return max(self._bins, default=-1) + 1

    def starts(self) -> list[int]:
        """Return when each bin begins, in nanoseconds since 1970, up to the last one in which something happened."""
        return [self.start + number * self.width for number in range(len(self))]

    def all(self) -> list[Bin | None]:
        """Return the bins in order of time, with None for each bin in which nothing happened."""
        return [self._bins.get(number) for number in range(len(self))]
