# SPDX-License-Identifier: GPL-2.0-or-later
"""A small protocol of layers as chitchat's, for the generator of dissectors.

A message is a header and a greeting: a list of words (in V0 after its count, later in blocks), and who greets.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Any

from scapy.fields import ConditionalField, FieldLenField, LELongField
from scapy.packet import Packet, bind_layers

from scapy_chitchat.wire.conditions import OnlyIf, Unless
from scapy_chitchat.wire.fields import KnownByteField, MagicField, PackedField, StringField, as_is
from scapy_chitchat.wire.lists import BlocksField, ItemsField
from scapy_chitchat.wire.packet import WirePacket

PORT = 7777


class Version(IntEnum):
    V0 = 0
    V1 = 1
    V2 = 2


class Block(IntEnum):
    End = 0
    Raw = 1


def layer(name: str, *fields: Any) -> type[WirePacket]:
    """A layer with these fields."""
    made: Any = type(WirePacket)
    return made(name, (WirePacket,), {"name": name, "fields_desc": list(fields)})  # type: ignore[no-any-return]


def string(name: str) -> list[Any]:
    """A string behind its length."""
    return [
        FieldLenField(f"{name}_len", None, length_of=name, fmt="<H"),
        StringField(name, "", length_from=f"{name}_len"),
    ]


def word(name: str, *more: Any) -> type[WirePacket]:
    """An item of the list."""
    return layer(name, *string("text"), LELongField("count", 0), *more)


@dataclass(frozen=True)
class Toy:
    """A protocol of greetings."""

    root: Any
    greeting: Any
    word: Any
    block: Any

    def message(self, version: int = 0, **values: Any) -> Packet:
        """A greeting."""
        return self.root(version=version) / self.greeting(**values)  # type: ignore[no-any-return]


def toy_protocol(*more: Any, in_words: Sequence[Any] = ()) -> Toy:
    """The protocol with ``more`` fields in its greeting, and more fields in its words."""
    not_last = Unless("type", 0)
    entry = word("Word", *in_words)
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
        ItemsField("words", [entry], count_from="words_count", blocks_from="blocks"),
        *string("who"),
        *more,
    )
    root = layer(
        "Header",
        MagicField("magic", 0x7954, room=3, short_as="too-short", refused_as="bad-magic"),
        KnownByteField("version", 0, Version, short_as="too-short", refused_as="bad-version"),
        KnownByteField("type", None, {5: "Greeting"}, short_as="bad-type", refused_as="bad-type"),
    )
    bind_layers(root, greeting, type=5)
    return Toy(root, greeting, entry, block)
