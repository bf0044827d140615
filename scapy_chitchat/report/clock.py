# SPDX-License-Identifier: GPL-2.0-or-later
"""Formats the times on the page. Its readers didn't run the command, so each time needs a unit or a time zone."""

from datetime import UTC, datetime

from scapy_chitchat.util.times import Clock, date_text
from scapy_chitchat.util.units import SECOND


class PageClock(Clock):
    """The ``plain`` clock of a command, with units and time zones. The page covers ``start`` to ``end``."""

    def __init__(self, plain: Clock, start: int, end: int) -> None:
        super().__init__(plain.zone, plain.first)
        self._plain = plain
        self._start = start
        self._end = end
        if plain.beginning != self.beginning:  # It is a time instead of "the capture" if files were skipped.
            self.beginning = plain.beginning + self._suffix(start)

    def text(self, nanoseconds: int) -> str:
        """Return a time such as ``+8.000 s``, ``2026-11-25 16:30:00.123Z`` or ``2026-11-25 17:30:00.123+01:00``."""
        return super().text(nanoseconds) + self._suffix(nanoseconds)

    def start_date(self) -> str:
        """Return the date of the page's first message, in the same time zone as the other dates."""
        return date_text(self._start) if self.zone == "start" else self.text(self._start)

    def axis_title(self) -> str:
        """Return the title of a time axis, which gives its unit or time zone."""
        if self.zone == "start":
            return "seconds since the first message"
        if self.zone == "utc":
            return "time (UTC)"
        # There are two offsets if the clocks changed for daylight saving time.
        offsets = dict.fromkeys(f"UTC{_local_offset(time)}" for time in (self._start, self._end))
        return f"local time ({', then '.join(offsets)})"

    def explanation(self) -> str:
        """Return a sentence that tells the reader how to read the times."""
        if self.zone != "start":
            return f"Times are in {'UTC' if self.zone == 'utc' else self.axis_title()}."
        if self.first == self._start:
            return "Times with a + are seconds since the first message."
        return f"Times with a + are seconds since the capture's first message, at {date_text(self.first)}."

    def with_units(self, sentence: str) -> str:
        """Add units to the page's period in a sentence from the analysis, which formats it with the plain clock."""
        plain, labeled = (f"{clock.text(self._start)} to {clock.text(self._end)}" for clock in (self._plain, self))
        return sentence.replace(plain, labeled)

    def _suffix(self, nanoseconds: int) -> str:
        if self.zone == "start":
            return " s"
        return _local_offset(nanoseconds) if self.zone == "local" else ""


def _local_offset(nanoseconds: int) -> str:
    """Return local time's offset from UTC, such as ``+01:00``, or "" for a time that is too extreme to be a date."""
    try:
        return f"{datetime.fromtimestamp(nanoseconds // SECOND, UTC).astimezone():%:z}"
    except OverflowError, ValueError, OSError:
        return ""
