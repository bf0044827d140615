# SPDX-License-Identifier: GPL-2.0-or-later
"""Calculates when each message of a replay is due."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class Pace:
    """How fast to replay."""

    speed: float = 1.0
    """A multiple of the original speed, so 2 is twice as fast."""
    rate: float | None = None
    """Send this many messages per second, ignoring ``speed`` and the captured times."""
    asap: bool = False
    """Send without any delay. This overrides the other fields."""
    max_gap: float | None = None
    """Longer pauses in the capture are shortened to this many seconds."""


SET_BACK = 10**9
"""If time goes backwards by more than this many nanoseconds, the capture's clock was set back. Smaller steps just mean
that frames are out of order."""


class Timetable:
    """Calculates when to send each message, over several captures and passes."""

    def __init__(self, pace: Pace) -> None:
        self.pace = pace
        self._count = 0
        self._due = 0.0
        self._last: int | None = None

    def new_capture(self) -> None:
        """Start on another capture, whose first message is due immediately."""
        self._last = None

    def due(self, captured_at: int) -> float:
        """Return when to send a message, in seconds after the start. ``captured_at``: in nanoseconds since 1970.

        A message that is out of order is due together with the message before. If the capture's clock was set back,
        pauses are calculated from the new time.
        """
        if self.pace.asap:
            return 0.0
        if self.pace.rate:
            self._count += 1
            return (self._count - 1) / self.pace.rate
        if self._last is None:
            self._last = captured_at
        if captured_at > self._last:
            gap = (captured_at - self._last) / 10**9 / self.pace.speed
            self._due += gap if self.pace.max_gap is None else min(gap, self.pace.max_gap)
        if captured_at > self._last or captured_at < self._last - SET_BACK:
            self._last = captured_at
        return self._due
