# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides which deviations are tested next, and remembers how far each one has come.

Each deviation goes through a series of *stages*, which are tests with longer waits or fewer other members.

The first failure in a test hides all the others, and deviations that resemble a known culprit would mostly just trigger
its bug again. So we *defer* them, one *family* at a time. If the culprit had too small a number in the field ``cores``
of the key ``meta``, its families are, from narrow to wide:

    ("meta", "/cores", "small")    the same fault in the same part
    ("meta", "/cores", None)       any fault in the same part
    ("meta", None, "small")        the same fault in any part
    ("meta", None, None)           anything to do with that key

The first family is deferred right away, and another one each time the same bug comes back. Deviations in the last two
families just get their turn later. Those in the first two *wait for a fix*: once they have been sent, we only test them
again if there is nothing else to do.
"""

import math
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from enum import IntEnum
from operator import attrgetter
from typing import NamedTuple

from scapy_chitchat.fuzz.search.open_failures import field_of
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, RANDOM_PART, UNLIKELY, Deviation, Side


class Stage(IntEnum):
    """The tests that a deviation has to pass, in order."""

    JOINING = 0
    """The members only join. That is enough for a key listener, and doesn't even take a gossip round."""
    QUICK = 1
    """A full life cycle, for an application that reacts at once."""
    TIMER = 2
    """A full life cycle, for an application that polls its members every few seconds."""
    PER_FIELD = 3
    """The members all deviate in the same field, so none can outrank the others through another one. They don't die."""
    SLOW = 4
    """A full life cycle on a fresh node, for the slowest application that we support."""
    LEADING = 5
    """One likely deviation on a fresh node, in members that are meant to become the leader. They don't die."""


_SIDES: tuple[Side, ...] = "before", "after"


_Family = tuple[str, str | None, str | None]
"""A key, a part of its value and a fault. None matches anything."""


class _Priority(NamedTuple):
    """When a deviation gets its next test. The lowest comes first, and a test only has deviations with equal ones."""

    resembles_culprit: bool
    has_passed_life_cycle: bool
    deferred_families: int
    stage: Stage


class Schedule:
    """The deviations that are waiting for a test. It runs them through ``stages``, and accepts ``max_deviations``."""

    def __init__(self, stages: Sequence[Stage], max_deviations: float) -> None:
        self.sent: dict[Deviation, None] = {}
        """An ordered set of the deviations that have been in a test."""
        self._stages = stages
        self._max_deviations = max_deviations
        self._accepted: set[Deviation] = set()
        self._next_stage: dict[Deviation, Stage] = {}
        """Has an entry for each deviation that is still waiting."""
        self._dropped: set[Deviation] = set()
        self._deferred_families: set[_Family] = set()
        self._leading_tests: Counter[str] = Counter()
        """How many tests each key has passed in the LEADING stage."""

    # --- what is waiting ---

    @property
    def unfinished(self) -> list[Deviation]:
        """The deviations that haven't been through all stages yet, not counting random ones."""
        return [deviation for deviation in self._next_stage if deviation.part != RANDOM_PART]

    def tests_left(self, stage: Stage, max_members: int) -> int:
        """Return how many more tests a stage needs, not counting the deviations that wait for a fix."""
        group_sizes: Counter[object] = Counter()
        for deviation in self.unfinished:
            is_ahead = self._next_stage[deviation] <= stage and stage in self._stages_for(deviation)
            if is_ahead and not self.resembles_culprit(deviation):
                group_sizes[_group_in(stage, deviation)] += 1
        return sum(math.ceil(size / max_members) for size in group_sizes.values())

    @property
    def has_tested_leaders(self) -> bool:
        """True if the LEADING stage is complete."""
        return bool(self._leading_tests) and not self.tests_left(Stage.LEADING, 1)

    def next_test(
        self, max_members: int, is_held: Callable[[Deviation], bool], *, include_deferred: bool
    ) -> tuple[Stage, list[Deviation]] | None:
        """Return the stage and the deviations of the next test, or None if nothing is ready.

        ``is_held`` says which deviations to leave out. ``include_deferred`` allows those that wait for a fix.
        """
        priorities = {}
        for deviation in self._next_stage:
            if is_held(deviation):
                continue
            priority = self._priority(deviation)
            if include_deferred or not priority.resembles_culprit:
                priorities[deviation] = priority
        if not priorities:
            return None

        best = min(priorities.values())
        chosen = [deviation for deviation, priority in priorities.items() if priority == best]
        chosen.sort(key=attrgetter("rank", "turn"))
        first = chosen[0]
        if best.stage is Stage.LEADING:
            first = min(chosen, key=lambda deviation: self._leading_tests[deviation.key])  # the keys take turns
        group = _group_in(best.stage, first)
        return best.stage, [deviation for deviation in chosen if _group_in(best.stage, deviation) == group][
            :max_members
        ]

    def leaders_for(self, deviation: Deviation) -> list[Deviation]:
        """Return the members that show a deviation in the LEADING stage."""
        # PLAIN has the first turn. If the node can't cope with a plain leader, we shouldn't blame a value.
        sides = [side for side in _SIDES if PLAIN._replace(sorts=side) not in self._dropped]
        leaders = [deviation._replace(sorts=side) for side in sides]
        return [leader for leader in leaders if leader not in self._dropped]

    def _priority(self, deviation: Deviation) -> _Priority:
        stage = self._next_stage[deviation]
        has_passed_life_cycle = stage > Stage.QUICK
        # Once a deviation has passed a full life cycle, its resemblance to a culprit no longer delays it.
        deferred_families = 0 if has_passed_life_cycle else self._count_deferred_families(deviation)
        return _Priority(self.resembles_culprit(deviation), has_passed_life_cycle, deferred_families, stage)

    # --- moving deviations along ---

    def add(self, deviations: Iterable[Deviation]) -> None:
        """Accept any deviations that are new. If there isn't room for all of them, keep the likeliest."""
        for deviation in sorted(deviations, key=attrgetter("rank", "turn", "is_later")):
            identity = deviation
            if deviation.life:
                # These are derived again at every look at the node, whose name, address and values may have changed.
                identity = deviation._replace(value=None, name="")
            if len(self._accepted) < self._max_deviations and identity not in self._accepted:
                self._accepted.add(identity)
                self._start_at_first_stage(deviation)

    def repeat(self) -> None:
        """Test all deviations again from the start, because the members' other keys have changed."""
        for deviation in self.sent:
            if deviation not in self._dropped:
                self._start_at_first_stage(deviation)

    def skip(self, skipped: Stage) -> None:
        """Leave out a stage from now on."""
        self._stages = [stage for stage in self._stages if stage is not skipped]
        self.advance([deviation for deviation, stage in self._next_stage.items() if stage is skipped], passed=skipped)

    def _start_at_first_stage(self, deviation: Deviation) -> None:
        self._next_stage[deviation] = self._stages_for(deviation)[0]

    def _stages_for(self, deviation: Deviation) -> list[Stage]:
        is_seen_on_joining = not (deviation.is_later or deviation.life)
        applies = {
            Stage.JOINING: is_seen_on_joining,  # otherwise, a key listener has nothing to see yet
            Stage.PER_FIELD: bool(deviation.key),
            Stage.LEADING: is_seen_on_joining and not deviation.name and deviation.rank < UNLIKELY,
        }
        return [stage for stage in self._stages if applies.get(stage, True)]

    def mark_sent(self, deviations: Iterable[Deviation]) -> None:
        """Record that these deviations have been in a test, whatever its result."""
        self.sent.update(dict.fromkeys(deviations))

    def advance(self, deviations: Iterable[Deviation], passed: Stage) -> None:
        """Move deviations on to the stage after the one that they ``passed``. After the last one, they are finished."""
        for deviation in deviations:
            if passed is Stage.LEADING:
                self._leading_tests[deviation.key] += 1
            later_stages = [stage for stage in self._stages_for(deviation) if stage > passed]
            if not later_stages:
                self._next_stage.pop(deviation, None)
            elif deviation in self._next_stage:
                self._next_stage[deviation] = later_stages[0]

    def drop(self, deviations: Iterable[Deviation]) -> None:
        """Never test these deviations again."""
        for deviation in deviations:
            self._dropped.add(deviation)
            self._next_stage.pop(deviation, None)

    # --- deferring deviations that resemble a culprit ---

    def defer_similar(self, culprit: Deviation, suspects: Iterable[Deviation]) -> bool:
        """Defer the narrowest of a culprit's families that covers one of the ``suspects`` that isn't deferred yet.

        Return False if there is no such family. In that case, deferring wouldn't keep the failure from coming back.
        """
        not_deferred = (suspect for suspect in suspects if self._count_deferred_families(suspect) == 0)
        suspect_families = {*_families(suspect) for suspect in not_deferred}
        for family in _families(culprit):
            if family in suspect_families:
                self._deferred_families.add(family)
                return True
        return False

    def defer_closest_family(self, culprit: Deviation) -> None:
        """Defer the narrowest of a culprit's families, unless one of them has been deferred already."""
        self.defer_similar(culprit, [culprit])

    def resembles_culprit(self, deviation: Deviation) -> bool:
        """Return True if a deviation is so similar to a culprit that it would only trigger the same bug again."""
        same_part_families = _families(deviation)[:2]
        return deviation in self.sent and not self._deferred_families.isdisjoint(same_part_families)

    def _count_deferred_families(self, deviation: Deviation) -> int:
        return len(self._deferred_families.intersection(_families(deviation)))


def _group_in(stage: Stage, deviation: Deviation) -> object:
    """Return a value that is equal for the deviations that may share a test in a stage."""
    if stage is Stage.LEADING:
        return deviation
    if stage is Stage.PER_FIELD:
        return field_of(deviation._replace(life=""))  # a member that refers to another joins its key's test
    return None


def _families(deviation: Deviation) -> tuple[_Family, ...]:
    """Return the families that a deviation belongs to, from narrow to wide. It has none unless its key is wrong."""
    if deviation.life or not deviation.key:
        return ()
    key, part, fault = deviation.key, deviation.part, deviation.fault
    return (key, part, fault), (key, part, None), (key, None, fault), (key, None, None)
