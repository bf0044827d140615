# SPDX-License-Identifier: GPL-2.0-or-later
"""The strategy for protocol versions after V1. It exists only if ProtocolVersion has such a version.

All other strategies make V0 and V1, so that a new version changes none of their cases.
"""

from __future__ import annotations

from typing import Any, TypeVar

from msgspec import structs

from scapy_chitchat.fuzz.strategies.draw import Draw
from scapy_chitchat.fuzz.strategies.messages import as_case, ordinary_message
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, CaseMessages, strategy
from scapy_chitchat.records.base import Record
from scapy_chitchat.records.classes import Message
from scapy_chitchat.records.codec import DecodeError, decode
from scapy_chitchat.wire import layers
from scapy_chitchat.wire.conditions import versioned_fields
from scapy_chitchat.wire.fields import StringField
from scapy_chitchat.wire.protocol import ProtocolVersion

R = TypeVar("R", bound=Record)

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


def _filled(draw: Draw, record: R) -> R:
    """Return a message or an item with drawn values in the fields that depend on the version, also in its items."""
    name = type(record).__name__
    layer = getattr(layers, f"Chitchat{name}" if isinstance(record, Message) else name)
    versioned = {field.name: field for field in versioned_fields(layer)}
    values: dict[str, Any] = {}
    for key in record.__struct_fields__:
        old, field = getattr(record, key), versioned.get(key)
        if isinstance(old, tuple):
            values[key] = tuple(_filled(draw, item) for item in old)
        elif isinstance(field, StringField):
            values[key] = draw.long_text() if draw.chance(1) else draw.text()
        elif field is not None and hasattr(field, "i2s"):
            values[key] = draw.pick(list(field.i2s.values()))
        elif field is not None:
            values[key] = min(draw.number(), 256**field.sz - 1)
    return structs.replace(record, **values)


if VERSIONS:
    strategy(share=12, structured=True)(new_versions)
