# SPDX-License-Identifier: GPL-2.0-or-later
"""Define what the rules find: episodes, which have a start, and an end once they are over."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from math import inf
from typing import Literal, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.diagnosis.problem import SEVERITIES, ProblemKind, Severity

LONG = 30 * SECOND
"""The length from which an episode is at least a warning for good."""
OFTEN = 3
"""The number of times after which an event is likely to happen again."""
AGAIN_WITHIN = 600 * SECOND
"""The time after which a repeated event is over. Kubernetes restarts a container within five minutes."""


class Words(NamedTuple):
    """What is said about an episode."""

    text: str
    evidence: list[str]
    command: str
    """The subcommand that shows more, without times and without the capture."""
    check: str = ""
    """What to check first, if that is not the usual advice for the kind."""


class Episode(msgspec.Struct, frozen=True, kw_only=True):
    """A time in which something is or was wrong with some nodes."""

    kind: ProblemKind
    severity: Severity
    nodes: list[str]
    since: int
    until: int | None = None
    """None if it lasts."""
    words: Callable[[Episode], Words]
    """A function of wording.py, which has the details of the episode."""
    from_start: bool = False
    sides: list[list[str]] | UnsetType = UNSET
    spans: Sequence[tuple[int, int]] = ()
    """The start and the end of each time, if it happened several times."""
    is_start_unknown: bool = False
    """Whether the rule cannot tell when it began. The log then takes the time at which the rule first found it."""
    is_end_unknown: bool = False
    """Whether the rule knows only that it is over. The log then takes the time at which the rule last found it."""
    loses_metastore: bool = False
    """Whether nodes cannot reach a metastore during the episode."""

    # The log fills in the rest.
    seen: int = 0
    """The last time at which a rule found the episode."""
    ending: Literal["", "recovered", "restarted", "gone", "unknown"] = ""
    """What became of the nodes when the rule stopped finding the episode; empty if the rule has told its end."""
    is_sum: bool = False
    """Whether the ``spans`` are short episodes that were added up."""
    not_ready: Sequence[str] = ()
    """The nodes that turned NOT_READY as a consequence."""

    @property
    def end(self) -> int:
        """The end of the episode, or else the last time at which it was found."""
        return self.seen if self.until is None else self.until

    @property
    def length(self) -> int:
        """The nanoseconds from the start to ``end``, or the sum of the spans."""
        return sum(until - since for since, until in self.spans) if self.spans else self.end - self.since

    def overlaps(self, start: float, end: float) -> bool:
        """Return whether the episode, or one of its spans, has a moment from ``start`` to ``end``."""
        if self.spans:
            return any(since <= end and start <= until for since, until in self.spans)
        return self.since <= end and start <= (inf if self.until is None else self.until)


def worst(severities: Iterable[Severity]) -> Severity:
    """Return the worst of several severities."""
    return min(severities, key=SEVERITIES.index)


def goes_on(times: int, first: int, last: int, now: int) -> bool:
    """Return whether an event that happened ``times`` times, from ``first`` to ``last``, is likely to happen again."""
    return times >= OFTEN and last - first <= times * AGAIN_WITHIN and now - last <= AGAIN_WITHIN
