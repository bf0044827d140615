# SPDX-License-Identifier: GPL-2.0-or-later
"""Expands the lists, ranges and subnets in a message's items into several messages, as Scapy does for other fields."""

from collections.abc import Iterable, Iterator, Sequence
from types import GeneratorType
from typing import Any

from scapy.base_classes import Gen, SetGen
from scapy.packet import Packet

from scapy_chitchat.wire.edits.guards import check_blocks_guards, renew_blocks_guards
from scapy_chitchat.wire.items.nesting import NO_PAYLOAD
from scapy_chitchat.wire.items.shortcuts import PLAIN_TYPES

_SEVERAL_VALUES = (list, tuple, range, Gen, GeneratorType)
"""The types that Scapy takes as several values for a field. A subnet is a Gen."""


def is_template(pkt: Packet) -> bool:
    """Return True if a layer, one of its payloads or one of their items has a list, a range or a subnet in a field."""
    return any(_names_with_several_values(layer) or _fields_with_several_values(layer) for layer in pkt.iterpayloads())


def expanded(body: Packet) -> Iterator[Packet]:
    """Yield a copy of a body for each combination of the values in its items, or the body itself if it has only one.

    Random values are left alone, so that they are drawn again for each message.
    """
    choices: list[SetGen[Any]] = [SetGen(item.fields[name]) for item, name in _fields_with_several_values(body)]
    if not choices:
        yield body
        return
    # To a BlocksGuard, choosing a value looks like an edit. So check for real edits first, and renew it afterwards.
    check_blocks_guards(body)
    for values in _combinations(choices):
        copy = body.copy()
        for (item, name), value in zip(_fields_with_several_values(copy), values, strict=True):
            item.fields[name] = value
        renew_blocks_guards(copy)
        yield copy


def _fields_with_several_values(body: Packet) -> list[tuple[Packet, str]]:
    """Return the item and the name of each such field, starting with the one that Scapy would vary most slowly."""
    found = []
    lists = [body.fields.get(field.name) for field in body.packetfields]
    for item in (*items for items in lists if isinstance(items, list)):
        while isinstance(item, Packet) and item is not NO_PAYLOAD:
            if not item.explicit:  # an explicit item was dissected or drawn, and hasn't been edited since
                found += [(item, name) for name in reversed(_names_with_several_values(item))]
            item = item.payload
    return found


def _names_with_several_values(pkt: Packet) -> list[str]:
    # Testing for this first makes a long list much faster to build.
    if PLAIN_TYPES.issuperset(map(type, pkt.fields.values())):
        return []
    names = [name for name, value in pkt.fields.items() if isinstance(value, _SEVERAL_VALUES)]
    return [name for name in names if not pkt.fieldtype[name].islist]


def _combinations(choices: Sequence[Iterable[Any]]) -> Iterator[list[Any]]:
    """Yield the same as ``itertools.product``, which would first load each subnet into memory.

    This doesn't use recursion, because a digest can have thousands of subnets.
    """
    values: list[Any] = []
    iterators = [iter(choices[0])]
    while iterators:
        depth = len(iterators) - 1
        try:
            values[depth:] = [next(iterators[depth])]
        except StopIteration:
            iterators.pop()
            continue
        if len(values) == len(choices):
            yield list(values)
        else:
            iterators.append(iter(choices[depth + 1]))
