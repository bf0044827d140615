# SPDX-License-Identifier: GPL-2.0-or-later
"""Random digests and deltas for Scapy's ``fuzz()``, which by itself leaves an empty list empty.

Independent random values would get no further than a node's parser. So the items are made to pass it: each section has
a node of its own, and rising versions. Most are about a few nodes, because a node takes keys only of nodes that a
digest has named. Then one item in some of the lists gets odd values and lengths.
"""

from __future__ import annotations

import random
from collections.abc import Iterator, Sequence
from typing import Any

from scapy.packet import Packet, fuzz
from scapy.volatile import VolatileValue

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.fields import MostlyGood, measured_by
from scapy_chitchat.wire.protocol import MAX_U64

_NODES = 8
_ODD_LISTS = 0.4
_EDGES = (2**16, 2**32, 2**63 - 1, 2**63, MAX_U64 - 1, MAX_U64)
_DISCARD_PORT = 9
_IDENTITY = ("node_id", "generation_id", "ip", "port")

LIST_EDITS = ("append", "clear", "extend", "insert", "pop", "remove", "reverse", "sort")
"""The named methods that change a list."""


class Unset(list[Any]):
    """The empty list of a field that the user has not set. ``fuzz()`` replaces it, unless items were appended."""

    def copy(self) -> Unset:
        return Unset(self)


class RandItems(VolatileValue[list[Packet]]):
    """A random list of items of these layers. An item of layer ``section``, if any, precedes the others."""

    def __init__(self, layers: Sequence[type[Packet]], section: type[Packet] | None = None) -> None:
        self.layers = layers
        self.section = section

    def __iter__(self) -> Iterator[Packet]:
        return iter(())  # a second fuzz() looks for items to change

    def __getattr__(self, attr: str) -> Any:
        if attr in LIST_EDITS:  # Scapy would edit one random list, and throw that away
            raise AttributeError(
                f"cannot {attr}: fuzz() makes this list anew for each message. Assign a list, fill it before fuzz(), "
                "or edit one message: next(iter(packet))"
            )
        return super().__getattr__(attr)

    def _command_args(self) -> str:
        layers = ", ".join(layer.__name__ for layer in self.layers)
        return f"[{layers}]" + (f", {self.section.__name__}" if self.section else "")

    def _fix(self) -> list[Packet]:
        items = []
        for number in sorted(random.sample(range(_NODES), random.choice((1, 1, 2, 2, 3, 5, _NODES)))):
            items.append(_item(self.section or self.layers[0], **_identity(number)))
            if self.section:
                items += self._changes()
        if random.random() < _ODD_LISTS:
            index = random.randrange(len(items))
            address = {name: value for name, value in items[index].fields.items() if name in ("ip", "port")}
            items[index] = next(iter(fuzz(type(items[index])(**address))))
        return items if random.randrange(20) else []

    def _changes(self) -> Iterator[Packet]:
        """Yield the operations of a section after its first one. Key-values are the most frequent."""
        layers = [layer for layer in self.layers if layer is not self.section]
        version = random.choice((0, _number()))
        for layer in random.choices(layers, [4] + [1] * (len(layers) - 1), k=random.choice((0, 1, 2, 3, 8))):
            version = min(version + random.randint(1, 3), MAX_U64)
            item = _item(layer)
            for name in {"version", "max_version"} & item.fieldtype.keys():
                item.setfieldval(name, version if random.randrange(32) else _number())
            yield item


def introduce(digest: list[Packet], delta: Sequence[Packet], entry: type[Packet]) -> None:
    """Add an item of layer ``entry`` to a random digest for most nodes of a delta, so that a node takes their keys."""
    named = [[item.fields.get(name) for name in _IDENTITY] for item in digest]
    for item in delta:
        values = [item.fields.get(name) for name in _IDENTITY]
        if digest and None not in values and values not in named and random.randrange(4):
            digest.append(_item(entry, **dict(zip(_IDENTITY, values, strict=True))))


def _identity(number: int) -> dict[str, Any]:
    """Return the ChitchatId of a made-up node. Nodes gossip to its address, so that is a port of this machine."""
    ip = f"127.66.0.{number + 1}" if number % 4 else "::1"
    known = {"node_id": f"fuzz-{number}", "generation_id": 1} if random.randrange(3) else {}
    return {**known, "ip": ip, "port": _DISCARD_PORT}


def _item(layer: type[Packet], **values: Any) -> Packet:
    """Return an item with these values. Its other fields get random ones that nodes accept."""
    for field in map(inner, layer.fields_desc):
        if field.name not in values and not measured_by(field):
            value: Any = field.randval()
            value = value.good if isinstance(value, MostlyGood) else _number() % 256 ** int(field.sz)
            values[field.name] = value._fix() if isinstance(value, VolatileValue) else value
    return layer(**values)


def _number() -> int:
    return random.choices((0, random.randint(1, 20), random.choice(_EDGES), random.getrandbits(64)), (8, 6, 1, 1))[0]
