# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds and draws the random values in lists of items.

A draw of a packet, ``next(iter(packet))``, is a copy in which each random value is replaced by one outcome. Scapy does
that for the fields of each layer, but does not look into lists such as a digest, a delta or blocks.
"""

from collections.abc import Iterable
from typing import Any

from scapy.packet import NoPayload, Packet
from scapy.volatile import VolatileValue

from scapy_chitchat.wire.items.nesting import contains_instance


def outcome(value: Any) -> Any:
    """Return one outcome of a random value. Any other value is returned as it is."""
    return value._fix() if isinstance(value, VolatileValue) else value


def has_random_values(items: object) -> bool:
    """Return whether ``items`` is a list with a random item, or with a packet that has a random value in any layer."""
    if not isinstance(items, list) or not items:
        return False
    # Every build asks this about up to thousands of items, so test each distinct type once instead of each object.
    if not all(issubclass(item_type, Packet) for item_type in set(map(type, items))):
        if contains_instance(items, VolatileValue):
            return True
        items = [item for item in items if isinstance(item, Packet)]

    # Scapy marks a packet as explicit if it was dissected or drawn, and hasn't been edited since.
    values: list[object] = []
    for packet in items:
        if not packet.explicit:
            values += packet.fields.values()
            values += packet.default_fields.values()
    if values and contains_instance(values, VolatileValue):
        return True

    payloads = [item.payload for item in items if type(item.payload) is not NoPayload]
    return has_random_values(payloads)


def draw_items(items: Iterable[Any], share: bool = False) -> list[Any]:
    """Return one draw of each item of a list. A random value in place of an item may give one item or several.

    With ``share``, items that have nothing to draw are reused, which is faster than copying them.
    """
    drawn = []
    for item in items:
        if isinstance(item, VolatileValue):
            result = item._fix()
            drawn += draw_items(result if isinstance(result, list) else [result])
            continue
        if isinstance(item, Packet):
            can_share = share and item.explicit and not item.payload
            if not can_share:
                item = next(iter(item))
        drawn.append(item)
    return drawn
