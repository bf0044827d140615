# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads, builds and searches the elements of a list. BlocksField and ItemsField both use these functions.

Besides packets, a list may contain anything that the user puts in it: bytes, a RawVal, a random value or a stack of
layers. The whole list may also be replaced by None, ABSENT, a RawVal or a random list.
"""

from collections.abc import Iterator
from typing import Any

from msgspec import Struct
from scapy.config import conf
from scapy.fields import RawVal
from scapy.packet import Packet
from scapy.volatile import VolatileValue

from scapy_chitchat.wire.conditions import ABSENT
from scapy_chitchat.wire.errors import TOO_LARGE, BreakOff
from scapy_chitchat.wire.fields import BYTES
from scapy_chitchat.wire.fuzzing.draws import draw_items
from scapy_chitchat.wire.fuzzing.random_messages import RandItems
from scapy_chitchat.wire.items.nesting import contains_instance
from scapy_chitchat.wire.items.shortcuts import blank
from scapy_chitchat.wire.packet.dissecting import ReadContext
from scapy_chitchat.wire.packet.wire_packet import UnreadBytes, WirePacket

# The number of items and blocks that are dissected per message. Each costs time and memory, and a crafted message of
# 2 KB can have 100,000 of them. None allows one per byte of the message, which is three times what we have seen a real
# node send, and at least BASE_ITEM_LIMIT.
conf.contribs.setdefault("chitchat", {}).setdefault("max_items", None)

BASE_ITEM_LIMIT = 5000


# --- reading ---


def _item_limit(pkt: Packet) -> int:
    limit: int | None = conf.contribs["chitchat"]["max_items"]
    if limit is None:
        message_size: int = pkt.read_context.end
        return max(BASE_ITEM_LIMIT, message_size)
    return limit


def has_fixed_limits() -> bool:
    """Return whether the user has set ``max_items`` so low that no limit should grow with the size of the message."""
    limit = conf.contribs["chitchat"]["max_items"]
    return limit is not None and limit <= BASE_ITEM_LIMIT


def room_left(pkt: Packet) -> int:
    """Return how many more items and blocks of the message may be dissected."""
    return _item_limit(pkt) - sum(len(value) for value in pkt.fields.values() if isinstance(value, list))


def too_many_items_error(pkt: Packet, name: str, left: int) -> BreakOff:
    """Return the error for running out of room in the field ``name``, with ``left`` bytes still to read."""
    reason = (
        f"{name}: the message has more than {_item_limit(pkt):,} items and blocks; "
        'this is not an error, and you can raise conf.contribs["chitchat"]["max_items"] to dissect them'
    )
    return BreakOff(TOO_LARGE, left, reason)


def read_element(
    parent: WirePacket, layer: type[WirePacket], data: bytes, context: ReadContext, elements: list[Packet]
) -> bytes:
    """Read one item or block field by field, append it to ``elements``, and return the bytes after it.

    Raises BreakOff. The element is still appended in that case, provided that any of its bytes could be read.
    """
    element = blank(layer, {})
    object.__setattr__(element, "parent", parent)
    object.__setattr__(element, "read_context", context)
    elements.append(element)
    try:
        return element.read_fields(data)
    except BreakOff as stop:
        if stop.left == len(data):
            elements.pop()
        raise


# --- assigning and building ---


def as_list(parent: Packet | None, value: object) -> object:
    """Convert the value that was assigned to a list field to a list, and set the parent of its packets."""
    if value is None or value is ABSENT or isinstance(value, (RawVal, RandItems)):
        return value

    if isinstance(value, list):
        items = value
    elif isinstance(value, (tuple, Iterator)):
        items = list(value)
    else:
        items = [value]

    if parent is not None:
        for item in items:
            if isinstance(item, Packet):
                item.add_parent(parent)
    return items


def items_bytes(items: Any) -> bytes:
    """Return the bytes of a list of items or blocks. Raises ValueError for an element that has none."""
    if isinstance(items, RawVal):
        return bytes(items)
    if not items:
        return b""
    return b"".join([item.item_bytes() if isinstance(item, WirePacket) else _other_bytes(item) for item in items])


def _other_bytes(item: Any) -> bytes:
    """Return the bytes of an element that is not a WirePacket."""
    if type(item) is bytes:  # the usual case, for which the checks below would be slow
        return item
    if isinstance(item, VolatileValue):
        return items_bytes(draw_items([item]))
    if isinstance(item, (Packet, RawVal, *BYTES)):
        return bytes(item)
    if isinstance(item, Struct):
        # ItemsField converts records when a list is assigned, but never hears of an append.
        raise ValueError(f"{item!r} is not a packet; to add a record, use += instead of append")
    raise ValueError(f"{item!r} is not a packet")


# --- searching ---


def unread_in(items: object) -> list[UnreadBytes]:
    """Return the Malformed and NotDissected packets in a list."""
    if not isinstance(items, list) or not contains_instance(items, UnreadBytes):
        return []
    return [item for item in items if isinstance(item, UnreadBytes)]


def gap_in(items: object) -> UnreadBytes | None:
    """Return the first gap in a list, if it has one. UnreadBytes explains what a gap is."""
    return next((unread for unread in unread_in(items) if unread.is_gap), None)


def unstacked(items: object) -> list[Packet]:
    """Return the packets in a list, including each layer of a stack such as ``NodeOp() / KeyValueOp()``."""
    if not isinstance(items, list):
        return []
    return [*item.iterpayloads() for item in items if isinstance(item, Packet)]
