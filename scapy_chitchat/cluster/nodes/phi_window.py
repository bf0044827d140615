# SPDX-License-Identifier: GPL-2.0-or-later
"""Calculate whom an observer considers alive, as the failure detector of the crate does.

phi is the time since the last rise of a subject's heartbeat, divided by the mean interval between such rises. The mean
begins with five intervals of ``initial_interval``. An observer judges at the end of each gossip round. A subject needs
one interval to be alive, so three heartbeats, as the first one is no rise. When it is considered dead, its intervals
are forgotten, but not the time of its last heartbeat. Source: failure_detector.rs of the crate, compared with running
nodes.
"""

from __future__ import annotations

from array import array
from operator import sub
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster.base.settings import Settings
from scapy_chitchat.cluster.base.units import MICROSECOND, SECOND
from scapy_chitchat.cluster.traffic.digests import LONG

_LONGEST = 2**32 - 1
"""The longest interval that is kept, in microseconds: more than an hour."""
_SIZE = array("I").itemsize
"""The bytes of an interval that is kept."""
PRIOR_WEIGHT = 5
"""The number of intervals of ``initial_interval`` with which the mean begins."""


class DetectorSettings(NamedTuple):
    """The settings of the failure detector, in nanoseconds."""

    initial: int
    threshold: float
    window: int
    longest: int

    @classmethod
    def of(cls, settings: Settings) -> DetectorSettings:
        """Return the failure detector's part of the engine's settings, in nanoseconds instead of seconds."""
        initial = 5.0 if settings.initial_interval is None else settings.initial_interval
        return cls(round(initial * SECOND), settings.threshold, settings.window, round(settings.max_interval * SECOND))


class Window(msgspec.Struct, gc=False):
    """The intervals between the heartbeats of one subject, as one observer has recorded them."""

    incomplete_since: int = 0
    """The time at which the capture first shows the subject, if the observer may have unknown intervals from before."""
    last: int = 0
    """The time of the last risen heartbeat; 0 if there was none."""
    count: int = 0
    """The number of intervals."""
    total: int = 0
    """The sum of the intervals in nanoseconds."""
    kept: bytearray | None = None
    """The intervals in microseconds, as a ring once it is full, with four bytes each: a large cluster has millions. It
    is no array, because Python's garbage collector would visit each array again and again."""
    oldest: int = 0
    """The place of the oldest interval in a full ring."""
    alive: bool | None = None
    """Whether the observer last considered the subject alive, or None if that is unknown."""
    judged_dead: int = 0
    """The time at which the subject was first considered dead; 0 if it is not."""

    def report(self, now: int, settings: DetectorSettings) -> None:
        """Record in the observer's failure detector that a subject's heartbeat has risen at the time ``now``."""
        interval = now - self.last
        if self.last and interval <= settings.longest:
            self._keep(array("I", [min(max(0, interval) // MICROSECOND, _LONGEST)]), settings.window)
        self.last = now

    def report_all(self, times: list[int], settings: DetectorSettings) -> None:
        """Record in the observer's failure detector that a subject's heartbeat has risen at each of these times."""
        last, kept, count, most = self.last, self.kept, len(times), settings.window
        intervals = [interval // MICROSECOND for interval in map(sub, times, [last, *times])]
        end = self.oldest + count
        if (
            not (last and kept)
            or (end > most if self.count == most else self.count + count > most)
            or min(intervals) < 0
            or max(intervals) >= min(settings.longest // MICROSECOND, _LONGEST)
        ):
            for now in times:
                self.report(now, settings)
            return
        self._keep(array("I", intervals), most)
        self.last = times[-1]

    def _keep(self, intervals: array[int], most: int) -> None:
        """Add ``intervals`` in microseconds to the window, which keeps the latest ``most``.

        In a full window, they replace the oldest ones. They must fit before the end of this ring buffer.
        """
        if self.kept is None:
            self.kept = bytearray()
        if self.count < most:
            self.kept += intervals
            self.count += len(intervals)
        else:
            end = self.oldest + len(intervals)
            self.total -= _sum(self.kept, self.oldest, end) * MICROSECOND
            self.kept[self.oldest * _SIZE : end * _SIZE] = intervals
            self.oldest = end % most
        self.total += sum(intervals) * MICROSECOND

    def phi(self, now: int, settings: DetectorSettings) -> float | None:
        """Return phi: the time since the last heartbeat, divided by the mean interval; None without an interval."""
        count = self.count
        if not count:
            return None
        weighed = self.total + PRIOR_WEIGHT * settings.initial
        return (now - self.last) * (count + PRIOR_WEIGHT) / weighed if weighed else None

    def verdict(self, now: int, settings: DetectorSettings) -> bool | None:
        """Return whether the observer considers the subject alive; None if that is unknown.

        The observer may have intervals from before the capture. Then the verdict is only known if it is the same for
        the mean interval with and without ``initial_interval``.
        """
        count = self.count
        if not count:
            waited = now - (self.last or self.incomplete_since)
            if self.incomplete_since and waited <= settings.threshold * settings.longest:
                return None
            return False
        elapsed = now - self.last
        lives = elapsed * (count + PRIOR_WEIGHT) <= settings.threshold * (self.total + PRIOR_WEIGHT * settings.initial)
        if self.incomplete_since and lives and elapsed * count > settings.threshold * self.total:
            return None
        return lives

    def patience(self, settings: DetectorSettings, more: int) -> int:
        """Return for how many nanoseconds after a heartbeat the observer certainly considers the subject alive.

        This also holds after each of the next ``more`` heartbeats. If nothing is certain, return -1: then the observer
        has to judge the subject in each round.
        """
        if not self.alive or (more and settings.window <= more):
            return -1
        total, count = self.total, self.count + more
        if count > settings.window and self.kept:
            end = self.oldest + more
            leaving = _sum(self.kept, self.oldest, end) + _sum(self.kept, 0, max(0, end - settings.window))
            total -= leaving * MICROSECOND
        if not self.incomplete_since:
            total += PRIOR_WEIGHT * settings.initial
        return int(min(settings.threshold * total / (count + PRIOR_WEIGHT), LONG)) - 1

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
    """Return the sum in microseconds of the ``kept`` intervals from the index ``first`` up to ``end``, excluded."""
    return sum(memoryview(kept)[first * _SIZE : end * _SIZE].cast("I"))


def initial_interval_above(window: Window, now: int, settings: DetectorSettings) -> int:
    """Return the largest ``initial_interval`` in nanoseconds with which a node would consider the subject dead now."""
    limit = (now - window.last) * (window.count + PRIOR_WEIGHT) / settings.threshold
    return int((limit - window.total) / PRIOR_WEIGHT)
