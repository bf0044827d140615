# SPDX-License-Identifier: GPL-2.0-or-later
"""Calculates whether an observer considers a subject alive, the same way that chitchat's failure detector does.

The detector measures the intervals between increases of the subject's heartbeat. *phi* is the time since the last
increase, divided by the mean interval, and the subject is dead once phi exceeds a threshold. To get started, the mean
includes five made-up intervals of ``initial_interval``, which we call the *prior*.

For example, with the default ``initial_interval`` of 5 s and 15 real intervals of 1 s, the mean is (25 + 15) / 20 = 2
s. With the default threshold of 8, the subject is declared dead after 16 s of silence.

A subject needs one real interval to be alive. That takes three heartbeats, because the first doesn't count as an
increase. When it dies, its intervals are discarded, but the time of its last heartbeat is kept. All of this follows
chitchat's failure_detector.rs, and was compared with running nodes.
"""

from array import array
from operator import sub
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.traffic.digests import LONG
from scapy_chitchat.util.units import MICROSECOND, SECOND

_MAX_MICROSECONDS = 2**32 - 1
"""The longest interval that fits in a window's four-byte slots, in microseconds. It is over an hour."""
_SLOT_BYTES = array("I").itemsize
PRIOR_WEIGHT = 5
"""How many intervals of ``initial_interval`` chitchat includes in the mean."""


class DetectorSettings(NamedTuple):
    """The settings of the failure detector, in nanoseconds."""

    initial: int
    """The ``initial_interval``."""
    threshold: float
    """The phi above which a subject is dead."""
    window: int
    """How many intervals a window holds."""
    longest: int
    """The ``max_interval``. Longer intervals aren't recorded."""

    @classmethod
    def of(cls, settings: Settings) -> DetectorSettings:
        """Return the failure detector's part of the engine's settings, in nanoseconds instead of seconds."""
        initial = 5.0 if settings.initial_interval is None else settings.initial_interval
        return cls(round(initial * SECOND), settings.threshold, settings.window, round(settings.max_interval * SECOND))


class Window(msgspec.Struct, gc=False):
    """The intervals between the heartbeats of one subject, as one observer has recorded them."""

    incomplete_since: int = 0
    """When we first saw the subject, if the observer may have intervals from before the capture. Otherwise 0."""
    last: int = 0
    """When the heartbeat last increased, or 0 if it never has."""
    count: int = 0
    """The number of intervals."""
    total: int = 0
    """The sum of the intervals in nanoseconds."""
    kept: bytearray | None = None
    """The intervals in microseconds, used as a ring buffer once it is full. A large cluster has millions of them, so
    they take only four bytes each. This isn't an ``array``, because the garbage collector would keep visiting those."""
    oldest: int = 0
    """The index of the oldest interval, once the ring buffer is full."""
    alive: bool | None = None
    """Whether the observer last considered the subject alive, or None if that is unknown."""
    judged_dead: int = 0
    """When the subject was declared dead, or 0 if it isn't dead."""

    def report(self, now: int, settings: DetectorSettings) -> None:
        """Record that the subject's heartbeat increased at ``now``."""
        interval = now - self.last
        if self.last and interval <= settings.longest:
            microseconds = min(max(0, interval) // MICROSECOND, _MAX_MICROSECONDS)
            self._keep(array("I", [microseconds]), settings.window)
        self.last = now

    def report_all(self, times: list[int], settings: DetectorSettings) -> None:
        """Do the same as calling ``report`` for each of these times, but in one step if possible."""
        capacity = settings.window
        previous_times = [self.last, *times]
        intervals = [interval // MICROSECOND for interval in map(sub, times, previous_times, strict=False)]
        first_slot = self.oldest if self.count == capacity else self.count
        has_room = first_slot + len(times) <= capacity
        if self.last and self.kept and has_room:
            limit = min(settings.longest // MICROSECOND, _MAX_MICROSECONDS)
            are_all_in_range = min(intervals) >= 0 and max(intervals) < limit
            if are_all_in_range:
                self._keep(array("I", intervals), capacity)
                self.last = times[-1]
                return
        for now in times:
            self.report(now, settings)

    def _keep(self, intervals: array[int], capacity: int) -> None:
        """Add ``intervals``, in microseconds. In a full window, they overwrite the oldest ones.

        The caller must make sure that they don't run past the end of the buffer.
        """
        if self.kept is None:
            self.kept = bytearray()
        if self.count < capacity:
            self.kept += intervals
            self.count += len(intervals)
        else:
            end = self.oldest + len(intervals)
            self.total -= _sum(self.kept, self.oldest, end) * MICROSECOND
            self.kept[self.oldest * _SLOT_BYTES : end * _SLOT_BYTES] = intervals
            self.oldest = end % capacity
        self.total += sum(intervals) * MICROSECOND

    def phi(self, now: int, settings: DetectorSettings) -> float | None:
        """Return the time since the last heartbeat divided by the mean interval, or None if there are no intervals."""
        count = self.count
        if not count:
            return None
        total_with_prior = self.total + PRIOR_WEIGHT * settings.initial
        return (now - self.last) * (count + PRIOR_WEIGHT) / total_with_prior if total_with_prior else None

    def verdict(self, now: int, settings: DetectorSettings) -> bool | None:
        """Return whether the observer considers the subject alive, or None if we can't tell.

        The observer may have many intervals from before the capture, which would drown out the prior. In that case, we
        only call the subject alive if it is alive both with and without the prior.
        """
        count = self.count
        if not count:
            waited = now - (self.last or self.incomplete_since)
            may_have_earlier_intervals = self.incomplete_since and waited <= settings.threshold * settings.longest
            return None if may_have_earlier_intervals else False

        # Both tests compare phi with the threshold, rearranged to avoid the division.
        elapsed = now - self.last
        total_with_prior = self.total + PRIOR_WEIGHT * settings.initial
        is_alive = elapsed * (count + PRIOR_WEIGHT) <= settings.threshold * total_with_prior
        if is_alive and self.incomplete_since:
            is_dead_without_prior = elapsed * count > settings.threshold * self.total
            if is_dead_without_prior:
                return None
        return is_alive

    def patience(self, settings: DetectorSettings, more: int) -> int:
        """Return how long after a heartbeat the subject certainly stays alive, so that there is no need to judge it.

        The result remains valid for the next ``more`` heartbeats, however quickly they arrive. It is -1 if nothing is
        certain, in which case the subject has to be judged in every round.
        """
        if not self.alive:
            return -1
        if more and settings.window <= more:
            return -1  # the whole window could be replaced
        # Assume the worst case: the new intervals are all 0, and push the oldest ones out of the window.
        total = self.total
        count = self.count + more
        if count > settings.window and self.kept:
            end = self.oldest + more
            wrapped_end = max(0, end - settings.window)
            pushed_out = _sum(self.kept, self.oldest, end) + _sum(self.kept, 0, wrapped_end)
            total -= pushed_out * MICROSECOND
        if not self.incomplete_since:
            total += PRIOR_WEIGHT * settings.initial
        time_to_threshold = settings.threshold * total / (count + PRIOR_WEIGHT)
        return int(min(time_to_threshold, LONG)) - 1

    def live(self) -> None:
        """Record that the observer considers the subject alive."""
        self.alive, self.judged_dead = True, 0

    def become_unknown(self) -> None:
        """Record that the observer's verdict depends on intervals from before the capture."""
        self.alive = None

    def die(self, now: int) -> None:
        """Record that the observer considers the subject dead from ``now`` on, and forget the intervals."""
        if not self.judged_dead:
            self.judged_dead = now
        self.alive = False
        self.count = self.total = self.incomplete_since = self.oldest = 0
        self.kept = None


def _sum(kept: bytearray, first: int, end: int) -> int:
    """Return the sum of the intervals ``kept[first:end]``, in microseconds."""
    return sum(memoryview(kept)[first * _SLOT_BYTES : end * _SLOT_BYTES].cast("I"))


def initial_interval_above(window: Window, now: int, settings: DetectorSettings) -> int:
    """Return the largest ``initial_interval`` in nanoseconds with which a node would consider the subject dead now."""
    limit = (now - window.last) * (window.count + PRIOR_WEIGHT) / settings.threshold
    return int((limit - window.total) / PRIOR_WEIGHT)
