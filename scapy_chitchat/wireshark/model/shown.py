# SPDX-License-Identifier: GPL-2.0-or-later
"""Describe what Wireshark shows for the layers: the fields that it registers, and the labels of list items."""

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


class ShownFields:
    """Every field that Wireshark knows. ``Tables`` describes the arguments."""

    def __init__(self, structure: Structure, prefix: str, extra: Mapping[str, tuple[str, str, str]]) -> None:
        self._structure = structure
        self._prefix = prefix
        self.names: dict[str, dict[int, str]] = {}
        """The value names of enumerated fields, under the key of the first field that uses them."""
        self.by_key: dict[str, ShownField] = {}
        for key, shown in self._all_shown({**ALWAYS, **extra}):
            if self.by_key.setdefault(key, shown) != shown:
                raise CannotDescribeError(f"{key}: two different fields have this name")

    def keys(self, layer: Layer) -> list[str]:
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
        for name, (form, text, meaning) in extra.items():
            if name in on_wire:  # if a new message type has a node_id, say, the computed values share that field
                continue
            yield name.replace(".", "_"), ShownField(form, f"{self._prefix}.{name}", text, meaning)

    def _shown_in(self, layer: Layer) -> Iterator[tuple[str, ShownField]]:
        """Yield the key and the description of each field that Wireshark shows in a layer.

        An item in a section also shows fields of the section's first item, such as its node_id.
        """
        section = self._structure.section(layer)
        fields = [(section or layer, field) for field in self._structure.repeated_fields(section)]
        fields += [(layer, field) for field in self._structure.fields(layer)]
        prefix = ".".join(filter(None, (self._prefix, self._structure.key(layer))))
        for owner, field in fields:
            key = self._structure.key(layer, field.name)
            kind = kind_of(field)
            shown = ShownField(
                form=WIRESHARK_TYPES.get(kind, f"uint{field.sz * 8}"),
                name=f"{prefix}.{field.name}",
                label=getattr(owner, "field_labels", {}).get(field.name) or label(field.name),
                meaning=_meaning(owner, field),
                names=self.intern_names(key, field),
                is_hexadecimal=kind == "magic",
                counts_bytes=bool(getattr(field, "length_of", None)),
            )
            yield key, shown
            if kind == "address":
                yield f"{key}v6", ShownField("ipv6", f"{shown.name}v6", f"{shown.label}v6", shown.meaning)
            if field.name in TIMES and layer in self._structure.items and owner is layer:
                time_name = TIMES[field.name]
                number = title(field.name, inside=True)
                meaning = f"The {number} as a date, if it looks like a Unix time in seconds or nanoseconds."
                date = ShownField("absolute_time", f"{prefix}.{time_name}", label(time_name), meaning)
                yield self._structure.key(layer, time_name), date

    def intern_names(self, key: str, field: Any) -> str:
        """Return the key of a field's value names in ``self.names``, or "" if it has none.

        Equal sets of names are stored once. ``__init__`` adds them all, so later calls find them already there.
        """
        enumeration = getattr(field, "i2s", None)
        if not enumeration:
            return ""
        names = {int(value): str(name) for value, name in enumeration.items()}
        shared_key = next((other_key for other_key, other in self.names.items() if other == names), key)
        self.names[shared_key] = names
        return shared_key


def item_label(layer: Layer) -> str:
    """Return the label of the items of a layer."""
    return getattr(layer, "item_label", "") or label(snake_case(layer.__name__))


def summaries(layer: Layer) -> list[Summary]:
    """Return the variants of an item's label.

    The template ``"Key: {key}"`` becomes ``{"texts": ["Key: ", ""], "fields": ["key"]}``. Every variant but the last
    also has a condition, ``when``, which is a field name and the value that it must have.
    """
    kinds = {field.name: kind_of(field) for field in Structure.fields(layer)}
    strings = ", ".join(f"{{{name}}}" for name, kind in kinds.items() if kind == "text")
    fallback = ": ".join(filter(None, (item_label(layer), strings)))
    templates = dict(getattr(layer, "item_summaries", {}))
    templates[None] = templates.pop(None, fallback)  # moves the unconditional variant to the end

    variants = []
    for when, template in templates.items():
        variant = _parse_summary(layer, template, kinds)
        if when:
            variant["when"] = (when.field, int(when.equals))
        variants.append(variant)
    return variants


def _parse_summary(layer: Layer, template: str, kinds: Mapping[str, str]) -> Summary:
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
