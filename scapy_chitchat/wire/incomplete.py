# SPDX-License-Identifier: GPL-2.0-or-later
"""Distinguishes a partly captured datagram from a message that was already too short when it was sent."""

from __future__ import annotations

from scapy.packet import Packet

from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.wire.errors import CUT, ERRORS_OF_MISSING_BYTES, FIRST_FRAGMENT, BreakOff
from scapy_chitchat.wire.nesting import is_wire_packet


def explain_missing_bytes(error: BreakOff, layer: Packet) -> None:
    """If an error is due to bytes that the UDP header announces but the packet is missing, make it say so."""
    if error.code not in ERRORS_OF_MISSING_BYTES:
        return
    if error.code == "bad-type" and error.left:
        return  # the type byte is there, but has an unknown value

    while is_wire_packet(layer.underlayer):
        layer = layer.underlayer
    udp = layer.underlayer
    if udp is None or "dport" not in udp.fieldtype:
        return

    udp_length = udp.fields.get("len") or 0
    size = udp_length - UDP_HEADER_SIZE
    present = len(layer.original)
    if size <= present:
        return
    if _has_more_fragments(udp.underlayer):
        error.code = FIRST_FRAGMENT
        error.reason = f"first IP fragment, {present:,} of {size:,} bytes: use session=ChitchatSession"
    else:
        error.code = CUT
        error.reason = f"the packet has only {present:,} of the message's {size:,} bytes"


def _has_more_fragments(ip: Packet | None) -> bool:
    """Return whether an IPv4 header, or an IPv6 fragment header, has the "more fragments" flag."""
    if not ip:
        return False
    ipv4_flag = int(ip.fields.get("flags", 0)) & 1
    return bool(ipv4_flag or ip.fields.get("m"))
