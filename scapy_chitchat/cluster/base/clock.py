# SPDX-License-Identifier: GPL-2.0-or-later
"""Keep the time of one cluster. The engine has no other clock than the time stamps of the messages."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager


class ClusterClock:
    """The position in the capture that one cluster has reached. Its events get this time and frame."""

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
        """Whether the messages have different times. In a capture without time stamps, all times are equal."""
        return self.time != self.began

    def message_captured(self, time: int, frame: int, decimals: int) -> None:
        """Advance to the next message of the cluster."""
        if not self.messages:
            self.began = time
        self.messages += 1
        self.time, self.frame, self.decimals = time, frame, decimals

    def move_to(self, time: int, frame: int, decimals: int) -> None:
        """Go to a message without counting it: one that was held back, or one at which a request timed out."""
        self.time, self.frame, self.decimals = time, frame, decimals

    def capture_ended(self) -> None:
        """Record that later events belong to no frame."""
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
