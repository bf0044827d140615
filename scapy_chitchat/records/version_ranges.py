# SPDX-License-Identifier: GPL-2.0-or-later
"""Sets of versions, stored as ranges.

Like a section of a delta, a range excludes its start and includes its end, so ``(3, 5)`` means versions 4 and 5.
Versions come straight off the wire, and one range can span 2**64 of them, so never count through a range.
"""

Ranges = tuple[tuple[int, int], ...]
"""Disjoint ranges of versions, in ascending order."""
MAX_RANGES = 64
"""How many ranges to keep before merging the lowest ones. More take longer to update, and fewer are less precise."""


def add_range(ranges: Ranges, after: int, up_to: int) -> Ranges:
    """Return ``ranges`` plus the versions in (after, up_to]."""
    if after >= up_to:
        return ranges
    separate = []
    for low, high in ranges:
        if high < after or low > up_to:
            separate.append((low, high))
        else:
            after, up_to = min(low, after), max(high, up_to)
    joined = sorted([*separate, (after, up_to)])
    while len(joined) > MAX_RANGES:
        (low, _), (_, high), *others = joined
        joined = [(low, high), *others]
    return tuple(joined)


def subtract_range(ranges: Ranges, after: int, up_to: int) -> Ranges:
    """Return ``ranges`` without the versions in (after, up_to]."""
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
