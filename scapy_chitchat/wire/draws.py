# SPDX-License-Identifier: GPL-2.0-or-later
"""Fixes the random values in the items of lists.

A draw of a packet, ``next(iter(packet))``, is a copy in which each random value is replaced by one result. Scapy does
that for the fields of each layer, but does not look into lists such as a digest, a delta or blocks.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain
from typing import Any

from scapy.packet import NoPayload, Packet
from scapy.volatile import VolatileValue


def has_random_values(items: object) -> bool:
    """Return whether ``items`` is a list with a random item, or with a packet that has a random value in any layer."""
    if not isinstance(items, list) or not items:
        return False
    # Each build asks this about thousands of items, so only the different types are examined.
    packets = [item for item in items if isinstance(item, Packet) and not item.explicit]
    defaults = {id(packet.default_fields): packet.default_fields for packet in packets}  # most packets share them
    fields = [*defaults.values(), *(packet.fields for packet in packets)]
    types = set(map(type, chain(items, *map(dict.values, fields))))
    if any(issubclass(kind, VolatileValue) for kind in types):
        return True
    payloads = [item.payload for item in items if isinstance(item, Packet) and type(item.payload) is not NoPayload]
    return has_random_values(payloads)


def draw_items(items: Iterable[Any]) -> list[Any]:
    """Return one draw of each item of a list. A random value in place of an item may give one item or several."""
    drawn = []
    for item in items:
        if isinstance(item, VolatileValue):
            result = item._fix()
            drawn += draw_items(result if isinstance(result, list) else [result])
        elif isinstance(item, Packet):
            drawn.append(next(iter(item)))
        else:
            drawn.append(item)
    return drawn
