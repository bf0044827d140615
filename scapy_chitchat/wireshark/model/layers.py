# SPDX-License-Identifier: GPL-2.0-or-later
"""Convert a protocol's Scapy layers into the records in specs.py.

The Lua generator turns those records into one function per layer, and the C generator turns them into tables. That's
why you can add a field, a delta operation or a message type to the layers without touching either dissector.
"""

from collections.abc import Mapping
from string import Formatter

from scapy.fields import AnyField
from scapy.packet import Packet

from scapy_chitchat.wire import fields as wire
from scapy_chitchat.wire.conditions import VERSION, BareField, OnlyIf
from scapy_chitchat.wire.encoding.stream import decompress_block
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wire.protocol import FIRST_VERSIONS
from scapy_chitchat.wireshark.model import specs
from scapy_chitchat.wireshark.model.names import snake_case
from scapy_chitchat.wireshark.model.shown import DATE_FIELDS, ExtraFields, ShownFields, item_label
from scapy_chitchat.wireshark.model.structure import CannotDescribeError, Layer, Structure, has_tags, unwrap

type _Common = tuple[str, str, specs.Condition | None]
"""The name, key and condition of a field, which are the first arguments of every field record."""


class Tables:
    """Everything that the generators need to know about a protocol whose messages start with the layer ``root``.

    ``prefix`` is the first word of every filter name, and ``extra`` has the fields that handwritten code adds. Raises
    CannotDescribeError if the dissectors wouldn't be able to read one of the layers.
    """

    def __init__(self, root: type[Packet], prefix: str, extra: ExtraFields | None = None) -> None:
        self._structure = structure = Structure(root)
        self._registry = ShownFields(structure, prefix, extra or {})

        self.shown = self._registry.by_key  # every field that the dissector registers with Wireshark
        self.names = self._registry.value_names  # the value names of each enumeration, by its value_names_key
        self.header = self._message_spec(structure.root)
        self.selector = structure.selector  # the name of the header field whose value selects one of the bodies
        self.bodies = {value: self._message_spec(layer) for value, layer in structure.bodies.items()}
        self.messages = [self._message_spec(layer) for layer in structure.messages]  # the header and the bodies
        self.items = [self._item_spec(layer) for layer in structure.items]  # nested items come first
        self.fields = [*layer.fields.values() for layer in (*self.messages, *self.items)]

    def codes(self) -> list[str]:
        """Return the finding codes that the fields declare, such as ``bad-tag``."""
        codes: list[str | None] = []
        for field in self.fields:
            if isinstance(field, specs.CheckedNumber):
                codes += [field.invalid_code, field.truncated_code]
            elif isinstance(field, specs.ListField):
                codes.append(field.invalid_code)
        return [code for code in dict.fromkeys(codes) if code]

    def magic(self) -> bytes:
        """Return the bytes that every message starts with, or b"" if the protocol has no magic number."""
        first = next(iter(self.header.fields.values()), None)
        return first.expected.to_bytes(first.size, "little") if isinstance(first, specs.Magic) else b""

    def _message_spec(self, layer: Layer) -> specs.LayerSpec:
        fields = {declared.name: self._field_spec(layer, declared) for declared in layer.fields_desc}
        shown_keys = self._registry.keys_by_layer[layer]
        return specs.LayerSpec(layer, snake_case(layer.__name__), fields, shown_keys, _first_version(layer))

    def _item_spec(self, layer: Layer) -> specs.ItemSpec:
        fields = {declared.name: self._field_spec(layer, declared) for declared in layer.fields_desc}
        carried = [fields[field.name] for field in self._structure.carried_fields(layer)]
        section_items = [item for item in self._structure.items if self._structure.section_opener(item) is layer]
        return specs.ItemSpec(
            scapy_class=layer,
            key=snake_case(layer.__name__),
            fields=fields,
            shown_keys=self._registry.keys_by_layer[layer],
            first_version=_first_version(layer),
            noun=layer.counted_as or None,
            summaries=_conditional_summaries(layer, fields),
            default_summary=_default_summary(layer, fields),
            inherited_keys=self._inherited_keys(layer),
            carried_fields=tuple(field for field in carried if isinstance(field, specs.ValueField)),
            carried_keys=tuple(*self._inherited_keys(item).values() for item in section_items),
            extra_keys=self._registry.extra_keys(layer),
        )

    def _inherited_keys(self, item: Layer) -> dict[str, str]:
        opener = self._structure.section_opener(item)
        inherited = self._structure.carried_fields(opener) if opener else []
        return {field.name: self._structure.key(item, field.name) for field in inherited}

    def _field_spec(self, layer: Layer, declared: AnyField) -> specs.FieldSpec:
        """Return the record for an entry in a layer's ``fields_desc``. wire/fields.py explains their attributes."""
        field, when = unwrap(layer, declared)
        condition = None if when is None else self._condition(layer, field, when)
        common = (field.name, self._structure.key(layer, field.name), condition)
        match field:
            case wire.MagicField():
                return specs.Magic(
                    *common,
                    size=field.sz,
                    invalid_code=field.refused_as,
                    truncated_code=field.short_as,
                    expected=field.default,
                    min_message_size=field.room,
                )
            case wire.KnownByteField():
                return self._enumeration(layer, field, common)
            case wire.IPVersionField():
                return specs.IPVersion(*common, size=1, invalid_code=field.refused_as)
            case wire.AddressField():
                return specs.Address(*common, field.version_from, field.cut_off_as)
            case wire.PackedField():
                return specs.BlockData(*common, field.length_from, field.cut_off_as)
            case wire.BytesField():  # the dissectors treat any other bytes as a string
                return specs.Text(*common, field.length_from, wire.StringField.cut_off_as)
            case ItemsField():
                return self._item_list(field, common)
            case BlocksField():
                return self._stream(layer, field, common)
        has_date = layer in self._structure.items and field.name in DATE_FIELDS and field.sz == 8
        date_key = self._structure.key(layer, DATE_FIELDS[field.name]) if has_date else None
        return specs.Number(*common, size=field.sz, date_key=date_key)

    def _condition(self, layer: Layer, field: BareField, when: object) -> specs.Condition:
        place = f"{layer.__name__}.{field.name}"
        if not isinstance(when, OnlyIf):
            raise CannotDescribeError(f"{place}: its condition must be an OnlyIf or an Unless")
        is_item = layer in self._structure.items
        is_own_field = any(other.name == when.field for other in layer.fields_desc)
        if is_item and when.field != VERSION and not is_own_field:
            raise CannotDescribeError(f"{place}: a condition in an item must test the version or a field of that item")
        # In an item's conditions, "version" is the protocol version even if the item has its own field with that name.
        is_in_header = (when.field == VERSION) if is_item else not is_own_field
        is_negated = not when.holds(when.equals)
        return specs.Condition(when.field, int(when.equals), is_negated, is_in_header, is_minimum=when.is_minimum)

    def _enumeration(self, layer: Layer, field: wire.KnownByteField, common: _Common) -> specs.Enumeration:
        value_names_key = self._registry.by_key[self._structure.key(layer, field.name)].value_names_key
        return specs.Enumeration(
            *common,
            size=1,
            value_names=self._registry.value_names.get(value_names_key, {}),
            value_names_key=value_names_key,
            stops_if_invalid=field.breaks,
            is_tag=self._structure.is_tag(layer, field),
            first_versions=field.first_versions,
            invalid_code=field.refused_as,
            truncated_code=field.short_as,
        )

    def _item_list(self, field: ItemsField, common: _Common) -> specs.ItemList:
        items = tuple(self._item_spec(item) for item in field.layers)
        return specs.ItemList(
            *common,
            items=items if has_tags(field) else items[:1],
            by_tag={_tag(item): item for item in items} if has_tags(field) else {},
            invalid_code=field.refused_as or None,
            size_from=field.count_from,
            stream_name=field.blocks_from or None,
        )

    def _stream(self, layer: Layer, field: BlocksField, common: _Common) -> specs.Stream:
        type_name = field.packed.packed_as
        if field.last.is_negated or field.last.is_minimum or field.last.field != type_name:
            place = f"{layer.__name__}.{field.name}"
            raise CannotDescribeError(f"{place}: `last` must be an OnlyIf that tests the block's type")
        block = self._item_spec(field.block)
        return specs.Stream(
            *common,
            items=(block,),
            by_tag={},
            invalid_code=field.packed.refused_as,
            list_name=field.holds,
            list_key=self._structure.key(layer, field.holds),
            type_name=type_name,
            data=next(member for member in block.fields.values() if isinstance(member, specs.BlockData)),
            last_type=int(field.last.equals),
            zstd_type=_zstd_type(field),
        )


def _conditional_summaries(item: Layer, fields: Mapping[str, specs.FieldSpec]) -> dict[specs.Condition, specs.Summary]:
    """Return the summaries that replace an item's default one under some condition."""
    summaries = {}
    for when, template in item.item_summaries.items():
        if when is None:
            continue
        if when.is_negated or when.is_minimum or not isinstance(fields.get(when.field), specs.Number):
            problem = "a summary's condition must be an OnlyIf that tests a number in the item"
            raise CannotDescribeError(f"{item.__name__}: {problem}")
        summaries[specs.Condition(when.field, int(when.equals))] = _parse_summary(item, template, fields)
    return summaries


def _default_summary(item: Layer, fields: Mapping[str, specs.FieldSpec]) -> specs.Summary:
    """Return the default summary. If the item has none, it shows its label and strings: ``Pair: {key}, {value}``."""
    strings = ", ".join("{" + name + "}" for name, field in fields.items() if isinstance(field, specs.Text))
    fallback = f"{item_label(item)}: {strings}" if strings else item_label(item)
    return _parse_summary(item, item.item_summaries.get(None, fallback), fields)


def _parse_summary(item: Layer, template: str, fields: Mapping[str, specs.FieldSpec]) -> specs.Summary:
    """Split a template such as ``{key} = {value}`` into its fields and the text around them."""
    texts = [""]
    shown_fields = []
    for text, name, _, _ in Formatter().parse(template):
        texts[-1] += text
        if name is None:
            continue
        field = fields.get(name)
        if not isinstance(field, (specs.Number, specs.Text, specs.Address)):
            raise CannotDescribeError(f"{item.__name__}.{name}: is not a field that a summary can show")
        shown_fields.append(field)
        texts.append("")
    return specs.Summary(tuple(texts), tuple(shown_fields))


def _tag(item: specs.ItemSpec) -> int:
    """Return the byte that selects this item in a list with tags, which is the default value of its first field."""
    return int(item.scapy_class.fields_desc[0].default or 0)


def _zstd_type(field: BlocksField) -> int | None:
    """Return the block type that is compressed with zstd, after checking that no other compression is used."""
    zstd_type = None
    for block_type, decompress in field.packed.packings.items():
        if decompress is decompress_block:
            zstd_type = int(block_type)
        elif decompress is not wire.as_is:
            raise CannotDescribeError(f"{field.block.__name__}.{field.packed.name}: the dissectors only support zstd")
    return zstd_type


def _first_version(layer: Layer) -> int:
    # FIRST_VERSIONS uses the names in MessageType and DeltaOpTag, such as "Syn" for ChitchatSyn and "Node" for NodeOp.
    type_name = layer.__name__.removeprefix("Chitchat").removesuffix("Op")
    return int(FIRST_VERSIONS.get(type_name, 0))
