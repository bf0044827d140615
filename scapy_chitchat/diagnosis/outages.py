# SPDX-License-Identifier: GPL-2.0-or-later
"""Judge the outages of nodes (history.py).

Each outage belongs to the first rule that fits it. No rule asks what an operator meant: gossip does not show that.

1. The node started with another cluster_id: a warning.
2. The same generation was heard again: a warning, of the kind ``paused`` if its heartbeat proves a stall.
3. A name restarted, or a role was renewed, three times without an announcement, or several times with a long outage in
   all: one warning for the names, and one for the roles. Four restarts are a problem while the series lasts.
4. The outage was long, the generation_id did not rise, or the role of the old node is unknown: a warning.
5. Any other restart or renewal: a note.
6. The node announced its shutdown: a note, unless it leaves a service without a node or a hole in a StatefulSet for
   long, or does not end. An announcement right after the start does not count in rule 3.
7. The node has not come back: a problem. It is a warning if its role has new nodes, if it ended before the capture and
   its role has enough younger nodes, or if its Deployment or StatefulSet still has pods and no hole.

If the capturing node receives nothing at all, rules 3 to 7 can't say what became of the others, so it gets one entry.

Outages that begin within five rounds are one entry. If the capturing nodes miss half of the cluster or more, the entry
is about them, because they may be cut off themselves. Leaving the digests ends an outage only for the metrics.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import TypeVar

from msgspec.structs import replace

import scapy_chitchat.diagnosis.outage_wording as wording
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.diagnosis.episode import (
    DETECTION_LAG,
    MAX_REPEAT_GAP,
    MIN_REPEATS,
    Episode,
    Words,
    is_likely_to_recur,
    union,
)
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.history import Outage, OutageEnd, OutageHistory, possibly_cut_off, shut_down_cleanly
from scapy_chitchat.diagnosis.problem import ProblemKind, Severity
from scapy_chitchat.diagnosis.readiness import with_startup
from scapy_chitchat.diagnosis.roles import UNKNOWN

_LONG_OUTAGE = 30 * SECOND
"""The time without a node from which a restart, a renewal or a shutdown is no longer routine."""
_LONGEST_DRAIN = 300 * SECOND
"""The time after which Quickwit gives up draining an indexer."""

Wording = Callable[[OutageHistory, Sequence[Outage], Episode], Words]
_Key = TypeVar("_Key", bound=Hashable)


class OutageRules:
    """Applies the rules to the outages of one cluster."""

    def __init__(
        self, facts: ClusterFacts, elsewhere: Mapping[str, Mapping[str, int]], period: tuple[float, float]
    ) -> None:
        """``elsewhere``: by node_id and cluster_id, the latest start of a node. ``period``: the part that is wanted."""
        self._facts = facts
        self._reach = facts.reach
        self._period = period
        self._history = OutageHistory(facts.reach, facts.now)
        self._roles = self._history.roles
        self._by_name = _grouped(self._history.outages, self._name_of)
        self._unjudged = dict.fromkeys(self._history.outages)
        self.moves: set[frozenset[str]] = set()
        """The pairs of cluster_ids between which nodes have moved."""
        self.episodes = [
            *self._moved(elsewhere),
            *self._came_back(),
            *self._cut_off(),
            *self._repeated("restarted", "restarted", self._name_of, wording.restarted_often),
            *self._repeated("replaced", "removed", self._role_of, wording.replaced_often),
            *self._slow(),
            *self._calm(),
            *self._announced(),
            *self._draining(),
            *self._gone(),
        ]

    def _moved(self, elsewhere: Mapping[str, Mapping[str, int]]) -> Iterator[Episode]:
        """Rule 1: a node started in another cluster meanwhile."""
        own = self._reach.cluster_id
        by_cluster: defaultdict[str, list[Outage]] = defaultdict(list)
        for outage in self._left("gone", "restarted", "replaced"):
            for other, started in elsewhere.get(outage.member.node_id, {}).items():
                if other != own and (outage.from_start or outage.since <= started <= outage.end):
                    by_cluster[other].append(outage)
        for other, group in by_cluster.items():
            self.moves.add(frozenset((own, other)))
            episode = self._judge("other-cluster", "warning", group, partial(wording.moved, own, other))
            yield replace(episode, others=[other])

    def _came_back(self) -> Iterator[Episode]:
        """Rule 2: the same generation was heard again."""
        for group in self._together(self._left("stalled")):
            yield self._judge("paused", "warning", group, wording.stalled)
        for group in self._together(self._left("heard-again")):
            yield self._judge_silence("warning", group)

    def _cut_off(self) -> Iterator[Episode]:
        """Report a capturing node that hasn't heard from any other node during the whole capture."""
        heard = {member.node_id for member in self._reach.past.members if member.lived}
        unheard = [outage for outage in self._left("gone") if not outage.member.lived and not outage.member.announced]
        if len(heard) != 1 or not unheard:
            return
        now = self._facts.now
        capturing = possibly_cut_off(self._reach, [outage.member for outage in unheard], unheard[0].since, now)
        if not capturing:
            return
        # If the node has only just started, turnover.py has taken it for the successor of a peer.
        for outage in self._left("replaced"):
            if outage.start and outage.start.lived:
                del self._unjudged[outage]
                unheard.append(unheard[0]._replace(member=outage.member))
        # In a cluster of one, the node also hears nobody if it has simply replaced its predecessor.
        may_be_successor = len(unheard) == 1 and self._history.turnover.younger_nodes([unheard[0].member]).successors
        severity: Severity = "warning" if may_be_successor or self._is_spare(unheard) else "problem"
        episode = self._judge("unreachable", severity, unheard, partial(wording.gone, "state --wide"))
        words = partial(
            wording.not_heard_or_replaced if may_be_successor else wording.not_heard, "state --wide", unheard
        )
        yield replace(episode, nodes=capturing, others=episode.nodes, words=words)

    def _repeated(
        self, outcome: OutageEnd, kind: ProblemKind, key: Callable[[Outage], Hashable], words: Wording
    ) -> Iterator[Episode]:
        """Rule 3: a name restarted, or a role was renewed, again and again. ``key`` returns that name or role."""
        now = self._facts.now
        gone = _grouped(self._left("gone"), key)
        found: list[Outage] = []
        lasts = is_urgent = False
        for subject, series in _grouped(self._left(outcome), key).items():
            turns = _turns(series)
            unannounced = sum(any(not shut_down_cleanly(each.member) for each in turn) for turn in turns)
            if unannounced < MIN_REPEATS and (len(turns) == 1 or self._downtime(turns) < _LONG_OUTAGE):
                continue
            is_loop = unannounced > MIN_REPEATS
            down = [each for each in gone[subject] if is_loop and now - each.member.started <= MAX_REPEAT_GAP]
            is_going_on = bool(down) or is_likely_to_recur([(turn[0].since, turn[-1].end) for turn in turns], now)
            if self._in_period(series) or (is_going_on and series[-1].since <= self._period[1]):
                found += series + down
                lasts |= is_going_on
                is_urgent |= is_loop and is_going_on and outcome == "restarted"
                is_urgent |= bool(down) and not self._is_spare(down)
        if found:
            episode = self._judge_series(kind, "problem" if is_urgent else "warning", found, words)
            yield replace(episode, until=None if lasts else episode.until)

    def _slow(self) -> Iterator[Episode]:
        """Rule 4: a restart or a renewal took long, or it is not certain that the cluster has its node back."""
        restarts = self._in_period(self._left("restarted"))
        for group in self._together(each for each in restarts if self._harm(each) >= _LONG_OUTAGE or each.has_bad_id):
            yield self._judge("restarted", "warning", group, wording.restarted)
        found: list[Outage] = []
        for role, series in _grouped(self._in_period(self._left("replaced")), self._role_of).items():
            is_uncertain = role == UNKNOWN and not all(each.member.announced for each in series)
            if is_uncertain or max(map(self._harm, series)) >= _LONG_OUTAGE:
                found += series
        if found:
            yield self._judge_series("removed", "warning", found, wording.replaced)

    def _calm(self) -> Iterator[Episode]:
        """Rule 5: all other restarts and renewals."""
        if restarts := [each for each in self._in_period(self._left("restarted")) if each.end > self._reach.began]:
            yield self._judge_series("restarted", "note", restarts, wording.restarted)
        if ends := self._in_period(self._left("replaced")):
            yield self._judge_series("removed", "note", ends, wording.replaced)

    def _announced(self) -> Iterator[Episode]:
        """Rule 6: a node announced its shutdown, and left neither a role without a node nor a hole."""
        now, shutdowns = self._facts.now, []
        for outage in (each for each in self._left("gone") if each.member.announced):
            vacant, _ = self._roles.vacancy(outage.member, now - 1, now)
            if outage.length < _LONG_OUTAGE or not (vacant or self._roles.leaves_hole(outage.member, now)):
                del self._unjudged[outage]
                shutdowns.append(outage._replace(outcome="shut-down", end=outage.since))
        if shutdowns := self._in_period(shutdowns):
            yield self._judge_series("removed", "note", shutdowns, wording.shut_down)

    def _draining(self) -> Iterator[Episode]:
        """Rule 6, continued: a node ran on after the announcement, too long or as the last one of a role."""
        for member in (each for each in self._reach.past.members if each.announced and each.lived):
            since, end = member.announced, member.last if member.is_gone else self._facts.now
            drain = Outage(member, "shut-down" if member.is_gone else "gone", since, end, end - since)
            drain = drain._replace(from_start=since <= self._reach.began)
            vacant, _ = self._roles.vacancy(*drain.span)
            if vacant >= _LONG_OUTAGE or drain.length > _LONGEST_DRAIN:
                severity: Severity = "problem" if vacant >= _LONG_OUTAGE else "warning"
                yield self._judge("removed", severity, [drain], wording.draining)

    def _gone(self) -> Iterator[Episode]:
        """Rule 7: a node has not come back."""
        now = self._facts.now
        yield from self._gone_before_capture()
        for series in _grouped(self._left("gone"), self._role_of).values():
            if any(each.start for each in series):  # fewer started than ended, and any of these may be missing
                vacant, _ = self._roles.vacancy(series[0].member, now - 1, now)
                yield self._judge_silence("problem" if vacant else "warning", series)
        for group in self._together(self._left("gone")):
            if not self._is_spare(group):
                yield self._judge_silence("problem", group)
        for series in _grouped(self._left("gone"), self._role_of).values():
            yield self._judge_silence("warning", series)

    def _gone_before_capture(self) -> Iterator[Episode]:
        """Rule 7, continued: nodes ended before the capture, and their role has younger nodes."""
        maybe_replaced: list[Outage] = []
        for series in _grouped(self._left("gone"), self._role_of).values():
            younger = self._history.turnover.younger_nodes([outage.member for outage in series])
            group = [outage for outage in series if outage.member in younger.ended]
            if younger.are_enough:
                maybe_replaced += group
            else:
                severity: Severity = "warning" if younger.fit_several_rollouts or self._is_spare(group) else "problem"
                yield self._judge("unreachable", severity, group, partial(wording.too_few_younger, younger.successors))
        if maybe_replaced:
            maybe_replaced.sort(key=attrgetter("since"))
            yield self._judge("unreachable", "warning", maybe_replaced, wording.gone_or_replaced)

    def with_history(self, episode: Episode) -> Episode:
        """Return an episode from another rule, with what the history of the nodes adds to it.

        If one of its nodes stopped as the episode ended, the episode gets that time as its end.
        """
        if episode.is_starting:
            episode = with_startup(episode, self._history, self._reach)
        if episode.until is not None and (episode.ending == "recovered" or episode.links):
            earliest = max(episode.since, episode.until - self._reach.silence - DETECTION_LAG)
            for outage in (each for node_id in episode.nodes for each in self._by_name[node_id]):
                if outage.outcome in ("gone", "restarted", "replaced") and earliest < outage.since <= episode.until:
                    is_restart = outage.outcome == "restarted"
                    return replace(episode, until=outage.since, ending="restarted" if is_restart else "gone")
        return episode

    # --- the terms of the rules ---

    def _harm(self, outage: Outage) -> int:
        """Return the nanoseconds of an outage that count. If it was announced, only a hole or a vacant role does."""
        member = outage.member
        is_long = outage.length >= _LONG_OUTAGE
        if not member.announced or (is_long and self._roles.leaves_hole(member, outage.since + _LONG_OUTAGE)):
            return outage.length
        vacant, _ = self._roles.vacancy(*outage.span)
        return min(vacant, outage.length)

    def _downtime(self, turns: Iterable[Sequence[Outage]]) -> int:
        return sum(max(map(self._harm, turn)) for turn in turns)

    def _is_spare(self, group: Sequence[Outage]) -> bool:
        """Return whether nodes that are gone were pods of one workload, which still has pods and no hole."""
        members, now = [each.member for each in group], self._facts.now
        return (
            len({self._roles.pod(each).workload for each in members}) == 1
            and self._roles.highest_pod(members[0], now) is not None
            and not any(each.fatal or self._roles.leaves_hole(each, now) for each in members)
        )

    def _name_of(self, outage: Outage) -> str:
        return outage.member.node_id

    def _role_of(self, outage: Outage) -> frozenset[str]:
        return self._roles.of(outage.member)

    def _left(self, *outcomes: OutageEnd) -> list[Outage]:
        """Return the outages with these outcomes that no rule has judged yet, in the order of time."""
        return [each for each in self._unjudged if each.outcome in outcomes]

    def _in_period(self, outages: Iterable[Outage]) -> list[Outage]:
        start, end = self._period
        return [each for each in outages if each.since <= end and start <= max(each.end, self._reach.began)]

    def _together(self, outages: Iterable[Outage]) -> Iterator[list[Outage]]:
        """Yield the groups of similar outages that began within five rounds."""
        for similar in _grouped(outages, attrgetter("from_start", "has_bad_id", "member.fatal")).values():
            group: list[Outage] = []
            for outage in similar:
                if group and outage.since - group[0].since > longest_pause(self._reach.interval):
                    yield group
                    group = []
                group.append(outage)
            yield group

    # --- from outages to an episode ---

    def _judge(self, kind: ProblemKind, severity: Severity, outages: list[Outage], words: Wording) -> Episode:
        """Return the episode from the first of some outages to the last, and hide them from later rules."""
        for outage in outages:
            self._unjudged.pop(outage, None)
        gone = [each.member for each in outages if each.outcome == "gone"]
        return Episode(
            kind=kind,
            severity=severity,
            nodes=sorted({each.member.node_id for each in outages}),
            since=max(self._reach.began, outages[0].since),
            until=None if gone else max(self._reach.began, *(each.end for each in outages)),
            seen=self._facts.now,
            from_start=outages[0].from_start,
            loses_metastore=severity != "note" and any(self._roles.is_last_metastore(*each.span) for each in outages),
            is_dropped=bool(gone) and all(each.member.is_dropped for each in outages),
            words=partial(words, self._history, outages),
        )

    def _judge_series(self, kind: ProblemKind, severity: Severity, outages: list[Outage], words: Wording) -> Episode:
        """Return the episode of outages at different times. It does not include the times between them."""
        began, outages = self._reach.began, sorted(outages, key=attrgetter("since"))
        spans = union((max(each.since, began), max(each.end, began)) for each in outages)
        return replace(self._judge(kind, severity, outages, words), spans=spans)

    def _judge_silence(self, severity: Severity, group: list[Outage]) -> Episode:
        """Return the episode of nodes that fell silent. It is about the capturing nodes if these may be cut off."""
        first, members = group[0], [each.member for each in group]
        verdicts = self._facts.events.by_kind["dead"].get(first.member.node_id)
        has_events = first.member.lived and verdicts and verdicts.last.time >= first.since
        command = "timeline --kind dead,silent" if has_events else "state --wide"
        unseen = [each for each in group if not each.member.is_captured]
        kind: ProblemKind = "dead" if first.outcome == "gone" and not unseen else "unreachable"
        episode = self._judge(kind, severity, group, partial(wording.gone, command))
        is_explained = all(each.fatal or 0 < each.announced <= first.since for each in members)
        if is_explained or any(each.start for each in group):
            return episode
        if capturing := possibly_cut_off(self._reach, members, first.since, first.end):
            others = sorted({each.member.node_id for each in unseen})
            return replace(episode, nodes=capturing, others=others, words=partial(wording.not_heard, command, unseen))
        return episode


def _grouped(outages: Iterable[Outage], key: Callable[[Outage], _Key]) -> defaultdict[_Key, list[Outage]]:
    groups: defaultdict[_Key, list[Outage]] = defaultdict(list)
    for outage in outages:
        groups[key(outage)].append(outage)
    return groups


def _turns(series: Iterable[Outage]) -> list[list[Outage]]:
    """Divide the ends of a name or a role into turns. The next one begins when a node ends that started in this one."""
    turns: list[list[Outage]] = []
    started: set[str] = set()
    for outage in series:
        if not turns or outage.outcome == "restarted" or outage.member.node_id in started:
            turns.append([])
            started.clear()
        turns[-1].append(outage)
        if outage.start:
            started.add(outage.start.node_id)
    return turns
