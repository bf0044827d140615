# SPDX-License-Identifier: GPL-2.0-or-later
"""Work out each node's role, and when each role had nodes in service.

Losing one of five searchers matters less than losing the only metastore, so the outage rules need to know which nodes
can stand in for each other. A node's *role* is the first of these that the capture shows:

1. The set of services in its ``enabled_services`` key, such as {"indexer"}.
2. The services of another pod in its *workload*, which is its Kubernetes Deployment or StatefulSet.
3. The name of its workload, such as {"quickwit-searcher"} for the node quickwit-searcher-2.

Failing that, its role is ``UNKNOWN``, and we assume that it might provide any service.
"""

import re
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import accumulate, pairwise
from operator import attrgetter, itemgetter
from typing import NamedTuple

from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.episode import MAX_REPEAT_GAP, Span, total_length, union
from scapy_chitchat.util.pod_names import deployment_of
from scapy_chitchat.util.units import SECOND

Role = frozenset[str]
"""The services of a node, or the name of its workload."""
UNKNOWN: Role = frozenset()
"""The role of a node whose keys and name show none."""
STEADY = 90 * SECOND
"""How long a node has to stay up to end a crash loop. ChitchatNotReady waits for longer than this."""

_STATEFUL_POD = re.compile(r"(?P<set>.+)-(?P<number>[0-9]{1,9})")
"""A StatefulSet's name and a number, as in quickwit-indexer-0."""
_ANY_SERVICE = ""
"""The service under which we file the nodes with an unknown role."""
_METASTORE = re.compile(r"metastore(-read-replica|-ro\b)?(?!.{,63}(indexer|searcher|janitor|compactor|control.plane))")
"""Finds the kind of metastore in a service or a name. A name such as metastore-test-indexer-0 doesn't count."""
_MAX_SERVICES = 16
_MAX_SERVICES_LENGTH = 256
"""How much of ``enabled_services`` we read. Every pod in a workload inherits the list, which multiplies its cost."""
_FOREVER = 1 << 64


class PodName(NamedTuple):
    """What a node_id says about the node's place in Kubernetes."""

    workload: str = ""
    """The name of the Deployment or StatefulSet. It is empty if the node_id doesn't look like a pod's name."""
    number: int | None = None
    """The pod's number, if it belongs to a StatefulSet."""


class Roles:
    """The role of each generation in a cluster, and when the generations were in service."""

    def __init__(self, members: Sequence[Lifetime]) -> None:
        self._members = members
        node_ids = {member.node_id for member in members}
        self._pod_names = {node_id: _pod_name(node_id, node_ids) for node_id in node_ids}

        self._role_of_workload: dict[str, Role] = {}
        for member in members:
            workload = self.pod(member).workload
            if member.services and workload:
                self._role_of_workload[workload] = _services(member)

        self._spans_by_role: defaultdict[Role, list[Span]] = defaultdict(list)
        self._spans_by_workload: defaultdict[str, list[tuple[int, Span]]] = defaultdict(list)
        self._pods_by_workload: defaultdict[str, list[tuple[int, Lifetime]]] = defaultdict(list)
        """Each span or generation comes with its pod's number, which is 0 in a Deployment."""
        for member in members:
            if member.lived:
                self._add_service_spans(member)
        self._spans_by_service = _by_service(self._spans_by_role)

        self._highest_pods: dict[tuple[str, int], int | None] = {}
        self._gaps: dict[str, list[Span]] = {}
        """Caches for ``highest_pod`` and ``gaps_in_workload``, which the rules call for every pod in a workload."""

    def _add_service_spans(self, member: Lifetime) -> None:
        workload, number = self.pod(member)
        self._pods_by_workload[workload].append((number or 0, member))
        metastores = self._metastore_role(member)
        for span in _in_service(member):
            self._spans_by_role[self.of(member)].append(span)
            if metastores:
                self._spans_by_role[metastores].append(span)
            if workload:
                self._spans_by_workload[workload].append((number or 0, span))

    def _metastore_role(self, member: Lifetime) -> Role:
        """Return an extra role that metastores share, whether their keys or only their names identify them."""
        matches = map(_METASTORE.search, self.of(member) or [member.node_id])
        return frozenset("any read replica" if match[1] else "any metastore" for match in matches if match)

    def pod(self, member: Lifetime) -> PodName:
        """Return the workload and the pod number in a generation's name."""
        return self._pod_names[member.node_id]

    def of(self, member: Lifetime) -> Role:
        """Return a generation's role, which may be ``UNKNOWN``."""
        if member.services:
            return _services(member)
        workload = self.pod(member).workload
        if not workload:
            return UNKNOWN
        return self._role_of_workload.get(workload, frozenset([workload]))

    def provides(self, member: Lifetime, service: str) -> bool:
        """Return whether a node runs a service. If the capture doesn't have the node's keys, judge by its name."""
        names = self.of(member) or [member.node_id]
        return any(service in name for name in names)

    def fewest(self, role: Role, since: int, until: int) -> int:
        """Return the smallest number of nodes that a role had in service at any moment between two times."""
        spans = self._spans_by_role[role]
        at_first = sum(start <= since < end for start, end in spans)
        steps = [(start, +1) for start, _ in spans] + [(end, -1) for _, end in spans]
        changes = [change for time, change in sorted(steps) if since < time <= until]
        return min(accumulate(changes, initial=at_first))

    def vacancy(self, member: Lifetime, since: int, until: int) -> tuple[int, str]:
        """Find which of a generation's services had no node for longest between two times. Return (length, service)."""
        vacancies = [(self._unserved([service, _ANY_SERVICE], since, until), service) for service in self.of(member)]
        return max(vacancies, default=(0, ""))

    def time_vacant(self, member: Lifetime, since: int, until: int) -> int:
        """Return only the length of the ``vacancy``."""
        length, _ = self.vacancy(member, since, until)
        return length

    def is_last_metastore(self, member: Lifetime, since: int, until: int) -> bool:
        """Return whether a generation was a metastore, and we know of no other one for part of this time."""
        return any(self._unserved([service], since, until) for service in self._metastore_role(member))

    def crash_loops(self, now: int) -> Iterator[Span]:
        """Yield the outage so far of each service whose nodes have started again, but haven't stayed up."""
        providers: defaultdict[str, list[Lifetime]] = defaultdict(list)
        last_steady: defaultdict[str, int] = defaultdict(int)
        for member in self._members:
            for service in self.of(member) or [_ANY_SERVICE]:
                providers[service].append(member)
                if member.last - member.first >= STEADY:
                    last_steady[service] = max(last_steady[service], member.last if member.is_gone else now)
        providers.pop(_ANY_SERVICE, None)
        for service, members in providers.items():
            served_until = max(last_steady[service], last_steady[_ANY_SERVICE])
            restarted = _restarted_in_place(members)
            crashes = []
            for member in (member for member in members if member.is_gone and member.last > served_until):
                # A node that leaves for good while others carry on was replaced or scaled down.
                if member in restarted or self._unserved([service], member.last, member.last + SECOND):
                    crashes.append(member.last)
            if crashes and now - max(crashes) <= MAX_REPEAT_GAP and any(member.lived for member in members):
                since = served_until or min(crashes)
                # A node that is running may be about to end the loop, so its time only counts once it has exited.
                until = min((member.first for member in members if not member.is_gone), default=now)
                yield since, max(since, until)

    def highest_pod(self, member: Lifetime, time: int) -> int | None:
        """Return the highest pod number in service in a generation's workload, or None if it had no pods then."""
        workload = self.pod(member).workload
        if (workload, time) not in self._highest_pods:
            pods = self._spans_by_workload[workload]
            numbers = (number for number, (since, until) in pods if since <= time <= until)
            self._highest_pods[workload, time] = max(numbers, default=None)
        return self._highest_pods[workload, time]

    def leaves_hole(self, member: Lifetime, time: int) -> bool:
        """Return whether a pod with a higher number in the same StatefulSet was in service at this time.

        Scaling down removes the highest numbers first, so it can't explain a missing pod below that one.
        """
        number = self.pod(member).number
        if number is None:
            return False
        highest = self.highest_pod(member, time)
        return highest is not None and highest > number

    def higher_pods(self, member: Lifetime) -> list[Lifetime]:
        """Return the generations that have run in the same StatefulSet with a higher pod number."""
        workload, number = self.pod(member)
        if number is None:
            return []
        return [pod for other_number, pod in self._pods_by_workload[workload] if other_number > number]

    def gaps_in_workload(self, member: Lifetime) -> list[Span]:
        """Return the past periods in which a generation's workload had no pod in service."""
        workload = self.pod(member).workload
        if workload not in self._gaps:
            served = union(span for _, span in self._spans_by_workload[workload])
            self._gaps[workload] = [(stopped, resumed) for (_, stopped), (resumed, _) in pairwise(served)]
        return self._gaps[workload]

    def _unserved(self, services: Iterable[str], since: int, until: int) -> int:
        """Return for how long, between two times, none of these services had a node."""
        served = []
        for service in services:
            spans = self._spans_by_service.get(service, [])
            first = bisect_left(spans, since, key=itemgetter(1))
            last = bisect_left(spans, until, key=itemgetter(0))
            served += [(max(start, since), min(end, until)) for start, end in spans[first:last]]
        return until - since - total_length(union(served))


def _pod_name(node_id: str, node_ids: Collection[str]) -> PodName:
    if deployment := deployment_of(node_id):
        return PodName(deployment)
    match = _STATEFUL_POD.fullmatch(node_id)
    # Plenty of names end in a number, but a StatefulSet also has a pod 0.
    if match and f"{match['set']}-0" in node_ids:
        return PodName(match["set"], int(match["number"]))
    return PodName()


def _services(member: Lifetime) -> Role:
    """Return a generation's services. Quickwit lists them in random order, and 0.8 writes ``control_plane``."""
    names = member.services[:_MAX_SERVICES_LENGTH].lower().replace("_", "-").replace(",", " ").split()
    return frozenset(names[:_MAX_SERVICES])


def _restarted_in_place(members: Iterable[Lifetime]) -> set[Lifetime]:
    """Return the generations before and after each restart in which a node kept its address.

    A container that crashes starts again in the same pod, whereas a rollout creates a new pod with a new address.
    """
    restarted: set[Lifetime] = set()
    for old, new in pairwise(sorted(members, key=attrgetter("node_id", "generation_id"))):
        if (old.node_id, old.address) == (new.node_id, new.address):
            restarted.update((old, new))
    return restarted


def _in_service(member: Lifetime) -> Iterator[Span]:
    """Yield the spans in which a generation was being heard, and hadn't announced its shutdown."""
    if member.announced:
        end = member.announced
    elif member.is_gone:
        end = member.last
    else:
        end = _FOREVER
    start = member.first
    for absence in member.absences:
        stop = min(absence.since, end)
        if start < stop:
            yield start, stop
        start = absence.until
    if start < end:
        yield start, end


def _by_service(spans_by_role: Mapping[Role, list[Span]]) -> dict[str, list[Span]]:
    """Return the sorted spans in which each service had at least one node."""
    by_service: defaultdict[str, list[Span]] = defaultdict(list)
    for role, spans in spans_by_role.items():
        for service in role or [_ANY_SERVICE]:
            by_service[service] += spans
    return {service: union(spans) for service, spans in by_service.items()}
