# SPDX-License-Identifier: GPL-2.0-or-later
"""The current time of one cluster. The engine only knows the time from the messages' timestamps."""

from collections.abc import Iterator
from contextlib import contextmanager


class ClusterClock:
    """How far one cluster has got in the capture. Its events are stamped with this time and frame."""

    def __init__(self) -> None:
        self.time = 0
        self.frame: int | None = 0
        """None at the end of the capture."""
        self.decimals = 6
        """The number of decimal places in the capture's timestamps."""
        self.began = 0
        """The time of the first message."""
        self.messages = 0

    @property
    def has_times(self) -> bool:
        """Whether any time has passed. In a capture without timestamps, it never does."""
        return self.time != self.began

    def message_captured(self, time: int, frame: int, decimals: int) -> None:
        """Advance to the next message of the cluster."""
        if not self.messages:
            self.began = time
        self.messages += 1
        self.time, self.frame, self.decimals = time, frame, decimals

    def move_to(self, time: int, frame: int, decimals: int) -> None:
        """Move to a message without counting it: one that was held back, or one at which a request timed out."""
        self.time, self.frame, self.decimals = time, frame, decimals

    def capture_ended(self) -> None:
        """Record that the events from now on don't belong to any frame."""
        self.frame = None

    @contextmanager
    def at_start(self) -> Iterator[None]:
        """Go back to the time of the first message for the duration of a ``with`` block."""
        now = self.time
        self.time = self.began or now
        try:
            yield
        finally:
            self.time = now
