# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the role of each node, and count the nodes of a role that were in service.

A *role* is the set of services in a node's key ``enabled_services``, or in that of another pod of its Deployment or
StatefulSet. If the capture lacks the key, the name of that workload is the role. A node without either may have any.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import accumulate
from operator import itemgetter
from typing import NamedTuple

from scapy_chitchat.cluster.nodes.life import Absence
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.episode import Span, total_length, union

Role = frozenset[str]
"""The services of a node, or the name of its workload."""
UNKNOWN: Role = frozenset()
"""The role of a node whose keys and name show none."""

_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]"
_POD = re.compile(rf"(?P<deployment>.+)-{_RANDOM}{{6,10}}-{_RANDOM}{{5}}")
"""The name of a pod of a Deployment: the name of the Deployment, the hash of the ReplicaSet, and five characters."""
_CUT_POD = re.compile(rf"(?=.{{63}}$)(?P<deployment>.+?)(-{_RANDOM}{{,10}})?{_RANDOM}{{5}}")
"""The same if the name is long: Kubernetes cuts it to 58 characters before it adds the five."""
_NUMBERED = re.compile(r"(?P<set>.+)-(?P<number>[0-9]{1,9})")
"""The name of a pod of a StatefulSet. The pods with the highest numbers are removed first."""
_ANY_SERVICE = ""
_FOREVER = 1 << 64


class PodName(NamedTuple):
    """What a node_id says about Kubernetes."""

    workload: str = ""
    """The name of the Deployment or StatefulSet; empty if the node is no pod."""
    number: int | None = None
    """The number of a pod of a StatefulSet."""


class Roles:
    """The roles of a cluster's generations, and the times in which these were in service."""

    def __init__(self, members: Sequence[Lifetime]) -> None:
        node_ids = {member.node_id for member in members}
        self._pod_names = {node_id: _pod_name(node_id, node_ids) for node_id in node_ids}
        self._of_workload = {
            workload: _services(each) for each in members if each.services and (workload := self.pod(each).workload)
        }
        self._by_role: defaultdict[Role, list[Span]] = defaultdict(list)
        self._by_workload: defaultdict[str, list[tuple[int, Span]]] = defaultdict(list)
        """The number of a pod, or else 0, and a time in which it was in service."""
        for member in (each for each in members if each.lived):
            workload, number = self.pod(member)
            for span in _in_service(member):
                self._by_role[self.of(member)].append(span)
                if workload:
                    self._by_workload[workload].append((number or 0, span))
        by_service: defaultdict[str, list[Span]] = defaultdict(list)
        for role, spans in self._by_role.items():
            for service in role or [_ANY_SERVICE]:
                by_service[service] += spans
        self._served = {service: union(spans) for service, spans in by_service.items()}
        self._highest_pods: dict[tuple[str, int], int | None] = {}
        """The results of ``highest_pod`` by workload and time: the rules ask the same for each pod."""

    def pod(self, member: Lifetime) -> PodName:
        """Return what the name of a generation says about Kubernetes."""
        return self._pod_names[member.node_id]

    def of(self, member: Lifetime) -> Role:
        """Return the role of a generation, which may be ``UNKNOWN``."""
        if member.services:
            return _services(member)
        workload = self.pod(member).workload
        return self._of_workload.get(workload, frozenset([workload])) if workload else UNKNOWN

    def fewest(self, role: Role, since: int, until: int) -> int:
        """Return the smallest number of nodes with a role that were in service at any moment between two times."""
        spans = self._by_role[role]
        at_first = sum(start <= since < end for start, end in spans)
        steps = [(start, 1) for start, _ in spans] + [(end, -1) for _, end in spans]
        return min(accumulate((step for time, step in sorted(steps) if since < time <= until), initial=at_first))

    def vacancy(self, member: Lifetime, since: int, until: int) -> tuple[int, str]:
        """Return the most nanoseconds between two times in which a service of a generation had no node, and which."""
        vacancies = ((self._vacant([service, _ANY_SERVICE], since, until), service) for service in self.of(member))
        return max(vacancies, default=(0, ""))

    def is_last_metastore(self, member: Lifetime, since: int, until: int) -> bool:
        """Return whether a generation was a metastore, and no other one is known for some of this time."""
        services = self.of(member) or [member.node_id]
        return any("metastore" in service and self._vacant([service], since, until) for service in services)

    def highest_pod(self, member: Lifetime, time: int) -> int | None:
        """Return the highest number of a pod in service in the workload of a generation; None if there was none."""
        workload = self.pod(member).workload
        if (workload, time) not in self._highest_pods:
            numbers = (number for number, (since, until) in self._by_workload[workload] if since <= time <= until)
            self._highest_pods[workload, time] = max(numbers, default=None)
        return self._highest_pods[workload, time]

    def leaves_hole(self, member: Lifetime, time: int) -> bool:
        """Return whether a pod with a higher number in the StatefulSet of a generation was in service at this time."""
        number = self.pod(member).number
        return number is not None and (self.highest_pod(member, time) or 0) > number

    def _vacant(self, services: Iterable[str], since: int, until: int) -> int:
        served = []
        for spans in (self._served.get(service, []) for service in services):
            first, last = bisect_left(spans, since, key=itemgetter(1)), bisect_left(spans, until, key=itemgetter(0))
            served += [(max(start, since), min(end, until)) for start, end in spans[first:last]]
        return until - since - total_length(union(served))


def _pod_name(node_id: str, node_ids: Collection[str]) -> PodName:
    if parts := _POD.fullmatch(node_id) or _CUT_POD.fullmatch(node_id):
        return PodName(parts["deployment"])
    if (parts := _NUMBERED.fullmatch(node_id)) and f"{parts['set']}-0" in node_ids:
        return PodName(parts["set"], int(parts["number"]))
    return PodName()


def _services(member: Lifetime) -> Role:
    """Return a generation's services. Quickwit lists them in random order, and 0.8 writes ``control_plane``."""
    return frozenset(member.services.lower().replace("_", "-").replace(",", " ").split())


def _in_service(member: Lifetime) -> Iterator[Span]:
    """Yield the times in which a generation was heard, and had not announced its shutdown."""
    start, end = member.first, member.announced or (member.last if member.is_gone else _FOREVER)
    for since, until, *_ in [*member.absences, Absence(end, end)]:
        if start < min(since, end):
            yield start, min(since, end)
        start = until
