# SPDX-License-Identifier: GPL-2.0-or-later
"""Defines the conditions that a member can be in, and decides which one to show when several apply at once."""

from collections.abc import Iterable
from enum import Enum
from typing import NamedTuple

from scapy_chitchat.diagnosis.problem import SEVERITIES, Severity


class Condition(Enum):
    """What state a member is in. If several apply, trouble comes first, and then the order of this list decides."""

    GONE = "gone"
    """Its heartbeat has stopped, and that isn't routine. It may have crashed, or be unreachable."""
    STALLED = "stalled"
    """Its heartbeat proves that the process did nothing for a while."""
    RETIRED = "retired"
    """It has left for good, as in a rollout, and no longer counts as a member."""
    CUT_OFF = "cut off"
    """It is out of contact with some other members, as in a partition."""
    UNKNOWN = "unknown"
    """The capture doesn't show whether it is alive."""
    RESTARTING = "restarting"
    """It is between two generations, in a routine restart."""
    STOPPING = "shutting down"
    """It has announced its shutdown, but is still gossiping."""
    NOT_READY = "NOT_READY"
    """It is gossiping, but Quickwit says that it can't serve requests."""
    DEGRADED = "degraded"
    """It is gossiping, but has some other fault, such as packet loss."""
    STARTING = "starting"
    """It has just started, and isn't READY yet."""
    HEALTHY = "healthy"
    """It is gossiping, and nothing is known to be wrong with it."""


_PRECEDENCE = {condition: index for index, condition in enumerate(Condition)}


class Status(NamedTuple):
    """A condition, with the words that describe it and the severity that ``diagnose`` gives it."""

    condition: Condition
    label: str
    """A few words, such as "gone", "packet loss" or "cut off (side B)". They never include text from the capture."""
    detail: str = ""
    """A phrase for where there is more room, such as "restarted 5 times". Any names in it are already printable."""
    severity: Severity = "note"
    """The severity of the entry in the diagnosis that reports this. It is also "note" if there is no such entry."""
    side: int | None = None
    """In a partition, the number of the member's side. Side 0 is the largest, and is called A."""
    is_majority: bool = False
    """Whether that side is clearly the largest. Its members are then the last ones to look at."""
    also: tuple[str, ...] = ()
    """The labels of any other trouble that the member is in at the same time."""

    @property
    def is_trouble(self) -> bool:
        """Whether ``diagnose`` reports this as a problem or a warning. Being NOT_READY for a few seconds is neither."""
        return self.severity != "note"

    @property
    def reason(self) -> str:
        """The text for a table cell, such as "healthy" or "cut off (side B), NOT_READY"."""
        return ", ".join((self.label, *self.also))

    @property
    def rank(self) -> tuple[bool, bool, int, int]:
        """A key that sorts the worst status first, and retired members last."""
        is_minor = self.is_majority or self.condition is Condition.RETIRED
        return not self.is_trouble, is_minor, SEVERITIES.index(self.severity), _PRECEDENCE[self.condition]


NOTHING_KNOWN = Status(Condition.UNKNOWN, "unknown", "the capture has no sign of life from it")
"""The status of a node before it first appears, or of one that the diagnosis hasn't seen."""


class Span(NamedTuple):
    """A period in which a status applies. Times are nanoseconds since 1970."""

    since: int
    until: int | None
    """The first moment at which it no longer applies, or None if it still does."""
    status: Status

    def ended_by(self, time: int | None) -> Span:
        """Return the part of this span before a time, or all of it if that is None."""
        if time is None:
            return self
        return self._replace(until=time if self.until is None else min(self.until, time))


def flatten(spans: Iterable[Span]) -> list[Span]:
    """Turn a member's overlapping spans into consecutive ones, of which the last has no end."""
    waiting = [span for span in spans if span.until is None or span.until > span.since]
    waiting.sort(key=lambda span: -span.since)
    times = {span.since for span in waiting} | {span.until for span in waiting if span.until is not None}

    history: list[Span] = []
    active: list[Span] = []
    for time in sorted(times):
        active = [span for span in active if span.until != time]
        while waiting and waiting[-1].since == time:
            active.append(waiting.pop())
        status = _status_to_show(active)
        if history and history[-1].status == status:
            continue
        if history:
            history[-1] = history[-1]._replace(until=time)
        history.append(Span(time, None, status))
    return history


def _status_to_show(active: list[Span]) -> Status:
    if not active:
        return NOTHING_KNOWN
    first, *others = (span.status for span in sorted(active, key=_most_telling_first))
    if first.condition in (Condition.GONE, Condition.STALLED):
        return first  # Whatever else was wrong with the node no longer matters.
    trouble = [status for status in others if status.is_trouble and _adds_to(status, first)]
    if not trouble:
        return first
    labels = dict.fromkeys(status.label for status in trouble)
    severity = min((status.severity for status in (first, *trouble)), key=SEVERITIES.index)
    return first._replace(also=tuple(labels), severity=severity)


def _most_telling_first(span: Span) -> tuple[bool, bool, int, int]:
    # The later span wins a tie. For example, if one side of a partition splits again, we show the smaller sides.
    status = span.status
    return not status.is_trouble, status.is_majority, _PRECEDENCE[status.condition], -span.since


def _adds_to(status: Status, shown: Status) -> bool:
    """Return whether a status is worth mentioning next to the one that is shown."""
    if status.condition is Condition.DEGRADED:
        return status.label != shown.label
    return status.condition is not shown.condition
