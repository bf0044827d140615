# SPDX-License-Identifier: GPL-2.0-or-later
"""Describe Scapy layers in tables, for the dissectors in Lua and in C.

``lua/functions.py`` writes a Lua function for each layer from these tables, and ``c/layers.c`` goes through them. So a
field, an operation of a delta or a message type that is added to the layers needs no change of the dissectors.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator, Mapping
from string import Formatter
from typing import Any, NamedTuple, TypeAlias

from scapy.fields import Field
from scapy.packet import Packet

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.fields import as_is
from scapy_chitchat.wire.protocol import FIRST_VERSIONS
from scapy_chitchat.wire.stream import decompress_block
from scapy_chitchat.wireshark.model.names import label, snake_case, title

Layer: TypeAlias = type[Packet]
Row: TypeAlias = dict[str, Any]
"""What a reader has to know of a field: name, kind, and more by kind (see ``Tables.row``)."""

FORMS = {
    "text": "string", "packed": "bytes", "address": "ipv4", "blocks": "none", "items": "none",
}  # fmt: skip
"""The type of a field in Wireshark by its kind; all others are unsigned numbers."""

KINDS = {
    "room": "magic", "holds": "blocks", "layers": "items", "packings": "packed", "version_of": "ip_version",
    "version_from": "address", "refused_as": "known", "length_from": "text",
}  # fmt: skip
"""The kind of a field by a parameter that fields of this kind alone have; the first that is found counts."""

NUMBERS = ("number", "known", "magic", "ip_version")
"""Kinds of fields whose value is a number."""

TIMES = {"generation_id": "generation_time"}
"""Fields that may be seconds or nanoseconds since 1970, and the field that shows the date."""


class CannotDescribeError(TypeError):
    """No dissector can be generated, because of one field; the message names the field."""


class ShownField(NamedTuple):
    """A field as Wireshark shows it: name, label, type and explanation."""

    form: str
    """Its type: uint8, string, none and so on; ``response`` and ``request`` are frames."""
    name: str
    """The name in display filters."""
    label: str
    meaning: str = ""
    names: str = ""
    """The key in ``Tables.names`` of the names of its values, if they have names."""
    is_hexadecimal: bool = False
    counts_bytes: bool = False


ALWAYS = {
    "malformed.load": ("bytes", "Undecoded Data", "The rest of the message after the first error."),
    "malformed": ("string", "Malformed", "Present if a node would drop the message. The value is the finding code."),
    "trailing_data": ("bytes", "Trailing Data", "Bytes after the end of the message. Nodes ignore them."),
    "finding": ("string", "Finding", "The code of an expert item, such as bad-utf8 or no-response."),
    "finding.severity": ("string", "Severity", "Error if a node would drop the message, otherwise Warning or Note."),
    "finding.meaning": ("string", "Meaning", "What the expert item means for a node."),
    "finding.node": ("string", "Node", "The node that a finding is about. Absent if it's about the message itself."),
    "finding.detail": ("string", "Detail", "The specifics of a finding, such as a byte offset, key or node."),
}
"""Fields that every dissector has: type, label and meaning."""


def kind_of(field: Any) -> str:
    """Return the kind of a field: the dissectors read each kind in another way."""
    kind = next((kind for parameter, kind in KINDS.items() if hasattr(field, parameter)), "number")
    is_number = type(field).getfield is Field.getfield and (field.sz == 1 or field.fmt in ("<H", "<I", "<Q"))
    if callable(getattr(field, "length_from", None)) or (kind == "number" and not is_number):
        owner = next((f"{layer.__name__}." for layer in field.owners), "")
        raise CannotDescribeError(f"{owner}{field.name}: cannot generate a dissector for a {type(field).__name__}")
    return kind


def payloads(layer: Layer) -> dict[int, Layer]:
    """Return the layers that can follow this one, by the value of the field that selects them."""
    return {next(iter(when.values())): bound for when, bound in layer.payload_guess if len(when) == 1}


class Tables:
    """The tables that describe the layers of a protocol to the dissectors. ``root``: the first layer of each message.

    ``prefix``: the first word of every filter. ``extra``: type, label and meaning of fields that no layer has. Raises
    CannotDescribeError for a field that the dissectors cannot read.
    """

    def __init__(self, root: Layer, prefix: str, extra: Mapping[str, tuple[str, str, str]] | None = None) -> None:
        self.root = root
        self.prefix = prefix
        self.bodies = payloads(root)
        self.messages = [root, *dict.fromkeys(self.bodies.values())]
        self.items = list(dict.fromkeys(self._items_in(self.messages)))
        for layer in (*self.messages, *self.items):
            if not getattr(layer, "is_described", False):
                raise CannotDescribeError(f"{layer.__name__}: is not a WirePacket")
        fields = [field for layer in (*self.messages, *self.items) for field in self.fields(layer)]
        self.lists = [field for field in fields if kind_of(field) == "items"]
        self.names: dict[str, dict[int, str]] = {}
        self.shown: dict[str, ShownField] = {}
        for key, shown in self._all_shown({**ALWAYS, **(extra or {})}):
            if self.shown.setdefault(key, shown) != shown:
                raise CannotDescribeError(f"{key}: two different fields have this name")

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
        """Return the layer of a section's first item, given the ``layer`` of another item: NodeOp for KeyValueOp.

        None: items of ``layer`` are in no section.
        """
        sections = (field.section for field in self.lists if layer in field.layers)
        return next((section for section in sections if section not in (None, layer)), None)

    def carried(self, section: Layer | None) -> list[Any]:
        """Return the fields of ``section``, a section's first item, that Wireshark also shows in the other items."""
        names = {name for field in self.lists if field.section is section for name in field.carried}
        return [field for field in self.fields(section) if field.name in names] if section else []

    # --- what Wireshark shows ---

    def key(self, layer: Layer, name: str = "") -> str:
        """Return the key of a layer or of its field ``name`` in the tables, such as ``node_digest_port``."""
        return "_".join(filter(None, ("" if layer in self.messages else snake_case(layer.__name__), name)))

    def keys(self, layer: Layer) -> list[str]:
        """Return the keys of the item ``layer`` and of all fields that Wireshark shows in it."""
        return [self.key(layer), *(key for key, _ in self._shown_in(layer))]

    def _all_shown(self, extra: Mapping[str, tuple[str, str, str]]) -> Iterator[tuple[str, ShownField]]:
        """Yield the key and the description of all that Wireshark shows. ``extra``: the fields that no layer has."""
        for layer in (*self.messages, *self.items):
            if layer in self.items:
                first_line = (layer.__doc__ or "").strip().split("\n")[0]
                name = f"{self.prefix}.{self.key(layer)}"
                yield self.key(layer), ShownField("none", name, self.item_label(layer), first_line)
            yield from self._shown_in(layer)
        on_wire = {field.name for layer in self.messages for field in self.fields(layer)}
        for name, (form, text, meaning) in extra.items():
            if name in on_wire:  # a new type of message may have a node_id: the computed values then join it
                continue
            yield name.replace(".", "_"), ShownField(form, f"{self.prefix}.{name}", text, meaning)

    def _shown_in(self, layer: Layer) -> Iterator[tuple[str, ShownField]]:
        """Yield the key and the description of each field that Wireshark shows in a layer.

        An item in a section also shows fields of the section's first item, such as its node_id.
        """
        section = self.section(layer)
        fields = [(section or layer, field) for field in self.carried(section)]
        fields += [(layer, field) for field in self.fields(layer)]
        prefix = ".".join(filter(None, (self.prefix, self.key(layer))))
        for owner, field in fields:
            key, kind, name = self.key(layer, field.name), kind_of(field), f"{prefix}.{field.name}"
            form, text = FORMS.get(kind, f"uint{field.sz * 8}"), getattr(owner, "field_labels", {}).get(field.name)
            text, meaning = text or label(field.name), self._meaning(owner, field)
            counts_bytes = bool(getattr(field, "length_of", None))
            yield key, ShownField(form, name, text, meaning, self._names(key, field), kind == "magic", counts_bytes)
            if kind == "address":
                yield f"{key}v6", ShownField("ipv6", f"{name}v6", f"{text}v6", meaning)
            if field.name in TIMES and layer in self.items and owner is layer:
                time, number = TIMES[field.name], title(field.name, inside=True)
                meaning = f"The {number} as a date, if it looks like a Unix time in seconds or nanoseconds."
                yield self.key(layer, time), ShownField("absolute_time", f"{prefix}.{time}", label(time), meaning)

    def _names(self, key: str, field: Any) -> str:
        """Return the key under which ``self.names`` has the names of a field's values; "" if the values have none.

        If no other field has the same names, they are added under ``key``.
        """
        names = {int(value): str(name) for value, name in (getattr(field, "i2s", None) or {}).items()}
        known = next((known for known, others in self.names.items() if others == names), key)
        if names:
            self.names[known] = names
        return known if names else ""

    @staticmethod
    def item_label(layer: Layer) -> str:
        """Return the label of the items of a layer."""
        return getattr(layer, "item_label", "") or label(snake_case(layer.__name__))

    def summaries(self, layer: Layer) -> list[Row]:
        """Return the forms of an item's line: ``texts`` around the values of ``fields``, and perhaps a condition.

        The condition ``when`` is the name of a field and its value. The last form has none.
        """
        fields = {field.name: kind_of(field) for field in self.fields(layer)}
        texts = ", ".join(f"{{{name}}}" for name, kind in fields.items() if kind == "text")
        templates = dict(getattr(layer, "item_summaries", {}))
        templates[None] = templates.pop(None, ": ".join(filter(None, (self.item_label(layer), texts))))
        forms = []
        for when, template in templates.items():
            form: Row = {"texts": [""], "fields": []}
            for text, name, _, _ in Formatter().parse(template):
                form["texts"][-1] += text
                if name is not None:
                    if fields.get(name) not in (*NUMBERS, "text", "address"):
                        raise CannotDescribeError(f"{layer.__name__}.{name}: is not a field that a summary can show")
                    form["fields"].append(name)
                    form["texts"].append("")
            forms.append({**form, "when": (when.field, int(when.equals))} if when else form)
        return forms

    def _meaning(self, layer: Layer, field: Any) -> str:
        """Return the sentence that explains a field to users of Wireshark."""
        for described in (layer, *payloads(layer).values()):
            if field.name in described.field_docs:
                return str(described.field_docs[field.name])
        if getattr(field, "length_of", None):
            return f"The length of the {title(field.length_of, inside=True)} in bytes."
        if getattr(field, "count_of", None):
            return f"The number of entries in the {title(field.count_of, inside=True)}."
        return {
            "known": "The kind of item that follows.",
            "ip_version": "The version of the IP address that follows: 4 or 6.",
            "blocks": f"The blocks of the compressed stream that holds the {getattr(field, 'holds', '')}.",
        }.get(kind_of(field), "")

    # --- what the readers know ---

    def codes(self) -> list[str]:
        """Return the codes of all findings about fields of the protocol, such as ``bad-tag``."""
        rows = [row for layer in (*self.messages, *self.items) for row in self.rows(layer)]
        return list(dict.fromkeys(row[name] for row in rows for name in ("refused_as", "short_as") if name in row))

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
        return struct.pack(first.fmt, first.default) if first and kind_of(first) == "magic" else b""

    def facts(self, layer: Layer) -> Row:
        """Return a dict that describes the list items of class ``layer``: ``key``, ``name``, and the keys of fields.

        ``shows``: the item and all fields shown in it. Some are copied from the first item of the section: a KeyValueOp
        also shows the node_id of its NodeOp. ``section_fields``: the copied fields in items of ``layer``. ``opens``,
        only if ``layer`` is that of a first item: the fields in other items that are copied from it.
        """
        told = {each: [self.key(each, field.name) for field in self.carried(self.section(each))] for each in self.items}
        opens = [key for each in self.items if self.section(each) is layer for key in told[each]]
        facts: Row = {
            "key": self.key(layer),
            "name": layer.__name__,
            "shows": self.keys(layer),
            "section_fields": told[layer],
        }
        facts |= {
            "summaries": self.summaries(layer),
            "noun": getattr(layer, "counted_as", ""),
            "since": self.since(layer),
        }
        return {**facts, "opens": opens} if opens else facts

    def since(self, layer: Layer) -> int:
        """Return the first protocol version that has the message or item ``layer``."""
        return int(FIRST_VERSIONS.get(layer.__name__.removeprefix("Chitchat").removesuffix("Op"), 0))

    def rows(self, layer: Layer) -> list[Row]:
        """Return the rows of a layer's table, one for each field."""
        return [self.row(layer, field) for field in layer.fields_desc]

    def row(self, layer: Layer, conditional: Any) -> Row:
        """Return a dict that describes a field, which may be inside a ConditionalField, to the dissectors.

        It always has ``name``, ``kind`` and ``key``. Other keys depend on the field: a number has its ``size``, and a
        text has ``size_from``, the name of the field with its length.
        """
        field: Any = inner(conditional)
        kind = kind_of(field)
        row: Row = {"name": field.name, "kind": kind, "key": self.key(layer, field.name)}
        if kind in NUMBERS:
            row["size"] = field.sz
        if kind == "magic":
            row |= {"expected": field.default, "room": field.room}
        if kind == "known":
            row["names"] = self._names(self.key(layer, field.name), field)
            row["breaks"] = field.breaks
            row["is_tag"] = any(layer in items.layers and items.refused_as for items in self.lists) and (
                field is self.fields(layer)[0]
            )
        if kind in ("text", "packed"):
            row["size_from"] = field.length_from
        if kind == "address":
            row["size_from"] = field.version_from
        if kind == "blocks":
            row |= {"only": self.key(field.block), "holds": field.holds, **self._block(field)}
        if kind == "items":
            row |= {"size_from": field.count_from, "blocks": field.blocks_from or None}
            if field.refused_as:
                row["by_tag"] = {int(self.fields(item)[0].default): self.key(item) for item in field.layers}
            else:
                row["only"] = self.key(field.layers[0])
        if kind in ("known", "magic", "ip_version", "items"):
            row["refused_as"] = field.refused_as or None
            row["short_as"] = getattr(field, "short_as", None)
        if layer in self.items:
            row["time"] = self.key(layer, TIMES[field.name]) if field.name in TIMES else None
            repeated = [each.name for each in self.carried(layer)]
            row["repeated"] = repeated.index(field.name) + 1 if field.name in repeated else None
        if conditional is not field:
            row |= self._condition(layer, conditional)
        return {name: value for name, value in row.items() if value is not None and value is not False}

    def _condition(self, layer: Layer, conditional: Any) -> Row:
        """Return the condition of a field: ``only_if`` or ``unless``, with the name and value of another field."""
        when, place = conditional.cond, f"{layer.__name__}.{conditional.name}"
        if not hasattr(when, "equals"):
            raise CannotDescribeError(f"{place}: its condition must be an OnlyIf or an Unless")
        if layer in self.items and when.field not in ("version", *(field.name for field in self.fields(layer))):
            raise CannotDescribeError(f"{place}: a condition in an item must test the version or a field of that item")
        return {"only_if" if when.holds(when.equals) else "unless": (when.field, int(when.equals))}

    def _block(self, field: Any) -> Row:
        """Return a row's entries for blocks: the names of their fields, and the types ``compressed`` and ``last``."""
        packed = next(each for each in self.fields(field.block) if kind_of(each) == "packed")
        types = {unpack: int(value) for value, unpack in packed.packings.items() if unpack is not as_is}
        compressed = types.pop(decompress_block, None)
        if types or field.last.field != packed.packed_as:
            raise CannotDescribeError(f"{field.block.__name__}.{packed.name}: the dissectors only support zstd")
        return {
            "type": packed.packed_as, "last": int(field.last.equals), "compressed": compressed, "data": packed.name,
            "size_from": packed.length_from, "refused_as": packed.refused_as,
        }  # fmt: skip
