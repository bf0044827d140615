# SPDX-License-Identifier: GPL-2.0-or-later
"""Summarize how the live nodes of a cluster see each other, from the engine's state at one time."""

from collections import defaultdict

from msgspec.structs import replace

from scapy_chitchat.cluster import ClusterState, NodeState, ObserverState, ReplicaState
from scapy_chitchat.cluster.inference.propagation import Why
from scapy_chitchat.cluster.nodes.liveness_rules import Votes, counts_in_summaries, is_dead_in_state
from scapy_chitchat.records.identity import ChitchatId, id_of

WHY_BEHIND: dict[Why | None, str] = {
    "no-round": "no gossip with a node that has it",
    "gap": "it is missing earlier versions",
    "stuck": "a value is too large for a datagram",
    "not-read": "sent, but not confirmed",
    "silent": "no recent messages captured",
    "contradicted": "it may have another change instead",
    None: "not yet",
}
"""The wording for each reason why a version hasn't been seen on an observer."""

SKIPPED = "skipped this value"
"""The wording for an observer that caught up with a version by going straight to a later value."""


def without_overdue_verdicts(state: ClusterState, threshold: float) -> ClusterState:
    """Return a copy of a state in which an "alive" verdict is unknown if its phi has since passed the threshold.

    The observer has either stopped, or is about to change its mind.
    """
    observers = []
    for observer in state.observers:
        replicas = [
            replace(replica, alive=None, phi=None) if replica.alive and (replica.phi or 0) > threshold else replica
            for replica in observer.replicas
        ]
        observers.append(replace(observer, replicas=replicas))
    return replace(state, observers=observers)


class Views:
    """The replicas and verdicts that observers have of each generation. Replaced and dead nodes observe nothing."""

    def __init__(self, state: ClusterState) -> None:
        self._time = state.time
        self.nodes = {id_of(node): node for node in state.nodes}
        self.current = [node for node in state.nodes if node.run == "current"]
        """The generations that haven't been replaced by a newer one."""
        current = {id_of(node) for node in self.current}
        self.observers = {id_of(observer): observer for observer in state.observers if id_of(observer) in current}
        self._quiet = {
            id(observer)
            for own, observer in self.observers.items()
            if not counts_in_summaries(self.nodes[own].last_spoke or 0, state.time, interval=0)
        }
        """The ``id()`` of each observer that hasn't sent a digest lately, and may have caught up since."""
        self.of = self._replicas()
        """The replicas of each generation, with their observers. The generation itself is left out."""
        dead = {generation for generation in current if self.is_dead(self.nodes[generation])}
        if dead:  # we needed the replicas to tell who is dead; now collect them again without the dead observers
            self.observers = {own: observer for own, observer in self.observers.items() if own not in dead}
            self.of = self._replicas()

    def _replicas(self) -> defaultdict[ChitchatId, list[tuple[ObserverState, ReplicaState]]]:
        found: defaultdict[ChitchatId, list[tuple[ObserverState, ReplicaState]]] = defaultdict(list)
        for own, observer in self.observers.items():
            for replica in observer.replicas:
                if (generation := id_of(replica)) != own:
                    found[generation].append((observer, replica))
        return found

    def is_dead(self, node: NodeState) -> bool:
        """Return whether a node is silent, and at least half of the observers that judge it consider it dead."""
        return is_dead_in_state(lambda: self._count_votes(node), node.last_spoke, self._time)

    def _count_votes(self, node: NodeState) -> Votes:
        alive, judged = self.verdicts(node)
        return Votes(alive, judged - alive)

    def verdicts(self, node: NodeState) -> tuple[int, int]:
        """Return how many observers consider a node alive, and how many have a verdict about it, alive or dead."""
        known = [replica.alive for _, replica in self.of[id_of(node)] if replica.alive is not None]
        return sum(known), len(known)

    def lacks(self, replica: ReplicaState) -> int:
        """Return how many versions an observer's copy of a node (``replica``) is missing, or 0 if that is unknown."""
        node = self.nodes.get(id_of(replica))
        return max(0, node.max_version - replica.max_version) if node else 0

    def recent_replicas(self, node: NodeState) -> list[tuple[ObserverState, ReplicaState]]:
        """Return the replicas of a node whose observers still send digests, which all those with a verdict do."""
        seen = self.of[id_of(node)]
        if not self._quiet:
            return seen
        return [
            (observer, replica)
            for observer, replica in seen
            if replica.alive is not None or id(observer) not in self._quiet
        ]

    def max_versions_behind(self, node: NodeState) -> int | None:
        """Return how many of a node's versions the furthest-behind observer is missing, or None without observers."""
        return max((self.lacks(replica) for _, replica in self.recent_replicas(node)), default=None)

    def largest_phi(self, node: NodeState) -> float | None:
        """Return the largest phi among the observers that consider a node alive, or None if there isn't one."""
        phis = (replica.phi for _, replica in self.of[id_of(node)] if replica.alive and replica.phi is not None)
        return max(phis, default=None)
