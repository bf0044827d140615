# SPDX-License-Identifier: GPL-2.0-or-later
"""Follows the sides of a split through restarts, so that a restart only ends a split if it has really helped.

A node that restarts behind a firewall knows only itself, so partitions.py would put it on no side. The rules are:

1. Once a side has no live member left, its *successors* are the live nodes that appeared after the split began, and
   that have the name of one of its members, or a new name from the same Deployment.
2. A successor has *joined* another side if they hear each other. It then belongs to that side.
3. A successor that hasn't joined yet gets up to fifteen rounds to do so. Meanwhile, the split isn't over.
4. From the tenth round on, the successors take over their side if the network is what keeps them out: at least three
   requests between them and the other sides are provably lost, or the others hear them but they are deaf. Otherwise
   the split has ended, and something else may be wrong, such as their seeds.
5. A node is *deaf* if, over ten rounds, its heartbeat increases by less than two per round, and less than half as fast
   as the fastest node's. A heartbeat increases once per round, and once for each message that the node reads.
6. If the successors have new names, the direction has changed, a third side was cured, or the restart took 30 seconds,
   the old description no longer fits. The split ends, and a new one takes over, which we call its *sequel*.

Letting every successor inherit its side would invent a split whenever a cured node is slow to join.

The price is that we can miss a successor that is still cut off: if the capture is from one host or began after the
restart, or if the new node has an unrelated name, started much later, keeps exiting or has no seed on another side.
"""

from collections.abc import Mapping, Set
from dataclasses import dataclass, field

from scapy_chitchat.cluster.base.clock import ClusterClock
from scapy_chitchat.cluster.inference.hearing import HeartbeatHistory
from scapy_chitchat.cluster.inference.split import Split, node_ids
from scapy_chitchat.cluster.inference.timing import Timing
from scapy_chitchat.cluster.nodes.life import Life
from scapy_chitchat.cluster.nodes.liveness_rules import absence_threshold, pause_threshold
from scapy_chitchat.cluster.nodes.observer import Observer
from scapy_chitchat.cluster.nodes.owners import Owners
from scapy_chitchat.cluster.traffic.peers import RecentPairs
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.pod_names import deployment_of
from scapy_chitchat.util.units import SECOND

_MIN_LOST = 3
_LONG_RESTART = 30 * SECOND


@dataclass
class Successors:
    """Applies the rules above to one cluster."""

    observers: Mapping[int, Observer]
    owners: Owners
    timing: Timing
    recent_pairs: RecentPairs
    ids: list[ChitchatId]
    clock: ClusterClock
    heartbeats: HeartbeatHistory
    deaf_at: dict[int, int] = field(default_factory=dict)
    """When each live generation was last found to be deaf, if it ever was."""

    @property
    def _ten_rounds(self) -> int:
        return absence_threshold(self.timing.interval)

    def follow(self, split: Split, exited: int) -> Split | None:
        """Let successors that are still cut off take over their sides. Return the sequel, if that needs one (rule 6).

        ``exited`` is the last time at which two of the sides showed signs of life.
        """
        sides = self.live_sides(split)
        restarted = _restarted(split, sides)
        if restarted and not split.restarted_at:
            split.restarted_at = self.clock.time
        everyone = set().union(*sides)
        new = everyone.difference(*split.groups)
        if not new or not all(self._are_cut_off(sides[index], everyone - sides[index]) for index in restarted):
            return None
        # An empty side has been cured if it has successors. Otherwise it's just down, and may yet restart.
        replaced = self._inherited_sides(split).values()
        groups = [side or split.groups[index] for index, side in enumerate(sides) if side or index not in replaced]
        # A mute node that gets a new address hears nobody either, because nobody knows where to find it.
        mute_side = split.lost_from if split.lost_from in restarted else None
        started = self._last_start(new)

        names = node_ids(sides, self.ids)
        has_same_names = all(names[index] == split.sides[index] for index in restarted)
        has_same_shape = len(groups) == len(sides) and self._lost_from(groups, mute_side) == split.lost_from
        is_continuous = exited > split.since and started - exited < _LONG_RESTART
        if has_same_names and has_same_shape and is_continuous:
            split.restarted_at = 0
            split.groups = [group | side for group, side in zip(split.groups, sides, strict=True)]
            return None
        split.end_with_one_side(exited)
        split.has_healed = not restarted  # all the successors have joined another side
        return self.sequel(split, groups, max(started, exited), mute_side)

    def may_still_join(self, split: Split) -> bool:
        """Return whether it's too early to say if a restart has helped (rule 3)."""
        sides = self.live_sides(split)
        patience = self._ten_rounds + pause_threshold(self.timing.interval)  # the evidence takes a few more rounds
        now = self.clock.time
        if split.restarted_at and now - split.restarted_at > _LONG_RESTART + patience:
            return False  # or a crash loop would keep the split going without any evidence
        return any(now - self._last_start(sides[index]) < patience for index in _restarted(split, sides))

    def sequel(self, earlier: Split, groups: list[set[int]], since: int, mute_side: int | None = None) -> Split:
        """Return a split between ``groups`` that takes over from an ``earlier`` one."""
        by_size = sorted(groups, key=len, reverse=True)
        lost_from = self._lost_from(groups, mute_side)
        return Split(
            groups=by_size,
            sides=node_ids(by_size, self.ids),
            since=since,
            frame=self.clock.frame,
            from_start=False,
            are_strangers=False,
            lost_from=None if lost_from is None else by_size.index(groups[lost_from]),
            origin=earlier.origin or earlier.since,
            announced=None if earlier.has_end_event else earlier.start_in_events,
        )

    def _lost_from(self, groups: list[set[int]], default: int | None) -> int | None:
        """Return the index of the side whose messages are lost, if there are two and only that one hears the other."""
        if len(groups) != 2:
            return None
        first_hears, second_hears = self._hears(*groups), self._hears(*reversed(groups))
        if first_hears == second_hears:
            return default
        return 0 if first_hears else 1

    def live_sides(self, split: Split) -> list[set[int]]:
        """Return the live members of each side, or else its successors (rules 1 and 2).

        A side may end up empty. The whole list is empty if there aren't two sides left to follow.
        """
        if split.are_strangers:  # nothing suggests that the network is at fault
            return []
        live = self.owners.live(self.timing.interval)
        sides = [group.intersection(live) for group in split.groups]
        vacant = [index for index, side in enumerate(sides) if not side]
        if not vacant:
            return sides
        for node, index in self._inherited_sides(split).items():
            if index in vacant:
                sides[index].add(node)
        for index in reversed(vacant):  # the smallest side first, so that it's the one that joins a larger one
            for other in (*sides[:index], *sides[index + 1 :]):
                joined = {node for node in sides[index] if self._hears({node}, other) and self._hears(other, {node})}
                sides[index] -= joined
                other |= joined
        return sides if sum(map(bool, sides)) > 1 else []

    def _inherited_sides(self, split: Split) -> dict[int, int]:
        """Return, for each new node that replaces a member of a side, the index of that side."""
        lives, live = self.owners.lives, self.owners.live(self.timing.interval)
        side_of = {member: index for index, group in enumerate(split.groups) for member in group if member in lives}
        unreplaced = side_of.keys() - live.keys()
        inherited = {}
        for node, life in live.items():
            # A new node that is already on a side still uses up its predecessor, or a scale-up would inherit from it.
            earliest = split.since if node in side_of else split.origin or split.since
            if life.first_seen <= earliest:
                continue
            name = self.ids[node].node_id
            candidates = [member for member in side_of if member != node and self.ids[member].node_id == name]
            if not candidates and (deployment := deployment_of(name)):
                candidates = [member for member in unreplaced if deployment_of(self.ids[member].node_id) == deployment]
            if candidates:  # they may be on several sides, so take the one that stopped closest to this node's start
                _, predecessor = min((abs(lives[member].last_rise - life.first_seen), member) for member in candidates)
                unreplaced.discard(predecessor)
                inherited[node] = side_of[predecessor]
        return {node: index for node, index in inherited.items() if node not in side_of}

    def _hears(self, listeners: Set[int], subjects: Set[int]) -> bool:
        """Return whether the last digest of any of the ``listeners`` has a recent heartbeat for any of the subjects."""
        for node in listeners & self.observers.keys():
            observer = self.observers[node]
            expected = self.heartbeats.as_of(observer.last_digest_at - self._ten_rounds)
            if any(observer.last_digest.heartbeat_of(subject) >= expected.get(subject, 1) for subject in subjects):
                return True
        return False

    def _last_start(self, nodes: Set[int]) -> int:
        return max(self.owners.lives[node].first_seen for node in nodes)

    def _are_cut_off(self, successors: Set[int], others: Set[int]) -> bool:
        """Return whether there is evidence that the network separates some successors from the others (rule 4)."""
        now = self.clock.time
        if all(self.deaf_at.get(node) == now for node in successors) and self._hears(others, successors):
            return True
        started = self._last_start(successors)
        last_digests = (self.observers[node].last_digest_at for node in successors & self.observers.keys())
        if max(last_digests, default=0) < started + self._ten_rounds:
            return False  # they may have joined through a node whose traffic isn't captured
        lost = 0
        for *ends, pair in self.recent_pairs.at(now):
            if not successors.isdisjoint(ends) and not others.isdisjoint(ends):
                lost += sum(outcome.is_lost and outcome.time > started for outcome in pair.outcomes)
        return lost >= _MIN_LOST

    def note_deaf(self, live: Mapping[int, Life]) -> None:
        """Bring ``deaf_at`` up to date (rule 5)."""
        now = self.clock.time
        interval, since = self.timing.interval, now - self._ten_rounds
        earlier = self.heartbeats.as_of(since)
        gains = {node: life.heartbeat - earlier[node] for node, life in live.items() if node in earlier}
        limit = min(2 * self._ten_rounds / interval, max(gains.values(), default=0) / 2)
        self.deaf_at = {node: time for node, time in self.deaf_at.items() if node in live}
        for node, gain in gains.items():
            has_kept_running = live[node].active_since <= since and now - live[node].last_rise <= 2 * interval
            if has_kept_running and gain < limit:
                self.deaf_at[node] = now


def _restarted(split: Split, live_sides: list[set[int]]) -> list[int]:
    """Return the indexes of the sides that only consist of successors."""
    return [index for index, side in enumerate(live_sides) if side and side.isdisjoint(split.groups[index])]
