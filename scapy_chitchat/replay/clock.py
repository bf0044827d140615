# SPDX-License-Identifier: GPL-2.0-or-later
"""The clock of a replay. The schedule, the time limit and the summary all go by it."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.files.sources import Deadline
from scapy_chitchat.net.targets import stays_here
from scapy_chitchat.util.units import SECOND


class ReplayClock:
    """Counts the seconds that a replay has spent sending. ``deadline``: when its captures stop waiting for input."""

    def __init__(self, deadline: Deadline) -> None:
        self._deadline = deadline
        self._created_at = time.perf_counter()
        self.reset()

    def reset(self) -> None:
        """Count from now."""
        self._started_at = time.perf_counter()

    def seconds(self) -> float:
        """Return the seconds since the last reset, without the pauses."""
        return time.perf_counter() - self._started_at

    def is_from_before_replay(self, datagram: Datagram) -> bool:
        """Return True if a datagram is certain to be older than the replay, so that it can't be the replay's echo.

        We can only tell for loopback traffic, because another machine's clock may be wrong.
        """
        began_at = time.time() - (time.perf_counter() - self._created_at)  # the system's clock may have been set since
        has_time = datagram.nanoseconds > 0
        return has_time and datagram.nanoseconds / SECOND < began_at and stays_here(datagram.source)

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
