# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides which deviations are tested next, and remembers how far each has come.

The first failure of a test hides all others. Deviations like a culprit would mostly show its bug again, so they are
put off: at first those with its fault in its part of the value, and more each time that the bug shows again. Those in
other parts of the value get their turn later. Those in the culprit's own part have to wait for a fix.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from operator import attrgetter

from scapy_chitchat.fuzz.strategies.deviations import Deviation


class Stage(IntEnum):
    """The tests that a deviation has to pass, in their order."""

    JOINING = 0
    """The members only join, which takes no gossip round."""
    QUICK = 1
    """Their whole lives, for an application that reacts at once."""
    TIMER = 2
    """The same for an application that reads its members every few seconds."""
    SLOW = 3
    """The same for the slowest application."""


class Schedule:
    """The deviations that wait for a test. ``stages``: the tests to run. ``most``: the most deviations to accept."""

    def __init__(self, stages: Sequence[Stage], most: float) -> None:
        self.sent: dict[Deviation, None] = {}
        self._stages = stages
        self._room = most
        self._known: set[Deviation] = set()
        self._waiting: dict[Deviation, Stage] = {}
        """The next stage of each deviation that is not finished."""
        self._dropped: set[Deviation] = set()
        self._put_off: set[object] = set()
        """The likenesses of culprits."""

    @property
    def unfinished(self) -> list[Deviation]:
        """The deviations that have not been through all stages, without the random ones."""
        return [each for each in self._waiting if each.part != "drawn"]

    def waiting_for(self, stage: Stage) -> int:
        """Return how many deviations have yet to pass a stage, without those that wait for a fix."""
        planned = (each for each in self.unfinished if not self.waits_for_fix(each))
        return sum(self._waiting[each] <= stage for each in planned) if stage in self._stages else 0

    def add(self, deviations: Iterable[Deviation]) -> None:
        """Accept the new ones of these deviations, the likeliest first."""
        for deviation in sorted(deviations, key=lambda each: (each.rank, each.turn, each.is_later)):
            # the node's address may differ from start to start
            identity = deviation._replace(value=None) if deviation.life_kind.keeps_node_address_in_key else deviation
            if self._room > 0 and identity not in self._known:
                self._known.add(identity)
                self._room -= 1
                self._begin(deviation)

    def _begin(self, deviation: Deviation) -> None:
        is_seen_at_once = not (deviation.is_later or deviation.life)
        self._waiting[deviation] = next(each for each in self._stages if each > Stage.JOINING or is_seen_at_once)

    def repeat(self) -> None:
        """Test all deviations again, because the members now have other keys."""
        for deviation in self.sent:
            if deviation not in self._dropped:
                self._begin(deviation)

    def next_test(
        self, most: int, is_held: Callable[[Deviation], bool], *, include_deferred: bool
    ) -> tuple[Stage, list[Deviation]] | None:
        """Return the stage and the members of the next test. ``include_deferred``: also retest what waits for a fix."""
        free = (
            each for each in self._waiting if not is_held(each) and (include_deferred or not self.waits_for_fix(each))
        )
        places = {each: self._place(each) for each in free}
        if not places:
            return None
        first = min(places.values())
        fitting = sorted((each for each in places if places[each] == first), key=attrgetter("rank", "turn"))
        return self._waiting[fitting[0]], fitting[:most]

    def waits_for_fix(self, deviation: Deviation) -> bool:
        """Return True if a deviation is so like a culprit that it would only show its bug again."""
        in_own_part = _likenesses(deviation)[:2]
        return deviation in self.sent and not self._put_off.isdisjoint(in_own_part)

    def _place(self, deviation: Deviation) -> tuple[bool, bool, int, Stage]:
        """Return what orders the tests. What has passed its first life is no longer put off."""
        stage = self._waiting[deviation]
        has_lived = stage > Stage.QUICK
        return self.waits_for_fix(deviation), has_lived, 0 if has_lived else self._likeness(deviation), stage

    def advance(self, deviations: Iterable[Deviation], passed: Stage) -> None:
        """Move deviations behind the stage that they have passed."""
        following = next((each for each in self._stages if each > passed), None)
        for deviation in deviations:
            if following is None:
                self._waiting.pop(deviation, None)
            elif deviation in self._waiting:
                self._waiting[deviation] = following

    def drop(self, deviations: Iterable[Deviation]) -> None:
        """Never test these deviations again."""
        for deviation in deviations:
            self._dropped.add(deviation)
            self._waiting.pop(deviation, None)

    def defer_similar(self, culprit: Deviation, among: Iterable[Deviation]) -> bool:
        """Put off the deviations that are most like a culprit, or less alike ones if those are put off already.

        Return False if that would spare none of the deviations ``among`` which the culprit's bug has shown.
        """
        present = {likeness for each in among if not self._likeness(each) for likeness in _likenesses(each)}
        wider = next((each for each in _likenesses(culprit) if each in present), None)
        if wider:
            self._put_off.add(wider)
        return wider is not None

    def _likeness(self, deviation: Deviation) -> int:
        return len(self._put_off.intersection(_likenesses(deviation)))


def _likenesses(deviation: Deviation) -> tuple[object, ...]:
    """Return what a deviation shares with those that may meet the same bug: with few at first, then with more."""
    key, part, fault = deviation.key, deviation.part, deviation.fault
    return () if deviation.life else ((key, part, fault), (key, part, None), (key, None, fault), (key, None, None))
