# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out which nodes do not hear each other, and when a cluster is split.

Every digest repeats the highest heartbeats that its sender knows. So a node does not hear another one, on any way, if
the other's heartbeat stands still in its digests and rises elsewhere. This needs no messages between the two nodes, and
the capture may begin after the fault.

Nodes that hear each other, directly or through others, are one side. Two sides are a split. Only nodes that were active
all the time count: one that starts, stands still or wakes knows old heartbeats, and others do not know its own.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from scapy_chitchat.cluster.lifetimes import longest_pause, longest_silence
from scapy_chitchat.cluster.liveness import SECOND

if TYPE_CHECKING:
    from scapy_chitchat.cluster.tracker import Tracker

_SPREAD_ROUNDS = 3
"""The number of rounds after which all nodes know the heartbeat of a node that has started, and it knows theirs."""
_MOST_SPLITS = 1000
"""The number of past splits that are remembered."""


class Unheard(NamedTuple):
    """The nodes that one node does not hear."""

    since: int
    """The latest time at which it may have heard them."""
    nodes: set[int]


class Split(msgspec.Struct):
    """A time in which groups of living nodes do not hear each other."""

    sides: list[list[str]]
    """The node_ids of each group, the largest group first."""
    since: int
    until: int | None
    """None if the split lasts."""
    frame: int | None
    """The frame that showed the split."""
    from_start: bool
    """Whether the split began before the capture."""
    are_strangers: bool
    """Whether the groups have never known each other."""
    lost_from: int | None = None
    """Of two sides, the place of the one whose messages are lost, if those of the other side arrive."""
    joined_by: Sequence[str] = ()
    """The nodes that had just started when strangers became one cluster."""
    answered_since: int = 0
    """The time since which requests between the sides are answered again; 0 if they are not."""


class Outages:
    """Finds and remembers the splits of one cluster: times in which groups of living nodes do not hear each other."""

    def __init__(self, tracker: Tracker) -> None:
        self._tracker = tracker
        self._next_update = 0
        self.splits: deque[Split] = deque(maxlen=_MOST_SPLITS)
        """Only the last one can last."""

    @property
    def current(self) -> Split | None:
        """The split that has not ended; None if there is none."""
        return self.splits[-1] if self.splits and self.splits[-1].until is None else None

    def update(self, now: int) -> None:
        """Find out whether a split of the cluster begins or ends. Do so at most once a second."""
        if now < self._next_update or not self._tracker.interval:
            return
        self._next_update = now + max(SECOND, self._tracker.interval)
        active = self._active_nodes(now)
        unheard = self._unheard(active)
        split = self.current
        if not split and not any(entry.nodes for entry in unheard.values()):
            return
        groups = _merged({generation} | self._heard_by(generation, active, unheard) for generation in unheard)
        if split:
            self._continue_split(split, groups, active, now)
        elif len(groups) > 1:
            self._begin_split(groups, unheard)

    def forget(self) -> None:
        """Forget the present split if fewer than two of its sides are left, because generations were forgotten."""
        split, tracker = self.current, self._tracker
        known = {tracker.ids[generation].node_id for generation in tracker.lives}
        if split and sum(not known.isdisjoint(side) for side in split.sides) < 2:
            self.splits.pop()

    def _active_nodes(self, now: int) -> dict[int, int]:
        """Return the generations whose heartbeat rises, each with the time at which all other nodes have noticed that.

        This is three rounds after the generation's start or last pause, and may be in the future. A node that knows no
        other one is left out, because it is on no side of a split.
        """
        interval, observers = self._tracker.interval, self._tracker.observers
        return {
            generation: life.active_since + _SPREAD_ROUNDS * interval
            for generation, life in self._tracker.owners.generations_at_work(now - longest_pause(interval))
            if generation not in observers or len(observers[generation].last_digest) != 1
        }

    def _unheard(self, active: dict[int, int]) -> dict[int, Unheard]:
        """Return for each active node the nodes that it does not hear. A node is left out if that is unknown."""
        tracker = self._tracker
        silence, lives = longest_silence(tracker.interval), tracker.lives
        found: dict[int, Unheard] = {}
        for generation, known_since in active.items():
            observer = tracker.observers.get(generation)
            if observer is None:
                continue
            time, silent = observer.silent_subjects(silence)
            if known_since > time:
                continue
            digest = observer.last_digest
            nodes = {
                other
                for other in (*silent, *(active.keys() - digest.keys()))
                if active.get(other, time + 1) <= time
                and other != generation
                and (other not in digest or lives[other].heartbeat > digest.heartbeat_of(other))
            }
            found[generation] = Unheard(time, nodes)
        return found

    def _heard_by(self, generation: int, active: dict[int, int], unheard: dict[int, Unheard]) -> set[int]:
        """Return the active nodes that a generation hears and that hear it."""
        since, nodes = unheard[generation]
        return {
            other
            for other, known_since in active.items()
            if known_since <= since
            and other not in nodes
            and (other not in unheard or generation not in unheard[other].nodes)
        }

    def _begin_split(self, groups: list[set[int]], unheard: dict[int, Unheard]) -> None:
        """Remember and report a split between groups of nodes, unless messages between them are answered after all."""
        tracker, observers = self._tracker, self._tracker.observers
        side_of = {generation: number for number, group in enumerate(groups) for generation in group}
        last_rises: dict[int, int] = {}
        for generation, (_, others) in unheard.items():
            for other in others:
                if other in observers[generation].last_digest and side_of.get(other) != side_of[generation]:
                    time = observers[generation].last_rise_of(other)
                    last_rises[other] = min(time, last_rises.get(other, time))
        # the last heartbeat of a node on the other side arrived there at about the time of the split
        since = max(last_rises.values(), default=0) // 1000 * 1000  # an estimate: JSON has microseconds
        if self._last_answer_between(groups) > since + SECOND:
            return
        split = Split(
            sides=_sides(groups, tracker),
            since=since or tracker.began,
            until=None,
            frame=tracker.frame,
            from_start=not since,
            are_strangers=not last_rises,
            lost_from=_lost_from(groups, unheard) if len(groups) == 2 else None,
        )
        self.splits.append(split)
        if last_rises:
            self._emit(split)

    def _last_answer_between(self, groups: Iterable[Iterable[int]]) -> int:
        """Return when two generations of different groups last answered each other; 0 if they never did."""
        side_of = {generation: number for number, group in enumerate(groups) for generation in group}
        # a captured answer may be lost on its further way, but not if it has an answer itself
        answers = (
            min(pair.requests.answered_at, pair.back.requests.answered_at)
            for source, destination, pair in self._tracker.peers.pairs()
            if source in side_of and destination in side_of and side_of[source] != side_of[destination]
        )
        return max(answers, default=0)

    def _continue_split(self, split: Split, groups: list[set[int]], active: Iterable[int], now: int) -> None:
        """End a split if one of the present ``groups`` has nodes of several sides, or else add the new sides.

        Heartbeats prove the end up to 13 rounds late, so the first answers between the sides give its time.
        """
        tracker = self._tracker
        sides = _sides(groups, tracker)
        by_name = {tracker.ids[generation].node_id: generation for generation in active}
        answered_at = self._last_answer_between(
            [by_name[name] for name in side if name in by_name] for side in split.sides
        )
        is_answered = answered_at > max(split.since + SECOND, now - longest_silence(tracker.interval))
        split.answered_since = (split.answered_since or answered_at) if is_answered else 0
        if any(sum(not set(side).isdisjoint(earlier) for earlier in split.sides) > 1 for side in sides):
            split.until = split.answered_since or now
            if split.are_strangers:
                split.joined_by = sorted(set(by_name).difference(*split.sides))
            else:
                self._emit(split)
        elif len(groups) > len(split.sides):
            split.sides, split.lost_from = sides, None

    def _emit(self, split: Split) -> None:
        until = {"until": split.until} if split.until else {}
        from_start = {"from_start": True} if split.from_start else {}
        self._tracker.emit("split", None, sides=split.sides, since=split.since, **until, **from_start)


def _lost_from(groups: list[set[int]], unheard: dict[int, Unheard]) -> int | None:
    """Return which of two groups sends messages that are lost: 0 for the larger group, 1 for the smaller one.

    This group hears the other one, but is not heard. Return None if both hear each other, or neither does.
    """
    one, other = sorted(groups, key=lambda group: -len(group))
    hears = []
    for near, far in ((one, other), (other, one)):
        known = near & unheard.keys()
        hears.append(bool(known) and all(far.isdisjoint(unheard[generation].nodes) for generation in known))
    return None if hears[0] == hears[1] else hears.index(True)


def _sides(groups: Iterable[Collection[int]], tracker: Tracker) -> list[list[str]]:
    """Return the node_ids of each group, the largest group first."""
    sides = [sorted({tracker.ids[generation].node_id for generation in group}) for group in groups]
    return sorted(sides, key=lambda side: (-len(side), side))


def _merged(groups: Iterable[set[int]]) -> list[set[int]]:
    """Merge the groups that have a common member, and return the groups."""
    found: list[set[int]] = []
    for group in groups:
        touching = [other for other in found if not other.isdisjoint(group)]
        found = [other for other in found if other.isdisjoint(group)] + [group.union(*touching)]
    return found
