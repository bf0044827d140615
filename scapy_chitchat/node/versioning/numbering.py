# SPDX-License-Identifier: GPL-2.0-or-later
"""Chooses the versions of one simulated member. Read versions.py first, which explains the terms.

1. A new or edited key gets the next version, unless the user gave it an unused one, which may be stale on purpose. In a
   member that is edited in place, the announced ``max_version`` and anything up to ``last_gc_version`` are replaced
   too.
2. A script that counts its own versions doesn't know which ones we have *taken* for resets and resent keys. If it gives
   one of them to a key, we resend that key.
3. The member never drops below a taken version, even if it's rebuilt, because some nodes may not have it yet.
4. A reset's ``last_gc_version`` stays *hidden* from the user's member while a lease there has that version or a lower
   one. Otherwise, the lease would be discarded in a copy or a new generation of the member.
"""

import logging
from copy import copy

from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.wire.protocol import MAX_U64
lazy from scapy_chitchat.node.members import KeyValue, Member

type SentKey = KeyValue | KeyValueOp


class Numbering:
    """Hands out versions during an answer, and writes them into the user's objects."""

    def __init__(self, member: Member, used: set[int], taken: set[int]) -> None:
        self.member = member
        self.used = used
        """Every version that one of the user's keys has had."""
        self.taken = taken
        """Every version that we have spent on a reset or a resent key."""
        self._resent: dict[int, int] = {}
        """The version that we send for each resent key, keyed by the version in the user's object."""
        self._written_back: dict[int, int] = {}
        """The reverse, for the keys whose objects show the version that we send (rule 9 in removals.py)."""

        # The highest versions that any node can have.
        self.announced_key = max(used, default=0)
        self.announced_max = self.announced_gc = 0

        self._floor_max = self._floor_gc = 0  # rule 3
        self._hidden_gc = 0  # rule 4
        self._latest = 0
        """Between ``begin_edits`` and ``finish_edits``, the highest version so far."""

    @property
    def gc_version(self) -> int:
        """The member's ``last_gc_version``, including a hidden one."""
        return max(self.member.last_gc_version, self._hidden_gc)

    def sent_version(self, key: KeyValue) -> int:
        """Return the version under which nodes know one of the user's keys."""
        return self._resent.get(key.version, key.version)

    # --- the steps of an answer, in order ---

    def begin_answer(self, member: Member, *, has_changed: bool) -> None:
        """Switch to the user's current object, and apply rule 3."""
        self.member = member
        if has_changed or member.max_version < self._floor_max:
            member.last_gc_version = max(member.last_gc_version, self._floor_gc)
            member.max_version = max(member.max_version, self._floor_max)

    def begin_edits(self, originals: list[KeyValue], previous: list[KeyValue]) -> list[KeyValue]:
        """Return the user's keys as if we had written nothing back, since the script may be using those versions too.

        ``previous`` has our copies from the last answer. We only change those, as another thread may read the user's.
        """
        keys = list(originals)
        for ours in previous:
            if own_version := self._written_back.get(ours.version):
                keys = [ours if key == ours else key for key in keys]
                ours.version = own_version
        self._latest = max(self.announced_max, self.member.max_version, *(key.version for key in keys))
        return keys

    def number(self, edited: KeyValue, *, is_rebuilt: bool) -> KeyValue:
        """Apply rules 1 and 2 to a new or edited key, and return a copy of it."""
        key = copy(edited)
        is_unused = key.version > 0 and key.version not in self.used
        is_ours = _is_ours(edited)
        if is_unused and not is_ours and key.version in self.taken:
            self.resend(key)
            is_covered_by_reset = key.version <= self.member.last_gc_version == self._floor_gc
            if key.status == "DeleteAfterTtl" and is_covered_by_reset:  # rule 4
                self._hidden_gc = self.gc_version
                self._set_gc_version(key.version - 1)
        elif not is_unused or self._is_outdated(key.version, is_ours=is_ours, is_rebuilt=is_rebuilt):
            key.version = self._next_version(key) or key.version
            _renumber(edited, key.version)
        self.used.add(key.version)
        return key

    def finish_edits(self, originals: list[KeyValue], keys: list[KeyValue]) -> list[SentKey]:
        """Return our copies of the ``keys`` as we send them, and bring the user's versions up to date."""
        if self._hidden_gc and all(key.version > self._hidden_gc for key in keys if key.status == "DeleteAfterTtl"):
            self._set_gc_version(self.gc_version)
            self._hidden_gc = 0
        # Once the versions have run out, two keys can share one. We then only send the last of them.
        sent = {self.sent_version(key): key for key in keys}
        self._resent = {key.version: version for version, key in sent.items() if version != key.version}
        self.member.max_version = max([self.member.max_version, *sent])
        self.announced_key = max([self.announced_key, *sent])
        as_sent = [
            key if version == key.version else KeyValueOp(key.key, key.value, version, key.status)
            for version, key in sent.items()
        ]
        self._redo_write_backs(originals, keys)
        return as_sent

    def note_announced(self, gc_version: int, max_version: int) -> None:
        """Record the versions in an answer."""
        self.announced_max = max(self.announced_max, self.announced_key, max_version)
        self.announced_gc = max(self.announced_gc, gc_version)

    # --- versions for removals.py ---

    def start_reset(self, lease_count: int) -> bool:
        """Take the next version as ``last_gc_version``. Return False if too few would be left for the leases."""
        version = max(self._latest, self.announced_gc) + 1
        if not self._is_available(version + lease_count):
            return False
        if any(key.status == "DeleteAfterTtl" for key in self.member.keys):  # rule 4, even if they have expired
            self._hidden_gc = version
            self._floor_gc = self.member.last_gc_version
        else:
            self._set_gc_version(version)
        self._take(version)
        return True

    def adopt_reset(self) -> None:
        """Keep the ``last_gc_version`` that the user has raised. Nodes only ask if ``max_version`` increases too."""
        self._floor_gc = self.member.last_gc_version
        self._take(max(self.member.max_version, min(self.announced_max + 1, MAX_U64)))

    def resend(self, key: KeyValue) -> None:
        """Send a key with the next version, without changing the user's object."""
        if version := self._next_version(key):
            self._resent[key.version] = version
            self._take(version)

    def write_back(self, resent: KeyValue) -> None:
        """Have ``finish_edits`` show a resent key's version in the user's object too."""
        if resent.version in self._resent:
            self._written_back[self._resent[resent.version]] = resent.version

    def keep_announcing(self, version: int) -> None:
        """Apply rule 3 to a version that is no longer in the user's list."""
        self._floor_max = max(self._floor_max, version)
        self.member.max_version = max(self.member.max_version, self._floor_max)

    # --- helpers ---

    def _redo_write_backs(self, originals: list[KeyValue], keys: list[KeyValue]) -> None:
        """Write back the versions that are still current, unless the user has chosen any of the keys' versions."""
        wanted, self._written_back = self._written_back, {}
        if not wanted:
            return
        are_all_ours = all(map(_is_ours, originals))
        for original, key in zip(originals, keys, strict=True):
            version = self.sent_version(key)
            if are_all_ours and wanted.get(version) == key.version:
                self._written_back[version] = key.version
                key.version = version
                _renumber(original, version)
            elif wanted.get(original.version) == key.version:
                _renumber(original, key.version)  # the write-back is over

    def _is_outdated(self, version: int, *, is_ours: bool, is_rebuilt: bool) -> bool:
        """Return whether nodes are past a version that no key has had, and the user didn't mean it to be stale."""
        if version > self.announced_max:
            return False
        if is_ours:
            return True
        if is_rebuilt:  # this may be an older snapshot
            return False
        # A collected key may have had it, or a handshake came just after the user raised max_version for this edit.
        return version <= self.member.last_gc_version or version == self.announced_max

    def _set_gc_version(self, version: int) -> None:
        self._floor_gc = self.member.last_gc_version = version

    def _take(self, version: int) -> None:
        self.taken.add(version)
        self._latest = max(self._latest, version)
        self._floor_max = self.member.max_version = version

    def _next_version(self, key: KeyValue) -> int | None:
        discarded = 0 if key.status == "Set" else self.gc_version
        version = max(self._latest, discarded) + 1
        if not self._is_available(version):
            return None
        self._latest = version
        return version

    def _is_available(self, version: int) -> bool:
        """Return whether a version fits in a message, and log a warning if it doesn't."""
        if version > MAX_U64:
            warning = "%r has run out of versions, so nodes will miss edits until you give it a new generation_id"
            logging.getLogger("scapy.runtime").warning(warning, self.member.node_id)
        return version <= MAX_U64


def _is_ours(key: KeyValue) -> bool:
    """Return whether we chose a key's version, either here or when its ``Member`` was created."""
    return getattr(key, "_assigned", 0) == key.version  # a KeyValueOp record works as a key too


def _renumber(key: KeyValue, version: int) -> None:
    key._moved_to = key._assigned = key.version = version
