# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides with which file a live capture begins, so that a restarted rotation loses nothing of the earlier run.

These are the rules:

1. A ring carries on in its newest file. Any other rotation carries on at the end of its first unbroken run of numbers.
2. A file that is damaged is left as it is, like a full one.
3. With ``-G``, only the files of the current period are added to. Older ones are replaced when their names come up.
4. We don't begin if we would ever have to replace a file that another run is writing. Without ``--force``, the same
   goes for a file that no rotation has left behind, and for a ``-G`` pattern that gives two periods in a row one name.
"""

from __future__ import annotations

from math import inf
from typing import NamedTuple

from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.capture.sniffing.file_series import FileSeries, possibly_existing
from scapy_chitchat.capture.sniffing.live_file import is_damaged


class Start(NamedTuple):
    """The first file of a run."""

    number: int
    is_resumed: bool
    """Whether we add to what it holds."""


def find_start(series: FileSeries) -> Start:
    """Choose the first file. Raises OutputRefused if a file is at risk."""
    existing = series.existing_numbers()
    in_use = [number for number in existing if series.is_rotation and series.is_in_use(series.name(number))]
    first = _newest_in_ring(series, in_use) if series.is_ring else _end_of_first_run(in_use)

    names = [series.name(number) for number in existing if series.is_ring or number <= first]
    if periods := series.periods:
        if not series.force:
            periods.refuse_if_overwriting()
        if series.is_ring:  # these are replaced when the ring comes around, as if we had written them ourselves
            for name in names:
                periods.note_use(name)
        names += possibly_existing(series.first_names(periods.upcoming_paths()))
    for name in names:
        series.check_replaceable(name)

    if first in in_use and series.size and is_damaged(series.name(first)):
        following = series.next_number(first)
        series.check_replaceable(series.name(following))
        return Start(following, is_resumed=False)
    return Start(first, is_resumed=first in in_use)


def _newest_in_ring(series: FileSeries, numbers: list[int]) -> int:
    """Go by the first frames, because backup tools touch files, and we create some in advance."""
    starts = {number: first_time(series.name(number)) for number in numbers}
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
