# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the names of layers, fields and values in a dissector."""

from __future__ import annotations

import re
from collections.abc import Mapping
from itertools import chain, count

from scapy.packet import Packet

from scapy_chitchat.wireshark.lua.source import KEYWORDS, literal, quoted
from scapy_chitchat.wireshark.model.names import layer_name, snake_case

RESERVED = KEYWORDS | {
    "type", "next", "select", "error", "message", "stream", "bytes", "at", "stop", "tvb", "tree", "item", "branch",
    "reader",
}  # fmt: skip
"""Lua's keywords, and names that the generated code uses for itself."""


def plain(name: str) -> str:
    """Return a name with only lower-case letters, digits and underscores."""
    return re.sub(r"[^a-z0-9]+", "_", snake_case(name)).strip("_") or "field"


class DissectorNames:
    """Assigns unique Lua names to a dissector's layers, fields and value tables, and collects their declarations.

    ``abbreviation`` is the prefix of all filter names, and ``root`` is the first layer of a message.
    """

    def __init__(self, abbreviation: str, root: type[Packet]) -> None:
        self.abbreviation = abbreviation
        self.root = root
        self.fields: dict[str, str] = {}
        """Lua that declares each field, by its name in the table F."""
        self.values: dict[str, str] = {}
        """Lua for the names of a field's values, by the key in the table NAMES."""
        self._layers: dict[type[Packet], str] = {}

    def layer(self, layer: type[Packet]) -> str:
        """Return the name of a layer in the dissector. It ends with a number if another layer already has the name."""
        if layer not in self._layers:
            name = plain(layer.__name__)
            numbered = (f"{name}_{number}" for number in count(2))
            unique = next(candidate for candidate in chain([name], numbered) if candidate not in self._layers.values())
            self._layers[layer] = unique
            self.fields[unique] = self.declaration(unique, layer_name(layer), "none")
        return self._layers[layer]

    def field(self, layer: type[Packet], name: str, kind: str, *options: str) -> str:
        """Declare a field of a layer, and return its name in the Lua table F.

        ``kind`` and ``options``: its type as Wireshark's Lua calls it, and Lua for further arguments. The name gets a
        suffix if another field of the layer has the same name, but another type or other options.
        """
        key, prefix = self.layer(layer), "" if layer is self.root else f"{self.layer(layer)}."
        plain_name = plain(name)
        for suffix in chain(("", f"_{kind}"), (f"_{number}" for number in count(2))):
            declaration = self.declaration(f"{prefix}{plain_name}{suffix}", name, kind, *options)
            if self.fields.setdefault(f"{key}_{plain_name}{suffix}", declaration) == declaration:
                break
        return f"{key}_{plain_name}{suffix}"

    def flag(self, key: str, name: str, bits: int, bit: int) -> str:
        """Declare the flag ``name``, which is one ``bit`` of the ``bits`` around the field ``key``. Return its key."""
        whole = self.fields[key].split('"')[1].removeprefix(f"{self.abbreviation}.")
        self.fields[f"{key}__{bit}"] = self.declaration(
            f"{whole}.{plain(name)}", name, "bool", str(bits), "nil", hex(1 << bit)
        )
        return f"{key}__{bit}"

    def declaration(self, name: str, label: str, kind: str, *options: str) -> str:
        """Return the Lua expression that declares a field. ``name``: its name in filters, without the first word."""
        return f"ProtoField.{kind}({', '.join([quoted(f'{self.abbreviation}.{name}'), quoted(label), *options])})"

    def value_table(self, key: str, values: Mapping[int, str]) -> str:
        """Return Lua for the names of a field's values. If the table NAMES lacks them, add them as ``key``."""
        table = literal(values)
        name = next((name for name, known in self.values.items() if known == table), key)
        self.values[name] = table
        return f"NAMES.{name}"
