# SPDX-License-Identifier: GPL-2.0-or-later
"""Creates, copies and draws the items of lists without Scapy's ``__init__``, because a message can have thousands.

``__init__`` sets up many slots that an item will probably never use. ``blank`` saves time by setting only six. If
another slot is ever read, ``WirePacket.__getattr__`` fills it in from a prototype.

A blank item is *pristine* until one of its slots is assigned or might have been modified. Until then, its fields and
its parent are all there is to copy.
"""

from functools import cache
from typing import Any

from scapy.base_classes import Gen
from scapy.packet import Packet
from scapy.volatile import VolatileValue

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.items.nesting import NO_PAYLOAD
from scapy_chitchat.wire.slots import DRAWN
lazy from scapy_chitchat.wire.packet.computed_fields import AsRead
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

PLAIN_TYPES = frozenset({int, str})
"""The types of nearly all values in items. They are immutable, and never stand for several values."""

_EMPTY_AS_READ: AsRead = {}
"""The ``as_read`` that all packets from ``blank`` share. It must stay empty."""

_MUTABLE_SLOTS = ("default_fields", "overloaded_fields", "post_transforms")
"""The slots whose values may be modified in place, so that each packet needs its own copy of the prototype's. If Scapy
adds a slot with a per-packet list or dict, it belongs here."""

_SLOTS_OF_A_DRAW = (*DRAWN, "comments", "direction", "sniffed_on", "time", "wirelen")
"""The slots that a draw of a plain item shares with its original."""


class SparsePacket(Packet):
    """The base of WirePacket. It only declares the slots that ``blank`` sets, so that we can get their descriptors."""

    __slots__ = ["as_read", "is_pristine"]


# Calling a slot's descriptor directly is faster than object.__setattr__.
_set = object.__setattr__
_set_fields, _set_payload, _set_explicit, _set_transforms, _set_as_read, _set_is_pristine = (
    getattr(SparsePacket, slot).__set__
    for slot in ("fields", "payload", "explicit", "post_transforms", "as_read", "is_pristine")
)


def blank[Layer: WirePacket](cls: type[Layer], values: dict[str, Any]) -> Layer:
    """Return a packet that behaves as if it had been dissected with these ``values``. It takes over the dict."""
    pkt = cls.__new__(cls)
    _set_fields(pkt, values)
    _set_payload(pkt, NO_PAYLOAD)
    _set_explicit(pkt, 1)
    _set_transforms(pkt, [])  # every build reads this
    _set_as_read(pkt, _EMPTY_AS_READ)
    _set_is_pristine(pkt, True)
    return pkt


def initialize_slot(pkt: WirePacket, slot: str) -> Any:
    """Set a slot that ``blank`` skipped to the value that ``__init__`` would have given it, and return that value."""
    # If the prototype doesn't have the slot either, getattr would recurse into this function.
    value = object.__getattribute__(_prototype(type(pkt)), slot)
    if slot in _MUTABLE_SLOTS:
        value = value.copy()
        _set(pkt, "is_pristine", False)
    _set(pkt, slot, value)
    return value


@cache
def _prototype(cls: type[WirePacket]) -> WirePacket:
    """Return a normally constructed packet, from which those made by ``blank`` get their remaining slots."""
    pkt = cls()
    pkt.time = 0.0  # or every item would claim the time at which the prototype happened to be made
    return pkt


def is_plain_item(pkt: WirePacket) -> bool:
    """Return whether ``pkt`` is one of our own items, isn't in a stack, and can be built from its values alone."""
    if not _is_plain_layer(type(pkt)) or pkt.payload is not NO_PAYLOAD:
        return False
    if pkt.as_read or pkt.post_transforms:
        return False
    if pkt.is_pristine:
        return True
    return pkt.underlayer is None and not pkt.overloaded_fields


@cache
def _is_plain_layer(cls: type[WirePacket]) -> bool:
    if cls._writer is None:  # a subclass may need its __init__
        return False
    return not any(field.holds_packets or inner(field) is not field for field in cls.fields_desc)


def can_copy(pkt: WirePacket) -> bool:
    """Return whether a ``twin`` with the same values is a deep copy of ``pkt``."""
    return pkt.is_pristine and is_plain_item(pkt) and PLAIN_TYPES.issuperset(map(type, pkt.fields.values()))


def twin[Item: WirePacket](item: Item, values: dict[str, Any]) -> Item:
    """Return what Scapy's ``clone_with`` would for a plain item, but faster."""
    clone = blank(type(item), values)
    _set(clone, "parent", item.parent)
    if item.is_pristine:
        return clone
    _set(clone, "is_pristine", False)
    _set(clone, "default_fields", dict(item.default_fields))  # fuzz() modifies them in place
    for slot in _SLOTS_OF_A_DRAW:
        _set(clone, slot, getattr(item, slot))
    return clone


def only_draw(pkt: WirePacket) -> dict[str, Any] | None:
    """Return the values for the only draw of a plain item, or None if Scapy has to work out the draws."""
    if not is_plain_item(pkt):
        return None
    values = pkt.fields
    if not pkt.explicit:
        values = dict(reversed(values.items()))  # Scapy draws in this order, and command() shows it
        for name, default in reversed(pkt.default_fields.items()):
            if isinstance(default, VolatileValue):
                values.setdefault(name, default)

    drawn = {}
    for name, value in values.items():
        if type(value) in PLAIN_TYPES:
            drawn[name] = value
        elif isinstance(value, VolatileValue) and not isinstance(value, Gen):
            drawn[name] = value._fix()
        else:
            return None
    return drawn
