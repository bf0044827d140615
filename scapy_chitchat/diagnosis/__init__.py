# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out what is wrong with a cluster: many events become a few problems.

facts.py keeps the facts from which problems follow, and finders.py lists the functions that find them. missing.py finds
nodes that others do not hear, links.py finds messages that are lost or late between living nodes.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.reachability import Reach
from scapy_chitchat.deprecated import ProblemsInFigures
from scapy_chitchat.diagnosis.facts import ClusterFacts, KeptEvents
from scapy_chitchat.diagnosis.finders import problems
from scapy_chitchat.diagnosis.problem import CHECKS, KINDS, SEVERITIES, Problem, ProblemKind, Severity, order

__all__ = ["KINDS", "SEVERITIES", "Diagnosis", "Problem", "ProblemKind", "Severity"]


class Diagnosis(ProblemsInFigures):
    """The problems of all clusters that an engine knows. Ask for them at any time:

    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages("capture.pcap")):
        diagnosis.see(event)
    for problem in diagnosis.problems():
        print(problem.severity, problem.text)
    """

    def __init__(self, cluster: Cluster, capture: str = "FILE") -> None:
        """Diagnose the clusters of an engine. ``capture`` names the capture in the commands that problems suggest."""
        self._cluster = cluster
        self._capture = capture
        self._events: dict[str | None, KeptEvents] = {}
        self._time = 0
        self._forgotten_before = 0
        """The time before which problems had to end to be forgotten."""

    def see(self, event: Event) -> None:
        """Take the next event of the engine, from which problems may follow."""
        if event.cluster_id not in self._events:
            self._events[event.cluster_id] = KeptEvents()
        self._events[event.cluster_id].see(event)
        self._time = max(self._time, event.time)

    def problems(self, now: int | None = None, *, origin: int | None = None) -> list[Problem]:
        """Return the problems of all clusters at ``now`` (None: the last event), the worst first.

        ``origin``: when the capture begins, if the engine has got only a later part of it. The times in suggested
        commands count from there. Both are in nanoseconds since 1970.
        """
        return sorted(self._problems(max(now or 0, self._time), origin), key=order)

    def forget(self, before: int) -> None:
        """Forget the problems of forgotten generations, and those that ended before this time, in nanoseconds.

        In a long-running process, call it after ``Cluster.forget``.
        """
        self._forgotten_before = before
        generations = self._cluster.runs()
        for cluster_id, events in self._events.items():
            events.forget(before, generations.get(cluster_id or "", set()))

    def _problems(self, now: int, origin: int | None) -> Iterator[Problem]:
        reach = self._cluster.reach()
        moved = {cluster_id: _moved(cluster_id, reach) for cluster_id in reach}
        for cluster_id, cluster_reach in reach.items():
            events = self._events.get(cluster_id)
            if events is None:
                continue
            for problem in problems(ClusterFacts(now, events, cluster_reach, moved)):
                if problem.until is None or problem.until >= self._forgotten_before:
                    later = (problem.since - (origin or min(each.began for each in reach.values()))) // SECOND - 1
                    since = f" --since +{later}" * (later > 0 and not problem.next.startswith("state"))
                    command = f"scapy-chitchat {problem.next}{since} {self._capture}"
                    check = "" if problem.severity == "note" else f"Check {CHECKS.get(problem.kind, 'the logs')}."
                    added = {"cluster_id": cluster_id, "next": command, "decimals": events.decimals}
                    severity = "warning" if problem.until and problem.severity == "problem" else problem.severity
                    yield msgspec.structs.replace(problem, severity=severity, check=problem.check or check, **added)


def _moved(cluster_id: str, reach: dict[str, Reach]) -> dict[str, set[str]]:
    """Return the nodes that left a cluster and live in another one now, by the cluster_id of the new cluster."""
    gone = {absence.node_id for absence in reach[cluster_id].missing if absence.until is None}
    found = {other: gone & other_reach.started.keys() for other, other_reach in reach.items() if other != cluster_id}
    return {other: nodes for other, nodes in found.items() if nodes}
