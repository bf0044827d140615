# SPDX-License-Identifier: GPL-2.0-or-later
"""Veto the all-clear if a plain count is too high: of restarts, silences, lost requests or slow answers.

The other rules explain, merge and downgrade what they find, and a fault can slip between them. For example, a node
that goes unheard for 7 s every minute is never away for long enough to count as gone. So this safety net runs last,
and nothing can overrule it. For each kind of *occurrence* and each node:

1. Set aside the occurrences that a warning or a problem already covers.
2. If the node has an incident about the same fault, add the rest to it as repeats.
3. Otherwise, if there are enough of them, add a new warning. Two of those silences are enough.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from operator import attrgetter
from statistics import median_low, mode
from typing import NamedTuple

from msgspec.structs import replace

import scapy_chitchat.diagnosis.doubts.veto_wording as wording
from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.cluster.results.reachability import Reach
from scapy_chitchat.cluster.traffic.requests import SLOW
from scapy_chitchat.diagnosis.episode import (
    MANY_REQUESTS,
    MIN_REPEATS,
    Episode,
    Period,
    Words,
    is_likely_to_recur,
    union,
)
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.incidents import Incident
from scapy_chitchat.diagnosis.outage.history import possibly_cut_off, shut_down_cleanly
from scapy_chitchat.diagnosis.problem import ProblemKind
from scapy_chitchat.util.units import SECOND

_SLOW_ROUNDS = 0.25
"""The median response time, in rounds, that is too slow even if all links are equally slow. A lower value would warn
about more clusters whose nodes are simply far apart."""
_SLOW_WINDOW = 30 * SECOND
"""The time over which that median is taken. It has to hold ten answers, but a longer one would hide short spells."""
_ABOUT_KEYS: tuple[ProblemKind, ...] = ("not-ready", "stuck", "behind")
"""These kinds say nothing about whether a node is running or reachable, so they don't cover any occurrence."""
_INTERRUPTIONS: tuple[ProblemKind, ...] = ("split", "unreachable", "paused", "lossy")
"""The kinds that one bad connection or host can produce, depending on how long it fails for."""


class Occurrence(NamedTuple):
    """One restart, silence, burst of losses or spell of slow answers, counted against a node."""

    node_id: str
    since: int
    until: int
    amount: int = 1
    """The length of a silence, the number of lost requests, or the median response time."""
    peers: Sequence[str] = ()
    """The nodes at the other end, which could just as well be at fault."""


class _Veto(NamedTuple):
    """The occurrences of one kind, and how to report them."""

    kind: ProblemKind
    occurrences: Iterable[Occurrence]
    words: Callable[[wording.Amounts, Episode], Words]
    warns_at: int
    """How many unreported occurrences it takes for a node to get a new warning."""


class _Coverage(NamedTuple):
    """A time during which an incident names some node."""

    since: int
    until: int
    incident_index: int


class _Loss(NamedTuple):
    """A lost request, as seen from one of its two nodes."""

    time: int
    peer: str


class _Answer(NamedTuple):
    """An answered request, as seen from one of its two nodes."""

    time: int
    response_time: int
    peer: str


def with_vetoes(
    incidents: Iterable[Incident], facts: ClusterFacts, slow: Iterable[Occurrence], period: Period
) -> list[Incident]:
    """Return the incidents, plus a warning for each count that is too high.

    ``slow`` is everything that ``slow_answers`` has yielded so far. The other counts come from the cluster's history.
    """
    result = list(incidents)
    for veto in (
        _Veto("restarted", _restarts(facts.reach), wording.restarts, warns_at=MIN_REPEATS),
        _Veto("unreachable", _silences(facts.reach), wording.silences, warns_at=2),
        _Veto("lossy", _loss_bursts(facts.reach), wording.loss_bursts, warns_at=2),
        _Veto("slow", slow, wording.slow_answers, warns_at=1),
    ):
        _apply(veto, result, facts, period)
    return result


def _apply(veto: _Veto, incidents: list[Incident], facts: ClusterFacts, period: Period) -> None:
    """Take the three steps in the module's docstring for one kind of occurrence, and update ``incidents``."""
    start, end = period
    reported = _Reported(incidents, slack=pause_threshold(facts.reach.interval))
    by_node = grouped(veto.occurrences, attrgetter("node_id"))

    too_many = {}
    for node_id, occurrences in sorted(by_node.items()):
        unreported = [occurrence for occurrence in occurrences if not reported.covers(occurrence)]
        if not any(occurrence.since <= end and start <= occurrence.until for occurrence in unreported):
            continue
        # A recurring fault stays one incident, even if the other rules only caught its longer occurrences.
        related = reported.indexes_about(node_id, occurrences)
        same_fault = [index for index in related if _is_same_fault(veto.kind, node_id, incidents[index].main)]
        if same_fault:
            index = same_fault[0]
            repeats = _warning(veto, {node_id: unreported}, facts)
            incidents[index] = _with_repeats(incidents[index], repeats, facts.now)
        elif len(unreported) >= veto.warns_at:
            too_many[node_id] = occurrences
    if too_many:
        incidents.append(_warning(veto, too_many, facts))


class _Reported:
    """When each node is covered by a warning or a problem, give or take ``slack`` nanoseconds."""

    def __init__(self, incidents: Sequence[Incident], slack: int) -> None:
        self._by_node: defaultdict[str, list[_Coverage]] = defaultdict(list)
        for index, incident in enumerate(incidents):
            if incident.severity == "note" or incident.main.kind in _ABOUT_KEYS:
                continue
            for episode in incident.episodes:
                for node_id in (*episode.nodes, *episode.others):
                    self._by_node[node_id].append(_Coverage(episode.since - slack, episode.end + slack, index))

    def covers(self, occurrence: Occurrence) -> bool:
        """Return whether an incident names the occurrence's node, or one of its peers, at that time."""
        return any(self.indexes_about(node_id, [occurrence]) for node_id in (occurrence.node_id, *occurrence.peers))

    def indexes_about(self, node_id: str, occurrences: Iterable[Occurrence]) -> list[int]:
        """Return the indexes of the incidents that name a node at the time of any of these occurrences."""
        indexes = []
        for occurrence in occurrences:
            for coverage in self._by_node[node_id]:
                if coverage.since <= occurrence.until and occurrence.since <= coverage.until:
                    indexes.append(coverage.incident_index)
        return indexes


def _is_same_fault(kind: ProblemKind, node_id: str, main: Episode) -> bool:
    """Return whether a node's occurrences of this kind can count as repeats of an incident's main episode."""
    if kind not in _INTERRUPTIONS or main.kind not in _INTERRUPTIONS:
        return False
    affected = main.subjects if main.kind == "split" else main.nodes  # A split's nodes include the healthy majority.
    return node_id in affected or node_id in main.others


def _with_repeats(incident: Incident, repeats: Incident, now: int) -> Incident:
    spans = union([*incident.spans, *repeats.spans])
    is_ongoing = incident.until is None or is_likely_to_recur(spans, now)
    _, last_end = spans[-1]
    episodes = [*incident.episodes, repeats.main]
    return incident._replace(episodes=episodes, spans=spans, until=None if is_ongoing else last_end)


def _warning(veto: _Veto, by_node: Mapping[str, list[Occurrence]], facts: ClusterFacts) -> Incident:
    """Return one warning for the occurrences of several nodes."""
    reach = facts.reach
    spans = union((occurrence.since, occurrence.until) for occurrence in chain.from_iterable(by_node.values()))
    since, first_end = spans[0]
    _, last_end = spans[-1]
    is_still_slow = veto.kind == "slow" and facts.now - last_end < reach.silence
    is_ongoing = is_still_slow or is_likely_to_recur(spans, facts.now)

    nodes = list(by_node)
    others: list[str] = []
    if veto.kind == "unreachable":
        unheard = [member for member in reach.past.members if member.node_id in by_node]
        capturing = possibly_cut_off(reach, unheard, since, first_end)
        if capturing:
            others = nodes
            nodes = capturing

    amounts = {node_id: [occurrence.amount for occurrence in by_node[node_id]] for node_id in by_node}
    episode = Episode(
        kind=veto.kind,
        severity="warning",
        nodes=nodes,
        others=others,
        since=since,
        until=None if is_ongoing else last_end,
        last_found=facts.now,
        spans=spans,
        may_be_older=since - reach.began <= reach.interval,
        words=partial(veto.words, amounts),
    )
    if not others:
        episode = replace(episode, parts=[_part(episode, node_id, by_node[node_id]) for node_id in nodes])
    return Incident(episode, [episode], spans, "warning", episode.until)


def _part(episode: Episode, node_id: str, occurrences: Iterable[Occurrence]) -> Episode:
    """Narrow a warning down to one of its nodes."""
    spans = union((occurrence.since, occurrence.until) for occurrence in occurrences)
    return replace(episode, nodes=[node_id], spans=spans)


# --- what is counted ---


def _restarts(reach: Reach) -> Iterator[Occurrence]:
    """Yield each generation that follows another with the same node_id, unless that one shut down cleanly."""
    latest: dict[str, Lifetime] = {}
    for member in sorted(reach.past.members, key=attrgetter("first", "generation_id")):
        previous = latest.get(member.node_id)
        if previous and not shut_down_cleanly(previous):
            yield Occurrence(member.node_id, member.first, member.first)
        latest[member.node_id] = member


def _silences(reach: Reach) -> Iterator[Occurrence]:
    """Yield each time that a node's heartbeat stopped increasing for over five rounds, and then resumed."""
    capturing = sorted({member.node_id for member in reach.past.members if member.is_captured})
    if not capturing:
        return  # The capture is only a sample of the traffic, so it can't prove a silence.
    for member in reach.past.members:
        peers = () if member.is_captured else capturing
        for since, until in member.silences:
            yield Occurrence(member.node_id, since, until, until - since, peers)


def _loss_bursts(reach: Reach) -> Iterator[Occurrence]:
    """Yield each time that ten requests to or from a node were lost within five rounds."""
    window = pause_threshold(reach.interval)
    for node_id, losses in _losses_by_node(reach).items():
        times = [loss.time for loss in losses]
        runs_of_ten = zip(times, times[MANY_REQUESTS - 1 :], strict=False)
        dense_runs = [(first, last) for first, last in runs_of_ten if last - first <= window]
        for since, until in union(dense_runs, gap=window):
            peers = [loss.peer for loss in losses if since <= loss.time <= until]
            yield Occurrence(node_id, since, until, len(peers), peers=[mode(peers)])


def _losses_by_node(reach: Reach) -> dict[str, list[_Loss]]:
    """Return the lost requests, each filed under whichever of its two nodes has lost more."""
    totals = Counter(*ends for _, *ends in reach.past.losses)
    by_node: defaultdict[str, list[_Loss]] = defaultdict(list)
    for time, *ends in sorted(reach.past.losses):
        peer, node_id = sorted(ends, key=lambda name: (totals[name], name))
        by_node[node_id].append(_Loss(time, peer))
    return by_node


def slow_answers(facts: ClusterFacts) -> Iterator[Occurrence]:
    """Yield each node whose recent answers, in either direction, took a median of over a quarter of a round."""
    reach = facts.reach
    limit = max(SLOW, _SLOW_ROUNDS * reach.interval)
    has_slow_link = any((link.response_time or 0) > limit for link in reach.links)
    if not reach.interval or not has_slow_link:
        return

    # Each answer involves two nodes. Start with the node that has the most answers, and don't blame its peers too.
    recent = _recent_answers(facts)
    blamed: set[str] = set()
    for direction, node_id in sorted(recent, key=lambda key: (-len(recent[key]), key)):
        answers = recent[direction, node_id]
        median = median_low(answer.response_time for answer in answers)
        late = [answer for answer in answers if answer.response_time > limit and answer.peer not in blamed]
        if median > limit and len(late) >= MANY_REQUESTS:
            blamed.add(node_id)
            times = [answer.time for answer in late]
            peers = sorted({answer.peer for answer in late})
            yield Occurrence(node_id, min(times), max(times), median, peers)


def _recent_answers(facts: ClusterFacts) -> dict[tuple[str, str], list[_Answer]]:
    """Return the recent answers, each filed under both ("from", sender) and ("to", receiver)."""
    earliest = facts.now - _SLOW_WINDOW
    answers: defaultdict[tuple[str, str], list[_Answer]] = defaultdict(list)
    for link in facts.reach.links:
        for outcome in link.outcomes:
            if outcome.time >= earliest and outcome.is_timed and outcome.response_time is not None:
                answers["from", link.destination].append(_Answer(outcome.time, outcome.response_time, link.source))
                answers["to", link.source].append(_Answer(outcome.time, outcome.response_time, link.destination))
    return answers
