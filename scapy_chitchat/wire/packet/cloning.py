# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes draws and copies of a WirePacket.

Scapy duplicates a packet in two ways. ``copy()`` is deep, and is what ``/`` and ``fuzz()`` work on. ``clone_with()`` is
shallow, and Scapy calls it once per draw, with the outcomes that it drew for the layer's own fields. It doesn't look
inside lists, so the items and blocks are drawn here.
"""

from functools import partial
from typing import Any

from scapy.packet import Packet
from scapy.volatile import VolatileValue

from scapy_chitchat.wire.conditions import versioned_fields
from scapy_chitchat.wire.edits.frame_lengths import partial_size
from scapy_chitchat.wire.edits.frame_updates import share_lists, watch_lists
from scapy_chitchat.wire.edits.guards import KeptBlocks, check_blocks_guards, guards_for_draw, renew_blocks_guards
from scapy_chitchat.wire.field_contract import holds_items
from scapy_chitchat.wire.fuzzing.draws import draw_items, has_random_values
from scapy_chitchat.wire.fuzzing.random_messages import (
    FuzzableDefaults,
    drop_unsent_values,
    fuzzed_clone,
    is_dissected_body,
    is_fuzzed,
)
from scapy_chitchat.wire.items.key_versions import is_key
from scapy_chitchat.wire.items.nesting import adopt, adopt_all, is_wire_packet
from scapy_chitchat.wire.packet.computed_fields import save_entry
from scapy_chitchat.wire.slots import COPIED
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket


def complete_copy(original: WirePacket, copy: WirePacket) -> None:
    """Give Scapy's copy of a packet what it needs to build to the same bytes, and to be fuzzed."""
    for slot in COPIED:
        object.__setattr__(copy, slot, getattr(original, slot))
    as_read = original.as_read
    if as_read:  # blocks can be edited in place, so the copy needs its own
        copy.as_read = {name: (copy.fieldtype[name].do_copy(value), basis) for name, (value, basis) in as_read.items()}
    keep_partial_size(original, copy)
    if copy.packetfields and as_read is not None:
        watch_lists(copy)

    # fuzz() needs our help with lists, with versioned fields, and with the version of a key.
    needs_help = copy.packetfields or versioned_fields(type(copy)) or (is_key(copy) and "version" not in copy.fields)
    if needs_help or is_dissected_body(copy):
        copy.default_fields = FuzzableDefaults(copy)
        adopt_all(copy)


def keep_partial_size(original: WirePacket, duplicate: WirePacket) -> None:
    """Let a copy or a draw remember that it is only a part of its datagram, and how large that part was."""
    size = partial_size(original)
    if size is not None:
        object.__setattr__(duplicate, "_partial_size", size)


def draw(pkt: WirePacket, payload: Packet | None, values: dict[str, Any]) -> WirePacket:
    """Return a draw of ``pkt``, given the ``payload`` and the field ``values`` that Scapy has already drawn."""
    # Scapy doesn't normalize what it draws, which may be the name of an enum value, or bytes for a string.
    for name, value in pkt.fields.items():
        if isinstance(value, VolatileValue) and name in values:
            values[name] = pkt.fieldtype[name].any2i(None, values[name])

    if is_fuzzed(pkt):
        clone = fuzzed_clone(pkt, values, partial(pkt._shallow_clone, payload))
    else:
        clone = pkt._shallow_clone(payload, **values)

    if payload is not None:
        drop_unsent_values(pkt.payload, payload)
    if pkt.packetfields:
        _draw_lists(clone, share_fixed_items=False)
        share_lists(clone)
    return clone


def draw_for_build(pkt: WirePacket) -> WirePacket:
    """Return a draw of the lists of one layer. It shares items with ``pkt``, so build it and then throw it away."""
    clone = pkt._shallow_clone(None, **pkt.fields)
    _draw_lists(clone, share_fixed_items=True)
    return clone


def _draw_lists(clone: WirePacket, share_fixed_items: bool) -> None:
    """In a shallow clone, replace each list that has random values with a draw of it. The original keeps its lists."""
    for name, items in clone.fields.items():
        if has_random_values(items) or _depends_on_random_version(clone, name):
            # To a BlocksGuard, drawing looks like an edit. So check for real edits first, and renew it afterwards.
            check_blocks_guards(clone)
            clone.fields[name] = _draw_list(clone, name, share_fixed_items)
            renew_blocks_guards(clone)

    # The user may also have put random values into dissected blocks.
    for name, (blocks, basis) in (clone.as_read or {}).items():
        if name not in clone.fields and has_random_values(blocks):
            drawn = KeptBlocks(draw_items(blocks))
            drawn.wire = blocks.wire  # so that they still count as edited
            save_entry(clone, name, drawn, basis)


def _depends_on_random_version(clone: WirePacket, name: str) -> bool:
    """Return whether an item of this list has a value that only some draws will send. Drawing it lifts its guard."""
    field, items = clone.fieldtype[name], clone.fields[name]
    if not (holds_items(field) and field.has_conditions and isinstance(items, list)):
        return False
    return any(is_wire_packet(item) and guards_for_draw(item) != item.guards for item in items)


def _draw_list(clone: WirePacket, name: str, share_fixed_items: bool) -> list[Any]:
    items = clone.fields[name]
    field = clone.fieldtype[name]
    # Building adopts items that have conditional fields, which would take shared ones away from the original.
    items_need_parent = holds_items(field) and field.has_conditions
    if share_fixed_items and not items_need_parent:
        return draw_items(items, share=True)

    drawn = draw_items(items)
    adopt(clone, [item for item in drawn if isinstance(item, Packet)])
    return drawn
