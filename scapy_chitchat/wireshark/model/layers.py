# SPDX-License-Identifier: GPL-2.0-or-later
"""Describe the Scapy layers as plain data, from which the Lua and C dissectors are generated.

``lua/functions.py`` turns these tables into one Lua function per layer, and ``c/layers.c`` interprets them. That's why
you can add a field, a delta operation or a message type to the layers without touching either dissector.

structure.py finds the layers and shown.py describes how Wireshark shows them. This module adds how to read them. Every
field has a *key*, such as ``node_digest_port``, and a *row* that says how to read it::

    {"name": "port", "kind": "number", "key": "node_digest_port", "size": 2}

Every row has a ``name``, a ``kind`` and a ``key``. The other entries depend on the kind, and are left out unless they
apply. That includes flags that are false.

=================  ===================================================================================================
Kind               Entries
=================  ===================================================================================================
any of NUMBERS     ``size`` in bytes.
magic              ``expected``: its value. ``room``: how many bytes a node requires before it checks the value.
known (an enum)    ``names``: the key of its value names. ``breaks``: an unknown value makes the rest unreadable.
                   ``is_tag``: it says which layer an item belongs to.
text, packed       ``size_from``: the field with its length.
address            ``size_from``: the field with its IP version.
items (a list)     ``size_from``: the field with the item count. ``blocks``: the field with the stream that it's in.
                   ``only``: the key of its items' layer, or ``by_tag``: the keys of several layers, by their tags.
blocks (a stream)  ``holds``: the list inside it. ``only``: the key of the block layer.
                   ``type``, ``size_from``, ``data``: the names of that layer's type, length and data fields.
                   ``last``, ``compressed``: the block types that end the stream, and that hold zstd.
=================  ===================================================================================================

A delta, for example, is a list inside a stream, so it takes two rows::

    {"name": "delta_blocks", "kind": "blocks", "key": "delta_blocks", "holds": "delta", "only": "block",
     "type": "type", "size_from": "len", "data": "data", "last": 0, "compressed": 1, "refused_as": "bad-zstd"}
    {"name": "delta", "kind": "items", "key": "delta", "blocks": "delta_blocks", "refused_as": "bad-tag",
     "by_tag": {0: "node_op", 1: "key_value_op", 2: "set_max_version_op"}}

These entries aren't tied to one kind:

- ``refused_as``, ``short_as``: the finding codes for an invalid value, and for a message that ends inside the field.
- ``only_if``, ``unless``: the condition under which the field is present, as a field name and a value.
- ``time``: the key of the field that shows this one as a date.
- ``repeated``: its position, counting from 1, among the fields that the rest of the section repeats.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypeAlias

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.fields import as_is
from scapy_chitchat.wire.stream import decompress_block
from scapy_chitchat.wireshark.model.shown import TIMES, ShownField, ShownFields, Summary, summaries
from scapy_chitchat.wireshark.model.structure import NUMBERS, CannotDescribeError, Layer, Structure, has_tags, kind_of

__all__ = ["NUMBERS", "CannotDescribeError", "Layer", "Row", "ShownField", "Tables"]

Row: TypeAlias = dict[str, Any]
"""What a dissector needs to know to read a field. The top of this file lists the entries."""

ItemFacts: TypeAlias = dict[str, Any]
"""What a dissector needs to know about the items of one layer. ``Tables.describe_item`` lists the entries."""


class Tables(Structure):
    """The description of a protocol whose messages start with the layer ``root``.

    ``prefix`` is the first word of every filter name. ``extra`` has the type, label and meaning of the fields that
    aren't in any layer. Raises CannotDescribeError if the dissectors can't read one of the fields.
    """

    def __init__(self, root: Layer, prefix: str, extra: Mapping[str, tuple[str, str, str]] | None = None) -> None:
        super().__init__(root)
        self._shown_fields = ShownFields(self, prefix, extra or {})
        self.names = self._shown_fields.value_names
        """The value names of enumerated fields, under the key of the first field that uses them."""
        self.shown = self._shown_fields.by_key
        """Every field that Wireshark knows, by its key."""

    def keys_shown_in(self, layer: Layer) -> list[str]:
        """Return the keys of the item ``layer`` and of all fields that Wireshark shows in it."""
        return self._shown_fields.keys_shown_in(layer)

    def summaries(self, layer: Layer) -> list[Summary]:
        """Return the variants of an item's label, of which the last is the default."""
        return summaries(layer)

    def codes(self) -> list[str]:
        """Return the codes of all findings about fields of the protocol, such as ``bad-tag``."""
        codes: list[str] = []
        for layer in (*self.messages, *self.items):
            for row in self.rows(layer):
                codes += [row[name] for name in ("refused_as", "short_as") if name in row]
        return list(dict.fromkeys(codes))

    def describe_item(self, layer: Layer) -> ItemFacts:
        """Describe a layer whose packets are list items, such as NodeDigest.

        - ``name``: its class name.
        - ``key``, ``summaries``, ``since``: the results of the methods with those names.
        - ``noun``: the word for counting such items, or "" if they aren't counted.
        - ``shows``: the keys of the item and of all the fields shown in it.
        - ``section_fields``: the keys of the fields that it repeats from its section's opening item.
        - ``opens``: only for an opening item, the keys of the fields that other items repeat from it.
        """
        facts: ItemFacts = {
            "key": self.key(layer),
            "name": layer.__name__,
            "shows": self.keys_shown_in(layer),
            "section_fields": self._repeated_keys(layer),
            "summaries": self.summaries(layer),
            "noun": getattr(layer, "counted_as", ""),
            "since": self.since(layer),
        }
        repeated_elsewhere: list[str] = []
        for item in self.items:
            if self.section(item) is layer:
                repeated_elsewhere += self._repeated_keys(item)
        if repeated_elsewhere:
            facts["opens"] = repeated_elsewhere
        return facts

    def _repeated_keys(self, item: Layer) -> list[str]:
        return [self.key(item, field.name) for field in self.repeated_fields(self.section(item))]

    def rows(self, layer: Layer) -> list[Row]:
        """Return the rows of a layer's table, one for each field."""
        return [self.row(layer, field) for field in layer.fields_desc]

    def row(self, layer: Layer, conditional: Any) -> Row:
        """Return the row for a field, which may be wrapped in a ConditionalField."""
        field: Any = inner(conditional)
        row: Row = {"name": field.name, "kind": kind_of(field), "key": self.key(layer, field.name)}
        row |= self._entries_for_kind(layer, field)
        if layer in self.items:
            if field.name in TIMES:
                row["time"] = self.key(layer, TIMES[field.name])
            repeated = [other.name for other in self.repeated_fields(layer)]
            if field.name in repeated:
                row["repeated"] = repeated.index(field.name) + 1
        if conditional is not field:
            row |= self._condition(layer, conditional)
        # None and False mean that an entry doesn't apply. A 0 is a real value, such as a block type.
        return {name: value for name, value in row.items() if value is not None and value is not False}

    def _entries_for_kind(self, layer: Layer, field: Any) -> Row:
        """Return the entries of a field's row that depend on its kind."""
        kind = kind_of(field)
        row: Row = {}
        if kind in NUMBERS:
            row["size"] = field.sz

        if kind == "magic":
            row |= {"expected": field.default, "room": field.room}
        elif kind == "known":
            row["names"] = self.shown[self.key(layer, field.name)].value_names_key
            row["breaks"] = field.breaks
            row["is_tag"] = self._is_tag(layer, field)
        elif kind in ("text", "packed"):
            row["size_from"] = field.length_from
        elif kind == "address":
            row["size_from"] = field.version_from
        elif kind == "blocks":
            row |= {"only": self.key(field.block), "holds": field.holds, **self._block_entries(field)}
        elif kind == "items":
            row |= {"size_from": field.count_from, "blocks": field.blocks_from or None}
            if has_tags(field):
                row["by_tag"] = {int(self.fields(item)[0].default): self.key(item) for item in field.layers}
            else:
                row["only"] = self.key(field.layers[0])

        if kind in ("known", "magic", "ip_version", "items"):
            row["refused_as"] = field.refused_as or None
            row["short_as"] = getattr(field, "short_as", None)
        return row

    def _is_tag(self, layer: Layer, field: Any) -> bool:
        """Return whether a field is the first one of an item in a list with tags."""
        is_tagged_item = any(layer in list_field.layers and has_tags(list_field) for list_field in self.lists)
        return is_tagged_item and field is self.fields(layer)[0]

    def _condition(self, layer: Layer, conditional: Any) -> Row:
        """Return the condition of a field: ``only_if`` or ``unless``, with the name and value of another field."""
        when = conditional.cond
        place = f"{layer.__name__}.{conditional.name}"
        if not hasattr(when, "equals"):
            raise CannotDescribeError(f"{place}: its condition must be an OnlyIf or an Unless")
        if layer in self.items and when.field not in ("version", *(field.name for field in self.fields(layer))):
            raise CannotDescribeError(f"{place}: a condition in an item must test the version or a field of that item")
        entry = "only_if" if when.holds(when.equals) else "unless"
        return {entry: (when.field, int(when.equals))}

    def _block_entries(self, field: Any) -> Row:
        """Return the entries in the row of a ``blocks`` field that describe a single block."""
        data = next(member for member in self.fields(field.block) if kind_of(member) == "packed")
        # ``packings`` maps each block type to the function that unpacks its data. ``packed_as`` is the type's field.
        type_by_unpacker = {unpack: int(value) for value, unpack in data.packings.items() if unpack is not as_is}
        zstd_type = type_by_unpacker.get(decompress_block)
        has_other_compression = any(unpack is not decompress_block for unpack in type_by_unpacker)
        end_condition = field.last  # such as OnlyIf("type", 0)
        type_marks_last_block = end_condition.field == data.packed_as
        if has_other_compression or not type_marks_last_block:
            raise CannotDescribeError(f"{field.block.__name__}.{data.name}: the dissectors only support zstd")
        return {
            "type": data.packed_as,
            "last": int(end_condition.equals),
            "compressed": zstd_type,
            "data": data.name,
            "size_from": data.length_from,
            "refused_as": data.refused_as,
        }
