# SPDX-License-Identifier: GPL-2.0-or-later
"""Tell a node that has changed its cluster_id from a dead node with a namesake in another cluster.

Two installations of one Helm chart have the same node IDs, so finding a missing node's name in another cluster proves
nothing. We only conclude that the node has *moved* if both of these are true:

1. The timing fits. The namesake started while the node was missing, and its cluster didn't already have a node of that
   name.
2. Something ties the namesake to the old cluster. It has the node's address, or one of them has rejected the other's
   Syns, which happens when a node gets a new cluster_id but keeps its seeds.

When a rollout changes the cluster_id of every node, the last ones may find no old node to contact. So once one node has
moved, the timing is enough for the others.

If the two clusters have run nodes of the same name side by side, they are separate installations, and we need more.
A namesake may have been given a free address by chance, and it then rejects the Syns that were meant for the previous
owner. So only the seeds count, and they have to lead to the old cluster for each node.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from operator import attrgetter

from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.cluster.nodes.liveness_rules import pause_threshold
from scapy_chitchat.cluster.results.member_history import Lifetime
from scapy_chitchat.diagnosis.facts import ClusterFacts
from scapy_chitchat.diagnosis.outage.history import Outage
from scapy_chitchat.util.units import SECOND


def with_destinations(clusters: Sequence[ClusterFacts]) -> Iterator[tuple[ClusterFacts, Iterator[ClusterFacts]]]:
    """Pair each cluster with those that a node could have moved to, because one of the same name has run there."""
    positions_of: defaultdict[str, set[int]] = defaultdict(set)
    for position, facts in enumerate(clusters):
        for member in _that_lived(facts):
            positions_of[member.node_id].add(position)

    def destinations(facts: ClusterFacts) -> Iterator[ClusterFacts]:
        positions = set().union(*(positions_of[member.node_id] for member in facts.reach.past.members))
        yield from (clusters[position] for position in sorted(positions) if clusters[position] is not facts)

    return ((facts, destinations(facts)) for facts in clusters)


class Moves:
    """Recognizes the nodes that have moved from the cluster ``old`` to the cluster ``new``."""

    def __init__(self, old: ClusterFacts, new: ClusterFacts) -> None:
        self._old = old
        self._new = new
        self._slack = pause_threshold(old.reach.interval)
        """A node's last heartbeat takes a few rounds to spread, so it can seem to overlap with its successor."""

    def among(self, outages: Sequence[Outage]) -> list[Outage]:
        """Return those of the old cluster's outages that are explained by a move."""
        namesakes = grouped(self._new.reach.past.members, attrgetter("node_id"))
        successors = {outage: self._successors(outage, namesakes[outage.member.node_id]) for outage in outages}
        possible = [outage for outage in outages if successors[outage]]
        if not possible:
            return []

        if self._use_at_once(attrgetter("node_id")):
            return [outage for outage in possible if any(map(self._is_linked_by_seeds, successors[outage]))]

        has_same_addresses = self._use_at_once(attrgetter("address"))  # as separate virtual networks may
        for outage in possible:
            addresses = {successor.address for successor in successors[outage]}
            has_kept_address = outage.member.address in addresses and not has_same_addresses
            if has_kept_address or any(map(self._has_met_old_cluster, successors[outage])):
                return possible
        return []

    def _successors(self, outage: Outage, namesakes: Sequence[Lifetime]) -> list[Lifetime]:
        """Return the generations in the new cluster that could be the missing node, going by their timing alone."""
        member = outage.member
        # If it ended before the capture, all we know is that it was running when it started.
        ran_until = outage.since if member.lived else member.started
        successors = []
        for namesake in namesakes:
            started = self._start_of(namesake)
            if started < ran_until - self._slack:
                if namesake.last > member.started + self._slack:
                    return []  # The new cluster had its own node of this name.
            elif namesake.lived and 0 < started <= outage.end and not self._outlasts(namesake, outage):
                successors.append(namesake)
        return successors

    def _start_of(self, namesake: Lifetime) -> int:
        """Return when a generation in the new cluster started, or 0 if that is unknown."""
        # The first node of a cluster has no start time, unless its generation_id is one.
        appeared_during_capture = namesake.first > self._old.reach.began + SECOND
        return namesake.started or (namesake.first if appeared_during_capture else 0)

    def _outlasts(self, namesake: Lifetime, outage: Outage) -> bool:
        """Return whether a namesake kept running after the node was back in the old cluster."""
        return outage.outcome == "restarted" and namesake.last > outage.end + self._slack

    def _has_met_old_cluster(self, namesake: Lifetime) -> bool:
        """Return whether the old cluster has rejected a Syn from a generation in the new one, or the reverse."""
        return self._has_rejected_old_cluster(namesake) or self._was_rejected_by_old_cluster(namesake)

    def _is_linked_by_seeds(self, namesake: Lifetime) -> bool:
        """Return whether a generation in the new cluster has met the old one, and not just by reusing an address."""
        if self._was_rejected_by_old_cluster(namesake):
            return True
        return self._has_rejected_old_cluster(namesake) and not self._was_old_address(namesake.address)

    def _has_rejected_old_cluster(self, namesake: Lifetime) -> bool:
        generation = namesake.node_id, namesake.generation_id
        return any(rejection.refuser == generation for rejection in self._old.events.rejections)

    def _was_rejected_by_old_cluster(self, namesake: Lifetime) -> bool:
        generation = namesake.node_id, namesake.generation_id
        return any(
            self._is_old_cluster(rejection.cluster_id, rejection.address)
            for rejection in self._new.events.rejections
            if rejection.asker == generation
        )

    def _is_old_cluster(self, cluster_id: str | None, address: str) -> bool:
        if cluster_id is not None:
            return cluster_id == self._old.reach.cluster_id
        return self._was_old_address(address)

    def _was_old_address(self, address: str) -> bool:
        return any(member.address == address for member in self._old.reach.past.members)

    def _use_at_once(self, key: Callable[[Lifetime], str]) -> bool:
        """Return whether both clusters have had a running node with the same ``key`` at the same time."""
        in_new_cluster = grouped(_that_lived(self._new), key)
        for member in _that_lived(self._old):
            for other in in_new_cluster[key(member)]:
                overlap = min(member.last, other.last) - max(member.first, other.first)
                if overlap > self._slack:
                    return True
        return False


def _that_lived(facts: ClusterFacts) -> Iterator[Lifetime]:
    return (member for member in facts.reach.past.members if member.lived)
