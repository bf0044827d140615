# SPDX-License-Identifier: GPL-2.0-or-later
"""The record of one network partition. partitions.py finds these, and successors.py follows them through restarts."""

from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

import msgspec

from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import SECOND


class Announcement(NamedTuple):
    """The start of a partition in its events. Scripts pair events by ``since``, so all of them must agree on it."""

    since: int
    from_start: bool


class Split(msgspec.Struct, eq=False):
    """A period in which groups of running nodes don't hear each other."""

    groups: list[set[int]]
    """The generations of each side, including those that have joined it since."""
    sides: list[list[str]]
    """The node_ids of each side at the start, the largest side first."""
    since: int
    """When the sides last heard each other, or the start of the capture if they haven't since then."""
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
    origin: int = 0
    """If this split took over from earlier ones, when the first of them began."""
    sequel: Split | None = None
    """The split that took over, if this one ended because its sides changed, or only some of them reconnected."""
    announced: Announcement | None = None
    """The start that its events report, if that isn't its own. A sequel keeps the start of the original split."""
    unreported_merge: Split | None = None
    """The split that this one is left over from, until we know whether the side that didn't reconnect is running."""
    has_end_event: bool = False
    """Whether an event has said that the sides reconnected, although a side that had exited may come back cut off."""
    restarted_at: int = 0
    """When a side got its first successor, or 0 if none has, or if the successors have taken over since."""

    @property
    def start_in_events(self) -> Announcement:
        """The start that this split's events report."""
        return self.announced or Announcement(self.since, self.from_start)

    @property
    def deaf_side(self) -> set[int]:
        """In a one-way split, the generations that don't receive the other side's messages. Otherwise empty."""
        if self.lost_from is None:
            return set()
        return self.groups[1 - self.lost_from]

    def sides_of(self, group: Collection[int]) -> tuple[int, ...]:
        """Return the indexes of the sides that contain any of these generations."""
        return tuple(index for index, side in enumerate(self.groups) if not side.isdisjoint(group))

    def replace_sides(self, groups: list[set[int]], sides: list[list[str]]) -> None:
        """Replace the sides, because the split turns out to have had more of them from the start."""
        self.groups = groups
        self.sides = sides
        self.lost_from = None

    def extend_sides(self, groups: list[set[int]]) -> None:
        """Extend each side with the current ``groups`` that overlap it."""
        for group in groups:
            for index in self.sides_of(group):
                self.groups[index] = self.groups[index] | group

    def note_last_answer(self, time: int, recently: int) -> None:
        """Record the ``time`` of the last answer between the sides. It only counts if it is later than ``recently``."""
        if time <= max(self.since + SECOND, recently):
            self.answered_since = 0
        elif not self.answered_since:
            self.answered_since = time

    def end_as_healed(self, now: int, active: set[str]) -> None:
        """End the split, because its sides hear each other again. ``active`` has the node_ids of all active nodes."""
        self.until = self.answered_since or now
        self.has_healed = True
        if self.are_strangers:
            self.joined_by = sorted(active.difference(*self.sides))

    def end_with_one_side(self, time: int) -> None:
        """End the split, because only one side has shown any sign of life since ``time``."""
        self.until = time


def node_ids(groups: Iterable[Collection[int]], ids: list[ChitchatId]) -> list[list[str]]:
    """Return the sorted node_ids of each group of generations."""
    return [sorted({ids[generation].node_id for generation in group}) for group in groups]
