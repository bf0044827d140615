# SPDX-License-Identifier: GPL-2.0-or-later
"""The time at which a live capture or one of its periods ends, on both the monotonic clock and the system clock."""

import time
from math import inf


class CaptureDeadline:
    """Decides which frames came too late.

    The duration is measured by the monotonic clock. But frames carry the time of the system's clock, which an
    administrator or NTP may set during the capture.
    """

    def __init__(self, seconds: float) -> None:
        """``seconds``: the time from now; 0 for no limit."""
        self._monotonic = time.monotonic() + (seconds or inf)
        self.frame_time: float = inf
        """The time of the first frame that is too late, in nanoseconds since 1970."""
        self.synchronize()

    def synchronize(self) -> None:
        """Calculate ``frame_time`` again, in case the system's clock was set."""
        left = self._monotonic - time.monotonic()
        self.frame_time = inf if left == inf else time.time_ns() + int(left * 10**9)

    def expire(self) -> None:
        """Bring the deadline forward to now."""
        self._monotonic = min(self._monotonic, time.monotonic())
        self.synchronize()

    def postpone(self, seconds: float) -> None:
        """Make the deadline this many seconds later."""
        self._monotonic += seconds
        self.synchronize()

    @property
    def has_passed(self) -> bool:
        """True if the time is over. Earlier frames may still wait to be read."""
        return time.monotonic() >= self._monotonic

    def is_late(self, frame_time: int) -> bool:
        """Return True if both clocks agree that a frame with this time came after the end."""
        return frame_time >= self.frame_time and self.has_passed
