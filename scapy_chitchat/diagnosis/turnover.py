# SPDX-License-Identifier: GPL-2.0-or-later
"""Count the names that ended and started in each role, to see whether the role got its number of nodes back.

Gossip does not show which node replaces which. So each start is only set off against one end, as in a ledger, and
entries state nothing but the totals.

An end before the capture counts at the latest possible time: when the capture first names the node. With an earlier
time, a node that ran beside it for hours could pass for its successor.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.roles import UNKNOWN, Role, Roles

_OVERLAP = 120 * SECOND
"""How long before an end a start may count. Rollouts often start the new node first."""
_SAME_AGE = 10 * SECOND
"""The time within which nodes start together. The start of one does not count for the end of another."""


class RoleCount(NamedTuple):
    """What happened to a role in some time."""

    role: Role
    ended: int
    started: int
    fewest: int
    """The smallest number of its nodes in service; 0 also if that is unknown."""


class Turnover:
    """The ends and starts of names in one cluster. A pod of a StatefulSet is left out: it returns only by name."""

    def __init__(self, by_name: Iterable[Sequence[Lifetime]], roles: Roles) -> None:
        """``by_name``: the generations of each node_id, oldest first."""
        self.set_off: dict[Lifetime, Lifetime] = {}
        """The start that is set off against an end."""
        self.missing: set[Lifetime] = set()
        """The ends after which their role has not got its number of nodes back."""
        self._roles = roles
        self._ends: defaultdict[Role, list[Lifetime]] = defaultdict(list)
        self._starts: defaultdict[Role, list[Lifetime]] = defaultdict(list)
        for generations in by_name:
            first, last = generations[0], generations[-1]
            if roles.pod(first).number is None:
                if first.started:
                    self._starts[roles.of(first)].append(first)
                if last.is_gone:
                    self._ends[roles.of(last)].append(last)
        for role in self._ends.keys() - {UNKNOWN}:
            self._settle(role)
        # A capture has the keys of new nodes, and often not those of old ones. These may have had any role.
        used = set(self.set_off.values())
        starts = (each for some in self._starts.values() for each in some)
        self._starts[UNKNOWN] = [each for each in starts if each not in used and not roles.pod(each).workload]
        self._settle(UNKNOWN)

    def count(self, ended: Sequence[Lifetime]) -> RoleCount:
        """Return the totals of a role, from the first to the last of these ends and of the starts that they count."""
        role = self._roles.of(ended[0])
        times = [each.last for each in ended] + [self.set_off[each].started for each in ended if each in self.set_off]
        since, until = min(times), max(times)
        is_seen = role != UNKNOWN and all(each.lived for each in ended)
        return RoleCount(
            role,
            ended=sum(since <= each.last <= until for each in self._ends[role]),
            started=sum(since <= each.started <= until for each in self._starts[role]),
            fewest=self._roles.fewest(role, min(each.last for each in ended), until) if is_seen else 0,
        )

    def may_be_replaced(self, end: Lifetime) -> bool:
        """Return whether a node ended before the capture, and a younger one of its role may be its successor."""
        if end.lived or self._roles.pod(end).number is not None:
            return False
        return any(each.lived and _is_younger(each, end) for each in self._starts[self._roles.of(end)])

    def _settle(self, role: Role) -> None:
        """Set the starts of a role off against its ends, in the order of time."""
        events = [(each.started, "start", each) for each in self._starts[role]]
        events += [(each.last, "end", each) for each in self._ends[role]]
        spare: deque[Lifetime] = deque()
        shortages: list[list[Lifetime]] = []  # ends close to each other, of which some still lack a start
        waiting: list[deque[Lifetime]] = []  # for each shortage: the ends that lack a start
        for time, event, member in sorted(events, key=lambda each: each[0]):
            while spare and spare[0].started < time - _OVERLAP:
                spare.popleft()
            if event == "start" and not shortages:
                spare.append(member)
            elif event == "start":
                self.set_off[waiting[-1].popleft()] = member
                if not waiting[-1]:
                    del shortages[-1], waiting[-1]
            elif start := _take_start(spare, member):
                self.set_off[member] = start
            elif shortages and member.last - shortages[-1][-1].last <= _OVERLAP:
                shortages[-1].append(member)
                waiting[-1].append(member)
            else:
                shortages.append([member])
                waiting.append(deque([member]))
        for shortage in shortages:
            self.missing.update(shortage, self._interchangeable(shortage[0]))

    def _interchangeable(self, end: Lifetime) -> Iterable[Lifetime]:
        """Yield the earlier ends whose start may as well count for this one. Any of them may be the missing node."""
        for other in self._ends[self._roles.of(end)]:
            start = self.set_off.get(other)
            if start and start.started <= other.last <= end.last and _may_count(start, end):
                yield other


def _take_start(spare: deque[Lifetime], end: Lifetime) -> Lifetime | None:
    """Remove and return the first start that may count for an end. ``spare`` is in the order of time."""
    place = bisect_left(spare, True, key=lambda start: _may_count(start, end))
    if place == len(spare):
        return None
    start = spare[place]
    del spare[place]
    return start


def _may_count(start: Lifetime, end: Lifetime) -> bool:
    return _is_younger(start, end) and start.started >= end.last - _OVERLAP


def _is_younger(one: Lifetime, other: Lifetime) -> bool:
    return one.started > other.started + _SAME_AGE
