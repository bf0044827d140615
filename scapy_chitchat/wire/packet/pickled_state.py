# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts a WirePacket to and from the state that is pickled. For the layers below a message, see pickling.py.

Scapy pickles a packet as its bytes, but we pickle the values. A body can't be dissected without the version in its
header, and bytes don't show which fields the user has set. Pickles from earlier releases must still load, so the keys
of the state, and the classes in it, can't be renamed or moved.
"""

from typing import Any

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.edits.frame_lengths import partial_size
from scapy_chitchat.wire.edits.guards import Guard, PartialItems, blocks_guard
from scapy_chitchat.wire.field_contract import holds_items
from scapy_chitchat.wire.fields import is_plain_number
from scapy_chitchat.wire.items.nesting import NO_PAYLOAD, adopt_all, is_unread, wire_underlayer
from scapy_chitchat.wire.packet.computed_fields import GAP_MARKER, save_entry, saved_entry
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

_PICKLED_SLOTS = (
    "fields", "default_fields", "overloaded_fields", "as_read", "explicit", "trouble", "guards",
    "time", "sent_time", "direction", "sniffed_on", "wirelen", "comments",
)  # fmt: skip


def get_state(pkt: WirePacket) -> dict[str, Any]:
    """Return the state to pickle for a packet."""
    state = {slot: getattr(pkt, slot) for slot in _PICKLED_SLOTS}
    state["default_fields"] = dict(pkt.default_fields)  # a FuzzableDefaults would refer back to the packet
    state["guards"] = tuple(Guard.for_pickling(guard) for guard in pkt.guards)
    state["keeps_none"] = True  # see _with_zero_for_none
    state["payload"] = pkt.payload if pkt.payload else None
    state["underlayer"] = wire_underlayer(pkt)  # a body needs its header for the protocol version
    if (size := partial_size(pkt)) is not None:
        state["_partial_size"] = size
    if pkt._is_unread:
        state["is_gap"] = pkt.is_gap
    if pkt.post_transforms:
        state["post_transforms"] = pkt.post_transforms
    return state


def set_state(pkt: WirePacket, state: dict[str, Any]) -> None:
    """Restore a newly created packet from the result of ``get_state``."""
    if pkt._is_unread and "is_gap" not in state:
        # Pickles from 1.8.1 and earlier mark a gap by having an error in ``trouble``.
        state = state | {"is_gap": state["trouble"] is not None, "trouble": None}
    state = dict(state)
    if not state.pop("keeps_none", False):
        state["fields"] = _with_zero_for_none(pkt, state["fields"], state["default_fields"])
    # The layer may have gained fields since it was pickled.
    state = state | {"default_fields": pkt.default_fields | state["default_fields"]}
    for slot, value in state.items():
        object.__setattr__(pkt, slot, value)
    pkt.guards = tuple(guard.restore() for guard in state["guards"])
    if state["payload"] is None:
        object.__setattr__(pkt, "payload", NO_PAYLOAD)
    if pkt.packetfields:
        for field in map(inner, pkt.packetfields):
            if holds_items(field):
                _add_missing_gap(pkt, field.name, field.blocks_from)
        adopt_all(pkt)  # parents are not pickled


def _with_zero_for_none(pkt: WirePacket, fields: dict[str, Any], defaults: dict[str, Any]) -> dict[str, Any]:
    """Return the values of a packet from 2.0.0 or earlier, which sent None in a plain number as 0."""
    numbers = {field.name for field in pkt.fields_desc if is_plain_number(field)}
    numbers |= {name for name, default in defaults.items() if isinstance(default, int)}  # in 1.8.1, a key's version
    numbers -= {"type"}  # a dissected header keeps its type as a default, but None has always meant that of the body
    return {name: 0 if value is None and name in numbers else value for name, value in fields.items()}


def _add_missing_gap(pkt: WirePacket, items_name: str, blocks_name: str) -> None:
    """End a list with a gap if it is incomplete, but was pickled by 1.8.1, which only marked that in its basis."""
    blocks, basis = saved_entry(pkt, blocks_name)
    if not isinstance(basis, tuple) or basis[1] != "first items":
        return
    items = pkt.fields.get(items_name)
    if not isinstance(items, list):
        return
    old_guard = blocks_guard(pkt, blocks_name)
    gaps = [block.as_empty_gap() for block in blocks if is_unread(block)]  # none if the user has removed the rest
    pkt.fields[items_name] = [*items, *gaps]
    pkt.guards = tuple(blocks_guard(pkt, blocks_name) if guard == old_guard else guard for guard in pkt.guards)

    stream = basis[0]
    if not isinstance(items, PartialItems) or items.is_replaced:
        new_basis = (stream, "replaced")  # this never matches, so the list still counts as edited
    else:
        new_basis = (stream, GAP_MARKER) if gaps else stream
    save_entry(pkt, blocks_name, blocks, new_basis)
