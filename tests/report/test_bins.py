# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``Bins``, the time series that keeps a report's size bounded however long the capture is."""

from scapy_chitchat.report.bins import FIRST_WIDTH, MAX_BINS, Bins


def timeline_of(times, start=0):
    """Return bins that each hold a list of the times that fell into them."""
    bins = Bins(start, new=list, merged=lambda earlier, later: earlier + later)
    for time in times:
        bins.at(time).append(time)
    return bins


def test_time_before_the_start_belongs_to_the_first_bin():
    start = 10 * FIRST_WIDTH
    earlier, later = start - 2 * FIRST_WIDTH, start + FIRST_WIDTH
    assert timeline_of([start, earlier, later], start).all() == [[start, earlier], [later]]


def test_bins_never_exceed_max_bins_and_lose_no_counts():
    times = [number * FIRST_WIDTH for number in range(10 * MAX_BINS)]
    bins = timeline_of(times)
    assert len(bins) <= MAX_BINS
    assert [time for contents in bins.all() for time in contents] == times


def test_time_in_the_far_future_does_not_exceed_max_bins():
    assert len(timeline_of([0, 2**62])) <= MAX_BINS


def test_end_at_fills_a_final_silence_with_empty_bins():
    bins = timeline_of([0])
    bins.end_at(3 * FIRST_WIDTH + 1)
    assert bins.all() == [[0], [], []]
