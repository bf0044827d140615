# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes rotated files, as written by ``tcpdump -G`` and ``-C``, to skip old ones and to spot the newest.

A *series* is a set of files whose names differ only in a counter or a time, such as gossip.pcap1 and gossip.pcap2.
The name alone isn't proof of rotation, because host1.pcap and host2.pcap look the same. But those overlap in time,
whereas each rotated file starts where the previous one ends.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Sequence
from contextlib import suppress

from scapy_chitchat.capture.files.reader import CaptureFile, first_time
from scapy_chitchat.capture.files.sources import CaptureError

_COMPRESSED = re.compile(r"\.(gz|xz|zst|lz4|bz2)$")
"""With ``tcpdump -z``, all but the newest file are compressed."""
_TIME_OF_DAY = r"(?<![0-9])(?<![0-9][-_:.])[0-2][0-9](?:[-_:.][0-5][0-9]){2}(?![-_:.]?[0-9])"
_COUNTER = re.compile(rf"(?:[0-9]{{4}}|{_TIME_OF_DAY}).*|[0-9]+(?!.*[0-9])")
"""The part of a name that changes between files: everything from a long number or a time on, or the last number."""
_MAX_GAP = 10
"""The longest gap between consecutive rotated files, in seconds. After a longer one, we check earlier files too."""


def series_of(file: str) -> tuple[str, str]:
    """Return what the paths of all files of one rotation have in common."""
    folder, name = os.path.split(file)
    return folder, _COUNTER.sub(lambda match: re.sub("[0-9]+", "", match[0]), _COMPRESSED.sub("", name))


def last_time(file: str) -> float:
    """Return the time of a capture's latest frame that can be read, in seconds since 1970; 0 if it has none."""
    latest = 0.0
    with suppress(CaptureError), CaptureFile(file) as frames:  # commands report errors when they read the file
        for frame in frames:
            latest = max(latest, frame.time / 10**frame.decimals)
    return latest


def within(files: Sequence[str], start: float, end: float) -> list[str]:
    """Return the files that may have frames from ``start`` to ``end``, in seconds since 1970; at least one file."""
    first = {file: first_time(file) for file in files}
    # a file without a readable frame stays, so that its error is reported
    needed = {file for file in files if first[file] <= end or first[file] == float("inf")}
    by_series: dict[tuple[str, str], list[str]] = {}
    for file in sorted(files, key=first.__getitem__):
        if first[file] <= start:
            by_series.setdefault(series_of(file), []).append(file)
    continued = {series_of(file) for file in files if first[file] > start}
    for name, series in by_series.items():
        for place in reversed(range(len(series) - (name in continued))):
            ended = last_time(series[place])
            if any(0 <= first[following] - ended <= _MAX_GAP for following in series[place + 1 : place + 2]):
                needed.difference_update(series[: place + 1])  # they are rotated, so the earlier ones have ended, too
                break
            if ended < start:
                needed.discard(series[place])
    return [file for file in files if file in needed] or [min(files, key=first.__getitem__)]


def is_being_written(file: str, files: Sequence[str], *, was_named: bool) -> bool:
    """Return whether a file among ``files`` is the newest of rotated ones, or may be the first and is fresh.

    ``was_named``: the user gave the file by its name, and not by a folder or a pattern.
    """
    earlier = [other for other in files if other != file and series_of(other) == series_of(file)]
    if not all(map(os.path.isfile, (file, *earlier))):
        return False
    # Any number of a name may count the files, as in eth0.pcap and eth0.pcap1. Their times tell.
    alike = [other for other in files if other != file and _without_digits(other) == _without_digits(file)]
    if _follows(file, earlier) or _follows(file, list(filter(os.path.isfile, alike))):
        return True
    is_last = all(first_time(other) < last_time(file) for other in earlier)
    return is_last and not was_named and time.time() - os.path.getmtime(file) < 60


def _without_digits(file: str) -> tuple[str, str]:
    folder, name = series_of(file)
    return folder, re.sub("[0-9]+", "", name)


def _follows(file: str, others: Sequence[str]) -> bool:
    """Return whether a capture begins after the newest of some others has ended."""
    return bool(others) and 0 < last_time(max(others, key=first_time)) <= first_time(file)
