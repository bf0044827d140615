# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns the user's edits to simulated members into versions that real nodes accept.

Three facts about nodes shape this code. A node only asks for versions above the highest one it has. If it hears of a
``last_gc_version`` above that, it *resets*: it drops the member's keys and fetches them all again. And it discards any
*tombstone* (``Delete``) or *lease* (``DeleteAfterTtl``) whose version is ``last_gc_version`` or lower.

We keep these invariants:

- Every edit reaches every node, unless the user gave it a stale version on purpose, or the versions have run out.
- No two keys are sent with the same version, since that can make a node panic.
- An unused version that the user chose stays in the user's object, even if we *resend* the key with a higher one.
- A lease that we know to have expired stays gone.

Before each answer, ``_MemberHistory`` compares a member with what we last announced. It passes the new and edited keys
to numbering.py, in the order of the list, and then lets removals.py deal with the keys that are gone. Those two files
state the rules, and tests/node/versioning/test_version_rules.py has an example of each.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from copy import copy
from threading import Lock
from typing import NamedTuple

from scapy_chitchat.node.versioning.numbering import Numbering, SentKey
from scapy_chitchat.node.versioning.removals import Removals
from scapy_chitchat.records.classes import NodeDigest
from scapy_chitchat.records.identity import ChitchatId
lazy from scapy_chitchat.node.members import KeyValue, Member

_WireId = tuple[str, int, int, bytes, int]
"""A member's ID as nodes compare it, from ``sort_key``. It starts with the node_id."""

_MAX_ABSENT, _MAX_ABSENT_PER_NODE = 100, 4
"""How many generations we remember after they have left, in case they come back. A large cluster raises the first."""


class Announced(NamedTuple):
    """A member as we send it. Unlike the user's ``Member``, another thread can't edit it while we answer."""

    chitchat_id: ChitchatId
    last_gc_version: int
    max_version: int
    keys: Sequence[SentKey]


class _MemberHistory:
    """Finds out what the user has changed in one generation of a member."""

    def __init__(self, member: Member, before_restart: _MemberHistory | None) -> None:
        """``before_restart``: the history of the same object, if the user has changed its ID in place."""
        initial_max = member._initial_max or member.max_version  # any key beyond this is an edit
        by_version: dict[int, KeyValue] = {}
        for key in member.keys:
            earlier = by_version.get(key.version)
            is_repeated = earlier is not None and earlier.key == key.key
            if is_repeated and key.version == member._shared_version:
                continue  # treat it as an edit, so that the last value gets the higher version
            if 0 < key.version <= initial_max:
                by_version[key.version] = copy(key)
        self._keys = list(by_version.values())
        """Copies of the user's keys, as of the last answer."""
        self._sent: Sequence[SentKey] = self._keys
        """The same keys, with the versions that we send."""
        taken = before_restart.numbering.taken if before_restart else ()
        self.numbering: Numbering = Numbering(member, used=set(by_version), taken=set(taken))
        self._removals = Removals(self.numbering)
        self._removals.note_sent(self._sent)

    def announce(self, member: Member, known: NodeDigest | None, *, to_node: bool) -> Announced:
        """Return what to send for ``member``, which may be a new object. ``known`` is its entry in the Syn's digest."""
        if known:
            self._removals.note_digest(known)
        keys = list(member.keys)
        is_edited = keys != self._keys
        is_rebuilt = member is not self.numbering.member
        self.numbering.begin_answer(member, has_changed=is_edited or is_rebuilt)
        if is_edited:
            self._take_edits(keys, is_rebuilt=is_rebuilt)

        gc_version, max_version = self._removals.gc_version_to_send(), member.max_version
        self.numbering.note_announced(gc_version, max_version)
        sent = self._sent
        is_behind = known is None or known.max_version < max_version
        if to_node and is_behind:  # a probe only gets the keys in the user's list
            sent = self._removals.keys_for_node(sent, known.last_gc_version if known else 0)
        return Announced(member.chitchat_id, gc_version, max_version, sent)

    def _take_edits(self, keys: list[KeyValue], *, is_rebuilt: bool) -> None:
        comparable = self.numbering.begin_edits(keys, self._keys)
        previous = {key.version: key for key in self._keys}
        copies = []
        for key in comparable:
            old = previous.get(key.version)
            copies.append(old if old == key else self.numbering.number(key, is_rebuilt=is_rebuilt))
        self._keys = copies
        self._removals.deliver(self._sent, copies)
        self._sent = self.numbering.finish_edits(keys, copies)
        self._removals.note_sent(self._sent)


class ClusterHistory:
    """Finds the history of each member, and forgets those that are long gone."""

    def __init__(self) -> None:
        self._members: dict[_WireId, _MemberHistory] = {}
        """The most recently present members come first."""
        self._absent_limit = _MAX_ABSENT
        self._lock = Lock()  # several machines can share one Membership

    def announce(
        self, present: Mapping[_WireId, Member], digest: Mapping[_WireId, NodeDigest], *, to_node: bool
    ) -> list[Announced]:
        """Return what to send for each of the ``present`` members, in answer to a Syn with this ``digest``."""
        with self._lock:
            by_object = {id(history.numbering.member): history for history in reversed(self._members.values())}
            histories = {
                name: self._members.get(name) or _MemberHistory(member, by_object.get(id(member)))
                for name, member in present.items()
            }
            self._absent_limit = max(self._absent_limit, len(present))  # the whole cluster may leave at once
            self._members = histories | self._recently_absent(present)
            return [histories[name].announce(present[name], digest.get(name), to_node=to_node) for name in present]

    def _recently_absent(self, present: Mapping[_WireId, Member]) -> dict[_WireId, _MemberHistory]:
        kept: dict[_WireId, _MemberHistory] = {}
        generations: Counter[str] = Counter()
        for name, history in self._members.items():
            node_id = name[0]
            if name not in present and len(kept) < self._absent_limit and generations[node_id] < _MAX_ABSENT_PER_NODE:
                kept[name] = history
                generations[node_id] += 1
        return kept
