# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the outages of nodes in the history of a cluster, and tell routine from faults.

An *outage* is a time in which the heartbeat of a node rises in no digest. It ends when the node is heard again, or when
a successor starts (successors.py). Outages that begin together are one episode. entries.py adds up their repeats.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import pairwise
from math import inf
from operator import attrgetter

from msgspec.structs import replace

import scapy_chitchat.diagnosis.outage_wording as wording
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.episode import AGAIN_WITHIN, LAG, LONG, OFTEN, Episode, Words, goes_on
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.outage_wording import CRASH_LOOP, Cause, Outage
from scapy_chitchat.diagnosis.problem import ProblemKind, Severity
from scapy_chitchat.diagnosis.roles import Roles
from scapy_chitchat.diagnosis.successors import Successors, together

_PLAIN_RESTART = 10 * SECOND
"""The downtime that any restart may take, even that of the only node of a role."""
_LONGEST_DRAIN = 300 * SECOND
"""The time after which Quickwit gives up draining an indexer."""
_STAYS_AWAY = 120 * SECOND
"""The time after which a node that was gone before the capture counts like one that went during it."""

Wording = Callable[[Sequence[Outage], Episode], Words]


class Outages:
    """The outages of one cluster."""

    def __init__(self, facts: ClusterFacts, elsewhere: Mapping[str, Mapping[str, int]]) -> None:
        """``elsewhere``: by node_id and cluster_id, the latest start of a node in the capture."""
        self._facts, self._now, self._reach = facts, facts.now, facts.reach
        self._members, self._pause = facts.reach.past.members, longest_pause(facts.reach.interval)
        self.successors = Successors(facts.reach)
        self._all = [outage for member in self._members for outage in self._outages_of(member)]
        self._by_name: defaultdict[str, list[Outage]] = defaultdict(list)
        for outage in self._all:
            self._by_name[outage.member.node_id].append(outage)
        self._roles = Roles(self._members, self.successors)
        self._moved = {
            outage: cluster_id
            for outage in (each for each in self._all if each.cause in ("gone", "restarted"))
            for cluster_id, started in elsewhere.get(outage.member.node_id, {}).items()
            if cluster_id != facts.reach.cluster_id and (outage.from_start or outage.since <= started <= outage.end)
        }
        self.moves = {frozenset((facts.reach.cluster_id, other)) for other in self._moved.values()}
        """The pairs of cluster_ids between which nodes have moved."""
        self._firsts = sorted(each.first for each in self._members if each.lived)
        self._lasts = sorted(each.last for each in self._members if each.lived and each.is_gone)

    def episodes(self, start: float, end: float) -> Iterator[Episode]:
        """Yield the episodes. The notes have only the routine work from ``start`` to ``end``."""
        by_cause: defaultdict[Cause, list[Outage]] = defaultdict(list)
        moved: defaultdict[str, list[Outage]] = defaultdict(list)
        cuts = sorted((each for each in self._all if each.cause == "unheard"), key=attrgetter("end"))
        for outage in sorted(self._all, key=attrgetter("since")):
            if outage in self._moved:
                moved[self._moved[outage]].append(outage)
            else:
                outage = self._behind_a_cut(outage, cuts) if outage.cause == "restarted" else outage
                by_cause[outage.cause].append(outage)
        gone, routine = {outage.member: outage for outage in by_cause["gone"]}, list[Outage]()
        yield from self._restarts(by_cause["restarted"], gone, routine)
        yield from self._departures(gone.values(), routine)
        yield from self._routine([each for each in routine if each.since <= end and start <= each.end])
        yield from (self._unexplained("warning", group) for group in self._together(by_cause["unheard"]))
        for group in self._together(by_cause["stalled"]):
            yield self._episode("paused", "warning", group, wording.stalled)
        for cluster_id, group in moved.items():
            words = partial(wording.moved, self._reach.cluster_id, cluster_id)
            yield replace(self._episode("other-cluster", "warning", group, words), others=[cluster_id])
        yield from self._drains()

    def with_ending(self, episode: Episode) -> Episode:
        """Return an episode. If it ended because one of its nodes stopped, it gets that time as its end."""
        if episode.until is not None and episode.ending == "recovered":
            earliest = max(episode.since, episode.until - self._reach.silence - LAG)
            for outage in (each for node_id in episode.nodes for each in self._by_name.get(node_id, ())):
                if outage.cause in ("gone", "restarted") and earliest < outage.since <= episode.until:
                    is_restart = outage.successor and not outage.is_replacement
                    return replace(episode, until=outage.since, ending="restarted" if is_restart else "gone")
        return episode

    def _outages_of(self, member: Lifetime) -> Iterator[Outage]:
        reach, successor = self._reach, self.successors.of.get(member)

        def outage(cause: Cause, since: int, end: int, successor: Lifetime | None = None) -> Outage:
            length = end - since if cause == "stalled" else reach.past.watched(since, end, of_restart=bool(successor))
            from_start = since <= min(member.first, reach.began + self._pause)
            return Outage(member, cause, since, end, length, from_start, successor)

        for since, until, has_stalled, has_restarted in member.absences:
            cause: Cause = "restarted" if has_restarted else "stalled" if has_stalled else "unheard"
            yield outage(cause, since, until, member if has_restarted else None)
        if successor is None:
            if member.is_gone:
                yield outage("gone", member.last, self._now)
        elif not member.lived and 0 < successor.started <= reach.began:
            yield outage("restarted", successor.started, successor.started, successor)
        elif successor.first > reach.began + SECOND:
            were_twins = successor.node_id == member.node_id and successor.first < member.last - reach.silence
            if not were_twins:
                yield outage("restarted", member.last, max(member.last, successor.first), successor)

    def _behind_a_cut(self, restart: Outage, cuts: Sequence[Outage]) -> Outage:
        """Return a restart, or the cut that it spans: behind a partition, a successor is heard only with the others."""
        first, last = (bisect_left(cuts, restart.end + each * self._pause, key=attrgetter("end")) for each in (-1, 1))
        for cut in (each for each in cuts[first:last] if each.member is not restart.member):
            if restart.since <= cut.since + self._pause:
                return cut._replace(member=restart.member)
            if restart.successor and restart.length >= LONG:
                return cut._replace(member=restart.successor)
        return restart

    def _together(self, outages: Iterable[Outage]) -> Iterator[list[Outage]]:
        """Yield the groups of outages that began together."""
        alike = attrgetter("from_start", "is_replacement", "member.fatal")
        return together(outages, attrgetter("since"), self._pause, alike)

    def _episode(self, kind: ProblemKind, severity: Severity, outages: list[Outage], words: Wording) -> Episode:
        """Return the episode from the start of the first of several outages to the end of the last."""
        lasts = any(each.cause == "gone" for each in outages)
        return Episode(
            kind=kind,
            severity=severity,
            nodes=sorted({each.member.node_id for each in outages}),
            since=max(outages[0].since, self._reach.began),
            until=None if lasts else max(each.end for each in outages),
            seen=self._now,
            from_start=outages[0].from_start,
            loses_metastore=severity != "note" and any(self._roles.is_last_metastore(*each.span) for each in outages),
            is_dropped=lasts and all(each.member.is_dropped for each in outages),
            words=partial(words, outages),
        )

    def _vacant_role(self, outages: Iterable[Outage]) -> str:
        """Return a role that had no node during some of the outages; empty if there is none."""
        vacant, role = max(self._roles.vacancy(*each.span) for each in outages)
        return role if vacant > _PLAIN_RESTART else ""

    # --- nodes that restarted, or were replaced ---

    def _restarts(
        self, restarts: list[Outage], gone: dict[Lifetime, Outage], routine: list[Outage]
    ) -> Iterator[Episode]:
        """Yield the episodes of restarts that are faults, and add the others to ``routine``.

        If a node in a crash loop is down at present, that outage is taken from ``gone``.
        """
        late: list[Outage] = []
        for all_series in self._series_by_node(restarts):
            faults: list[Outage] = []
            for series in all_series:
                if len(series) >= OFTEN:
                    yield from self._often(series, gone)
                else:
                    (routine if len(series) == 1 and self._is_calm(series[0]) else faults).extend(series)
            is_grave = sum(each.length for each in faults) >= LONG or any(each.has_bad_id for each in faults)
            (late if is_grave else routine).extend(faults)
        for group in self._together(each for each in late if each.end > self._reach.began):
            words = partial(
                wording.restarted_late, group[0].member in self.successors.guessed, self._vacant_role(group)
            )
            yield self._episode("removed" if group[0].is_replacement else "restarted", "warning", group, words)

    def _series_by_node(self, restarts: list[Outage]) -> Iterator[list[list[Outage]]]:
        """Yield the restarts of each node and its successors, divided into series of repeats."""
        by_slot: defaultdict[str, list[Outage]] = defaultdict(list)
        for outage in restarts:
            by_slot[self.successors.slots.get(outage.member.node_id, outage.member.node_id)].append(outage)
        # the time to the nearest other restart of the node; the next one may be just after the capture
        periods: dict[Outage, float] = dict.fromkeys(restarts, inf)
        periods.update((own[-1], self._now - own[-1].since) for own in by_slot.values())
        for earlier, later in (pair for own in by_slot.values() for pair in pairwise(own)):
            for outage in (earlier, later):
                periods[outage] = min(periods[outage], later.since - earlier.since)
        for own in by_slot.values():
            all_series = [own[:1]]
            for earlier, later in pairwise(own):
                if not _is_repeat(earlier, later, restarts, periods if len(own) >= OFTEN else {}):
                    all_series.append([])
                all_series[-1].append(later)
            yield all_series

    def _is_calm(self, outage: Outage) -> bool:
        """Return whether a single restart is routine: it is quick or was announced, and others did the node's work."""
        is_intended = outage.member.announced > 0 and not self._roles.leaves_hole(outage.member, outage.since + LONG)
        return (outage.length < LONG or is_intended) and not (outage.has_bad_id or self._vacant_role([outage]))

    def _often(self, restarts: list[Outage], gone: dict[Lifetime, Outage]) -> Iterator[Episode]:
        """Yield the episode of a node that restarted again and again, unless that was over before the capture."""
        began, last = self._reach.began, restarts[-1].successor
        is_replaced = any(each.is_replacement for each in restarts)
        is_loop = len(restarts) >= CRASH_LOOP and not is_replaced
        is_down = is_loop and last is not None and last in gone and self._now - last.started <= AGAIN_WITHIN
        outages = [*restarts, gone.pop(last)] if last and is_down else restarts
        lasts = is_down or goes_on([(each.since, each.end) for each in outages], self._now)
        spans = [(max(each.since, began), each.end) for each in outages if each.end > began]
        if lasts or spans:
            words = partial(wording.restarted_often, self._vacant_role(outages))
            episode = self._episode(
                "removed" if is_replaced else "restarted", "problem" if is_loop else "warning", outages, words
            )
            yield replace(episode, until=None if lasts else episode.until, spans=spans)

    def _routine(self, outages: list[Outage]) -> Iterator[Episode]:
        """Yield a note for all calm restarts and one for all shutdowns, and a warning for all guessed successors."""
        groups: defaultdict[tuple[bool, bool], list[Outage]] = defaultdict(list)
        for outage in sorted(outages, key=attrgetter("since")):
            member = outage.member
            if is_guess := member in self.successors.guessed and not member.announced:
                outage = outage._replace(since=max(outage.since, member.first), end=max(outage.end, member.first))
            if is_guess or outage.end > self._reach.began:
                groups[outage.successor is None, is_guess].append(outage)
        for (is_shutdown, is_guess), group in groups.items():
            kind: ProblemKind = "removed" if is_shutdown or all(each.is_replacement for each in group) else "restarted"
            words = wording.shut_down if is_shutdown else partial(wording.rollout, is_guess)
            episode = self._episode(kind, "warning" if is_guess else "note", group, words)
            yield replace(episode, spans=[(each.since, each.end) for each in group])

    # --- nodes that have not come back ---

    def _departures(self, outages: Iterable[Outage], routine: list[Outage]) -> Iterator[Episode]:
        """Yield the episodes of nodes that are gone, and add the announced shutdowns that do no harm to ``routine``."""
        now, roles, left = self._now, self._roles, []
        for outage in outages:
            does_harm = roles.vacancy(outage.member, now - 1, now)[0] or roles.leaves_hole(outage.member, now)
            if outage.member.announced and not (does_harm and outage.length >= LONG):
                routine.append(outage._replace(cause="shut-down", end=outage.since))
            else:
                left.append(outage)
        scaled_down: defaultdict[str, list[Outage]] = defaultdict(list)
        for group in self._together(left):
            first, members = group[0], [each.member for each in group]
            name, *others = {self.successors.group_of(member) for member in members}
            is_spare = not others and roles.highest_pod(first.member, now) is not None
            if is_spare and not any(each.fatal or roles.leaves_hole(each, now) for each in members):
                scaled_down[name] += group
                continue
            is_followed = all(self.successors.is_followed(each) and not each.fatal for each in members)
            is_recent = first.from_start and first.length < _STAYS_AWAY
            yield self._unexplained("warning" if is_followed or is_recent else "problem", group, is_followed)
        yield from (self._unexplained("warning", group) for group in scaled_down.values())

    def _unexplained(self, severity: Severity, group: list[Outage], is_followed: bool = False) -> Episode:
        """Return the episode of nodes that stopped together for an unknown reason.

        If the capturing nodes miss at least half of the cluster, it is about them: they may be cut off themselves.
        """
        first, since = group[0].member, group[0].since
        verdicts = self._facts.events.by_kind["dead"].get(first.node_id)
        command = (
            "timeline --kind dead,silent"
            if first.lived and verdicts and verdicts.last.time >= since
            else "state --wide"
        )
        # a node is dead only if the capture would show its messages
        unseen = [each for each in group if not each.member.is_captured]
        kind: ProblemKind = "dead" if group[0].cause == "gone" and not unseen else "unreachable"
        episode = self._episode(
            kind, severity, group, partial(wording.gone, is_followed, self._vacant_role(group), command)
        )
        live = bisect_right(self._firsts, since + self._pause) - bisect_left(self._lasts, since)
        live += 0 if first.lived else len(group)
        is_explained = all(each.member.fatal or 0 < each.member.announced <= since for each in group)
        if 2 * len(unseen) >= live and not is_explained:
            present = (each for each in self._members if each.first <= group[0].end and each.last > since)
            if witnesses := sorted({each.node_id for each in present if each.is_captured}):
                others = sorted({each.member.node_id for each in unseen})
                return replace(
                    episode, nodes=witnesses, others=others, words=partial(wording.not_heard, command, unseen)
                )
        return episode

    def _drains(self) -> Iterator[Episode]:
        """Yield the episodes of nodes that ran on after announcing their end: too long, or as the last of a role."""
        for member in (each for each in self._members if each.announced and each.lived):
            since, end = member.announced, member.last if member.is_gone else self._now
            outage = Outage(member, "shut-down" if member.is_gone else "gone", since, end, end - since)
            vacant, role = self._roles.vacancy(member, since, end)
            if vacant >= LONG:
                yield self._episode("removed", "problem", [outage], partial(wording.draining, role))
            elif end - since > _LONGEST_DRAIN:
                yield self._episode("removed", "warning", [outage], partial(wording.draining, ""))


def _is_repeat(earlier: Outage, later: Outage, restarts: list[Outage], periods: Mapping[Outage, float]) -> bool:
    """Return whether a node restarted again by itself, and not because a rollout came round again.

    In a rollout, another node takes its turn in between. It is down for about as long, and restarts about as often.
    ``periods`` shows the latter. It is empty if the node itself has too few restarts to compare.
    """
    life, downtime = later.since - earlier.end, min(earlier.length, later.length)
    if not LONG <= life <= AGAIN_WITHIN:
        return life < LONG
    first, last = (bisect_right(restarts, time, key=attrgetter("since")) for time in (earlier.since, later.since - 1))
    alike = (each for each in restarts[first:last] if downtime <= max(_PLAIN_RESTART, 2 * each.length))
    return not any(periods.get(each, 0) <= 1.5 * (later.since - earlier.since) for each in alike)
