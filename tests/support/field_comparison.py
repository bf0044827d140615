# SPDX-License-Identifier: GPL-2.0-or-later
"""What Scapy reads of a message, field by field with its place, to compare with what a generated dissector shows.

Scapy keeps no places. So while ``watched`` is entered, every function that reads a field tells what it read, and the
bytes know where in the message they are.
"""

from __future__ import annotations

import re
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from scapy.fields import Field, FieldListField, _BitField, _FieldContainer
from scapy.packet import Packet

from scapy_chitchat.wireshark.translator.dissector import BUILTIN_DISSECTORS, StockDissector
from scapy_chitchat.wireshark.translator.names import plain


class Placed(bytes):
    """Bytes of a message that know where they start."""

    at = 0

    def __getitem__(self, part: Any) -> Any:
        if not isinstance(part, slice):
            return super().__getitem__(part)
        found = Placed(super().__getitem__(part))
        found.at = self.at + (0 if part.step else range(len(self))[part].start)
        return found

    def __add__(self, other: Any) -> Placed:
        found = Placed(super().__add__(other))
        found.at = self.at if self else getattr(other, "at", 0)
        return found

    def __radd__(self, other: Any) -> Placed:  # what is left of a list, and what stands behind it
        found = Placed(bytes.__add__(other, self))
        found.at = self.at - len(other)
        return found

    def __bytes__(self) -> Placed:  # bytes() of them loses no place
        return self


GIVEN_UP = "given up"
"""In place of a field's name: Scapy could not read this layer, and leaves its bytes as they are."""


@dataclass(frozen=True)
class Reading:
    """A field as it was read."""

    layer: str
    name: str
    start: int
    stop: int
    value: Any
    is_bits: bool = False


def _subclasses(kind: type) -> Iterator[type]:
    each: type
    for each in kind.__subclasses__():
        yield each
        yield from _subclasses(each)


@contextmanager
def watched() -> Iterator[list[Reading]]:
    """The readings of all fields, while this is entered."""
    readings: list[Reading] = []
    within: list[Any] = []
    changed: list[tuple[type, str, Any]] = []

    def change(owner: type, name: str, made: Any) -> None:
        changed.append((owner, name, owner.__dict__[name]))
        setattr(owner, name, made)

    def watching(read: Callable[..., Any]) -> Callable[..., Any]:
        def getfield(self: Any, pkt: Any, s: Any) -> Any:
            if isinstance(self, _FieldContainer) or (within and within[-1] is self):
                return read(self, pkt, s)
            within.append(self)
            try:
                rest, value = read(self, pkt, s)
            finally:
                within.pop()
            outer = within[-1] if within else None
            name = outer.name if isinstance(outer, FieldListField) else self.name
            if not (self.holds_packets or isinstance(self, FieldListField)):
                readings.extend(_reading(self, type(pkt).__name__, name, s, rest, value))
            return rest, value

        return getfield

    def dissect(self: Packet, s: bytes) -> None:
        before, depth = len(readings), len(within)
        try:
            plain_dissect(self, s)
        except BaseException:
            del readings[before:], within[depth:]
            if isinstance(s, Placed):
                readings.append(Reading(type(self).__name__, GIVEN_UP, s.at, s.at + len(s), None))
            raise

    plain_dissect = Packet.dissect
    kinds: list[type] = list(dict.fromkeys([Field, *_subclasses(Field)]))
    for kind in kinds:
        if "getfield" in kind.__dict__:
            change(kind, "getfield", watching(kind.__dict__["getfield"]))
    change(Packet, "dissect", dissect)
    try:
        yield readings
    finally:
        for owner, name, before in reversed(changed):
            setattr(owner, name, before)


def _reading(field: Any, layer: str, name: str, before: Any, after: Any, value: Any) -> Iterator[Reading]:
    """What was read, if it is known where."""
    data, bit = before if isinstance(before, tuple) else (before, 0)
    rest, _ = after if isinstance(after, tuple) else (after, 0)
    if not isinstance(data, Placed):
        return
    if isinstance(field, _BitField):
        yield Reading(layer, name, data.at, data.at + (bit + field.size + 7) // 8, value, True)
        return
    stop = data.at + len(data) - len(rest)
    values = value if isinstance(value, list) else [value]  # a list of one kind, all of one size
    size = (stop - data.at) // max(1, len(values))
    if size:
        for index, each in enumerate(values):
            yield Reading(layer, name, data.at + index * size, data.at + (index + 1) * size, each)


def scapy_fields(layer: type[Packet], data: bytes) -> list[Reading] | None:
    """What Scapy reads of a message; None where it gives up."""
    with watched() as readings:
        try:
            layer(Placed(data))
        except Exception:
            return None
    return [each for each in readings if each.layer not in ("Raw", "Padding")]


# --- what tshark shows ---


def field_types(dissector: StockDissector) -> dict[str, str]:
    """The type of each field of a generated dissector, by its name in filters."""
    declarations = "\n".join(dissector.names.fields.values())
    return {name: form for form, name in re.findall(r'^ProtoField\.(\w+)\("([^"]+)"', declarations, re.MULTILINE)}


@dataclass(frozen=True)
class TsharkField:
    """A leaf of tshark's tree."""

    name: str
    start: int
    stop: int
    text: str
    form: str


def tshark_fields(
    pdml: str, protocols: Mapping[str, Mapping[str, str]], header: int = 28
) -> dict[int, list[TsharkField]]:
    """The leaves of some protocols by number of frame, from `-T pdml`.

    ``protocols``: their names, with the types of their fields; ``header``: how many bytes stand before each message.
    """
    found: dict[int, list[TsharkField]] = {}
    for number, packet in enumerate(ElementTree.fromstring(pdml).iter("packet"), 1):
        for proto in packet.iter("proto"):
            name = proto.get("name", "")
            if name in protocols:
                found[number] = list(_leaves(proto, name, protocols[name], header))
    return found


def _leaves(tree: ElementTree.Element, protocol: str, forms: Mapping[str, str], header: int) -> Iterator[TsharkField]:
    for each in tree:
        name = each.get("name", "")
        if name.startswith(protocol) and forms.get(name) not in ("none", "bool"):
            start = int(each.get("pos", 0)) - header
            yield TsharkField(name, start, start + int(each.get("size", 0)), each.get("show", ""), forms.get(name, ""))
        yield from _leaves(each, protocol, forms, header)


# --- both beside each other ---

THEIRS = {layer.__name__ for layer in BUILTIN_DISSECTORS}


def field_differences(name: str, readings: list[Reading], leaves: list[TsharkField]) -> Iterator[str]:
    """What one of them has and the other has not, or has otherwise. ``name``: the protocol's in tshark.

    From where Wireshark may go on by itself, the dissector need not show anything; where Scapy gave a layer up, it may
    show the fields before that.
    """
    given_up = [each for each in readings if each.name == GIVEN_UP]
    readings = [each for each in readings if each.name != GIVEN_UP]
    names = [each.layer for each in readings]
    handed_over = next((index for index, layer in enumerate(names) if layer in THEIRS), len(names))
    unread = [each for each in leaves if each.name in {f"{name}.{word}" for word in ("unread", "payload", "padding")}]
    fields = [each for each in leaves if each not in unread and not each.name.endswith("_padding")]
    left = list(readings)
    for leaf in fields:
        match = next((each for each in left if _agree(each, leaf)), None)
        if match is None and not any(each.start <= leaf.start < each.stop for each in given_up):
            here = [each for each in readings if each.start <= leaf.start < each.stop]
            yield f"tshark shows {leaf}, Scapy reads {here[:3]}"
        elif match:
            left.remove(match)
    for each in left:
        if each in readings[:handed_over] and not any(
            leaf.start <= each.start and each.stop <= leaf.stop for leaf in unread
        ):
            yield f"Scapy reads {each}, tshark does not show it"


def _agree(reading: Reading, leaf: TsharkField) -> bool:
    """Whether a leaf is a field as Scapy read it: by name, place and, for numbers and addresses, value."""
    if not leaf.name.rpartition(".")[2].startswith(plain(reading.name)):
        return False
    if reading.is_bits:  # Scapy turns the bytes of little-endian groups round, so the place is about that
        return abs(leaf.start - reading.start) < 8 and _same(reading.value, leaf)
    return (reading.start, reading.stop) == (leaf.start, leaf.stop) and _same(reading.value, leaf)


def _same(value: Any, leaf: TsharkField) -> bool:
    """Whether what tshark shows is Scapy's value. Bytes and texts are compared by their place alone."""
    if leaf.form in ("float", "double"):
        return bool(abs(float(leaf.text) - value) <= 1e-3 + 1e-5 * abs(value) or value != value)
    if leaf.form.startswith(("uint", "int")):
        return int(leaf.text, 0) == int(value)
    return leaf.form in ("bytes", "string") or leaf.text.lower() == str(value).lower()
