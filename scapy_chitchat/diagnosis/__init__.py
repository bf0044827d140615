# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out what is wrong with a cluster, and what was: many events become a few episodes.

1. facts.py keeps the facts of a cluster.
2. The rules find episodes (episode.py) in the facts. finders.py lists them. gone.py finds nodes that are gone,
   readiness.py nodes that are not ready, and links.py messages that are lost or late between live nodes.
3. log.py remembers the episodes that the rules no longer find.
4. wording.py puts an episode into words, which makes it a ``Problem`` (problem.py).

caveats.py says what an all-clear proves.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime, timezone
from math import inf

from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.reachability import Reach
from scapy_chitchat.deprecated import ProblemsInFigures
from scapy_chitchat.diagnosis.episode import Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts, KeptEvents
from scapy_chitchat.diagnosis.finders import find
from scapy_chitchat.diagnosis.log import EpisodeLog, added_up
from scapy_chitchat.diagnosis.problem import KINDS, SEVERITIES, Problem, ProblemKind, Severity, order
from scapy_chitchat.diagnosis.readiness import grouped, with_consequences
from scapy_chitchat.diagnosis.wording import describe

__all__ = ["KINDS", "SEVERITIES", "Diagnosis", "Problem", "ProblemKind", "Severity"]

_LOOK_EVERY = 5 * SECOND
"""The time after which the rules are asked again. Some events make that happen within a second."""
_WATCHED_KEYS = ("readiness", "ingester.status")


class Diagnosis(ProblemsInFigures):
    """The problems of all clusters that an engine knows, also those that are over. Ask for them at any time:

        cluster = Cluster()
        diagnosis = Diagnosis(cluster)
        for event in cluster.events(read_messages("capture.pcap")):
            diagnosis.see(event)
        for problem in diagnosis.problems():
            print(problem.severity, problem.text)

    Create it before the engine gets messages, and pass on each event at once: it looks at the engine meanwhile.
    """

    def __init__(self, cluster: Cluster, capture: str = "FILE") -> None:
        """Diagnose the clusters of an engine. ``capture`` names the capture in the commands that problems suggest."""
        self._cluster = cluster
        self._capture = capture
        self._events: defaultdict[str | None, KeptEvents] = defaultdict(KeptEvents)
        self._logs: defaultdict[str, EpisodeLog] = defaultdict(EpisodeLog)
        self._time = self._next_look = 0
        self._forgotten_before = 0
        """The time before which problems had to end to be forgotten."""
        cluster.each_second(self._look)

    def see(self, event: Event) -> None:
        """Take the next event of the engine, from which problems may follow."""
        self._time = max(self._time, event.time)
        if self._events[event.cluster_id].see(event) or event.key in _WATCHED_KEYS:
            self._next_look = 0

    def _look(self, now: int) -> None:
        """Let the log of each cluster remember what the rules find at the time ``now``, if that is due."""
        if now >= self._next_look:
            self._next_look = now + _LOOK_EVERY
            for facts in self._facts(now):
                self._logs[facts.reach.cluster_id].look(find(facts), facts)

    def problems(
        self,
        now: int | None = None,
        *,
        origin: int | None = None,
        period: tuple[float, float] = (-inf, inf),
        dates: bool = False,
    ) -> list[Problem]:
        """Return the problems of all clusters up to ``now`` (None: the last message), the worst first.

        ``period``: return only those that overlap the time between this start and end. ``origin``: when the capture
        begins, if the engine has got only a later part of it. The times in suggested commands count from there, unless
        ``dates`` makes them dates. All times are in nanoseconds since 1970.
        """
        all_facts = list(self._facts(max(now or 0, self._time)))
        zero = None if dates else origin or min((facts.reach.began for facts in all_facts), default=0)
        found = (
            self._problem(episode, facts, zero, period[1])
            for facts in all_facts
            for episode in self._episodes(facts)
            if episode.overlaps(*period) and (episode.until is None or episode.until >= self._forgotten_before)
        )
        return sorted(found, key=order)

    def forget(self, before: int) -> None:
        """Forget the problems of forgotten generations, and those that ended before this time, in nanoseconds.

        In a long-running process, call it after ``Cluster.forget``.
        """
        self._forgotten_before = before
        generations = self._cluster.runs()
        for cluster_id, events in self._events.items():
            events.forget(generations.get(cluster_id or "", set()))
        for log in self._logs.values():
            log.forget(before)

    def _facts(self, now: int) -> Iterator[ClusterFacts]:
        reach = self._cluster.reach()
        moved = {cluster_id: _moved(cluster_id, reach) for cluster_id in reach}
        for cluster_id, cluster_reach in reach.items():
            yield ClusterFacts(max(now, cluster_reach.ended), self._events[cluster_id], cluster_reach, moved)

    def _episodes(self, facts: ClusterFacts) -> list[Episode]:
        episodes = self._logs[facts.reach.cluster_id].episodes(find(facts), facts)
        return grouped(added_up(with_consequences(episodes)))

    def _problem(self, episode: Episode, facts: ClusterFacts, zero: int | None, end: float) -> Problem:
        """Return an episode in words. ``zero`` and ``end`` are as in ``_time_option``."""
        text, evidence, command, check = describe(episode)
        return Problem(
            kind=episode.kind,
            severity="warning" if episode.until and episode.severity == "problem" else episode.severity,
            cluster_id=facts.reach.cluster_id,
            nodes=episode.nodes,
            since=episode.since,
            until=episode.until,
            text=text,
            evidence=evidence,
            next=f"scapy-chitchat {command}{_time_option(command, episode, zero, end)} {self._capture}",
            check=check,
            sides=episode.sides,
            from_start=episode.from_start,
            decimals=facts.events.decimals,
        )


def _time_option(command: str, episode: Episode, zero: int | None, end: float) -> str:
    """Return the option that takes a command to the time of an episode; empty if it needs none.

    Times count from ``zero``, or are dates if that is None. ``end``: the end of the period that was asked for.
    """
    option, time = "--since", episode.since - SECOND
    if command.startswith("state"):
        if episode.until is None and episode.end <= end:
            return ""
        option, time = "--at", int(min(episode.end, end))
    if zero is None:
        return f" {option} {datetime.fromtimestamp(time // SECOND, timezone.utc):%Y-%m-%dT%H:%M:%SZ}"
    seconds = (time - zero) // SECOND
    return f" {option} +{seconds}" if seconds > 0 else ""


def _moved(cluster_id: str, reach: dict[str, Reach]) -> dict[str, set[str]]:
    """Return the nodes that left a cluster and live in another one now, by the cluster_id of the new cluster."""
    gone = {each.node_id for each in reach[cluster_id].missing if each.until is None or each.ending == "forgotten"}
    if not gone:
        return {}
    found = {other: gone & other_reach.started.keys() for other, other_reach in reach.items() if other != cluster_id}
    return {other: nodes for other, nodes in found.items() if nodes}
