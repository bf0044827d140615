# SPDX-License-Identifier: GPL-2.0-or-later
"""Remember the times in which a capture has no digest of a cluster, and whether the network or the capture was down.

A node's heartbeat rises by one for each round and for each message that it reads. If it has risen only by the rounds
after such an idle period, the node ran and received nothing: the capture is complete. Otherwise the capture has a gap,
in which nothing counts against any node.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass

_MOST_PERIODS = 100
"""The number of idle periods that are remembered."""


@dataclass(slots=True)
class IdlePeriod:
    """A time of several rounds in which the capture has no digest."""

    since: int
    until: int
    ends_with_start: bool
    """Whether the next digest is the first one of a node that has just started, which no gap would end with."""
    was_deaf: bool = False
    """Whether a node whose traffic is captured had rounds in this time, and read nothing."""
    was_busy: bool = False
    """Whether such a node read messages in this time."""

    @property
    def is_gap(self) -> bool:
        """Whether the capture may lack messages of this time."""
        return self.was_busy or not self.was_deaf


class IdlePeriods:
    """The idle periods of one cluster."""

    def __init__(self) -> None:
        self.all: deque[IdlePeriod] = deque(maxlen=_MOST_PERIODS)
        self.resumed = 0
        """The end of the last idle period; 0 if there was none."""

    def add(self, since: int, until: int, *, ends_with_start: bool) -> None:
        """Remember an idle period that has just ended."""
        self.all.append(IdlePeriod(since, until, ends_with_start))
        self.resumed = until

    def explain(self, rise: int, rounds: int) -> None:
        """Learn from a captured node whose heartbeat rose by ``rise`` in ``rounds`` rounds around the last period."""
        if rise > 2 * rounds:
            self.all[-1].was_busy = True
        elif 2 * rise >= rounds:
            self.all[-1].was_deaf = True

    def watched(self, since: int, until: int, *, of_restart: bool = False) -> int:
        """Return the nanoseconds from ``since`` to ``until`` without the gaps of the capture.

        ``of_restart``: the time is the downtime of a node. It includes a period that ends with the start of a node.
        """
        length = until - since
        if since >= self.resumed:
            return length
        for period in self.all:
            if period.is_gap and not (of_restart and period.ends_with_start):
                length -= max(0, min(until, period.until) - max(since, period.since))
        return length
