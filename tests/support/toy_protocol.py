# SPDX-License-Identifier: GPL-2.0-or-later
"""A toy protocol that is built from the same kinds of fields as chitchat, for testing the dissector generator.

A message is a header followed by a greeting, which has a list of words and the name of the greeter. In version 0, the
list starts with a count. In later versions, it's packed into blocks.
"""

from dataclasses import dataclass
from enum import IntEnum
from typing import Any

from scapy.fields import ConditionalField, FieldLenField, LELongField
from scapy.packet import Packet, bind_layers

from scapy_chitchat.wire.conditions import OnlyIf, Unless
from scapy_chitchat.wire.fields import KnownByteField, MagicField, PackedField, StringField, as_is
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wire.packet.wire_packet import WirePacket

PORT = 7777


class Version(IntEnum):
    V0 = 0
    V1 = 1
    V2 = 2


class Block(IntEnum):
    End = 0
    Raw = 1


def layer(name: str, *fields: Any) -> type[WirePacket]:
    """Return a new layer class with these fields."""
    return type(WirePacket)(name, (WirePacket,), {"name": name, "fields_desc": list(fields)})


def string(name: str) -> list[Any]:
    """Return the fields for a length and a string."""
    return [
        FieldLenField(f"{name}_len", None, length_of=name, fmt="<H"),
        StringField(name, "", length_from=f"{name}_len"),
    ]


@dataclass(frozen=True)
class Toy:
    """The layers of the protocol."""

    root: Any
    greeting: Any
    word: Any
    block: Any

    def message(self, version: int = 0, **values: Any) -> Packet:
        """Return a header and a greeting with these field values."""
        return self.root(version=version) / self.greeting(**values)


def toy_protocol(*extra_fields: Any) -> Toy:
    """Return a fresh set of layers, with any ``extra_fields`` at the end of the greeting."""
    not_last = Unless("type", 0)
    word = layer("Word", *string("text"), LELongField("count", 0))
    packed = PackedField(
        "data",
        b"",
        length_from="len",
        packed_as="type",
        packings={Block.Raw: as_is},
        refused_as="bad-zstd",
    )
    block = layer(
        "Block",
        KnownByteField("type", 1, Block, refused_as="bad-block-type", breaks=True),
        ConditionalField(FieldLenField("len", None, length_of="data", fmt="<H"), not_last),
        ConditionalField(packed, not_last),
    )
    blocks = BlocksField(
        "blocks",
        None,
        block,
        holds="words",
        last=OnlyIf("type", 0),
        split=lambda stream: [(1, stream)] if stream else [],
    )
    greeting = layer(
        "Greeting",
        ConditionalField(FieldLenField("words_count", None, count_of="words", fmt="<H"), OnlyIf("version", 0)),
        ConditionalField(blocks, Unless("version", 0)),
        ItemsField("words", [word], count_from="words_count", blocks_from="blocks"),
        *string("who"),
        *extra_fields,
    )
    root = layer(
        "Header",
        MagicField("magic", 0x7954, room=3, short_as="too-short", refused_as="bad-magic"),
        KnownByteField("version", 0, Version, short_as="too-short", refused_as="bad-version"),
        KnownByteField("type", None, {5: "Greeting"}, short_as="bad-type", refused_as="bad-type"),
    )
    bind_layers(root, greeting, type=5)
    return Toy(root, greeting, word, block)
