# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out how Wireshark should show a fixed-size field, and how Lua can read its value.

Scapy has hundreds of field classes, but most of them only change how a value is printed. So we don't go by the class,
but by the two methods that matter: ``getfield``, which consumes the bytes, and ``m2i``, which turns them into a value.
If a field inherits both from a class that we know, we can translate it.

The answer is a Shape. For an XLEShortField, say, it is a little-endian ``uint16`` of 2 bytes, read by ``unsigned_le``.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from scapy.fields import (
    AnyField,
    BCDFloatField,
    Field,
    FlagsField,
    IP6Field,
    IPField,
    MACField,
    NBytesField,
    ThreeBytesField,
    UUIDField,
    XBitField,
    XByteField,
    XIntField,
    XLongField,
    XShortField,
    _BitField,
    _FieldContainer,
    _ScalingField,
)

from scapy_chitchat.wire.conditions import BareField
from scapy_chitchat.wireshark.translator.tracing import UnreadableError

MAX_EXACT_BYTES = 6
"""The size of the largest integers that we compute with. Lua 5.2 uses doubles, which are only exact up to 53 bits."""

MAX_NAME_LENGTH = 100
"""Longer value names are truncated."""

MAX_NAMES = 2000
"""The limit on value names per field. Any further values are shown as plain numbers."""

HEX_FIELDS = (XByteField, XShortField, XIntField, XLongField, XBitField)
"""The classes of fields that are shown in hexadecimal digits."""


@dataclass(frozen=True)
class Shape:
    """The way in which Wireshark shows a field of fixed size, and Lua reads its value."""

    form: str
    """The name of the ProtoField constructor, such as ``uint16``."""
    size: int
    little_endian: bool = False
    value: str = ""
    """The Lua function that reads its value. Empty if it isn't an integer, or is too large to compute with."""
    base: str = ""
    """``base.DEC`` or ``base.HEX`` for an integer, and empty otherwise."""
    note: str = ""
    """Why it isn't shown the way Scapy shows it, or empty."""
    converted: tuple[str, ...] = ()
    """If Wireshark can't decode the value by itself, the Lua function that does, followed by its extra arguments."""


def getfield_of(field: AnyField) -> object:
    """Return the ``getfield`` of a field's class: the function that reads the field's bytes."""
    return getattr(type(field), "getfield", None)


def unwrapped(field: AnyField) -> Any:
    """Return the field inside any wrappers that don't affect dissection, such as Emph."""
    while isinstance(field, _FieldContainer) and getfield_of(field) is None:
        field = field.fld
    return field


def m2i_of(field: BareField) -> object:
    """Return the ``m2i`` of a field's class: the function that makes the field's value from its bytes."""
    return getattr(type(field), "m2i", None)


def integer_shape(size: int, little_endian: bool, *, signed: bool = False) -> Shape:
    """Return how Wireshark shows a whole number of ``size`` bytes."""
    bits = next((bits for bits in (8, 16, 24, 32, 64) if size * 8 <= bits), 0)
    if not bits:
        return Shape("bytes", size, note="is shown as bytes: it is wider than 64 bits")
    little_endian = little_endian and size > 1
    value = f"{'signed' if signed else 'unsigned'}{'_le' if little_endian else ''}" if size <= MAX_EXACT_BYTES else ""
    return Shape(f"{'int' if signed else 'uint'}{bits}", size, little_endian, value)


def _struct_shape(field: BareField) -> Shape:
    """Return how Wireshark shows a field that Scapy reads with Python's ``struct``."""
    size = struct.calcsize(field.fmt)
    parts = re.fullmatch(r"([@=<>!])(\d*)(.)", field.fmt)
    if not size:
        raise UnreadableError("has a size of zero, which Scapy cannot read")
    if parts is None:
        return Shape("bytes", size, note=f"is shown as bytes: it is unpacked as {field.fmt}")
    order, count, code = parts.groups()
    if field.sz != size:
        raise UnreadableError(f"declares a size of {field.sz} but reads {size}")
    if order in "@=" and size > 1 and code != "s":
        raise UnreadableError("uses the native byte order, which depends on the machine")
    little_endian = order == "<"
    if code == "s":
        return _bytes_shape(field, size)
    if count not in ("", "1"):
        raise UnreadableError(f"is unpacked as {field.fmt}")
    if code in "bhilqBHILQ":
        return integer_shape(size, little_endian, signed=code.islower())
    if code in "fd":
        return Shape("float" if code == "f" else "double", size, little_endian)
    return Shape("bytes", size, note=f"is shown as bytes: the struct format {code!r} is not supported")


def _bytes_shape(field: BareField, size: int) -> Shape:
    """Return how Wireshark shows an address or a UUID; as bytes if the field is neither."""
    if m2i_of(field) is UUIDField.m2i:
        order = field.uuid_fmt  # type: ignore[attr-defined]  # a UUIDField has it
        if order == UUIDField.FORMAT_REV:
            return Shape("bytes", size, note="is shown as bytes: it is a UUID in reverse byte order")
        return Shape("guid", size, order == UUIDField.FORMAT_LE)
    return Shape(_ADDRESSES.get((m2i_of(field), size), "bytes"), size)


_ADDRESSES: Mapping[tuple[object, int], str] = {
    (MACField.m2i, 6): "ether",
    (IPField.m2i, 4): "ipv4",
    (IP6Field.m2i, 16): "ipv6",
}
"""Wireshark's type for each kind of address, by the field's ``m2i`` and size."""

REVERSED_MACS = {"LEMACField.m2i", "BDAddrField.m2i"}
"""The names of the ``m2i`` methods that read a MAC address backwards."""

TRANSPARENT_M2I = {Field.m2i, FlagsField.m2i, NBytesField.m2i, MACField.m2i, IPField.m2i, IP6Field.m2i, UUIDField.m2i}
"""The ``m2i`` methods that give the same value as Wireshark's own decoding."""


def shape_of(field: BareField) -> Shape:
    """Return how Wireshark shows a field of fixed size. Raises UnreadableError for any other field."""
    read = getfield_of(field)
    if read is Field.getfield:
        shape = _struct_shape(field)
    elif read is NBytesField.getfield:
        shape = integer_shape(field.sz, False)
    elif read is ThreeBytesField.getfield:
        shape = integer_shape(3, False)
    elif name_of(read) == "LEThreeBytesField.getfield" and getattr(read, "__module__", "").startswith("scapy."):
        shape = integer_shape(3, True)
    else:
        raise UnreadableError(f"is read by {name_of(read)}, which the generator does not support")
    return _apply_conversion(field, shape)


def shape_of_bits(field: BareField, part: Bits) -> Shape:
    """Return how Wireshark shows a field of bits. ``part``: the place of the field in its bytes."""
    if part.size > 8 or (not part.is_whole() and part.size > MAX_EXACT_BYTES):
        return Shape("bytes", part.size, note="is shown as the bytes that contain it: the number is too large")
    return _apply_conversion(field, integer_shape(part.size, part.little_endian))


def _apply_conversion(field: BareField, shape: Shape) -> Shape:
    """Adjust the ``shape`` of a field's raw bytes for its ``m2i``. If we don't know that method, we show the bytes."""
    m2i = m2i_of(field)
    if m2i is _ScalingField.m2i and shape.value and not isinstance(field, _BitField):
        factor, offset = field.scaling, field.offset  # type: ignore[attr-defined]
        return replace(shape, form="double", converted=("scaled", shape.value, repr(factor), repr(offset)))
    if m2i is BCDFloatField.m2i and shape.value:
        return replace(shape, form="double", converted=("scaled", shape.value, "1 / 256", "0"))
    if name_of(m2i) in REVERSED_MACS and shape.size == 6:
        return Shape("ether", 6, converted=("mac_backwards",))
    if m2i not in TRANSPARENT_M2I:
        note = f"is shown as bytes: its value is computed by {name_of(maker)}"
        return Shape("bytes", shape.size, note=shape.note or note)
    if "int" not in shape.form:
        return shape
    in_hexadecimal = isinstance(field, (*HEX_FIELDS, FlagsField)) and shape.form.startswith("uint")
    return replace(shape, base="base.HEX" if in_hexadecimal else "base.DEC")


def value_names(field: BareField, bits: int) -> dict[int, str]:
    """Return the names of a field's values from its dict ``i2s``; {} without one, or for more than 32 ``bits``."""
    names: Any = getattr(field, "i2s", None)
    if not isinstance(names, Mapping) or bits > 32:
        return {}
    return {
        int(value): str(name)[:MAX_NAME_LENGTH]
        for value, name in list(names.items())[:MAX_NAMES]
        if isinstance(value, int) and 0 <= value < 2**bits and isinstance(name, (str, int))
    }


def name_of(function: object) -> str:
    """Return the name of a function, for notes and errors."""
    return str(getattr(function, "__qualname__", function))


# --- bit fields ---


@dataclass(frozen=True)
class Bits:
    """Where a bit field is: read ``size`` bytes as an integer, drop the lowest ``shift`` bits, and keep ``width``."""

    at: int
    """The offset of the first byte from the start of the group."""
    size: int
    little_endian: bool
    shift: int
    width: int

    def is_whole(self) -> bool:
        """Return whether the field takes up all bits of its bytes."""
        return self.width == self.size * 8


def locate_bit_fields(fields: Sequence[_BitField[int]]) -> tuple[int, list[Bits]]:
    """Return how many bytes the first fields of bits fill together, and the place of each of these fields.

    Raises UnreadableError if the fields never fill whole bytes. Places are counted in the message as received: Scapy
    reverses the bytes of little-endian fields when it reads them.
    """
    ahead: list[int] = []  # the positions of bytes that Scapy has reversed, or read in part
    fetched = bit = 0
    parts: list[Bits] = []
    for field in fields:
        turned = field.tot_size if bit == 0 and field.rev and field.tot_size > 1 else 0
        size = (field.size + bit - 1) // 8 + 1
        missing = max(turned, size) - len(ahead)
        ahead += range(fetched, fetched + missing)
        fetched += max(missing, 0)
        ahead[:turned] = reversed(ahead[:turned])
        places = ahead[:size]
        first, last = min(places), max(places)
        if field.size < 1 or places not in (list(range(first, last + 1)), list(range(last, first - 1, -1))):
            raise UnreadableError("is spread over bytes that are not adjacent")
        shift = size * 8 - field.size - bit
        parts.append(Bits(first, size, places[0] > places[-1], shift, field.size))
        bit += field.size
        del ahead[: bit // 8]
        bit %= 8
        if not (bit or ahead):
            return fetched, parts
    raise UnreadableError("is in a group of bit fields that does not end on a byte boundary")
