# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts how fast the changes of one cluster spread, and which keys and observers were last.

The engine stops waiting for a node as soon as any peer considers it dead. So a version that has *spread* may have
reached only one side of a partition, and the page must not say that it reached all nodes.
"""

from bisect import bisect_left
from collections import Counter
from dataclasses import dataclass

from msgspec import UNSET

from scapy_chitchat.cluster import Event
from scapy_chitchat.report.bins import count_bounded

EDGES = (0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0, 10.0, 20.0, 60.0)
"""The upper bounds, in seconds, of the bars in the histogram. One more bar counts everything slower."""

_MAX_KEYS = 2000
_MAX_OBSERVERS = 2000
_MAX_VERSIONS = 64
"""How many recent versions of each generation we remember the key for, while waiting for them to propagate."""
_MAX_RECENT = 5000
"""How many recent versions we remember the last node for. It has to cover the versions that the report follows."""


@dataclass(slots=True)
class KeyTimes:
    """How many versions of one key have spread, and the seconds that this took: the total and the longest."""

    count: int = 0
    total: float = 0.0
    longest: float = 0.0


class ChangeTimes:
    """Counts how long the changes of one cluster took to spread, in total and by key."""

    def __init__(self) -> None:
        self.counts = [0] * (len(EDGES) + 1)
        """The number of versions for each bar, by the time that they took."""
        self.longest = 0.0
        self.keys: dict[tuple[str | None, str], KeyTimes] = {}
        """By node_id and key."""
        self.last: Counter[str] = Counter()
        """By observer: how often it was the last one to get a version."""
        self.last_of: dict[tuple[str | None, int | None, int], str] = {}
        """The last node that the engine waited for, by the node_id, generation_id and number of a recent version."""
        self._keys_by_version: dict[tuple[str | None, int | None], dict[int, str]] = {}
        """The keys of recent versions, by node_id and generation_id."""

    def changed(self, event: Event) -> None:
        """Remember the key of a "changed" or "deleted" event, because the "propagated" event has only the version."""
        if isinstance(event.version, int) and isinstance(event.key, str):
            keys = self._keys_by_version.setdefault((event.node_id, event.generation_id), {})
            keys[event.version] = event.key
            if len(keys) > _MAX_VERSIONS:
                del keys[next(iter(keys))]

    def propagated(self, event: Event) -> None:
        """Count a "propagated" event: a version has spread."""
        if event.seconds is UNSET or event.version is UNSET:
            return
        seconds = float(event.seconds)
        self.counts[bisect_left(EDGES, seconds)] += 1
        self.longest = max(self.longest, seconds)
        key = self._keys_by_version.get((event.node_id, event.generation_id), {}).get(event.version)
        if key is not None and ((event.node_id, key) in self.keys or len(self.keys) < _MAX_KEYS):
            times = self.keys.setdefault((event.node_id, key), KeyTimes())
            times.count += 1
            times.total += seconds
            times.longest = max(times.longest, seconds)
        if isinstance(event.last, str):
            count_bounded(self.last, event.last, _MAX_OBSERVERS)
            self.last_of[event.node_id, event.generation_id, event.version] = event.last
            if len(self.last_of) > _MAX_RECENT:
                del self.last_of[next(iter(self.last_of))]
