# SPDX-License-Identifier: GPL-2.0-or-later
"""Gives versions to the edits that a user makes to simulated members, so that real nodes receive all of them.

A node only asks for versions above the highest one it has. So before each answer, we compare every member with what
we announced last time, and write new versions into it by these rules:

1. An added or edited key gets the next version, unless the user gave it an unused one, which may be stale on purpose.
2. A key that was only rebuilt, with the same contents but an earlier version, gets its current version back.
3. If a key is gone, nodes must start over, so ``last_gc_version`` goes above every version that they can have. The
   exception is a deleted or expiring key that ``last_gc_version`` already covers, which is normal garbage collection.
4. Nodes that start over discard expiring keys up to ``last_gc_version``, so those keys get new versions. So does the
   newest key if a removed one was newer, or else a node would get the removed key back from a peer that still has it.
5. A rebuilt member doesn't fall back behind its last removal, because some nodes may not have heard about that yet.
"""

from __future__ import annotations

import logging
from collections import Counter
from copy import copy
from threading import Lock
from typing import TYPE_CHECKING, TypeAlias

from msgspec.structs import replace

from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

if TYPE_CHECKING:
    from scapy_chitchat.node.members import KeyValue, Member

_Key: TypeAlias = "tuple[KeyValue, KeyValue]"
"""The user's key, and our copy of it."""

_MAX_ABSENT, _MAX_ABSENT_PER_NODE = 100, 4
"""How many generations we remember after they have left, in case they come back."""


class ClusterHistory:
    """What our answers have said about each member."""

    def __init__(self) -> None:
        self._members: dict[ChitchatId, _MemberHistory] = {}
        """The most recently present members come first."""
        self._absent_limit = _MAX_ABSENT
        self._lock = Lock()  # several machines can share one Membership

    def announce(self, members: list[Member]) -> list[Member]:
        """Apply the rules to ``members``, and return copies of them that other threads won't edit while we answer."""
        present = {member.chitchat_id: member for member in members}  # of two with the same ID, the last one counts
        with self._lock:
            histories = {name: self._members.get(name) or _MemberHistory(member) for name, member in present.items()}
            self._absent_limit = max(self._absent_limit, len(present))  # the whole cluster may leave at once
            self._members = histories | self._recently_absent(present)
            copies = {id(member): histories[name].announce(member) for name, member in present.items()}
        return [copies.get(id(member), member) for member in members]

    def _recently_absent(self, present: dict[ChitchatId, Member]) -> dict[ChitchatId, _MemberHistory]:
        kept: dict[ChitchatId, _MemberHistory] = {}
        generations: Counter[str] = Counter()
        for name, history in self._members.items():
            has_room = len(kept) < self._absent_limit and generations[name.node_id] < _MAX_ABSENT_PER_NODE
            if has_room and name not in present:
                kept[name] = history
                generations[name.node_id] += 1
        return kept


class _MemberHistory:
    """What our answers have said about one member."""

    def __init__(self, member: Member) -> None:
        self._member = member
        initial_max = member._initial_max or member.max_version  # any key beyond this is an edit
        initial_keys = {key.version: copy(key) for key in member.keys if 0 < key.version <= initial_max}
        self._keys = list(initial_keys.values())
        self._used_versions = set(initial_keys)
        # These three are the highest that any node can have.
        self._key_version = max(initial_keys, default=0)
        self._max_version = self._last_gc_version = 0
        self._removal_gc_version = self._removal_max_version = 0
        self._latest = 0
        """While we number the edits, the highest version that is taken."""

    def announce(self, member: Member) -> Member:
        """Apply the rules to ``member``, which may be a replacement for the original, and return a copy of it."""
        keys = list(member.keys)
        is_edited = keys != self._keys
        if is_edited or member is not self._member:
            member.last_gc_version = max(member.last_gc_version, self._removal_gc_version)
            member.max_version = max(member.max_version, self._removal_max_version)
        if is_edited:
            self._take_edits(member, keys)
        announced = copy(member)
        announced.key_values = self._keys
        self._member = member
        self._max_version = max(self._max_version, self._key_version, announced.max_version)
        self._last_gc_version = max(self._last_gc_version, announced.last_gc_version)
        self._used_versions.add(announced.max_version)
        return announced

    def _take_edits(self, member: Member, originals: list[KeyValue]) -> None:
        keys = [(original, copy(original)) for original in originals]
        self._latest = max(self._max_version, member.max_version, *(key.version for _, key in keys))
        self._number_edits(member, keys)
        names = {key.key for _, key in keys}
        gone = [key for key in self._keys if key.key not in names]
        if any(key.status == "Set" or key.version > member.last_gc_version for key in gone):
            self._start_over(member, keys)
        # A node can panic if two keys have the same version, which only happens once the versions have run out.
        self._keys = list({key.version: key for _, key in keys}.values())
        newest = max((key.version for key in self._keys), default=0)
        member.max_version = max(member.max_version, newest)
        self._key_version = max(self._key_version, newest)

    def _number_edits(self, member: Member, keys: list[_Key]) -> None:
        """Apply rules 1 and 2."""
        by_version = {key.version: key for key in self._keys}
        by_name = {key.key: key for _, key in sorted(by_version.items())}
        for original, key in keys:
            if key == by_version.get(key.version):
                continue
            previous = by_name.pop(key.key, None)
            if self._is_free(original, member):
                self._used_versions.add(key.version)
            elif previous and 0 < key.version < previous.version and replace(key, version=previous.version) == previous:
                original._assigned = original.version = key.version = previous.version
            else:
                self._give_next_version(member, original, key)

    def _is_free(self, key: KeyValue, member: Member) -> bool:
        """Return whether the user gave an edited key a version that hasn't been used."""
        if key.version <= 0 or key.version in self._used_versions:
            return False
        if key.version > self._max_version:
            return True
        # A collected key may have had this version. We can't tell for a replacement, which may be an older snapshot.
        may_be_collected = member is self._member and key.version <= member.last_gc_version
        return key._assigned != key.version and not may_be_collected

    def _start_over(self, member: Member, keys: list[_Key]) -> None:
        """Apply rules 3 and 4."""
        keys = sorted(keys, key=lambda pair: pair[1].version)
        current = {key.key: (original, key) for original, key in keys}  # a name may be listed twice
        expiring = [(original, key) for original, key in current.values() if key.status == "DeleteAfterTtl"]
        if member.last_gc_version <= max(self._max_version, self._last_gc_version):
            version = max(self._latest, self._last_gc_version) + 1
            if version + len(expiring) > MAX_U64:
                _warn_of_no_versions(member)
                return
            member.last_gc_version = member.max_version = version
        member.max_version = max(member.max_version, self._max_version + 1)  # or no node would ask
        self._latest = max(self._latest, member.max_version)
        self._used_versions.add(member.max_version)
        self._removal_gc_version, self._removal_max_version = member.last_gc_version, member.max_version

        for original, key in expiring:
            if key.version <= member.last_gc_version:
                self._give_next_version(member, original, key)
        stored = [key.version for _, key in keys if key.status == "Set" or key.version > member.last_gc_version]
        if keys and max(stored, default=0) < self._key_version:
            self._give_next_version(member, *keys[-1])

    def _give_next_version(self, member: Member, original: KeyValue, key: KeyValue) -> None:
        collected = 0 if key.status == "Set" else member.last_gc_version
        version = max(self._latest, collected) + 1
        if version > MAX_U64:
            _warn_of_no_versions(member)
            return
        self._latest = original._assigned = original.version = key.version = version
        self._used_versions.add(version)


def _warn_of_no_versions(member: Member) -> None:
    logging.getLogger("scapy.runtime").warning(
        "%r has run out of versions, so nodes will miss edits until you give it a new generation_id", member.node_id
    )
