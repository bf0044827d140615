# SPDX-License-Identifier: GPL-2.0-or-later
"""The diagnosis of a capture, or of the part that ``--since`` and ``--until`` select, and its all-clear.

A part has the episodes that overlap it. The engine also gets the messages before the part, which show how an episode
began, and those after it until the episodes have ended, and until it is known whether a short one repeats.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from math import inf
from typing import NamedTuple

from scapy_chitchat.analysis.reader import EngineReader
from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.reachability import Reach
from scapy_chitchat.diagnosis import Diagnosis, Problem, caveats
from scapy_chitchat.diagnosis.problem import duration, names
from scapy_chitchat.formatting.moments import DAY, SECOND, Clock, TimeRange, Zone
from scapy_chitchat.net.text import counted, either

NEAR = 120 * SECOND
"""Rotated files are read if they have messages within this time of the part."""
READS_ON = 600 * SECOND
"""How long after the part an episode may end. Kubernetes replaces a pod within this time."""
_UNTIL_VERDICT = 30 * SECOND
"""The time after which all that began in the part has a verdict."""
_TOLERANCE = 10 * SECOND
"""The time without messages at either end of the part that is not worth a word."""


class PartVerdict(NamedTuple):
    """What can be said about some clusters. Of serious problems, ``why_not_judged`` and ``all_clear``, it has one."""

    problems: list[Problem]
    """Problems, warnings and notes, the worst first."""
    why_not_judged: str = ""
    all_clear: str = ""
    caveats: Sequence[str] = ()
    """What the all-clear leaves open."""


class Part:
    """Diagnoses the messages of ``reader`` in a period, or all of them if the period has no ends."""

    def __init__(self, reader: EngineReader, since: str, until: str, capture: str, *, is_rotated: bool = False) -> None:
        """``capture``: the words that name the captures in suggested commands. ``is_rotated``: they lose old files."""
        self.period = TimeRange(since, until, reader.sources.files)
        self.diagnosis = Diagnosis(reader.cluster, capture)
        self.at_end: Callable[[], None] = lambda: None
        """Is called when the engine has got the last message of the part."""
        self.asked_end = self.period.implied_end()
        """The time up to which an answer is expected if there is no ``--until``; 0 if there is no such time."""
        self._reader = reader
        self._is_rotated = is_rotated or reader.sources.files != reader.sources.arguments[:1]
        self._reach: dict[str, Reach] | None = None
        self._next_check = 0
        reader.counts_earlier, reader.on_event, reader.reads_on = False, self.diagnosis.see, self._reads_on
        reader.skip_far_files(self.period, NEAR)

    def events(self) -> Iterator[Event]:
        """Read the captures, and yield the events of the part. Raises KeyboardInterrupt on Ctrl-C."""
        try:
            yield from self._reader.events(self.period)
        finally:
            self._reach_at_end()

    def _reach_at_end(self) -> dict[str, Reach]:
        if self._reach is None:
            self._reach = self._reader.cluster.facts()
            self.at_end()
        return self._reach

    def _reads_on(self, time: int) -> bool:
        """Return whether the engine needs a message that came at this ``time``, after the part."""
        self._reach_at_end()
        if time < max(self._next_check, self.period.end + _UNTIL_VERDICT):
            return True
        self._next_check = time + 10 * SECOND
        return time < self.period.end + READS_ON and any(
            each.until is None or each.severity == "note" for each in self.problems()
        )

    def problems(self) -> list[Problem]:
        """Return the problems that overlap the part, the worst first."""
        reader, period = self._reader, (self.period.start, self.period.end)
        if not reader.messages:
            return []
        return self.diagnosis.problems(reader.last_time, origin=reader.origin, period=period, dates=self._is_rotated)

    def clock(self, zone: Zone) -> Clock:
        """Return the clock for times. Seconds become dates if the user typed a date, or if the captures span days."""
        reader = self._reader
        is_dated = self.period.is_dated or max(self.period.latest, reader.last_time) - reader.origin > DAY
        return reader.clock("utc" if zone == "start" and is_dated else zone)

    # --- the all-clear ---

    def verdict(self, problems: Sequence[Problem], cluster_ids: Sequence[str], zone: Zone) -> PartVerdict:
        """Return the verdict on these clusters, or on all if none is named. ``problems``: those of all clusters."""
        own = [each for each in problems if each.cluster_id in cluster_ids or not cluster_ids]
        if any(each.severity != "note" for each in own):
            return PartVerdict(own)
        if why := self._why_not_judged(cluster_ids):
            return PartVerdict(own, why_not_judged=why)
        all_clear, doubts = self._all_clear(cluster_ids, zone, has_notes=bool(own))
        return PartVerdict(own, all_clear=all_clear, caveats=doubts)

    def shortfall(self, zone: Zone) -> str:
        """Return a sentence if the messages cover less than was asked for; otherwise an empty text."""
        reader, clock = self._reader, self.clock(zone)
        start, end = self.period.start, self.asked_end or self.period.end
        if not reader.messages:
            return ""
        if -inf < start < reader.first_time - _TOLERANCE or reader.last_time + _TOLERANCE < end < inf:
            covered = f"{clock.text(reader.first_time)} to {clock.text(reader.last_time)}"
            return f"The messages cover less than was asked for: only {covered}."
        return ""

    def _why_not_judged(self, cluster_ids: Sequence[str]) -> str:
        """Return why the captures do not show which nodes are alive; empty if they do.

        ``cluster_ids``: the clusters that were asked for; empty for all.
        """
        reader, seen = self._reader, self._reach_at_end()
        if not reader.messages:
            return reader.why_no_messages()
        if not reader.last_time:
            return "the packets have no times, so it cannot be known which nodes are alive"
        if 10 * reader.cluster.refused >= reader.fed:
            return reader.undecoded()
        if why := reader.why_no_digests():
            return why
        if absent := [name for name in cluster_ids if name not in seen]:
            known = names(sorted(seen)) or "no known cluster"
            return f"no match for cluster {either(absent)}: the messages are of {known}"
        if self._judged(cluster_ids):
            return ""
        return f"{self._extent()} do not show which nodes are alive: capture for 130 s"

    def _all_clear(self, cluster_ids: Sequence[str], zone: Zone, *, has_notes: bool) -> tuple[str, list[str]]:
        """Return the all-clear for clusters without a problem or a warning, and a sentence for each of its caveats."""
        reader, clock, final = self._reader, self.clock(zone), self._reader.cluster.facts()
        judged = self._judged(cluster_ids)
        doubts = [
            doubt
            for reach in judged
            for doubt in caveats.doubts(final[reach.cluster_id], self.period.start, self.period.end)
        ]
        line = (
            f"No problem found in {self._extent()} ({clock.text(reader.first_time)} to {clock.text(reader.last_time)})"
        )
        if not doubts:
            line += f": {'apart from the notes, ' if has_notes else ''}{caveats.proof(judged)}"
        asked = [reach for name, reach in self._reach_at_end().items() if name in cluster_ids or not cluster_ids]
        if unjudged := [reach.cluster_id for reach in asked if reach not in judged and reach.living]:
            doubts.append(f"Cluster {names(unjudged)} has too few messages for a verdict.")
        if reader.began - reader.origin > NEAR:
            doubts.append("Earlier files were not read, so a node that had left the digests by then is not counted.")
        return f"{line}.", [*doubts, *filter(None, [caveats.unknown_readiness(judged)])]

    def _judged(self, cluster_ids: Sequence[str]) -> list[Reach]:
        """Return each cluster that was asked for as it was at the end of the part, if its messages allow a verdict."""
        final = self._reader.cluster.facts()
        return [
            reach
            for name, reach in self._reach_at_end().items()
            if (name in cluster_ids or not cluster_ids)
            and reach.ended >= self.period.start
            and caveats.is_judged(reach._replace(ended=final[name].ended))
        ]

    def _extent(self) -> str:
        reader = self._reader
        return f"{counted(reader.messages, 'message')} of {duration(reader.last_time - reader.first_time)}"
