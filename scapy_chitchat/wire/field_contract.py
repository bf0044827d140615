# SPDX-License-Identifier: GPL-2.0-or-later
"""What a WirePacket expects from its fields beyond Scapy's own interface.

A field opts in to one of these protocols by having its members. Any other Scapy field works as usual.

Each protocol has a function that recognizes its fields by a single attribute. ``isinstance`` won't do: it is too slow
with a protocol, and a base class would miss fields inside one of Scapy's wrappers, which only forward attributes.
"""

from typing import TYPE_CHECKING, Any, Protocol, TypeGuard

from scapy.packet import Packet

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.errors import BreakOff
lazy from scapy_chitchat.wire.lists.blocks_field import BlocksField
lazy from scapy_chitchat.wire.lists.items_field import ItemsField
lazy from scapy_chitchat.wire.packet.wire_packet import UnreadBytes, WirePacket


class Validates(Protocol):
    """A field with values that make a node drop the message, but that we can read past, such as invalid UTF-8."""

    def refusal(self, s: bytes, value: Any) -> BreakOff | None:
        """Return what is wrong with ``value``, which was read from the start of ``s``, or None if it is valid."""


def validates(field: object) -> TypeGuard[Validates]:
    """Return whether the field checks the values that it reads."""
    return hasattr(field, "refusal")


class HoldsItems(Protocol):
    """A field whose value is a list of items. ItemsField implements this."""

    name: str
    blocks_from: str
    """The name of the blocks field that carries the items whenever it is on the wire, or "" if there is none."""
    count_from: str | None
    """The name of the field with the number of items, for when they are directly in the message."""
    has_conditions: bool
    """Whether the items have conditional fields, for which they need the protocol version from their parent."""


def holds_items(field: object) -> TypeGuard[HoldsItems]:
    """Return whether the field's value is a list of items."""
    return hasattr(field, "blocks_from")


class HoldsBlocks(Protocol):
    """A field whose value is the list of blocks in a compressed stream. BlocksField implements this.

    Blocks can be edited in place, so the field decides for itself whether the ones in ``as_read`` still apply.
    """

    holds: str
    """The name of the items field that the stream carries."""
    block: type[WirePacket]
    """The layer of a block."""

    def blocks_to_show(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the blocks to show to the user of a dissected packet."""

    def to_send(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the blocks to build a dissected packet with, or None if they have to be made from the items."""

    def reset(self, pkt: WirePacket) -> None:
        """Discard the user's edits to the blocks."""

    def unread_rest(self, pkt: Packet) -> UnreadBytes | None:
        """Return the packet with the bytes at which dissection of the blocks stopped, if it still has to be sent."""

    def check_fully_dissected(self, pkt: Packet) -> None:
        """Raise UnbuildableError if the items are not all that the stream contained."""


def holds_blocks(field: object) -> TypeGuard[HoldsBlocks]:
    """Return whether the field's value is a list of blocks."""
    return hasattr(field, "holds")


def blocks_field(pkt: Packet, name: str) -> HoldsBlocks | None:
    """Return the packet's field ``name`` if it holds blocks, and otherwise None."""
    if name not in pkt.fieldtype:
        return None
    field = inner(pkt.fieldtype[name])
    return field if holds_blocks(field) else None


def truncation_code(field: object) -> str:
    """Return the finding code for a message that ends inside this field. A field can choose it with ``short_as``."""
    return getattr(field, "short_as", "field-short")


if TYPE_CHECKING:
    # These make mypy check that our own fields keep to the contract.
    _items: type[HoldsItems] = ItemsField
    _blocks: type[HoldsBlocks] = BlocksField
