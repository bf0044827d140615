# SPDX-License-Identifier: GPL-2.0-or-later
"""List the *finders*, the rules that say what is wrong right now, and define those that are short.

To add one, write a function that takes the facts and yields the ongoing episodes, and add it to ``FINDERS``. You don't
have to keep track of the past, because log.py does that. tests/recipe/problem.diff is an example.

``splits`` and ``addresses_taken`` aren't in ``FINDERS``. The facts already have their history, so they only need to run
when a result is requested.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterator
from functools import partial
from operator import attrgetter

from msgspec.structs import replace

import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster import Event
from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.cluster.inference.split import Split
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.traffic.requests import RECENT
from scapy_chitchat.diagnosis.episode import MIN_REPEATS, Episode
from scapy_chitchat.diagnosis.facts import ClusterFacts, EventSeries
from scapy_chitchat.diagnosis.finders.ignored_nodes import ignored_nodes
from scapy_chitchat.diagnosis.finders.links import failing_links
from scapy_chitchat.diagnosis.finders.readiness import not_ready
from scapy_chitchat.util.units import SECOND

_OVER_AFTER = 10 * SECOND
"""How long we keep finding an episode after its last event. This has to be longer than the time between two polls, or
the log could miss it. The longer it is, the later a recovery shows."""
_MANY_CHANGES = 100
"""How many key changes per second deserve a warning. Quickwit nodes make only a few."""


def find(facts: ClusterFacts) -> list[Episode]:
    """Run all the finders."""
    return [*finder(facts) for finder in FINDERS]


def _if_current(episode: Episode, last: Event, facts: ClusterFacts, *, is_ongoing: bool = False) -> Iterator[Episode]:
    """Yield an episode if it is ongoing, or if its ``last`` event is so recent that the log may not have it yet."""
    if is_ongoing:
        yield episode
    elif facts.now - last.time < _OVER_AFTER:
        yield replace(episode, last_evidence=last.time)


def _combined(all_series: Collection[EventSeries]) -> EventSeries:
    """Combine the series of several nodes into one."""
    first = min((series.first for series in all_series), key=attrgetter("time"))
    last = max((series.last for series in all_series), key=attrgetter("time"))
    return EventSeries(first, last, times=sum(series.times for series in all_series))


def _latest(by_node: dict[str, EventSeries]) -> dict[str, EventSeries]:
    """Leave out the series that were over long before the newest one began, since they belong to an earlier fault."""
    began = max((series.first.time for series in by_node.values()), default=0)
    return {node_id: series for node_id, series in by_node.items() if series.last.time >= began - RECENT}


# --- nodes that don't hear each other ---


def splits(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each partition, and for each time that groups of nodes didn't know about each other."""
    for split in facts.reach.splits:
        largest, *smaller = split.sides
        # We normally blame the smaller sides, but if it is close, the largest one could just as well be at fault.
        is_close = 3 * len(smaller[0]) >= 2 * len(largest)
        episode = Episode(
            kind="split",
            severity="problem",
            nodes=sorted(*side for side in split.sides),
            since=split.since,
            until=split.until,
            from_start=split.from_start,
            last_found=facts.now,
            sides=split.sides,
            subjects=[*side for side in smaller],
            others=largest if is_close else (),
            words=partial(wording.split, split),
        )
        yield _as_strangers(episode, split, facts) if split.are_strangers else episode


def _as_strangers(episode: Episode, split: Split, facts: ClusterFacts) -> Episode:
    """Turn the episode for a split into one for groups of nodes that have never met."""
    reach = facts.reach
    episode = replace(
        episode, kind="apart", severity="warning", words=partial(wording.strangers, split, reach.cluster_id)
    )
    # It takes two groups to be apart, and the second one may have started during the capture.
    noticed = facts.events.strangers_noticed.get(split.frame, facts.now)
    starts = sorted(_first_start(side, reach, noticed) for side in split.sides)
    if starts[1] > split.since + pause_threshold(reach.interval):
        return replace(episode, since=starts[1], from_start=False)
    return episode


def _first_start(node_ids: Collection[str], reach: Reach, noticed: int) -> int:
    """Return when a group's first node started. Generations that were gone by ``noticed`` never belonged to it."""
    members = [member for member in reach.past.members if member.node_id in node_ids]
    running = [member for member in members if not member.is_gone or member.last >= noticed - reach.silence]
    return min((member.started for member in running), default=0)


def alone(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield the nodes that haven't found any peers, in one episode for each set of seeds."""
    isolated = [node for node in facts.reach.isolated if facts.reach.ended - node.since >= facts.reach.silence]
    by_seeds = grouped(isolated, lambda node: tuple(sorted(node.seeds)))
    for nodes in by_seeds.values():
        yield Episode(
            kind="alone",
            severity="warning",
            nodes=sorted(node.node_id for node in nodes),
            since=min(node.since for node in nodes),
            words=partial(wording.alone, nodes),
        )


# --- keys and digests that don't spread ---


def stuck(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node with a key-value that is too large for a datagram."""
    for node_id, series in facts.events.by_kind["stuck"].items():
        missing_versions = facts.reach.stuck.get(node_id, 0)
        words = partial(wording.stuck, series.last, missing_versions)
        episode = Episode(kind="stuck", severity="problem", nodes=[node_id], since=series.last.time, words=words)
        yield from _if_current(episode, series.last, facts, is_ongoing=missing_versions > 0)


def behind(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that changes its keys 100 times a second, or faster than gossip spreads them."""
    reach = facts.reach
    words_by_node = {node_id: partial(wording.lagging, versions) for node_id, versions in reach.lags.items()}
    for node_id, rate in reach.changes.items():
        if rate >= _MANY_CHANGES and node_id not in reach.lags:
            words_by_node[node_id] = partial(wording.many_changes, rate)
    since = max(reach.began, facts.now - reach.silence)
    for node_id, words in words_by_node.items():
        yield Episode(kind="behind", severity="warning", nodes=[node_id], since=since, words=words)


def digests(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode if digests nearly fill a datagram, or else if answers were too large for one."""
    near_limit = _latest(facts.events.by_kind["digest-near-limit"])
    by_node = near_limit or _latest(facts.events.by_kind["oversized-answer"])
    if not by_node:
        return
    events = _combined(by_node.values())
    if near_limit:
        words = partial(wording.large_digest, [series.last for series in near_limit.values()])
    elif events.times >= MIN_REPEATS:
        words = partial(wording.unsent_answers, events.first, events.times)
    else:
        return  # We may be wrong in thinking that the node read a Syn, so one missing answer proves nothing.
    episode = Episode(
        kind="digest-limit", severity="problem", nodes=sorted(by_node), since=events.first.time, words=words
    )
    yield from _if_current(episode, events.last, facts, is_ongoing=bool(near_limit) and facts.reach.is_near_limit)


# --- names, addresses and cluster_ids ---


def same_names(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node_id that two live nodes share."""
    live_counts = Counter(identity.node_id for identity in facts.reach.living)
    for node_id, series in facts.events.by_kind["same-name"].items():
        words = partial(wording.same_name, series.last, facts.has_come_back(node_id))
        episode = Episode(kind="same-name", severity="problem", nodes=[node_id], since=series.first.time, words=words)
        yield from _if_current(episode, series.last, facts, is_ongoing=live_counts[node_id] > 1)


def addresses(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node that can't be reached at the address that it advertises."""
    odd = facts.events.by_kind["odd-address"]
    living = {(name, address) for name, _, address in facts.reach.living}
    for node_id, series in odd.items():
        event = series.last
        if isinstance(event.earlier_node_id, str):  # Another node advertises the same address.
            nodes = sorted((node_id, event.earlier_node_id))
            words = partial(wording.shared_address, event)
            shared = event.addresses or ()
            is_ongoing = all((name, *shared) in living for name in nodes)
        else:
            nodes = [node_id]
            words = partial(wording.odd_address, event)
            is_ongoing = series.generation in facts.reach.members
        episode = Episode(kind="bad-address", severity="problem", nodes=nodes, since=series.first.time, words=words)
        yield from _if_current(episode, event, facts, is_ongoing=is_ongoing)

    for node in facts.reach.misaddressed:
        if node.node_id not in odd:
            words = partial(wording.misaddressed, node)
            yield Episode(kind="bad-address", severity="problem", nodes=[node.node_id], since=node.since, words=words)


def addresses_taken(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield one note about all the addresses that new nodes have taken over from nodes that are gone."""
    events = [series.last for series in facts.events.by_kind["address-taken"].values()]
    if not events:
        return
    events.sort(key=attrgetter("time"))
    new_owners = [event.node_id or "" for event in events]
    old_owners = [str(event.earlier_node_id) for event in events]
    yield Episode(
        kind="address-taken",
        severity="note",
        nodes=list(dict.fromkeys(new_owners + old_owners)),
        since=events[0].time,
        until=events[-1].time,
        spans=[(event.time, event.time) for event in events],
        words=partial(wording.addresses_taken, events),
    )


def other_clusters(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each other cluster that rejects Syns from this one.

    Nodes that have no peers in their own cluster are worse off, so they get a separate episode.
    """
    groups: defaultdict[tuple[str | None, bool], dict[str, EventSeries]] = defaultdict(dict)
    for node_id, series in _latest(facts.events.by_kind["bad-cluster"]).items():
        other = series.last.other_cluster if isinstance(series.last.other_cluster, str) else None
        is_alone = node_id in facts.reach.knows_nobody
        groups[other, is_alone][node_id] = series
    for (other, is_alone), by_node in groups.items():
        events = _combined(by_node.values())
        episode = Episode(
            kind="other-cluster",
            severity="problem" if is_alone else "warning",
            nodes=sorted(by_node),
            others=[other or ""],
            since=events.first.time,
            words=partial(wording.rejected, events.first, events.times, other, is_alone),
        )
        yield from _if_current(episode, events.last, facts)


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
"""The rules that are polled every few seconds."""
