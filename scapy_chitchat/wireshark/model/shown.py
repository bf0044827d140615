# SPDX-License-Identifier: GPL-2.0-or-later
"""List the fields that a dissector registers with Wireshark, with their types, filter names and labels.

Wireshark needs to know every field before it reads the first packet. ``ShownFields`` collects them, each under the
*key* that the generated code uses as its identifier. For example, the key ``node_digest_port`` has::

    ShownField(type="uint16", name="chitchat.node_digest.port", label="Port", meaning="The UDP port that ...")
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from scapy.fields import FieldLenField

from scapy_chitchat.wire.conditions import BareField
from scapy_chitchat.wire.fields import AddressField, BytesField, IPVersionField, KnownByteField, MagicField, PackedField
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wireshark.model.names import label, snake_case, title
from scapy_chitchat.wireshark.model.structure import CannotDescribeError, Layer, Structure, bare_fields

type ExtraFields = Mapping[str, tuple[str, str, str]]
"""Fields that aren't in any layer. Maps each name to the field's Wireshark type, label and meaning."""

COMMON_FIELDS: ExtraFields = {
    "malformed.load": ("bytes", "Undecoded Data", "The rest of the message after the first error."),
    "malformed": ("string", "Malformed", "Present if a node would drop the message. The value is the finding code."),
    "trailing_data": ("bytes", "Trailing Data", "Bytes after the end of the message. Nodes ignore them."),
    "finding": ("string", "Finding", "The code of an expert item, such as bad-utf8 or no-response."),
    "finding.severity": ("string", "Severity", "Error if a node would drop the message, otherwise Warning or Note."),
    "finding.meaning": ("string", "Meaning", "What the expert item means for a node."),
    "finding.node": ("string", "Node", "The node that a finding is about. Absent if it's about the message itself."),
    "finding.detail": ("string", "Detail", "The specifics of a finding, such as a byte offset, key or node."),
}
"""The fields that every dissector has."""

DATE_FIELDS = {"generation_id": "generation_time"}
"""For each item field that may hold a timestamp, the name of the extra field that shows it as a date."""


class ShownField(NamedTuple):
    """A field as Wireshark knows it."""

    type: str  # such as uint8 or string; "request" and "response" mean a link to another frame
    name: str  # in display filters
    label: str
    meaning: str = ""
    value_names_key: str = ""  # for an enumeration, the key of its entry in ShownFields.value_names
    is_hexadecimal: bool = False
    counts_bytes: bool = False


class ShownFields:
    """All the Wireshark fields of a protocol. ``prefix`` is the first word of every filter name."""

    def __init__(self, structure: Structure, prefix: str, extra: ExtraFields) -> None:
        self._structure = structure
        self._prefix = prefix
        self._extra = extra
        self.value_names: dict[str, dict[int, str]] = {}  # by the key of the first field that uses them
        self.by_key: dict[str, ShownField] = {}
        self.keys_by_layer: dict[Layer, tuple[str, ...]] = {}
        for layer in (*structure.messages, *structure.items):
            self.keys_by_layer[layer] = tuple(self._register(shown) for shown in self._describe_layer(layer))

        on_wire = {field.name for layer in structure.messages for field in bare_fields(layer)}
        for name, (field_type, field_label, meaning) in {**COMMON_FIELDS, **extra}.items():
            if name in extra and name in on_wire and self.by_key[name].type == field_type:
                # The two share a filter name, which users already know by this description.
                self.by_key[name] = self.by_key[name]._replace(label=field_label, meaning=meaning)
            elif name in extra or name not in on_wire:  # another protocol's own field takes precedence over ours
                self._register(ShownField(field_type, f"{prefix}.{name}", field_label, meaning))

    def extra_keys(self, item: Layer) -> tuple[str, ...]:
        """Return the keys of the extra fields that belong to an item, going by their filter names."""
        path = f"{snake_case(item.__name__)}."
        return tuple(name.replace(".", "_") for name in self._extra if name.startswith(path))

    def _register(self, shown: ShownField) -> str:
        """Add a field to ``by_key``, and return its key. For a layer's field, that equals ``Structure.key``."""
        key = shown.name.removeprefix(f"{self._prefix}.").replace(".", "_")
        if self.by_key.setdefault(key, shown) != shown:
            raise CannotDescribeError(f"{key}: two different fields have this name, so rename one of them")
        return key

    def _describe_layer(self, layer: Layer) -> Iterator[ShownField]:
        """Yield everything that Wireshark shows for a layer, in order."""
        is_item = layer in self._structure.items
        path = f"{self._prefix}.{snake_case(layer.__name__)}" if is_item else self._prefix
        if is_item:
            first_line = (layer.__doc__ or "").strip().split("\n")[0]
            yield ShownField("none", path, item_label(layer), first_line)

        if opener := self._structure.section_opener(layer):
            for field in self._structure.carried_fields(opener):
                yield from self._describe_field(path, opener, field)

        for field in bare_fields(layer):
            yield from self._describe_field(path, layer, field)
            if is_item and field.name in DATE_FIELDS:
                date_name, field_title = DATE_FIELDS[field.name], title(field.name, inside=True)
                meaning = f"The {field_title} as a date, if it looks like a Unix time in seconds or nanoseconds."
                yield ShownField("absolute_time", f"{path}.{date_name}", label(date_name), meaning)

    def _describe_field(self, path: str, layer: Layer, field: BareField) -> Iterator[ShownField]:
        """Yield the Wireshark field for one of a layer's fields, with a filter name that starts with ``path``."""
        shown = ShownField(
            type=_wireshark_type(field),
            name=f"{path}.{field.name}",
            label=layer.field_labels.get(field.name) or label(field.name),
            meaning=self._meaning(layer, field),
            value_names_key=self._store_value_names(self._structure.key(layer, field.name), field),
            is_hexadecimal=isinstance(field, MagicField),
            counts_bytes=isinstance(field, FieldLenField) and bool(field.length_of),
        )
        yield shown
        if isinstance(field, AddressField):  # a Wireshark field is either IPv4 or IPv6, so an address needs two
            yield ShownField("ipv6", f"{shown.name}v6", f"{shown.label}v6", shown.meaning)

    def _meaning(self, layer: Layer, field: BareField) -> str:
        """Return the sentence that explains a field to Wireshark users."""
        # The header and the bodies share their filter names, so the first of them to describe a name speaks for all.
        documented_in = self._structure.messages if layer in self._structure.messages else [layer]
        for candidate in documented_in:
            if field.name in candidate.field_docs:
                return candidate.field_docs[field.name]
        return _default_meaning(field)

    def _store_value_names(self, key: str, field: BareField) -> str:
        """Add a field's value names to ``value_names`` and return their key, or "" if it isn't an enumeration.

        Fields with the same value names, such as the tags of all delta operations, share one entry.
        """
        enumeration = getattr(field, "i2s", None)
        if not enumeration:
            return ""
        names = {int(value): str(name) for value, name in enumeration.items()}
        shared_key = next((earlier for earlier, known in self.value_names.items() if known == names), key)
        self.value_names[shared_key] = names
        return shared_key


def item_label(item: Layer) -> str:
    """Return what Wireshark calls an item, such as "Digest Entry"."""
    return item.item_label or label(snake_case(item.__name__))


def _wireshark_type(field: BareField) -> str:
    if isinstance(field, (BlocksField, ItemsField)):
        return "none"  # a subtree
    if isinstance(field, AddressField):
        return "ipv4"
    if isinstance(field, PackedField):
        return "bytes"
    if isinstance(field, BytesField):
        return "string"
    return f"uint{field.sz * 8}"


def _default_meaning(field: BareField) -> str:
    """Return an explanation for a field that its layer doesn't document, or "" if there is nothing to say."""
    if isinstance(field, FieldLenField) and field.length_of:
        return f"The length of the {title(field.length_of, inside=True)} in bytes."
    if isinstance(field, FieldLenField) and field.count_of:
        return f"The number of entries in the {title(field.count_of, inside=True)}."
    if isinstance(field, KnownByteField):
        return "The kind of item that follows."
    if isinstance(field, IPVersionField):
        return "The version of the IP address that follows: 4 or 6."
    if isinstance(field, BlocksField):
        return f"The blocks of the compressed stream that holds the {field.holds}."
    return ""
