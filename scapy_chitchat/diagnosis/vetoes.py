# SPDX-License-Identifier: GPL-2.0-or-later
"""Deny the all-clear by raw counts: of restarts, silences, lost requests and slow answers.

The other rules explain, merge and downgrade what they find. These counts come after all that, and nothing can lower
them. Each occurrence of a count that is too high ends up in a warning or a problem: one that exists, or a new one.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from statistics import median_low, mode
from typing import NamedTuple

import scapy_chitchat.diagnosis.veto_wording as wording
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.traffic.requests import SLOW
from scapy_chitchat.diagnosis.episode import MANY_REQUESTS, MIN_REPEATS, Episode, Words, is_likely_to_recur, union
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.history import possibly_cut_off, shut_down_cleanly
from scapy_chitchat.diagnosis.incidents import Incident
from scapy_chitchat.diagnosis.problem import ProblemKind

_SLOW_ROUNDS = 0.25
_SLOW_WINDOW = 30 * SECOND
"""The time over which the median of response times is taken."""
_ABOUT_KEYS: tuple[ProblemKind, ...] = ("not-ready", "stuck", "behind")
_INTERRUPTIONS: tuple[ProblemKind, ...] = ("split", "unreachable", "paused", "lossy")


class Occurrence(NamedTuple):
    """Something that is counted against a node."""

    node_id: str
    since: int
    until: int
    amount: int = 1
    """Its number of requests, or its nanoseconds."""
    peers: Sequence[str] = ()
    """The nodes at the other end, whose fault it may as well be."""


class _Count(NamedTuple):
    """The occurrences of one kind."""

    kind: ProblemKind
    occurrences: Iterable[Occurrence]
    words: Callable[..., Words]
    warns_at: int
    """The number of a node's unreported occurrences that makes a new warning."""


def with_vetoes(
    entries: Iterable[Incident], facts: ClusterFacts, slow: Iterable[Occurrence], period: tuple[float, float]
) -> list[Incident]:
    """Return the entries, and a warning for each count that is too high. ``slow``: from ``slow_answers`` so far."""
    result = list(entries)
    for count in (
        _Count("restarted", _restarts(facts.reach), wording.restarts, warns_at=MIN_REPEATS),
        _Count("unreachable", _silences(facts.reach), wording.silences, warns_at=2),
        _Count("lossy", _loss_bursts(facts.reach), wording.loss_bursts, warns_at=2),
        _Count("slow", slow, wording.slow_answers, warns_at=1),
    ):
        _add_unreported(result, count, facts, period)
    return result


def _add_unreported(entries: list[Incident], count: _Count, facts: ClusterFacts, period: tuple[float, float]) -> None:
    """Add the occurrences that no warning or problem covers: to the entry of the same fault, or else as a new one."""
    start, end = period
    warned = _Warned(entries, longest_pause(facts.reach.interval))
    by_node: defaultdict[str, list[Occurrence]] = defaultdict(list)
    for each in count.occurrences:
        by_node[each.node_id].append(each)
    too_many = {}
    for node_id, own in sorted(by_node.items()):
        unreported = [each for each in own if not warned.entries_about([node_id, *each.peers], each)]
        if not any(each.since <= end and start <= each.until for each in unreported):
            continue
        # a fault that repeats stays one entry, also if only its longer times have got a verdict
        about_node = (index for each in own for index in warned.entries_about([node_id], each))
        same_fault = next((index for index in about_node if _may_join(count.kind, node_id, entries[index].main)), None)
        if same_fault is not None:
            entries[same_fault] = _joined(entries[same_fault], _warning(count, {node_id: unreported}, facts), facts.now)
        elif len(unreported) >= count.warns_at:
            too_many[node_id] = own
    if too_many:
        entries.append(_warning(count, too_many, facts))


class _Warned:
    """The times at which warnings and problems name each node. They may be off by ``slack`` nanoseconds."""

    def __init__(self, entries: Sequence[Incident], slack: int) -> None:
        self._by_node: defaultdict[str, list[tuple[int, int, int]]] = defaultdict(list)
        for place, entry in enumerate(entries):
            if entry.severity != "note" and entry.main.kind not in _ABOUT_KEYS:
                for episode in entry.episodes:
                    for node_id in (*episode.nodes, *episode.others):
                        self._by_node[node_id].append((episode.since - slack, episode.end + slack, place))

    def entries_about(self, node_ids: Iterable[str], occurrence: Occurrence) -> list[int]:
        """Return the indexes of the entries that name one of some nodes at the time of an occurrence."""
        times = (each for node_id in node_ids for each in self._by_node[node_id])
        return [place for since, until, place in times if since <= occurrence.until and occurrence.since <= until]


def _may_join(kind: ProblemKind, node_id: str, main: Episode) -> bool:
    named = main.subjects if main.kind == "split" else main.nodes  # a split names the healthy majority, too
    return kind in _INTERRUPTIONS and main.kind in _INTERRUPTIONS and node_id in (*named, *main.others)


def _joined(entry: Incident, veto: Incident, now: int) -> Incident:
    times = union([*entry.times, *veto.times])
    until = None if entry.until is None or is_likely_to_recur(times, now) else times[-1][1]
    return entry._replace(episodes=[*entry.episodes, veto.main], times=times, until=until)


def _warning(count: _Count, by_node: Mapping[str, list[Occurrence]], facts: ClusterFacts) -> Incident:
    times = union((each.since, each.until) for own in by_node.values() for each in own)
    lasts = is_likely_to_recur(times, facts.now) or (
        count.kind == "slow" and facts.now - times[-1][1] < facts.reach.silence
    )
    amounts = {node_id: [each.amount for each in own] for node_id, own in by_node.items()}
    nodes, others = list(by_node), []
    if count.kind == "unreachable":
        unheard = [each for each in facts.reach.past.members if each.node_id in by_node]
        if capturing := possibly_cut_off(facts.reach, unheard, *times[0]):
            nodes, others = capturing, nodes
    episode = Episode(
        kind=count.kind,
        severity="warning",
        nodes=nodes,
        others=others,
        since=times[0][0],
        until=None if lasts else times[-1][1],
        seen=facts.now,
        spans=times,
        may_be_older=times[0][0] - facts.reach.began <= facts.reach.interval,
        words=partial(count.words, amounts),
    )
    return Incident(episode, [episode], times, "warning", episode.until)


def _restarts(reach: Reach) -> Iterator[Occurrence]:
    """Yield each generation that follows another one of its name, unless that one shut down in an orderly way."""
    previous: dict[str, Lifetime] = {}
    for member in sorted(reach.past.members, key=lambda each: (each.first, each.generation_id)):
        if member.node_id in previous and not shut_down_cleanly(previous[member.node_id]):
            yield Occurrence(member.node_id, member.first, member.first)
        previous[member.node_id] = member


def _silences(reach: Reach) -> Iterator[Occurrence]:
    """Yield each time in which a heartbeat rose in no digest for over five rounds, and then went on."""
    capturing = sorted({each.node_id for each in reach.past.members if each.is_captured})
    for member in reach.past.members if capturing else ():  # a sample of the traffic proves no silence
        for since, until in member.silences:
            yield Occurrence(member.node_id, since, until, until - since, () if member.is_captured else capturing)


def _loss_bursts(reach: Reach) -> Iterator[Occurrence]:
    """Yield each time in which ten requests from or to a node were lost within five rounds.

    A request counts only for the one of its two nodes that has lost more.
    """
    totals = Counter(node_id for _, *ends in reach.past.losses for node_id in ends)
    by_node: defaultdict[str, list[tuple[int, str]]] = defaultdict(list)
    for time, *ends in sorted(reach.past.losses):
        peer, node_id = sorted(ends, key=lambda name: (totals[name], name))
        by_node[node_id].append((time, peer))
    window = longest_pause(reach.interval)
    for node_id, losses in by_node.items():
        times = [time for time, _ in losses]
        tens = zip(times, times[MANY_REQUESTS - 1 :], strict=False)
        for since, until in union(((first, last) for first, last in tens if last - first <= window), window):
            peers = [peer for time, peer in losses if since <= time <= until]
            yield Occurrence(node_id, since, until, len(peers), [mode(peers)])


def slow_answers(facts: ClusterFacts) -> Iterator[Occurrence]:
    """Yield each node from or to which the answers of the last 30 s took a median of over a quarter round."""
    limit, links = max(SLOW, _SLOW_ROUNDS * facts.reach.interval), facts.reach.links
    if not facts.reach.interval or all((link.response_time or 0) <= limit for link in links):
        return
    answers: defaultdict[tuple[str, str], list[tuple[int, int, str]]] = defaultdict(list)
    for link in links:
        for each in link.outcomes:
            if each.time >= facts.now - _SLOW_WINDOW and each.is_timed and each.response_time is not None:
                answers["from", link.destination].append((each.time, each.response_time, link.source))
                answers["to", link.source].append((each.time, each.response_time, link.destination))
    named: set[str] = set()
    for (_, node_id), timed in sorted(answers.items(), key=lambda item: (-len(item[1]), item[0])):
        median = median_low(taken for _, taken, _ in timed)
        late = sorted((time, peer) for time, taken, peer in timed if taken > limit and peer not in named)
        if median > limit and len(late) >= MANY_REQUESTS:
            named.add(node_id)
            yield Occurrence(node_id, late[0][0], late[-1][0], median, sorted({peer for _, peer in late}))
