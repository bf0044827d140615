# SPDX-License-Identifier: GPL-2.0-or-later
"""Decodes messages into the engine's types: generations become small integers, and digests become columns.

Gossip is very repetitive. The same generations appear in every digest, and the same sections travel around the whole
cluster. So we decode each of them once, and cache the result.
"""

from array import array
from collections.abc import Iterable, Sequence
from itertools import count, repeat
from typing import NamedTuple

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster.traffic.digests import Digest, Places
from scapy_chitchat.records.checks import FATAL, delta_remarks
from scapy_chitchat.records.classes import KeyValueOp, Syn, SynAck
from scapy_chitchat.records.codec import decode, encode
from scapy_chitchat.records.growth import full_size
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.outlines import Digest as DigestOutline
from scapy_chitchat.records.outlines import Outline, operations, outline
from scapy_chitchat.records.sections import keys_of, sections
from scapy_chitchat.wire.encoding.headers import has_unknown_type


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
"""Below this size, a SynAck's digest is nowhere near the datagram limit, so its exact size doesn't matter."""


def digest_size(syn_ack: CapturedMessage) -> int:
    """Return the size of a SynAck's digest in bytes. For a small SynAck, the size of the message is close enough."""
    length = len(syn_ack.data)
    if length < _LARGE_SYN_ACK:
        return length
    # Avoid ``syn_ack.message``, which would keep the records in memory, at many times the message's size.
    record = decode(syn_ack.data, limit=syn_ack.limit)
    assert isinstance(record, SynAck)
    return len(encode(Syn(record.version, digest=record.digest)))


_MAX_LAYOUTS = 1024
"""The size of the cache of digest layouts. It is emptied when it is full."""


class _ColumnPlan(NamedTuple):
    """How to turn the digests with one particular list of generations into columns."""

    places: Places
    kept_entries: tuple[int, ...] | None
    """If a generation is listed more than once, the indexes of the entries to keep. Otherwise None."""


class Roster(dict[tuple[str, int, str], int]):
    """Maps each ChitchatId to a small integer, which is assigned on first lookup. All clusters share one roster."""

    bytes_read = 0
    """The decompressed size of all the messages so far."""

    def __init__(self) -> None:
        super().__init__()
        self.ids: list[ChitchatId] = []
        """The ChitchatId of each generation, by its number."""
        self.by_address: dict[str, list[int]] = {}
        """The generations that advertise an address."""
        self._layouts: dict[object, _ColumnPlan] = {}
        self._shared_places: dict[tuple[int, ...], Places] = {}
        """One ``Places`` object per order of generations, so that digests.py can compare orders with ``is``."""
        self._sections = Sections(self)

    def __missing__(self, identity: tuple[str, int, str]) -> int:
        generation = self[identity] = len(self.ids)
        self.ids.append(ChitchatId(*identity))
        self.by_address.setdefault(self.ids[generation].gossip_advertise_addr, []).append(generation)
        return generation

    def read(self, message: CapturedMessage) -> MessageContents | None:
        """Return the contents of a message, or None if it is invalid or truncated."""
        # ``sightings`` may have parsed the message already. Take its result, and free it.
        outlined = message.outline
        message.outline = None
        try:
            if outlined is None:
                outlined = outline(message.datagram.data, message.limit)
            self.bytes_read += full_size(message.datagram.data, outlined.streams)
            return self._contents(outlined)
        except ValueError:
            return self._read_unusual(message)

    def _read_unusual(self, message: CapturedMessage) -> MessageContents | None:
        """Read a message that the fast parser rejected, by decoding it fully and encoding it the way a node would."""
        record = message.message
        if record is not None:
            return self._contents(outline(encode(record), message.limit))
        if has_unknown_type(message.datagram.data):
            return MessageContents(type="", cluster_id="", digest=None, sections=())
        return None

    def _contents(self, outlined: Outline) -> MessageContents:
        """Convert the result of ``outline``. Raise ValueError if a node would drop the message."""
        digest = None if outlined.digest is None else self.digest(outlined.digest)
        sections = self._sections.of_delta(outlined.delta, outlined.version) if outlined.delta else ()
        return MessageContents(outlined.type, outlined.cluster_id or "", digest, sections)

    def digest(self, outlined: DigestOutline) -> Digest:
        """Convert a digest from ``outline`` into columns. If a generation has several entries, the last one wins."""
        layout, values = outlined
        places, kept_entries = self._layouts.get(layout) or self._add_layout(outlined)
        columns = [array("Q", column) for column in layout.numbers(values)]
        if kept_entries is not None:
            columns = [array("Q", map(column.__getitem__, kept_entries)) for column in columns]
        return Digest(places, *columns)

    def _add_layout(self, outlined: DigestOutline) -> _ColumnPlan:
        layout, _ = outlined
        if len(self._layouts) >= _MAX_LAYOUTS or layout.overfills(self._layouts):
            self.forget_layouts()
        last_entries = {self[identity]: entry for entry, identity in enumerate(layout.heads)}
        generations = tuple(last_entries)
        places = self._shared_places.setdefault(generations, dict(zip(generations, count())))
        kept_entries = tuple(last_entries.values()) if len(generations) < len(layout.heads) else None
        self._layouts[layout] = _ColumnPlan(places, kept_entries)
        return self._layouts[layout]

    def forget_layouts(self) -> None:
        """Empty the cache of digest layouts. Call this after forgetting generations."""
        self._layouts.clear()
        self._shared_places.clear()


_MAX_SECTIONS = 20_000
"""The size of the cache of sections. It is emptied when it is full."""
_MAX_BYTES = 1 << 21
"""The same limit in encoded bytes. The decoded sections take many times as much memory."""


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
        section = _decode_section(data, protocol)
        if len(self) >= _MAX_SECTIONS or self._bytes >= _MAX_BYTES:
            self.clear()
            self._bytes = 0
        self._bytes += len(data)
        entry = self[key] = self._roster[section.subject], section
        return entry

    def of_delta(self, delta: Iterable[bytes], protocol: int) -> tuple[tuple[int, ReadSection], ...]:
        """Return a delta's (subject, section) pairs. Raise ValueError if a node would drop the message."""
        # This calls self[data, protocol] for each section, without a loop in Python.
        pairs = tuple(map(self.__getitem__, zip(delta, repeat(protocol))))
        if len(pairs) > 1 and len(dict(pairs)) < len(pairs):
            raise ValueError("a generation has two sections")
        return pairs


def _decode_section(data: bytes, protocol: int) -> ReadSection:
    items = operations(data, protocol)
    (section,) = sections(items)
    fatal_codes = (remark.code for remark in delta_remarks(items, protocol) if remark.code in FATAL)
    return ReadSection(
        subject=id_of(section.node),
        last_gc_version=section.node.last_gc_version,
        from_version_excluded=section.node.from_version_excluded,
        key_values=keys_of(section.changes),
        max_version=section.reached,
        fatal=next(fatal_codes, ""),
    )
