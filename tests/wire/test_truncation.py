# SPDX-License-Identifier: GPL-2.0-or-later
"""Every field of every message is cut short. The messages are built from the layers, so new fields are included."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
from scapy.fields import LELongField

from scapy_chitchat import Block, Chitchat, DecodeError, decode, encode
from scapy_chitchat.records.outlines import outline
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.fields import StringField
from scapy_chitchat.wire.layers import MESSAGES
from scapy_chitchat.wire.lists import BlocksField, ItemsField
from scapy_chitchat.wire.protocol import STREAM_LIMIT, BlockType, MessageType, ProtocolVersion, first_version

SHORT = {"too-short", "bad-type", "field-short", "string-short", "block-short"}
"""The finding codes for missing bytes."""

pytestmark = pytest.mark.parametrize(
    ("version", "kind"),
    [
        pytest.param(version, kind, id=f"{version.name}-{kind.name}")
        for kind in MESSAGES
        for version in ProtocolVersion
        if version >= first_version(kind)
    ],
)


def filled(layer: Any, version: int, ip: str = "10.0.0.1") -> Any:
    """Return a packet with a value in each string and number, and each kind of item with both IP versions."""
    values: dict[str, object] = {}
    for field in (inner(each) for each in layer.fields_desc if each is inner(each) or each.cond.holds(version)):
        if isinstance(field, ItemsField):
            later = [field.by_tag[tag] for tag, first in field.first_versions.items() if first > version]
            items = [item for item in field.layers if item not in later]
            values[field.name] = [filled(item, version, each) for each in ("10.0.0.1", "::1") for item in items]
        elif isinstance(field, StringField):
            values[field.name] = "text"
        elif isinstance(field, LELongField):
            values[field.name] = 7
        elif field.name == "ip":
            values[field.name] = ip
    return layer(**values)


def whole(version: ProtocolVersion, kind: MessageType) -> bytes:
    return bytes(Chitchat(version=version) / filled(MESSAGES[kind], version))


def with_cut_items(data: bytes) -> Iterator[bytes]:
    """Yield the message with intact blocks, whose decompressed data ends at each byte within an item."""
    for field in map(inner, Chitchat(data).payload.fields_desc):
        packet = Chitchat(data)
        if isinstance(field, BlocksField) and packet.payload.getfieldval(field.name):
            before = b""
            for item in map(bytes, packet.payload.getfieldval(field.holds)):
                for size in range(1, len(item)):
                    blocks = [Block(data=before + item[:size]), Block(type=BlockType.NoMoreBlocks)]
                    packet.payload.setfieldval(field.name, blocks)
                    yield bytes(packet)
                before += item


def test_decode_and_encode_keep_every_field(version: ProtocolVersion, kind: MessageType) -> None:
    data = whole(version, kind)
    assert encode(decode(data)) == data
    assert not Chitchat(data).payload.trouble


def test_every_truncation_is_rejected_with_a_code_for_missing_bytes(
    version: ProtocolVersion, kind: MessageType
) -> None:
    data = whole(version, kind)
    for cut in (*(data[:size] for size in range(1, len(data))), *with_cut_items(data)):
        with pytest.raises(DecodeError) as refused:
            decode(cut)
        assert refused.value.code in SHORT, cut.hex()
        with pytest.raises(ValueError):  # noqa: PT011
            outline(cut, STREAM_LIMIT)
        packet = Chitchat(cut)
        trouble = packet.trouble or packet.payload.trouble
        assert trouble, cut.hex()
        assert trouble.code == refused.value.code, cut.hex()
