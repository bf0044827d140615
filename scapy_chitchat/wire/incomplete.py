# SPDX-License-Identifier: GPL-2.0-or-later
"""Distinguishes a partly captured datagram from a message that was already too short when it was sent."""

from __future__ import annotations

from scapy.packet import Packet

from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.wire.errors import CUT, ERRORS_OF_MISSING_BYTES, FIRST_FRAGMENT, BreakOff


def explain_missing_bytes(error: BreakOff, layer: Packet) -> None:
    """If an error is due to bytes that the UDP header announces but the packet is missing, make it say so."""
    if error.code not in ERRORS_OF_MISSING_BYTES or (error.code == "bad-type" and error.left):
        return
    while getattr(type(layer.underlayer), "is_described", False):
        layer = layer.underlayer  # type: ignore[assignment]
    udp = layer.underlayer
    if udp is None or "dport" not in udp.fieldtype:
        return
    size, present = (udp.fields.get("len") or 0) - UDP_HEADER_SIZE, len(layer.original)
    if size > present:
        below = udp.underlayer.fields if udp.underlayer else {}
        if int(below.get("flags", 0)) & 1 or below.get("m"):  # "more fragments" of IPv4 and of IPv6
            error.code = FIRST_FRAGMENT
            error.reason = f"first IP fragment, {present:,} of {size:,} bytes: use session=ChitchatSession"
        else:
            error.code, error.reason = CUT, f"the packet has only {present:,} of the message's {size:,} bytes"
