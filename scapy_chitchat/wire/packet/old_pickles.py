# SPDX-License-Identifier: GPL-2.0-or-later
"""Migrates the packets that earlier releases pickled."""

from typing import Any

from scapy.packet import Packet

from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.wire.edits.frame_lengths import partial_size, wrong_lengths
from scapy_chitchat.wire.edits.frame_updates import headers_below, report_edit
from scapy_chitchat.wire.edits.guards import PartialItems, blocks_guard
from scapy_chitchat.wire.fields import is_plain_number
from scapy_chitchat.wire.items.nesting import is_unread
from scapy_chitchat.wire.packet.computed_fields import GAP_MARKER, save_entry, saved_entry
lazy from scapy_chitchat.wire.packet.wire_packet import WirePacket


def upgraded_state(pkt: WirePacket, state: dict[str, Any]) -> dict[str, Any]:
    """Return a copy of a pickled state in today's form."""
    state = dict(state)
    if pkt._is_unread and "is_gap" not in state:
        # Pickles from 1.8.1 and earlier mark a gap by having an error in ``trouble``.
        state |= {"is_gap": state["trouble"] is not None, "trouble": None}
    if not state.pop("keeps_none", False):
        state["fields"] = _with_zero_for_none(pkt, state["fields"], state["default_fields"])
    return state


def _with_zero_for_none(pkt: WirePacket, fields: dict[str, Any], defaults: dict[str, Any]) -> dict[str, Any]:
    """Return the values of a packet from 2.0.0 or earlier, which sent None in a plain number as 0."""
    numbers = {field.name for field in pkt.fields_desc if is_plain_number(field)}
    numbers |= {name for name, default in defaults.items() if isinstance(default, int)}  # in 1.8.1, a key's version
    numbers -= {"type"}  # a dissected header keeps its type as a default, but None has always meant that of the body
    return {name: 0 if value is None and name in numbers else value for name, value in fields.items()}


def add_missing_gap(pkt: WirePacket, items_name: str, blocks_name: str) -> None:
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


def unset_stale_lengths(frame: Packet, message: Any) -> None:
    """Unset the lengths and checksums of a frame whose message was edited in 1.8.1, which kept the captured ones."""
    udp = message.underlayer
    if udp is None or message.as_read is None or partial_size(message) is not None:
        return  # the message wasn't dissected from a whole datagram
    if wrong_lengths(frame, message, udp.len - UDP_HEADER_SIZE):
        return  # captured lengths would agree with each other, so the user has set one
    message.captured_headers = headers_below(message, message.build_padding())
    report_edit(message)

    # Pickle is about to restore the captured ``wirelen``, and this is the only way to run after that.
    def set_state(state: Any) -> None:
        del vars(frame)["__setstate__"]
        frame.__setstate__(state)
        frame.wirelen = None

    vars(frame)["__setstate__"] = set_state
