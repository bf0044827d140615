# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads what a node holds from its answer to a probe."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cached_property

from msgspec import structs

from scapy_chitchat.deprecated import ViewRuns
from scapy_chitchat.records.classes import Ack, KeyValueOp, Message, NodeDigest, SynAck
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, sections


class View(ViewRuns):
    """A node's knowledge of its cluster, by its answer to a probe. Empty if the answer is no SynAck and no Ack."""

    def __init__(self, answer: bytes) -> None:
        self._answer = answer

    @property
    def size(self) -> int:
        """The length of the answer in bytes."""
        return len(self._answer)

    @cached_property
    def _message(self) -> Message | None:
        try:
            message = decode(self._answer)
        except DecodeError:
            return None
        return message if isinstance(message, SynAck | Ack) else None

    @cached_property
    def generations(self) -> Mapping[ChitchatId, NodeDigest]:
        """The digest entry of each generation that the node knows."""
        return {id_of(entry): entry for entry in digest_of(self._message)}

    def keys(self, generation: ChitchatId) -> Mapping[str, KeyValueOp]:
        """Return the key-values of a generation by key, deleted ones too. The answer may not have had room for all."""
        section = self._sections.get(generation)
        return {op.key: op for op in section.changes if isinstance(op, KeyValueOp)} if section else {}

    def holds(self, entries: Iterable[NodeDigest]) -> bool:
        """Return True if the node knows the generation of each entry, with all versions up to its max_version."""
        known_entries = [(self.generations.get(id_of(entry)), entry) for entry in entries]
        return all(known is not None and known.max_version >= entry.max_version for known, entry in known_entries)

    def lacks(self, generation: ChitchatId, keys: Iterable[KeyValueOp]) -> bool:
        """Return True if one of these key-values of the generation is missing, although the answer had room for it.

        An answer has the lowest versions first. So key-values above the last version in the answer had no room.
        """
        present = self.keys(generation)
        end = self._sections[generation].reached if generation in self._sections else 0
        return any(op.key not in present and op.version <= end for op in keys)

    def digest_without(self, generation: ChitchatId) -> list[NodeDigest]:
        """Return a digest with all generations but one. A node that gets this digest answers with that one only.

        The heartbeats are 0, because the node would take a higher heartbeat than it knows as a sign of life.
        """
        return [structs.replace(entry, heartbeat=0) for known, entry in self.generations.items() if known != generation]

    @cached_property
    def _sections(self) -> Mapping[ChitchatId, Section]:
        return {id_of(section.node): section for section in sections(delta_of(self._message))}
