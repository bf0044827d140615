# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixes the random values in the items of lists.

A draw of a packet, ``next(iter(packet))``, is a copy in which each random value is replaced by one result. Scapy does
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
    # Each build asks this about thousands of items, so only the different types are examined.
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

    ``share``: whether to take items that are already fixed as they are, which is faster than to copy them.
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
