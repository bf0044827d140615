# SPDX-License-Identifier: GPL-2.0-or-later
"""Keep the contents of a subject: all versions that were sent, and that a replica may still hold.

A replica is a few numbers, and they select its key-values among these versions. At max_version M it holds the newest
version of each key up to M, without deleted keys up to its last_gc_version. Three things make the selection exact:

- ``alive_at`` of a version: the highest max_version of a sender that listed the version. A version that was replaced
  never comes back. So every replica between the version and ``alive_at`` holds it, whatever else is unknown.
- ``gone_at`` of a version: the lowest max_version of a sender that did not list it, though the section covered it. It
  was replaced or collected by then.
- ``covered``: the ranges of versions that a section described completely, each with the max_version of the sender. A
  replica at this max_version or above has no other versions there. If a section starts above 0, its versions up to
  its last_gc_version do not count: a deleted key may have been collected there, and nobody knows which one.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import NamedTuple

import msgspec

from scapy_chitchat.cluster.traffic.decoding import ReadSection
from scapy_chitchat.wire.protocol import DeletionStatus

Ranges = tuple[tuple[int, int], ...]
"""Disjoint ranges (after, up to] of versions, ascending. They may have up to 2**64 versions: do not iterate them."""
MAX_RANGES = 64
"""The number of ranges that are kept. If there are more, the lowest ones become one range."""
_MAX_SINGLE = 4096
"""The number of known versions that are cut out of unknown ranges. If there are more, all of them count as unknown."""
NEVER = 2**64
"""A version above all others."""


def add_range(ranges: Ranges, after: int, up_to: int) -> Ranges:
    """Add the versions above ``after``, up to and including ``up_to``, to ``ranges``. Return the new ranges."""
    if after >= up_to:
        return ranges
    kept = []
    for low, high in ranges:
        if high < after or low > up_to:
            kept.append((low, high))
        else:
            after, up_to = min(low, after), max(high, up_to)
    joined = sorted([*kept, (after, up_to)])
    while len(joined) > MAX_RANGES:
        (low, _), (_, high), *others = joined
        joined = [(low, high), *others]
    return tuple(joined)


def subtract_range(ranges: Ranges, after: int, up_to: int) -> Ranges:
    """Remove the versions above ``after``, up to and including ``up_to``, from ``ranges``. Return the new ranges."""
    kept: list[tuple[int, int]] = []
    for low, high in ranges:
        if high <= after or low >= up_to:
            kept.append((low, high))
            continue
        if low < after:
            kept.append((low, after))
        if up_to < high:
            kept.append((up_to, high))
    return tuple(kept)


class Version(msgspec.Struct, gc=False):
    """One version of a key, with its value, as a message had it."""

    key: str
    value: str
    version: int
    status: str
    alive_at: int
    since: int
    """The time in nanoseconds at which the version was first sent."""
    gone_at: int = NEVER
    contested: bool = False
    """Whether the version was also sent with another content."""


class Gaps(NamedTuple):
    """The versions of a replica that are unknown, and why. Most replicas have none."""

    unknown: Ranges = ()
    """The versions that reached the replica in messages that the capture lacks."""
    lost_up_to: int = 0
    """The version up to which a reset of 0.9 lost all key-values."""
    cuts: tuple[tuple[int, int], ...] = ()
    """The sections that were cut short, each with the version after which it began and the max_version of its sender
    (NEVER: unknown). They lack what the sender had replaced by versions above the cut."""


NO_GAPS = Gaps()
"""The gaps of a replica whose versions are all known."""


class History:
    """All versions of one subject's key-values that were sent and that a replica may still hold."""

    def __init__(self) -> None:
        self.versions: dict[int, Version] = {}
        self.order: list[int] = []
        """The numbers of all versions, in ascending order."""
        self.keys: dict[str, list[int]] = {}
        """The numbers of the versions of each key, in ascending order."""
        self.covered: list[tuple[int, int, int]] = []
        self.contested_up_to = 0
        """The highest version at the last restart with the same generation_id. Later, others may have these numbers."""
        self._last_sections: dict[int, tuple[ReadSection, int]] = {}
        """By from_version_excluded: the last section, with its sender_version, since the last new version."""
        self.size_when_tidied = 64

    def has(self, section: ReadSection, sender_version: int) -> bool:
        """Return whether this section was already added, with this sender_version or a higher one."""
        last, last_sender_version = self._last_sections.get(section.from_version_excluded, (None, 0))
        return last is section and sender_version <= last_sender_version

    def add(self, section: ReadSection, sender_version: int, time: int) -> tuple[list[Version], list[Version]]:
        """Add the versions of a section that was sent at ``time``, in nanoseconds since 1970.

        Return the new versions, and the known versions for which the section has another content.
        """
        _, gc_version, start, key_values, reached, _ = section
        new: list[Version] = []
        contested: list[Version] = []
        versions = self.versions
        for op in key_values:
            known = versions.get(op.version)
            if known is None:
                versions[op.version] = Version(op.key, op.value, op.version, op.status, sender_version, time)
                insort(self.order, op.version)
                insort(self.keys.setdefault(op.key, []), op.version)
                new.append(versions[op.version])
            elif known.value != op.value or known.key != op.key or known.status != op.status:
                if not known.contested:
                    contested.append(known)
                known.contested = True
            elif known.alive_at < sender_version:
                known.alive_at = sender_version
        if new:
            self._last_sections.clear()
        within = self._numbers(start, reached)
        if len(within) != len(key_values):
            for number in set(within).difference(op.version for op in key_values):
                versions[number].gone_at = min(versions[number].gone_at, sender_version)
        self._cover(max(start, gc_version) if start else 0, reached, sender_version)
        self._last_sections[start] = section, sender_version
        return new, contested

    def _numbers(self, after: int, up_to: int) -> list[int]:
        """Return the known version numbers of the history above ``after``, up to and including ``up_to``."""
        return self.order[bisect_right(self.order, after) : bisect_right(self.order, up_to)]

    def has_all(self, after: int, up_to: int) -> bool:
        """Return whether there are versions above ``after``, up to and including ``up_to``, and all are known."""
        return 0 < len(self._numbers(after, up_to)) == up_to - after

    def _cover(self, after: int, up_to: int, sender_version: int) -> None:
        """Record in ``covered`` that a section has shown all versions in (after, up_to] that its sender had."""
        if after >= up_to:
            return
        kept = []
        for covered in self.covered:
            low, high, version = covered
            if high < after or low > up_to:
                kept.append(covered)
            elif low <= after and up_to <= high:
                after, up_to, sender_version = covered
            else:
                after, up_to, sender_version = min(low, after), max(high, up_to), max(version, sender_version)
        insort(kept, (after, up_to, sender_version))
        self.covered = kept[-MAX_RANGES:]

    def unknown(self, ranges: Ranges, max_version: int) -> Ranges:
        """Return the unknown ``ranges`` of a replica without the versions that other messages have shown.

        A section shows its whole range of versions, because skipped versions were replaced. But if its sender had a
        higher max_version than the replica, skipped versions stay unknown: the replica may still have them.
        """
        ranges = tuple((low, min(high, max_version)) for low, high in ranges if low < max_version)
        for after, up_to, sender_version in self.covered:
            if ranges and sender_version <= max_version:
                ranges = subtract_range(ranges, after, up_to)
        if ranges:
            (lowest, _), (_, highest) = ranges[0], ranges[-1]
            within = self._numbers(lowest, highest)
            if len(within) <= _MAX_SINGLE:
                ranges = tuple(part for after, up_to in ranges for part in self._between_known(after, up_to))
        return ranges

    def _between_known(self, after: int, up_to: int) -> Iterator[tuple[int, int]]:
        """Yield the ranges that are left of (after, up_to] without the known versions."""
        for low, high in pairwise([after, *self._numbers(after, up_to), up_to + 1]):
            if low < high - 1:
                yield low, high - 1

    def select(self, gc_version: int, max_version: int, gaps: Gaps = NO_GAPS) -> Iterator[tuple[Version, bool]]:
        """Yield the versions of keys that a replica with these numbers holds, each with True if this is certain.

        It is not certain if an unknown version may have replaced the key-value, or if another message had other
        contents for the version. ``gaps.unknown`` must be the result of the method ``unknown``.
        """
        _, highest_unknown = gaps.unknown[-1] if gaps.unknown else (0, 0)
        for numbers in self.keys.values():
            place = bisect_right(numbers, max_version) - 1
            if place < 0 or numbers[place] <= gaps.lost_up_to:
                continue
            held = self.versions[numbers[place]]
            is_collected = held.version <= gc_version and DeletionStatus[held.status].is_collectable
            if is_collected or held.gone_at <= max_version:
                continue
            # the max_version of the sender from which the replica has this version; 0: not above that of the replica
            sender_version = next((version for after, version in reversed(gaps.cuts) if after < held.version), 0)
            if sender_version > max_version:
                next_version = numbers[place + 1] if place + 1 < len(numbers) else NEVER
                if min(next_version, held.gone_at) <= sender_version < NEVER:
                    continue
                is_proven = held.alive_at >= sender_version
            else:
                is_proven = held.alive_at >= max_version or highest_unknown <= max(held.version, held.alive_at)
            yield held, is_proven and not held.contested and held.version > self.contested_up_to

    def restart(self) -> None:
        """Record that the subject restarted with the same generation_id. The same versions get new contents."""
        self.contested_up_to = self.order[-1] if self.order else 0
        self.covered = []
        self._last_sections.clear()

    def size_above(self, max_version: int) -> int:
        """Return about how many bytes the subject's key-values above a version have in a message."""
        above = (self.versions[number] for number in self._numbers(max_version, NEVER))
        return sum(len(version.key) + len(version.value) + 14 for version in above)

    def newest(self, key: str) -> Version | None:
        """Return the newest version of a key; None if there is none."""
        numbers = self.keys.get(key)
        return self.versions[numbers[-1]] if numbers else None

    def is_current(self, version: Version | None, max_version: int) -> bool:
        """Return whether no uncaptured message up to ``max_version`` can have replaced a version (None: no key)."""
        unknown = add_range((), version.alive_at if version else 0, max_version)
        for after, up_to, _ in self.covered:
            unknown = subtract_range(unknown, after, up_to)
        return not unknown

    def before(self, version: Version) -> Version | None:
        """Return the previous version of the same key; None if ``version`` is the first."""
        numbers = self.keys[version.key]
        place = bisect_left(numbers, version.version)
        return self.versions[numbers[place - 1]] if place else None

    def tombstones(self, after: int, up_to: int) -> list[Version]:
        """Return the versions in (after, up_to] that delete their key, at once or after a time."""
        versions = [self.versions[number] for number in self._numbers(after, up_to)]
        return [version for version in versions if DeletionStatus[version.status].is_collectable]

    def tidy(self, replicas: Sequence[tuple[int, int]]) -> None:
        """Forget the versions that no replica can hold. ``replicas`` has pairs of max_version and last_gc_version.

        A version stays if a replica is between it and the next one of its key. The newest version of a key stays, too,
        unless it is a deletion that all replicas have collected.
        """
        self._last_sections.clear()
        max_versions = sorted({max_version for max_version, _ in replicas})
        collected = min((gc_version for _, gc_version in replicas), default=0)
        for key, numbers in list(self.keys.items()):
            replicas_below = [bisect_left(max_versions, number) for number in numbers]
            kept = [
                number for number, (low, high) in zip(numbers, pairwise(replicas_below), strict=False) if low < high
            ]
            newest = self.versions[numbers[-1]]
            is_collected = newest.version <= collected and DeletionStatus[newest.status].is_collectable
            if kept or not is_collected or not max_versions or max_versions[0] < newest.version:
                kept.append(newest.version)
            for number in set(numbers).difference(kept):
                del self.versions[number]
            if kept:
                self.keys[key] = kept
            else:
                del self.keys[key]
        self.order = sorted(self.versions)
        self.size_when_tidied = max(64, len(self.order))
