# SPDX-License-Identifier: GPL-2.0-or-later
"""Decodes messages into the engine's types: generations become small integers, and digests become columns.

Gossip is very repetitive. The same generations appear in every digest, and the same sections travel around the whole
cluster. So we decode each of them once, and cache the result.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Sequence
from itertools import count, repeat
from typing import TYPE_CHECKING, NamedTuple

from scapy_chitchat.cluster.traffic.digests import Digest, Places
from scapy_chitchat.records.checks import FATAL, delta_remarks
from scapy_chitchat.records.classes import KeyValueOp, Syn, SynAck
from scapy_chitchat.records.codec import decode, encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.outlines import Digest as DigestOutline
from scapy_chitchat.records.outlines import Outline, operations, outline
from scapy_chitchat.records.sections import sections
from scapy_chitchat.wire.headers import has_unknown_type

if TYPE_CHECKING:
    from scapy_chitchat.capture import CapturedMessage


class ReadSection(NamedTuple):
    """A decoded section of a delta: one subject's changes above a certain version."""

    subject: tuple[str, int, str]
    """The ChitchatId of the subject."""
    last_gc_version: int
    from_version_excluded: int
    key_values: Sequence[KeyValueOp]
    max_version: int
    """A replica's max_version after applying the section, or 0 if the section is empty."""
    fatal: str = ""
    """If the section makes nodes panic, the code of the check that it fails."""


class MessageContents(NamedTuple):
    """The parts of a message that the engine uses."""

    type: str
    """``Syn``, ``SynAck``, ``Ack`` or ``BadCluster``; empty for a type that only later versions of chitchat know."""
    cluster_id: str
    """The cluster_id of a Syn; empty for other types."""
    digest: Digest | None
    sections: tuple[tuple[int, ReadSection], ...]
    """The sections of the delta, as (subject, section) pairs."""


_LARGE_SYN_ACK = 1 << 15
"""The length from which a SynAck may have a digest near the limit."""


def digest_size(syn_ack: CapturedMessage) -> int:
    """Return the size of a SynAck's digest in bytes. For a small SynAck, the size of the message is close enough."""
    length = len(syn_ack.data)
    if length < _LARGE_SYN_ACK:
        return length
    record = decode(syn_ack.data, limit=syn_ack.limit)  # the message would keep its records, at ten times its size
    assert isinstance(record, SynAck)
    return len(encode(Syn(record.version, digest=record.digest)))


_MAX_LAYOUTS = 1024
"""The size of the cache of digest layouts. It is emptied when it is full."""


class Roster(dict[tuple[str, int, str], int]):
    """Maps each ChitchatId to a small integer, which is assigned on first lookup. All clusters share one roster."""

    def __init__(self) -> None:
        super().__init__()
        self.ids: list[ChitchatId] = []
        """The ChitchatId of each generation, by its number."""
        self.by_address: dict[str, list[int]] = {}
        """The generations that advertise an address."""
        self._layouts: dict[object, tuple[Places, tuple[int, ...] | None]] = {}
        """For the names in a digest: the places of the generations, and which entries count if one has several."""
        self._places: dict[tuple[int, ...], Places] = {}
        """The one object with the places of these generations, so that equal orders are found by identity."""
        self._sections = Sections(self)

    def __missing__(self, identity: tuple[str, int, str]) -> int:
        generation = self[identity] = len(self.ids)
        self.ids.append(ChitchatId(*identity))
        self.by_address.setdefault(self.ids[generation].gossip_advertise_addr, []).append(generation)
        return generation

    def read(self, message: CapturedMessage) -> MessageContents | None:
        """Return the contents of a message, or None if it is invalid or truncated."""
        outlined, message.outline = message.outline, None
        try:
            return self._contents(outlined or outline(message.datagram.data, message.limit))
        except ValueError:
            # something in the bytes is unusual: read them as a node would have written them
            record, data = message.message, message.datagram.data
            if record is not None:
                return self._contents(outline(encode(record), message.limit))
            return MessageContents("", "", None, ()) if has_unknown_type(data) else None

    def _contents(self, outlined: Outline) -> MessageContents:
        """Convert the result of ``outline``. Raise ValueError if a node would drop the message."""
        digest = None if outlined.digest is None else self.digest(outlined.digest)
        sections = self._sections.of_delta(outlined.delta, outlined.version) if outlined.delta else ()
        return MessageContents(outlined.type, outlined.cluster_id or "", digest, sections)

    def digest(self, outlined: DigestOutline) -> Digest:
        """Convert a digest from ``outline`` into columns. If a generation has several entries, the last one wins."""
        layout, values = outlined
        places, counting = self._layouts.get(layout) or self._add_layout(outlined)
        columns = [array("Q", values[column]) for column in layout.slices]
        if counting is not None:
            columns = [array("Q", map(column.__getitem__, counting)) for column in columns]
        return Digest(places, *columns)

    def _add_layout(self, outlined: DigestOutline) -> tuple[Places, tuple[int, ...] | None]:
        layout, _ = outlined
        if len(self._layouts) >= _MAX_LAYOUTS:
            self.forget_layouts()
        generations = tuple(map(self.__getitem__, layout.heads))
        last = {generation: place for place, generation in enumerate(generations)}
        places = self._places.setdefault(tuple(last), dict(zip(last, count())))
        entry = self._layouts[layout] = places, None if len(last) == len(generations) else tuple(last.values())
        return entry

    def forget_layouts(self) -> None:
        """Empty the cache of digest layouts. Call this after forgetting generations."""
        self._layouts.clear()
        self._places.clear()


_MAX_SECTIONS = 20_000
"""The size of the cache of sections. It is emptied when it is full."""
_MAX_BYTES = 1 << 21
"""The same limit in encoded bytes. The decoded sections take about ten times as much memory."""


class Sections(dict[tuple[bytes, int], tuple[int, ReadSection]]):
    """A cache that maps a section's bytes and protocol version to its subject and its decoded form.

    Identical sections normally share one object, which lets the engine recognize a section that it has already stored.
    """

    def __init__(self, roster: Roster) -> None:
        super().__init__()
        self._roster = roster
        self._bytes = 0

    def __missing__(self, key: tuple[bytes, int]) -> tuple[int, ReadSection]:
        data, protocol = key
        (section,) = sections(items := operations(data, protocol))
        node = section.node
        key_values = [change for change in section.changes if isinstance(change, KeyValueOp)]
        fatal = next((each.code for each in delta_remarks(items, protocol) if each.code in FATAL), "")
        numbers = node.last_gc_version, node.from_version_excluded
        read = ReadSection(id_of(node), *numbers, key_values, section.reached, fatal)
        if len(self) >= _MAX_SECTIONS or self._bytes >= _MAX_BYTES:
            self.clear()
            self._bytes = 0
        self._bytes += len(data)
        entry = self[key] = self._roster[read.subject], read
        return entry

    def of_delta(self, delta: Iterable[bytes], protocol: int) -> tuple[tuple[int, ReadSection], ...]:
        """Return a delta's (subject, section) pairs. Raise ValueError if a node would drop the message."""
        found = tuple(map(self.__getitem__, zip(delta, repeat(protocol))))
        if len(found) > 1 and len(dict(found)) < len(found):
            raise ValueError("a generation has two sections")
        return found
