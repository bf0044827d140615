# SPDX-License-Identifier: GPL-2.0-or-later
"""Merge all the episodes of one fault into an *incident*, so that the user hears about it once.

This takes three steps:

1. Drop the symptoms. If a node advertises the wrong address, requests to it are lost as well, but the "lossy" episode
   tells the user nothing new.
2. Group the remaining episodes by the nodes that they are about.
3. Correct each group's severity for its length. A link that was slow for 20 s is only a note, but a second spell of
   20 s takes the total past 30 s and makes it a warning.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import product
from operator import attrgetter
from typing import NamedTuple

from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.diagnosis.episode import (
    DETECTION_LAG,
    Episode,
    Period,
    Span,
    is_likely_to_recur,
    total_length,
    union,
)
from scapy_chitchat.diagnosis.problem import SEVERITIES, ProblemKind, Severity
from scapy_chitchat.util.units import SECOND

_LONG_EPISODE = 30 * SECOND
"""A fault that lasted this long in total stays a warning after it is over. Lower it, and passing glitches spoil the
all-clear; raise it, and real trouble ends up as a note."""

OUTAGES: frozenset[ProblemKind] = frozenset(("split", "dead", "unreachable", "paused", "restarted", "removed"))
"""The kinds of episodes in which nodes are out of service. They count as repeats of each other."""
_ROOT_CAUSES: tuple[ProblemKind, ...] = (*OUTAGES, "other-cluster", "same-name", "bad-address", "digest-limit", "stuck")
_CAUSES: dict[ProblemKind, Sequence[ProblemKind]] = {
    "apart": _ROOT_CAUSES,
    "alone": _ROOT_CAUSES,
    "ignored": (*_ROOT_CAUSES, "alone"),
    "lossy": (*_ROOT_CAUSES, "alone"),
    "slow": (*_ROOT_CAUSES, "alone"),
    "behind": (*_ROOT_CAUSES, "alone", "lossy"),
}
"""For each kind of episode that may be only a symptom, the kinds that can cause it."""
_HARMLESS_IF_BRIEF: tuple[ProblemKind, ...] = ("alone", "ignored", "lossy", "slow", "behind", "other-cluster")
"""The kinds that are only a note if they were over quickly. "apart" is not among them: it may have begun long before
the capture, and two clusters that have merged stay merged."""
_NOT_RAISED_BY_LENGTH: tuple[ProblemKind, ...] = (*OUTAGES, "address-taken")
"""The kinds whose notes stay notes, however long they took. The outage rules have already considered the length."""


class Incident(NamedTuple):
    """All the episodes of one fault."""

    main: Episode
    """The episode that we describe to the user: an ongoing one if possible, and otherwise the worst and longest."""
    episodes: Sequence[Episode]
    spans: Sequence[Span]
    """Each time that the fault occurred."""
    severity: Severity
    until: int | None
    """None if an episode is ongoing, or if another one is likely to follow."""


def incidents_of(episodes: Sequence[Episode], now: int, period: Period) -> Iterator[Incident]:
    """Merge episodes into incidents, and yield those that overlap the period."""
    for group in _group_by_fault(_without_first_impressions(_without_symptoms(episodes))):
        in_period = [episode for episode in group if episode.overlaps(*period)]
        if in_period:
            main = min(in_period, key=_most_important_first)
            yield _incident(main, group, now)


def _most_important_first(episode: Episode) -> tuple[bool, int, int, int]:
    is_over = episode.until is not None
    # What happened to one side, such as a restart, can stand for a split with two sides, but would hide a third one.
    extra_sides = max(len(episode.sides or ()) - 2, 0)
    return is_over, SEVERITIES.index(_episode_severity(episode)), -extra_sides, -episode.length


def _incident(main: Episode, episodes: Sequence[Episode], now: int) -> Incident:
    spans = main.all_spans
    if len(episodes) > 1:
        spans = union((*episode.all_spans for episode in episodes), gap=SECOND)
    severity = _incident_severity(main, episodes, spans)

    is_ongoing = any(episode.until is None for episode in episodes)
    # One rollout has a span for each node, so outage/ decides whether exits are likely to continue.
    are_repeated_exits = main.kind in ("restarted", "removed") and bool(main.spans)
    will_recur = severity != "note" and not are_repeated_exits and is_likely_to_recur(spans, now)
    _, last_end = spans[-1]
    until = None if is_ongoing or will_recur else last_end
    return Incident(main, episodes, spans, severity, until)


# --- severity ---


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


# --- symptoms ---


def _without_symptoms(episodes: Sequence[Episode]) -> list[Episode]:
    """Return the episodes that aren't explained by another one."""
    faults: defaultdict[tuple[str, ProblemKind], list[Span]] = defaultdict(list)
    for episode in episodes:
        if episode.severity != "note":
            for node_id in (*episode.nodes, *episode.others):
                faults[node_id, episode.kind] += episode.all_spans
    return [episode for episode in episodes if not _is_symptom(episode, faults)]


def _is_symptom(episode: Episode, faults: Mapping[tuple[str, ProblemKind], Sequence[Span]]) -> bool:
    """Return whether an episode's nodes had a fault that can cause it, for at least three quarters of its length."""
    if episode.ending in ("restarted", "gone") and _episode_severity(episode) == "note":
        return True  # Brief trouble just before a node exits is part of that exit.

    causes: list[Span] = []
    for node_id in episode.nodes:
        for kind in _possible_causes(episode):
            spans = faults.get((node_id, kind), ())
            causes += [(since - DETECTION_LAG, until + DETECTION_LAG) for since, until in spans]

    clipped = [(max(since, episode.since), min(until, episode.end)) for since, until in union(causes)]
    explained = [(since, until) for since, until in clipped if since <= until]
    if not explained:
        return False
    return 4 * total_length(explained) >= 3 * episode.length


def _possible_causes(episode: Episode) -> Sequence[ProblemKind]:
    if episode.kind == "unreachable" and episode.until:
        # A node on the far side of a partition gets no ARP replies, so it can't even send.
        return ("split",)
    if episode.is_widespread:
        return ("split",)  # It names every node, but a fault on one of them can't explain it.
    return _CAUSES.get(episode.kind, ())


def _without_first_impressions(episodes: Sequence[Episode]) -> list[Episode]:
    """Keep only the longer-lived explanation for losses that were blamed both on some nodes and on the whole network.

    While there are still few losses, either of these faults can look like the other.
    """
    widespread = [episode for episode in episodes if episode.is_widespread]
    local = [episode for episode in episodes if episode.kind == "lossy" and not episode.is_widespread]
    superseded = set()
    for pair in product(widespread, local):
        shorter, longer = sorted(pair, key=attrgetter("length"))
        is_within = longer.since - DETECTION_LAG <= shorter.since and shorter.end <= longer.end + DETECTION_LAG
        is_established = shorter.is_widespread and shorter.length >= _LONG_EPISODE
        if is_within and shorter.until is not None and not is_established:
            superseded.add(shorter)
    return [episode for episode in episodes if episode not in superseded]


# --- repeats ---


def _group_by_fault(episodes: Sequence[Episode]) -> Iterable[list[Episode]]:
    """Group the episodes that are repeats of each other, directly or by way of a third one.

    Two episodes are repeats if they have the same kind and mostly the same nodes. Outages may also be of different
    kinds, if they have exactly the same nodes.
    """
    partition = _UnionFind(episodes)
    node_sets: defaultdict[ProblemKind, _NodeSets] = defaultdict(_NodeSets)
    first_episode: dict[tuple[str, frozenset[str]], Episode] = {}
    for episode in episodes:
        if episode.spans:
            continue  # Its rule has already added up the repeats.
        family: str = "outage" if episode.kind in OUTAGES else episode.kind
        if episode.is_widespread:
            family = "widespread"  # It names every node, which would make it look like a repeat of any large fault.
        for nodes in _identifying_nodes(episode):
            node_sets[episode.kind].add(nodes)
            for similar in node_sets[episode.kind].similar_to(nodes):
                earlier = first_episode.setdefault((family, similar), episode)
                partition.join(episode, earlier)
    return grouped(episodes, partition.root).values()


def _identifying_nodes(episode: Episode) -> list[frozenset[str]]:
    """Return the sets of nodes by which we recognize a repeat: the episode's own, and those on the other side."""
    own = episode.subjects or episode.nodes
    return [frozenset(nodes) for nodes in (own, episode.others) if nodes]


class _UnionFind:
    """Disjoint sets of episodes. At first, each episode is in a set of its own."""

    def __init__(self, episodes: Iterable[Episode]) -> None:
        self._parents = {episode: episode for episode in episodes}

    def root(self, episode: Episode) -> Episode:
        """Return the episode that represents this episode's set."""
        while self._parents[episode] is not episode:
            episode = self._parents[episode]
        return episode

    def join(self, one: Episode, other: Episode) -> None:
        self._parents[self.root(one)] = self.root(other)


class _NodeSets:
    """An index of sets of nodes. Two sets are *similar* if at least half of all their nodes are in both."""

    def __init__(self) -> None:
        self._containing: defaultdict[str, set[frozenset[str]]] = defaultdict(set)

    def add(self, nodes: frozenset[str]) -> None:
        for node in nodes:
            self._containing[node].add(nodes)

    def similar_to(self, nodes: frozenset[str]) -> list[frozenset[str]]:
        """Return the sets in the index that are similar to this one."""
        # One node may be in thousands of sets, so avoid going through those of the commonest node. If two similar
        # sets share nothing but that node, one of them must consist of that node alone.
        *rarer, commonest = sorted(nodes, key=lambda node: len(self._containing[node]))
        if rarer:
            candidates = {*self._containing[node] for node in rarer}
            alone = frozenset([commonest])
            if alone in self._containing[commonest]:
                candidates.add(alone)
        else:
            candidates = self._containing[commonest]
        return [other for other in candidates if 2 * len(other & nodes) >= len(other | nodes)]
