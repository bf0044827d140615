# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks whether a node holds what it was sent: compares the sent messages with the node's answers."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from scapy_chitchat.node.members import KeyValue
from scapy_chitchat.node.probe_answers import ToldMember
from scapy_chitchat.records.classes import KeyValueOp, Syn
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, sections
from scapy_chitchat.replay.messages import Outgoing
from scapy_chitchat.replay.player import Channel
from scapy_chitchat.util.text import printable
from scapy_chitchat.wire.protocol import DeletionStatus


@dataclass
class _SentMember:
    """A member of the cluster, as the sent messages describe it, with the latest version of each key."""

    last_gc_version: int = 0
    reached: int = 0
    keys: dict[str, KeyValueOp] = field(default_factory=dict)

    def take(self, section: Section) -> None:
        """Add the key-values and versions that a section of a delta has for the member."""
        collected = section.node.last_gc_version
        if section.node.from_version_excluded == 0 and collected > max(self.last_gc_version, self.reached):
            self.keys.clear()  # the section replaces the whole member
        self.last_gc_version = max(self.last_gc_version, collected)
        for op in section.changes:
            if isinstance(op, KeyValueOp) and op.version > getattr(self.keys.get(op.key), "version", 0):
                self.keys[op.key] = op
        self.reached = max(self.reached, section.reached)


class RecordingChannel:
    """Passes messages on to another channel, and remembers which members and key-values they contain."""

    def __init__(self, channel: Channel) -> None:
        self.cluster_id: str | None = None
        """The cluster_id of the last Syn."""
        self._channel = channel
        self.wait, self.finish = channel.wait, channel.finish
        self._members: dict[ChitchatId, _SentMember] = {}

    def send(self, message: Outgoing) -> None:
        """Record the members and key-values of a message, and pass it on to the other channel."""
        try:
            decoded = decode(message.data)
        except DecodeError:
            decoded = None  # the node refuses it, too
        if isinstance(decoded, Syn):
            self.cluster_id = decoded.cluster_id
        for entry in digest_of(decoded):
            self._members.setdefault(id_of(entry), _SentMember())
        for section in sections(delta_of(decoded)):
            self._members.setdefault(id_of(section.node), _SentMember()).take(section)
        self._channel.send(message)

    @property
    def members(self) -> int:
        """The number of members that were sent."""
        return len(self._members)

    @property
    def keys(self) -> int:
        """The number of keys that were sent."""
        return sum(len(member.keys) for member in self._members.values())

    def differences(self, members: Iterable[ToldMember]) -> Iterator[str]:
        """Yield a sentence for each member or key that was sent, but is missing or older in ``members``."""
        held = {id_of(member): member for member in members}
        for identity, sent in self._members.items():
            who = f"{printable(identity.node_id)} ({identity.gossip_advertise_addr}, {identity.generation_id})"
            member = held.get(identity)
            if member is None:
                yield f"{who} is missing"
                continue
            held_keys = {key_value.key: key_value for key_value in member.keys}
            for op in sent.keys.values():
                if difference := _difference(op, held_keys.get(op.key), member.last_gc_version):
                    yield f"{who}: {printable(op.key)} {difference}"


def _difference(sent: KeyValueOp, held: KeyValue | None, last_gc_version: int) -> str:
    """Return how the node's copy ``held`` of a key differs from what was sent; empty if it is the same or newer.

    ``last_gc_version``: the node has removed the keys that were deleted up to this version, so they are not missing.
    """
    if held is None:
        is_collected = DeletionStatus[sent.status].is_collectable and sent.version <= last_gc_version
        return "" if is_collected else f"is missing, but version {sent.version} was sent"
    if held.version < sent.version:
        return f"has version {held.version}, but version {sent.version} was sent"
    if held.version == sent.version and (held.value, held.status) != (sent.value, sent.status):
        return f"differs in version {sent.version}"
    return ""
