# SPDX-License-Identifier: GPL-2.0-or-later
"""The frame numbers that a user selects, such as ``3,7-12``."""

import re
from bisect import bisect_right
from collections.abc import Iterable
from itertools import accumulate

_NUMBER_OR_RANGE = re.compile(r" *([0-9]{1,18})(?:-([0-9]{1,18}))? *")


class FrameNumbers:
    """A set of frame numbers."""

    def __init__(self, lists: Iterable[str]) -> None:
        """Parse comma-separated lists of numbers and ranges. Raises ValueError for anything else, even for ""."""
        ranges = []
        for part in [*text.split(",") for text in lists]:
            found = _NUMBER_OR_RANGE.fullmatch(part)
            first, last = (int(found[1]), int(found[2] or found[1])) if found else (0, 0)
            if not 1 <= first <= last:
                raise ValueError(f"{part!r} is not a frame number (they start at 1), or a range such as 7-12")
            ranges.append((first, last))
        ranges.sort()
        self._firsts = [first for first, _ in ranges]
        self._highest = [-1, *accumulate((last for _, last in ranges), max)]
        """At index N, the highest number in the first N ranges. One range may contain the next."""

    def __contains__(self, number: int) -> bool:
        return number <= self._highest[bisect_right(self._firsts, number)]
