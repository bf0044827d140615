# SPDX-License-Identifier: GPL-2.0-or-later
"""Sleeps, but wakes up early if the node crashes or the campaign runs out of time."""

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

POLL = 0.02
"""Seconds between checks for a crash while sleeping."""

LONG_WAIT = 1.0
"""A deadline only interrupts a sleep that has more than this many seconds to go."""


class TimeUpError(Exception):
    """Raised when there is no time left for another test."""


class Waiter:
    """Sleeps until a crash or a deadline. ``has_crashed``: returns True if the node has panicked or ended."""

    def __init__(self, has_crashed: Callable[[], bool], meanwhile: Callable[[], None] = lambda: None) -> None:
        """``meanwhile``: called repeatedly during each sleep."""
        self._meanwhile = meanwhile
        self._has_crashed = has_crashed
        self._deadline = math.inf

    @contextmanager
    def until(self, deadline: float) -> Iterator[None]:
        """Within the block, make long sleeps raise TimeUpError once ``time.monotonic`` has passed ``deadline``."""
        previous = self._deadline
        self._deadline = deadline
        try:
            yield
        finally:
            self._deadline = previous

    def require_time(self) -> None:
        """Raise TimeUpError if the deadline has passed."""
        if time.monotonic() > self._deadline:
            raise TimeUpError

    def sleep(self, seconds: float) -> None:
        """Sleep for ``seconds``, or until the node has panicked or exited."""
        until = time.monotonic() + seconds
        while (remaining := until - time.monotonic()) > 0 and not self._has_crashed():
            if remaining > LONG_WAIT:
                self.require_time()
            self._meanwhile()
            time.sleep(min(remaining, POLL))
