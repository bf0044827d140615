# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the fields that Scapy reads from a message with those that a generated dissector shows, offsets included.

Scapy doesn't record where a field was. So we give it bytes that remember their offset when they are sliced
(``BytesWithOffset``), and temporarily wrap every ``getfield`` method to note what it consumed (``recording_readings``).
"""

import math
import re
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any
from unittest.mock import patch

from scapy.fields import Field, FieldListField, _BitField, _FieldContainer
from scapy.packet import Packet

from scapy_chitchat.wireshark.translator.dissector import BUILTIN_DISSECTORS, StockDissector
from scapy_chitchat.wireshark.translator.names import plain

# --- what Scapy reads ---


class BytesWithOffset(bytes):
    """A part of a message that knows its offset in that message."""

    offset = 0

    @classmethod
    def at(cls, offset: int, data: bytes) -> BytesWithOffset:
        part = cls(data)
        part.offset = offset
        return part

    def __getitem__(self, index: Any) -> Any:
        if not isinstance(index, slice):
            return super().__getitem__(index)
        start = 0 if index.step else range(len(self))[index].start
        return BytesWithOffset.at(self.offset + start, super().__getitem__(index))

    def __add__(self, other: Any) -> BytesWithOffset:
        return BytesWithOffset.at(self.offset if self else getattr(other, "offset", 0), super().__add__(other))

    def __radd__(self, other: Any) -> BytesWithOffset:  # Scapy puts the unread part of a list back in front of the rest
        return BytesWithOffset.at(self.offset - len(other), bytes.__add__(other, self))

    def __bytes__(self) -> BytesWithOffset:  # so that bytes() doesn't lose the offset
        return self


GIVEN_UP = "given up"
"""Stands in for a field's name if Scapy couldn't dissect a layer, and kept it as raw bytes."""


@dataclass(frozen=True)
class Reading:
    """A field that Scapy has read."""

    layer: str
    name: str
    start: int
    stop: int
    value: Any
    is_bits: bool = False


def _subclasses(cls: type) -> Iterator[type]:
    for subclass in cls.__subclasses__():
        yield subclass
        yield from _subclasses(subclass)


@contextmanager
def recording_readings() -> Iterator[list[Reading]]:
    """Collect a reading for every field that Scapy reads from ``BytesWithOffset`` bytes inside the ``with`` block."""
    readings: list[Reading] = []
    open_fields: list[Any] = []  # those whose getfield is running, outermost first
    original_dissect = Packet.dissect

    def recording(original_getfield: Callable[..., Any]) -> Callable[..., Any]:
        def getfield(self: Any, pkt: Any, s: Any) -> Any:
            is_super_call = open_fields and open_fields[-1] is self
            if is_super_call or isinstance(self, _FieldContainer):
                return original_getfield(self, pkt, s)
            open_fields.append(self)
            try:
                rest, value = original_getfield(self, pkt, s)
            finally:
                open_fields.pop()
            outer = open_fields[-1] if open_fields else None
            name = outer.name if isinstance(outer, FieldListField) else self.name
            if not (self.holds_packets or isinstance(self, FieldListField)):
                readings.extend(_readings(self, type(pkt).__name__, name, s, rest, value))
            return rest, value

        return getfield

    def dissect(self: Packet, s: bytes) -> None:
        reading_count, depth = len(readings), len(open_fields)
        try:
            original_dissect(self, s)
        except BaseException:
            del readings[reading_count:], open_fields[depth:]
            if isinstance(s, BytesWithOffset):
                readings.append(Reading(type(self).__name__, GIVEN_UP, s.offset, s.offset + len(s), None))
            raise

    with ExitStack() as patches:
        for cls in dict.fromkeys([Field, *_subclasses(Field)]):
            if "getfield" in vars(cls):
                patches.enter_context(patch.object(cls, "getfield", recording(vars(cls)["getfield"])))
        patches.enter_context(patch.object(Packet, "dissect", dissect))
        yield readings


def _readings(field: Any, layer: str, name: str, before: Any, after: Any, value: Any) -> Iterator[Reading]:
    """Yield what one call of ``getfield`` read. In the middle of a byte, Scapy passes (bytes, bit offset) pairs."""
    data, bit = before if isinstance(before, tuple) else (before, 0)
    rest, _ = after if isinstance(after, tuple) else (after, 0)
    if not isinstance(data, BytesWithOffset):
        return
    if isinstance(field, _BitField):
        yield Reading(layer, name, data.offset, data.offset + (bit + field.size + 7) // 8, value, is_bits=True)
        return
    items = value if isinstance(value, list) else [value]  # we assume that the items of a list all have one size
    item_size = (len(data) - len(rest)) // max(1, len(items))
    if item_size:
        for index, item in enumerate(items):
            start = data.offset + index * item_size
            yield Reading(layer, name, start, start + item_size, item)


def scapy_fields(layer: type[Packet], data: bytes) -> list[Reading] | None:
    """Return the fields that Scapy reads from a message, or None if it raises an exception."""
    with recording_readings() as readings:
        try:
            layer(BytesWithOffset(data))
        except Exception:
            return None
    return [reading for reading in readings if reading.layer not in ("Raw", "Padding")]


# --- what tshark shows ---


def field_types(dissector: StockDissector) -> dict[str, str]:
    """Return the Wireshark type of each field of a generated dissector, by filter name."""
    declarations = "\n".join(dissector.names.fields.values())
    return {name: kind for kind, name in re.findall(r'^ProtoField\.(\w+)\("([^"]+)"', declarations, re.MULTILINE)}


@dataclass(frozen=True)
class TsharkField:
    """A field with a value in tshark's tree."""

    name: str
    start: int
    stop: int
    text: str
    type: str


def tshark_fields(
    pdml: str, protocols: Mapping[str, Mapping[str, str]], header: int = 28
) -> dict[int, list[TsharkField]]:
    """Return the fields of some protocols in the output of ``-T pdml``, by frame number.

    ``protocols`` has the ``field_types`` of each protocol by name. Offsets don't count the first ``header`` bytes of a
    frame, which by default are the IPv4 and UDP headers.
    """
    fields: dict[int, list[TsharkField]] = {}
    for frame, packet in enumerate(ElementTree.fromstring(pdml).iter("packet"), 1):
        for proto in packet.iter("proto"):
            name = proto.get("name", "")
            if name in protocols:
                fields[frame] = list(_fields_in(proto, name, protocols[name], header))
    return fields


def _fields_in(
    tree: ElementTree.Element, protocol: str, types: Mapping[str, str], header: int
) -> Iterator[TsharkField]:
    for element in tree:
        name = element.get("name", "")
        if name.startswith(protocol) and types.get(name) not in ("none", "bool"):  # skip subtrees and single flags
            start = int(element.get("pos", 0)) - header
            stop = start + int(element.get("size", 0))
            yield TsharkField(name, start, stop, element.get("show", ""), types.get(name, ""))
        yield from _fields_in(element, protocol, types, header)


# --- comparing the two ---

THEIRS = {layer.__name__ for layer in BUILTIN_DISSECTORS}
"""The layers that a generated dissector hands over to Wireshark's own dissectors."""


def field_differences(name: str, readings: list[Reading], leaves: list[TsharkField]) -> Iterator[str]:
    """Describe each field that only one side has, or on which the two disagree. ``name`` is the protocol's in tshark.

    The dissector may leave out whatever it hands over to Wireshark or marks as undecoded. And in a layer that Scapy
    gave up on, it may still show the first few fields.
    """
    given_up = [reading for reading in readings if reading.name == GIVEN_UP]
    readings = [reading for reading in readings if reading.name != GIVEN_UP]
    handover = next((index for index, reading in enumerate(readings) if reading.layer in THEIRS), len(readings))
    undecoded = [leaf for leaf in leaves if leaf.name in (f"{name}.unread", f"{name}.payload", f"{name}.padding")]
    decoded = [leaf for leaf in leaves if leaf not in undecoded and not leaf.name.endswith("_padding")]

    unmatched = list(readings)
    for leaf in decoded:
        match = next((reading for reading in unmatched if _agree(reading, leaf)), None)
        if match:
            unmatched.remove(match)
        elif not _covering(given_up, leaf.start):
            yield f"tshark shows {leaf}, but Scapy reads {_covering(readings, leaf.start)[:3]}"

    for reading in unmatched:
        is_undecoded = any(leaf.start <= reading.start and reading.stop <= leaf.stop for leaf in undecoded)
        if reading in readings[:handover] and not is_undecoded:
            yield f"Scapy reads {reading}, but tshark does not show it"


def _covering(readings: list[Reading], offset: int) -> list[Reading]:
    return [reading for reading in readings if reading.start <= offset < reading.stop]


def _agree(reading: Reading, leaf: TsharkField) -> bool:
    """Return whether both have the same name, position and value."""
    if not leaf.name.rpartition(".")[2].startswith(plain(reading.name)):
        return False
    if reading.is_bits:  # Scapy reverses the bytes of a little-endian group of bit fields, so its offset is approximate
        return abs(leaf.start - reading.start) < 8 and _has_value(leaf, reading.value)
    return (reading.start, reading.stop) == (leaf.start, leaf.stop) and _has_value(leaf, reading.value)


def _has_value(leaf: TsharkField, value: Any) -> bool:
    """Compare numbers and addresses. For bytes and strings, having the same position is enough."""
    if leaf.type in ("float", "double"):
        return bool(abs(float(leaf.text) - value) <= 1e-3 + 1e-5 * abs(value) or math.isnan(value))
    if leaf.type.startswith(("uint", "int")):
        return int(leaf.text, 0) == int(value)
    return leaf.type in ("bytes", "string") or leaf.text.lower() == str(value).lower()
