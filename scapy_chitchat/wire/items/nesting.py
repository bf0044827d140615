# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers for the two ways in which packets nest: as items in a parent's list, and as layers stacked with ``/``."""

from collections.abc import Iterable
from typing import Any, TypeGuard

from scapy.packet import NoPayload, Packet

lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

NO_PAYLOAD = NoPayload()
"""Scapy's end-of-stack singleton. It is looked up once, because calling ``NoPayload()`` for every item adds up."""


def is_wire_packet(value: object) -> TypeGuard[WirePacket]:
    """Return whether ``value`` is a WirePacket. This is for the modules that packet/wire_packet.py imports."""
    return getattr(type(value), "is_wire_layer", False)


def is_unread(value: object) -> bool:
    """Return whether ``value`` is a Malformed or NotDissected packet."""
    return is_wire_packet(value) and value._is_unread


def wire_underlayer(pkt: Packet) -> WirePacket | None:
    """Return the chitchat layer directly below ``pkt``, if any. For the body of a message, that is its header."""
    below = pkt.underlayer
    return below if is_wire_packet(below) else None


def contains_instance(items: Iterable[object], cls: type) -> bool:
    """Return whether any item is an instance of ``cls``. Lists are long, so each distinct type is only tested once."""
    return any(issubclass(item_type, cls) for item_type in set(map(type, items)))


def count_items(items: list[Any]) -> int:
    """Return the number of items that a list puts on the wire. ``[NodeDigest() / NodeDigest()]`` has two."""
    count = len(items)
    stacks = [item for item in items if isinstance(item, Packet) and item.payload is not NO_PAYLOAD]
    for stack in stacks:
        items_in_stack = sum(getattr(layer, "_is_item", False) for layer in stack.layers())
        if items_in_stack > 1:
            count += items_in_stack - 1  # len(items) has counted the stack once
    return count


def adopt(pkt: Packet, items: list[Packet]) -> list[Packet]:
    """Make ``pkt`` the parent of the items, and return them. Items get their protocol version from their parent."""
    for item in items:
        object.__setattr__(item, "parent", pkt)
    return items


def adopt_all(pkt: Packet) -> None:
    """Make a WirePacket the parent of all the items and blocks in its lists."""
    values = list(pkt.fields.values())
    if pkt.as_read:
        values += [value for value, _basis in pkt.as_read.values()]
    for value in values:
        if isinstance(value, list):
            adopt(pkt, [item for item in value if isinstance(item, Packet)])
