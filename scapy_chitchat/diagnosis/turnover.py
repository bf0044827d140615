# SPDX-License-Identifier: GPL-2.0-or-later
"""Tell a rollout from a loss, by checking whether each role got as many new nodes as it lost.

A Deployment's pods get new names in a rollout, and gossip doesn't show which node replaces which. So we simply match
each *end* (a node that left for good) with one *start* (a node with a new name) in the same role. The pairs are only
bookkeeping, and the user is just told the totals. Both ends and starts are represented by the node's ``Lifetime``.

For example, take three searchers that have been running for hours:

    100 s   d starts    nobody is missing, so d is a spare
    105 s   a ends      matched with d, since rollouts often start the new node first
    300 s   b ends      there is no spare, so a *shortage* begins
    310 s   c ends      joins that shortage
    320 s   e starts    matched with b

The shortage is never made up. Since e could have replaced either b or c, both of them count as ``missing``.

An end is *seen* if the capture shows the node alive (``Lifetime.lived``). Otherwise the node ended before the capture,
and we assume the latest possible time: when the capture first lists it. With an earlier time, a node that ran
alongside it for hours could pass for its successor.

Such an *unseen* end can take the start that a seen end needs. So if a seen end is left missing, we match again with the
seen ends first, and use that result if it is convincing (``_match_seen_ends_first``).
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from operator import attrgetter, itemgetter
from typing import NamedTuple

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.roles import UNKNOWN, Role, Roles

_OVERLAP = 120 * SECOND
"""How long before an end a start still counts as its replacement. If this is too short, slow rollouts look like lost
nodes. If it is too long, a scale-up excuses a later crash."""
_SAME_AGE = 10 * SECOND
"""Nodes that start within this time were deployed together, so one isn't a replacement for the other. If this is too
short, a node's sibling excuses its crash. If it is too long, a node that fails at once seems to have no successor."""
_DISCOVERY_TIME = 10 * SECOND
"""How long a new node may take to appear in the capture. If it took longer, we assume that it predates the capture."""


class RoleCount(NamedTuple):
    """How many nodes left and joined a role during some time."""

    role: Role
    ended: int
    started: int
    fewest: int
    """The smallest number of its nodes in service, or 0 if that is unknown."""


class PossibleRollout(NamedTuple):
    """How well a rollout before the capture would explain why some of a role's nodes are missing."""

    old_nodes: list[Lifetime]
    """The nodes that ended before the capture, and that are older than a possible successor."""
    successor_count: int
    """How many of them can each be paired with a different, younger node."""
    may_be_several: bool
    """Whether there are enough successors if there were several rollouts, so that old nodes replaced each other."""

    @property
    def is_complete(self) -> bool:
        """Whether every old node has a successor."""
        return self.successor_count == len(self.old_nodes)


class _Matching(NamedTuple):
    """The result of matching starts with ends. The fields are those of ``Turnover``, for a single role."""

    matched_start: dict[Lifetime, Lifetime]
    missing: set[Lifetime]


class Turnover:
    """The ends and starts in one cluster. A StatefulSet's pods are left out, because they return under their names."""

    def __init__(self, generations_by_name: Iterable[Sequence[Lifetime]], roles: Roles) -> None:
        """``generations_by_name`` has the generations of each node_id, oldest first."""
        self.matched_start: dict[Lifetime, Lifetime] = {}
        """The start that each end was matched with, if any."""
        self.missing: set[Lifetime] = set()
        """The ends after which the role never got back to its former size. Some may have a matched start."""
        self._roles = roles
        self._ends: defaultdict[Role, list[Lifetime]] = defaultdict(list)
        self._starts: defaultdict[Role, list[Lifetime]] = defaultdict(list)
        for generations in generations_by_name:
            first, last = generations[0], generations[-1]
            if self._is_in_stateful_set(first):
                continue
            if first.started:
                self._starts[roles.of(first)].append(first)
            if last.is_gone:
                self._ends[roles.of(last)].append(last)

        for role in self._ends.keys() - {UNKNOWN}:
            self._match_role(role)
        self._leftovers = self._leftover_starts()
        self._match_role(UNKNOWN)

    def count(self, ends: Sequence[Lifetime]) -> RoleCount:
        """Return the totals for the role of these ends, over the time that they and their matched starts cover."""
        role = self._roles.of(ends[0])
        end_times = [end.last for end in ends]
        start_times = [self.matched_start[end].started for end in ends if end in self.matched_start]
        since = min(end_times + start_times)
        until = max(end_times + start_times)

        role_ends = self._ends[role]
        fewest = 0
        all_are_seen = all(end.lived for end in ends)
        if all_are_seen:
            role_ends = [end for end in role_ends if not self._went_missing_before_capture(end)]  # reported separately
            if role != UNKNOWN:
                fewest = self._roles.fewest(role, min(end_times), until)
        ended = sum(since <= end.last <= until for end in role_ends)
        started = sum(since <= start.started <= until for start in self._candidates(role))
        return RoleCount(role, ended, started, fewest)

    def rollout_before_capture(self, ends: Sequence[Lifetime]) -> PossibleRollout:
        """Look for younger nodes that may have replaced these missing ones, which must all have the same role."""
        role = self._roles.of(ends[0])
        successors = self._possible_successors(role)
        unseen = [end for end in ends if not end.lived and not self._is_in_stateful_set(end)]
        old_nodes = [end for end in unseen if any(_is_younger(start, end) for start in successors)]
        return PossibleRollout(
            old_nodes,
            successor_count=_count_successors(successors, old_nodes),
            may_be_several=_count_successors([*successors, *old_nodes], old_nodes) == len(old_nodes),
        )

    def _candidates(self, role: Role) -> list[Lifetime]:
        """Return the starts that may have replaced an end in this role.

        A capture has the keys of new nodes, but often not those of old ones. An end with an unknown role may therefore
        have been replaced by a start of any role, as long as that role didn't need the start itself.
        """
        return self._leftovers if role == UNKNOWN else self._starts[role]

    def _possible_successors(self, role: Role) -> list[Lifetime]:
        """Return the live candidates that are still free to replace a node that went missing before the capture."""
        taken = {start for end, start in self.matched_start.items() if not self._went_missing_before_capture(end)}
        return [start for start in self._candidates(role) if start.lived and start not in taken]

    def _is_in_stateful_set(self, member: Lifetime) -> bool:
        return self._roles.pod(member).number is not None

    def _went_missing_before_capture(self, end: Lifetime) -> bool:
        return not end.lived and end in self.missing

    def _leftover_starts(self) -> list[Lifetime]:
        """Return the unmatched starts of all roles, except for pods, which only replace pods in their workload."""
        taken = set(self.matched_start.values())
        starts = chain.from_iterable(self._starts.values())
        return [start for start in starts if start not in taken and not self._roles.pod(start).workload]

    def _match_role(self, role: Role) -> None:
        starts, ends = self._candidates(role), self._ends[role]
        matching = _match(starts, ends)
        if any(end.lived for end in matching.missing):
            matching = _match_seen_ends_first(starts, ends) or matching
        self.matched_start.update(matching.matched_start)
        self.missing.update(matching.missing)


class _Shortage(NamedTuple):
    """Ends that came close together, and haven't all been matched yet."""

    ends: list[Lifetime]
    unmatched: deque[Lifetime]


class _Matcher:
    """Matches starts with ends, which must be added in chronological order."""

    def __init__(self) -> None:
        self._matched_start: dict[Lifetime, Lifetime] = {}
        self._spares: deque[Lifetime] = deque()
        """The starts that came while nobody was missing, oldest first."""
        self._shortages: list[_Shortage] = []

    def add_start(self, start: Lifetime) -> None:
        if not self._shortages:
            self._spares.append(start)
            return
        # Use the latest shortage, or else a rollout would excuse a much earlier crash. Within a shortage, we assume
        # that nodes are replaced in the order in which they left.
        latest = self._shortages[-1]
        self._matched_start[latest.unmatched.popleft()] = start
        if not latest.unmatched:
            self._shortages.pop()

    def add_end(self, end: Lifetime) -> None:
        spare = self._take_spare(end)
        if spare:
            self._matched_start[end] = spare
            return
        if not self._continues_shortage(end):
            self._shortages.append(_Shortage([], deque()))
        latest = self._shortages[-1]
        latest.ends.append(end)
        latest.unmatched.append(end)

    def result(self) -> _Matching:
        missing: set[Lifetime] = set()
        for shortage in self._shortages:
            missing.update(shortage.ends)
            missing.update(self._interchangeable_with(shortage.ends[0]))
        return _Matching(self._matched_start, missing)

    def _take_spare(self, end: Lifetime) -> Lifetime | None:
        """Remove and return the oldest spare that could have replaced this end."""
        spares = self._spares
        while spares and spares[0].started < end.last - _OVERLAP:
            spares.popleft()
        # If one spare is young enough, so are all the later ones, which lets us bisect.
        index = bisect_left(spares, True, key=lambda start: _may_replace(start, end))
        if index == len(spares):
            return None
        spare = spares[index]
        del spares[index]
        return spare

    def _continues_shortage(self, end: Lifetime) -> bool:
        if not self._shortages:
            return False
        previous = self._shortages[-1].ends[-1]
        return end.last - previous.last <= _OVERLAP

    def _interchangeable_with(self, end: Lifetime) -> Iterator[Lifetime]:
        """Yield the earlier ends that took a spare which would also fit this one. Either could be the missing node."""
        for other, start in self._matched_start.items():
            if start.started <= other.last <= end.last and _may_replace(start, end):
                yield other


def _match(starts: Sequence[Lifetime], ends: Sequence[Lifetime]) -> _Matching:
    """Match starts with ends in chronological order."""
    events = [(start.started, "start", start) for start in starts]
    events += [(end.last, "end", end) for end in ends]
    matcher = _Matcher()
    for _, event, member in sorted(events, key=itemgetter(0)):
        if event == "start":
            matcher.add_start(member)
        else:
            matcher.add_end(member)
    return matcher.result()


def _match_seen_ends_first(starts: Sequence[Lifetime], ends: Sequence[Lifetime]) -> _Matching | None:
    """Give each seen end a start, and the ends from before the capture what is left.

    Return None if a seen end still gets no start, or if the result could hide a crash.
    """
    seen = [end for end in ends if end.lived]
    unseen = [end for end in ends if not end.lived]
    seen_matching = _match(starts, seen)
    if seen_matching.missing:
        return None
    taken = set(seen_matching.matched_start.values())
    leftovers = [start for start in starts if start not in taken]
    if _could_hide_crash(taken, leftovers, seen, unseen):
        return None
    unseen_matching = _match(leftovers, unseen)
    return _Matching(seen_matching.matched_start | unseen_matching.matched_start, unseen_matching.missing)


def _could_hide_crash(
    taken: set[Lifetime], leftovers: list[Lifetime], seen: list[Lifetime], unseen: list[Lifetime]
) -> bool:
    """Return whether the ``seen`` ends have ``taken`` a start that may really have replaced an ``unseen`` end.

    For example::

        -50 s   c starts
          0 s   the capture begins, and a is already gone
         40 s   b ends

    Here c could be b's replacement. But it may just as well have replaced a, in which case b has crashed. So c only
    excuses b if there is another successor for a among the ``leftovers``.
    """
    if not any(_started_before_capture(start) for start in taken):
        return False
    live = [start for start in leftovers if start.lived]
    successors = [start for start in live if all(_is_younger(start, end) for end in seen)]
    return _count_successors(successors, unseen) < len(unseen)


def _started_before_capture(member: Lifetime) -> bool:
    return member.started < member.first - _DISCOVERY_TIME


def _count_successors(starts: Iterable[Lifetime], ends: Iterable[Lifetime]) -> int:
    """Return how many of the ends can each be paired with a different, younger node."""
    oldest_first = sorted(ends, key=attrgetter("started"))
    paired = 0
    for start in sorted(starts, key=attrgetter("started")):
        if paired < len(oldest_first) and _is_younger(start, oldest_first[paired]):
            paired += 1
    return paired


def _may_replace(start: Lifetime, end: Lifetime) -> bool:
    return _is_younger(start, end) and start.started >= end.last - _OVERLAP


def _is_younger(one: Lifetime, other: Lifetime) -> bool:
    return one.started > other.started + _SAME_AGE
