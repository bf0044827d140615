# SPDX-License-Identifier: GPL-2.0-or-later
"""Read messages into what the engine works with: generations as small numbers, digests as columns, deltas as sections.

Nodes repeat themselves: the same generations are in every digest, and the same sections go round the whole cluster.
Each is read once, and found again by its bytes.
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
    """A section of a delta, as its reader understands it: all changes of one subject above a version."""

    subject: tuple[str, int, str]
    """The ChitchatId of the subject."""
    last_gc_version: int
    from_version_excluded: int
    key_values: Sequence[KeyValueOp]
    max_version: int
    """The max_version of a replica that has taken the section; 0 for a section without an operation."""
    fatal: str = ""
    """The code of a finding for which nodes panic when they take the section."""


class MessageContents(NamedTuple):
    """The contents of a message as the engine uses them: type, cluster_id, digest and sections."""

    type: str
    """``Syn``, ``SynAck``, ``Ack`` or ``BadCluster``; empty for a type that only later versions of chitchat know."""
    cluster_id: str
    """The cluster_id of a Syn; empty for other types."""
    digest: Digest | None
    sections: tuple[tuple[int, ReadSection], ...]
    """The sections of the delta, each after the number of its subject."""


_LARGE = 1 << 15
"""The length from which a SynAck may have a digest near the limit."""


def digest_size(syn_ack: CapturedMessage) -> int:
    """Return the size of a SynAck's digest in bytes. For a small SynAck, the size of the message is close enough."""
    length = len(syn_ack.data)
    if length < _LARGE:
        return length
    record = decode(syn_ack.data, limit=syn_ack.limit)  # the message would keep its records, at ten times its size
    assert isinstance(record, SynAck)
    return len(encode(Syn(record.version, digest=record.digest)))


_MAX_LAYOUTS = 1024
"""The number of digest layouts that are remembered."""


class Roster(dict[tuple[str, int, str], int]):
    """The number of each generation in a capture, by its ChitchatId. All its clusters use the same numbers."""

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
        """Return the contents of a message; None if no node can read the message."""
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
        """Return the contents of a message, given the result of ``outline``. Raises ValueError if a node refuses it."""
        digest = None if outlined.digest is None else self.digest(outlined.digest)
        sections = self._sections.of_delta(outlined.delta, outlined.version) if outlined.delta else ()
        return MessageContents(outlined.type, outlined.cluster_id or "", digest, sections)

    def digest(self, outlined: DigestOutline) -> Digest:
        """Return a digest as columns of numbers. If a generation has several entries, the last one counts.

        ``outlined``: the digest as ``outline`` has read it.
        """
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
        """Empty the cache of digest layouts (generations and their order). Call this after some were forgotten."""
        self._layouts.clear()
        self._places.clear()


_MAX_SECTIONS = 20_000
"""The number of sections that are remembered."""
_MAX_BYTES = 1 << 21
"""The bytes of the sections that are remembered. Their records take ten times as much."""


class Sections(dict[tuple[bytes, int], tuple[int, ReadSection]]):
    """A cache of sections. It finds the subject and the contents of a section by the section's bytes.

    Equal sections are mostly one object, so that the engine recognizes a section that it has taken before.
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
        """Return pairs of subject and section for the sections of a delta. Raises ValueError if a node refuses it."""
        found = tuple(map(self.__getitem__, zip(delta, repeat(protocol))))
        if len(found) > 1 and len(dict(found)) < len(found):
            raise ValueError("a generation has two sections")
        return found
