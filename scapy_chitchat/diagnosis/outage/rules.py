# SPDX-License-Identifier: GPL-2.0-or-later
"""Decide which outages matter. history.py lists them, and the rules here turn them into episodes.

Nodes disappear in every rollout, and gossip doesn't show what the operator intended. So the rules go by the damage
(damage.py): how long a node was away, how often that happened, and whether its role was left without a node.

The rules run in the order of ``OutageRules._apply_rules``. A rule *claims* the outages that it recognizes from a pool
(pool.py), and the later rules only see what is left. For example, here is what becomes of indexer-1 if it exits
without announcing a shutdown:

    it is back after 5 s                _routine_exits          note
    it is back after 45 s               _slow_restarts          warning
    it has restarted three times        _repeated_restarts      warning
    it keeps on restarting              _repeated_restarts      problem
    it is gone, but indexer-2 isn't     _lost_nodes             problem, since it leaves a hole in the StatefulSet
    it is gone, and indexer-0 is left   _possible_scale_downs   warning, unless we saw it die with a ready ingester

A Deployment's pods come back under new names, so for those we can only compare numbers (turnover.py):

    two searchers exit, and two new ones start              _routine_exits         note
    two of three exit, and only one new one starts          _partly_replaced       warning
    two exited before the capture, and two are younger      _gone_before_capture   warning, since it may be a rollout

Rules select outages by their *outcome*: gone, heard-again, stalled, restarted or replaced (see ``OutageEnd``). A claim
turns them into one episode with a *kind*, which is what the user sees. There are four ways to claim:

    claim           the episode runs from the first outage to the last
    claim_series    the same, but it leaves out the time between the outages
    claim_silence   the kind is "dead" if the nodes are gone and their traffic is captured, and otherwise "unreachable"
    claim_unheard   the episode is about the capturing nodes, rather than the nodes that they don't hear

The severities are only proposals. ``Diagnosis._judge`` has the steps that can still change them.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator
from functools import partial
from operator import attrgetter

from msgspec.structs import replace

import scapy_chitchat.diagnosis.outage.wording as wording
from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.episode import Episode, Period, is_likely_to_recur, union
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.outage.damage import Damage, is_long
from scapy_chitchat.diagnosis.outage.history import Outage, OutageEnd, OutageHistory, possibly_cut_off
from scapy_chitchat.diagnosis.outage.moves import Moves
from scapy_chitchat.diagnosis.outage.pool import OutagePool, Wording
from scapy_chitchat.diagnosis.outage.repeated_exits import RepeatedExits
from scapy_chitchat.diagnosis.outage.roles import UNKNOWN, Role
from scapy_chitchat.diagnosis.problem import ProblemKind, Severity
from scapy_chitchat.util.units import SECOND

_MAX_DRAIN = 300 * SECOND
"""How long Quickwit tries to drain an indexer before it gives up."""


class OutageRules:
    """Applies the rules to the outages in one cluster. The result is in ``episodes``."""

    def __init__(self, facts: ClusterFacts, destinations: Iterable[ClusterFacts], period: Period) -> None:
        """Run the rules. ``destinations`` has the facts of the other clusters that its nodes may have moved to."""
        self.history = OutageHistory(facts.reach, facts.now)
        self._now = facts.now
        self._reach = facts.reach
        self._facts = facts
        self._destinations = destinations
        self._period = period
        self._roles = self.history.roles
        self._damage = Damage(self._roles, facts.now, facts.reach.past.lost_indexers)
        self._pool = OutagePool(self.history, facts)
        self.moves: set[frozenset[str]] = set()
        """The pairs of cluster_ids between which nodes have moved."""
        self.episodes = list(self._apply_rules())

    def _apply_rules(self) -> Iterator[Episode]:
        # Each rule must run to its end before the next one starts, because it claims outages as it goes.
        # These go first, so that the other rules don't take their outages for ordinary exits.
        yield from self._moved()
        yield from self._came_back()
        yield from self._capturing_node_cut_off()

        # The most serious explanation comes first, and _routine_exits takes what is left.
        yield from self._repeated_restarts()
        yield from self._repeated_replacements()
        yield from self._slow_restarts()
        yield from self._slow_replacements()
        yield from self._routine_exits()

        # A node only counts as lost if no earlier rule explains why it is gone.
        yield from self._announced_shutdowns()
        yield from self._long_drains()
        yield from self._gone_before_capture()
        yield from self._partly_replaced()
        yield from self._lost_nodes()
        yield from self._possible_scale_downs()

    # --- nodes that may not have exited at all, or have turned up elsewhere ---

    def _moved(self) -> Iterator[Episode]:
        """Warn about nodes that are missing from this cluster because they have changed their cluster_id."""
        own = self._reach.cluster_id
        destinations = iter(self._destinations)  # finding them takes time, so only ask if there is an exit
        while exits := self._pool.unclaimed("gone", "restarted", "replaced"):
            other = next(destinations, None)
            if other is None:
                return
            outages = Moves(self._facts, other).among(exits)
            if not outages:
                continue
            cluster_id = other.reach.cluster_id
            self.moves.add(frozenset((own, cluster_id)))
            words = partial(wording.moved, own, cluster_id)
            episode = self._pool.claim(outages, words, kind="other-cluster", severity="warning")
            yield replace(episode, others=[cluster_id])

    def _came_back(self) -> Iterator[Episode]:
        """Warn about nodes that were heard again without having restarted."""
        for outages in self._simultaneous(self._pool.unclaimed("stalled")):
            yield self._pool.claim(outages, wording.stalled, kind="paused", severity="warning")
        for outages in self._simultaneous(self._pool.unclaimed("heard-again")):
            yield self._pool.claim_silence(outages, severity="warning")

    def _capturing_node_cut_off(self) -> Iterator[Episode]:
        """Report a capturing node that never hears from anyone. We can't say what became of the others in that case.

        For example, a capture on searcher-0 shows its Syns, which list two peers, but their heartbeats never increase.
        Both peers look gone, yet it may be searcher-0 that is cut off. So we report searcher-0 instead of them.
        """
        live_nodes = {member.node_id for member in self._reach.past.members if member.lived}
        gone = self._pool.unclaimed("gone")
        unheard = [outage for outage in gone if not outage.member.lived and not outage.member.announced]
        if len(live_nodes) != 1 or not unheard:
            return
        first = unheard[0]
        capturing = possibly_cut_off(self._reach, _members(unheard), first.since, self._now)
        if not capturing:
            return

        unheard += self._undo_replacements(like=first)

        # In a cluster of one, the node also hears nobody if it has simply replaced its predecessor.
        if len(unheard) == 1 and self.history.turnover.rollout_before_capture([first.member]).successor_count > 0:
            yield self._pool.claim_unheard(unheard, capturing, wording.not_heard_or_replaced, severity="warning")
        else:
            severity: Severity = "warning" if self._damage.may_be_scale_down(unheard) else "problem"
            yield self._pool.claim_unheard(unheard, capturing, wording.not_heard, severity=severity)

    def _undo_replacements(self, like: Outage) -> list[Outage]:
        """Take the peers that the only live node seems to have replaced out of the pool, and return them as unheard.

        Suppose that c starts during the capture, and never hears a or b. turnover.py sees a new node, and takes it for
        a's successor. But a has been unheard for just as long as b, so it gets an outage ``like`` that of b.
        """
        unheard = []
        for outage in self._pool.unclaimed("replaced"):
            if outage.successor and outage.successor.lived:
                self._pool.discard(outage)
                unheard.append(like._replace(member=outage.member))
        return unheard

    # --- nodes that restarted or were replaced ---

    def _repeated_restarts(self) -> Iterator[Episode]:
        """Report all the nodes that keep restarting as one episode."""
        by_node = attrgetter("member.node_id")
        return self._repeated_exits("restarted", by_node, wording.restarted_often, kind="restarted")

    def _repeated_replacements(self) -> Iterator[Episode]:
        """Report all the roles whose nodes keep being replaced as one episode."""
        return self._repeated_exits("replaced", self._role_of, wording.replaced_often, kind="removed")

    def _repeated_exits(
        self, outcome: OutageEnd, group_by: Callable[[Outage], Hashable], words: Wording, *, kind: ProblemKind
    ) -> Iterator[Episode]:
        """Group the outages with this outcome by node or by role, and claim the groups that are worth reporting."""
        gone = grouped(self._pool.unclaimed("gone"), group_by)
        faults = []
        for subject, recovered in grouped(self._pool.unclaimed(outcome), group_by).items():
            exits = RepeatedExits(recovered, gone[subject], self._damage, self._now)
            if exits.is_fault and self._affects_period(exits):
                faults.append(exits)
        if not faults:
            return
        outages = [*fault.recovered + fault.down_again for fault in faults]
        severity: Severity = "problem" if any(fault.is_urgent for fault in faults) else "warning"
        episode = self._pool.claim_series(outages, words, kind=kind, severity=severity)
        yield replace(episode, until=None) if any(fault.is_ongoing for fault in faults) else episode

    def _affects_period(self, exits: RepeatedExits) -> bool:
        """Return whether any of the exits is in the period, or they came before it and haven't stopped."""
        if self._in_period(exits.recovered):
            return True
        _, period_end = self._period
        return exits.is_ongoing and exits.recovered[-1].since <= period_end

    def _slow_restarts(self) -> Iterator[Episode]:
        """Warn about restarts that took long, or that didn't increase the generation_id."""
        restarts = self._in_period(self._pool.unclaimed("restarted"))
        bad = [outage for outage in restarts if is_long(self._damage.downtime(outage)) or outage.has_bad_id]
        for outages in self._simultaneous(bad):
            yield self._pool.claim(outages, wording.restarted, kind="restarted", severity="warning")

    def _slow_replacements(self) -> Iterator[Episode]:
        """Warn about replacements that took long, or where we can't be sure that the new node has the same role."""
        replaced = self._in_period(self._pool.unclaimed("replaced"))
        bad: list[Outage] = []
        for role, outages in grouped(replaced, self._role_of).items():
            is_uncertain = role == UNKNOWN and not all(outage.member.announced for outage in outages)
            if is_uncertain or is_long(max(map(self._damage.downtime, outages))):
                bad += outages
        if not bad:
            return
        episode = self._pool.claim_series(bad, wording.replaced, kind="removed", severity="warning")
        # A rollout also replaces one node after another, so only long, unannounced outages suggest that more will come.
        crashes = [outage for outage in bad if not outage.member.announced and is_long(self._damage.downtime(outage))]
        spans = union((outage.since, outage.end) for outage in crashes)
        yield replace(episode, until=None) if is_likely_to_recur(spans, self._now) else episode

    def _routine_exits(self) -> Iterator[Episode]:
        """Make one note of all the remaining restarts during the capture, and one of all the replacements."""
        restarts = self._in_period(self._pool.unclaimed("restarted"))
        restarts = [outage for outage in restarts if outage.end > self._reach.began]
        if restarts:
            yield self._pool.claim_series(restarts, wording.restarted, kind="restarted", severity="note")
        replaced = self._in_period(self._pool.unclaimed("replaced"))
        if replaced:
            yield self._pool.claim_series(replaced, wording.replaced, kind="removed", severity="note")

    # --- nodes that are leaving, or haven't come back ---

    def _announced_shutdowns(self) -> Iterator[Episode]:
        """Make a note of nodes that announced their shutdown, unless they have been missed for long."""
        shutdowns = []
        for outage in self._pool.unclaimed("gone"):
            member = outage.member
            if not member.announced:
                continue
            if self._damage.is_needed_now(member) and is_long(outage.length):
                continue  # Leave it to the rules for nodes that are gone.
            self._pool.discard(outage)
            shutdowns.append(outage._replace(outcome="shut-down", end=outage.since))
        shutdowns = self._in_period(shutdowns)
        if shutdowns:
            yield self._pool.claim_series(shutdowns, wording.shut_down, kind="removed", severity="note")

    def _long_drains(self) -> Iterator[Episode]:
        """Report nodes that kept running after announcing a shutdown, for too long or with nobody to take over.

        A draining node still gossips, so the pool has no outage for it. We create one instead.
        """
        for member in self._reach.past.members:
            if not member.announced or not member.lived:
                continue
            drain = self._drain_of(member)
            if is_long(self._roles.time_vacant(member, drain.since, drain.end)):
                yield self._pool.claim([drain], wording.draining, kind="removed", severity="problem")
            elif drain.length > _MAX_DRAIN:
                yield self._pool.claim([drain], wording.draining, kind="removed", severity="warning")
            elif is_long(drain.length) and not member.is_gone:
                # A series isn't merged with the node's earlier outages, so this note can't hide them.
                yield self._pool.claim_series([drain], wording.draining, kind="removed", severity="note")

    def _drain_of(self, member: Lifetime) -> Outage:
        """Return the time since a node announced its shutdown as an outage."""
        since = member.announced
        end = member.last if member.is_gone else self._now
        outcome: OutageEnd = "shut-down" if member.is_gone else "gone"
        from_start = since <= self._reach.began
        return Outage(member, outcome, since, end, length=end - since, from_start=from_start, is_drain=True)

    def _gone_before_capture(self) -> Iterator[Episode]:
        """Report nodes that ended before the capture, in a role with younger nodes that may have replaced them."""
        maybe_replaced: list[Outage] = []
        for gone in self._gone_by_role():
            rollout = self.history.turnover.rollout_before_capture(_members(gone))
            if not rollout.old_nodes:
                continue  # Nothing suggests a rollout, so leave these to the later rules.
            outages = [outage for outage in gone if outage.member in rollout.old_nodes]
            if rollout.is_complete:
                maybe_replaced += outages
                continue
            may_be_intended = rollout.may_be_several or self._damage.may_be_scale_down(outages)
            severity: Severity = "warning" if may_be_intended else "problem"
            words = partial(wording.too_few_younger, rollout.successor_count)
            yield self._pool.claim(outages, words, kind="unreachable", severity=severity)
        if maybe_replaced:
            maybe_replaced.sort(key=attrgetter("since"))
            yield self._pool.claim(maybe_replaced, wording.gone_or_replaced, kind="unreachable", severity="warning")

    def _partly_replaced(self) -> Iterator[Episode]:
        """Report roles that got fewer new nodes than they lost. We can't tell which of the old ones are missing."""
        for outages in self._gone_by_role():
            # Until the role is back to its former size, even the nodes that were matched with a new one count as gone.
            if any(outage.successor for outage in outages):
                severity: Severity = "problem" if self._damage.is_vacant_now(outages[0].member) else "warning"
                yield self._pool.claim_silence(outages, severity=severity)

    def _lost_nodes(self) -> Iterator[Episode]:
        """Report the remaining nodes that are gone as a problem, unless a scale-down would explain it."""
        for outages in self._simultaneous(self._pool.unclaimed("gone")):
            if not self._damage.may_be_scale_down(outages):
                yield self._pool.claim_silence(outages, severity="problem")

    def _possible_scale_downs(self) -> Iterator[Episode]:
        """Warn about the nodes that ``_lost_nodes`` has left in the pool."""
        for outages in self._gone_by_role():
            yield self._pool.claim_silence(outages, severity="warning")

    # --- selecting and grouping outages ---

    def _role_of(self, outage: Outage) -> Role:
        return self._roles.of(outage.member)

    def _gone_by_role(self) -> Iterable[list[Outage]]:
        return grouped(self._pool.unclaimed("gone"), self._role_of).values()

    def _in_period(self, outages: Iterable[Outage]) -> list[Outage]:
        """Return the outages that overlap the period. One from before the capture counts at the capture's start."""
        start, end = self._period
        return [outage for outage in outages if outage.since <= end and start <= max(outage.end, self._reach.began)]

    def _simultaneous(self, outages: Iterable[Outage]) -> Iterator[list[Outage]]:
        """Group the outages that began within five rounds of each other, and that one sentence can describe."""
        window = pause_threshold(self._reach.interval)
        for similar in grouped(outages, attrgetter("from_start", "has_bad_id", "member.fatal")).values():
            group: list[Outage] = []
            for outage in similar:
                if group and outage.since - group[0].since > window:
                    yield group
                    group = []
                group.append(outage)
            yield group


def _members(outages: Iterable[Outage]) -> list[Lifetime]:
    return [outage.member for outage in outages]
