# SPDX-License-Identifier: GPL-2.0-or-later
"""The conditions under which a field is on the wire, and ABSENT, the value of a field that is left out.

Conditions are objects instead of Scapy's usual lambdas, so that the code generators can read them.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from itertools import pairwise
from typing import Any, ClassVar

from scapy.base_classes import Gen
from scapy.fields import AnyField, ByteField, ConditionalField, Field
from scapy.packet import Packet
from scapy.volatile import VolatileValue

from scapy_chitchat.wire.protocol import ProtocolVersion

type BareField = Field[Any, Any]
"""A field without a condition around it."""

VERSION = "version"
"""The name of the header field with the protocol version. Fields of the body and of its items can depend on it."""


class _Absent:
    """The value of a field that is not on the wire: the message ended before it, or the user left it out."""

    def __repr__(self) -> str:
        return "ABSENT"

    def __bool__(self) -> bool:
        return False

    def __iter__(self) -> Iterator[object]:
        return iter(())

    def command(self, json: bool = False) -> str | None:
        """Return the name of this value for Scapy's ``command()``, or None for JSON, which writes it as null."""
        return None if json else repr(self)

    def __reduce__(self) -> str:
        return "ABSENT"  # the name by which pickle and copy find this object, so that there is only one


ABSENT = _Absent()
"""Set a field to this to leave it out: ``NodeDigest(port=ABSENT)``."""


@dataclass(frozen=True)
class OnlyIf:
    """The condition that ``field`` has the value ``equals``. Another field is on the wire only if this is true.

    ``field`` is in the same packet or in a chitchat layer below it. A missing or unset one counts as ``assumed``.
    """

    field: str
    equals: int
    assumed: int = 0

    # Unless, Since and Before only differ in these two flags.
    is_minimum: ClassVar[bool] = False
    is_negated: ClassVar[bool] = False

    def holds(self, value: object) -> bool:
        """Return whether the condition is true if its field has this value."""
        if value is None or value is ABSENT:
            value = self.assumed
        if self.is_minimum:
            is_high_enough = not isinstance(value, int) or value >= self.equals  # a random version is a future one
            return not is_high_enough if self.is_negated else is_high_enough
        return bool(value == self.equals) != self.is_negated

    def __call__(self, pkt: Packet) -> bool:
        is_presence_byte = self.field != VERSION and self.field in presence_bytes(type(pkt)).values()
        if is_presence_byte and not is_on_wire(pkt.fieldtype[self.field], pkt):
            return self.holds(ABSENT)  # this protocol version doesn't have the optional number at all
        return self.holds(value_around(pkt, self.field))


class Unless(OnlyIf):
    """The opposite of OnlyIf: the condition that a field has any value other than ``equals``."""

    is_negated = True


class Since(OnlyIf):
    """The condition for a field that the protocol version ``equals`` adds, and that all later ones keep."""

    is_minimum = True


class Before(OnlyIf):
    """The opposite of Since: the condition for a field that the protocol version ``equals`` removes."""

    is_minimum = True
    is_negated = True


def value_around(pkt: Packet, name: str) -> Any:
    """Return the value of the field ``name`` in a packet or in a chitchat layer below it; None if there is none.

    An item gets the protocol version from its parent, and has none if it isn't in a message. It must not look at its
    own fields for that, because the ``version`` of a KeyValueOp is the version of its key.
    """
    layer: Packet | None = pkt
    if name == VERSION:
        is_item = pkt.parent is not None or getattr(type(pkt), "_is_item", False)
        if is_item:
            # In a stack of items, only the first one has a parent.
            first = pkt if pkt.underlayer is None else pkt.firstlayer()
            layer = first.parent

    while layer is not None:
        if name in layer.fieldtype:
            return layer.getfieldval(name)
        layer = layer.underlayer
        if not getattr(type(layer), "is_wire_layer", False):
            break  # only look in WirePackets, because IP has a version too
    return None


def inner(field: AnyField) -> BareField:
    """Return the field inside a ConditionalField, or the field itself if it has no condition."""
    # cast() would cost a function call for every field of every packet.
    return field.fld if isinstance(field, ConditionalField) else field  # type: ignore[return-value]


def is_on_wire(field: AnyField | None, pkt: Packet) -> bool:
    """Return whether a field is on the wire in this packet."""
    return not isinstance(field, ConditionalField) or bool(field.cond(pkt))


def may_be_on_wire(field: AnyField, pkt: Packet) -> bool:
    """Return whether some draws of a packet may have a field. Its condition can depend on a value that varies."""
    field = _deciding_field(field, pkt)
    if isinstance(field, ConditionalField) and isinstance(field.cond, OnlyIf):
        value = value_around(pkt, field.cond.field)
        if isinstance(value, (VolatileValue, Gen, list, tuple, range)):
            return True
    return is_on_wire(field, pkt)


def has_random_condition(pkt: Packet, name: str) -> bool:
    """Return whether the condition of the field ``name`` depends on a random value."""
    condition = getattr(_deciding_field(pkt.fieldtype[name], pkt), "cond", None)
    return isinstance(value_around(pkt, getattr(condition, "field", "")), VolatileValue)


def _deciding_field(field: AnyField, pkt: Packet) -> AnyField:
    """Return the field itself or, for an optional number that is marked as present, the byte that it is sent with."""
    byte = presence_bytes(type(pkt)).get(field.name)
    value = pkt.getfieldval(byte) if byte else None
    return pkt.fieldtype[byte] if byte and isinstance(value, int) and value else field


@cache
def presence_bytes(layer: type[Packet]) -> dict[str, str]:
    """Map the name of each optional number in a layer to the name of its *presence byte*.

    Rust's ``Option<u64>`` is declared as a ByteField, followed by a number that is there ``Unless`` that byte is 0.
    """
    return {
        number.name: byte.name
        for byte, number in pairwise(layer.fields_desc)
        if type(inner(byte)) is ByteField and getattr(number, "cond", None) == Unless(byte.name, 0)
    }


@cache
def versioned_fields(layer: type[Packet]) -> tuple[BareField, ...]:
    """Return the fields of a layer that only some protocol versions have, and its optional numbers."""
    conditional = [field for field in layer.fields_desc if isinstance(field, ConditionalField)]
    return tuple(
        inner(field)
        for field in conditional
        if getattr(field.cond, "field", "") == VERSION or field.name in presence_bytes(layer)
    )


@cache
def removed_numbers(layer: type[Packet]) -> frozenset[str]:
    """Return the names of the numbers that V0 and V1 have, but a later version doesn't. They read as 0 there."""
    removed = set()
    for field in layer.fields_desc:
        condition = getattr(field, "cond", None)
        if isinstance(condition, OnlyIf) and condition.field == VERSION and isinstance(field.default, int):
            in_v0, in_v1, *in_later_versions = map(condition.holds, ProtocolVersion)
            if in_v0 and in_v1 and not all(in_later_versions):
                removed.add(field.name)
    return frozenset(removed)
