# SPDX-License-Identifier: GPL-2.0-or-later
"""Parses the times that users type, and formats the times that commands show.

A typed time is a ``Moment``. Some forms, such as ``+10m`` or ``15:04``, only get their meaning from the capture, which
is the job of capture/time_range.py. ``Clock`` goes the other way, from time to text.
"""

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime
from time import time_ns
from typing import Literal

from scapy_chitchat.util.text import parse_duration
from scapy_chitchat.util.units import HOUR, MINUTE, SECOND

_YEAR_2015, _YEAR_2100 = 1_420_070_400, 4_102_444_800
_DATE = "%Y-%m-%d %H:%M:%S"
_SECONDS = re.compile(r"([0-9]{1,12})(?:\.([0-9]*))?")
_DURATION = re.compile(r"([0-9]{1,12}(?:\.[0-9]*)?)(ms|s|m|h)")
_TIME_OF_DAY = re.compile(r"([01]?[0-9]|2[0-3]):([0-5][0-9])(?::([0-5][0-9])(?:\.([0-9]*))?)?")
_DECIMALS = re.compile(r"[.,]([0-9]+)")
_DAY = r"[0-9]{4}-?([0-9]{2}-?[0-9]{2}|W[0-9]{2}-?[0-9])"
_DATE_AND_OFFSET = re.compile(rf"{_DAY}(\+.*|-(0[0-9]|1[0-4])(:?[0-9]{{2}})?)")
"""A hyphen may also come before a time, so what follows that only counts if it could be an offset."""
_COMPACT_DATE = re.compile(r"20[0-9]{2}(0[1-9]|1[0-2])(0[1-9]|[12][0-9]|3[01])([0-9]{4})?")
"""20261227 or 202612270506. As seconds since 1970, these would be in 1970 and 8390, which nobody means."""
_HOUR_ONLY = r"[0-9]{2}( ?(\+[0-9:]+|-[0-9]{2}:[0-9]{2}))?"
_HOUR_AND_MINUTES = r"[0-9]{2}:?[0-9]{2}(:?[0-9]{2}([.,][0-9]+)?)?( ?[+-][0-9:]+)?"
_DATE_AND_TIME = re.compile(rf"{_DAY}([^0-9.,]({_HOUR_ONLY}|{_HOUR_AND_MINUTES}))?")
"""The forms that have only one meaning. datetime also accepts times from file names, but misreads them: it takes the
minutes in 05-07 for an offset, and those in 05.07 for a fraction of a second."""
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
    found = _SECONDS.fullmatch(unsigned)
    if found and not _COMPACT_DATE.fullmatch(text):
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
        since_midnight = int(hours) * HOUR + int(minutes) * MINUTE + int(seconds) * SECOND + _fraction(decimals)
        return Moment(since_midnight, "midnight")
    if _DATE_AND_OFFSET.fullmatch(text):  # datetime would take the offset for the time of day
        raise ValueError(f"{text!r} has an offset but no time: put a T before the time, as in 2026-11-25T16:30+01:00")
    try:
        return _parse_date(without_zone, is_utc=without_zone != text)
    except ValueError, OverflowError, OSError:
        raise ValueError(
            f"{text!r} is not a valid time: use 2026-11-25T16:30:00Z, 16:30:00 (UTC), seconds since 1970, +12.5 or "
            "+10m for a time after the first message, or -10m for ten minutes ago"
        ) from None


def _parse_date(text: str, *, is_utc: bool) -> Moment:
    """Parse an ISO 8601 date. ``is_utc``: it was followed by ``Z`` or ``UTC``."""
    if not _DATE_AND_TIME.fullmatch(text):
        raise ValueError("unknown or ambiguous form")
    decimals = _DECIMALS.search(text)  # datetime would drop nanoseconds
    date = datetime.fromisoformat(_DECIMALS.sub("", text, count=1))
    zone = ""
    if is_utc:
        if date.utcoffset():
            raise ValueError("two time zones")
        date = date.replace(tzinfo=UTC)
    elif date.tzinfo is None:
        date = date.astimezone()
        zone = f"{date:%Z, UTC%z}" if date.utcoffset() else ""
    return Moment(int(date.timestamp()) * SECOND + _fraction(decimals[1] if decimals else None), local_zone=zone)


def _fraction(decimals: str | None) -> int:
    """Return the nanoseconds that the digits after a decimal point stand for."""
    nine_digits = (decimals or "")[:9].ljust(9, "0")
    return int(nine_digits)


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
        date = datetime.fromtimestamp(nanoseconds // SECOND, UTC)
        if zone == "local":
            date = date.astimezone()
    except OverflowError, ValueError, OSError:
        return f"{nanoseconds / SECOND:.3f}"
    milliseconds = nanoseconds % SECOND // 10**6
    suffix = "" if zone == "local" else "Z"
    return f"{date:{_DATE}}.{milliseconds:03d}{suffix}"


def generation_text(generation_id: int, zone: Zone = "utc") -> str:
    """Return a generation_id as the date when the node started, or as a number if it isn't a plausible time.

    The date is in UTC unless ``zone`` is "local", and always says which.
    """
    for unit in (SECOND, 10**6, 1000, 1):  # Quickwit uses nanoseconds, and chitchat's test server uses seconds
        seconds = generation_id // unit
        if _YEAR_2015 <= seconds < _YEAR_2100:
            date = datetime.fromtimestamp(seconds, UTC)
            return f"{date.astimezone():{_DATE}%:z}" if zone == "local" else f"{date:{_DATE}}Z"
    return str(generation_id)
