# SPDX-License-Identifier: GPL-2.0-or-later
"""Describe what Wireshark shows for the layers: the fields that it registers, and the labels of list items.

Wireshark needs to know every field before it reads the first packet. ``ShownFields`` collects them, each under a *key*
that the generated code uses as its identifier. For example, the key ``node_digest_port`` has::

    ShownField(type="uint16", name="chitchat.node_digest.port", label="Port", meaning="The UDP port that ...")

``summaries`` is independent of that. It describes the one-line label of a list item, such as ``k = v (version 1)``.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from string import Formatter
from typing import Any, NamedTuple, TypeAlias

from scapy_chitchat.wireshark.model.names import label, snake_case, title
from scapy_chitchat.wireshark.model.structure import NUMBERS, CannotDescribeError, Layer, Structure, kind_of, payloads

Summary: TypeAlias = dict[str, Any]
"""One variant of an item's label. ``summaries`` describes the entries."""

WIRESHARK_TYPES = {
    "text": "string", "packed": "bytes", "address": "ipv4", "blocks": "none", "items": "none",
}  # fmt: skip
"""The Wireshark type for each kind of field. The other kinds are unsigned numbers."""

TIMES = {"generation_id": "generation_time"}
"""Fields that may be seconds or nanoseconds since 1970, and the field that shows the date."""


class ShownField(NamedTuple):
    """A field as Wireshark shows it: name, label, type and explanation."""

    type: str
    """Its Wireshark type, such as uint8 or string. ``request`` and ``response`` mean a link to another frame."""
    name: str
    """The name in display filters."""
    label: str
    meaning: str = ""
    value_names_key: str = ""
    """For an enumeration, the key under which ``Tables.names`` has the names of its values."""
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


class ShownFields:
    """Every field that Wireshark knows. ``Tables`` describes the arguments."""

    def __init__(self, structure: Structure, prefix: str, extra: Mapping[str, tuple[str, str, str]]) -> None:
        self._structure = structure
        self._prefix = prefix
        self.value_names: dict[str, dict[int, str]] = {}
        """The value names of enumerated fields, under the key of the first field that uses them."""
        self.by_key: dict[str, ShownField] = {}
        for key, shown in self._all_shown({**ALWAYS, **extra}):
            if self.by_key.setdefault(key, shown) != shown:
                raise CannotDescribeError(f"{key}: two different fields have this name")

    def keys_shown_in(self, layer: Layer) -> list[str]:
        """Return the keys of the item ``layer`` and of all fields that Wireshark shows in it."""
        return [self._structure.key(layer), *(key for key, _ in self._shown_in(layer))]

    def _all_shown(self, extra: Mapping[str, tuple[str, str, str]]) -> Iterator[tuple[str, ShownField]]:
        """Yield the key and description of every field, including the ``extra`` ones that aren't in any layer."""
        for layer in (*self._structure.messages, *self._structure.items):
            if layer in self._structure.items:
                first_line = (layer.__doc__ or "").strip().split("\n")[0]
                name = f"{self._prefix}.{self._structure.key(layer)}"
                yield self._structure.key(layer), ShownField("none", name, item_label(layer), first_line)
            yield from self._shown_in(layer)
        on_wire = {field.name for layer in self._structure.messages for field in self._structure.fields(layer)}
        for name, (wireshark_type, field_label, meaning) in extra.items():
            if name in on_wire:  # the wire field of that name is used for both
                continue
            yield name.replace(".", "_"), ShownField(wireshark_type, f"{self._prefix}.{name}", field_label, meaning)

    def _shown_in(self, layer: Layer) -> Iterator[tuple[str, ShownField]]:
        """Yield the key and the description of each field that Wireshark shows in a layer.

        An item in a section starts with some fields of the item that opened the section. A KeyValueOp, for example,
        shows the node_id and generation_id of its NodeOp.
        """
        opening_item = self._structure.section(layer)
        for field in self._structure.repeated_fields(opening_item):
            yield from self._describe_field(layer, field, declared_in=opening_item or layer)
        for field in self._structure.fields(layer):
            yield from self._describe_field(layer, field, declared_in=layer)

    def _describe_field(self, layer: Layer, field: Any, declared_in: Layer) -> Iterator[tuple[str, ShownField]]:
        """Yield the Wireshark fields for one Scapy field. An address or a timestamp needs two."""
        key = self._structure.key(layer, field.name)
        kind = kind_of(field)
        shown = ShownField(
            type=WIRESHARK_TYPES.get(kind, f"uint{field.sz * 8}"),
            name=self._filter_name(layer, field.name),
            label=getattr(declared_in, "field_labels", {}).get(field.name) or label(field.name),
            meaning=_meaning(declared_in, field),
            value_names_key=self._store_value_names(key, field),
            is_hexadecimal=kind == "magic",
            counts_bytes=bool(getattr(field, "length_of", None)),
        )
        yield key, shown

        if kind == "address":  # a Wireshark field is either IPv4 or IPv6, never both
            yield f"{key}v6", ShownField("ipv6", f"{shown.name}v6", f"{shown.label}v6", shown.meaning)
        is_own_field_of_item = layer in self._structure.items and declared_in is layer
        if field.name in TIMES and is_own_field_of_item:
            yield self._describe_date(layer, field)

    def _describe_date(self, layer: Layer, field: Any) -> tuple[str, ShownField]:
        """Return the key and description of the field that shows one of the ``TIMES`` as a date."""
        date_name = TIMES[field.name]
        number = title(field.name, inside=True)
        meaning = f"The {number} as a date, if it looks like a Unix time in seconds or nanoseconds."
        date = ShownField("absolute_time", self._filter_name(layer, date_name), label(date_name), meaning)
        return self._structure.key(layer, date_name), date

    def _filter_name(self, layer: Layer, field_name: str) -> str:
        """Return a name such as ``chitchat.block.type``, or ``chitchat.type`` for a field that isn't in an item."""
        layer_prefix = ".".join(filter(None, (self._prefix, self._structure.key(layer))))
        return f"{layer_prefix}.{field_name}"

    def _store_value_names(self, key: str, field: Any) -> str:
        """Add a field's value names to ``value_names`` and return their key, or "" if it isn't an enumeration.

        Fields with the same names, such as the tags of all delta operations, share one entry.
        """
        enumeration = getattr(field, "i2s", None)
        if not enumeration:
            return ""
        names = {int(value): str(name) for value, name in enumeration.items()}
        for earlier_key, earlier_names in self.value_names.items():
            if earlier_names == names:
                return earlier_key
        self.value_names[key] = names
        return key


def item_label(layer: Layer) -> str:
    """Return the label of the items of a layer."""
    return getattr(layer, "item_label", "") or label(snake_case(layer.__name__))


def summaries(layer: Layer) -> list[Summary]:
    """Return the variants of an item's label.

    A layer's ``item_summaries`` maps conditions to templates, and has its default template under None::

        {OnlyIf("status", 1): "{key} [deleted]", None: "{key} = {value}"}

    Each template is split into its fields and the text around them. The default always comes last::

        [{"texts": ["", " [deleted]"], "fields": ["key"], "when": ("status", 1)},
         {"texts": ["", " = ", ""], "fields": ["key", "value"]}]
    """
    kinds = {field.name: kind_of(field) for field in Structure.fields(layer)}
    templates = dict(getattr(layer, "item_summaries", {}))
    default = templates.pop(None, _fallback_template(layer, kinds))

    variants = []
    for when, template in templates.items():
        variant = _parse_summary(layer, template, kinds)
        variant["when"] = (when.field, int(when.equals))
        variants.append(variant)
    variants.append(_parse_summary(layer, default, kinds))
    return variants


def _fallback_template(layer: Layer, kinds: Mapping[str, str]) -> str:
    """Return a template for a layer that has no default: its label and its strings, as in ``Pair: {key}, {value}``."""
    placeholders = ["{" + name + "}" for name, kind in kinds.items() if kind == "text"]
    parts = (item_label(layer), ", ".join(placeholders))
    return ": ".join(part for part in parts if part)


def _parse_summary(layer: Layer, template: str, kinds: Mapping[str, str]) -> Summary:
    """Split a template into its fields and the text around them. There is always one more text than fields."""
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


def _meaning(layer: Layer, field: Any) -> str:
    """Return the sentence that explains a field to users of Wireshark."""
    # The header's version and type are documented in the message layers that follow it.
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
