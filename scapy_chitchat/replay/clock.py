# SPDX-License-Identifier: GPL-2.0-or-later
"""The clock of a replay. The schedule, the time limit and the summary all go by it."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from scapy_chitchat.capture.files.sources import Deadline


class ReplayClock:
    """Counts the seconds that a replay has spent sending. ``deadline``: when its captures stop waiting for input."""

    def __init__(self, deadline: Deadline) -> None:
        self._deadline = deadline
        self.reset()

    def reset(self) -> None:
        """Count from now."""
        self._started_at = time.perf_counter()

    def seconds(self) -> float:
        """Return the seconds since the last reset, without the pauses."""
        return time.perf_counter() - self._started_at

    def set_limit(self, seconds: float) -> None:
        """Let the time run out after this many more seconds."""
        self._deadline.at = time.perf_counter() + seconds

    def has_run_out(self) -> bool:
        """Return True once the limit has been reached."""
        return time.perf_counter() >= self._deadline.at

    def seconds_left(self) -> float:
        """Return the seconds until the limit, which are infinite if there is none."""
        return self._deadline.at - time.perf_counter()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Stop the clock while the block runs."""
        paused_at = time.perf_counter()
        yield
        pause = time.perf_counter() - paused_at
        self._started_at += pause
        self._deadline.at += pause
