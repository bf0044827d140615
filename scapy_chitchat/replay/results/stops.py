# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the times that a node we own has stopped during a replay, and sums them up by cause."""

from collections import Counter
from typing import NamedTuple

from scapy_chitchat.util.text import counted, one_line


class Cause(NamedTuple):
    """Why a node has stopped."""

    text: str
    """Its panic, its exit status, or what it no longer does."""
    place: str = ""
    """The line of source code at which it panicked. Panics with the same place are one bug, whatever they quote."""
    is_of_crate: bool = False
    """Whether this is a known bug in chitchat itself."""
    is_known: bool = False
    """Whether the user has accepted it with ``--known``."""

    @property
    def bug(self) -> tuple[str, bool]:
        """A value that is equal for the stops that the summary puts in one line."""
        return self.place or self.text, self.is_known

    def explaining(self, event: str) -> str:
        """Return the summary's line about an event with this cause."""
        line = f"{event}: {one_line(self.text)}"
        if self.is_known:
            return f"known: {line}"
        if self.is_of_crate:
            return f"a bug in chitchat itself, which --known crate accepts: {line}"
        return line


class Stops:
    """The stops so far."""

    def __init__(self) -> None:
        self._first: dict[tuple[str, bool], tuple[int, Cause]] = {}
        """For each bug, the frame of the first message that has triggered it."""
        self._counts: Counter[tuple[str, bool]] = Counter()
        self._may_be_earlier: set[tuple[str, bool]] = set()
        self._between_messages: list[tuple[str, Cause]] = []

    def __bool__(self) -> bool:
        return bool(self._first or self._between_messages)

    def add(self, frame: int, cause: Cause, *, may_be_earlier: bool) -> None:
        """Record that the node has stopped on a message. ``may_be_earlier``: whether another could be to blame."""
        if may_be_earlier:
            self._may_be_earlier.add(cause.bug)
        self._first.setdefault(cause.bug, (frame, cause))
        self._counts[cause.bug] += 1

    def add_between_messages(self, when: str, cause: Cause) -> None:
        """Record a stop that no message can be blamed for."""
        self._between_messages.append((f"the node stopped {when}", cause))

    def failures(self) -> list[str]:
        """Return a line for each cause that the user hasn't accepted, and one that counts their messages."""
        lines = [cause.explaining(event) for event, cause in self._events() if not cause.is_known]
        if count := sum(self._counts[bug] for bug, (_, cause) in self._first.items() if not cause.is_known):
            lines.append(f"{counted(count, 'message')} stopped the node")
        return lines

    def accepted(self) -> list[str]:
        """Return a line for each of the other causes."""
        return [cause.explaining(event) for event, cause in self._events() if cause.is_known]

    def _events(self) -> list[tuple[str, Cause]]:
        """Return what has happened and why, with chitchat's own bugs first, so that the application's stand out."""
        events = list(self._between_messages)
        for bug, (frame, cause) in self._first.items():
            others = self._counts[bug] - 1
            frames = f"frame {frame} and {others:,} more" if others else f"frame {frame}"
            events.append((f"at or before {frames}" if bug in self._may_be_earlier else frames, cause))
        return sorted(events, key=lambda event: not event[1].is_of_crate)
