# SPDX-License-Identifier: GPL-2.0-or-later
"""List the rules that find episodes, and define those that need no file of their own.

To add a rule, write a function that takes the facts and yields the episodes that last now, and add it to ``FINDERS``.
The log (log.py) ends and remembers them. docs/extending.md has an example.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from functools import partial

from msgspec.structs import replace

import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.reachability import Isolated
from scapy_chitchat.cluster.traffic.requests import RECENT
from scapy_chitchat.diagnosis.episode import MIN_REPEATS, Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts, EventSeries
from scapy_chitchat.diagnosis.ignored_nodes import ignored_nodes
from scapy_chitchat.diagnosis.links import failing_links
from scapy_chitchat.diagnosis.readiness import not_ready

_OVER_AFTER = 10 * SECOND
"""The time after which a repeated event is over."""
_MANY_CHANGES = 100
"""The number of key changes per second that is a problem. Nodes of Quickwit have a few."""


def find(facts: ClusterFacts) -> list[Episode]:
    """Return the episodes that last now, apart from outages and splits."""
    return [episode for finder in FINDERS for episode in finder(facts)]


def _if_lasting(episode: Episode, lasts: bool, last: Event, facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode if it ``lasts``, or if its ``last`` event is so recent that the log may not have it yet."""
    if lasts:
        yield episode
    elif facts.now - last.time < _OVER_AFTER:
        yield replace(episode, last=last.time)


def _span(all_series: Iterable[EventSeries]) -> tuple[Event, Event, int]:
    """Return the earliest and the latest event of several series, and the number of all their events."""
    listed = list(all_series)
    first = min((series.first for series in listed), key=lambda event: event.time)
    last = max((series.last for series in listed), key=lambda event: event.time)
    return first, last, sum(series.times for series in listed)


def _latest(by_node: dict[str, EventSeries]) -> dict[str, EventSeries]:
    """Return the series of the latest incident: those that ended after the newest one began, or just before."""
    began = max((series.first.time for series in by_node.values()), default=0)
    return {node_id: series for node_id, series in by_node.items() if series.last.time >= began - RECENT}


# --- nodes that do not hear each other ---


def splits(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each partition, and for each time in which groups of nodes did not know each other."""
    for split in facts.reach.splits:
        nodes = sorted(name for side in split.sides for name in side)
        episode = Episode(
            kind="split",
            severity="problem",
            nodes=nodes,
            since=split.since,
            until=split.until,
            from_start=split.from_start,
            seen=facts.now,
            sides=split.sides,
            subjects=[name for side in split.sides[1:] for name in side],
            others=split.sides[0] if 3 * len(split.sides[1]) >= 2 * len(split.sides[0]) else (),
            words=partial(wording.split, split),
        )
        if split.are_strangers:
            words = partial(wording.strangers, split, facts.reach.cluster_id)
            episode = replace(episode, kind="apart", severity="warning", words=words)
            # it takes two groups, and the second one may have started during the capture
            members = facts.reach.past.members
            starts = (
                min((each.started for each in members if each.node_id in side), default=0) for side in split.sides
            )
            if (second := sorted(starts)[1]) > split.since + longest_pause(facts.reach.interval):
                episode = replace(episode, since=second, from_start=False)
        yield episode


def alone(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for the nodes that know no other node. Nodes with the same seeds share one."""
    by_seeds: defaultdict[tuple[str, ...], list[Isolated]] = defaultdict(list)
    for node in facts.reach.isolated:
        if facts.reach.ended - node.since >= facts.reach.silence:
            by_seeds[tuple(sorted(node.seeds))].append(node)
    for found in by_seeds.values():
        yield Episode(
            kind="alone",
            severity="warning",
            nodes=sorted(node.node_id for node in found),
            since=min(node.since for node in found),
            words=partial(wording.alone, found),
        )


# --- keys and digests that do not spread ---


def stuck(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node with a key-value that is too large for a datagram."""
    for node_id, series in facts.events.by_kind["stuck"].items():
        lacking = facts.reach.stuck.get(node_id, 0)
        words = partial(wording.stuck, series.last, lacking)
        episode = Episode(kind="stuck", severity="problem", nodes=[node_id], since=series.last.time, words=words)
        yield from _if_lasting(episode, lacking > 0, series.last, facts)


def behind(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that changes its keys 100 times a second, or faster than gossip spreads them."""
    reach, since = facts.reach, max(facts.reach.began, facts.now - facts.reach.silence)
    found = {name: partial(wording.lagging, versions) for name, versions in reach.lags.items()}
    for node_id, changes in reach.changes.items():
        if changes >= _MANY_CHANGES and node_id not in reach.lags:
            found[node_id] = partial(wording.many_changes, changes)
    for node_id, words in found.items():
        yield Episode(kind="behind", severity="warning", nodes=[node_id], since=since, words=words)


def digests(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode if digests nearly fill a datagram, or else if answers were too large for one."""
    if near := _latest(facts.events.by_kind["digest-near-limit"]):
        words = partial(wording.large_digest, [series.last for series in near.values()])
        since = min(series.first.time for series in near.values())
        episode = Episode(kind="digest-limit", severity="problem", nodes=sorted(near), since=since, words=words)
        yield from _if_lasting(episode, facts.reach.is_near_limit, _span(near.values())[1], facts)
    elif unsent := _latest(facts.events.by_kind["oversized-answer"]):
        first, last, times = _span(unsent.values())
        says = partial(wording.unsent_answers, first, times)
        episode = Episode(kind="digest-limit", severity="problem", nodes=sorted(unsent), since=first.time, words=says)
        if times >= MIN_REPEATS:  # a single Syn may only seem to have been read
            yield from _if_lasting(episode, False, last, facts)


# --- names, addresses and cluster_ids ---


def same_names(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node_id that two live nodes have."""
    living = Counter(each.node_id for each in facts.reach.living)
    for node_id, series in facts.events.by_kind["same-name"].items():
        words = partial(wording.same_name, series.last, facts.has_come_back(node_id))
        episode = Episode(kind="same-name", severity="problem", nodes=[node_id], since=series.first.time, words=words)
        yield from _if_lasting(episode, living[node_id] > 1, series.last, facts)


def addresses(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that cannot be reached at its address."""
    odd = facts.events.by_kind["odd-address"]
    living = {(name, address) for name, _, address in facts.reach.living}
    for node_id, series in odd.items():
        event = series.last
        other = event.earlier_node_id
        if isinstance(other, str):
            nodes, words = sorted((node_id, other)), wording.shared_address
            lasts = all((name, *(event.addresses or ())) in living for name in nodes)
        else:
            nodes, words, lasts = [node_id], wording.odd_address, series.generation in facts.reach.members
        episode = Episode(
            kind="bad-address", severity="problem", nodes=nodes, since=series.first.time, words=partial(words, event)
        )
        yield from _if_lasting(episode, lasts, event, facts)
    for node in facts.reach.misaddressed:
        if node.node_id not in odd:
            says = partial(wording.misaddressed, node)
            yield Episode(kind="bad-address", severity="problem", nodes=[node.node_id], since=node.since, words=says)


def addresses_taken(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield a note about all addresses that new nodes took from nodes that are gone."""
    if taken := sorted(
        (series.last for series in facts.events.by_kind["address-taken"].values()), key=lambda each: each.time
    ):
        nodes = [*(each.node_id or "" for each in taken), *(str(each.earlier_node_id) for each in taken)]
        yield Episode(
            kind="address-taken",
            severity="note",
            nodes=list(dict.fromkeys(nodes)),
            since=taken[0].time,
            until=taken[-1].time,
            spans=[(each.time, each.time) for each in taken],
            words=partial(wording.addresses_taken, taken),
        )


def other_clusters(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each other cluster whose nodes were asked by nodes of this cluster."""
    by_cluster: defaultdict[tuple[str | None, bool], dict[str, EventSeries]] = defaultdict(dict)
    for node_id, series in _latest(facts.events.by_kind["bad-cluster"]).items():
        other = series.last.other_cluster if isinstance(series.last.other_cluster, str) else None
        by_cluster[other, node_id in facts.reach.knows_nobody][node_id] = series
    for (other, is_alone), asking in by_cluster.items():
        first, last, times = _span(asking.values())
        episode = Episode(
            kind="other-cluster",
            severity="problem" if is_alone else "warning",
            nodes=sorted(asking),
            others=[other or ""],
            since=first.time,
            words=partial(wording.refused, first, times, other, is_alone),
        )
        yield from _if_lasting(episode, False, last, facts)


FINDERS: tuple[Callable[[ClusterFacts], Iterator[Episode]], ...] = (
    not_ready,
    alone,
    stuck,
    behind,
    digests,
    same_names,
    addresses,
    ignored_nodes,
    other_clusters,
    failing_links,
)
"""The rules that judge the present."""
