# SPDX-License-Identifier: GPL-2.0-or-later
"""Detects when a cluster splits into groups that don't hear each other, and when they come back together.

About once a second, ``Splits.update`` divides the nodes into *groups* that hear each other's heartbeats (hearing.py).
If there is more than one, a *split* begins, and those groups become its *sides*. Later updates compare the current
groups with the sides. For example, with one round per second:

=====  =========================================================================================================== Time
What happens =====
=========================================================================================================== 60 s   A
firewall cuts c off from a and b. 71 s   The heartbeats that a and b have for c are over ten seconds old, and vice
versa. The groups are {a, b} and        {c}, so a split begins. It is dated back to 60 s, when they were last up to
date. 90 s   The firewall is removed, and requests between the sides are answered again. 92 s   The heartbeats have
caught up, so one group has nodes from both sides. The split has healed, as of 90 s. =====
===========================================================================================================

Only *active* nodes are considered, meaning those that have been running without a pause for some time. A node that has
just started or woken up has old heartbeats for everyone, and would look like a side of its own.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from math import inf

import msgspec

from scapy_chitchat.cluster.base.clock import ClusterClock
from scapy_chitchat.cluster.base.emitter import Emit
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.inference.timing import Timing
from scapy_chitchat.cluster.nodes.life import Life
from scapy_chitchat.cluster.nodes.liveness_rules import counts_in_state, longest_pause, longest_silence
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.nodes.owners import Owners
from scapy_chitchat.cluster.traffic.peers import RecentPairs
from scapy_chitchat.records.identity import ChitchatId

_SPREAD_ROUNDS = 3
"""How many rounds a heartbeat takes to reach every node. If this is too low, a node that has just started looks cut
off. If it is too high, splits are noticed later."""
_MAX_UPDATES = 30
"""The number of updates whose heartbeats are kept. They cover a longer time than it takes to notice a split."""
_GIVEN_UP_AFTER = 600 * SECOND
"""How long a side may be silent before we stop expecting its split to heal. This is generous, because a running node
that gets no ARP replies sends nothing at all. Until then, the split is checked in every update."""


class Split(msgspec.Struct, eq=False):
    """A period in which groups of running nodes don't hear each other."""

    groups: list[set[int]]
    """The generations of each side, including those that have joined it since."""
    sides: list[list[str]]
    """The node_ids of each side at the start, the largest side first."""
    since: int
    frame: int | None
    """The frame at which the split was detected."""
    from_start: bool
    """Whether the split began before the capture."""
    are_strangers: bool
    """Whether the groups have never known each other."""
    lost_from: int | None
    """For a one-way split between two sides, the index of the side whose messages are lost. Otherwise None."""
    until: int | None = None
    """When the split ended, or None if it is ongoing."""
    has_healed: bool = False
    """Whether it ended because the sides hear each other again, rather than because only one side was left."""
    joined_by: Sequence[str] = ()
    """If the sides were strangers, the new nodes that were there when they merged."""
    answered_since: int = 0
    """When requests between the sides started being answered again, or 0 if they haven't."""

    def sides_of(self, group: Collection[int]) -> tuple[int, ...]:
        """Return the indexes of the sides that contain any of these generations."""
        return tuple(index for index, side in enumerate(self.groups) if not side.isdisjoint(group))

    def regrouped(self, groups: list[set[int]], sides: list[list[str]]) -> None:
        """Replace the sides, because the split turns out to have had more of them from the start."""
        self.groups, self.sides, self.lost_from = groups, sides, None

    def continued(self, groups: list[set[int]]) -> None:
        """Extend each side with the current ``groups`` that overlap it."""
        for group in groups:
            for index in self.sides_of(group):
                self.groups[index] = self.groups[index] | group

    def last_answered(self, time: int, recently: int) -> None:
        """Record the ``time`` of the last answer between the sides. It only counts if it is later than ``recently``."""
        if time <= max(self.since + SECOND, recently):
            self.answered_since = 0
        elif not self.answered_since:
            self.answered_since = time

    def healed(self, now: int, active: set[str]) -> None:
        """End the split, because its sides hear each other again. ``active`` has the node_ids of all active nodes."""
        self.until = self.answered_since or now
        self.has_healed = True
        if self.are_strangers:
            self.joined_by = sorted(active.difference(*self.sides))

    def lost_other_sides(self, time: int) -> None:
        """End the split, because only one side has shown any sign of life since ``time``."""
        self.until = time


class Splits:
    """Finds and remembers the splits of one cluster. A side may split again, so several can be ongoing at once."""

    def __init__(
        self,
        observers: Mapping[int, Observer],
        owners: Owners,
        timing: Timing,
        recent_pairs: RecentPairs,
        ids: list[ChitchatId],
        clock: ClusterClock,
        emit: Emit,
    ) -> None:
        self._observers = observers
        self._owners = owners
        self._timing = timing
        self._recent_pairs = recent_pairs
        self._ids = ids
        self._clock = clock
        self._emit = emit
        self._next_update = 0
        self._heartbeats: deque[tuple[int, dict[int, int]]] = deque(maxlen=_MAX_UPDATES)
        """The time of each recent update, and the highest heartbeat of each live generation then."""
        self._ongoing: list[Split] = []
        self._ended: list[Split] = []

    def update(self, now: int) -> None:
        """Check whether a split has begun or ended. This runs at most once per second, and once per round."""
        if now < self._next_update or not self._timing.interval:
            return
        self._next_update = now + max(SECOND, self._timing.interval)
        live = self._owners.live(self._timing.interval)
        self._heartbeats.append((now, {generation: life.heartbeat for generation, life in live.items()}))
        active = self._active_nodes(live, now)
        unheard = self._unheard(active, now)
        if not self._ongoing and not any(unheard.values()):
            return
        # that others hear a deaf node proves no end: only its own digest does
        deaf = (split.groups[1 - split.lost_from] for split in self._ongoing if split.lost_from is not None)
        groups = _groups(active.difference(*deaf) | unheard.keys(), unheard)
        groups.sort(key=lambda group: (-len(group), _node_ids([group], self._ids)))
        for split in self._ongoing:
            self._continue_split(split, groups, active, now)
        self._ended += (split for split in self._ongoing if split.until)
        self._ongoing = [split for split in self._ongoing if not split.until]
        by_sides: defaultdict[object, list[set[int]]] = defaultdict(list)
        for group in groups:
            by_sides[tuple(split.sides_of(group) for split in self._ongoing)].append(group)
        for separated in by_sides.values():
            if len(separated) > 1:
                self._begin_split(separated, groups, unheard)

    def since(self, time: int) -> Iterator[Split]:
        """Yield the ongoing splits, and then those that ended after ``time`` or shortly before it, latest first."""
        for split in self._ongoing:
            until = self._last_with_two_sides(split)
            is_over = self._owners.idle.watched(until, self._clock.time) > longest_silence(self._timing.interval)
            yield msgspec.structs.replace(split, until=until) if is_over else split
        for split in reversed(self._ended):
            if (split.until or 0) + _GIVEN_UP_AFTER < time:
                return
            yield split

    def forget(self, before: int) -> None:
        """Forget the splits that ended before this time."""
        self._ended = [split for split in self._ended if (split.until or 0) >= before]

    def _last_with_two_sides(self, split: Split) -> int:
        """Return the last time at which at least two of a split's sides showed signs of life."""
        lives = self._owners.lives
        signs = sorted(
            max((lives[each].last_rise for each in side if each in lives), default=0) for side in split.groups
        )
        return max(signs[-2], split.since)

    def _active_nodes(self, live: dict[int, Life], now: int) -> set[int]:
        """Return the generations that have been running for so long that every node ought to be hearing them."""
        interval, observers = self._timing.interval, self._observers
        since = now - longest_silence(interval) - _SPREAD_ROUNDS * interval
        if since >= self._clock.began:
            # The capture shows the first heartbeats one by one. A split would lack the nodes that came a moment later.
            since = max(since, self._clock.began + _SPREAD_ROUNDS * interval)
        return {
            generation
            for generation, life in live.items()
            if life.active_since <= since
            and now - life.last_rise <= longest_pause(interval)
            and (generation not in observers or len(observers[generation].last_digest) != 1)
        }

    def _unheard(self, active: set[int], now: int) -> dict[int, set[int]]:
        """Find out which of the active nodes each of them doesn't hear."""
        found = {}
        for observer in (self._observers[each] for each in active if each in self._observers):
            latest = observer.last_digest_at - longest_silence(self._timing.interval)
            earlier = next((heartbeats for time, heartbeats in reversed(self._heartbeats) if time <= latest), None)
            if earlier and counts_in_state(observer.last_digest_at, now, self._timing.interval):
                heartbeat_of = observer.last_digest.heartbeat_of
                found[observer.generation] = {each for each in active if heartbeat_of(each) < earlier.get(each, 0)}
        return found

    def _last_heard(self, observer: int, subject: int) -> int:
        """Return roughly when an observer last had a subject's newest heartbeat, or 0 if that predates the capture."""
        known = self._observers[observer].last_digest.heartbeat_of(subject)
        times = (time for time, heartbeats in reversed(self._heartbeats) if heartbeats.get(subject, inf) <= known)
        return next(times, self._heartbeats[0][0] if len(self._heartbeats) == _MAX_UPDATES else 0)

    def _begin_split(self, groups: list[set[int]], all_groups: list[set[int]], unheard: dict[int, set[int]]) -> None:
        """Record and report a split between ``groups``, unless they turn out to be answering each other.

        If an ongoing split began at about the same time, this is the same incident. That split gets ``all_groups`` as
        its sides instead.
        """
        observers = self._observers
        side_of = {generation: number for number, group in enumerate(groups) for generation in group}
        last_heard = [
            self._last_heard(generation, other)
            for generation in side_of.keys() & unheard.keys()
            for other in unheard[generation] & side_of.keys()
            if other in observers[generation].last_digest and side_of[other] != side_of[generation]
        ]
        since = max(last_heard, default=0)
        if self._last_answer_between(groups) > since + SECOND:
            return
        for split in self._ongoing:
            if abs(split.since - (since or self._clock.began)) <= longest_pause(self._timing.interval):
                split.regrouped(all_groups, _node_ids(all_groups, self._ids))
                return
        split = Split(
            groups=groups,
            sides=_node_ids(groups, self._ids),
            since=since or self._clock.began,
            frame=self._clock.frame,
            from_start=not since,
            are_strangers=not last_heard,
            lost_from=self._lost_from(groups, unheard.keys(), since or self._clock.began) if len(groups) == 2 else None,
        )
        self._ongoing.append(split)
        if last_heard:
            self._report(split)

    def _lost_from(self, groups: list[set[int]], observers: Set[int], since: int) -> int | None:
        """Return the index of the group whose messages are lost, if a split only goes one way. Otherwise return None.

        That group still hears the other one well after the split began, but isn't heard itself.
        """
        one, other = groups
        well_after = since + _SPREAD_ROUNDS * self._timing.interval
        hears = [
            min((self._last_heard(observer, each) for observer in near & observers for each in far), default=0)
            > well_after
            for near, far in ((one, other), (other, one))
        ]
        return None if hears[0] == hears[1] else hears.index(True)

    def _last_answer_between(self, groups: Iterable[Iterable[int]]) -> int:
        """Return when two generations of different groups last answered each other; 0 if they never did."""
        side_of = {generation: number for number, group in enumerate(groups) for generation in group}
        # a captured answer may be lost on its further way, but not if it has an answer itself
        answers = (
            min(pair.answered_at, pair.back.answered_at)
            for source, destination, pair in self._recent_pairs.at(self._clock.time)
            if source in side_of and destination in side_of and side_of[source] != side_of[destination]
        )
        return max(answers, default=0)

    def _continue_split(self, split: Split, groups: list[set[int]], active: Iterable[int], now: int) -> None:
        """Check whether a split has ended, given the current ``groups``. If it hasn't, add any new nodes to its sides.

        Heartbeats can take up to 13 rounds to prove that it has healed, so we date the end from the first answers
        between the sides.
        """
        answered_at = self._last_answer_between(split.groups)
        split.last_answered(answered_at, recently=now - longest_silence(self._timing.interval))
        if any(len(split.sides_of(group)) > 1 for group in groups):
            split.healed(now, {self._ids[each].node_id for each in active})
            if not split.are_strangers:
                self._report(split)
        elif now - (last := self._last_with_two_sides(split)) > _GIVEN_UP_AFTER:
            split.lost_other_sides(last)
        else:
            split.continued(groups)

    def _report(self, split: Split) -> None:
        until = {"until": split.until} if split.until else {}
        from_start = {"from_start": True} if split.from_start else {}
        self._emit("split", None, sides=split.sides, since=split.since, **until, **from_start)


def _node_ids(groups: Iterable[Collection[int]], ids: list[ChitchatId]) -> list[list[str]]:
    """Return the node_ids of each group."""
    return [sorted({ids[generation].node_id for generation in group}) for group in groups]


def _groups(active: set[int], unheard: dict[int, set[int]]) -> list[set[int]]:
    """Return the groups of nodes that hear each other, directly or through others.

    A node without a recent digest connects no groups. Of those that hear it, it joins the one that hears the fewest.
    """
    groups: list[set[int]] = []
    for node, missed in unheard.items():
        touching = [
            group for group in groups if any(each not in missed and node not in unheard[each] for each in group)
        ]
        groups = [group for group in groups if group not in touching] + [{node}.union(*touching)]
    left = active - unheard.keys()
    missed_by_all = [set.intersection(*(unheard[each] for each in group)) for group in groups]
    for group, missed in sorted(zip(groups, missed_by_all, strict=True), key=lambda pair: -len(pair[1])):
        group |= left - missed
        left &= missed
    return groups
