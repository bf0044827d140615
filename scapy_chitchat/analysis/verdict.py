# SPDX-License-Identifier: GPL-2.0-or-later
"""Diagnoses a capture, or the *part* of it that ``--since`` and ``--until`` select, and decides on the all-clear.

A part reports every problem that overlaps it. Say the user asks for +60 to +90, and a node is down from +50 to +120.
The engine needs the messages before +60 to see how the outage began, and those after +90 to see when it ended. So it
reads on past the part, but only messages within the part are counted.

Finding no problems is not enough for the *all-clear*, the sentence that says so. The messages must also be able to
show which nodes are alive. That is decided from each cluster's ``Reach`` (who was heard from, and when), which we save
at the end of the part, before later messages change it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from math import inf
from typing import NamedTuple

from scapy_chitchat.analysis.feed import EngineFeed, Poll
from scapy_chitchat.analysis.formatting.times import DAY, SECOND, Clock, TimeRange, Zone
from scapy_chitchat.analysis.reader import EngineReader
from scapy_chitchat.analysis.source import MessageSource
from scapy_chitchat.analysis.window import WindowWithContext
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.diagnosis import Diagnosis, Problem, caveats
from scapy_chitchat.diagnosis.problem import duration, names
from scapy_chitchat.util.text import counted, either

NEAR = 120 * SECOND
"""Rotated files are read if they have messages within this time of the part."""
READS_ON = 600 * SECOND
"""How long after the part an episode may end. Kubernetes replaces a pod within this time."""
_UNTIL_VERDICT = 30 * SECOND
"""The time after which all that began in the part has a verdict."""
_CHECK_EVERY = 10 * SECOND
"""The time between two checks whether the episodes have ended."""
_ONE_REFUSED_IN = 10
"""There is no verdict if one in so many messages cannot be decoded."""
_TOLERANCE = 10 * SECOND
"""The time without messages at either end of the part that is not worth a word."""


class PartVerdict(NamedTuple):
    """The result for some clusters: either problems or warnings, or ``why_not_judged``, or an ``all_clear``."""

    problems: list[Problem]
    """Problems, warnings and notes, worst first."""
    why_not_judged: str = ""
    all_clear: str = ""
    caveats: Sequence[str] = ()
    """What the all-clear doesn't cover."""


class Part:
    """Diagnoses the messages of a source in a period, or all of them if the period has no ends."""

    def __init__(
        self,
        source: MessageSource,
        cluster: Cluster,
        period: TimeRange,
        capture: str,
        *,
        is_rotated: bool = False,
        poll: Poll | None = None,
        on_message: Callable[[CapturedMessage], None] | None = None,
        at_end: Callable[[EngineReader], None] = lambda reader: None,
    ) -> None:
        """Prepare to read ``source``.

        ``capture``: how suggested commands should refer to the captures.
        ``is_rotated``: old files get deleted, so suggested commands need dates instead of offsets such as +60.
        ``on_message``: called with each message of the part, before the engine gets it.
        ``at_end``: called once, when the engine has seen the part's last message and nothing later.
        """
        self.period = period
        self._implied_end = period.implied_end()
        self._is_rotated = is_rotated or source.captures.files != source.captures.arguments[:1]
        self._at_end = at_end
        self._reach: dict[str, Reach] | None = None
        self._next_check = 0
        self._diagnosis = Diagnosis(cluster, capture)
        self._feed = EngineFeed(cluster, self._diagnosis, poll)
        origin = source.skip_far_files(period, NEAR)
        window = WindowWithContext(period, self._reads_on)
        self.reader = EngineReader(source, self._feed, window, origin=origin, on_message=on_message)

    def events(self) -> Iterator[Event]:
        """Read the captures, and yield the events of the part. Raises KeyboardInterrupt on Ctrl-C."""
        try:
            yield from self.reader.events()
        finally:
            self._reach_at_end()

    def read(self) -> None:
        """Read the captures as ``events`` does, for a caller that only wants the verdict."""
        for _ in self.events():
            pass

    def _reach_at_end(self) -> dict[str, Reach]:
        if self._reach is None:
            self._reach = self.reader.cluster.facts()
            self._at_end(self.reader)
        return self._reach

    def _reads_on(self, time: int) -> bool:
        """Return whether the engine needs a message that came at this ``time``, after the part."""
        self._reach_at_end()
        if time < max(self._next_check, self.period.end + _UNTIL_VERDICT):
            return True
        self._next_check = time + _CHECK_EVERY
        return time < self.period.end + READS_ON and any(
            each.until is None or each.severity == "note" for each in self.problems()
        )

    def problems(self) -> list[Problem]:
        """Return the problems that overlap the part, the worst first."""
        reader, period = self.reader, (self.period.start, self.period.end)
        if not reader.messages:
            return []
        return self._diagnosis.problems(reader.last_time, origin=reader.origin, period=period, dates=self._is_rotated)

    def clock(self, zone: Zone) -> Clock:
        """Return the clock for times. Seconds become dates if the user typed a date, or if the captures span days."""
        reader = self.reader
        is_dated = self.period.is_dated or max(self.period.latest, reader.last_time) - reader.origin > DAY
        return reader.clock("utc" if zone == "start" and is_dated else zone)

    # --- the all-clear ---

    def verdict(self, problems: Sequence[Problem], cluster_ids: Sequence[str], zone: Zone) -> PartVerdict:
        """Return the verdict on the named clusters, or on all if none is named. ``problems`` may include any others."""
        own = [each for each in problems if each.cluster_id in cluster_ids or not cluster_ids]
        if any(each.severity != "note" for each in own):
            return PartVerdict(own)
        if why := self._why_not_judged(cluster_ids):
            return PartVerdict(own, why_not_judged=why)
        all_clear, doubts = self._all_clear(cluster_ids, zone, has_notes=bool(own))
        return PartVerdict(own, all_clear=all_clear, caveats=doubts)

    def shortfall(self, zone: Zone, asked_end: int = 0) -> str:
        """Return a sentence if the messages cover less than was asked for; otherwise an empty text.

        ``asked_end``: when a live capture ended.
        """
        reader, clock = self.reader, self.clock(zone)
        start, end = self.period.start, asked_end or self._implied_end or self.period.end
        if not reader.messages:
            return ""
        if -inf < start < reader.first_time - _TOLERANCE or reader.last_time + _TOLERANCE < end < inf:
            covered = f"{clock.text(reader.first_time)} to {clock.text(reader.last_time)}"
            return f"The messages only cover part of the requested period: {covered}."
        return ""

    def _why_not_judged(self, cluster_ids: Sequence[str]) -> str:
        """Explain why the captures can't show which nodes are alive, or return "" if they can.

        ``cluster_ids``: the clusters that the user asked about, or empty for all.
        """
        reader, seen = self.reader, self._reach_at_end()
        if not reader.messages:
            return reader.why_no_messages()
        if not reader.last_time:
            return "the packets have no timestamps, so there is no way to tell which nodes are alive"
        if _ONE_REFUSED_IN * reader.cluster.refused >= self._feed.messages:
            return reader.undecoded()
        if why := reader.why_no_digests():
            return why
        if absent := [name for name in cluster_ids if name not in seen]:
            known = names(sorted(seen)) or "no known cluster"
            return f"no match for cluster {either(absent)}: the messages are from {known}"
        if self._judged(cluster_ids):
            return ""
        return f"not enough traffic to tell which nodes are alive ({self._extent()}): capture for 130 s"

    def _all_clear(self, cluster_ids: Sequence[str], zone: Zone, *, has_notes: bool) -> tuple[str, list[str]]:
        """Return the all-clear for clusters without a problem or a warning, and a sentence for each of its caveats."""
        reader, clock, final = self.reader, self.clock(zone), self.reader.cluster.facts()
        judged = self._judged(cluster_ids)
        doubts = [
            doubt
            for reach in judged
            for doubt in caveats.doubts(final[reach.cluster_id], reader.messages, self.period.start, self.period.end)
        ]
        line = (
            f"No problem found in {self._extent()} ({clock.text(reader.first_time)} to {clock.text(reader.last_time)})"
        )
        if not doubts:
            line += f": {'apart from the notes, ' if has_notes else ''}{caveats.proof(judged, self.period.start)}"
        asked = [reach for name, reach in self._reach_at_end().items() if name in cluster_ids or not cluster_ids]
        if unjudged := [reach.cluster_id for reach in asked if reach not in judged and reach.living]:
            doubts.append(f"Cluster {names(unjudged)} has too few messages for a verdict.")
        if self._feed.first_time - reader.origin > NEAR:
            doubts.append("Earlier files were not read, so nodes that had already left the digests are not counted.")
        return f"{line}.", [*doubts, *filter(None, [caveats.unknown_readiness(judged)])]

    def _judged(self, cluster_ids: Sequence[str]) -> list[Reach]:
        """Return each cluster that was asked for as it was at the end of the part, if its messages allow a verdict."""
        final = self.reader.cluster.facts()
        return [
            reach
            for name, reach in self._reach_at_end().items()
            if (name in cluster_ids or not cluster_ids)
            and reach.ended >= self.period.start
            and caveats.is_judged(reach._replace(ended=final[name].ended))
        ]

    def _extent(self) -> str:
        reader = self.reader
        return f"{counted(reader.messages, 'message')} over {duration(reader.last_time - reader.first_time)}"
