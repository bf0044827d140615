# SPDX-License-Identifier: GPL-2.0-or-later
"""Measure how much harm an outage did, and whether it may have been intended. rules.py bases its severities on this.

A role is *vacant* while one of its services has no node. A missing pod leaves a *hole* if its StatefulSet still has a
pod with a higher number. Kubernetes removes the highest pods first, so a scale-down never leaves a hole.
"""

from collections.abc import Collection, Sequence

from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.outage.history import Outage
from scapy_chitchat.diagnosis.outage.roles import Roles
from scapy_chitchat.util.units import SECOND

_LONG_OUTAGE = 30 * SECOND
"""The downtime at which a restart, a replacement or a shutdown is no longer routine. Lower it, and ordinary rollouts
get warnings; raise it, and real downtime is only a note."""


def is_long(downtime: int) -> bool:
    """Return whether this much downtime is no longer routine."""
    return downtime >= _LONG_OUTAGE


class Damage:
    """Answers questions about the outages in one cluster, as of the time ``now``."""

    def __init__(self, roles: Roles, now: int, lost_indexers: Collection[Lifetime] = ()) -> None:
        self._roles = roles
        self._now = now
        self._lost_indexers = lost_indexers

    def downtime(self, outage: Outage) -> int:
        """Return how much of an outage counts. After an announced shutdown, only a hole or a vacant role does."""
        member = outage.member
        if not member.announced:
            return outage.length
        if is_long(outage.length) and self._roles.leaves_hole(member, outage.since + _LONG_OUTAGE):
            return outage.length
        return min(self._roles.time_vacant(member, outage.since, outage.end), outage.length)

    def is_needed_now(self, member: Lifetime) -> bool:
        """Return whether a node that is gone has left a vacant role or a hole behind."""
        return self.is_vacant_now(member) or self._roles.leaves_hole(member, self._now)

    def is_vacant_now(self, member: Lifetime) -> bool:
        """Return whether one of a generation's services has no node at this moment."""
        return self._roles.time_vacant(member, self._now - 1, self._now) != 0

    def may_be_scale_down(self, outages: Sequence[Outage]) -> bool:
        """Return whether these nodes were pods in one workload, which still has pods and has no hole."""
        members = [outage.member for outage in outages]
        workloads = {self._roles.pod(member).workload for member in members}
        if len(workloads) != 1:
            return False
        if self._roles.highest_pod(members[0], self._now) is None:
            return False
        if any(member.fatal for member in members):
            return False  # We saw the message that made it panic.
        if any(member in self._lost_indexers for member in members):
            return False  # It would have announced a scale-down.
        return not any(self._roles.leaves_hole(member, self._now) for member in members)
