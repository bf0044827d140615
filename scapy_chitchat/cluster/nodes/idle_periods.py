# SPDX-License-Identifier: GPL-2.0-or-later
"""Remember the times in which a capture has no digest of a cluster, and whether the network or the capture was down.

A node's heartbeat rises by one for each round and for each message that it reads. If it has risen only by the rounds
after such an idle period, the node ran and received nothing: the capture is complete. Otherwise the capture has a gap,
in which nothing counts against any node.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass

from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.traffic.digests import Digest

_MAX_PERIODS = 100
"""The number of idle periods that are remembered."""
_TOLERANCE = 2
"""The factor by which the rise of a heartbeat may differ from the number of rounds, if the node has read nothing."""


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

    def explain(self, rise: int, rounds: int) -> None:
        """Learn from a captured node whose heartbeat rose by ``rise`` in ``rounds`` rounds around this period."""
        if rise > _TOLERANCE * rounds:
            self.was_busy = True
        elif _TOLERANCE * rise >= rounds:
            self.was_deaf = True


class IdlePeriods:
    """The idle periods of one cluster."""

    def __init__(self) -> None:
        self.all: deque[IdlePeriod] = deque(maxlen=_MAX_PERIODS)
        self.resumed = 0
        """The end of the last idle period; 0 if there was none."""
        self._last_digest_at = 0

    def digest_captured(self, digest: Digest, is_syn: bool, now: int, interval: int) -> None:
        """Record that the capture has a digest of the cluster. After a pause, this ends an idle period."""
        since, self._last_digest_at = self._last_digest_at, now
        if since and now - since > longest_pause(interval):
            self.all.append(IdlePeriod(since, now, ends_with_start=is_syn and len(digest) == 1))
            self.resumed = now

    def explain(self, rise: int, rounds: int) -> None:
        """Learn from a captured node whose heartbeat rose by ``rise`` in ``rounds`` rounds around the last period."""
        self.all[-1].explain(rise, rounds)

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
