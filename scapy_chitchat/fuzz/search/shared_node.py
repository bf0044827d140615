# SPDX-License-Identifier: GPL-2.0-or-later
"""Puts the members that many cases have stored on a few nodes, because a life takes too long to give each its own.

A sweep's cases all have the same members, mostly unchanged. So each state of a member is only tested once, under a name
of its own. If it refers to another member of its case, that one comes along.

An application may only read the members that have the highest value of some key, such as an epoch. They would hide all
changes to other keys, so each mutated key gets a fresh node.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import NamedTuple

from scapy_chitchat.capture.generated_cases import IPV6_ADDRESS
from scapy_chitchat.capture.mutation_labels import is_label, key_in
from scapy_chitchat.fuzz.strategies.keys import Update, member_ids, packed
from scapy_chitchat.fuzz.strategies.references import names_in, node_renamer
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.net.hosts import has_other_host
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.replay.spawned.live_test import StoredCase, StoredKey, StoredMember

MAX_DIGEST_BYTES = 24 * 1024
"""How much of a node's digest the members may fill. chitchat panics if its digest leaves no room for a delta."""

MAX_LIVES = 10
"""Each fresh node takes about five seconds, so beyond this number, several keys share one."""

_ENTRY_OVERHEAD = 45
"""The size of a digest entry without the member's name, and with room for the number that we may add to that."""

_MAX_RENAMED = 32 * 1024
"""A longer key or value keeps its member's old name, since a longer name could make it too large for the node."""


class DistinctMember(NamedTuple):
    """A member of a case, in a state that no earlier case has."""

    case: StoredCase
    member: StoredMember
    named: list[StoredMember]
    """The other members of the case that its values refer to."""


def distinct_members(cases: Iterable[StoredCase]) -> list[DistinctMember]:
    """Return each state of a member once, with the first case that has it."""
    distinct: dict[object, DistinctMember] = {}
    for case in cases:
        by_name = {member.id.node_id: member for member in case.members}
        for member in case.members:
            if member.state not in distinct:
                names = dict.fromkeys(key.value for key in member.keys if key.value != member.id.node_id)
                named = [by_name[name] for name in names if name in by_name]
                distinct[member.state] = DistinctMember(case, member, named)
    return list(distinct.values())


def batches(members: Sequence[DistinctMember], node: ChitchatId) -> Iterator[list[DistinctMember]]:
    """Divide the members among fresh nodes. The first case, which is closest to the message, gets one to itself."""
    closest = members[0].case
    real_keys = {(member.id.node_id, key) for member in closest.members for key in member.keys}
    groups: dict[object, list[DistinctMember]] = {}
    for distinct in members:
        if distinct.case is not closest:
            groups.setdefault(_mutated_key(distinct.case, real_keys), []).append(distinct)

    yield from _fitting([distinct for distinct in members if distinct.case is closest], node)
    lives = MAX_LIVES - 1
    for first in range(min(len(groups), lives)):
        yield from _fitting(chain(*islice(groups.values(), first, None, lives)), node)


def _mutated_key(case: StoredCase, real_keys: set[tuple[str, StoredKey]]) -> object:
    """Return a value that is equal for the cases that mutate the same key. A classic pcap file has no labels."""
    if is_label(case.comment):
        return key_in(case.comment)
    missing = real_keys - {(member.id.node_id, key) for member in case.members for key in member.keys}
    return frozenset(stored.key for _, stored in missing)


def _fitting(members: Iterable[DistinctMember], node: ChitchatId) -> Iterator[list[DistinctMember]]:
    """Divide the members among as few nodes as their digests allow."""
    batch: list[DistinctMember] = []
    shared = SharedNode(node, node.gossip_advertise_addr)
    for member in members:
        shared.add(member)
        if batch and shared.digest_bytes > MAX_DIGEST_BYTES:
            yield batch
            batch, shared = [], SharedNode(node, node.gossip_advertise_addr)
            shared.add(member)
        batch.append(member)
    yield batch


class SharedNode:
    """The members for one run of ``node``. They all advertise ``address``, unless they have IPV6_ADDRESS."""

    def __init__(self, node: ChitchatId, address: str) -> None:
        self.digest_bytes = 0
        self.updates: list[Update] = []
        """Each member's ID and keys."""
        self._node = node
        self._address = address
        self._names = {node.node_id}  # many applications ignore a member with their own name
        self._spare_ids: dict[str, Iterator[ChitchatId]] = {}
        """For each name that several members have, the IDs that look like it."""

    def add(self, distinct: DistinctMember) -> None:
        """Add a member, and those of the members it refers to that aren't there yet."""
        members = [distinct.member]
        for other in distinct.named:
            # A member that refers back needs a copy of its own, because the first one may get another name.
            refers_back = any(key.value == distinct.member.id.node_id for key in other.keys)
            if refers_back or other.id.node_id not in self._names:
                members.append(other)
        renamings = [(member.id, self._new_id(member)) for member in members]
        for member, (_, new_id) in zip(members, renamings, strict=True):
            keys = (_renamed(key, renamings) for key in member.keys)
            ops = [KeyValueOp(key, value, version, status) for version, (key, value, status) in enumerate(keys, 1)]
            self.updates.append(Update(new_id, ops, from_version=0))
            self.digest_bytes += len(member.id.node_id.encode()) + _ENTRY_OVERHEAD

    def messages(self) -> CaseMessages:
        """Return the messages that introduce the members to the node."""
        return packed(self.updates)

    def _new_id(self, member: StoredMember) -> ChitchatId:
        old = member.id
        name = old.node_id
        if name in self._names:  # an odd name may be the point of a case, so its first bearer keeps it
            spare_ids = self._spare_ids.setdefault(old.node_id, member_ids([old, self._node]))
            # With the name node-2, a member whose key is successor=node-2 would refer to itself by accident.
            avoided = names_in("\n".join(f"{key} {value}" for key, value, _ in member.keys), old)
            name = next(new for new, _, _ in spare_ids if new not in self._names and new not in avoided)
        self._names.add(name)
        address = IPV6_ADDRESS if old.gossip_advertise_addr == IPV6_ADDRESS else self._address
        return ChitchatId(name, old.generation_id, address)


def _renamed(stored: StoredKey, renamings: Sequence[tuple[ChitchatId, ChitchatId]]) -> StoredKey:
    """Return a key with the new names and addresses of the members that it mentions."""
    key, value, status = stored
    for old, new in renamings:
        if value == old.node_id:
            value = new.node_id
        elif len(key) + len(value) <= _MAX_RENAMED:
            rename = node_renamer(old, new)
            key, value = rename(key), rename(value)
    # A name such as localhost is safe, but localhost-2 would lead to another machine.
    if (key, value, status) == stored or has_other_host(key, value, bare_names=True):
        return stored
    return StoredKey(key, value, status)
