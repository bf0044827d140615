# SPDX-License-Identifier: GPL-2.0-or-later
"""Hold digests, and the replicas of an observer, as columns of numbers.

In a large cluster a digest has hundreds of entries, each observer has as many replicas, and both are compared at every
message. Columns in the same order are compared without a step of Python for each entry. So an observer keeps its
replicas in the order of its last digest, which is mostly the order of all digests.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator, KeysView, Mapping
from itertools import compress, count
from operator import gt, ne
from typing import Any

Numbers = tuple[int, int, int]
"""The heartbeat, last_gc_version and max_version of a generation."""
FOREVER = 2**63 - 1
"""A time that is later than any other."""
LONG = 10**18
"""The longest patience of a failure detector, in nanoseconds. A real time and LONG together are below FOREVER."""
Places = dict[int, int]
"""The place of each generation in the columns."""


class NumberColumns(Mapping[int, Numbers]):
    """The heartbeat, last_gc_version and max_version of several generations, with a column for each of the three."""

    __slots__ = ("gc_versions", "heartbeats", "max_versions", "places")

    def __init__(
        self, places: Places, heartbeats: array[int], gc_versions: array[int], max_versions: array[int]
    ) -> None:
        self.places = places
        self.heartbeats = heartbeats
        self.gc_versions = gc_versions
        self.max_versions = max_versions

    def __getitem__(self, generation: int) -> Numbers:
        place = self.places[generation]
        return self.heartbeats[place], self.gc_versions[place], self.max_versions[place]

    def __contains__(self, generation: object) -> bool:
        return generation in self.places

    def __iter__(self) -> Iterator[int]:
        return iter(self.places)

    def __len__(self) -> int:
        return len(self.places)

    def get(self, generation: int, default: Any = None) -> Any:
        """Return the heartbeat, last_gc_version and max_version of a generation, or the default if it is missing."""
        return self[generation] if generation in self.places else default

    def keys(self) -> KeysView[int]:
        """Return the generations whose heartbeat, last_gc_version and max_version are in the columns."""
        return self.places.keys()

    def heartbeat_of(self, generation: int) -> int:
        """Return the heartbeat of a generation, or 0 if the generation is missing."""
        place = self.places.get(generation)
        return 0 if place is None else self.heartbeats[place]

    def max_version_of(self, generation: int) -> int:
        """Return the max_version of a generation, or 0 if the generation is missing."""
        place = self.places.get(generation)
        return 0 if place is None else self.max_versions[place]


class Digest(NumberColumns):
    """The immutable digest of a message: the heartbeat, last_gc_version and max_version of each generation.

    Digests of the same generations in the same order share the dict ``places``, which has the place of each in the
    columns.
    """

    __slots__ = ()

    def without(self, generations: set[int]) -> Digest:
        """Return a copy of the digest without these generations."""
        kept = [generation not in generations for generation in self.places]
        columns = [
            array("Q", compress(column, kept)) for column in (self.heartbeats, self.gc_versions, self.max_versions)
        ]
        return Digest(dict(zip(compress(self.places, kept), count())), *columns)


EMPTY_DIGEST = Digest({}, array("Q"), array("Q"), array("Q"))
"""A digest without entries, for messages and observers that have none."""


class Replicas(NumberColumns):
    """The numbers of an observer's replicas by subject, and when the observer has to judge each subject again."""

    __slots__ = ("judge_after", "order", "patience")

    def __init__(self) -> None:
        super().__init__({}, array("Q"), array("Q"), array("Q"))
        self.patience = array("q")
        """The time after a heartbeat in which the subject is certainly alive; -1 if it has to be judged."""
        self.judge_after = array("q")
        """The time until which the verdict about a subject cannot change."""
        self.order: Places | None = None
        """The ``places`` of the digest whose order the columns have; None after one of its subjects was removed."""

    def __setitem__(self, subject: int, numbers: Numbers) -> None:
        place = self.places.get(subject)
        if place is None:
            self.places[subject] = len(self.max_versions)
            for column, number in zip((self.heartbeats, self.gc_versions, self.max_versions), numbers, strict=True):
                column.append(number)
            self.patience.append(-1)
            self.judge_after.append(0)
        else:
            self.heartbeats[place], self.gc_versions[place], self.max_versions[place] = numbers

    def __delitem__(self, subject: int) -> None:
        self.judge_after[self.places.pop(subject)] = FOREVER  # the place stays empty until the next digest
        if self.order is not None and subject in self.order:
            self.order = None

    def copy(self) -> Replicas:
        """Return a copy of the replicas that can be changed without the original."""
        copied = Replicas()
        copied.places, copied.order = dict(self.places), self.order
        for name in ("heartbeats", "gc_versions", "max_versions", "patience", "judge_after"):
            setattr(copied, name, getattr(self, name)[:])
        return copied

    def take_heartbeats(self, digest: Digest, own: int, now: int) -> list[int]:
        """Raise the heartbeats of known subjects to those of a digest that the observer reads, except its own.

        Return the place of each raised heartbeat in its column, unless the heartbeat was 0 before: the failure detector
        does not count a first heartbeat.
        """
        heartbeats, judge_after, patience = self.heartbeats, self.judge_after, self.patience
        risen: Iterable[tuple[int, int]]
        if digest.places is self.order:
            risen = compress(enumerate(digest.heartbeats), map(gt, digest.heartbeats, heartbeats))
        else:
            places = map(self.places.get, digest.places)
            known = zip(places, digest.heartbeats, strict=True)
            risen = [(place, stated) for place, stated in known if place is not None and stated > heartbeats[place]]
        own_place, now = self.places.get(own), min(now, FOREVER - LONG)
        risen_places = []
        for place, heartbeat in risen:
            if place != own_place:
                if heartbeats[place]:
                    judge_after[place] = now + patience[place]
                    risen_places.append(place)
                heartbeats[place] = heartbeat
        return risen_places

    def missing_subjects(self, digest: Digest) -> Iterable[int]:
        """Return the subjects in a digest of which the observer has no replica."""
        if digest.places is self.order or digest.places.keys() <= self.places.keys():
            return ()
        return [subject for subject in digest.places if subject not in self.places]

    def differing_subjects(self, digest: Digest, own: int) -> list[int]:
        """Return the subjects whose numbers in a digest differ from the replicas, except the observer itself."""
        if digest.places is not self.order:
            return [subject for subject, stated in digest.items() if subject != own and self.get(subject) != stated]
        size, own_place = len(digest), digest.places[own]
        found: set[int] = set()
        for stated, predicted in (
            (digest.heartbeats, self.heartbeats),
            (digest.gc_versions, self.gc_versions),
            (digest.max_versions, self.max_versions),
        ):
            others = predicted[:size]
            others[own_place] = stated[own_place]
            if stated != others:
                found.update(compress(count(), map(ne, stated, others)))
        if not found:
            return []
        subjects = list(digest.places)
        return [subjects[place] for place in sorted(found)]

    def postpone_verdict(self, subject: int, now: int) -> int:
        """Postpone the verdict about a subject whose heartbeat has risen ``now``. Return its place in the columns."""
        place = self.places[subject]
        self.judge_after[place] = min(now + self.patience[place], FOREVER)
        return place

    def judge_next_round(self, subject: int) -> None:
        """Let the observer judge a subject at the end of its next round."""
        place = self.places[subject]
        self.patience[place], self.judge_after[place] = -1, 0

    def judge_later(self, place: int, patience: int, judge_after: int) -> None:
        """Postpone the next verdict about the subject at a place of the columns until the time ``judge_after``.

        Each new heartbeat will postpone the verdict until ``patience`` nanoseconds later.
        """
        self.patience[place], self.judge_after[place] = patience, min(judge_after, FOREVER)

    def subjects_to_judge(self, now: int) -> list[int]:
        """Return the subjects about which the observer's verdict may have changed by the time ``now``."""
        judge_after = self.judge_after
        if not judge_after or min(judge_after) >= now:
            return []
        return [subject for subject, place in self.places.items() if judge_after[place] < now]

    def arrange(self, order: Places) -> None:
        """Sort the columns in the order of a digest, whose subjects must be known. Other subjects follow at the end."""
        subjects = [*order, *(subject for subject in self.places if subject not in order)]
        places = [self.places[subject] for subject in subjects]
        for name in ("heartbeats", "gc_versions", "max_versions", "patience", "judge_after"):
            column = getattr(self, name)
            setattr(self, name, array(column.typecode, map(column.__getitem__, places)))
        self.places.update(zip(subjects, count()))  # count() has no end
        self.order = order
