# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the correction for each capture's clock, and describes the corrections to the user.

clock_offsets.py compares clocks two at a time. Here we chain those offsets together to put all captures on one common
clock, normally that of the first capture. If b.pcap is 40 ms ahead of a.pcap, and c.pcap is 10 ms behind b.pcap, then
``Clocks.ahead`` has 40 ms for b.pcap and 30 ms for c.pcap.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from math import inf
from typing import NamedTuple

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.files.series import series_of
from scapy_chitchat.sightings.clock_offsets import MAX_DRIFT, TOLERANCE, CapturePair, Offset, OffsetMeter
from scapy_chitchat.util.text import counted, one_line
from scapy_chitchat.util.units import MILLISECOND, SECOND

MIN_REPORTED = MILLISECOND // 10
"""Smaller corrections are applied without being reported. The report shows tenths of a millisecond."""
_MAX_JUMP_REPORTS = 100
"""Keeps the report short if a capture's timestamps are all over the place."""


class ClockChange(NamedTuple):
    """A change in a clock's correction: for timestamps from ``since`` on, subtract ``by`` more than before."""

    by: int
    since: int = 0


class Clocks:
    """The corrections for the clocks of all captures."""

    def __init__(self, captures: Sequence[str], *, is_comparing: bool) -> None:
        self._names = captures
        self.is_comparing = is_comparing
        """Whether there are, or may be, several captures. With only one, we save the work of measuring offsets."""
        self.keeps_late = False
        """Whether to release the messages that come too late to be put in order, instead of skipping them."""
        self.offsets = OffsetMeter()
        self.ahead: dict[int, int] = {}
        """How far each capture's clock is ahead of the common clock. Captures that are missing need no correction."""
        self.compared: set[int] = set()
        """The captures whose clocks have been compared with another."""

        self._captures_begun = 0
        self._first_times: dict[int, int] = {}
        """The uncorrected time of each capture's first message."""
        self._newest_in_series: dict[object, int] = {}
        """The capture that began last in each series of rotated files."""
        self._released_until = 0
        self._release_order: dict[int, int] = {}
        """For each capture, how many captures had begun when its first message was released."""

        # These are only needed for the report.
        self._inherited: dict[int, int] = {}
        """The correction that each rotated file took over from the file before it."""
        self._max_ahead: dict[int, int] = {}
        self._min_ahead: dict[int, int] = {}
        self._late: Counter[int] = Counter()
        self._jump_reports: list[str] = []

    def begin(self, capture: int, time: int) -> None:
        """Record that a capture begins. After a gap in a rotation, it starts with the correction from before it."""
        self._captures_begun += 1
        self._first_times[capture] = time
        series = series_of(self._names[capture]) if capture < len(self._names) else capture
        previous_file = self._newest_in_series.get(series, capture)
        self._newest_in_series[series] = capture
        inherited = self.ahead.get(previous_file)
        if inherited:
            self.ahead[capture] = inherited
            self._inherited[capture] = inherited

    def compare(self) -> dict[int, ClockChange]:
        """Update the corrections from the traffic since the last call, and return the changes by capture."""
        known_ahead = {capture: self.ahead.get(capture, 0) for capture in self.compared}
        offsets = self.offsets.measure(known_ahead)
        for pair in offsets:
            self.compared.update(pair)

        changes = {}
        for capture, ahead in self._after_1970(self._chain(offsets)).items():
            change = ahead - self.ahead.get(capture, 0)
            if abs(change) < TOLERANCE:
                continue
            since = max(offset.since.get(capture, 0) for offset in offsets.values())
            changes[capture] = ClockChange(change, since)
            self.ahead[capture] = ahead
            self._max_ahead[capture] = max(ahead, self._max_ahead.get(capture, ahead))
            self._min_ahead[capture] = min(ahead, self._min_ahead.get(capture, ahead))
        return changes

    def _chain(self, offsets: dict[CapturePair, Offset]) -> dict[int, int]:
        """Return how far each capture in ``offsets`` is ahead of the common clock.

        This is a breadth-first search in which the captures are the vertices and the offsets are the edges.
        """
        edges = {pair: offset.ahead for pair, offset in offsets.items()}
        for (first, second), offset in offsets.items():
            edges[second, first] = -offset.ahead

        ahead: dict[int, int] = {}
        while edges:
            reached = {}
            for (start, end), difference in edges.items():
                if start in ahead:
                    reached[end] = ahead[start] + round(difference)
            if not reached:
                reference = self._choose_reference({start for start, _ in edges})
                reached[reference] = self.ahead.get(reference, 0)
            ahead.update(reached)
            edges = {(start, end): difference for (start, end), difference in edges.items() if end not in ahead}
        return ahead

    def _after_1970(self, ahead: dict[int, int]) -> dict[int, int]:
        """Move the common clock forward if it would put a message before 1970, where the engine can't take it.

        This happens with captures whose timestamps were rewritten to start at 0.
        """
        if self._release_order:  # it is too late to move the messages that have been released
            return ahead
        first_times = {capture: time for capture, time in self._first_times.items() if capture in ahead and time >= 0}
        earliest = min((time - ahead[capture] for capture, time in first_times.items()), default=0)
        if earliest >= 0:
            return ahead
        return {capture: offset + earliest for capture, offset in ahead.items()}

    def _choose_reference(self, captures: set[int]) -> int:
        """Return the capture that keeps its correction while the others adapt to it.

        Released messages can't be corrected any more, so we prefer the capture that started releasing first.
        """
        return min(captures, key=lambda capture: (self._release_order.get(capture, inf), capture))

    def spread(self) -> int:
        """Return the largest offset between any two clocks."""
        ahead = (0, *self.ahead.values())
        return max(ahead) - min(ahead)

    def admit(self, capture: int, time: int) -> bool:
        """Record that a message with this corrected time is being released. Return False if it must be skipped instead.

        A capture whose clock is far ahead reaches us late. Once corrected, its first messages belong among messages
        that we released long ago, and the engine can't go back in time.
        """
        is_long_past = time < self._released_until - SECOND
        if is_long_past and self.ahead.get(capture, 0) > SECOND:
            self._late[capture] += 1
            return self.keeps_late
        self._released_until = max(time, self._released_until)
        self._release_order.setdefault(capture, self._captures_begun)
        return True

    def correct_jump(self, capture: int, by: int, datagram: Datagram) -> None:
        """Correct for a clock that was set forward just before ``datagram``, or back if ``by`` is negative."""
        self.ahead[capture] = self.ahead.get(capture, 0) + by
        direction = "back" if by < 0 else "forward"
        jump = f"the clock jumped {direction} {_format_duration(by)}"
        self._report_jump(datagram.capture, f"{jump} at frame {datagram.frame} (corrected)")

    # --- the report ---

    def report_out_of_order(self, by: int, datagram: Datagram) -> None:
        """Report that a frame is much older than the frames before it, as happens after ``mergecap -a``."""
        problem = f"frame {datagram.frame} is {by / SECOND:,.1f} s older than the frames before it"
        self._report_jump(datagram.capture, f"{problem}; sort the file with reordercap")

    def _report_jump(self, capture: int, description: str) -> None:
        if len(self._jump_reports) < _MAX_JUMP_REPORTS:
            self._jump_reports.append(f"{self._name(capture)}: {description}")

    def corrections(self) -> Iterator[str]:
        """Yield a line for each clock offset that was corrected, and for each jump in the timestamps."""
        for capture in sorted(self._max_ahead):
            if self._is_worth_reporting(capture):
                yield self._describe_offset(capture)
        yield from self._jump_reports

    def losses(self) -> list[str]:
        """Return one line per capture whose messages came too late to be put in order."""
        return [self._describe_offset(capture) for capture in sorted(self._late)]

    def _is_worth_reporting(self, capture: int) -> bool:
        inherited = self._inherited.get(capture, 0)
        largest_change = max(abs(self._max_ahead[capture] - inherited), abs(self._min_ahead[capture] - inherited))
        if inherited:
            # Don't repeat the offset for every rotated file just because the clock drifts.
            return largest_change >= MAX_DRIFT
        return largest_change >= MIN_REPORTED

    def _describe_offset(self, capture: int) -> str:
        lowest, highest = self._min_ahead[capture], self._max_ahead[capture]
        offset = _format_offset(highest)
        if highest - lowest >= MIN_REPORTED and _format_offset(lowest) != offset:
            offset = f"between {_format_offset(lowest)} and {offset}"
        line = f"{self._name(capture)}: the clock is {offset} (corrected)"
        if capture in self._late and not self.keeps_late:
            skipped = counted(self._late[capture], "message")
            line += f"; {skipped} at the start had to be skipped, so shift its timestamps with editcap -t"
        return line

    def _name(self, capture: int) -> str:
        if capture < len(self._names):
            return one_line(self._names[capture])
        return f"capture {capture + 1}"


def _format_duration(nanoseconds: int) -> str:
    size = abs(nanoseconds)
    if size >= SECOND:
        return f"{size / SECOND:,.1f} s"
    return f"{size / MILLISECOND:.1f} ms"


def _format_offset(ahead: int) -> str:
    direction = "behind" if ahead < 0 else "ahead"
    return f"{_format_duration(ahead)} {direction}"
