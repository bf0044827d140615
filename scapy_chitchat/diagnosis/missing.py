# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the nodes that others do not hear: dead, cut off, paused, on another side of a split, or alone.

All of this follows from heartbeats that do not rise (cluster/outages.py). A node that is gone is a warning or a
problem, unless the capture shows its successor or its own announcement: a scale-down looks exactly like a crash.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TypeVar

from msgspec import structs

from scapy_chitchat.cluster.lifetimes import Absence
from scapy_chitchat.cluster.liveness import SECOND
from scapy_chitchat.cluster.outages import Split
from scapy_chitchat.cluster.reachability import Loner
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.problem import (
    OFTEN,
    SEVERITIES,
    Problem,
    ProblemKind,
    duration,
    goes_on,
    listed,
    names,
    only,
    short,
    side,
)
from scapy_chitchat.net import shell
from scapy_chitchat.net.text import counted

Key = TypeVar("Key")

_TOGETHER_ROUNDS = 3
"""The number of rounds within which nodes stop together, and have one problem."""
_RANDOM = "[bcdfghjklmnpqrstvwxz2456789]"
_POD = re.compile(rf"(?P<deployment>.+)-(?P<replica_set>{_RANDOM}{{6,10}})-{_RANDOM}{{5}}")
"""The name of a pod of a Deployment: the name of the Deployment, the hash of the ReplicaSet, and five characters."""
_CUT_POD = re.compile(rf"(?=.{{63}}$)(?P<deployment>.+?)(-(?P<replica_set>{_RANDOM}{{,10}}))?{_RANDOM}{{5}}")
"""The same if the name is long: Kubernetes cuts it to 58 characters before it adds the five."""
_MEMBER = re.compile(r"(?P<set>.+)-(?P<number>\d+)")
"""The name of a pod of a StatefulSet. The pods with the highest numbers are removed first."""
_STARTS_BEFORE = 45 * SECOND
"""The longest time by which a successor starts before a pod ends: Kubernetes gives the pod 30 s to end."""
_UPDATE_BEFORE = 600 * SECOND
"""The same during an update of the Deployment, when the successor has to be ready first."""
_SIBLINGS = 10 * SECOND
"""The time within which the pods of one ReplicaSet start together. None of them is the successor of another."""
_SLOW_START, _SLOWER_START, _NOT_READY = 20 * SECOND, 30 * SECOND, 45 * SECOND
"""The times of NOT_READY that are worth a note, a warning and a problem. Quickwit is ready after 2 to 5 s."""
_STAYS_AWAY = 120 * SECOND
"""The time after which a node that was gone before the capture counts like one that went during it."""
_STARTS_AFTER = 600 * SECOND
"""The longest time from the end of a pod to its successor's start. Kubernetes waits five minutes for a lost machine."""


def splits(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each split, and for each time in which groups of nodes did not know each other."""
    for split in facts.reach.splits:
        yield _strangers(split, facts) if split.are_strangers else _split(split)


def _split(split: Split) -> Problem:
    """Return the problem of a cluster that is or was split into groups of nodes that do not hear each other."""
    between = f"between {listed(map(side, split.sides[::-1]))}"
    if split.lost_from is not None:
        between = f"from {side(split.sides[split.lost_from])} to {side(split.sides[1 - split.lost_from])}"
    text = f"The cluster is partitioned: messages {between} are lost."
    if split.until is not None:
        text = f"The cluster was partitioned for {duration(split.until - split.since)}: messages {between} were lost."
    return Problem(
        kind="split",
        severity="problem",
        nodes=sorted(name for side in split.sides for name in side),
        since=split.since,
        until=split.until,
        from_start=split.from_start,
        text=text,
        evidence=[f"frame {split.frame}: the heartbeats of each side rise, but not in the digests of the other"],
        next="timeline --kind split",
        sides=split.sides,
    )


def _strangers(split: Split, facts: ClusterFacts) -> Problem:
    """Return the problem of groups with the same cluster_id that do not know each other, or did not until they met."""
    groups = listed(map(side, split.sides))
    cluster_id = short(facts.reach.cluster_id)
    text = f"{groups} do not know each other, although all have the cluster_id {cluster_id}."
    if split.until is not None:
        why = f" when {names(split.joined_by)} joined" if split.joined_by else ""
        text = f"Clusters became one{why}: {groups} did not know each other before."
    return Problem(
        kind="apart",
        severity="warning",
        nodes=sorted(name for side in split.sides for name in side),
        since=split.since if split.until is None else split.until,
        until=split.until,
        from_start=split.until is None,
        text=text,
        evidence=[f"frame {split.frame}: no digest named nodes of both"],
        next="state" if split.until is None else f"timeline --kind alive{only(split.joined_by)}",
        sides=split.sides,
    )


def missing(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield the problems of nodes that others do not hear, or did not. Nodes that stopped together share one."""
    absences = list(facts.reach.missing)
    often = _often(absences, _TOGETHER_ROUNDS * facts.reach.interval)
    for node_id, spans in often.items():
        yield _missing_often(node_id, spans, facts)
    absences = [absence for absence in absences if absence.until is None or absence.node_id not in often]
    lasting = [absence for absence in absences if absence.until is None]
    explained = set()
    for reason in (_replaced, _told_to_end, _moved):
        for problem in reason([absence for absence in lasting if absence.node_id not in explained], facts):
            explained.update(problem.nodes)
            yield problem
    left = [absence for absence in absences if absence.until or absence.node_id not in explained]
    not_ready = {name: since for name, since in facts.reach.not_ready.items() if name not in facts.reach.failed}
    for (kind, *_), group in _together(
        left, facts, lambda absence: (_kind(absence), absence.until is None, absence.lived, bool(absence.fatal))
    ):
        problem = _missing(kind, group, facts)
        if any(absence.is_metastore for absence in group):
            outage = sorted(name for name, since in not_ready.items() if since >= problem.since)
            not_ready = {name: since for name, since in not_ready.items() if name not in outage}
            if outage:
                text = f"{problem.text} Without it, {counted(len(outage), 'node')} turned NOT_READY."
                evidence = [*problem.evidence, f"the key readiness of {names(outage)} is NOT_READY"]
                problem = structs.replace(problem, severity="problem", text=text, evidence=evidence)
        yield problem
    yield from _not_ready(not_ready, facts)


def _not_ready(since_by_node: dict[str, int], facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for the live nodes whose ingester has failed, and one for those that stay NOT_READY.

    For nodes that a probe found NOT_READY, 10 s are a warning. A note is a warning if no node is ready.
    """
    if failed := sorted(facts.reach.failed):
        yield Problem(
            kind="not-ready",
            severity="problem",
            nodes=failed,
            since=min(facts.reach.failed.values()),
            from_start=min(facts.reach.failed.values()) <= facts.reach.began,
            text=f"The ingester of {names(failed)} has failed: ingester.status is failed.",
            evidence=["the newest version of the key ingester.status is failed"],
            check="Check the log, and the disk of the write-ahead log.",
            next=f"timeline --key ingester.status --key readiness{only(failed)}",
        )
    probed = min(facts.reach.began, facts.now - _SLOW_START // 2) if facts.reach.is_probed else 0
    slower = max(facts.now - _SLOWER_START, probed)
    for severity, latest in zip(SEVERITIES, (facts.now - _NOT_READY, slower, facts.now - _SLOW_START), strict=True):
        if nodes := sorted(name for name, since in since_by_node.items() if since <= latest):
            severity = "warning" if severity == "note" and len(nodes) == len(facts.reach.started) else severity
            break
    if nodes:
        since = max(since_by_node[name] for name in nodes)
        gossips = "gossips, but has" if len(nodes) == 1 else "gossip, but have"
        yield Problem(
            kind="not-ready",
            severity=severity,
            nodes=nodes,
            since=since,
            from_start=since <= facts.reach.began,
            text=f"{names(nodes)} {gossips} been NOT_READY for {duration(facts.now - since)}.",
            evidence=["the newest version of the key readiness is NOT_READY"],
            next=f"timeline --key readiness{only(nodes)}",
        )


def _often(absences: Iterable[Absence], gap: int) -> dict[str, list[Absence]]:
    """Return the absences of each node that was missing several times, by node_id.

    Absences with at most ``gap`` nanoseconds between them count as one.
    """
    spans: defaultdict[str, list[Absence]] = defaultdict(list)
    for absence in sorted(absences, key=lambda absence: absence.since):
        if absence.until is None:
            continue
        known = spans[absence.node_id]
        if known and absence.since <= (known[-1].until or 0) + gap:
            stood_still = known[-1].stood_still and absence.stood_still
            known[-1] = known[-1]._replace(until=absence.until, stood_still=stood_still)
        else:
            known.append(absence)
    return {node_id: known for node_id, known in spans.items() if len(known) >= OFTEN}


def _missing_often(node_id: str, absences: Sequence[Absence], facts: ClusterFacts) -> Problem:
    """Return the problem of a node that was missing several times."""
    stood_still = all(absence.stood_still for absence in absences)
    did = "stalled" if stood_still else "was not heard by the others"
    longest = max((absence.until or 0) - absence.since for absence in absences)
    since, last = absences[0].since, absences[-1].until or 0
    return Problem(
        kind="paused" if stood_still else "unreachable",
        severity="warning",
        nodes=[node_id],
        since=since,
        until=None if goes_on(len(absences), since, last, facts.now) else last,
        text=f"{short(node_id)} {did} {len(absences):,} times, for up to {duration(longest)}.",
        evidence=[
            f"its heartbeat did not rise for {duration((absence.until or 0) - absence.since)}"
            for absence in absences[:3]
        ],
        next=_command(absences, facts),
    )


# --- nodes that are missing for a known reason ---


def _told_to_end(absences: Iterable[Absence], facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a note about the missing nodes that announced their end. That proves SIGTERM, and not why it was sent."""
    if leaving := sorted(absence for absence in absences if absence.was_told_to_end):
        yield _note(leaving, f"{_was(leaving)} told to end", "the key ingester.status announced it", facts)


def _replaced(absences: Iterable[Absence], facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a note for each Deployment whose missing pods were replaced by new pods.

    If several pods ended together and fewer new ones started, nobody knows which were replaced. Then there is no note.
    """
    free = sorted((started, name) for name, started in facts.reach.started.items() if started and _pod(name))
    replaced: defaultdict[object, list[tuple[Absence, str]]] = defaultdict(list)
    for deployment, group in _together(
        absences, facts, lambda absence: (pod := _pod(absence.node_id)) and pod["deployment"]
    ):
        taken: list[tuple[int, str]] = []
        for absence in group:
            taken += [pod for pod in free if pod not in taken and _succeeds(pod, absence)][:1]
        if len(taken) == len(group):
            replaced[deployment] += zip(group, (name for _, name in taken), strict=True)
            free = [pod for pod in free if pod not in taken]
    for found in replaced.values():
        did = f"{_was(found)} replaced by {names([name for _, name in found])}"
        why = "they are pods of one Deployment, and the new ones started when the others ended"
        yield _note([absence for absence, _ in found], did, why, facts)


def _pod(name: str) -> re.Match[str] | None:
    return _POD.fullmatch(name) or _CUT_POD.fullmatch(name)


def _succeeds(pod: tuple[int, str], gone: Absence) -> bool:
    """Return whether a new pod may have replaced a node that is gone. ``pod`` has the new one's start time and name."""
    (started, name), before = pod, _UPDATE_BEFORE
    new, old = _pod(name), _pod(gone.node_id)
    if new is None or old is None or new["deployment"] != old["deployment"]:
        return False
    earliest = gone.started
    if new["replica_set"] == old["replica_set"]:
        before, earliest = _STARTS_BEFORE, gone.started + _SIBLINGS
    return started > earliest and (not gone.lived or gone.since - before <= started <= gone.since + _STARTS_AFTER)


def _moved(absences: Iterable[Absence], facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for each other cluster to which missing nodes of this cluster have moved."""
    for cluster_id, nodes in facts.moved.get(facts.reach.cluster_id, {}).items():
        found = [absence for absence in absences if absence.node_id in nodes]
        if found:
            who = sorted(absence.node_id for absence in found)
            has = "has" if len(who) == 1 else "have"
            new, old = short(cluster_id), short(facts.reach.cluster_id)
            yield Problem(
                kind="other-cluster",
                severity="warning",
                nodes=who,
                since=min(absence.since for absence in found),
                text=f"{names(who)} {has} the cluster_id {new} now, no longer {old}: the other nodes refuse them.",
                evidence=[f"the heartbeats of {counted(len(who), 'node')} rise in cluster {new}"],
                next=f"timeline --kind joined,bad-cluster{only(who)}",
            )


def _command(absences: Sequence[Absence], facts: ClusterFacts) -> str:
    """Return the command that shows absences: the verdicts of others if there are any, or else the node's messages."""
    first, nodes = absences[0], only(sorted({absence.node_id for absence in absences}))
    verdicts = facts.events.by_kind["dead"].get(first.node_id)
    if first.lived and verdicts and verdicts.last.time >= first.since:
        return f"timeline --kind dead,silent{nodes}"
    return f"read --from {shell.quote(first.node_id)}" if first.until else f"state --wide{nodes}"


def _was(nodes: Sequence[object]) -> str:
    return "was" if len(nodes) == 1 else "were"


def _note(absences: Sequence[Absence], did: str, why: str, facts: ClusterFacts) -> Problem:
    """Return a note about nodes that are gone. Its text is their names and ``did``, and its evidence is ``why``."""
    nodes, since = [absence.node_id for absence in absences], min(absence.since for absence in absences)
    return Problem(
        kind="removed",
        severity="note",
        nodes=nodes,
        since=since,
        until=since,
        text=f"{names(nodes)} {did}.",
        evidence=[why],
        next=_command(absences, facts),
    )


# --- nodes that are missing for an unknown reason ---


def _together(
    absences: Iterable[Absence], facts: ClusterFacts, key: Callable[[Absence], Key]
) -> Iterator[tuple[Key, list[Absence]]]:
    """Group the absences that began at about the same time and for which ``key`` returns the same value.

    Yield pairs of this value and the absences of a group.
    """
    groups: dict[Key, list[Absence]] = {}
    for absence in sorted(absences, key=lambda absence: absence.since):
        group = groups.get(key(absence))
        if group and absence.since - group[0].since <= _TOGETHER_ROUNDS * facts.reach.interval:
            group.append(absence)
            continue
        if group:
            yield key(absence), group
        groups[key(absence)] = [absence]
    yield from groups.items()


def _kind(absence: Absence) -> ProblemKind:
    """Return the kind of problem that an absence proves. A node is dead only if the capture would show its messages."""
    if absence.until is not None:
        return "paused" if absence.stood_still else "unreachable"
    return "dead" if absence.is_captured else "unreachable"


def _missing(kind: ProblemKind, group: Sequence[Absence], facts: ClusterFacts) -> Problem:
    """Return the problem of nodes that stopped together. ``group`` has the absence of each node."""
    nodes = sorted({absence.node_id for absence in group})
    since, until = group[0].since, max(absence.until or 0 for absence in group) or None
    lived = group[0].lived
    evidence = [
        f"the heartbeat of {names(nodes)} did not rise in any digest, but that of "
        f"{counted(len(facts.reach.started), 'node')} did"
    ]
    fatal = sorted({absence.fatal for absence in group} - {""})
    pods = [(started, name) for name, started in facts.reach.started.items()]
    may_be_replaced = all(any(_succeeds(pod, absence) for pod in pods) for absence in group)
    is_certain = lived or (facts.now - since >= _STAYS_AWAY and not may_be_replaced)
    is_urgent = until is None and is_certain and (fatal or not _may_be_scaled_down(nodes, facts))
    about = nodes
    if kind == "unreachable" and not fatal and _may_be_cut_off_itself(nodes, facts):
        about = list(facts.reach.speaking)
    return Problem(
        kind=kind,
        severity="problem" if is_urgent else "warning",
        nodes=about,
        since=since,
        until=until,
        from_start=not lived,
        text=_describe_missing(kind, group, duration((until or facts.now) - since), facts),
        evidence=[*evidence, *fatal],
        check="Check the log for a panic: the process may still run, and needs a restart." if fatal else "",
        next=_command(group, facts),
    )


def _may_be_scaled_down(nodes: Sequence[str], facts: ClusterFacts) -> bool:
    """Return whether these nodes are pods of one StatefulSet whose live pods are numbered from 0, without a gap."""
    name, *others = {member["set"] if (member := _MEMBER.fullmatch(node)) else "" for node in nodes}
    live = {pod for pod in facts.reach.started if pod.rpartition("-")[0] == name}
    return bool(name and live) and not others and live == {f"{name}-{number}" for number in range(len(live))}


def _may_be_cut_off_itself(nodes: Sequence[str], facts: ClusterFacts) -> bool:
    """Return whether the capture has the digests of only one node, which misses at least half of the others."""
    speaking = facts.reach.speaking
    return len(speaking) == 1 and len(nodes) >= len(facts.reach.started.keys() - {*speaking, *nodes})


def _describe_missing(kind: ProblemKind, group: Sequence[Absence], length: str, facts: ClusterFacts) -> str:
    """Return the sentence about nodes that others do not hear, or did not for the time ``length``."""
    who = names(sorted({f"{each.node_id} ({each.address})" if each.address else each.node_id for each in group}))
    nodes, first = sorted({absence.node_id for absence in group}), group[0]
    has, lasts = "has" if len(nodes) == 1 else "have", first.until is None
    if first.fatal:
        return f"{who} {has} been silent for {length}, since a message that makes nodes panic ({first.fatal})."
    if kind == "paused":
        return f"{who} stalled for {length}, and went on without a restart."
    if kind == "unreachable" and _may_be_cut_off_itself(nodes, facts):
        heard = "has not heard" if lasts else "did not hear"
        return f"{short(facts.reach.speaking[0])} {heard} {who} for {length}: one side stopped, or was cut off."
    if lasts:
        return (
            f"{who} {has} been gone for {'' if first.lived else 'at least '}{length}: crashed, cut off or scaled down."
        )
    return f"{who} {_was(nodes)} not heard for {length}: stalled, or cut off."


def loners(facts: ClusterFacts) -> Iterator[Problem]:
    """Yield a problem for the nodes that know no other node. Nodes with the same seeds share one problem."""
    by_seeds: defaultdict[tuple[str, ...], list[Loner]] = defaultdict(list)
    for loner in facts.reach.loners:
        if facts.reach.ended - loner.since >= facts.reach.silence:
            by_seeds[tuple(sorted(loner.seeds))].append(loner)
    for seeds, found in by_seeds.items():
        nodes = [loner.node_id for loner in found]
        asked = sum(sum(loner.seeds.values()) for loner in found[: 1 if found[0].knows_others else None])
        who, one = names(sorted(nodes)), len(nodes) == 1
        alone = "know only each other" if found[0].knows_others else "is alone" if one else "are alone"
        text = f"{who} {alone}: {names(seeds)} never answer{'s' if len(seeds) == 1 else ''}."
        if not seeds:
            seed = "its seed leads" if one else "their seeds lead"
            text = f"{who} talk{'s' if one else ''} only to {'itself' if one else 'themselves'}: {seed} back."
        yield Problem(
            kind="alone",
            severity="warning",
            nodes=sorted(nodes),
            since=min(loner.since for loner in found),
            text=text,
            evidence=[f"{counted(asked, 'message')} without an answer"] if seeds else ["all that it sends comes back"],
            next=f"read --from {shell.quote(nodes[0])}",
        )
