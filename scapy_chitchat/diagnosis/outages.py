# SPDX-License-Identifier: GPL-2.0-or-later
"""Decide which outages matter. history.py lists them, and the rules here turn them into episodes.

Nodes disappear in every rollout, and gossip doesn't show what the operator intended. So the rules go by the damage:
how long a node was away, how often that happened, and whether its role (roles.py) was left without a node.

The rules run in the order of ``OutageRules._apply_rules``. Each one *claims* the outages that it recognizes from a pool
(outage_pool.py), and the later rules only see what is left. For example, here is what becomes of indexer-1 if it exits
without announcing a shutdown:

    it is back after 5 s                _routine_exits      note
    it is back after 45 s               _slow_restarts      warning
    it has restarted three times        _repeated_exits     warning
    it keeps on restarting              _repeated_exits     problem
    it is gone, and indexer-0 is left   _gone               warning, since this may be a scale-down
    it is gone, but indexer-2 isn't     _gone               problem, since it leaves a *hole* in the StatefulSet

These severities are proposals. ``Diagnosis._judge`` has the steps that can still change them.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import NamedTuple, TypeVar

from msgspec.structs import replace

import scapy_chitchat.diagnosis.outage_wording as wording
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import longest_pause
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.episode import MAX_REPEAT_GAP, MIN_REPEATS, Episode, Period, is_likely_to_recur
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.history import Outage, OutageEnd, OutageHistory, possibly_cut_off, shut_down_cleanly
from scapy_chitchat.diagnosis.outage_pool import OutagePool, Wording
from scapy_chitchat.diagnosis.problem import ProblemKind, Severity
from scapy_chitchat.diagnosis.roles import UNKNOWN, Role

_LONG_OUTAGE = 30 * SECOND
"""The downtime at which a restart, a replacement or a shutdown is no longer routine. Lower it, and ordinary rollouts
get warnings; raise it, and real downtime is only a note."""
_MAX_DRAIN = 300 * SECOND
"""How long Quickwit tries to drain an indexer before it gives up."""

_Key = TypeVar("_Key", bound=Hashable)


class _Repetition(NamedTuple):
    """The repeated exits of one node or role."""

    outages: list[Outage]
    is_ongoing: bool
    is_urgent: bool
    """Whether this is a problem rather than a warning."""


class OutageRules:
    """Applies the rules to the outages in one cluster. The result is in ``episodes``."""

    def __init__(self, facts: ClusterFacts, starts: Mapping[str, Mapping[str, int]], period: Period) -> None:
        """Run the rules. ``starts`` has the latest start of every node, by node_id and then by cluster_id."""
        self.history = OutageHistory(facts.reach, facts.now)
        self._now = facts.now
        self._reach = facts.reach
        self._starts = starts
        self._period = period
        self._roles = self.history.roles
        self._pool = OutagePool(self.history, facts)
        self.moves: set[frozenset[str]] = set()
        """The pairs of cluster_ids between which nodes have moved."""
        self.episodes = list(self._apply_rules())

    def _apply_rules(self) -> Iterator[Episode]:
        # Nodes that may not have exited at all, or have turned up elsewhere.
        yield from self._moved()
        yield from self._came_back()
        yield from self._capturing_node_cut_off()
        # Nodes that restarted or were replaced.
        yield from self._repeated_exits("restarted", "restarted", self._name_of, wording.restarted_often)
        yield from self._repeated_exits("replaced", "removed", self._role_of, wording.replaced_often)
        yield from self._slow_restarts()
        yield from self._slow_replacements()
        yield from self._routine_exits()
        # Nodes that are leaving, or haven't come back.
        yield from self._announced_shutdowns()
        yield from self._long_drains()
        yield from self._gone_before_capture()
        yield from self._partly_replaced()
        yield from self._gone()

    # --- the rules ---

    def _moved(self) -> Iterator[Episode]:
        """Warn about nodes that started in another cluster while they were missing from this one."""
        own = self._reach.cluster_id
        by_new_cluster: defaultdict[str, list[Outage]] = defaultdict(list)
        for outage in self._pool.unclaimed("gone", "restarted", "replaced"):
            for cluster_id, started in self._starts.get(outage.member.node_id, {}).items():
                started_meanwhile = outage.from_start or outage.since <= started <= outage.end
                if cluster_id != own and started_meanwhile:
                    by_new_cluster[cluster_id].append(outage)
        for cluster_id, outages in by_new_cluster.items():
            self.moves.add(frozenset((own, cluster_id)))
            episode = self._pool.claim("other-cluster", "warning", outages, partial(wording.moved, own, cluster_id))
            yield replace(episode, others=[cluster_id])

    def _came_back(self) -> Iterator[Episode]:
        """Warn about nodes that were heard again without having restarted."""
        for outages in self._simultaneous(self._pool.unclaimed("stalled")):
            yield self._pool.claim("paused", "warning", outages, wording.stalled)
        for outages in self._simultaneous(self._pool.unclaimed("heard-again")):
            yield self._pool.claim_silence("warning", outages)

    def _capturing_node_cut_off(self) -> Iterator[Episode]:
        """Report a capturing node that never hears from anyone. We can't say what became of the others in that case."""
        heard = {member.node_id for member in self._reach.past.members if member.lived}
        gone = self._pool.unclaimed("gone")
        unheard = [outage for outage in gone if not outage.member.lived and not outage.member.announced]
        if len(heard) != 1 or not unheard:
            return
        first = unheard[0]
        capturing = possibly_cut_off(self._reach, _members(unheard), first.since, self._now)
        if not capturing:
            return

        # If the node has only just started, turnover.py has mistaken it for the successor of a peer.
        for outage in self._pool.unclaimed("replaced"):
            if outage.successor and outage.successor.lived:
                self._pool.discard(outage)
                unheard.append(first._replace(member=outage.member))

        # In a cluster of one, the node also hears nobody if it has simply replaced its predecessor.
        may_be_successor = len(unheard) == 1 and self.history.turnover.younger_nodes([first.member]).successors > 0
        severity: Severity = "warning" if may_be_successor or self._may_be_scale_down(unheard) else "problem"
        describe = wording.not_heard_or_replaced if may_be_successor else wording.not_heard
        episode = self._pool.claim("unreachable", severity, unheard, partial(wording.gone, "state --wide"))
        yield replace(episode, nodes=capturing, others=episode.nodes, words=partial(describe, "state --wide", unheard))

    def _repeated_exits(
        self, outcome: OutageEnd, kind: ProblemKind, subject_of: Callable[[Outage], Hashable], words: Wording
    ) -> Iterator[Episode]:
        """Report all the nodes that keep restarting, or all the roles whose nodes keep being replaced, as one episode.

        ``subject_of`` returns the node or the role that an outage counts against.
        """
        gone = _grouped(self._pool.unclaimed("gone"), subject_of)
        repetitions = []
        for subject, exits in _grouped(self._pool.unclaimed(outcome), subject_of).items():
            repetition = self._repetition(exits, gone[subject])
            if repetition:
                repetitions.append(repetition)
        if not repetitions:
            return

        outages = [outage for repetition in repetitions for outage in repetition.outages]
        is_urgent = any(repetition.is_urgent for repetition in repetitions)
        episode = self._pool.claim_series(kind, "problem" if is_urgent else "warning", outages, words)
        if any(repetition.is_ongoing for repetition in repetitions):
            episode = replace(episode, until=None)
        yield episode

    def _repetition(self, exits: list[Outage], gone: list[Outage]) -> _Repetition | None:
        """Judge the exits of one node or role. Return None if they aren't worth reporting as a repeated fault.

        ``exits`` are the outages from which it recovered, and ``gone`` are those from which it hasn't so far.
        """
        waves = _waves(exits)
        unclean_waves = sum(_has_unclean_exit(wave) for wave in waves)
        is_frequent = unclean_waves >= MIN_REPEATS
        adds_up = len(waves) > 1 and self._total_downtime(waves) >= _LONG_OUTAGE
        if not is_frequent and not adds_up:
            return None

        # In a crash loop, a young node that is gone is probably just waiting for its next restart.
        is_crash_loop = unclean_waves > MIN_REPEATS
        down_again = []
        if is_crash_loop:
            down_again = [outage for outage in gone if self._now - outage.member.started <= MAX_REPEAT_GAP]
        spans = [(wave[0].since, wave[-1].end) for wave in waves]
        is_ongoing = bool(down_again) or is_likely_to_recur(spans, self._now)

        _, period_end = self._period
        continues_into_period = is_ongoing and exits[-1].since <= period_end
        if not self._in_period(exits) and not continues_into_period:
            return None

        keeps_restarting = is_crash_loop and is_ongoing and exits[0].outcome == "restarted"
        is_needed_now = bool(down_again) and not self._may_be_scale_down(down_again)
        return _Repetition(exits + down_again, is_ongoing, is_urgent=keeps_restarting or is_needed_now)

    def _slow_restarts(self) -> Iterator[Episode]:
        """Warn about restarts that took long, or that didn't increase the generation_id."""
        restarts = self._in_period(self._pool.unclaimed("restarted"))
        bad = [outage for outage in restarts if self._downtime(outage) >= _LONG_OUTAGE or outage.has_bad_id]
        for outages in self._simultaneous(bad):
            yield self._pool.claim("restarted", "warning", outages, wording.restarted)

    def _slow_replacements(self) -> Iterator[Episode]:
        """Warn about replacements that took long, or where we can't be sure that the new node has the same role."""
        replaced = self._in_period(self._pool.unclaimed("replaced"))
        bad: list[Outage] = []
        for role, outages in _grouped(replaced, self._role_of).items():
            is_uncertain = role == UNKNOWN and not all(outage.member.announced for outage in outages)
            if is_uncertain or max(map(self._downtime, outages)) >= _LONG_OUTAGE:
                bad += outages
        if bad:
            yield self._pool.claim_series("removed", "warning", bad, wording.replaced)

    def _routine_exits(self) -> Iterator[Episode]:
        """Make one note of all the remaining restarts during the capture, and one of all the replacements."""
        restarts = self._in_period(self._pool.unclaimed("restarted"))
        restarts = [outage for outage in restarts if outage.end > self._reach.began]
        if restarts:
            yield self._pool.claim_series("restarted", "note", restarts, wording.restarted)
        replaced = self._in_period(self._pool.unclaimed("replaced"))
        if replaced:
            yield self._pool.claim_series("removed", "note", replaced, wording.replaced)

    def _announced_shutdowns(self) -> Iterator[Episode]:
        """Make a note of nodes that announced their shutdown, unless they have been missed for long."""
        shutdowns = []
        for outage in self._pool.unclaimed("gone"):
            member = outage.member
            if not member.announced:
                continue
            is_missed = self._is_vacant_now(member) or self._roles.leaves_hole(member, self._now)
            if is_missed and outage.length >= _LONG_OUTAGE:
                continue
            self._pool.discard(outage)
            shutdowns.append(outage._replace(outcome="shut-down", end=outage.since))
        shutdowns = self._in_period(shutdowns)
        if shutdowns:
            yield self._pool.claim_series("removed", "note", shutdowns, wording.shut_down)

    def _long_drains(self) -> Iterator[Episode]:
        """Report nodes that kept running after announcing a shutdown, for too long or with nobody to take over."""
        for member in self._reach.past.members:
            if not member.announced or not member.lived:
                continue
            drain = self._drain_of(member)
            if self._roles.time_vacant(member, drain.since, drain.end) >= _LONG_OUTAGE:
                yield self._pool.claim("removed", "problem", [drain], wording.draining)
            elif drain.length > _MAX_DRAIN:
                yield self._pool.claim("removed", "warning", [drain], wording.draining)

    def _gone_before_capture(self) -> Iterator[Episode]:
        """Report nodes that ended before the capture, in a role with younger nodes that may have replaced them."""
        maybe_replaced: list[Outage] = []
        for gone in self._gone_by_role():
            younger = self.history.turnover.younger_nodes(_members(gone))
            outages = [outage for outage in gone if outage.member in younger.ended]
            if younger.are_enough:
                maybe_replaced += outages
                continue
            may_be_intended = younger.fit_several_rollouts or self._may_be_scale_down(outages)
            severity: Severity = "warning" if may_be_intended else "problem"
            words = partial(wording.too_few_younger, younger.successors)
            yield self._pool.claim("unreachable", severity, outages, words)
        if maybe_replaced:
            maybe_replaced.sort(key=attrgetter("since"))
            yield self._pool.claim("unreachable", "warning", maybe_replaced, wording.gone_or_replaced)

    def _partly_replaced(self) -> Iterator[Episode]:
        """Report roles that got fewer new nodes than they lost. We can't tell which of the old ones are missing."""
        for outages in self._gone_by_role():
            if any(outage.successor for outage in outages):
                severity: Severity = "problem" if self._is_vacant_now(outages[0].member) else "warning"
                yield self._pool.claim_silence(severity, outages)

    def _gone(self) -> Iterator[Episode]:
        """Report all other nodes that are gone: as a problem, or as a warning if a scale-down would explain it."""
        for outages in self._simultaneous(self._pool.unclaimed("gone")):
            if not self._may_be_scale_down(outages):
                yield self._pool.claim_silence("problem", outages)
        for outages in self._gone_by_role():
            yield self._pool.claim_silence("warning", outages)

    # --- measuring the damage ---

    def _downtime(self, outage: Outage) -> int:
        """Return how much of an outage counts. After an announced shutdown, only a hole or a vacant role does."""
        member = outage.member
        if not member.announced:
            return outage.length
        if outage.length >= _LONG_OUTAGE and self._roles.leaves_hole(member, outage.since + _LONG_OUTAGE):
            return outage.length
        return min(self._roles.time_vacant(member, outage.since, outage.end), outage.length)

    def _total_downtime(self, waves: Iterable[Sequence[Outage]]) -> int:
        """Add up the longest downtime in each wave."""
        return sum(max(map(self._downtime, wave)) for wave in waves)

    def _is_vacant_now(self, member: Lifetime) -> bool:
        """Return whether one of a generation's services has no node at this moment."""
        return self._roles.time_vacant(member, self._now - 1, self._now) != 0

    def _may_be_scale_down(self, outages: Sequence[Outage]) -> bool:
        """Return whether these nodes were pods in one workload, which still has pods and has no hole."""
        members = _members(outages)
        workloads = {self._roles.pod(member).workload for member in members}
        if len(workloads) != 1:
            return False
        if self._roles.highest_pod(members[0], self._now) is None:
            return False
        if any(member.fatal for member in members):
            return False  # We saw the message that made it panic.
        return not any(self._roles.leaves_hole(member, self._now) for member in members)

    def _drain_of(self, member: Lifetime) -> Outage:
        """Return the time since a node announced its shutdown as an outage. It gossips, but is out of service."""
        since = member.announced
        end = member.last if member.is_gone else self._now
        outcome: OutageEnd = "shut-down" if member.is_gone else "gone"
        return Outage(member, outcome, since, end, length=end - since, from_start=since <= self._reach.began)

    # --- selecting and grouping outages ---

    def _name_of(self, outage: Outage) -> str:
        return outage.member.node_id

    def _role_of(self, outage: Outage) -> Role:
        return self._roles.of(outage.member)

    def _gone_by_role(self) -> Iterable[list[Outage]]:
        return _grouped(self._pool.unclaimed("gone"), self._role_of).values()

    def _in_period(self, outages: Iterable[Outage]) -> list[Outage]:
        """Return the outages that overlap the period. One from before the capture counts at the capture's start."""
        start, end = self._period
        return [outage for outage in outages if outage.since <= end and start <= max(outage.end, self._reach.began)]

    def _simultaneous(self, outages: Iterable[Outage]) -> Iterator[list[Outage]]:
        """Group the outages that began within five rounds of each other, and that one sentence can describe."""
        window = longest_pause(self._reach.interval)
        for similar in _grouped(outages, attrgetter("from_start", "has_bad_id", "member.fatal")).values():
            group: list[Outage] = []
            for outage in similar:
                if group and outage.since - group[0].since > window:
                    yield group
                    group = []
                group.append(outage)
            yield group


def _members(outages: Iterable[Outage]) -> list[Lifetime]:
    return [outage.member for outage in outages]


def _has_unclean_exit(outages: Iterable[Outage]) -> bool:
    return not all(shut_down_cleanly(outage.member) for outage in outages)


def _grouped(outages: Iterable[Outage], key: Callable[[Outage], _Key]) -> defaultdict[_Key, list[Outage]]:
    groups: defaultdict[_Key, list[Outage]] = defaultdict(list)
    for outage in outages:
        groups[key(outage)].append(outage)
    return groups


def _waves(exits: Iterable[Outage]) -> list[list[Outage]]:
    """Divide the exits of one node or role into *waves*, so that a rollout of 20 pods counts once and not 20 times.

    A new wave begins when a node exits that only started in the current one. Each restart is a wave of its own.
    """
    waves: list[list[Outage]] = []
    newcomers: set[str] = set()
    for outage in exits:
        if not waves or outage.outcome == "restarted" or outage.member.node_id in newcomers:
            waves.append([])
            newcomers.clear()
        waves[-1].append(outage)
        if outage.successor:
            newcomers.add(outage.successor.node_id)
    return waves
