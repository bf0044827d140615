# SPDX-License-Identifier: GPL-2.0-or-later
"""What a node should have after a replay: the newest version of each key, and the highest heartbeat of each member.

There are two records, because they can differ. ``SentMember`` follows the messages as they go out. ``SelectedValues``
follows them before their gaps are filled, which can drop operations, and it also keeps contradicting values. Those
arise when a user edits one copy of a key that the capture has several times: a node keeps the first value that it
accepts for a version, and silently ignores the others.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from scapy_chitchat.records.classes import DeltaItem, KeyValueOp
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, keys_of, sections


@dataclass
class SentMember:
    """A member of the cluster as the sent messages describe it, with the latest version of each key."""

    heartbeat: int = 0
    """The highest heartbeat since the last section that could have reset the node's copy of the member."""
    last_gc_version: int = 0
    reached: int = 0
    """The highest version that was sent."""
    keys: dict[str, KeyValueOp] = field(default_factory=dict)

    def take(self, section: Section) -> None:
        """Add the key-values and versions that a section of a delta has for the member."""
        gc_version = section.node.last_gc_version
        if gc_version:
            # A reset sets the heartbeat to 0. Whether one happens depends on the node's state and on its release.
            self.heartbeat = 0
        if section.node.from_version_excluded == 0 and gc_version > max(self.last_gc_version, self.reached):
            self.keys.clear()  # the section replaces the whole member
        self.last_gc_version = max(self.last_gc_version, gc_version)
        for op in keys_of(section.changes):
            known_version = self.keys[op.key].version if op.key in self.keys else 0
            if op.version > known_version:
                self.keys[op.key] = op
        self.reached = max(self.reached, section.reached)


class Content(NamedTuple):
    """What a key holds in one of its versions."""

    value: str
    status: str


class NewestVersion(NamedTuple):
    """The highest version of a key, and each different content that it came with."""

    version: int
    contents: set[Content]


class SelectedValues:
    """The key-values in the messages that the user selected.

    A time limit can stop a replay after it has read a message, but before it has sent all of it. The node can't be
    expected to have those values, so the latest delta is *pending* until it has been sent or another one is read.
    """

    def __init__(self) -> None:
        self.members: defaultdict[ChitchatId, dict[str, NewestVersion]] = defaultdict(dict)
        """The keys of each member, under the ID that the member is sent with."""
        self._pending: list[tuple[ChitchatId, Section]] = []
        self._unsent_messages = 0

    def see(
        self, delta: Sequence[DeltaItem], new_id: Callable[[ChitchatId], ChitchatId], *, messages_to_send: int
    ) -> None:
        """Add a captured delta, which is about to be sent in this many messages. ``new_id`` renames its members."""
        self._record_pending()
        self._pending = [(new_id(id_of(section.node)), section) for section in sections(delta)]
        self._unsent_messages += messages_to_send

    def note_sent(self) -> None:
        """Note that one message has been sent."""
        self._unsent_messages -= 1
        if self._unsent_messages == 0:
            self._record_pending()

    def _record_pending(self) -> None:
        for member, section in self._pending:
            keys = self.members[member]
            for op in keys_of(section.changes):
                if op.key not in keys or op.version > keys[op.key].version:
                    keys[op.key] = NewestVersion(op.version, set())
                if op.version == keys[op.key].version:
                    keys[op.key].contents.add(Content(op.value, op.status))
        self._pending = []

    def forget(self, keys: Iterable[tuple[ChitchatId, str]]) -> None:
        """Stop expecting these keys, given as (member, key) pairs."""
        for member, key in keys:
            self.members[member].pop(key, None)
