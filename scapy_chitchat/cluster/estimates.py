# SPDX-License-Identifier: GPL-2.0-or-later
"""Estimate the settings of the nodes from their traffic.

Most settings are medians of what was observed. The failure detector's ``initial_interval`` follows from the peers that
a node chooses: in each round it gossips with three of the nodes that it considers alive. A node that knows at most
three other addresses gossips with all of them. If it leaves one out, it has considered that node dead since the end of
the round before. Together with the known intervals, this gives bounds for the setting.
"""

from __future__ import annotations

from collections import deque
from statistics import median
from typing import TYPE_CHECKING

import msgspec

from scapy_chitchat.cluster.liveness import DetectorSettings, initial_interval_above
from scapy_chitchat.cluster.units import MILLISECOND, SECOND
from scapy_chitchat.records.identity import ChitchatId

if TYPE_CHECKING:
    from scapy_chitchat.cluster.observer import Observer
    from scapy_chitchat.cluster.tracker import Tracker

_SAMPLES = 1000
"""The number of last observations from which an estimate is calculated."""
_SLACK = 2 * MILLISECOND
"""The error of observed times, because timers have milliseconds."""


class Samples:
    """Observations of one setting of the nodes, each with a lower and an upper bound. Their median is the estimate."""

    def __init__(self) -> None:
        self._low: deque[int] = deque(maxlen=_SAMPLES)
        self._high: deque[int] = deque(maxlen=_SAMPLES)
        self.count = 0
        self.guess = 0
        """The estimate in nanoseconds; 0 if there is no observation."""

    def add(self, low: int, high: int) -> None:
        """Add an observation: the setting is between ``low`` and ``high`` nanoseconds."""
        self._low.append(low - _SLACK)
        self._high.append(high + _SLACK)
        self.count += 1
        if self.count < 32 or self.count % 64 == 0:
            self.guess = roundest(int(median(self._low)), int(median(self._high)))


_ALL_CHOSEN = 3
"""The number of living nodes with which a node gossips in a round (GOSSIP_COUNT of the crate)."""

_STEPS = tuple(unit * SECOND // 1000 for unit in (10000, 5000, 2000, 1000, 500, 200, 100, 50, 20, 10, 5, 2, 1))


class InitialInterval:
    """An estimate of the failure detector's ``initial_interval``, from the peers with which nodes gossip."""

    def __init__(self) -> None:
        self.samples: deque[tuple[int, int]] = deque(maxlen=1000)
        """The bounds from each verdict: with the lower value, the subject would have been dead a round earlier."""
        self._bounds: dict[tuple[int, int], tuple[int, int]] = {}

    def learn_from_round(
        self, observer: Observer, ids: list[ChitchatId], detector_settings: DetectorSettings, interval: int
    ) -> bool:
        """Learn ``initial_interval`` from the peers of an observer's last round. Return whether they showed anything.

        ``ids`` has the ChitchatId of each generation.
        """
        if not observer.started_in_capture:
            return False
        addresses = {ids[each].gossip_advertise_addr for each in observer.replicas if each != observer.generation}
        if len(addresses) > _ALL_CHOSEN:
            return False
        has_learned = False
        now = observer.round_end
        for subject, window in observer.windows.items():
            if not window.alive or not window.count:
                continue
            pair = observer.generation, subject
            low, high = self._bounds.get(pair, (0, 0))
            if ids[subject].gossip_advertise_addr in observer.round_peers:
                self._bounds[pair] = (high, initial_interval_above(window, now, detector_settings))
            elif now - window.last > 3 * interval and high > 0:
                del self._bounds[pair]
                window.die(now)
                self.samples.append((max(0, low), high))
                has_learned = True
        return has_learned

    def forget(self, generations: set[int]) -> None:
        """Forget the generations that are gone from the cluster. The estimated ``initial_interval`` stays."""
        self._bounds = {pair: bounds for pair, bounds in self._bounds.items() if generations.isdisjoint(pair)}

    @property
    def guess(self) -> int | None:
        """The roundest ``initial_interval`` in nanoseconds that fits all verdicts; None if the capture shows none."""
        if not self.samples:
            return None
        high = min(high for _, high in self.samples)
        low = max((low for low, _ in self.samples if low < high), default=0)
        return roundest(low, high)


def roundest(low: int, high: int) -> int:
    """Return the roundest time in (low, high] in nanoseconds, such as a whole second; the middle if there is none."""
    for step in _STEPS:
        value = (low // step + 1) * step
        if value <= high:
            return value
    return (low + high) // 2


class Estimate(msgspec.Struct, frozen=True, gc=False):
    """An estimated setting in seconds, and the number of observations from which it is calculated."""

    seconds: float
    samples: int


class Estimates(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The estimated settings of one cluster, and how well the engine explains its messages."""

    cluster_id: str | None
    gossip_interval: Estimate | None
    """The median time between rounds."""
    tombstone_grace: Estimate | None
    """The ``marked_for_deletion_grace_period``: the time from a deletion to the round in which it was collected."""
    dead_grace: Estimate | None
    """The ``dead_node_grace_period``: twice the time from the verdict to the first digest without the node."""
    initial_interval: Estimate | None
    """The ``initial_interval`` of the failure detector, which only a cluster of at most four nodes shows."""
    predicted: float | None
    """The share of the digest entries about others that were predicted correctly."""
    entries: int
    """The number of these entries."""
    not_captured: int
    """The number of messages that nodes read, but that were not captured."""
    not_read: int
    """The number of messages that their receivers never read."""
    doubled: int
    """The number of copies, which were skipped."""
    unassigned: int
    """The number of messages whose cluster is unknown."""


def estimate(tracker: Tracker, doubled: int, unassigned: int) -> Estimates:
    """Return the ``Estimates`` of a cluster. ``doubled`` counts copies, ``unassigned`` messages of unknown clusters."""
    initial = tracker.initial
    return Estimates(
        cluster_id=tracker.cluster_id,
        gossip_interval=_estimate(tracker.intervals.guess, tracker.intervals.count),
        tombstone_grace=_estimate(tracker.tombstone_graces.guess, tracker.tombstone_graces.count),
        dead_grace=_estimate(tracker.dead_graces.guess, tracker.dead_graces.count),
        initial_interval=_estimate(initial.guess or 0, len(initial.samples)),
        predicted=tracker.predicted,
        entries=sum(observer.entries for observer in tracker.observers.values()),
        not_captured=tracker.not_captured,
        not_read=tracker.not_read,
        doubled=doubled,
        unassigned=unassigned,
    )


def _estimate(value: int, samples: int) -> Estimate | None:
    return Estimate(value / SECOND, samples) if samples else None
