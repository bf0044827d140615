# SPDX-License-Identifier: GPL-2.0-or-later
"""Chooses the generation IDs that ``--new-generation`` gives to a node, over all the passes of a replay."""

from bisect import bisect_left

from scapy_chitchat.wire.protocol import MAX_U64

_MAX_SHIFTED = MAX_U64 - 2**48
"""No generation ID is shifted beyond this, so that there are always higher ones left for later passes."""


class NewGenerations:
    """The new generation IDs of one node. They are all different, and each pass's are higher than the last one's."""

    def __init__(self) -> None:
        self._assigned: dict[int, int] = {}
        """The new ID for each captured one, in this pass."""
        self._taken: set[int] = set()
        """The values of ``_assigned``."""
        self._highest = -1
        """The highest ID that any pass has used."""
        self._floor = 0
        """The lowest ID that this pass may use."""
        self._captured: list[int] = []
        """The captured IDs that the previous pass saw, in ascending order."""

    def assign(self, captured: int, shift: int) -> int:
        """Return the new ID for a captured one. It is higher by ``shift``, unless that would repeat or reorder IDs."""
        if captured in self._assigned:
            return self._assigned[captured]
        shifted = min(captured + shift, _MAX_SHIFTED)
        older_generations = bisect_left(self._captured, captured)
        new = max(shifted, self._floor + older_generations)
        if new in self._taken:
            new = self._highest + 1
        self._assigned[captured] = new
        self._taken.add(new)
        self._highest = max(self._highest, new)
        return new

    def next_pass(self) -> None:
        """Prepare to give the same captured IDs new ones again."""
        self._captured = sorted(self._assigned)
        self._floor = self._highest + 1
        self._assigned.clear()
        self._taken.clear()
