# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes rotated files, as ``tcpdump -G`` and ``-C`` write them: those of a period, and the newest.

Their names differ only in digits. So do those of several hosts' captures, but these overlap in time.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Sequence
from contextlib import suppress

from scapy_chitchat.capture.frames import CaptureFile, first_time
from scapy_chitchat.capture.sources import CaptureError

_VARYING = re.compile(r"[0-9]+|\.(gz|xz|zst|lz4|bz2)$")
"""What differs between the names of rotated files. With ``tcpdump -z``, all but the newest are compressed."""


def _series_of(file: str) -> tuple[str, str]:
    folder, name = os.path.split(file)
    return folder, _VARYING.sub("", name)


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
            by_series.setdefault(_series_of(file), []).append(file)
    for series in by_series.values():
        for place in reversed(range(len(series) - 1)):
            ended = last_time(series[place])
            if ended <= first[series[place + 1]]:  # the files are rotated, so the earlier ones have ended, too
                needed.difference_update(series[: place + 1])
                break
            if ended < start:
                needed.discard(series[place])
    return [file for file in files if file in needed] or [min(files, key=first.__getitem__)]


def is_newest(file: str, files: Iterable[str]) -> bool:
    """Return whether a file is the newest of several rotated ones among ``files``, which may still be written."""
    earlier = [other for other in files if other != file and _series_of(other) == _series_of(file)]
    if not earlier or not all(map(os.path.isfile, (file, *earlier))):
        return False
    return 0 < last_time(max(earlier, key=first_time)) <= first_time(file)
