# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the names of layers, fields and values in a dissector."""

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
        """Return a layer's key in the Lua tables, declaring it on first use. Duplicate names get a number."""
        if layer in self._layers:
            return self._layers[layer]
        name = plain(layer.__name__)
        candidates = chain([name], (f"{name}_{number}" for number in count(2)))
        key = next(key for key in candidates if key not in self._layers.values() and key not in KEYWORDS)
        self._layers[layer] = key
        self.fields[key] = self.declaration(key, layer_name(layer), "none")
        return key

    def field(self, layer: type[Packet], name: str, kind: str, *options: str) -> str:
        """Declare a field as ``ProtoField.<kind>(…, *options)``, and return its key in the Lua table F.

        A layer can have several fields with the same name, such as the alternatives of a MultipleTypeField. If their
        declarations differ, the later ones get a suffix: first their kind, and then a number.
        """
        layer_key = self.layer(layer)
        filter_prefix = "" if layer is self.root else f"{layer_key}."
        numbers = (f"_{number}" for number in count(2))
        for suffix in chain(["", f"_{kind}"], numbers):
            unique_name = plain(name) + suffix
            key = f"{layer_key}_{unique_name}"
            declaration = self.declaration(filter_prefix + unique_name, name, kind, *options)
            existing = self.fields.setdefault(key, declaration)
            if existing == declaration:
                break
        return key

    def flag(self, parent_key: str, name: str, width: int, bit: int) -> str:
        """Declare a flag under the field ``parent_key``, as one ``bit`` of ``width`` bits. Return the flag's key."""
        parent_filter = self.fields[parent_key].split('"')[1]  # the first string in its declaration
        parent_name = parent_filter.removeprefix(f"{self.abbreviation}.")
        key = f"{parent_key}__{bit}"
        mask = hex(1 << bit)
        self.fields[key] = self.declaration(f"{parent_name}.{plain(name)}", name, "bool", str(width), "nil", mask)
        return key

    def declaration(self, name: str, label: str, kind: str, *options: str) -> str:
        """Return the Lua expression that declares a field. ``name`` is its filter name, without the prefix."""
        filter_name = f"{self.abbreviation}.{name}"
        arguments = ", ".join([quoted(filter_name), quoted(label), *options])
        return f"ProtoField.{kind}({arguments})"

    def value_table(self, key: str, values: Mapping[int, str]) -> str:
        """Return the Lua expression for a table of value names, declaring it as ``key`` unless an equal one exists."""
        table = literal(values)
        for existing_key, existing_table in self.values.items():
            if existing_table == table:
                return f"NAMES.{existing_key}"
        self.values[key] = table
        return f"NAMES.{key}"
