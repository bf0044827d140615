# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the layers of a protocol, how they nest, and what kind each of their fields is.

A layer is either a *message* layer (the header or a body) or an *item* in a list, such as NodeDigest. Some items open a
*section*: the KeyValueOps after a NodeOp belong to it, and Wireshark *repeats* its node ID in each of them.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from typing import Any, TypeAlias

from scapy.fields import Field
from scapy.packet import Packet

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.protocol import FIRST_VERSIONS
from scapy_chitchat.wireshark.model.names import snake_case

Layer: TypeAlias = type[Packet]

KINDS = {
    "room": "magic",  # MagicField: a number with only one valid value
    "holds": "blocks",  # BlocksField: the blocks of a compressed stream
    "layers": "items",  # ItemsField: a list of items
    "packings": "packed",  # PackedField: the data of a block, which may be compressed
    "version_of": "ip_version",  # IPVersionField: 4 or 6
    "version_from": "address",  # AddressField: an IP address, whose size depends on its version
    "refused_as": "known",  # KnownByteField: an enumeration in which other values are invalid
    "length_from": "text",  # StringField: UTF-8 after a length field
}
"""Maps an attribute to the kind of field that has it. Some fields have several, so the first match wins.

A field with none of these attributes has the kind ``number``. The field classes are in the ``wire`` package.
"""

NUMBERS = ("number", "known", "magic", "ip_version")
"""Kinds of fields whose value is a number."""


class CannotDescribeError(TypeError):
    """A field prevents a dissector from being generated. The error message says which one."""


def kind_of(field: Any) -> str:
    """Return a field's kind, which decides how the dissectors read it."""
    kind = next((kind for attribute, kind in KINDS.items() if hasattr(field, attribute)), "number")
    has_computed_length = callable(getattr(field, "length_from", None))
    if has_computed_length or (kind == "number" and not _is_plain_number(field)):
        owner = f"{field.owners[0].__name__}." if field.owners else ""
        raise CannotDescribeError(f"{owner}{field.name}: cannot generate a dissector for a {type(field).__name__}")
    return kind


def _is_plain_number(field: Any) -> bool:
    """Return whether a field is one byte or a little-endian unsigned number, with no parsing code of its own."""
    if type(field).getfield is not Field.getfield:
        return False
    return bool(field.sz == 1 or field.fmt in ("<H", "<I", "<Q"))


def payloads(layer: Layer) -> dict[int, Layer]:
    """Return the layers that can follow this one, by the value of the field that selects them."""
    return {next(iter(when.values())): bound for when, bound in layer.payload_guess if len(when) == 1}


def has_tags(list_field: Any) -> bool:
    """Return whether each item in a list starts with a tag that says which layer it is."""
    return bool(list_field.refused_as)  # the finding code for an unknown tag, which other lists don't need


class Structure:
    """The layers of a protocol whose messages start with the layer ``root``."""

    def __init__(self, root: Layer) -> None:
        self.root = root
        self.bodies = payloads(root)
        self.messages = [root, *dict.fromkeys(self.bodies.values())]
        self.items = list(dict.fromkeys(self._items_in(self.messages)))
        for layer in (*self.messages, *self.items):
            if not getattr(layer, "is_wire_layer", False):
                raise CannotDescribeError(f"{layer.__name__}: is not a WirePacket")
        self.lists: list[Any] = []
        """All the fields that are lists of items."""
        for layer in (*self.messages, *self.items):
            self.lists += [field for field in self.fields(layer) if kind_of(field) == "items"]

    def _items_in(self, layers: Iterable[Layer]) -> Iterator[Layer]:
        """Yield the layers of the items in the lists of ``layers``. The layers of items within items come first."""
        for layer in layers:
            for field in self.fields(layer):
                held = [field.block] if hasattr(field, "holds") else getattr(field, "layers", ())
                yield from self._items_in(held)
                yield from held

    @staticmethod
    def fields(layer: Layer) -> list[Any]:
        """Return the fields of a layer without their conditions."""
        return [inner(field) for field in layer.fields_desc]

    def section(self, layer: Layer) -> Layer | None:
        """Return the layer that opens the section an item belongs to, such as NodeOp for KeyValueOp, or None."""
        for list_field in self.lists:
            if layer in list_field.layers and list_field.section not in (None, layer):
                opener: Layer = list_field.section
                return opener
        return None

    def repeated_fields(self, section: Layer | None) -> list[Any]:
        """Return the fields of a section's opening item that Wireshark repeats in its other items."""
        if section is None:
            return []
        names: set[str] = set()
        for list_field in self.lists:
            if list_field.section is section:
                names.update(list_field.carried)
        return [field for field in self.fields(section) if field.name in names]

    def key(self, layer: Layer, name: str = "") -> str:
        """Return the key of a layer or of its field ``name`` in the tables, such as ``node_digest_port``.

        Message layers share one namespace, so their fields' keys are just the names, and their own key is "".
        """
        if layer in self.messages:
            return name
        layer_key = snake_case(layer.__name__)
        return f"{layer_key}_{name}" if name else layer_key

    def selector(self) -> str | None:
        """Return the name of the header's field that selects the layer of the body; None if there is no body."""
        names = {name for when, _ in self.root.payload_guess for name in when}
        if len(names) > 1:
            raise CannotDescribeError(
                f"{self.root.__name__}: more than one field selects the next layer: {sorted(names)}"
            )
        return next(iter(names), None)

    def magic(self) -> bytes:
        """Return the bytes that every message starts with; empty if the protocol has no magic number."""
        first = next(iter(self.fields(self.root)), None)
        if first and kind_of(first) == "magic":
            return struct.pack(first.fmt, first.default)
        return b""

    def since(self, layer: Layer) -> int:
        """Return the first protocol version that has the message or item ``layer``."""
        # FIRST_VERSIONS goes by the names in MessageType and DeltaOpTag. LAYER_NAMES (wire/protocol.py) is the reverse.
        type_name = layer.__name__.removeprefix("Chitchat").removesuffix("Op")
        return int(FIRST_VERSIONS.get(type_name, 0))
