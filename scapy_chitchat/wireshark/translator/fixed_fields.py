# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out how Wireshark should show a fixed-size field, and how Lua can read its value.

Scapy has hundreds of field classes, but most of them only change how a value is printed. So we don't go by the class,
but by the two methods that matter: ``getfield``, which consumes the bytes, and ``m2i``, which turns them into a value.
If a field inherits both from a class that we know, we can translate it.

The answer is a Shape. For an XLEShortField, say, it is a little-endian ``uint16`` of 2 bytes, read by ``unsigned_le``.
"""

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
    read_function: str = ""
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


def integer_shape(size: int, *, little_endian: bool, signed: bool = False) -> Shape:
    """Return the shape of an integer of ``size`` bytes."""
    if size > 8:
        return Shape("bytes", size, note="is shown as bytes: it is wider than 64 bits")
    width = min(width for width in (8, 16, 24, 32, 64) if width >= size * 8)  # Wireshark's integer types
    form = f"int{width}" if signed else f"uint{width}"
    little_endian = little_endian and size > 1
    if size > MAX_EXACT_BYTES:
        return Shape(form, size, little_endian)
    function = "signed" if signed else "unsigned"
    if little_endian:
        function += "_le"
    return Shape(form, size, little_endian, read_function=function)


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
        return integer_shape(size, little_endian=little_endian, signed=code.islower())
    if code in "fd":
        return Shape("float" if code == "f" else "double", size, little_endian)
    return Shape("bytes", size, note=f"is shown as bytes: the struct format {code!r} is not supported")


def _bytes_shape(field: BareField, size: int) -> Shape:
    """Return the shape of a field that ``struct`` reads as a string: a UUID, an address, or just bytes."""
    if m2i_of(field) is UUIDField.m2i:
        order = field.uuid_fmt  # type: ignore[attr-defined]  # a UUIDField has it
        if order == UUIDField.FORMAT_REV:
            return Shape("bytes", size, note="is shown as bytes: it is a UUID in reverse byte order")
        return Shape("guid", size, little_endian=order == UUIDField.FORMAT_LE)
    form = _ADDRESSES.get((m2i_of(field), size), "bytes")
    return Shape(form, size)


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
        shape = integer_shape(field.sz, little_endian=False)
    elif read is ThreeBytesField.getfield:
        shape = integer_shape(3, little_endian=False)
    elif name_of(read) == "LEThreeBytesField.getfield" and getattr(read, "__module__", "").startswith("scapy."):
        shape = integer_shape(3, little_endian=True)
    else:
        raise UnreadableError(f"is read by {name_of(read)}, which the generator does not support")
    return _apply_conversion(field, shape)


def shape_of_bits(field: BareField, bits: Bits) -> Shape:
    """Return how Wireshark shows a bit field that is located at ``bits``."""
    max_size = 8 if bits.is_whole() else MAX_EXACT_BYTES  # Lua must be able to represent the mask
    if bits.size > max_size:
        return Shape("bytes", bits.size, note="is shown as the bytes that contain it: the number is too large")
    return _apply_conversion(field, integer_shape(bits.size, little_endian=bits.little_endian))


def _apply_conversion(field: BareField, shape: Shape) -> Shape:
    """Adjust the ``shape`` of a field's raw bytes for its ``m2i``. If we don't know that method, we show the bytes."""
    m2i = m2i_of(field)
    if m2i is _ScalingField.m2i and shape.read_function and not isinstance(field, _BitField):
        factor, offset = field.scaling, field.offset  # type: ignore[attr-defined]
        return replace(shape, form="double", converted=("scaled", shape.read_function, repr(factor), repr(offset)))
    if m2i is BCDFloatField.m2i and shape.read_function:
        return replace(shape, form="double", converted=("scaled", shape.read_function, "1 / 256", "0"))
    if name_of(m2i) in REVERSED_MACS and shape.size == 6:
        return Shape("ether", 6, converted=("mac_backwards",))
    if m2i not in TRANSPARENT_M2I:
        note = f"is shown as bytes: its value is computed by {name_of(m2i)}"
        return Shape("bytes", shape.size, note=shape.note or note)
    if "int" not in shape.form:
        return shape
    in_hexadecimal = isinstance(field, (*HEX_FIELDS, FlagsField)) and shape.form.startswith("uint")
    return replace(shape, base="base.HEX" if in_hexadecimal else "base.DEC")


def value_names(field: BareField, width: int) -> dict[int, str]:
    """Return the names of an enum field's values. Other fields have none, nor do those of more than 32 bits."""
    i2s: Any = getattr(field, "i2s", None)
    if not isinstance(i2s, Mapping) or width > 32:
        return {}
    names = {}
    for value, name in list(i2s.items())[:MAX_NAMES]:
        fits_field = isinstance(value, int) and 0 <= value < 2**width
        if fits_field and isinstance(name, (str, int)):
            names[int(value)] = str(name)[:MAX_NAME_LENGTH]
    return names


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

    def mask(self) -> int:
        """Return the mask that selects the field from its bytes."""
        return ((1 << self.width) - 1) << self.shift


def locate_bit_fields(fields: Sequence[_BitField[int]]) -> tuple[int, list[Bits]]:
    """Locate the leading bit fields, up to the first byte boundary. Return their total size in bytes, and their Bits.

    Scapy reads bit fields from the highest bit down. For a little-endian group, it first reverses ``tot_size`` bytes.
    We replay that on byte offsets instead of bytes, to see where each field ends up. Take a little-endian group of two
    bytes, with fields of 4 and 12 bits. The offsets are reversed to [1, 0], so the first field is the top of byte 1,
    and the second is the low 12 bits of both bytes.

    Raises UnreadableError if a field's bytes aren't adjacent, or if the fields never reach a byte boundary.
    """
    pending: list[int] = []  # the offsets of the bytes that are fetched but not used up, in Scapy's reading order
    fetched = 0
    bits_used = 0  # of the first pending byte
    locations: list[Bits] = []
    for field in fields:
        starts_reversed_group = bits_used == 0 and field.rev and field.tot_size > 1
        reversed_size = field.tot_size if starts_reversed_group else 0
        size = (bits_used + field.size + 7) // 8
        while len(pending) < max(size, reversed_size):
            pending.append(fetched)
            fetched += 1
        pending[:reversed_size] = reversed(pending[:reversed_size])

        locations.append(_bits_in(pending[:size], bits_used, field.size))

        bytes_used, bits_used = divmod(bits_used + field.size, 8)
        del pending[:bytes_used]
        if bits_used == 0 and not pending:
            return fetched, locations
    raise UnreadableError("is in a group of bit fields that does not end on a byte boundary")


def _bits_in(offsets: list[int], skipped: int, width: int) -> Bits:
    """Locate ``width`` bits after the first ``skipped`` ones in the bytes at ``offsets``, most significant first."""
    size = len(offsets)
    first = min(offsets)
    adjacent = list(range(first, first + size))
    if width < 1 or offsets not in (adjacent, adjacent[::-1]):
        raise UnreadableError("is spread over bytes that are not adjacent")
    shift = size * 8 - skipped - width
    little_endian = offsets[0] > offsets[-1]
    return Bits(first, size, little_endian, shift, width)
