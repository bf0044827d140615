# SPDX-License-Identifier: GPL-2.0-or-later
"""A fast model of how a real node stores other members' keys and passes them on.

It follows the rules in docs/reference/protocol-details.md and shares no logic with the package. The long test in
tests/node/versioning/test_edit_scripts.py checks it against real nodes after every handshake.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field

from scapy_chitchat.records.classes import KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Change, sections


@dataclass
class Replica:
    """A node's copy of one member."""

    last_gc_version: int = 0
    max_version: int = 0
    keys: dict[str, KeyValueOp] = field(default_factory=dict)
    received_at: dict[str, float] = field(default_factory=dict)
    """When each key arrived. That is when the grace period of a deleted or expiring one starts."""

    def live_keys(self) -> dict[str, tuple[str, str]]:
        """Return the value and status of each key that an application would see."""
        return {op.key: (op.value, op.status) for op in self.keys.values() if op.status != "Delete"}


class ModelNode:
    """Behaves like chitchat 0.9 if ``release`` is "0.9", and like the newest release otherwise.

    Its clock stands still until you call ``wait``. It collects deleted and expiring keys after ``grace`` seconds.
    """

    def __init__(self, release: str, grace: float = 2) -> None:
        self.grace = grace
        self.now = 0.0
        self.is_oldest = release == "0.9"
        self.replicas: dict[ChitchatId, Replica] = {}

    def wait(self, seconds: float) -> None:
        """Let time pass, and collect the keys whose grace period is over."""
        self.now += seconds
        for replica in self.replicas.values():
            for op in list(replica.keys.values()):
                if op.status != "Set" and replica.received_at[op.key] + self.grace <= self.now:
                    del replica.keys[op.key]
                    replica.last_gc_version = max(replica.last_gc_version, op.version)

    def digest(self) -> tuple[NodeDigest, ...]:
        return tuple(
            NodeDigest(*member, 1, replica.last_gc_version, replica.max_version)
            for member, replica in self.replicas.items()
        )

    def receive(self, answer: SynAck) -> None:
        for entry in answer.digest:
            self.replicas.setdefault(id_of(entry), Replica())
        for section in sections(answer.delta):
            self._apply(section.node, section.changes)

    def gossip_with(self, peer: ModelNode) -> None:
        """Have a whole handshake with another node, assuming that each delta fits in its datagram."""
        self._fetch_from(peer)
        peer._fetch_from(self)

    def _fetch_from(self, peer: ModelNode) -> None:
        for member, theirs in peer.replicas.items():
            ours = self.replicas.setdefault(member, Replica())
            if theirs.max_version <= ours.max_version:
                continue
            has_missed_deletions = max(ours.max_version, ours.last_gc_version) < theirs.last_gc_version
            start = 0 if has_missed_deletions else ours.max_version
            newer = sorted((op for op in theirs.keys.values() if op.version > start), key=lambda op: op.version)
            self._apply(NodeOp(*member, theirs.last_gc_version, start), newer or [SetMaxVersionOp(theirs.max_version)])

    def _apply(self, opening: NodeOp, changes: Sequence[Change]) -> None:
        member = id_of(opening)
        replica = self.replicas[member]
        key_values = [op for op in changes if isinstance(op, KeyValueOp)]
        versions = [op.version if isinstance(op, KeyValueOp) else op.max_version for op in changes]
        assert versions == sorted(set(versions)), "a node drops a message unless its versions increase"
        if opening.from_version_excluded > replica.max_version:
            return

        is_reset = self._is_reset(replica, opening)
        if is_reset:
            if self.is_oldest and not changes:
                return
            if not self.is_oldest and opening.from_version_excluded:
                return
            replica = self.replicas[member] = Replica(opening.last_gc_version)

        for op in key_values:
            is_collected = op.status != "Set" and op.version <= replica.last_gc_version
            if op.version > replica.max_version and not is_collected:
                replica.keys[op.key] = op
                replica.received_at[op.key] = self.now
                replica.max_version = op.version
        if not self.is_oldest or (is_reset and not key_values):
            replica.max_version = max([replica.max_version, *versions])

    def _is_reset(self, replica: Replica, opening: NodeOp) -> bool:
        if opening.last_gc_version <= replica.last_gc_version:
            return False
        if self.is_oldest:
            return opening.last_gc_version >= replica.max_version
        return opening.last_gc_version > replica.max_version
