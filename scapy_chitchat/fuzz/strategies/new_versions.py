# SPDX-License-Identifier: GPL-2.0-or-later
"""The strategy for protocol versions after V1. It exists only if ProtocolVersion has such a version.

All other strategies make V0 and V1, so that a new version changes none of their cases.
"""

from typing import Any

from msgspec import structs

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, Draw
from scapy_chitchat.fuzz.strategies.messages import as_case, ordinary_message
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, CaseMessages, strategy
from scapy_chitchat.records import classes
from scapy_chitchat.records.base import Record
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.wire import layers
from scapy_chitchat.wire.conditions import BareField, inner, presence_bytes, versioned_fields
from scapy_chitchat.wire.fields import AddressField, KnownByteField, StringField
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wire.protocol import ProtocolVersion

VERSIONS = [version.value for version in ProtocolVersion if version > ProtocolVersion.V1]
"""The protocol versions that this strategy makes."""

BASES = ("numbers", "strings", "order", "receiver", "sequences")
"""The strategies whose cases are changed to a new version."""


def new_versions(draw: Draw, case_number: int) -> CaseMessages:
    """Use the protocol versions after V1, with unusual values in their new fields."""
    version = draw.pick(VERSIONS)
    return as_case(*(_filled(draw, structs.replace(message, version=version)) for message in _base(draw, case_number)))


def _base(draw: Draw, case_number: int) -> list[Message]:
    """Return an ordinary message or the messages of another strategy's case; none if nodes would refuse one."""
    if draw.chance(20):
        return [ordinary_message(draw)]
    try:
        return [decode(data) for data in STRATEGIES[draw.pick(BASES)].make(draw, case_number)]
    except DecodeError:
        return []


def _filled[R: Record](draw: Draw, record: R) -> R:
    """Return a message or an item with drawn values in the fields that depend on the version, also in its items."""
    name = type(record).__name__
    layer = getattr(layers, f"Chitchat{name}" if isinstance(record, Message) else name)
    fields = {getattr(field, "joined_as", field.name): field for field in map(inner, layer.fields_desc)}
    values: dict[str, Any] = {}
    for key in filter(fields.__contains__, record.__struct_fields__):
        old, field = getattr(record, key), fields[key]
        if field in versioned_fields(layer) or (isinstance(field, KnownByteField) and field.first_versions):
            values[key] = _drawn_value(draw, layer, field)
        elif isinstance(old, tuple):
            values[key] = tuple(_filled(draw, item) for item in old)
    return structs.replace(record, **values)


def _drawn_value(draw: Draw, layer: type[WirePacket], field: BareField) -> object:
    """Return a value for one of a layer's fields, in the form that its record has."""
    if isinstance(field, ItemsField):
        return tuple(_drawn_item(draw, field.layers[0]) for _ in range(draw.below(4)))
    if isinstance(field, AddressField):
        return draw.pick(FAKE_NODES).gossip_advertise_addr
    if isinstance(field, StringField):
        return draw.long_text() if draw.chance(1) else draw.text()
    if isinstance(field, KnownByteField):
        return draw.pick(list(field.i2s.values()))
    if field.name in presence_bytes(layer) and draw.chance(30):
        return None
    return min(draw.number(), 256**field.sz - 1)


def _drawn_item(draw: Draw, layer: type[WirePacket]) -> object:
    record = getattr(classes, layer.__name__)
    fields = {getattr(field, "joined_as", field.name): field for field in map(inner, layer.fields_desc)}
    return record(**{key: _drawn_value(draw, layer, fields[key]) for key in record.__struct_fields__})


if VERSIONS:
    strategy(share=12, structured=True)(new_versions)
