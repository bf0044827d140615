# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out what is wrong with a cluster, and what was: many events become a few episodes.

Read the class ``Diagnosis`` below first, and then finders.py. A diagnosis takes five steps:

1. facts.py keeps the facts of a cluster.
2. Rules find episodes (episode.py) in the facts.
   - outages.py judges who was gone, when a result is wanted. history.py lists these outages, with the help of
     roles.py and turnover.py, which count the nodes of each role.
   - The rules in finders.py judge only the present, every few seconds: readiness.py finds nodes that are not ready,
     ignored_nodes.py those that their peers ignore, and links.py messages that are lost or late.
     log.py remembers their episodes, and gives them an end.
3. incidents.py drops the symptoms of other episodes, and adds up repeats.
4. vetoes.py adds a warning for each raw count that is too high, whatever the rules have made of it.
5. wording.py puts an entry into words, which makes it a ``Problem`` (problem.py).

caveats.py says what an all-clear proves.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime, timezone
from math import inf

from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.deprecated import ProblemsInFigures
from scapy_chitchat.diagnosis.episode import Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts, KeptEvents
from scapy_chitchat.diagnosis.finders import addresses_taken, find, splits
from scapy_chitchat.diagnosis.incidents import Incident, incidents_of
from scapy_chitchat.diagnosis.log import EpisodeLog
from scapy_chitchat.diagnosis.outages import OutageRules
from scapy_chitchat.diagnosis.problem import KINDS, SEVERITIES, Problem, ProblemKind, Severity, sort_key
from scapy_chitchat.diagnosis.readiness import turned_ready, with_consequences
from scapy_chitchat.diagnosis.vetoes import Occurrence, slow_answers, with_vetoes
from scapy_chitchat.diagnosis.wording import describe, with_source_addresses

__all__ = ["KINDS", "SEVERITIES", "Diagnosis", "Problem", "ProblemKind", "Severity"]

_POLL_INTERVAL = 5 * SECOND
"""The time after which the rules are asked again. Some events make that happen within a second."""
_WATCHED_KEYS = ("readiness", "ingester.status")


class Diagnosis(ProblemsInFigures):
    """Finds current and past problems in the traffic that a ``Cluster`` has seen. You can ask for them at any time:

        cluster = Cluster()
        diagnosis = Diagnosis(cluster)
        for event in cluster.events(read_messages("capture.pcap")):
            diagnosis.see(event)
        for problem in diagnosis.problems():
            print(problem.severity, problem.text)

    Create it before you feed the ``Cluster`` any messages, and pass it each event right away, because it inspects the
    cluster's state as the events arrive. An empty list doesn't prove that the cluster is healthy: there may be too
    few messages, or they may have no timestamps. For capture files, use ``analyze_captures``, which checks for both.
    """

    def __init__(self, cluster: Cluster, capture: str = "FILE") -> None:
        """``cluster`` is the ``Cluster`` to diagnose. ``capture`` is the file name to use in suggested commands."""
        self._cluster = cluster
        self._capture = capture
        self._events: defaultdict[str | None, KeptEvents] = defaultdict(KeptEvents)
        self._logs: defaultdict[str, EpisodeLog] = defaultdict(EpisodeLog)
        self._slow_answers: defaultdict[str, list[Occurrence]] = defaultdict(list)
        self._time = self._next_poll = 0
        self._forgotten_before = 0
        """The time before which problems had to end to be forgotten."""
        cluster.each_second(self._poll)

    def see(self, event: Event) -> None:
        """Process the next event from the ``Cluster``."""
        self._time = max(self._time, event.time)
        if self._events[event.cluster_id].see(event) or event.key in _WATCHED_KEYS:
            self._next_poll = 0

    def _poll(self, now: int) -> None:
        """Let the log of each cluster remember what the rules find at the time ``now``, if that is due."""
        if now >= self._next_poll:
            self._next_poll = now + _POLL_INTERVAL
            for facts in self._facts(now, with_past=False):
                self._logs[facts.reach.cluster_id].update(find(facts), facts)
                self._slow_answers[facts.reach.cluster_id] += slow_answers(facts)

    def problems(
        self,
        now: int | None = None,
        *,
        origin: int | None = None,
        period: tuple[float, float] = (-inf, inf),
        dates: bool = False,
        with_dropped: bool = True,
    ) -> list[Problem]:
        """Return the problems in all clusters, most serious first.

        ``now``: the time of the diagnosis. The default is the time of the last message.
        ``origin``: when the capture starts, if the ``Cluster`` has only seen a later part of it. Times in suggested
        commands are relative to this.
        ``period``: a start and an end time. Only problems that overlap this period are returned.
        ``dates``: use dates instead of relative times in suggested commands.
        ``with_dropped``: include nodes that are gone and are no longer listed in the digests.

        All times are in nanoseconds since 1970.
        """
        all_facts = list(self._facts(max(now or 0, self._time), with_past=True))
        zero = None if dates else origin or min((facts.reach.began for facts in all_facts), default=0)
        starts: defaultdict[str, dict[str, int]] = defaultdict(dict)
        for reach in (facts.reach for facts in all_facts):
            for member in (each for each in reach.past.members if each.lived and each.started):
                starts[member.node_id][reach.cluster_id] = member.started
        all_outages = [OutageRules(facts, starts, period) for facts in all_facts]
        # between two clusters, refused Syns are a part of the episode of the nodes that have moved
        moves = {move for outages in all_outages for move in outages.moves}
        problems = []
        for facts, outages in zip(all_facts, all_outages, strict=True):
            episodes = self._episodes(facts, outages, moves)
            for incident in self._judge(episodes, facts, period, with_dropped=with_dropped):
                problems.append(self._problem(incident, facts, zero, period[1]))
        return sorted(problems, key=sort_key)

    def forget(self, before: int) -> None:
        """Forget problems that ended before this time (in nanoseconds), and those about forgotten generations.

        In a long-running process, call this after ``Cluster.forget``.
        """
        self._forgotten_before = before
        generations = self._cluster.runs()
        for cluster_id, events in self._events.items():
            events.forget(generations.get(cluster_id or "", set()))
        for log in self._logs.values():
            log.forget(before)
        for slow in self._slow_answers.values():
            slow[:] = [each for each in slow if each.until >= before]

    def _facts(self, now: int, *, with_past: bool) -> Iterator[ClusterFacts]:
        for cluster_id, reach in self._cluster.facts(with_past=with_past).items():
            yield ClusterFacts(max(now, reach.ended), self._events[cluster_id], reach)

    def _episodes(self, facts: ClusterFacts, outages: OutageRules, moves: set[frozenset[str]]) -> list[Episode]:
        """Return what all the rules have found in one cluster. ``moves`` is as in ``OutageRules``, for all clusters."""
        cluster_id = facts.reach.cluster_id
        episodes = [*outages.episodes, *splits(facts), *turned_ready(facts), *addresses_taken(facts)]
        for episode in self._logs[cluster_id].episodes(find(facts), facts):
            # When nodes move to another cluster, Syns between the two get rejected. The move is reported already.
            if frozenset((cluster_id, *episode.others)) not in moves:
                episodes.append(outages.with_history(episode))
        return episodes

    def _judge(
        self, episodes: list[Episode], facts: ClusterFacts, period: tuple[float, float], *, with_dropped: bool
    ) -> list[Incident]:
        """Turn the episodes of one cluster into incidents, and decide how severe each one is.

        Each episode arrives with the severity that its rule has proposed. Only these three steps can overrule that.
        """
        # 1. Consequences: an ongoing outage that has made other nodes NOT_READY is a problem.
        episodes = with_consequences(episodes)

        episodes = [episode for episode in episodes if (episode.until or inf) >= self._forgotten_before]
        if not with_dropped:
            episodes = [episode for episode in episodes if not episode.is_dropped]

        # 2. Duration: a fault that is over is at most a warning, and a minor one is a note unless it took 30 s in all.
        incidents = incidents_of(episodes, facts.now, period)

        # 3. Vetoes: too many restarts, silences, losses or slow answers get a warning, if they don't have one by now.
        slow = [*self._slow_answers[facts.reach.cluster_id], *slow_answers(facts)]
        start, end = period
        return with_vetoes(incidents, facts, slow, (max(start, self._forgotten_before), end))

    def _problem(self, entry: Incident, facts: ClusterFacts, zero: int | None, end: float) -> Problem:
        """Return an entry in words. ``zero`` and ``end`` are as in ``_time_option``."""
        text, evidence, command, check = describe(entry)
        command = with_source_addresses(command, facts.reach.past.sends_from)
        first = min(entry.episodes, key=lambda each: each.since)
        return Problem(
            kind=entry.main.kind,
            severity=entry.severity,
            cluster_id=facts.reach.cluster_id,
            nodes=entry.main.nodes,
            since=first.since,
            until=entry.until,
            text=text,
            evidence=evidence,
            next=f"scapy-chitchat {command}{_time_option(command, entry.main, zero, end)} {self._capture}",
            check=check,
            sides=entry.main.sides,
            from_start=first.from_start,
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
