# SPDX-License-Identifier: GPL-2.0-or-later
"""When a live capture does its periodic work, and which losses it reports then. Times are monotonic seconds."""

from collections.abc import Sequence

CHORES_EVERY = 0.2
"""Seconds between two checks of the links, the losses and the clock."""
LOSSES_EVERY = 9.0
"""The minimum number of seconds between two reports of losses."""


class ChoreTimer:
    """Says when the chores are due. Signals can bring them forward."""

    def __init__(self) -> None:
        self._due_at = 0.0
        self._wants_counts = False

    def flush_requested(self) -> None:
        """Make the chores due at once. They always flush the file."""
        self._due_at = 0.0

    def counts_requested(self) -> None:
        """Make the chores due at once, and let them print the counts."""
        self._wants_counts = True
        self._due_at = 0.0

    def start_if_due(self, clock: float) -> bool:
        """If the chores are due, start the next interval and return True."""
        if clock < self._due_at:
            return False
        self._due_at = clock + CHORES_EVERY
        return True

    def take_counts_request(self) -> bool:
        """Return True, once, if the counts were requested."""
        if not self._wants_counts:
            return False
        self._wants_counts = False
        return True


class LossReports:
    """Limits the reports of a running capture to losses that have changed, with a pause after each report."""

    def __init__(self) -> None:
        self._reported: set[str] = set()
        self._due_at = 0.0

    def is_due(self, clock: float) -> bool:
        """Return True if the pause after the last report is over."""
        return clock >= self._due_at

    def update(self, losses: Sequence[str], clock: float) -> list[str]:
        """Take one line per kind of loss so far, and return the lines that have changed since the last call."""
        changed = [line for line in losses if line not in self._reported]
        self._reported = set(losses)
        if changed:
            self._due_at = clock + LOSSES_EVERY
        return changed
