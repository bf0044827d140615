# SPDX-License-Identifier: GPL-2.0-or-later
"""Parses the times that users type, and formats the times that commands show.

A typed time is a ``Moment``. Some forms, such as ``+10m`` or ``15:04``, only get their meaning from the capture, so a
``TimeRange`` resolves its two moments when it sees the first message. ``Clock`` goes the other way, from time to text.

Resolving a time of day may open the capture files, to find out which days they cover.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timezone
from math import inf
from time import time_ns
from typing import Literal

from scapy_chitchat.util.text import parse_duration

SECOND = 10**9
"""The nanoseconds in a second. Importing cluster/base/units.py instead would load the engine and slow down ``read``."""
_MINUTE, _HOUR, DAY = 60 * SECOND, 3600 * SECOND, 86_400 * SECOND

_YEAR_2015, _YEAR_2100 = 1_420_070_400, 4_102_444_800
_DATE = "%Y-%m-%d %H:%M:%S"
_SECONDS = re.compile(r"([0-9]{1,12})(?:\.([0-9]*))?")
_DURATION = re.compile(r"([0-9]{1,12}(?:\.[0-9]*)?)(ms|s|m|h)")
_TIME_OF_DAY = re.compile(r"([01]?[0-9]|2[0-3]):([0-5][0-9])(?::([0-5][0-9])(?:\.([0-9]*))?)?")
_DECIMALS = re.compile(r"[.,]([0-9]+)")
_UTC = re.compile(r" ?(Z|UTC)$", re.IGNORECASE)


@dataclass(frozen=True, order=True)
class Moment:
    """A time that a user typed: nanoseconds since 1970, since the first message, or since midnight in UTC."""

    nanoseconds: int
    counts_from: Literal["epoch", "first message", "midnight"] = "epoch"
    local_zone: str = field(default="", compare=False)
    """The zone that was assumed for a date without one, such as "CET, UTC+0100"; empty if that zone equals UTC."""
    counts_back: bool = field(default=False, compare=False)
    """True if the user counted back from now."""

    def since_epoch(self, first: int, files: Sequence[str] = ()) -> int:
        """Return the time in nanoseconds since 1970. ``first`` is the time of the first message.

        A time of day means its first occurrence within the captures (``files``), or else the nearest one before or
        after them. If their end is unknown, as with a pipe, it means the occurrence nearest to the first message.
        """
        if self.counts_from == "epoch":
            return self.nanoseconds
        if self.counts_from == "first message":
            return first + self.nanoseconds
        return _nearest_occurrence(self.nanoseconds, first, files)


def _nearest_occurrence(time_of_day: int, first: int, files: Sequence[str]) -> int:
    """Return the occurrence of a time of day that is closest to the captures, which begin at ``first``.

    Say the captures begin on Monday at 16:00, and the user types 10:00. Monday 10:00 is six hours before them. So
    Tuesday 10:00 wins if they come within six hours of it, that is, if they last until Tuesday 04:00.
    """
    earlier = first - (first - time_of_day) % DAY
    later = earlier + DAY
    gap_before = first - earlier
    if gap_before < _MINUTE:  # 16:50 is the start of a capture that begins at 16:50:20, however long it lasts
        return earlier
    break_even = later - gap_before
    if first >= break_even or _has_frame_from(files, break_even):
        return later
    return earlier


def _occurrence_after(time_of_day: int, start: float) -> float:
    """Return the occurrence of a time of day that ends a period beginning at ``start``.

    This is normally the next one, so that 22:00 to 06:00 is a night. But we look back an hour first, because 16:55 to
    16:50 is probably a mistake, not a period of almost a day.
    """
    earliest = start - _HOUR
    return earliest + (time_of_day - earliest) % DAY


def _first_times(files: Sequence[str]) -> dict[str, int]:
    """Return the time of each capture's first frame, in nanoseconds. Pipes are skipped: they can be read only once."""
    from scapy_chitchat.capture.files.reader import first_time  # imported late, to keep help and completion fast
    from scapy_chitchat.capture.files.sources import FramesInMemory

    times = {file: first_time(file) for file in files if isinstance(file, FramesInMemory) or os.path.isfile(file)}
    return {file: int(seconds * SECOND) for file, seconds in times.items() if seconds < inf}


def _has_frame_from(files: Sequence[str], time: int) -> bool:
    """Return True if a capture has a frame at ``time`` or later."""
    from scapy_chitchat.capture.files.rotated import last_time

    first = _first_times(files)
    newest_first = sorted(first, key=first.__getitem__, reverse=True)
    return any(first[file] >= time or last_time(file) * SECOND >= time for file in newest_first)


def parse_moment(text: str) -> Moment:
    """Return the time that a user typed. Raises ValueError if it has none of these forms:

    ``2026-11-25T16:30:00Z`` (local time if it has no zone), ``1795624200.5`` (seconds since 1970), ``+12.5`` or
    ``+10m`` (from the first message), ``-30`` or ``-10m`` (before now), or ``15:04:00`` (time of day in UTC). ``Z`` or
    ``UTC`` may follow a date or time.
    """
    if text.startswith("-") and (_SECONDS.fullmatch(text[1:]) or _DURATION.fullmatch(text[1:])):
        return Moment(time_ns() - round(parse_duration(text[1:]) * SECOND), counts_back=True)
    unsigned = text.removeprefix("+")
    has_plus = unsigned != text
    if found := _SECONDS.fullmatch(unsigned):
        return Moment(int(found[1]) * SECOND + _fraction(found[2]), "first message" if has_plus else "epoch")
    if _DURATION.fullmatch(unsigned):
        if has_plus:
            return Moment(round(parse_duration(unsigned) * SECOND), "first message")
        raise ValueError(
            f"{text!r} is a duration, not a time: write +{text} for {text} after the first message, or -{text} for "
            f"{text} ago"
        )
    without_zone = _UTC.sub("", text)
    if found := _TIME_OF_DAY.fullmatch(without_zone):
        hours, minutes, seconds, decimals = found.groups("0")
        since_midnight = int(hours) * _HOUR + int(minutes) * _MINUTE + int(seconds) * SECOND + _fraction(decimals)
        return Moment(since_midnight, "midnight")
    try:
        return _parse_date(without_zone, is_utc=without_zone != text)
    except (ValueError, OverflowError, OSError):
        raise ValueError(
            f"{text!r} is not a valid time: use 2026-11-25T16:30:00Z, 16:30:00 (UTC), seconds since 1970, +12.5 or "
            "+10m for a time after the first message, or -10m for ten minutes ago"
        ) from None


def _parse_date(text: str, *, is_utc: bool) -> Moment:
    """Parse an ISO 8601 date. ``is_utc``: it was followed by ``Z`` or ``UTC``."""
    decimals = _DECIMALS.search(text)  # datetime would drop nanoseconds
    date = datetime.fromisoformat(_DECIMALS.sub("", text, count=1))
    zone = ""
    if is_utc:
        if date.utcoffset():
            raise ValueError("two time zones")
        date = date.replace(tzinfo=timezone.utc)
    elif date.tzinfo is None:
        date = date.astimezone()
        zone = f"{date:%Z, UTC%z}" if date.utcoffset() else ""
    return Moment(int(date.timestamp()) * SECOND + _fraction(decimals[1] if decimals else None), local_zone=zone)


def _fraction(decimals: str | None) -> int:
    """Return the nanoseconds that the digits after a decimal point stand for."""
    nine_digits = (decimals or "")[:9].ljust(9, "0")
    return int(nine_digits)


class TimeRange:
    """The period between two times that a user typed, including both ends. It is falsy if neither time is given.

    It has three stages. The constructor only parses the times. ``begin`` resolves them to ``start`` and ``end`` once
    the first message is known. From then on, ``holds`` tests each message and counts it, so that ``note`` can finally
    warn about a period that selected nothing or everything.
    """

    def __init__(
        self, since: str = "", until: str = "", files: Sequence[str] = (), *, until_option: str = "--until"
    ) -> None:
        """Parse the times; an empty one leaves that end open. Raises ValueError as ``parse_moment`` does.

        ``files``: the capture paths, which decide the date of a time of day. ``until_option``: the option's name, for
        ``note``.
        """
        self._since, self._until = (parse_moment(text) if text else None for text in (since, until))
        self._typed = f"--since {since}", f"{until_option} {until}"
        self._files = files
        self.start: float = -inf
        self.end: float = inf
        """The ends in nanoseconds since 1970, or infinite if open. ``begin`` sets them."""
        self.inside = self.outside = 0
        """The number of messages for which ``holds`` has returned True, and False."""
        self.latest = 0
        """The latest time passed to ``holds``, or the start of the newest file if that is later."""
        self._first = 0
        self._has_begun = False

    def __bool__(self) -> bool:
        return bool(self._since or self._until)

    def holds(self, nanoseconds: int) -> bool:
        """Count a message, and return True if its time is in the period. Call this once for every message, in order."""
        if not self._has_begun:
            self.begin(nanoseconds)
        if nanoseconds > self.latest:
            self.latest = nanoseconds
        if self.start <= nanoseconds <= self.end:
            self.inside += 1
            return True
        self.outside += 1
        return False

    @property
    def is_dated(self) -> bool:
        """True if either end is anything but an offset from the first message, such as a date, 15:04 or -10m."""
        return any(moment and moment.counts_from != "first message" for moment in (self._since, self._until))

    def implied_end(self) -> int:
        """Return the current time if the period is "the last N minutes", and 0 otherwise."""
        if self._since and self._since.counts_back and not self._until:
            return time_ns()
        return 0

    def begin(self, first: int) -> None:
        """Resolve both ends, given the time of the ``first`` message. If you don't call this, ``holds`` does."""
        self._first = first
        self._has_begun = True
        if self and len(self._files) > 1:
            self.latest = max(_first_times(self._files).values(), default=0)
        if self._since:
            self.start = self._since.since_epoch(first, self._files)
        if self._until:
            self.end = self._resolve_end(self._until, first)

    def _resolve_end(self, until: Moment, first: int) -> float:
        """Return the end of the period, once its start is known.

        A time of day gets its date from the start, unless the period would then be over before the ``first`` message.
        """
        if self._since and until.counts_from == "midnight":
            end = _occurrence_after(until.nanoseconds, self.start)
            if end >= first:
                return end
        return until.since_epoch(first, self._files)

    def note(self) -> str:
        """Return a line to print at the end if a guessed time zone or date may have misled the user, or else "".

        That is the case if:

        - a date in local time selects all messages, or none;
        - a time of day, or a time counted back from now, selects none;
        - a time of day occurs again on a later day of the capture.
        """
        if not self.inside and not self.outside:
            return ""
        selects_none = not self.inside
        selects_all = not self.outside
        meanings = []
        advice = ""
        for typed, moment, time in zip(self._typed, (self._since, self._until), (self.start, self.end), strict=True):
            if moment is None:
                continue
            meaning = f"{typed} means {date_text(int(time))}"
            if moment.local_zone and (selects_none or selects_all):
                meanings.append(f"{meaning}, because it is local time ({moment.local_zone})")
                advice = "; add Z for UTC"
            elif moment.counts_back and selects_none:
                meanings.append(f"{meaning}, because it counts back from now")
            elif moment.counts_from == "midnight" and (selects_none or time + DAY <= self.latest):
                meanings.append(meaning)
                advice = advice or "; include the date to choose another day"
        if not meanings:
            return ""
        explanation = "; ".join(meanings) + advice
        if selects_all:
            return f"all messages are selected: {explanation}"
        if selects_none:
            return f"no messages are selected{self._nearest_message()}: {explanation}"
        return explanation

    def _nearest_message(self) -> str:
        """Return the time of the first or last message in brackets if the period lies before or after the capture."""
        if self.end < self._first:
            return f" (the first is at {date_text(self._first)})"
        return f" (the last is at {date_text(self.latest)})" if self.latest < self.start else ""


Zone = Literal["start", "utc", "local"]
"""How to show times: as seconds from the first message, or as dates in UTC or local time."""

Place = float | str
"""A time on the axis of a chart: seconds from the first message, or a date."""


class Clock:
    """Turns times into text. ``first``: the time of the first message, in nanoseconds since 1970.

    ``zone``: "start" for seconds from the first message, "utc" or "local" for dates in UTC or in local time.
    ``part_began``: the time of the first message that was read, if earlier files were skipped.
    """

    def __init__(self, zone: Zone, first: int, part_began: int = 0) -> None:
        self.zone = zone
        self.first = first
        self.beginning = self.text(part_began) if part_began > first else "the capture"
        """What to call the start of the analysed messages, as in "before the capture"."""

    def text(self, nanoseconds: int) -> str:
        """Return a time in nanoseconds since 1970 as text: ``+12.345`` (seconds) or ``2026-11-25 16:30:00.123``."""
        if self.zone == "start":
            milliseconds = (nanoseconds - self.first) // 10**6
            sign = "-" if milliseconds < 0 else "+"
            return f"{sign}{abs(milliseconds) // 1000}.{abs(milliseconds) % 1000:03d}"
        return date_text(nanoseconds, self.zone)

    def place(self, nanoseconds: int) -> Place:
        """Return a time in nanoseconds since 1970 for a chart's axis: seconds from the first message, or a date."""
        if self.zone == "start":
            return round((nanoseconds - self.first) / SECOND, 3)
        return date_text(nanoseconds, self.zone).removesuffix("Z")


def date_text(nanoseconds: int, zone: Zone = "utc") -> str:
    """Return a time in nanoseconds since 1970 as a date in UTC, or in local time if ``zone`` is "local".

    A time that is too early or too late to be a date is returned as seconds since 1970.
    """
    try:
        date = datetime.fromtimestamp(nanoseconds // SECOND, timezone.utc)
        if zone == "local":
            date = date.astimezone()
    except (OverflowError, ValueError, OSError):
        return f"{nanoseconds / SECOND:.3f}"
    milliseconds = nanoseconds % SECOND // 10**6
    suffix = "" if zone == "local" else "Z"
    return f"{date:{_DATE}}.{milliseconds:03d}{suffix}"


def generation_text(generation_id: int) -> str:
    """Return a generation_id as the date when the node started, or as a number if it isn't a plausible time."""
    for unit in (SECOND, 10**6, 1000, 1):  # Quickwit uses nanoseconds, and chitchat's test server uses seconds
        seconds = generation_id // unit
        if _YEAR_2015 <= seconds < _YEAR_2100:
            return f"{datetime.fromtimestamp(seconds, timezone.utc):{_DATE}}Z"
    return str(generation_id)
