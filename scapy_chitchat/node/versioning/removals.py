# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides how nodes learn that a key is gone from a simulated member's list. Read versions.py first.

The protocol can only mark a key as deleted, so nodes have to learn about a removal some other way. A lease counts as
*running* until a node's digest shows that it has expired. The rules continue from those in numbering.py, and we apply
the first of these three that matches:

5. Nothing happens if we never sent a value for the key, or if it's a tombstone or a lease that ``last_gc_version``
   covers, which is normal garbage collection.
6. If only tombstones and expired leases are gone, and a reset would renew a running lease or briefly hide the keys of a
   large member, the removed keys *linger*: nodes keep getting a tombstone with the same version.
7. Otherwise, we make nodes reset. That takes the next version as ``last_gc_version``, unless the user has raised it
   above all announced versions.

A reset has some side effects to make up for:

8. Nodes would discard the leases, so we resend the running ones, oldest first. The expired ones are left out.
9. A node that has reset is at the version of the newest key that it kept. If we once sent a newer key, a peer that
   hasn't reset yet looks more up to date, and could hand a removed key back. So we resend the newest remaining key,
   even if it's a tombstone, and write its version back if we chose all of the member's versions.
10. A script may later collect garbage by raising ``last_gc_version`` to that key's version. Unless there were leases,
    nodes have nothing more to drop, and chitchat 0.9 would lose keys. So we keep announcing the reset's version.

Some side effects remain. A reset renews the running leases, and clears a lease from every node if it has expired on
one. A lingering key stays on a node until that node's garbage collection runs. And a node may keep a removed key if the
member needs several datagrams, or if the node has been away for longer than its peers' grace period.
"""

from collections.abc import Sequence

from scapy_chitchat.node.versioning.numbering import Numbering, SentKey
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
lazy from scapy_chitchat.node.members import KeyValue

_LARGE_MEMBER = MAX_DATAGRAM // 2
"""A member with more bytes of keys than this may not fit in one answer, next to the digest and the other members."""
_MIN_LINGERING = 100
"""How many tombstones we keep for nodes that have been away, even after another node has collected them."""
_KEY_OVERHEAD = 14
"""The bytes that a key takes up in a message, apart from its name and value."""


class Removals:
    """Applies the rules above to one member."""

    def __init__(self, numbering: Numbering) -> None:
        self._numbering = numbering
        self._had_value: set[str] = set()
        self._lingering: list[KeyValueOp] = []
        self._collectable: set[int] = set()
        """The version of every tombstone and lease that we have sent."""
        self._expired_up_to = 0
        self._gc_substitutes: dict[int, int] = {}  # rule 10

    def note_sent(self, keys: Sequence[SentKey]) -> None:
        """Record the keys that nodes get from now on."""
        self._had_value.update(key.key for key in keys if key.status != "Delete")
        self._collectable.update(key.version for key in keys if key.status != "Set")

    def note_digest(self, entry: NodeDigest) -> None:
        """Learn which leases have expired. A node that collects a key takes its version as ``last_gc_version``."""
        if entry.last_gc_version > self._numbering.announced_gc and entry.last_gc_version in self._collectable:
            self._expired_up_to = max(self._expired_up_to, entry.last_gc_version)

    def gc_version_to_send(self) -> int:
        """Return the ``last_gc_version`` for an answer (rule 10)."""
        version = self._numbering.gc_version
        return self._gc_substitutes.get(version, version)

    def keys_for_node(self, keys: Sequence[SentKey], its_gc_version: int) -> list[SentKey]:
        """Add the lingering tombstones. Leave out those, and the expired leases, that the node would discard anyway."""
        # If such keys fill a datagram, chitchat 0.9 keeps asking for them, and never gets the others.
        discarded = max(self.gc_version_to_send(), its_gc_version)
        useful = (key for key in keys if key.version > discarded or not self._has_expired(key, key.version))
        return [*useful, *(key for key in self._lingering if key.version > discarded)]

    def deliver(self, before: Sequence[SentKey], keys: list[KeyValue]) -> None:
        """Apply the rules to whatever was sent ``before``, but is no longer among the ``keys``."""
        gone = self._had_value - {key.key for key in keys}

        def needs_delivery(key: SentKey) -> bool:
            return key.key in gone and not self._is_collected(key)

        if removed := list(filter(needs_delivery, before)):
            are_dead = all(key.status == "Delete" or self._has_expired(key, key.version) for key in removed)
            unexpired = [key for key in keys if not self._has_expired(key, self._numbering.sent_version(key))]
            has_running_lease = any(key.status == "DeleteAfterTtl" for key in unexpired)
            if are_dead and (has_running_lease or _size(keys) > _LARGE_MEMBER):
                self._lingering += (KeyValueOp(key.key, "", key.version, "Delete") for key in removed)
                self._numbering.keep_announcing(max(key.version for key in removed))
            else:
                self._reset(unexpired)
        lingering = list(filter(needs_delivery, self._lingering))
        older, recent = lingering[:-_MIN_LINGERING], lingering[-_MIN_LINGERING:]
        self._lingering = [key for key in older if key.version > self._expired_up_to] + recent

    def _reset(self, unexpired: list[KeyValue]) -> None:
        """Apply rules 7 to 9."""
        numbering = self._numbering
        keys = sorted(unexpired, key=numbering.sent_version)
        current = {key.key: key for key in keys}.values()  # a name may be listed twice
        leases = [key for key in current if key.status == "DeleteAfterTtl"]
        is_done_by_user = numbering.member.last_gc_version > max(numbering.announced_max, numbering.announced_gc)
        if is_done_by_user:
            numbering.adopt_reset()
        elif not numbering.start_reset(len(leases)):
            return

        gc_version = numbering.gc_version
        for lease in leases:
            if numbering.sent_version(lease) <= gc_version:
                numbering.resend(lease)
        if is_done_by_user:
            return  # this may be a copy of a real member, whose next version we must not take

        kept = (key for key in keys if key.status == "Set" or numbering.sent_version(key) > gc_version)
        if keys and max(map(numbering.sent_version, kept), default=0) < numbering.announced_key:
            newest = keys[-1]
            numbering.resend(newest)
            numbering.write_back(newest)
            if not leases:
                self._gc_substitutes = {numbering.member.max_version: gc_version}

    def _has_expired(self, key: SentKey, sent_version: int) -> bool:
        return key.status == "DeleteAfterTtl" and sent_version <= self._expired_up_to

    def _is_collected(self, key: SentKey) -> bool:
        gc_version = self._numbering.gc_version
        if key.status == "Set" or key.version > gc_version:
            return False
        # A script that picks a taken version wants nodes to reset, and doesn't know that they are already past it.
        wants_reset = gc_version in self._numbering.taken and gc_version not in self._numbering.used
        return key.status == "Delete" or not wants_reset


def _size(keys: list[KeyValue]) -> int:
    return sum(len((key.key + key.value).encode()) + _KEY_OVERHEAD for key in keys)
