# SPDX-License-Identifier: GPL-2.0-or-later
"""Find the Scapy layers of a protocol, work out how they nest, and check that a dissector could read their fields.

A layer is either a *message* layer (the header or a body) or an *item* in a list, such as NodeDigest.
"""

from collections.abc import Iterable, Iterator

from scapy.fields import AnyField, ConditionalField, Emph, Field
from scapy.packet import Packet

from scapy_chitchat.wire.conditions import BareField
from scapy_chitchat.wire.fields import BytesField, IPVersionField, KnownByteField, MagicField
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wireshark.model.names import snake_case

type Layer = type[WirePacket]


class CannotDescribeError(TypeError):
    """A dissector can't be generated for one of the layers. The message says which layer or field is at fault."""


class Structure:
    """The layers of a protocol whose messages start with the layer ``root``."""

    def __init__(self, root: type[Packet]) -> None:
        self.root = _wire_layer(root)
        self.selector = _selector(root)  # the header field whose value selects one of the bodies
        self.bodies = {value: _wire_layer(body) for binding, body in root.payload_guess for value in binding.values()}
        self.messages = [self.root, *dict.fromkeys(self.bodies.values())]  # the header, and each body once
        self.items = list(dict.fromkeys(_items_in(self.messages)))
        self._lists: list[ItemsField] = []
        for layer in (*self.messages, *self.items):
            self._lists += [field for field in bare_fields(layer) if isinstance(field, ItemsField)]

    def key(self, layer: Layer, field_name: str) -> str:
        """Return a field's key, such as ``node_digest_port``. In a message layer, that is simply the field's name."""
        return field_name if layer in self.messages else f"{snake_case(layer.__name__)}_{field_name}"

    def is_tag(self, layer: Layer, field: BareField) -> bool:
        """Return whether a field is the first one of an item in a list that has tags."""
        is_tagged = any(layer in items.layers and has_tags(items) for items in self._lists)
        return is_tagged and field is bare_fields(layer)[0]

    def section_opener(self, item: Layer) -> Layer | None:
        """Return the layer that opens the section that an item belongs to, such as NodeOp for KeyValueOp."""
        for field in self._lists:
            if item in field.layers and field.section and field.section is not item:
                return _wire_layer(field.section)
        return None

    def carried_fields(self, opener: Layer) -> list[BareField]:
        """Return the fields of ``opener`` that the other items in its section inherit (see ``ItemSpec``)."""
        names = {*field.carried for field in self._lists if field.section is opener}
        return [field for field in bare_fields(opener) if field.name in names]


def has_tags(field: ItemsField) -> bool:
    """Return whether each item in a list starts with a tag that selects its layer."""
    return bool(field.refused_as)  # only such a list needs a finding code for unknown tags


def bare_fields(layer: Layer) -> list[BareField]:
    """Return the fields of a layer without their conditions."""
    return [unwrap(layer, declared)[0] for declared in layer.fields_desc]


def unwrap(layer: Layer, field: AnyField) -> tuple[BareField, object]:
    """Split an entry in a layer's ``fields_desc`` into the field itself and its condition, which may be None."""
    place = f"{layer.__name__}.{field.name}"
    condition = None
    while isinstance(field, (ConditionalField, Emph)):
        if isinstance(field, ConditionalField):
            if condition is not None:
                raise CannotDescribeError(f"{place}: a field can only have one condition")
            condition = field.cond
        field = field.fld
    if not (isinstance(field, Field) and _is_supported(field)):
        raise CannotDescribeError(f"{place}: cannot generate a dissector for a {type(field).__name__}")
    return field, condition


def _is_supported(field: BareField) -> bool:
    """Return whether a field is one of our own, or a little-endian unsigned number without its own parsing code."""
    if isinstance(field, BytesField):
        return not callable(field.length_from)
    if isinstance(field, (MagicField, KnownByteField, IPVersionField, ItemsField, BlocksField)):
        return True
    if type(field).getfield is not Field.getfield:
        return False
    return field.sz == 1 or field.fmt in ("<H", "<I", "<Q")


def _wire_layer(layer: type[Packet]) -> Layer:
    """Return ``layer`` after checking that it is one of our layers, and that its fields have unique names."""
    if not issubclass(layer, WirePacket):
        raise CannotDescribeError(f"{layer.__name__}: is not a WirePacket")
    names = [field.name for field in layer.fields_desc]
    for name in names:
        if names.count(name) > 1:
            raise CannotDescribeError(f"{layer.__name__}.{name}: a layer can only have one field with this name")
    return layer


def _selector(header: type[Packet]) -> str | None:
    """Return the name of the header field that selects the body's layer, or None if there is no body."""
    names = sorted({*binding for binding, _ in header.payload_guess})
    if len(names) > 1:
        raise CannotDescribeError(f"{header.__name__}: more than one field selects the next layer: {names}")
    return names[0] if names else None


def _items_in(layers: Iterable[Layer]) -> Iterator[Layer]:
    """Yield the layers of the items in the lists of ``layers``, starting with the most deeply nested ones."""
    for layer in layers:
        for field in bare_fields(layer):
            if isinstance(field, (BlocksField, ItemsField)):
                declared = [field.block] if isinstance(field, BlocksField) else field.layers
                items = [_wire_layer(item) for item in declared]
                yield from _items_in(items)
                yield from items
