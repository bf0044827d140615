# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides with which file a live capture begins, so that a restarted rotation loses nothing of the earlier run.

These are the rules:

1. A ring carries on in its newest file. If it has only used its first few names, that's the last of them, whatever the
   clock said. Any other rotation carries on at the end of its first unbroken run of numbers.
2. A file that is damaged is left as it is, like a full one. So is one with another link type, if there is a next file.
3. With ``-G``, only the files of the current period are added to. Older ones are replaced when their names come up.
   But if the capture ends before any name repeats, it isn't a ring, so replacing older files takes ``--force``.
4. We don't begin if we would ever have to replace a file that another run is writing, or if an endless ``-G`` would
   take the name that another run needs next.
5. Without ``--force``, we don't begin if we would replace a file that no rotation has left behind, or if a ``-G``
   pattern gives two periods in a row the same name.
"""

import os
from math import inf
from typing import NamedTuple

from scapy_chitchat.capture.files.protected_outputs import check_replaceable
from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.capture.sniffing.file_series import FileSeries, possibly_existing
from scapy_chitchat.capture.sniffing.live_file import has_other_linktype, is_damaged
from scapy_chitchat.capture.sniffing.periods import Periods


class Start(NamedTuple):
    """The first file of a run."""

    number: int
    is_resumed: bool
    """Whether we add to what it holds."""


def find_start(series: FileSeries, linktype: int | None) -> Start:
    """Choose the first file for frames of this link type. Raises OutputRefused if a file is at risk."""
    existing = series.existing_numbers()
    in_use = [number for number in existing if series.is_rotation and series.is_in_use(series.name(number))]
    first = _newest_in_ring(series, in_use) if series.is_ring else _end_of_first_run(in_use)

    at_risk = [number for number in existing if series.is_ring or number <= first]
    names = list(map(series.name, at_risk))
    if series.periods:
        older = [series.name(number) for number in at_risk if number not in in_use]
        _check_periods(series, series.periods, older)
        if series.is_ring:  # these are replaced when the ring comes around, as if we had written them ourselves
            for name in names:
                series.periods.note_use(name)
    for name in names:
        series.check_replaceable(name)

    if first in in_use and _must_stay_as_it_is(series, series.name(first), linktype):
        following = series.next_number(first)
        series.check_replaceable(series.name(following))
        return Start(following, is_resumed=False)
    return Start(first, is_resumed=first in in_use)


def _check_periods(series: FileSeries, periods: Periods, older: list[str]) -> None:
    """Apply the rules for ``-G``. ``older``: the files from an earlier period that has had the current one's name."""
    if not series.force:
        periods.refuse_if_overwriting()
    for name in possibly_existing(series.first_names(periods.upcoming_paths())):
        series.check_replaceable(name)

    if periods.is_endless:  # a scheduled capture with an end may well begin while the last one is finishing
        previous = periods.previous_path()
        for number in series.existing_numbers(previous):
            check_replaceable(series.name(number, previous), force=True)
    elif not series.force and (later := periods.later_paths_unless_repeated()) is not None:
        for name in (*older, *possibly_existing(series.first_names(later))):
            check_replaceable(name, force=False)


def _must_stay_as_it_is(series: FileSeries, name: str, linktype: int | None) -> bool:
    if not series.size:
        return False  # there is no other file to begin
    return is_damaged(name) or (series.count != 1 and has_other_linktype(name, linktype))


def _newest_in_ring(series: FileSeries, numbers: list[int]) -> int:
    """Go by the first frames, because backup tools touch files, and we create some in advance."""
    starts = {number: first_time(series.name(number)) for number in numbers}
    has_only_first_names = 0 < len(numbers) < series.count and numbers[-1] == len(numbers) - 1
    if has_only_first_names:
        last = numbers[-1]
        # If it's full, the ring may have come around, and then lost its later files.
        if os.path.getsize(series.name(last)) < series.size or starts[last] == inf:
            return last
    return max((number for number in numbers if starts[number] < inf), key=starts.__getitem__, default=0)


def _end_of_first_run(numbers: list[int]) -> int:
    """Return the number at which a rotation without ``-W`` carries on, given the numbers that are in use, in order.

    Whatever follows a gap may be a copy, such as cap20261231. So may the first run itself if the file without a number
    is gone, and then we begin a new file after it.
    """
    if not numbers:
        return 0
    last = max(number for place, number in enumerate(numbers) if number == numbers[0] + place)
    return last if numbers[0] == 0 else last + 1
