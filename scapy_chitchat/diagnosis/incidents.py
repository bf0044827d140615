# SPDX-License-Identifier: GPL-2.0-or-later
"""Make one entry of all episodes of one fault: drop its symptoms, and add up its repeats."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis.episode import DETECTION_LAG, Episode, Span, is_likely_to_recur, total_length, union
from scapy_chitchat.diagnosis.problem import SEVERITIES, ProblemKind, Severity

_LONG_EPISODE = 30 * SECOND
"""The length from which an episode, or the sum of its repeats, is at least a warning for good."""
OUTAGES: frozenset[ProblemKind] = frozenset(("split", "dead", "unreachable", "paused", "restarted", "removed"))
"""The kinds of episodes in which nodes are out of service. They add up, whatever their kinds."""
_FAULTS: tuple[ProblemKind, ...] = (*OUTAGES, "other-cluster", "same-name", "bad-address", "digest-limit", "stuck")
_SYMPTOMS: dict[ProblemKind, Sequence[ProblemKind]] = {
    **dict.fromkeys(("apart", "alone"), _FAULTS),
    **dict.fromkeys(("ignored", "lossy", "slow"), (*_FAULTS, "alone")),
    "behind": (*_FAULTS, "alone", "lossy"),
}
"""The kinds of episodes that may be symptoms, each with the kinds that cause it."""
_HARMLESS_IF_BRIEF: tuple[ProblemKind, ...] = ("alone", "ignored", "lossy", "slow", "behind", "other-cluster")
"""The kinds that are only a note if they were over quickly. "apart" is not among them: it may have begun long before
the capture, and two clusters that have merged stay merged."""
_NOT_RAISED_BY_LENGTH: tuple[ProblemKind, ...] = (*OUTAGES, "address-taken")
"""The kinds whose notes stay notes, however long they took. The outage rules have already considered the length."""


class Incident(NamedTuple):
    """All episodes of one fault."""

    main: Episode
    """The episode that stands for all: one that lasts, or else the worst and longest."""
    episodes: Sequence[Episode]
    times: Sequence[Span]
    severity: Severity
    until: int | None
    """None if an episode lasts, or if another one is likely."""


def incidents_of(episodes: Sequence[Episode], now: int, period: tuple[float, float]) -> Iterator[Incident]:
    """Yield the entries with an episode in a period."""
    for same in _group_by_fault(list(_unexplained(episodes))):
        if within := [each for each in same if each.overlaps(*period)]:
            main = min(
                within,
                key=lambda each: (each.until is not None, SEVERITIES.index(_episode_severity(each)), -each.length),
            )
            times = main.times if len(same) == 1 else union((span for each in same for span in each.times), SECOND)
            severity = _incident_severity(main, same, times)
            lasts = any(each.until is None for each in same) or (severity != "note" and is_likely_to_recur(times, now))
            yield Incident(main, same, times, severity, None if lasts else times[-1][1])


def _incident_severity(main: Episode, episodes: Sequence[Episode], spans: Sequence[Span]) -> Severity:
    """Return the severity of an incident's main episode, or a warning if mere notes add up to a long time."""
    severity = _episode_severity(main)
    if severity == "note" and len(episodes) > 1 and total_length(spans) >= _LONG_EPISODE:
        return "warning"
    return severity


def _episode_severity(episode: Episode) -> Severity:
    """Return the severity that an episode's rule has proposed, corrected for its length once it is over."""
    if episode.until is None:
        return episode.severity
    is_long = episode.length >= _LONG_EPISODE
    if episode.kind in _HARMLESS_IF_BRIEF and not is_long:
        return "note"
    if episode.severity == "problem":
        return "warning"
    if is_long and episode.kind not in _NOT_RAISED_BY_LENGTH:
        return "warning"
    return episode.severity


def _causes_of(episode: Episode) -> Sequence[ProblemKind]:
    # without ARP replies, a node on the far side of a partition cannot even send
    return ("split",) if episode.kind == "unreachable" and episode.until else _SYMPTOMS.get(episode.kind, ())


def _unexplained(episodes: Sequence[Episode]) -> Iterator[Episode]:
    """Yield the episodes, without those whose nodes had a cause of them for nearly all of their time."""
    times_of: defaultdict[tuple[str, ProblemKind], list[Span]] = defaultdict(list)
    for episode in episodes:
        if episode.severity != "note":
            for node_id in (*episode.nodes, *episode.others):
                times_of[node_id, episode.kind] += episode.times
    for episode in episodes:
        if episode.ending in ("restarted", "gone") and _episode_severity(episode) == "note":
            continue  # the last seconds of a node are a part of its end
        causes = (
            (since - DETECTION_LAG, until + DETECTION_LAG)
            for node_id in episode.nodes
            for kind in _causes_of(episode)
            for since, until in times_of.get((node_id, kind), ())
        )
        shared = [(max(since, episode.since), min(until, episode.end)) for since, until in union(causes)]
        shared = [(since, until) for since, until in shared if since <= until]
        if not shared or 4 * total_length(shared) < 3 * episode.length:
            yield episode


def _group_by_fault(episodes: Sequence[Episode]) -> Iterable[list[Episode]]:
    """Return the episodes of each fault: outages of the same nodes, and episodes of one kind with mostly the same."""
    parents = list(range(len(episodes)))

    def root(place: int) -> int:
        while parents[place] != place:
            place = parents[place]
        return place

    first: dict[tuple[str, frozenset[str]], int] = {}
    by_kind: defaultdict[ProblemKind, _Groups] = defaultdict(_Groups)
    for place, episode in enumerate(episodes):
        if episode.spans:
            continue
        family = "outage" if episode.kind in OUTAGES else episode.kind
        for names in filter(None, (episode.subjects or episode.nodes, episode.others)):
            for other in by_kind[episode.kind].add(frozenset(names)):
                parents[root(place)] = root(first.setdefault((family, other), place))
    faults: defaultdict[int, list[Episode]] = defaultdict(list)
    for place, episode in enumerate(episodes):
        faults[root(place)].append(episode)
    return faults.values()


class _Groups:
    """Groups of nodes. Two are similar if at least half of all their nodes are in both."""

    def __init__(self) -> None:
        self._by_node: defaultdict[str, set[frozenset[str]]] = defaultdict(set)

    def add(self, group: frozenset[str]) -> list[frozenset[str]]:
        """Add a group, and return all that are similar to it, including itself."""
        for node in group:
            self._by_node[node].add(group)
        # One node may be in thousands of groups. If similar groups share only that node, one has no other.
        *rarer, commonest = sorted(group, key=lambda node: len(self._by_node[node]))
        candidates = {other for node in rarer or [commonest] for other in self._by_node[node]}
        candidates |= {frozenset([commonest])} & self._by_node[commonest]
        return [other for other in candidates if 2 * len(other & group) >= len(other | group)]
