# SPDX-License-Identifier: GPL-2.0-or-later
"""The frame numbers that a user selects, such as ``3,7-12``."""

import re
from collections.abc import Iterable

_NUMBER_OR_RANGE = re.compile(r" *([0-9]{1,18})(?:-([0-9]{1,18}))? *")


class FrameNumbers:
    """A set of frame numbers."""

    def __init__(self, lists: Iterable[str]) -> None:
        """Parse comma-separated lists of numbers and ranges. Raises ValueError for anything else, even for ""."""
        self._single: set[int] = set()
        """A script may pass thousands of these, which would be slow to search as ranges."""
        self._ranges: list[range] = []
        for part in [*text.split(",") for text in lists]:
            found = _NUMBER_OR_RANGE.fullmatch(part)
            first, last = (int(found[1]), int(found[2] or found[1])) if found else (0, 0)
            if not 1 <= first <= last:
                raise ValueError(f"{part!r} is not a frame number (they start at 1), or a range such as 7-12")
            if first == last:
                self._single.add(first)
            else:
                self._ranges.append(range(first, last + 1))

    def __contains__(self, number: int) -> bool:
        number = int(number)  # for a subclass such as FrameInFile, a range would count through all its numbers
        return number in self._single or any(number in numbers for numbers in self._ranges)
