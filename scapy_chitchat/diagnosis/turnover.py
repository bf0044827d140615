# SPDX-License-Identifier: GPL-2.0-or-later
"""Count the names that ended and started in each role, to see whether the role got its number of nodes back.

Gossip does not show which node replaces which. So each start is only set off against one end, as in a ledger, and
entries state nothing but the totals.

An end before the capture counts at the latest possible time: when the capture first names the node. With an earlier
time, a node that ran beside it for hours could pass for its successor. Such an end has a weaker claim to a start than
an end that the capture shows, so it goes without one if there aren't enough for both.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Iterable, Mapping, Sequence
from operator import attrgetter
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


class YoungerNodes(NamedTuple):
    """The nodes of a role that ended before the capture, and how many of them younger nodes may have replaced."""

    ended: list[Lifetime]
    successors: int
    fit_several_rollouts: bool
    """Whether there are enough successors if some of the nodes that ended had themselves replaced others."""

    @property
    def are_enough(self) -> bool:
        """Whether a rollout could explain all of the ends."""
        return self.successors == len(self.ended)


class _Ledger(NamedTuple):
    """The result of matching starts with ends. The fields are those of ``Turnover``, for a single role."""

    matched_start: dict[Lifetime, Lifetime]
    missing: set[Lifetime]


class Turnover:
    """The ends and starts of names in one cluster. A pod of a StatefulSet is left out: it returns only by name."""

    def __init__(self, by_name: Iterable[Sequence[Lifetime]], roles: Roles) -> None:
        """``by_name``: the generations of each node_id, oldest first."""
        self.matched_start: dict[Lifetime, Lifetime] = {}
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
        used = set(self.matched_start.values())
        starts = (each for some in self._starts.values() for each in some)
        self._starts[UNKNOWN] = [each for each in starts if each not in used and not roles.pod(each).workload]
        self._settle(UNKNOWN)

    def count(self, ended: Sequence[Lifetime]) -> RoleCount:
        """Return the totals of a role, from the first to the last of these ends and of the starts that they count."""
        role = self._roles.of(ended[0])
        times = [each.last for each in ended] + [
            self.matched_start[each].started for each in ended if each in self.matched_start
        ]
        since, until = min(times), max(times)
        are_all_seen = all(end.lived for end in ended)
        # Ends from before the capture that went without a start are reported separately.
        counted = [end for end in self._ends[role] if end.lived or not are_all_seen or end not in self.missing]
        is_seen = role != UNKNOWN and are_all_seen
        return RoleCount(
            role,
            ended=sum(since <= end.last <= until for end in counted),
            started=sum(since <= each.started <= until for each in self._starts[role]),
            fewest=self._roles.fewest(role, min(each.last for each in ended), until) if is_seen else 0,
        )

    def younger_nodes(self, ends: Sequence[Lifetime]) -> YoungerNodes:
        """Count the possible successors of missing nodes, which must all have the same role.

        The result only includes the nodes that ended before the capture, and that are older than a possible successor.
        """
        taken = {start for end, start in self.matched_start.items() if end.lived or end not in self.missing}
        starts = [start for start in self._starts[self._roles.of(ends[0])] if start.lived and start not in taken]
        unseen = [end for end in ends if not end.lived and self._roles.pod(end).number is None]
        ended = [end for end in unseen if any(_is_younger(start, end) for start in starts)]
        fit_several_rollouts = _count_successors([*starts, *ended], ended) == len(ended)
        return YoungerNodes(ended, _count_successors(starts, ended), fit_several_rollouts)

    def _settle(self, role: Role) -> None:
        """Match the starts of a role with its ends."""
        starts, ends = self._starts[role], self._ends[role]
        ledger = _match(starts, ends)
        if any(end.lived for end in ledger.missing):
            ledger = _match_seen_ends_first(starts, ends) or ledger
        self.matched_start.update(ledger.matched_start)
        self.missing.update(ledger.missing)


def _match(starts: Sequence[Lifetime], ends: Sequence[Lifetime]) -> _Ledger:
    """Match starts with ends in chronological order."""
    events = [(start.started, "start", start) for start in starts]
    events += [(end.last, "end", end) for end in ends]
    matched_start: dict[Lifetime, Lifetime] = {}
    spare: deque[Lifetime] = deque()
    shortages: list[list[Lifetime]] = []  # ends close to each other, of which some still lack a start
    waiting: list[deque[Lifetime]] = []  # for each shortage: the ends that lack a start
    for time, event, member in sorted(events, key=lambda each: each[0]):
        while spare and spare[0].started < time - _OVERLAP:
            spare.popleft()
        if event == "start" and not shortages:
            spare.append(member)
        elif event == "start":
            matched_start[waiting[-1].popleft()] = member
            if not waiting[-1]:
                del shortages[-1], waiting[-1]
        elif start := _take_start(spare, member):
            matched_start[member] = start
        elif shortages and member.last - shortages[-1][-1].last <= _OVERLAP:
            shortages[-1].append(member)
            waiting[-1].append(member)
        else:
            shortages.append([member])
            waiting.append(deque([member]))
    missing: set[Lifetime] = set()
    for shortage in shortages:
        missing.update(shortage, _interchangeable(shortage[0], matched_start))
    return _Ledger(matched_start, missing)


def _match_seen_ends_first(starts: Sequence[Lifetime], ends: Sequence[Lifetime]) -> _Ledger | None:
    """Give each end that the capture shows a start, and the earlier ends what is left. Return None if that fails."""
    seen = [end for end in ends if end.lived]
    unseen = [end for end in ends if not end.lived]
    first = _match(starts, seen)
    if first.missing:
        return None
    taken = set(first.matched_start.values())
    left = [start for start in starts if start not in taken]
    # A node that started before the capture may just as well have replaced one of the earlier ends. It only excuses
    # a later end if the earlier ones have other successors, or else a crash soon after a rollout would go unreported.
    if any(start.started < start.first - _SAME_AGE for start in taken):
        newer = [start for start in left if start.lived and all(_is_younger(start, end) for end in seen)]
        if _count_successors(newer, unseen) < len(unseen):
            return None
    second = _match(left, unseen)
    return _Ledger(first.matched_start | second.matched_start, second.missing)


def _interchangeable(end: Lifetime, matched_start: Mapping[Lifetime, Lifetime]) -> Iterable[Lifetime]:
    """Yield the earlier ends whose start may as well count for this one. Any of them may be the missing node."""
    for other, start in matched_start.items():
        if start.started <= other.last <= end.last and _may_count(start, end):
            yield other


def _count_successors(starts: Iterable[Lifetime], ends: Iterable[Lifetime]) -> int:
    """Return how many of the ends can each be paired with a different, younger node."""
    oldest_first = sorted(ends, key=attrgetter("started"))
    paired = 0
    for start in sorted(starts, key=attrgetter("started")):
        if paired < len(oldest_first) and _is_younger(start, oldest_first[paired]):
            paired += 1
    return paired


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
