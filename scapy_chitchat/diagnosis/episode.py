# SPDX-License-Identifier: GPL-2.0-or-later
"""Define what the rules find: episodes, which have a start, and an end once they are over."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from itertools import pairwise
from math import inf
from typing import Literal, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.traffic.requests import Outcome
from scapy_chitchat.diagnosis.problem import SEVERITIES, ProblemKind, Severity

MIN_REPEATS = 3
"""The number of times after which an event is likely to happen again."""
MANY_REQUESTS = 10
"""The number of lost or slow requests that is no coincidence."""
MAX_REPEAT_GAP = 600 * SECOND
"""The longest pause within a series of events. Kubernetes restarts a container within five minutes."""
DETECTION_LAG = 20 * SECOND
"""The longest time by which a rule notices a start or an end late, including the time until it is asked."""

Span = tuple[int, int]
"""A start and an end."""


class Words(NamedTuple):
    """What is said about an episode."""

    text: str
    evidence: list[str]
    command: str
    """The subcommand that shows more, without times and without the capture."""
    check: str = ""
    """What to check first, if that is not the usual advice for the kind."""


class Failures(NamedTuple):
    """How to tell whether the requests on an episode's links are still failing."""

    has_failed: Callable[[Outcome], bool]
    patience: int
    """The nanoseconds without a failed request after which the episode is over."""


class Episode(msgspec.Struct, frozen=True, kw_only=True, eq=False):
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
    subjects: Sequence[str] = ()
    """The nodes that a repeat of the episode would be about, if they are not all of ``nodes``."""
    others: Sequence[str] = ()
    """The nodes or the cluster on the other side, if the fault may as well be theirs."""
    spans: Sequence[Span] = ()
    """The start and the end of each time, if the rule has added up several. Then it is an entry of its own."""
    last: int = 0
    """The time of its latest evidence, if the rule finds it for a while after that. The log makes that its end."""
    links: Sequence[tuple[str, str]] = ()
    """The senders and receivers of its failed requests. Only a later answer between them shows its end."""
    loses_metastore: bool = False
    """Whether its nodes include the last metastore."""
    is_dropped: bool = False
    """Whether it is about nodes that the digests no longer name."""

    seen: int = 0
    """The last time at which a rule found the episode."""
    ending: Literal["recovered", "restarted", "gone", "unknown"] = "recovered"
    """What became of the nodes when the rule stopped finding the episode."""
    not_ready: Sequence[str] = ()
    """The nodes that turned NOT_READY as a consequence."""
    failures: Failures | None = None
    """Set for an episode with ``links``."""
    may_be_older: bool = False
    """Whether it may have begun before ``since``. With ``from_start``, that is certain."""
    has_eased: bool = False
    """Whether its requests still fail, but too rarely for its rule, so that the figures in its words are outdated."""
    is_ignored: bool = False
    """Whether its node is running, but is ignored by its peers."""
    is_starting: bool = False
    """Whether its node has been NOT_READY ever since it started."""
    needs_control_plane: bool = False
    """Whether one of its nodes is starting, and can't become READY without Quickwit's control plane."""
    absent_control_planes: Sequence[str] = ()
    """The control planes that were gone while such a node was waiting."""

    @property
    def is_partly_unseen(self) -> bool:
        """Whether we missed its start or the moment when it ended, so that ``length`` is only a lower bound."""
        return self.from_start or self.may_be_older or self.ending == "unknown"

    @property
    def end(self) -> int:
        """The end of the episode, or else the last time at which it was found."""
        return self.seen if self.until is None else self.until

    @property
    def times(self) -> Sequence[Span]:
        """The start and the end of each time that it happened."""
        return self.spans or [(self.since, self.end)]

    @property
    def length(self) -> int:
        """The nanoseconds of all its times."""
        return total_length(self.times)

    def overlaps(self, start: float, end: float) -> bool:
        """Return whether the episode has a moment from ``start`` to ``end``, apart from the pauses in it."""
        *earlier, (since, until) = self.times
        last = since, inf if self.until is None and until >= self.seen else until
        return any(since <= end and start <= until for since, until in (*earlier, last))


def worst(severities: Iterable[Severity]) -> Severity:
    """Return the worst of several severities."""
    return min(severities, key=SEVERITIES.index)


def total_length(spans: Iterable[Span]) -> int:
    """Return the sum of the lengths of spans."""
    return sum(until - since for since, until in spans)


def union(spans: Iterable[Span], gap: int = 0) -> list[Span]:
    """Return the sorted spans. Those that overlap, or are at most ``gap`` nanoseconds apart, become one."""
    merged: list[Span] = []
    for since, until in sorted(spans):
        if merged and since <= merged[-1][1] + gap:
            merged[-1] = merged[-1][0], max(merged[-1][1], until)
        else:
            merged.append((since, until))
    return merged


def is_likely_to_recur(spans: Sequence[Span], now: int) -> bool:
    """Return whether a series is likely to continue: it has been quiet for less than twice its recent pauses."""
    pauses = [since - until for (_, until), (since, _) in pairwise(spans[-MIN_REPEATS:])]
    if len(spans) < MIN_REPEATS or max(pauses) > MAX_REPEAT_GAP:
        return False
    return now - spans[-1][1] <= min(MAX_REPEAT_GAP, 2 * max(pauses) + DETECTION_LAG // 2)
