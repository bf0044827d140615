# SPDX-License-Identifier: GPL-2.0-or-later
"""Describe the Scapy layers as plain data, from which the Lua and C dissectors are generated.

``lua/functions.py`` turns these tables into one Lua function per layer, and ``c/layers.c`` interprets them. That's why
you can add a field, a delta operation or a message type to the layers without touching either dissector.

A layer is either a *message* layer (the header or a body) or an *item* in a list, such as NodeDigest. Some items open a
*section*: the KeyValueOps after a NodeOp belong to it, and Wireshark repeats its node ID in each of them. Every field
has a *key*, such as ``node_digest_port``, and a *row* that says how to read it::

    {"name": "port", "kind": "number", "key": "node_digest_port", "size": 2}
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
"""What a dissector needs to know to read a field. ``Tables.row`` lists the keys."""

FORMS = {
    "text": "string", "packed": "bytes", "address": "ipv4", "blocks": "none", "items": "none",
}  # fmt: skip
"""The Wireshark type for each kind of field. The other kinds are unsigned numbers."""

KINDS = {
    "room": "magic", "holds": "blocks", "layers": "items", "packings": "packed", "version_of": "ip_version",
    "version_from": "address", "refused_as": "known", "length_from": "text",
}  # fmt: skip
"""Maps an attribute to the kind of field that has it. Some fields have several, so the first match wins."""

NUMBERS = ("number", "known", "magic", "ip_version")
"""Kinds of fields whose value is a number."""

TIMES = {"generation_id": "generation_time"}
"""Fields that may be seconds or nanoseconds since 1970, and the field that shows the date."""


class CannotDescribeError(TypeError):
    """A field prevents a dissector from being generated. The error message says which one."""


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


class Tables:
    """The description of a protocol whose messages start with the layer ``root``.

    ``prefix`` is the first word of every filter name. ``extra`` has the type, label and meaning of the fields that
    aren't in any layer. Raises CannotDescribeError if the dissectors can't read one of the fields.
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
        self.lists: list[Any] = []
        """All the fields that are lists of items."""
        for layer in (*self.messages, *self.items):
            self.lists += [field for field in self.fields(layer) if kind_of(field) == "items"]
        self.names: dict[str, dict[int, str]] = {}
        """The value names of enumerated fields, under the key of the first field that uses them."""
        self.shown: dict[str, ShownField] = {}
        """Every field that Wireshark knows, by its key."""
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
        """Return the layer that opens the section an item belongs to, such as NodeOp for KeyValueOp, or None."""
        for items in self.lists:
            if layer in items.layers and items.section not in (None, layer):
                opener: Layer = items.section
                return opener
        return None

    def carried(self, section: Layer | None) -> list[Any]:
        """Return the fields of a section's opening item that Wireshark repeats in its other items."""
        if section is None:
            return []
        names: set[str] = set()
        for items in self.lists:
            if items.section is section:
                names.update(items.carried)
        return [field for field in self.fields(section) if field.name in names]

    # --- what Wireshark shows ---

    def key(self, layer: Layer, name: str = "") -> str:
        """Return the key of a layer or of its field ``name`` in the tables, such as ``node_digest_port``."""
        if layer in self.messages:
            return name
        layer_key = snake_case(layer.__name__)
        return f"{layer_key}_{name}" if name else layer_key

    def keys(self, layer: Layer) -> list[str]:
        """Return the keys of the item ``layer`` and of all fields that Wireshark shows in it."""
        return [self.key(layer), *(key for key, _ in self._shown_in(layer))]

    def _all_shown(self, extra: Mapping[str, tuple[str, str, str]]) -> Iterator[tuple[str, ShownField]]:
        """Yield the key and description of every field, including the ``extra`` ones that aren't in any layer."""
        for layer in (*self.messages, *self.items):
            if layer in self.items:
                first_line = (layer.__doc__ or "").strip().split("\n")[0]
                name = f"{self.prefix}.{self.key(layer)}"
                yield self.key(layer), ShownField("none", name, self.item_label(layer), first_line)
            yield from self._shown_in(layer)
        on_wire = {field.name for layer in self.messages for field in self.fields(layer)}
        for name, (form, text, meaning) in extra.items():
            if name in on_wire:  # if a new message type has a node_id, say, the computed values share that field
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
            key = self.key(layer, field.name)
            kind = kind_of(field)
            shown = ShownField(
                form=FORMS.get(kind, f"uint{field.sz * 8}"),
                name=f"{prefix}.{field.name}",
                label=getattr(owner, "field_labels", {}).get(field.name) or label(field.name),
                meaning=self._meaning(owner, field),
                names=self._register_names(key, field),
                is_hexadecimal=kind == "magic",
                counts_bytes=bool(getattr(field, "length_of", None)),
            )
            yield key, shown
            if kind == "address":
                yield f"{key}v6", ShownField("ipv6", f"{shown.name}v6", f"{shown.label}v6", shown.meaning)
            if field.name in TIMES and layer in self.items and owner is layer:
                time, number = TIMES[field.name], title(field.name, inside=True)
                meaning = f"The {number} as a date, if it looks like a Unix time in seconds or nanoseconds."
                yield self.key(layer, time), ShownField("absolute_time", f"{prefix}.{time}", label(time), meaning)

    def _register_names(self, key: str, field: Any) -> str:
        """Make sure that ``self.names`` has a field's value names, and return their key, or "" if it has none."""
        enumeration = getattr(field, "i2s", None)
        if not enumeration:
            return ""
        names = {int(value): str(name) for value, name in enumeration.items()}
        shared_key = next((other_key for other_key, other in self.names.items() if other == names), key)
        self.names[shared_key] = names
        return shared_key

    @staticmethod
    def item_label(layer: Layer) -> str:
        """Return the label of the items of a layer."""
        return getattr(layer, "item_label", "") or label(snake_case(layer.__name__))

    def summaries(self, layer: Layer) -> list[Row]:
        """Return the alternative forms of an item's label.

        The template ``"Key: {key}"`` becomes ``{"texts": ["Key: ", ""], "fields": ["key"]}``. Every form but the last
        also has a condition, ``when``, which is a field name and the value that it must have.
        """
        kinds = {field.name: kind_of(field) for field in self.fields(layer)}
        strings = ", ".join(f"{{{name}}}" for name, kind in kinds.items() if kind == "text")
        fallback = ": ".join(filter(None, (self.item_label(layer), strings)))
        templates = dict(getattr(layer, "item_summaries", {}))
        templates[None] = templates.pop(None, fallback)  # moves the unconditional form to the end

        forms = []
        for when, template in templates.items():
            form = self._parse_summary(layer, template, kinds)
            if when:
                form["when"] = (when.field, int(when.equals))
            forms.append(form)
        return forms

    @staticmethod
    def _parse_summary(layer: Layer, template: str, kinds: Mapping[str, str]) -> Row:
        texts = [""]
        fields = []
        for text, name, _, _ in Formatter().parse(template):
            texts[-1] += text
            if name is None:
                continue
            if kinds.get(name) not in (*NUMBERS, "text", "address"):
                raise CannotDescribeError(f"{layer.__name__}.{name}: is not a field that a summary can show")
            fields.append(name)
            texts.append("")
        return {"texts": texts, "fields": fields}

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

    # --- how to read the layers ---

    def codes(self) -> list[str]:
        """Return the codes of all findings about fields of the protocol, such as ``bad-tag``."""
        codes: list[str] = []
        for layer in (*self.messages, *self.items):
            for row in self.rows(layer):
                codes += [row[name] for name in ("refused_as", "short_as") if name in row]
        return list(dict.fromkeys(codes))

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

    def facts(self, layer: Layer) -> Row:
        """Describe a kind of list item.

        - ``name``: its class name.
        - ``key``, ``summaries``, ``since``: the results of the methods with those names.
        - ``noun``: the word for counting such items, or "" if they aren't counted.
        - ``shows``: the keys of the item and of all the fields shown in it.
        - ``section_fields``: the keys of the fields that it repeats from its section's opening item.
        - ``opens``: only for an opening item, the keys of the fields that other items repeat from it.
        """
        facts: Row = {
            "key": self.key(layer),
            "name": layer.__name__,
            "shows": self.keys(layer),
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
        return [self.key(item, field.name) for field in self.carried(self.section(item))]

    def since(self, layer: Layer) -> int:
        """Return the first protocol version that has the message or item ``layer``."""
        return int(FIRST_VERSIONS.get(layer.__name__.removeprefix("Chitchat").removesuffix("Op"), 0))

    def rows(self, layer: Layer) -> list[Row]:
        """Return the rows of a layer's table, one for each field."""
        return [self.row(layer, field) for field in layer.fields_desc]

    def row(self, layer: Layer, conditional: Any) -> Row:
        """Describe a field, which may be wrapped in a ConditionalField.

        Every row has a ``name``, a ``kind`` and a ``key``. The other entries are left out unless they apply:

        - ``size``, or ``size_from``: its size, or the field that has its length, item count or IP version.
        - ``refused_as``, ``short_as``: the finding codes for an invalid value, and for a message that ends inside it.
        - ``only_if``, ``unless``: the condition under which it is present, as a field name and a value.
        - ``expected``, ``room``: a magic number's value, and how many bytes a node requires before it checks that.
        - ``names``, ``breaks``, ``is_tag``: for an enumeration, the key of its value names, whether an unknown value
          makes the rest unreadable, and whether it is the tag that identifies an item.
        - ``only``, ``by_tag``: the key of a list's only kind of item, or the keys of its kinds by their tags.
        - ``blocks``, ``holds``: the field with the stream that a list is in, and the reverse.
        - ``time``: the key of the field that shows this one as a date.
        - ``repeated``: its position, counting from 1, among the fields that the rest of the section repeats.
        """
        field: Any = inner(conditional)
        row: Row = {"name": field.name, "kind": kind_of(field), "key": self.key(layer, field.name)}
        row |= self._entries_for_kind(layer, field)
        if layer in self.items:
            if field.name in TIMES:
                row["time"] = self.key(layer, TIMES[field.name])
            repeated = [carried.name for carried in self.carried(layer)]
            if field.name in repeated:
                row["repeated"] = repeated.index(field.name) + 1
        if conditional is not field:
            row |= self._condition(layer, conditional)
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
            row["names"] = self._register_names(self.key(layer, field.name), field)
            row["breaks"] = field.breaks
            row["is_tag"] = self._is_tag(layer, field)
        elif kind in ("text", "packed"):
            row["size_from"] = field.length_from
        elif kind == "address":
            row["size_from"] = field.version_from
        elif kind == "blocks":
            row |= {"only": self.key(field.block), "holds": field.holds, **self._block(field)}
        elif kind == "items":
            row |= {"size_from": field.count_from, "blocks": field.blocks_from or None}
            if field.refused_as:  # only a list with tags has anything to refuse
                row["by_tag"] = {int(self.fields(item)[0].default): self.key(item) for item in field.layers}
            else:
                row["only"] = self.key(field.layers[0])

        if kind in ("known", "magic", "ip_version", "items"):
            row["refused_as"] = field.refused_as or None
            row["short_as"] = getattr(field, "short_as", None)
        return row

    def _is_tag(self, layer: Layer, field: Any) -> bool:
        """Return whether a field is the first one of an item in a list with tags."""
        is_tagged_item = any(layer in items.layers and items.refused_as for items in self.lists)
        return is_tagged_item and field is self.fields(layer)[0]

    def _condition(self, layer: Layer, conditional: Any) -> Row:
        """Return the condition of a field: ``only_if`` or ``unless``, with the name and value of another field."""
        when, place = conditional.cond, f"{layer.__name__}.{conditional.name}"
        if not hasattr(when, "equals"):
            raise CannotDescribeError(f"{place}: its condition must be an OnlyIf or an Unless")
        if layer in self.items and when.field not in ("version", *(field.name for field in self.fields(layer))):
            raise CannotDescribeError(f"{place}: a condition in an item must test the version or a field of that item")
        entry = "only_if" if when.holds(when.equals) else "unless"
        return {entry: (when.field, int(when.equals))}

    def _block(self, field: Any) -> Row:
        """Return a row's entries for blocks: the names of their fields, and the types ``compressed`` and ``last``."""
        packed = next(member for member in self.fields(field.block) if kind_of(member) == "packed")
        types = {unpack: int(value) for value, unpack in packed.packings.items() if unpack is not as_is}
        compressed = types.pop(decompress_block, None)
        if types or field.last.field != packed.packed_as:
            raise CannotDescribeError(f"{field.block.__name__}.{packed.name}: the dissectors only support zstd")
        return {
            "type": packed.packed_as, "last": int(field.last.equals), "compressed": compressed, "data": packed.name,
            "size_from": packed.length_from, "refused_as": packed.refused_as,
        }  # fmt: skip
