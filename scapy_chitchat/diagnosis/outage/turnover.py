# SPDX-License-Identifier: GPL-2.0-or-later
"""Tell a rollout from a loss, by checking whether each role got as many new nodes as it lost.

A Deployment's pods get new names in a rollout, and gossip doesn't show which node replaces which. So we simply match
each *leaver* (a node that left for good) with one *joiner* (a node with a new name) in the same role. The pairs are
only bookkeeping, and the user is just told the totals.

Each node is a ``Lifetime``. It joins at ``started``, and leaves at ``last``, the time of its last sign of life.

For example, take three searchers that have been running for hours:

    100 s   d joins     nobody is missing, so d is a *spare*
    105 s   a leaves    matched with d, since rollouts often start the new node first
    300 s   b leaves    there is no spare, so a *shortage* begins
    310 s   c leaves    becomes part of that shortage
    320 s   e joins     matched with b

The shortage is never made up. Since e could have replaced either b or c, both of them count as ``missing``.

A leaver is *seen* if the capture shows it alive (``Lifetime.lived``). An *unseen* one left before the capture, and its
``last`` is the latest possible time: when the capture first lists it. With an earlier time, a node that ran alongside
it for hours could pass for its successor.
"""

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from operator import attrgetter, itemgetter
from typing import NamedTuple

from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.outage.roles import UNKNOWN, Role, Roles
from scapy_chitchat.util.units import SECOND

_OVERLAP = 120 * SECOND
"""How far ahead of a leaver its replacement may join. If this is too short, slow rollouts look like lost nodes. If
it is too long, a scale-up hides a later crash."""
_SHORTAGE_GAP = 120 * SECOND
"""Nodes that leave within this time of each other are part of one shortage. If this is too short, we claim to know
which of them was replaced. If it is too long, a rollout gets mixed up with an earlier crash."""
_SAME_AGE = 10 * SECOND
"""Nodes that start within this time were deployed together, so one isn't a replacement for the other. If this is too
short, a node's sibling hides its crash. If it is too long, a node that fails at once seems to have no successor."""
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
    """The result of matching joiners with leavers. The fields are those of ``Turnover``, for a single role."""

    successor_of: dict[Lifetime, Lifetime]
    missing: set[Lifetime]


class Turnover:
    """The leavers and joiners in one cluster. A StatefulSet's pods don't count, since they keep their names."""

    def __init__(self, generations_by_name: Iterable[Sequence[Lifetime]], roles: Roles) -> None:
        """``generations_by_name`` has the generations of each node_id, oldest first."""
        self.successor_of: dict[Lifetime, Lifetime] = {}
        """The joiner that each leaver was matched with, if any."""
        self.missing: set[Lifetime] = set()
        """The leavers after which the role never got back to its former size. Some may have a successor."""
        self._roles = roles
        self._leavers: defaultdict[Role, list[Lifetime]] = defaultdict(list)
        joiners: defaultdict[Role, list[Lifetime]] = defaultdict(list)
        for generations in generations_by_name:
            oldest, newest = generations[0], generations[-1]
            if self._is_in_stateful_set(oldest):
                continue
            if oldest.started:
                joiners[roles.of(oldest)].append(oldest)
            if newest.is_gone:
                self._leavers[roles.of(newest)].append(newest)

        for role in self._leavers.keys() - {UNKNOWN}:
            self._match_role(role, joiners[role])

        # A capture has the keys of new nodes, but often not those of old ones. A leaver with an unknown role may
        # therefore have been replaced by a joiner of any role, so it goes last and gets whatever the others have left.
        leftovers = self._leftovers(chain.from_iterable(joiners.values()))
        self._match_role(UNKNOWN, leftovers)

        self._candidates = joiners | {UNKNOWN: leftovers}
        """For each role, the joiners that may have replaced its leavers."""

    def count(self, leavers: Sequence[Lifetime]) -> RoleCount:
        """Return the totals for the role of these leavers, over the time that they and their successors span."""
        role = self._roles.of(leavers[0])
        leave_times = [leaver.last for leaver in leavers]
        join_times = [self.successor_of[leaver].started for leaver in leavers if leaver in self.successor_of]
        since = min(leave_times + join_times)
        until = max(leave_times + join_times)
        joined = sum(since <= joiner.started <= until for joiner in self._candidates[role])
        left = [leaver for leaver in self._leavers[role] if since <= leaver.last <= until]

        if not all(leaver.lived for leaver in leavers):
            # This began before the capture, so we can't know how many nodes stayed in service.
            return RoleCount(role, ended=len(left), started=joined, fewest=0)

        # These nodes left during the capture. Any that were already missing by then are reported separately.
        left = [leaver for leaver in left if not self._went_missing_before_capture(leaver)]
        fewest = 0 if role == UNKNOWN else self._roles.fewest(role, min(leave_times), until)
        return RoleCount(role, ended=len(left), started=joined, fewest=fewest)

    def rollout_before_capture(self, leavers: Sequence[Lifetime]) -> PossibleRollout:
        """Look for younger nodes that may have replaced these missing ones, which must all have the same role."""
        role = self._roles.of(leavers[0])
        successors = self._possible_successors(role)
        unseen = [leaver for leaver in leavers if not leaver.lived and not self._is_in_stateful_set(leaver)]
        old_nodes = [leaver for leaver in unseen if any(_is_younger(joiner, leaver) for joiner in successors)]
        return PossibleRollout(
            old_nodes,
            successor_count=_count_successors(successors, old_nodes),
            may_be_several=_count_successors([*successors, *old_nodes], old_nodes) == len(old_nodes),
        )

    def _possible_successors(self, role: Role) -> list[Lifetime]:
        """Return the live candidates that are still free to replace a node that went missing before the capture."""
        pairs = self.successor_of.items()
        taken = {joiner for leaver, joiner in pairs if not self._went_missing_before_capture(leaver)}
        return [joiner for joiner in self._candidates[role] if joiner.lived and joiner not in taken]

    def _is_in_stateful_set(self, member: Lifetime) -> bool:
        return self._roles.pod(member).number is not None

    def _went_missing_before_capture(self, leaver: Lifetime) -> bool:
        return not leaver.lived and leaver in self.missing

    def _leftovers(self, joiners: Iterable[Lifetime]) -> list[Lifetime]:
        """Return the joiners that are still unmatched, except for pods, which only replace pods in their workload."""
        taken = set(self.successor_of.values())
        return [joiner for joiner in joiners if joiner not in taken and not self._roles.pod(joiner).workload]

    def _match_role(self, role: Role, joiners: Sequence[Lifetime]) -> None:
        """Match a role's leavers with these joiners, and add the result to ``successor_of`` and ``missing``."""
        leavers = self._leavers[role]
        matching = _match(joiners, leavers)
        if any(leaver.lived for leaver in matching.missing):
            # An unseen leaver may have taken the joiner that a seen one needs.
            matching = _match_seen_first(joiners, leavers) or matching
        self.successor_of.update(matching.successor_of)
        self.missing.update(matching.missing)


class _Shortage(NamedTuple):
    """Nodes that left close together, and haven't all been matched yet."""

    leavers: list[Lifetime]
    unmatched: deque[Lifetime]


class _Matcher:
    """Matches joiners with leavers, which must be added in chronological order."""

    def __init__(self) -> None:
        self._successor_of: dict[Lifetime, Lifetime] = {}
        self._spares: deque[Lifetime] = deque()
        """The nodes that joined while nobody was missing, oldest first."""
        self._shortages: list[_Shortage] = []

    def add_joiner(self, joiner: Lifetime) -> None:
        if not self._shortages:
            self._spares.append(joiner)
            return
        # Use the latest shortage, or else a rollout would hide a much earlier crash. Within a shortage, we assume
        # that nodes are replaced in the order in which they left.
        latest = self._shortages[-1]
        self._successor_of[latest.unmatched.popleft()] = joiner
        if not latest.unmatched:
            self._shortages.pop()

    def add_leaver(self, leaver: Lifetime) -> None:
        spare = self._take_spare(leaver)
        if spare:
            self._successor_of[leaver] = spare
            return
        if not self._continues_shortage(leaver):
            self._shortages.append(_Shortage([], deque()))
        latest = self._shortages[-1]
        latest.leavers.append(leaver)
        latest.unmatched.append(leaver)

    def result(self) -> _Matching:
        missing: set[Lifetime] = set()
        for shortage in self._shortages:
            missing.update(shortage.leavers)
            missing.update(self._interchangeable_with(shortage.leavers[0]))
        return _Matching(self._successor_of, missing)

    def _take_spare(self, leaver: Lifetime) -> Lifetime | None:
        """Remove and return the oldest spare that could have replaced this leaver."""
        spares = self._spares
        while spares and spares[0].started < leaver.last - _OVERLAP:
            spares.popleft()
        # If one spare is young enough, so are all the later ones, which lets us bisect.
        index = bisect_left(spares, True, key=lambda joiner: _may_replace(joiner, leaver))
        if index == len(spares):
            return None
        spare = spares[index]
        del spares[index]
        return spare

    def _continues_shortage(self, leaver: Lifetime) -> bool:
        if not self._shortages:
            return False
        previous = self._shortages[-1].leavers[-1]
        return leaver.last - previous.last <= _SHORTAGE_GAP

    def _interchangeable_with(self, leaver: Lifetime) -> Iterator[Lifetime]:
        """Yield the earlier leavers that took a spare which would also fit this one. Either could be missing."""
        for other, joiner in self._successor_of.items():
            was_spare = joiner.started <= other.last
            left_earlier = other.last <= leaver.last
            if was_spare and left_earlier and _may_replace(joiner, leaver):
                yield other


def _match(joiners: Sequence[Lifetime], leavers: Sequence[Lifetime]) -> _Matching:
    """Match joiners with leavers in chronological order."""
    events = [(joiner.started, "joins", joiner) for joiner in joiners]
    events += [(leaver.last, "leaves", leaver) for leaver in leavers]
    matcher = _Matcher()
    for _, event, member in sorted(events, key=itemgetter(0)):
        if event == "joins":
            matcher.add_joiner(member)
        else:
            matcher.add_leaver(member)
    return matcher.result()


def _match_seen_first(joiners: Sequence[Lifetime], leavers: Sequence[Lifetime]) -> _Matching | None:
    """Give each seen leaver a joiner, and the unseen ones what is left.

    Return None if a seen leaver still gets no joiner, or if the result could hide a crash.
    """
    seen = [leaver for leaver in leavers if leaver.lived]
    unseen = [leaver for leaver in leavers if not leaver.lived]
    seen_matching = _match(joiners, seen)
    if seen_matching.missing:
        return None
    taken = set(seen_matching.successor_of.values())
    leftovers = [joiner for joiner in joiners if joiner not in taken]
    if _could_hide_crash(taken, leftovers, seen, unseen):
        return None
    unseen_matching = _match(leftovers, unseen)
    return _Matching(seen_matching.successor_of | unseen_matching.successor_of, unseen_matching.missing)


def _could_hide_crash(
    taken: set[Lifetime], leftovers: list[Lifetime], seen: list[Lifetime], unseen: list[Lifetime]
) -> bool:
    """Return whether the ``seen`` leavers have ``taken`` a joiner that may really have replaced an ``unseen`` leaver.

    For example::

        -50 s   c joins
          0 s   the capture begins, and a is already gone
         40 s   b leaves

    Here c could be b's replacement. But it may just as well have replaced a, in which case b has crashed. So c only
    replaces b if there is another successor for a among the ``leftovers``. That node has to be younger than b as well.
    If this is a rollout, b is one of the old nodes, and so is any node that is as old as b.
    """
    if not any(_started_before_capture(joiner) for joiner in taken):
        return False
    live = [joiner for joiner in leftovers if joiner.lived]
    successors = [joiner for joiner in live if all(_is_younger(joiner, leaver) for leaver in seen)]
    return _count_successors(successors, unseen) < len(unseen)


def _started_before_capture(member: Lifetime) -> bool:
    time_until_listed = member.first - member.started
    return time_until_listed > _DISCOVERY_TIME


def _count_successors(joiners: Iterable[Lifetime], leavers: Iterable[Lifetime]) -> int:
    """Return how many of the leavers can each be paired with a different, younger node."""
    oldest_first = sorted(leavers, key=attrgetter("started"))
    paired = 0
    for joiner in sorted(joiners, key=attrgetter("started")):
        if paired < len(oldest_first) and _is_younger(joiner, oldest_first[paired]):
            paired += 1
    return paired


def _may_replace(joiner: Lifetime, leaver: Lifetime) -> bool:
    return _is_younger(joiner, leaver) and joiner.started >= leaver.last - _OVERLAP


def _is_younger(one: Lifetime, other: Lifetime) -> bool:
    return one.started > other.started + _SAME_AGE
