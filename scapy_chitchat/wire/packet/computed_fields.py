# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out the values of computed fields: lengths, counts, IP versions and blocks.

On a dissected packet, such a field has the value that was read for as long as its basis stays the same, and a freshly
computed one after that. For a Syn that was truncated in the middle of the cluster id "prod"::

    syn.as_read                 # {"cluster_id_len": (4, ABSENT)}: we read a length of 4, but no string
    syn.cluster_id_len          # 4
    syn.cluster_id = "qa"
    syn.cluster_id_len          # 2
"""

from typing import Any

from scapy.fields import AnyField
from scapy.packet import Packet
from scapy.volatile import VolatileValue

from scapy_chitchat.wire.conditions import BareField, inner, is_on_wire
from scapy_chitchat.wire.errors import ENCODING_ERRORS, UnbuildableError
from scapy_chitchat.wire.field_contract import holds_blocks
from scapy_chitchat.wire.fields import measured_by
from scapy_chitchat.wire.items.key_versions import numbered_items
from scapy_chitchat.wire.items.nesting import count_items, is_unread
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

type AsRead = dict[str, tuple[Any, Any]]
"""Maps the name of a computed field to ``(value, basis)``. The pairs are plain tuples because they are pickled."""

GAP_MARKER = "and more"
"""Marks the basis of blocks whose items have a gap (see lists/blocks_field.py). Pickles contain this exact string."""


def computed_value(pkt: WirePacket, field: AnyField) -> Any:
    """Return the current value of a computed field, or None if it doesn't have one."""
    if not is_on_wire(field, pkt):
        return None
    bare = inner(field)
    if isinstance(pkt.getfieldval(measured_by(bare)), VolatileValue):
        return None  # it will be different in every draw

    try:
        if pkt.as_read is not None and holds_blocks(bare):
            return bare.blocks_to_show(pkt)
        if pkt.as_read and field.name in pkt.as_read:
            saved_value, saved_basis = pkt.as_read[field.name]
            if basis_of(pkt, bare) == saved_basis:
                return saved_value
        return bare.i2m(pkt, None)  # Scapy's idiom for "compute it"
    except ENCODING_ERRORS:
        return None  # merely looking at a packet with an invalid value must not raise; building it will


def effective_value(pkt: WirePacket, field: AnyField) -> Any:
    """Return a field's value like ``getfieldval``, but fill in computed fields even if the packet wasn't dissected."""
    value = pkt.getfieldval(field.name)
    if value is None and measured_by(inner(field)):
        return computed_value(pkt, field)
    if field.holds_packets and isinstance(value, list):
        return numbered_items(value)
    return value


def basis_of(pkt: WirePacket, field: BareField) -> object:
    """Return what a length or count currently depends on. For a list, that is mainly the number of items."""
    basis = pkt.getfieldval(measured_by(field))
    if not isinstance(basis, list):
        return basis
    count = count_items(basis)
    # A count that was read includes the unread items, so it doesn't apply to a list of the same length without them.
    return count if any(map(is_unread, basis)) else (count, "complete")


def matches_computed(pkt: WirePacket, field: BareField, value: object) -> bool:
    """Return whether leaving a computed field unset would produce the same bytes as ``value``."""
    try:
        if field.islist:
            return field.addfield(pkt, b"", value) == field.addfield(pkt, b"", None)
        return bool(field.i2m(pkt, None) == value)
    except UnbuildableError:
        return False  # the basis was only partly dissected, so nothing can be computed from it


def saved_entry(pkt: Packet, name: str) -> tuple[Any, Any]:
    """Return the value and the basis that ``as_read`` has for a field. Both are None if it has nothing."""
    as_read: AsRead | None = pkt.as_read
    if not as_read:
        return None, None
    return as_read.get(name, (None, None))


# Clones share ``as_read`` with their original, so the next two functions replace the dict instead of modifying it.


def save_entry(pkt: WirePacket, name: str, value: object, basis: object) -> None:
    """Store a field's value and basis in ``as_read``."""
    pkt.as_read = {**(pkt.as_read or {}), name: (value, basis)}


def forget_entry(pkt: WirePacket, name: str) -> None:
    """Remove a field from ``as_read``, so that it is computed again."""
    if pkt.as_read:
        pkt.as_read = {other: entry for other, entry in pkt.as_read.items() if other != name}
