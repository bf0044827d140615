# SPDX-License-Identifier: GPL-2.0-or-later
"""The record of every time that a node we own has stopped during a replay."""

from collections.abc import Iterator
from dataclasses import dataclass

from scapy_chitchat.replay.results.outcomes import Cause
from scapy_chitchat.util.text import one_line


@dataclass
class Stop:
    """One or more stops that share a line of the summary."""

    event: str
    """When the node stopped, or what stopped it."""
    cause: Cause
    comment: str = ""
    """The comment of the frame that is to blame, if ``--each`` hasn't printed it next to the cause."""
    messages: int = 0
    """How many messages have had the outcome ``stopped`` with this cause."""
    may_be_earlier: bool = False
    """Whether an earlier message could be to blame for one of those."""

    def describe(self) -> str:
        """Return the line of the summary."""
        event = f"{self.event} and {self.messages - 1:,} more" if self.messages > 1 else self.event
        if self.may_be_earlier:
            event = f"at or before {event}"
        line = f"{event}: {one_line(self.cause.text)}"
        return f"{line}  # {one_line(self.comment)}" if self.comment else line


class Stops:
    """The stops so far. Once an unknown cause is in the record, nothing removes it."""

    def __init__(self) -> None:
        self._stops: dict[object, Stop] = {}

    def __iter__(self) -> Iterator[Stop]:
        """Yield chitchat's own bugs first, so that the application's stand out at the end of the summary."""
        return iter(sorted(self._stops.values(), key=lambda stop: not stop.cause.is_of_crate))

    def add(self, stop: Stop, topic: str = "") -> None:
        """Record a stop. It replaces an earlier one with the same cause, and with the same event or ``topic``."""
        self._stops[topic or stop.event, stop.cause.bug, stop.cause.is_known] = stop
        if not stop.cause.is_known:  # it may only have seemed known, before we knew which key causes it
            self._stops.pop((topic or stop.event, stop.cause.bug, True), None)

    def add_for_message(self, frame: int, cause: Cause, *, may_be_earlier: bool) -> None:
        """Record that the node has stopped on a message."""
        stop = self._stops.setdefault(("message", cause.bug, cause.is_known), Stop(f"frame {frame}", cause))
        stop.messages += 1
        stop.may_be_earlier |= may_be_earlier
