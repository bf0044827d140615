# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out whether other nodes did the work of a node while it was out.

The *roles* of a node are the services in its key ``enabled_services``, or in that of another pod of its Deployment or
StatefulSet. If the capture lacks the key, the name of that group is the role. A node without either may have any role.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator
from operator import itemgetter

from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.episode import Span, length_of, union
from scapy_chitchat.diagnosis.successors import Successors

_FOREVER = 1 << 64


class Roles:
    """The times in which each role of a cluster had a node in service."""

    def __init__(self, members: Iterable[Lifetime], successors: Successors) -> None:
        lived = [member for member in members if member.lived]
        self._successors = successors
        self._services = {
            group: each.services for each in lived if each.services and (group := successors.group_of(each))
        }
        self._pods: defaultdict[str, list[tuple[int, Span]]] = defaultdict(list)
        """By Deployment or StatefulSet: the number of a pod, or else 0, and a time in which it was in service."""
        by_role: defaultdict[str, list[Span]] = defaultdict(list)
        for member in lived:
            for span in _in_service(member):
                self._pods[successors.group_of(member)].append((successors.number_of(member) or 0, span))
                for role in self.of(member) or [""]:
                    by_role[role].append(span)
        self._served = {role: union(spans) for role, spans in by_role.items()}

    def of(self, member: Lifetime) -> list[str]:
        """Return the roles of a generation; none if they are unknown."""
        group = self._successors.group_of(member)
        roles = member.services or self._services.get(group) or group
        return roles.split(",") if roles else []

    def vacancy(self, member: Lifetime, since: int, until: int) -> tuple[int, str]:
        """Return the most nanoseconds between two times in which a role of a generation had no node, and that role."""
        return max(((self._vacant([role, ""], since, until), role) for role in self.of(member)), default=(0, ""))

    def is_last_metastore(self, member: Lifetime, since: int, until: int) -> bool:
        """Return whether a generation was a metastore, and no other one is known for some of this time."""
        roles = self.of(member) or [member.node_id]
        return any("metastore" in role and self._vacant([role], since, until) for role in roles)

    def highest_pod(self, member: Lifetime, time: int) -> int | None:
        """Return the highest number of a pod in service in the group of a generation; None if there was none."""
        pods = self._pods.get(self._successors.group_of(member) or "-", ())
        return max((number for number, (since, until) in pods if since <= time <= until), default=None)

    def leaves_hole(self, member: Lifetime, time: int) -> bool:
        """Return whether a pod with a higher number in the StatefulSet of a generation was in service at this time."""
        number = self._successors.number_of(member)
        return number is not None and (self.highest_pod(member, time) or 0) > number

    def _vacant(self, roles: Iterable[str], since: int, until: int) -> int:
        served = []
        for spans in (self._served.get(role, []) for role in roles):
            first, last = bisect_left(spans, since, key=itemgetter(1)), bisect_left(spans, until, key=itemgetter(0))
            served += [(max(start, since), min(end, until)) for start, end in spans[first:last]]
        return until - since - length_of(union(served))


def _in_service(member: Lifetime) -> Iterator[Span]:
    """Yield the times in which a generation was heard, and had not announced its shutdown."""
    start, end = member.first, member.announced or (member.last if member.is_gone else _FOREVER)
    for since, until, *_ in [*member.absences, Absence(end, end)]:
        if start < min(since, end):
            yield start, min(since, end)
        start = until
