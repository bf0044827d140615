# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the nodes that are or were gone: dead, cut off, stalled, restarting or replaced.

A node is *gone* while its heartbeat does not rise in any digest (cluster/lifetimes.py). That is a warning or a problem,
unless the node has announced its end, or a successor follows soon: a scale-down looks exactly like a crash.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

import scapy_chitchat.diagnosis.kubernetes as kubernetes
import scapy_chitchat.diagnosis.wording as wording
from scapy_chitchat.cluster.lifetimes import Absence
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.reachability import CRASH_LOOP
from scapy_chitchat.diagnosis.episode import AGAIN_WITHIN, LONG, OFTEN, Episode, Words, goes_on
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.problem import ProblemKind, Severity

_TOGETHER_ROUNDS = 3
"""The number of rounds within which nodes stop together, and have one episode."""
_STAYS_AWAY = 120 * SECOND
"""The time after which a node that was gone before the capture counts like one that went during it."""
_PLAIN_RESTART = 10 * SECOND
"""The downtime that any restart may take. It counts only once when the downtimes of a node are added up."""


def _episode(
    kind: ProblemKind, severity: Severity, absences: Sequence[Absence], words: Callable[[Episode], Words]
) -> Episode:
    """Return the episode from the start of the first of several absences to the end of the last."""
    return Episode(
        kind=kind,
        severity=severity,
        nodes=list(dict.fromkeys(absence.node_id for absence in absences)),
        since=min(absence.since for absence in absences),
        until=max(absence.until or 0 for absence in absences) or None,
        loses_metastore=any(absence.is_metastore for absence in absences),
        words=words,
    )


def _repeated(kind: ProblemKind, absences: Sequence[Absence], words: Callable[[Episode], Words], now: int) -> Episode:
    """Return the warning about a node that was gone several times. It lasts while that is likely to happen again."""
    episode = _episode(kind, "warning", absences, words)
    until = None if goes_on(len(absences), episode.since, episode.end, now) else episode.until
    return replace(episode, until=until, spans=[(each.since, each.until or now) for each in absences])


def _together(absences: Iterable[Absence], within: int, key: Callable[[Absence], object]) -> Iterator[list[Absence]]:
    """Yield groups of absences that began ``within`` so many nanoseconds, and for which ``key`` returns the same."""
    groups: dict[object, list[Absence]] = {}
    for absence in sorted(absences, key=lambda absence: absence.since):
        group = groups.get(key(absence))
        if group and absence.since - group[0].since <= within:
            group.append(absence)
            continue
        if group:
            yield group
        groups[key(absence)] = [absence]
    yield from groups.values()


def _command(absences: Sequence[Absence], facts: ClusterFacts) -> str:
    verdicts = facts.events.by_kind["dead"].get(absences[0].node_id)
    return wording.command_for(absences, was_judged=verdicts is not None and verdicts.last.time >= absences[0].since)


# --- nodes that restarted ---


def restarts(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield a warning for nodes that restarted often, late or with a wrong generation_id, and notes for the others."""
    looping = {episode.nodes[0]: episode for episode in _crash_loops(facts)}
    yield from looping.values()
    by_node: defaultdict[str, list[Absence]] = defaultdict(list)
    for absence in facts.reach.missing:
        if absence.ending == "restarted" and not facts.has_come_back(absence.node_id):
            loop = looping.get(absence.node_id)
            if loop is None or (absence.until or 0) < loop.since - _PLAIN_RESTART:
                by_node[absence.node_id].append(absence)
    late: list[Absence] = []
    calm: list[Absence] = []
    for absences in by_node.values():
        if len(absences) >= OFTEN or any(absence.generation_step <= 0 for absence in absences):
            yield _repeated("restarted", absences, partial(wording.restarted_badly, absences), facts.now)
            continue
        slow = [each for each in absences if not each.was_told_to_end and each.length(facts.now) > _PLAIN_RESTART]
        plain = min(_PLAIN_RESTART, facts.reach.silence)
        if plain + sum(each.length(facts.now) - plain for each in slow) < LONG:
            slow = []
        late += slow
        calm += (each for each in absences if each not in slow)
    for group in _together(late, _TOGETHER_ROUNDS * facts.reach.interval, lambda absence: absence.lived):
        episode = _episode("restarted", "warning", group, partial(wording.restarted_late, group))
        yield replace(episode, from_start=not group[0].lived)
    for group in _together(calm, AGAIN_WITHIN, lambda _: None):
        yield _episode("restarted", "note", group, partial(wording.restarted, group))


def _crash_loops(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each node with four earlier generations in the digests, unless they are far apart or old."""
    for node_id, (_, *starts) in facts.reach.generations.items():  # the first one may have run for weeks
        recent = starts[-CRASH_LOOP:]
        if all(recent) and not goes_on(len(recent), recent[0], recent[-1], facts.now):
            continue
        for start in reversed(starts[:-CRASH_LOOP]):  # back to the last long pause
            if all(recent) and not goes_on(len(recent), start, start, recent[0]):
                break
            recent.insert(0, start)
        yield Episode(
            kind="restarted",
            severity="problem" if all(recent) else "warning",
            nodes=[node_id],
            since=max(recent[0], facts.reach.began),
            from_start=recent[0] < facts.reach.began,
            words=partial(wording.crash_loop, recent, len(starts)),
        )


# --- nodes that came back ---


def returns(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield the episodes of nodes that were gone and went on without a restart, unless a partition explains that."""
    within = _TOGETHER_ROUNDS * facts.reach.interval
    absences = [
        absence
        for absence in facts.reach.missing
        if absence.until and absence.ending == "came-back" and not _is_within_a_split(absence, facts)
    ]
    absences = [absence for absence in absences if not _is_echo(absence, absences, facts)]
    often = _often(absences, within)
    for spans in often.values():
        kind: ProblemKind = "paused" if all(absence.stood_still for absence in spans) else "unreachable"
        yield _repeated(kind, spans, partial(wording.gone_often, spans, _command(spans, facts)), facts.now)
    left = (absence for absence in absences if absence.node_id not in often)
    for group in _together(left, within, lambda absence: (absence.stood_still, absence.lived)):
        yield _unexplained("paused" if group[0].stood_still else "unreachable", "warning", group, facts)


def _is_within_a_split(absence: Absence, facts: ClusterFacts) -> bool:
    """Return whether a node was not heard only while it was partitioned. Without ARP replies it cannot even send."""
    slack = facts.reach.silence
    return not absence.stood_still and any(
        split.since - slack <= absence.since
        and (absence.until or 0) <= (split.until or facts.now) + slack
        and any(absence.node_id in side for side in split.sides)
        for split in facts.reach.splits
        if not split.are_strangers
    )


def _is_echo(absence: Absence, all_absences: Sequence[Absence], facts: ClusterFacts) -> bool:
    """Return whether the only captured node sent nothing merely because it was cut off, as the others' absences say."""
    return (
        facts.reach.captured == [absence.node_id]
        and not absence.stood_still
        and any(other.since < absence.since < (other.until or 0) for other in all_absences)
    )


def _often(absences: Iterable[Absence], gap: int) -> dict[str, list[Absence]]:
    """Return the ended absences of each node that was gone several times, by node_id.

    Absences with at most ``gap`` nanoseconds between them count as one.
    """
    spans: defaultdict[str, list[Absence]] = defaultdict(list)
    for absence in sorted(absences, key=lambda absence: absence.since):
        known = spans[absence.node_id]
        if known and absence.since <= (known[-1].until or 0) + gap:
            stood_still = known[-1].stood_still and absence.stood_still
            known[-1] = known[-1]._replace(until=absence.until, stood_still=stood_still)
        else:
            known.append(absence)
    return {node_id: known for node_id, known in spans.items() if len(known) >= OFTEN}


# --- nodes that have not come back ---


def departures(facts: ClusterFacts) -> Iterator[Episode]:
    """Yield the episodes of nodes that are gone, or were until their peers forgot them."""
    left = [absence for absence in facts.reach.missing if absence.until is None or absence.ending == "forgotten"]
    for reason in (_replaced, _told_to_end, _moved):
        for episode in list(reason(left, facts)):
            left = [absence for absence in left if absence.node_id not in episode.nodes]
            yield episode
    within = _TOGETHER_ROUNDS * facts.reach.interval
    for group in _together(left, within, lambda each: (each.is_captured, each.ending, each.lived, bool(each.fatal))):
        # a node is dead only if the capture would show its messages
        yield _unexplained("dead" if group[0].is_captured else "unreachable", _severity(group, facts), group, facts)


def _replaced(absences: Sequence[Absence], facts: ClusterFacts) -> Iterator[Episode]:
    """Yield the episodes of pods that new pods of their Deployment replaced. A long downtime is a warning.

    If several pods ended together and fewer new ones started, nobody knows which were replaced.
    """
    pods = [absence for absence in absences if kubernetes.deployment_of(absence.node_id)]
    free = kubernetes.pods_in(facts.reach.starts) if pods else []
    successors: dict[str, str] = {}
    downtimes = []

    def deployment(absence: Absence) -> str | None:
        return kubernetes.deployment_of(absence.node_id)

    for group in _together(pods, _TOGETHER_ROUNDS * facts.reach.interval, deployment):
        taken: list[kubernetes.Pod] = []
        for absence in group:
            taken += [pod for pod in free if pod not in taken and kubernetes.succeeds(pod, absence)][:1]
        if len(taken) == len(group):
            free = [pod for pod in free if pod not in taken]
            for absence, pod in zip(group, taken, strict=True):
                successors[absence.node_id] = pod.name
                downtime = max(0, pod.started - absence.since)
                downtimes.append(
                    absence._replace(until=absence.since + downtime, unwatched=min(downtime, absence.unwatched))
                )

    def is_late(absence: Absence) -> bool:
        return absence.length(facts.now) >= LONG and not absence.was_told_to_end

    for group in _together(downtimes, AGAIN_WITHIN, lambda absence: (deployment(absence), is_late(absence))):
        words = partial(wording.replaced, group, [successors[each.node_id] for each in group], _command(group, facts))
        yield _episode("removed", "warning" if is_late(group[0]) else "note", group, words)


def _told_to_end(absences: Sequence[Absence], facts: ClusterFacts) -> Iterator[Episode]:
    """Yield notes about the nodes that announced their end. That proves SIGTERM, and not why it was sent."""
    leaving = (absence._replace(until=absence.since) for absence in absences if absence.was_told_to_end)
    for group in _together(leaving, AGAIN_WITHIN, lambda _: None):
        yield _episode("removed", "note", group, partial(wording.told_to_end, _command(group, facts)))


def _moved(absences: Sequence[Absence], facts: ClusterFacts) -> Iterator[Episode]:
    """Yield an episode for each other cluster to which nodes of this cluster have moved."""
    for cluster_id, nodes in facts.moved.get(facts.reach.cluster_id, {}).items():
        if found := sorted((each for each in absences if each.node_id in nodes), key=lambda each: each.node_id):
            yield _episode(
                "other-cluster", "warning", found, partial(wording.moved, facts.reach.cluster_id, cluster_id)
            )


def _severity(group: Sequence[Absence], facts: ClusterFacts) -> Severity:
    """Return how bad it is that some nodes stopped together for an unknown reason, and have not come back."""
    first = group[0]
    if first.until is not None:
        return "warning" if first.lived or first.length(facts.now) >= LONG else "note"
    if not first.lived:
        pods = kubernetes.pods_in(facts.reach.starts)
        may_be_replaced = all(any(kubernetes.succeeds(pod, absence) for pod in pods) for absence in group)
        if may_be_replaced or first.length(facts.now) < _STAYS_AWAY:
            return "warning"
    nodes = [absence.node_id for absence in group]
    return "warning" if kubernetes.may_be_scaled_down(nodes, facts.reach.started) and not first.fatal else "problem"


def _unexplained(kind: ProblemKind, severity: Severity, group: Sequence[Absence], facts: ClusterFacts) -> Episode:
    """Return the episode of nodes that stopped together for an unknown reason. ``group`` has the absence of each."""
    nodes = sorted({absence.node_id for absence in group})
    witness = _only_witness(nodes, facts) if kind == "unreachable" and not group[0].fatal else None
    words = partial(wording.gone, group, witness, len(facts.reach.started), _command(group, facts))
    episode = _episode(kind, severity, group, words)
    return replace(episode, nodes=[witness] if witness else nodes, from_start=not group[0].lived)


def _only_witness(nodes: Sequence[str], facts: ClusterFacts) -> str | None:
    """Return the only captured node, if it misses at least half of the others and so may be cut off itself, or None."""
    witnesses = facts.reach.speaking if len(facts.reach.speaking) == 1 else facts.reach.captured
    if len(witnesses) != 1 or witnesses[0] in nodes:
        return None
    return witnesses[0] if len(nodes) >= len(facts.reach.started.keys() - {*witnesses, *nodes}) else None
