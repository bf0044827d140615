# SPDX-License-Identifier: GPL-2.0-or-later
"""Tracks the *idle periods* in which no digest was captured, and works out whether the network or the capture was down.

A node's heartbeat increases by one per round, and by one per message that it reads. Suppose that nothing is captured
for 30 rounds. If a node's heartbeat has then gone up by about 30, it was running but received nothing, so the outage
was real. If it has gone up by 200, the cluster carried on and the capture has a *gap*, which we don't hold against any
node.
"""

from collections import deque
from dataclasses import dataclass

from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.traffic.digests import Digest

_MAX_PERIODS = 100
"""How many idle periods to remember. Older gaps are no longer subtracted from a silence."""
_TOLERANCE = 2
"""The factor by which a heartbeat's increase may differ from the number of rounds, for a node that read nothing. If it
is too high, a gap passes for an outage. If it is too low, timer jitter makes an outage pass for a gap."""


@dataclass(slots=True)
class IdlePeriod:
    """A period of several rounds in which no digest was captured."""

    since: int
    until: int
    ends_with_start: bool
    """Whether it ends with a new node's first Syn, which would be quite a coincidence for a gap."""
    was_deaf: bool = False
    """Whether a node whose traffic is captured kept running its rounds, but read nothing."""
    was_busy: bool = False
    """Whether a node whose traffic is captured kept reading messages."""

    @property
    def is_gap(self) -> bool:
        """Whether the capture may have missed messages during this period."""
        return self.was_busy or not self.was_deaf


class IdlePeriods:
    """The idle periods of one cluster."""

    def __init__(self) -> None:
        self.all: deque[IdlePeriod] = deque(maxlen=_MAX_PERIODS)
        self.resumed = 0
        """The end of the last idle period; 0 if there was none."""
        self._last_digest_at = 0

    def digest_captured(self, digest: Digest, is_syn: bool, now: int, interval: int) -> None:
        """Record that the capture has a digest of the cluster. After a pause, this ends an idle period."""
        since = self._last_digest_at
        self._last_digest_at = now
        if since and now - since > pause_threshold(interval):
            self.all.append(IdlePeriod(since, now, ends_with_start=is_syn and len(digest) == 1))
            self.resumed = now

    def explain(self, rise: int, rounds: int) -> None:
        """Record that a captured node's heartbeat increased by ``rise`` in the ``rounds`` spanning the last period."""
        if rise > _TOLERANCE * rounds:
            self.all[-1].was_busy = True
        elif _TOLERANCE * rise >= rounds:
            self.all[-1].was_deaf = True

    def watched(self, since: int, until: int, *, of_restart: bool = False) -> int:
        """Return the time from ``since`` to ``until``, minus the gaps in the capture.

        Pass ``of_restart=True`` when measuring a node's downtime. A period that ends with a node starting then counts.
        """
        length = until - since
        if since >= self.resumed:
            return length
        for period in self.all:
            is_downtime = of_restart and period.ends_with_start
            if period.is_gap and not is_downtime:
                overlap = min(until, period.until) - max(since, period.since)
                length -= max(0, overlap)
        return length
