# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares a message with the IP and UDP headers in front of it.

Scapy keeps the lengths that it has dissected, so they go stale when the user replaces the whole UDP payload. (For an
edit to a message, see frame_updates.py.) They also don't match if the frame only has a part of its datagram, as in
a first fragment or with a short snap length. The functions here tell the two cases apart.

Layers are recognized by their class names, because a program that only reads files shouldn't have to import Scapy.
"""

from functools import cache
from typing import NamedTuple

lazy from scapy.packet import Packet

from scapy_chitchat.net.packets import UDP_HEADER_SIZE

_LENGTH_FIELDS = {"IP": "len", "IPv6": "plen", "UDP": "len"}
_BROADCAST = "ff:ff:ff:ff:ff:ff"


@cache
def is_layer(layer: type[Packet], *names: str) -> bool:
    """Return True if a class is one of the named layers, or is derived from one."""
    return any(base.__name__ in names for base in layer.__mro__)


@cache
def length_field(layer: type[Packet]) -> str:
    """Return the name of the length field of an IP, IPv6 or UDP layer, or "" for any other layer."""
    return next((field for name, field in _LENGTH_FIELDS.items() if is_layer(layer, name)), "")


def assign(layer: Packet, field: str, value: object) -> None:
    """Set a field of a layer that has no lists of values and no random values."""
    layer.setfieldval(field, value)
    layer.explicit = 1  # or else Scapy would copy the whole packet again to build it


def prevent_address_resolution(packet: Packet) -> None:
    """Fill in missing destination MAC addresses. Otherwise Scapy would send ARP requests to build the packet."""
    for layer in packet.iterpayloads():
        for field in layer.fields_desc:
            if type(field).__name__ == "DestMACField" and layer.getfieldval(field.name) is None:
                assign(layer, field.name, _BROADCAST)


def partial_size(payload: Packet) -> int | None:
    """Return how many bytes of a UDP payload were captured, or None unless we know that some were missing."""
    udp = payload.underlayer
    if udp is None or not udp.original or not is_layer(type(udp), "UDP"):
        # Scapy's copy of a layer doesn't have the captured bytes, so our own layers remember the answer.
        return payload._partial_size if getattr(type(payload), "is_wire_layer", False) else None
    announced = int.from_bytes(udp.original[4:6], "big")  # the field itself may have been edited
    if len(udp.original) >= announced:
        return None
    return len(udp.original) - UDP_HEADER_SIZE


type _Layer = Packet
"""This alias keeps a NamedTuple from resolving the lazy import, which would load Scapy."""


class WrongLength(NamedTuple):
    """A length field that doesn't match what follows it."""

    layer: _Layer
    field: str
    value: int
    missing: int
    """How many bytes of the message the length leaves out. If the length is too large, this is negative."""


def wrong_lengths(frame: Packet, payload: Packet, size: int) -> list[WrongLength]:
    """Return the wrong lengths in the layers of ``frame`` before ``payload``, innermost first.

    ``size``: the number of bytes in ``payload``, not counting padding.
    """
    headers = _layers_before(payload, frame)
    if not any(map(_has_length, headers)):
        return []
    if not all(layer.raw_packet_cache for layer in headers):
        # Layers that were edited or made by hand may have lists of values, random values or no MAC address.
        draw = next(iter(frame), None)
        if draw is None:
            return []  # a field has an empty list of values, so there is no frame to send
        prevent_address_resolution(draw)
        headers = list(draw.iterpayloads())[: len(headers)]
    padding = len(payload.build_padding())

    wrong = []
    for layer in reversed(headers):
        header_size = len(layer.self_build())
        size += header_size
        if not _has_length(layer):
            continue
        field = length_field(type(layer))
        value = layer.getfieldval(field)
        if not isinstance(value, int):
            continue  # a RawVal
        needed = size - header_size if is_layer(type(layer), "IPv6") else size
        # Scapy puts all padding at the very end, so we can't tell which of the outer lengths include it.
        longest = needed if layer is headers[-1] else needed + padding
        if not needed <= value <= longest:
            wrong.append(WrongLength(layer, field, value, needed - value))
    return wrong


def _layers_before(payload: Packet, frame: Packet) -> list[Packet]:
    """Return the layers of ``frame`` up to ``payload``. There are none if the payload isn't among its layers."""
    layers = list(frame.iterpayloads())
    for index, layer in enumerate(layers):
        if layer is payload:
            return layers[:index]
    return []


def _has_length(layer: Packet) -> bool:
    """Return True if a layer has a length that Scapy won't compute. Jumbograms and offloaded packets use 0 for none."""
    field = length_field(type(layer))
    return bool(field) and layer.getfieldval(field) not in (None, 0)
