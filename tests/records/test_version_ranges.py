# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the sets of versions in version_ranges.py. A range excludes its start, so ``(3, 5)`` means versions 4 and 5."""

from scapy_chitchat.records.version_ranges import MAX_RANGES, add_range, subtract_range


def test_add_range_merges_the_lowest_ranges_to_stay_within_max_ranges():
    separate = [(start, start + 1) for start in range(0, 10 * MAX_RANGES, 4)]
    ranges = ()
    for after, up_to in separate:
        ranges = add_range(ranges, after, up_to)

    merged, *newest = ranges
    assert newest == separate[-(MAX_RANGES - 1) :]
    _, end_of_merged = separate[-MAX_RANGES]
    assert merged == (0, end_of_merged)


def test_subtract_range_splits_a_huge_range_without_counting_through_it():
    highest = 2**64 - 1
    assert subtract_range(((0, highest),), after=5, up_to=6) == ((0, 5), (6, highest))
