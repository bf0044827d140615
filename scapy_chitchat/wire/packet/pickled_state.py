# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts a WirePacket to and from the state that is pickled. For the layers below a message, see pickling.py.

Scapy pickles a packet as its bytes, but we pickle the values. A body can't be dissected without the version in its
header, and bytes don't show which fields the user has set. Pickles from earlier releases must still load
(old_pickles.py), so every module path that one of them names has to resolve. The tests keep a list of those paths.
"""

from typing import Any

from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.edits.frame_lengths import partial_size
from scapy_chitchat.wire.edits.guards import Guard
from scapy_chitchat.wire.field_contract import holds_items
from scapy_chitchat.wire.items.nesting import NO_PAYLOAD, adopt_all, wire_underlayer
from scapy_chitchat.wire.packet import old_pickles
from scapy_chitchat.wire.slots import PICKLED
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket

_PICKLED_SLOTS = (
    *PICKLED, "fields", "default_fields", "overloaded_fields", "explicit",
    "time", "sent_time", "direction", "sniffed_on", "wirelen", "comments",
)  # fmt: skip


def get_state(pkt: WirePacket) -> dict[str, Any]:
    """Return the state to pickle for a packet."""
    state = {slot: getattr(pkt, slot) for slot in _PICKLED_SLOTS}
    state["default_fields"] = dict(pkt.default_fields)  # a FuzzableDefaults would refer back to the packet
    state["guards"] = tuple(Guard.for_pickling(guard) for guard in pkt.guards)
    state["keeps_none"] = True  # see old_pickles.py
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
    state = old_pickles.upgraded_state(pkt, state)
    # The layer may have gained fields since it was pickled.
    state = state | {"default_fields": pkt.default_fields | state["default_fields"]}
    for slot, value in state.items():
        object.__setattr__(pkt, slot, value)
    pkt.guards = tuple(guard.restore() for guard in state["guards"])
    if state["payload"] is None:
        object.__setattr__(pkt, "payload", NO_PAYLOAD)
    if pkt.packetfields:
        for field in filter(holds_items, map(inner, pkt.packetfields)):
            old_pickles.add_missing_gap(pkt, field.name, field.blocks_from)
        adopt_all(pkt)  # parents are not pickled
