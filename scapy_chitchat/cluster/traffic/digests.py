# SPDX-License-Identifier: GPL-2.0-or-later
"""Stores digests, and an observer's replicas, as columns of numbers.

In a large cluster, a digest has hundreds of entries, an observer has as many replicas, and we compare the two for every
message. A Python loop would be too slow for that, so each of the three numbers gets its own array. A generation's
*place* is its index in those arrays::

    places        {7: 0, 2: 1}    generation 7 has heartbeat 41 and max_version 5
    heartbeats    [41, 96]
    gc_versions   [ 0,  0]
    max_versions  [ 5, 12]

Arrays in the same order can be compared in C. So an observer keeps its replicas in the order of its last digest, which
is usually the order of everyone's digests. Digests in the same order share one ``places`` object, which makes
``digest.places is self.order`` the test for this fast path. The slow paths give the same results.
"""

from array import array
from collections.abc import Iterable, Iterator, KeysView, Mapping
from itertools import compress, count
from operator import gt, ne
from typing import Any

Numbers = tuple[int, int, int]
"""The heartbeat, last_gc_version and max_version of a generation."""
FOREVER = 2**63 - 1
"""A time that is later than any other, and the largest that fits in a column."""
LONG = 10**18
"""The upper limit for ``Replicas.patience``. Adding it to any real time gives less than FOREVER."""
Places = dict[int, int]
"""Maps each generation to its index in the columns."""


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
        """Return the generations. This is the dict's own view, which is faster than the one that Mapping provides."""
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
    """The digest of a message. It must not be modified, because messages and observers share it."""

    __slots__ = ()

    def without(self, generations: set[int]) -> Digest:
        """Return a copy of the digest without these generations."""
        kept = [generation not in generations for generation in self.places]
        columns = [
            array("Q", compress(column, kept)) for column in (self.heartbeats, self.gc_versions, self.max_versions)
        ]
        places = {generation: place for place, generation in enumerate(compress(self.places, kept))}
        return Digest(places, *columns)


EMPTY_DIGEST = Digest({}, array("Q"), array("Q"), array("Q"))
"""A digest without entries, for messages and observers that have none."""


_REPLICA_COLUMNS = ("heartbeats", "gc_versions", "max_versions", "patience", "judge_after")


class Replicas(NumberColumns):
    """The numbers of an observer's replicas, by subject.

    Running the failure detector for every subject in every round would be slow, so two more columns record when it can
    be skipped. If a subject is sure to stay alive for 8 s after a heartbeat, its ``patience`` is 8 s. Each new
    heartbeat then just moves ``judge_after`` to 8 s later, and the detector only runs once that time has passed.
    """

    __slots__ = ("judge_after", "order", "patience")

    def __init__(self) -> None:
        super().__init__({}, array("Q"), array("Q"), array("Q"))
        self.patience = array("q")
        """How long after a heartbeat the subject is sure to be considered alive, or -1 if that is unknown."""
        self.judge_after = array("q")
        """The verdict on the subject can't change until after this time."""
        self.order: Places | None = None
        """The ``places`` of the digest that the columns are arranged by, or None if there is no such digest."""

    def __setitem__(self, subject: int, numbers: Numbers) -> None:
        place = self.places.get(subject)
        if place is not None:
            self.heartbeats[place], self.gc_versions[place], self.max_versions[place] = numbers
            return
        heartbeat, gc_version, max_version = numbers
        self.places[subject] = len(self.max_versions)
        self.heartbeats.append(heartbeat)
        self.gc_versions.append(gc_version)
        self.max_versions.append(max_version)
        self.patience.append(-1)
        self.judge_after.append(0)

    def __delitem__(self, subject: int) -> None:
        # This leaves a hole in the columns, which the next ``arrange`` closes.
        place = self.places.pop(subject)
        self.judge_after[place] = FOREVER
        if self.order is not None and subject in self.order:
            self.order = None

    def copy(self) -> Replicas:
        """Return an independent copy."""
        copied = Replicas()
        copied.places = dict(self.places)
        copied.order = self.order
        for name in _REPLICA_COLUMNS:
            setattr(copied, name, getattr(self, name)[:])
        return copied

    def take_heartbeats(self, digest: Digest, own: int, now: int) -> list[int]:
        """Adopt the higher heartbeats from a digest that the observer reads. ``own`` is the observer, and is skipped.

        Return the places of the heartbeats that the failure detector must record. It ignores a subject's first one.
        """
        heartbeats = self.heartbeats
        own_place = self.places.get(own)
        now = min(now, FOREVER - LONG)  # so that the sum below can't overflow its column
        to_record = []
        for place, heartbeat in self._higher_heartbeats(digest):
            if place == own_place:
                continue
            if heartbeats[place]:
                self.judge_after[place] = now + self.patience[place]
                to_record.append(place)
            heartbeats[place] = heartbeat
        return to_record

    def _higher_heartbeats(self, digest: Digest) -> Iterable[tuple[int, int]]:
        """Return (place, heartbeat) for each known subject whose heartbeat is higher in the digest than here."""
        if digest.places is self.order:
            is_higher = map(gt, digest.heartbeats, self.heartbeats, strict=False)
            return compress(enumerate(digest.heartbeats), is_higher)
        higher = []
        for place, heartbeat in zip(map(self.places.get, digest.places), digest.heartbeats, strict=True):
            if place is not None and heartbeat > self.heartbeats[place]:
                higher.append((place, heartbeat))
        return higher

    def missing_subjects(self, digest: Digest) -> Iterable[int]:
        """Return the subjects in a digest of which the observer has no replica."""
        if digest.places is self.order or digest.places.keys() <= self.places.keys():
            return ()
        return [subject for subject in digest.places if subject not in self.places]

    def differing_subjects(self, digest: Digest, own: int) -> list[int]:
        """Return the subjects whose numbers in a digest differ from the replicas, except the observer itself."""
        if digest.places is not self.order:
            return [subject for subject, stated in digest.items() if subject != own and self.get(subject) != stated]
        own_place = digest.places[own]
        size = len(digest)
        differing_places: set[int] = set()
        for stated, column in (
            (digest.heartbeats, self.heartbeats),
            (digest.gc_versions, self.gc_versions),
            (digest.max_versions, self.max_versions),
        ):
            # Mask the differences that don't count, so that a single comparison settles the usual case.
            predicted = column[:size]
            predicted[own_place] = stated[own_place]
            if stated != predicted:
                differs = map(ne, stated, predicted, strict=False)
                differing_places.update(compress(count(), differs))
        if not differing_places:
            return []
        subjects = list(digest.places)
        return [subjects[place] for place in sorted(differing_places)]

    def postpone_verdict(self, subject: int, now: int) -> int:
        """Postpone the verdict on a subject whose heartbeat has just increased, and return its place."""
        place = self.places[subject]
        self.judge_after[place] = min(now + self.patience[place], FOREVER)
        return place

    def judge_next_round(self, subject: int) -> None:
        """Let the observer judge a subject at the end of its next round."""
        place = self.places[subject]
        self.patience[place] = -1
        self.judge_after[place] = 0

    def judge_later(self, place: int, patience: int, judge_after: int) -> None:
        """Postpone the verdict on the subject at ``place``, and set how far each new heartbeat will postpone it."""
        self.patience[place] = patience
        self.judge_after[place] = min(judge_after, FOREVER)

    def subjects_to_judge(self, now: int) -> list[int]:
        """Return the subjects about which the observer's verdict may have changed by the time ``now``."""
        judge_after = self.judge_after
        if not judge_after or min(judge_after) >= now:
            return []
        return [subject for subject, place in self.places.items() if judge_after[place] < now]

    def arrange(self, order: Places) -> None:
        """Sort the columns in the order of a digest, whose subjects must be known. Other subjects follow at the end."""
        others = [subject for subject in self.places if subject not in order]
        subjects = [*order, *others]
        old_places = [self.places[subject] for subject in subjects]
        for name in _REPLICA_COLUMNS:
            column = getattr(self, name)
            setattr(self, name, array(column.typecode, map(column.__getitem__, old_places)))
        self.places.update(zip(subjects, count()))
        self.order = order
