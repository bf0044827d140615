# SPDX-License-Identifier: GPL-2.0-or-later
"""Pieces together a node's view of its cluster from several answers.

An answer only has what fits in a datagram, and the state can change between answers. We merge them the way a node
merges deltas: a section either continues where the previous one ended or, if deleted keys were garbage-collected in the
meantime, is a *reset* that replaces our copy of the member.

Each request has a digest of what we have so far, and that digest must not change anything on the node. A higher
heartbeat than the node knows would count as a sign of life, so we always send 0. The node would also add any member it
doesn't know, so we only list those in its latest digest, and those in the deltas that it has sent since. It can't have
forgotten them yet: a node stops listing a dead member halfway through the grace period, and only forgets it at the end.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Literal

from scapy_chitchat.node.members import KeyValue, Member
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, keys_of, reached, sections
from scapy_chitchat.wire.protocol import DeletionStatus

_State = Literal["alive", "silent", "ghost"]


class ToldMember(Member):
    """A cluster member as reported by the probed node."""

    told_up_to: int = 0
    """The probe has received all of the member's changes up to this version."""
    complete: bool = True
    """True if the probe has received all of the member's changes."""
    stuck: bool = False
    """True if the next key-value is too large to fit in a datagram. No node will receive it, or any later change."""
    heartbeat_rise: int | None = None
    """How much the member's heartbeat increased between the first and last digests, or None if ``watch`` is 0."""
    state: Literal["alive", "silent", "ghost"] | None = None
    """Whether the member is running. It is "alive" if its heartbeat increased. If not, it is a "ghost" if another
    generation with the same node ID is newer or alive, and "silent" otherwise. It is None if ``watch`` is 0."""


@dataclass
class _KnownMember:
    """What we know about a member so far. ``member`` converts it to the final result."""

    identity: ChitchatId
    first_heartbeat: int | None = None
    heartbeat: int = 0
    last_gc_version: int = 0
    max_version: int = 0
    told_up_to: int = 0
    stuck: bool = False
    ops: dict[str, KeyValueOp] = field(default_factory=dict)

    @property
    def is_complete(self) -> bool:
        return self.told_up_to >= self.max_version

    @property
    def rise(self) -> int:
        """The number by which the member's heartbeat has increased since the first digest."""
        return self.heartbeat - (self.first_heartbeat or 0)

    def take_entry(self, entry: NodeDigest) -> None:
        if entry.max_version < self.told_up_to:  # it has restarted with the same generation_id
            self.forget_key_values()
        if entry.max_version > self.max_version:
            self.stuck = False  # the oversized value may have been overwritten
        self.heartbeat, self.max_version = entry.heartbeat, entry.max_version
        if self.first_heartbeat is None:
            self.first_heartbeat = entry.heartbeat
        if entry.last_gc_version <= self.told_up_to:  # otherwise we have missed deletions, and need a replacement
            self._collect_garbage(entry.last_gc_version)

    def is_reset_by(self, opening: NodeOp) -> bool:
        """Return True if a section is a reset, replacing all known key-values. ``opening``: its first operation."""
        known = max(self.told_up_to, self.last_gc_version)
        return opening.from_version_excluded == 0 and opening.last_gc_version > known

    def is_ahead_of(self, opening: NodeOp) -> bool:
        """Return True if a section begins with changes that are known. ``opening``: the section's first operation."""
        return opening.from_version_excluded < self.told_up_to and not self.is_reset_by(opening)

    def take_section(self, section: Section) -> bool:
        """Add the key-values from the member's section of a delta. Return True if something in it was new."""
        opening = section.node
        if self.is_reset_by(opening):
            self.forget_key_values()
        if opening.from_version_excluded > self.told_up_to:
            return False  # a gap
        before = self.told_up_to
        self._collect_garbage(opening.last_gc_version)
        for op in section.changes:
            version = reached(op)
            if version <= self.told_up_to:
                continue
            self.ops.update((change.key, change) for change in keys_of([op]))
            self.told_up_to = version
        self.max_version = max(self.max_version, self.told_up_to)
        return self.told_up_to > before

    def forget_key_values(self) -> None:
        self.ops.clear()
        self.told_up_to = self.last_gc_version = 0

    def _collect_garbage(self, last_gc_version: int) -> None:
        if last_gc_version > self.last_gc_version:
            self.last_gc_version = last_gc_version
            for op in list(self.ops.values()):
                if op.version <= last_gc_version and DeletionStatus[op.status].is_collectable:
                    del self.ops[op.key]

    def member(self) -> ToldMember:
        node_id, generation_id, address = self.identity
        return ToldMember(
            node_id,
            address,
            generation_id,
            self.heartbeat,
            self.last_gc_version,
            self.max_version,
            [KeyValue(op.key, op.value, op.version, op.status) for op in self.ops.values()],
            told_up_to=self.told_up_to,
            complete=self.is_complete,
            stuck=self.stuck and not self.is_complete,
        )

    def request_entry(self) -> NodeDigest:
        """Return the member's entry in a digest that asks for more."""
        # For a stuck member, pretend that we have everything, so that the node moves on to the other members.
        claimed = self.max_version if self.stuck else self.told_up_to
        return NodeDigest(*self.identity, 0, self.last_gc_version, claimed)


class CollectedAnswers:
    """Collects a node's answers into a list of members.

    ``omitted_address``: the node's address, if it is link-local. Digests have no zones, so a node that advertises
    one wouldn't recognize its own entry, and would add itself as a second member. We therefore leave that entry out of
    our requests, at the cost of getting the node's own keys in every answer. If those keys leave no room for
    anything else, we have to list the entry after all.
    """

    def __init__(self, omitted_address: str = "") -> None:
        self._omitted_address = omitted_address
        self._must_list_omitted = False
        self.has_digest = False
        """True if the node has sent a digest, and not only key-values."""
        self.entries: Mapping[ChitchatId, NodeDigest] = frozendict()
        """The latest digest, by member."""
        self._members: dict[ChitchatId, _KnownMember] = {}

    def take_answer(self, message: SynAck | Ack) -> bool:
        """Add the digest and the delta of an answer. Return True if something in the delta was new."""
        if isinstance(message, SynAck) and not self.is_late(message):
            self.has_digest = True
            # Drop the members that the node no longer lists, so that our next request can't bring them back.
            self._members = {id_of(entry): self._get_or_add(entry) for entry in message.digest}
            self.entries = {id_of(entry): entry for entry in message.digest}
            for entry in message.digest:
                self._get_or_add(entry).take_entry(entry)
        has_new_data = False
        for section in sections(message.delta):
            if self._get_or_add(section.node).take_section(section):
                has_new_data = True
        is_stalled = not has_new_data and self.has_more_to_fetch
        if is_stalled and not self.is_late(message):  # the omitted member's keys may be crowding out all others
            self._must_list_omitted = True
        return has_new_data

    def is_late(self, message: SynAck | Ack) -> bool:
        """Return True if a message repeats changes that we have, which means that it answers an earlier request.

        Like ``take_answer``, this starts tracking any new members that it comes across.
        """
        for section in sections(message.delta):
            if section.node.gossip_advertise_addr == self._omitted_address:
                continue  # the node repeats this member in every answer
            if self._get_or_add(section.node).is_ahead_of(section.node):
                return True
        return False

    def _get_or_add(self, part: NodeDigest | NodeOp) -> _KnownMember:
        """Return the member that a digest entry or a Node operation names. Add the member if it is new."""
        return self._members.setdefault(id_of(part), _KnownMember(id_of(part)))

    def mark_stuck_member(self, message: SynAck | Ack) -> bool:
        """Mark a member as stuck if an answer shows that its next key-value is too large. Return True if that's new."""
        # Such an answer starts with an empty section, even though the whole datagram was still available.
        first = next(iter(sections(message.delta)), None)
        if first is None or first.changes or self._get_or_add(first.node).is_ahead_of(first.node):
            return False
        known = self._get_or_add(first.node)
        was_stuck, known.stuck = known.stuck, True
        return not was_stuck

    def skip_stuck_members(self) -> set[ChitchatId]:
        """Give up on the missing changes of the stuck members, so that we get later ones. Return those members."""
        stuck = [known for known in self._members.values() if known.stuck and not known.is_complete]
        for known in stuck:
            known.told_up_to, known.stuck = known.max_version, False
        return {known.identity for known in stuck}

    def forget_members(self) -> None:
        """Make the next request list no member, and so ask for everything."""
        self._members = {}

    def forget_keys(self, members: Iterable[ChitchatId]) -> None:
        """Make the next request ask for all the keys of these members."""
        for member in members:
            self._members[member].forget_key_values()

    def keys_of(self, member: ChitchatId) -> Mapping[str, KeyValueOp]:
        """Return the latest change to each key of a member, by key."""
        return self._members[member].ops if member in self._members else frozendict()

    @property
    def has_more_to_fetch(self) -> bool:
        """True if the node has changes that we haven't received, and that are small enough to send."""
        return any(not (known.is_complete or known.stuck) for known in self._members.values())

    def digest(self) -> tuple[NodeDigest, ...]:
        """Return the digest that asks the node for everything that we haven't received yet."""
        entries = (known.request_entry() for known in self._members.values())
        if self._must_list_omitted:
            return tuple(entries)
        return tuple(entry for entry in entries if entry.gossip_advertise_addr != self._omitted_address)

    def members(self, *, watched: bool) -> list[ToldMember]:
        """Return the members in the order of the node's digest. Raises ValueError if a member's state is impossible.

        ``watched``: True if the node sent digests at two different times, so that their heartbeats show who is alive.
        """
        states = self.states()
        members = []
        for identity, known in self._members.items():
            member = known.member()
            if watched:
                member.heartbeat_rise = known.rise
                member.state = states[identity]
            members.append(member)
        return members

    def states(self) -> dict[ChitchatId, _State]:
        """Return what the digests so far say about whether each member is running."""
        newest = {identity.node_id: identity for identity in sorted(self._members)}
        living = {identity.node_id for identity, known in self._members.items() if known.rise > 0}
        states: dict[ChitchatId, _State] = {}
        for identity, known in self._members.items():
            if known.rise > 0:
                states[identity] = "alive"
            elif identity != newest[identity.node_id] or identity.node_id in living:
                states[identity] = "ghost"
            else:
                states[identity] = "silent"
        return states
