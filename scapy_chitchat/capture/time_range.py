# SPDX-License-Identifier: GPL-2.0-or-later
"""The period that a user has asked for. Some times only get their meaning from the capture, such as ``+10m``.

Resolving a time of day may open the capture files, to find out which days they cover.
"""

from collections.abc import Sequence
from math import inf
from time import time_ns

from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.capture.files.remote import is_remote
from scapy_chitchat.capture.files.rotated import last_time
from scapy_chitchat.capture.files.sources import Source, is_pipe
from scapy_chitchat.util.times import Moment, date_text, parse_moment
from scapy_chitchat.util.units import DAY, HOUR, MINUTE, SECOND


class TimeRange:
    """The period between two times that a user typed, including both ends. It is falsy if neither time is given.

    It has three stages. The constructor only parses the times. ``begin`` resolves them to ``start`` and ``end`` once
    the first message is known. From then on, ``holds`` tests each message and counts it, so that ``note`` can finally
    warn about a period that selected nothing or everything.
    """

    def __init__(
        self, since: str = "", until: str = "", files: Sequence[Source] = (), *, until_option: str = "--until"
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
            self.start = since_epoch(self._since, first, self._files)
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
        return since_epoch(until, first, self._files)

    def note(self) -> str:
        """Return a line to print at the end if a guessed time zone or date may have misled the user, or else "".

        That is the case if:

        - a date is in a local time that differs from UTC;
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
            if moment.local_zone:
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


def since_epoch(moment: Moment, first: int, files: Sequence[Source] = ()) -> int:
    """Return the time in nanoseconds since 1970. ``first`` is the time of the first message.

    A time of day means its first occurrence within the captures (``files``), or else the nearest one before or
    after them. If their end is unknown, as with a pipe, it means the occurrence nearest to the first message.
    """
    if moment.counts_from == "epoch":
        return moment.nanoseconds
    if moment.counts_from == "first message":
        return first + moment.nanoseconds
    return _nearest_occurrence(moment.nanoseconds, first, files)


def _nearest_occurrence(time_of_day: int, first: int, files: Sequence[Source]) -> int:
    """Return the occurrence of a time of day that is closest to the captures, which begin at ``first``.

    Say the captures begin on Monday at 16:00, and the user types 10:00. Monday 10:00 is six hours before them. So
    Tuesday 10:00 wins if they come within six hours of it, that is, if they last until Tuesday 04:00.
    """
    earlier = first - (first - time_of_day) % DAY
    later = earlier + DAY
    gap_before = first - earlier
    if gap_before < MINUTE:  # 16:50 is the start of a capture that begins at 16:50:20, however long it lasts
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
    earliest = start - HOUR
    return earliest + (time_of_day - earliest) % DAY


def _first_times(files: Sequence[Source]) -> dict[Source, int]:
    """Return the time of each capture's first frame, in nanoseconds. Pipes are skipped: they can be read only once."""
    times = {file: first_time(file) for file in files if not is_pipe(file) and not is_remote(file)}
    return {file: int(seconds * SECOND) for file, seconds in times.items() if seconds < inf}


def _has_frame_from(files: Sequence[Source], time: int) -> bool:
    """Return True if a capture has a frame at ``time`` or later."""
    first = _first_times(files)
    newest_first = sorted(first, key=first.__getitem__, reverse=True)
    return any(first[file] >= time or last_time(file) * SECOND >= time for file in newest_first)
