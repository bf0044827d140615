# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds and draws the random values in lists of items.

A draw of a packet, ``next(iter(packet))``, is a copy in which each random value is replaced by one outcome. Scapy does
that for the fields of each layer, but does not look into lists such as a digest, a delta or blocks.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from scapy.packet import NoPayload, Packet
from scapy.volatile import VolatileValue


def has_random_values(items: object) -> bool:
    """Return whether ``items`` is a list with a random item, or with a packet that has a random value in any layer."""
    if not isinstance(items, list) or not items:
        return False
    # Every build asks this about up to thousands of items, so test each distinct type once instead of each object.
    kinds = set(map(type, items))
    if not all(issubclass(kind, Packet) for kind in kinds):
        if any(issubclass(kind, VolatileValue) for kind in kinds):
            return True
        items = [item for item in items if isinstance(item, Packet)]
    if packets := [item for item in items if not item.explicit]:
        values: list[object] = []
        for packet in packets:
            values += packet.fields.values()
            values += packet.default_fields.values()
        if any(issubclass(kind, VolatileValue) for kind in set(map(type, values))):
            return True
    return has_random_values([item.payload for item in items if type(item.payload) is not NoPayload])


def draw_items(items: Iterable[Any], share: bool = False) -> list[Any]:
    """Return one draw of each item of a list. A random value in place of an item may give one item or several.

    With ``share``, items that have nothing to draw are reused, which is faster than copying them.
    """
    drawn = []
    for item in items:
        if isinstance(item, VolatileValue):
            result = item._fix()
            drawn += draw_items(result if isinstance(result, list) else [result])
        elif isinstance(item, Packet) and not (share and item.explicit and not item.payload):
            drawn.append(next(iter(item)))
        else:
            drawn.append(item)
    return drawn
