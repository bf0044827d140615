# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out what one message has changed on a node, by comparing a view of the node before and after it.

The node and its peers change their own keys meanwhile, so a message only gets the credit for what it carries:

- A *member* counts if the message names it, and the node has begun to list it.
- A *key* counts if the node now holds it with the message's value, version and status, and didn't before.
- A *removed* key counts if the message has reset its member.
- A member's *versions* count if the message has reset it, or if its ``max_version`` has changed to a version that is in
  the message, and that none of those keys accounts for. The node refuses the member's changes up to that version.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.capture.decode_cache import RECENT
from scapy_chitchat.node.probing.view import NodeView
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, keys_of, reached, sections
from scapy_chitchat.records.skimming import SkimOutcome, skim_streams
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import DeletionStatus, MessageType

_TOO_LARGE = "the node has stored a value that is too large for it to send"
_UNREADABLE = "we can't decode one of the message's blocks, but the node might"
_UNLISTED = "the node no longer lists one of the message's members"
_RETURNED = "the node may already have had one of the members, without listing it"


@dataclass
class Changes:
    """What we have seen a message do to the node. ``MessageOutcome`` describes the lists."""

    members: list[ChitchatId] = field(default_factory=list)
    keys: list[KeyValueOp] = field(default_factory=list)
    removed: list[KeyValueOp] = field(default_factory=list)
    versions: list[NodeDigest] = field(default_factory=list)
    has_oversized_value: bool = False
    incomplete: str = ""

    def __bool__(self) -> bool:
        return bool(self.members or self.keys or self.removed or self.versions or self.has_oversized_value)


class Comparison:
    """Remembers what a node holds about the members of a message. Create it just before the message is sent."""

    def __init__(self, view: NodeView, sent: CapturedMessage) -> None:
        self._view = view
        self._contents = _contents_of(sent)
        self._members_before = view.members
        owners = (id_of(section.node) for section in self._contents.sections)
        self._keys_before = {member: dict(view.keys_of(member)) for member in owners}

    @property
    def carried_versions(self) -> dict[ChitchatId, int]:
        """The version that the message reaches for each member in its delta."""
        return {id_of(section.node): section.reached for section in self._contents.sections}

    def changes(self, answer: CapturedMessage | None, *, is_marker_answered: bool) -> Changes:
        """Update the view, and return the message's changes. Raises NodeGoneError or ProbeError."""
        view, contents = self._view, self._contents
        stuck = view.update(self._keys_before, has_just_answered=is_marker_answered)
        new_members = view.members.keys() - self._members_before.keys()
        changes = Changes(members=[member for member in contents.members if member in new_members])
        if not view.ever_known.isdisjoint(changes.members):
            changes.incomplete = _RETURNED
        if answer and type_of(answer.data) in (MessageType.SynAck, MessageType.Ack):  # so it has read the digest
            view.ever_known.update(contents.digest_members)
        for section in contents.sections:
            self._add_section(changes, section, is_stuck=id_of(section.node) in stuck)
        if not contents.is_complete:
            changes.incomplete = _UNREADABLE
        return changes

    def _add_section(self, changes: Changes, section: Section, *, is_stuck: bool) -> None:
        member = id_of(section.node)
        before, after = self._members_before.get(member), self._view.members.get(member)
        if after is None:
            if member in self._view.ever_known:
                changes.incomplete = _UNLISTED
            return
        keys_before, keys_after = self._keys_before[member], self._view.keys_of(member)
        stored = _stored_keys(section, keys_before, keys_after)
        changes.keys += stored

        has_reset = self._has_reset(section, before, after)
        if has_reset:
            changes.removed += _removed_keys(keys_before, keys_after)
            if member in self._view.partly_known:
                changes.incomplete = _TOO_LARGE

        has_new_version = after.max_version != (before.max_version if before else 0)
        if has_reset or (has_new_version and after.max_version in _unlisted_versions(section, stored)):
            changes.versions.append(after)
        if is_stuck and has_new_version and keys_of(section.changes):
            changes.has_oversized_value = True
            changes.incomplete = _TOO_LARGE

    def _has_reset(self, section: Section, before: NodeDigest | None, after: NodeDigest) -> bool:
        """Return True if a section has reset its member. ``before`` and ``after`` are that member's digest entries."""
        has_collected_garbage = after.last_gc_version > (before.last_gc_version if before else 0)
        if not has_collected_garbage or after.last_gc_version != section.node.last_gc_version:
            return False
        # The node's own garbage collection can reach the same version. But only a reset sets the heartbeat back to 0,
        # and removes keys that weren't deleted.
        if before is None or after.heartbeat == 0 or after.heartbeat < before.heartbeat:
            return True
        member = id_of(after)
        removed = _removed_keys(self._keys_before[member], self._view.keys_of(member))
        return not all(DeletionStatus[key.status].is_collectable for key in removed)


def version_conflicts(view: NodeView, sent: CapturedMessage) -> list[KeyValueOp | None]:
    """Find the changes that a node doesn't have but would ignore as too old. Return what it has with those versions."""
    conflicts = []
    for section in _contents_of(sent).sections:
        member = id_of(section.node)
        max_version = view.members[member].max_version if member in view.members else 0
        old = [op for op in keys_of(section.changes) if 0 < op.version <= max_version]
        by_version = {op.version: op for op in view.keys_of(member).values()} if old else {}
        conflicts += [by_version.get(op.version) for op in old if by_version.get(op.version) != op]
    return conflicts


class _Contents(NamedTuple):
    """What a node could find in a message."""

    digest_members: list[ChitchatId]
    sections: list[Section]
    is_complete: bool = True

    @property
    def members(self) -> list[ChitchatId]:
        return list(dict.fromkeys([*self.digest_members, *(id_of(section.node) for section in self.sections)]))


def _contents_of(sent: CapturedMessage) -> _Contents:
    """Return the members and sections of a message, even if only some releases accept it."""
    decoded = RECENT[sent.data, sent.limit]
    if decoded.refusal is None:
        return _contents(digest_of(decoded.message), delta_of(decoded.message))
    streams = skim_streams(sent.data)
    if streams is None:  # every node drops it
        return _Contents([], [])
    lists: dict[str, Any] = {"digest": (), "delta": ()}
    lists |= decoded.refusal.read_values  # this has a digest that isn't compressed
    lists |= {name: stream.items for name, stream in streams.items()}
    is_complete = all(stream.outcome is not SkimOutcome.UNKNOWN for stream in streams.values())
    return _contents(lists["digest"], lists["delta"])._replace(is_complete=is_complete)


def _contents(digest: Sequence[NodeDigest], delta: Sequence[Any]) -> _Contents:
    return _Contents(list(map(id_of, digest)), sections(delta))


def _stored_keys(
    section: Section, before: Mapping[str, KeyValueOp], after: Mapping[str, KeyValueOp]
) -> list[KeyValueOp]:
    """Return the changes in a section that the node holds now, and didn't before."""
    stored = {}
    for carried in keys_of(section.changes):
        held = after.get(carried.key)
        if held is None or held == before.get(carried.key):
            continue
        if (held.value, held.version, held.status) == (carried.value, carried.version, carried.status):
            stored[held.key] = held
    return list(stored.values())


def _removed_keys(before: Mapping[str, KeyValueOp], after: Mapping[str, KeyValueOp]) -> list[KeyValueOp]:
    return [before[key] for key in sorted(before.keys() - after.keys())]


def _unlisted_versions(section: Section, stored: list[KeyValueOp]) -> set[int]:
    """Return the versions in a section that none of the ``stored`` keys has."""
    return set(map(reached, section.changes)) - {key.version for key in stored}
