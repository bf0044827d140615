# SPDX-License-Identifier: GPL-2.0-or-later
"""Where a command or an analysis gets its messages from."""

import os
from collections.abc import Callable, Iterator
from dataclasses import replace

from scapy_chitchat.capture.capture_set import CaptureSet
from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.messages import CapturedMessage
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.capture.time_range import TimeRange
from scapy_chitchat.util.units import SECOND


class MessageSource:
    """The messages of some captures. The commands extend it with a progress bar, Ctrl-C and live capture."""

    def __init__(self, captures: CaptureSet, reading: ReadingSettings) -> None:
        self.captures = captures
        self._reading = reading

    def map[Result](
        self, take: Callable[[CapturedMessage], Result], *, keep_duplicates: bool = False
    ) -> Iterator[Result]:
        """Yield what ``take`` returns for each message. ``keep_duplicates``: even if the settings drop them."""
        reading = replace(self._reading, drop_duplicates=False) if keep_duplicates else self._reading
        return self._map(take, reading)

    def _map[Result](self, take: Callable[[CapturedMessage], Result], reading: ReadingSettings) -> Iterator[Result]:
        return map(take, reading.messages(self.captures.frames(), self.captures.counters))

    def skip_far_files(self, period: TimeRange, margin: int) -> int:
        """Skip the rotated files that have no messages within ``margin`` nanoseconds of ``period``.

        Return the time of the very first message, since its file may now be skipped, or 0 if skipping isn't possible.
        """
        files = self.captures.files
        if not period or len(files) < 2 or self.captures.as_given or not all(map(os.path.isfile, files)):
            return 0
        frames = CaptureSet(files, report=lambda _: None).frames()
        first = next(self._reading.messages(frames, Counters()), None)
        if first is None:
            return 0
        origin = first.datagram.nanoseconds
        period.begin(origin)
        self.captures.keep_period((period.start - margin) / SECOND, (period.end + margin) / SECOND)
        return origin

    def failure(self) -> str:
        """Return a clause that says which input has failed, or "" if none has. A failure rules out an all-clear."""
        return self.captures.failure()

    def why_empty(self) -> str:
        """Return the line to print if there was no message at all."""
        return self.captures.nothing_found(self._reading.ports)
