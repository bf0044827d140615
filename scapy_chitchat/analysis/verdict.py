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
MAX_READ_AHEAD = 600 * SECOND
"""Stop waiting for problems to end this long after the part. Kubernetes replaces a pod within this time."""
_MIN_READ_AHEAD = 30 * SECOND
"""Always read this far past the part, so that a problem that began just before its end has time to be detected."""
_CHECK_EVERY = 10 * SECOND
"""How often, in capture time, to check whether the problems have ended. Each check runs the whole diagnosis."""
_ONE_REFUSED_IN = 10
"""There is no all-clear if at least one in this many messages can't be decoded."""
_TOLERANCE = 10 * SECOND
"""A gap this short at either end of the part isn't worth mentioning."""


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
        is_one_named_file = source.captures.files == source.captures.arguments[:1]
        self._is_rotated = is_rotated or not is_one_named_file
        self._at_end = at_end
        self._reach: dict[str, Reach] | None = None
        self._next_check = 0
        self._diagnosis = Diagnosis(cluster, capture)
        self._feed = EngineFeed(cluster, self._diagnosis, poll)
        origin = source.skip_far_files(period, NEAR)
        window = WindowWithContext(period, self._keep_reading)
        self.reader = EngineReader(source, self._feed, window, origin=origin, on_message=on_message)

    def events(self) -> Iterator[Event]:
        """Read the captures, and yield the events of the part. Raises KeyboardInterrupt on Ctrl-C."""
        try:
            yield from self.reader.events()
        finally:
            self._mark_end()

    def read(self) -> None:
        """Read the captures as ``events`` does, for a caller that only wants the verdict."""
        for _ in self.events():
            pass

    def _mark_end(self) -> dict[str, Reach]:
        """Return each cluster's reach at the end of the part. The first call records it, and calls ``at_end``."""
        if self._reach is None:
            self._reach = self.reader.cluster.facts()
            self._at_end(self.reader)
        return self._reach

    def _keep_reading(self, time: int) -> bool:
        """Handle a message from after the part: mark the part's end, and return whether the engine still needs it."""
        self._mark_end()
        if time < max(self._next_check, self.period.end + _MIN_READ_AHEAD):
            return True
        self._next_check = time + _CHECK_EVERY
        if time >= self.period.end + MAX_READ_AHEAD:
            return False
        # A note isn't settled even if it has ended, because a short episode is more serious if it repeats.
        return any(problem.until is None or problem.severity == "note" for problem in self.problems())

    def problems(self) -> list[Problem]:
        """Return the problems that overlap the part, worst first."""
        reader = self.reader
        period = (self.period.start, self.period.end)
        if not reader.messages:
            return []
        return self._diagnosis.problems(reader.last_time, origin=reader.origin, period=period, dates=self._is_rotated)

    def clock(self, zone: Zone) -> Clock:
        """Return the clock for times. Seconds become dates if the user typed a date, or if the captures span days."""
        reader = self.reader
        spans_days = max(self.period.latest, reader.last_time) - reader.origin > DAY
        if zone == "start" and (self.period.is_dated or spans_days):
            zone = "utc"
        return reader.clock(zone)

    # --- the all-clear ---

    def verdict(self, problems: Sequence[Problem], cluster_ids: Sequence[str], zone: Zone) -> PartVerdict:
        """Return the verdict on the named clusters, or on all if none is named. ``problems`` may include any others."""
        own = [problem for problem in problems if _is_selected(problem.cluster_id, cluster_ids)]
        if any(problem.severity != "note" for problem in own):
            return PartVerdict(own)
        if why := self._why_not_judged(cluster_ids):
            return PartVerdict(own, why_not_judged=why)
        all_clear, doubts = self._all_clear(cluster_ids, zone, has_notes=bool(own))
        return PartVerdict(own, all_clear=all_clear, caveats=doubts)

    def shortfall(self, zone: Zone, asked_end: int = 0) -> str:
        """Return a sentence if the messages don't cover the whole requested period, or else "".

        ``asked_end``: when a live capture ended.
        """
        reader = self.reader
        if not reader.messages:
            return ""
        requested_end = asked_end or self._implied_end or self.period.end
        # An end that the user left open is infinite, and never counts as uncovered.
        starts_late = -inf < self.period.start < reader.first_time - _TOLERANCE
        ends_early = reader.last_time + _TOLERANCE < requested_end < inf
        if starts_late or ends_early:
            return f"The messages only cover part of the requested period: {self._span(zone)}."
        return ""

    def _why_not_judged(self, cluster_ids: Sequence[str]) -> str:
        """Explain why the captures can't show which nodes are alive, or return "" if they can.

        ``cluster_ids``: the clusters that the user asked about, or empty for all.
        """
        reader = self.reader
        seen = self._mark_end()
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
        judged = self._judged(cluster_ids)
        final = self.reader.cluster.facts()
        doubts: list[str] = []
        for reach in judged:
            doubts += caveats.doubts(final[reach.cluster_id], self.reader.messages, self.period.start, self.period.end)

        line = f"No problem found in {self._extent()} ({self._span(zone)})"
        if not doubts:
            qualifier = "apart from the notes, " if has_notes else ""
            line += f": {qualifier}{caveats.proof(judged, self.period.start)}"

        # The remaining caveats limit the scope of that proof, but don't cast doubt on it.
        selected = [reach for name, reach in self._mark_end().items() if _is_selected(name, cluster_ids)]
        unjudged = [reach.cluster_id for reach in selected if reach not in judged and reach.living]
        if unjudged:
            doubts.append(f"Cluster {names(unjudged)} has too few messages for a verdict.")
        if self._feed.first_time - self.reader.origin > NEAR:
            doubts.append("Earlier files were not read, so nodes that had already left the digests are not counted.")
        if readiness := caveats.unknown_readiness(judged):
            doubts.append(readiness)
        return f"{line}.", doubts

    def _judged(self, cluster_ids: Sequence[str]) -> list[Reach]:
        """Return the reach, at the end of the part, of each selected cluster that has enough messages for a verdict."""
        final = self.reader.cluster.facts()
        judged = []
        for name, reach in self._mark_end().items():
            if not _is_selected(name, cluster_ids) or reach.ended < self.period.start:
                continue
            # The time that we read past the part counts towards how long the cluster was observed.
            if caveats.is_judged(reach._replace(ended=final[name].ended)):
                judged.append(reach)
        return judged

    def _extent(self) -> str:
        """Return how many messages the part has, and how long they last."""
        reader = self.reader
        return f"{counted(reader.messages, 'message')} over {duration(reader.last_time - reader.first_time)}"

    def _span(self, zone: Zone) -> str:
        """Return the times of the part's first and last messages, such as ``+60.012 to +89.950``."""
        clock = self.clock(zone)
        return f"{clock.text(self.reader.first_time)} to {clock.text(self.reader.last_time)}"


def _is_selected(cluster_id: str | None, cluster_ids: Sequence[str]) -> bool:
    """Return True if the user asked about this cluster. An empty list selects all clusters."""
    return not cluster_ids or cluster_id in cluster_ids
