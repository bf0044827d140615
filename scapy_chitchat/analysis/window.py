# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides what to do with each message, based on its time and the period that the user asked for.

                 before the period    in it      after it
ReadingWindow    counted              counted    skipped
ContextWindow    context              counted    context while keep_reading returns True, then skipped
"""

from collections.abc import Callable
from typing import Literal

from scapy_chitchat.capture.time_range import TimeRange

Use = Literal["counted", "context", "skipped"]
"""A "counted" message and its events are part of the result. A "context" message is only passed to the engine."""


class ReadingWindow:
    """Counts everything up to the end of a period."""

    def __init__(self, period: TimeRange) -> None:
        self.period = period
        self._is_unlimited = not period
        self.has_later_messages = False
        """True once a message has arrived after the period. From then on all count as later, whatever their time."""
        self.is_closed = False
        """True if no further message is needed."""

    def use_of(self, time: int) -> Use:
        """Decide what to do with the next message. Call this once per message, in order."""
        if self._is_unlimited:
            return "counted"
        is_inside = self.period.holds(time)
        if time > self.period.end:
            self.has_later_messages = True
        if not self.has_later_messages:
            return "counted" if is_inside else self._use_before_period()
        self.is_closed = self.is_closed or not self._needs_later_message(time)
        return "skipped" if self.is_closed else "context"

    def _use_before_period(self) -> Use:
        return "counted"

    def _needs_later_message(self, time: int) -> bool:
        return False

    @property
    def counts_final_events(self) -> bool:
        """True if the events that the engine finds at its end belong to the result."""
        return True


class ContextWindow(ReadingWindow):
    """Only counts the period itself. ``keep_reading`` is called with the time of each message after it."""

    def __init__(self, period: TimeRange, keep_reading: Callable[[int], bool]) -> None:
        super().__init__(period)
        self._keep_reading = keep_reading

    def _use_before_period(self) -> Use:
        return "context"

    def _needs_later_message(self, time: int) -> bool:
        return self._keep_reading(time)

    @property
    def counts_final_events(self) -> bool:
        """True if the events that the engine finds at its end belong to the result."""
        return not self.has_later_messages
