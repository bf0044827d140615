# SPDX-License-Identifier: GPL-2.0-or-later
"""The records that describe a protocol to the Lua and C generators.

Each Scapy layer is described by a ``LayerSpec``, which has one record per field. The record's class says how the field
is read. A digest entry's port, for example, is ``Number(name="port", key="node_digest_port", size=2, ...)``.

A *key* is the identifier under which the generated code registers a field with Wireshark. Unlike a field's name, it is
unique across the protocol. A *finding code*, such as ``bad-tag``, identifies a problem that the dissector reports.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from scapy.packet import Packet


@dataclass(frozen=True)
class Condition:
    """A comparison of an earlier field with a constant value."""

    field_name: str
    value: int
    is_negated: bool = False  # the field must differ from the value, instead of being equal to it
    is_in_header: bool = False  # the field is in the message header, and not in the layer that has the condition
    is_minimum: bool = False  # any higher number counts as equal to the value


@dataclass(frozen=True)
class FieldSpec:
    """The base class of all fields."""

    name: str
    key: str
    condition: Condition | None  # when the field is on the wire, or None if it always is


@dataclass(frozen=True)
class Number(FieldSpec):
    """An unsigned little-endian number."""

    size: int  # in bytes
    date_key: str | None = None  # if the number may be a timestamp, the key of the field that shows it as a date


@dataclass(frozen=True, kw_only=True)
class CheckedNumber(Number):
    """The base class of numbers for which only some values are valid."""

    invalid_code: str  # the finding code for any other value
    truncated_code: str | None = None  # the finding code for a message that ends here, or None for the default


@dataclass(frozen=True, kw_only=True)
class Magic(CheckedNumber):
    """A number whose only valid value is ``expected``."""

    expected: int
    min_message_size: int  # how many bytes a node requires before it looks at the value


@dataclass(frozen=True, kw_only=True)
class Enumeration(CheckedNumber):
    """A byte whose valid values are those in ``value_names``."""

    value_names: Mapping[int, str]
    value_names_key: str  # the identifier of `value_names` in the generated code
    stops_if_invalid: bool  # an invalid value makes the rest of the message unreadable
    is_tag: bool  # this is the first byte of a list item, and selects the item's layer
    first_versions: Mapping[int, int]  # the first protocol version of each value that V0 doesn't have


class IPVersion(CheckedNumber):
    """A byte that must be 4 or 6, and says which kind of address follows."""


@dataclass(frozen=True)
class ByteString(FieldSpec):
    """The base class of fields whose length depends on an earlier field."""

    size_from: str  # the name of that field
    truncated_code: str  # the finding code for a message that ends inside these bytes


class Text(ByteString):
    """A UTF-8 string."""


class BlockData(ByteString):
    """The data in one block of a stream, which may be compressed."""


class Address(ByteString):
    """An IP address. Its ``size_from`` field holds the IP version instead of a length."""


ValueField = Number | ByteString  # any field that isn't a list


@dataclass(frozen=True)
class ListField(FieldSpec):
    """The base class of fields that Wireshark shows as a list of subtrees."""

    items: tuple[ItemSpec, ...]  # the layers that an item can have
    by_tag: Mapping[int, ItemSpec]  # the layer for each value of an item's first byte, or empty if there are no tags
    invalid_code: str | None  # the finding code for an unknown tag, or for a block that can't be decompressed

    @property
    def item_keys(self) -> list[str]:
        """The keys of everything that Wireshark can show for an item in this list."""
        return [*(item.shown_keys + item.extra_keys) for item in self.items]


@dataclass(frozen=True)
class ItemList(ListField):
    """A list of items, such as a digest or a delta."""

    size_from: str | None  # the field with the number of items, or None if they continue to the end of the data
    stream_name: str | None  # if the items can arrive compressed, the name of the Stream field that has them


@dataclass(frozen=True)
class Stream(ListField):
    """A list of blocks. Decompressed and joined together, they contain the items of another list."""

    list_name: str  # the name of that list
    list_key: str
    type_name: str  # the field of a block that holds its type
    data: BlockData  # the field of a block that holds its part of the stream
    last_type: int  # the block type that ends the stream
    zstd_type: int | None  # the block type whose data is compressed, or None if there is no such type


@dataclass(frozen=True)
class Summary:
    """A template for the one-line label of a list item, such as ``{key} = {value}``."""

    texts: tuple[str, ...]  # the literal text before, between and after the fields
    fields: tuple[ValueField, ...]


@dataclass(frozen=True)
class LayerSpec:
    """The header or the body of a message. This is also the base class of list items."""

    scapy_class: type[Packet]
    key: str  # the class name in snake case
    fields: Mapping[str, FieldSpec]  # by name, in the order they have on the wire
    shown_keys: tuple[str, ...]  # everything that Wireshark shows for this layer, except for the contents of its lists
    first_version: int  # the first protocol version that has this layer


@dataclass(frozen=True)
class ItemSpec(LayerSpec):
    """The layer of a list item, such as NodeDigest.

    Some items open a *section*. For example, the KeyValueOps after a NodeOp belong to its section. So that display
    filters can tell which node a key belongs to, the NodeOp *carries* its node ID, and each KeyValueOp *inherits* it.
    """

    noun: str | None  # the word for counting these items, as in "3 keys", or None if they aren't counted
    summaries: Mapping[Condition, Summary]  # the first one whose condition holds is used
    default_summary: Summary
    inherited_keys: Mapping[str, str]  # for each inherited field's name, the key under which this item shows it
    carried_fields: tuple[ValueField, ...]  # the fields that the other items in this item's section inherit
    carried_keys: tuple[str, ...]  # the keys under which those items show them
    extra_keys: tuple[str, ...]  # the fields that its handwritten check adds to it
