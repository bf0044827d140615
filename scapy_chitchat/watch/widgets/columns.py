# SPDX-License-Identifier: GPL-2.0-or-later
"""Divides a table that is wider than the terminal into pages, through which the user scrolls sideways."""

from collections.abc import Sequence
from typing import NamedTuple

GAP = 2
"""The number of spaces after each column. In the heading, the first of them holds the sort mark."""
_MIN_PART = 20
"""We only show part of a column if at least this many characters fit."""
_OVERLAP = 4
"""How much two parts of a column overlap. Each side of a cut loses one cell to "…", and maybe half a wide character."""


class Slot(NamedTuple):
    """A column, or the part of it that is on a page."""

    column: int
    width: int
    skipped: int = 0
    """How many characters at the start of the column are only shown on earlier pages."""


Page = list[Slot]


def pages(widths: Sequence[int], screen_width: int) -> list[Page]:
    """Spread columns of these widths over pages. The first one is repeated on each, unless it is too wide for that."""
    screen_width = max(screen_width, 2 * (_MIN_PART + GAP))
    pinned = [Slot(0, widths[0])] if widths[0] + GAP <= screen_width // 2 else []
    full_room = screen_width - 1 - sum(slot.width + GAP for slot in pinned)

    result = [pinned.copy()]
    room = full_room
    for column in range(len(pinned), len(widths)):
        skipped = 0
        while widths[column] - skipped > room:
            if room >= _MIN_PART:
                result[-1].append(Slot(column, room, skipped))
                if widths[column] > full_room:  # otherwise, the next page can show all of it
                    skipped += room - _OVERLAP
            result.append(pinned.copy())
            room = full_room
        result[-1].append(Slot(column, widths[column] - skipped, skipped))
        room -= widths[column] - skipped + GAP
    return result
