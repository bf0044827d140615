# SPDX-License-Identifier: GPL-2.0-or-later
"""Wraps datagrams in IP packets, fragmenting them if needed. Scapy would be too slow for millions of packets."""

import struct
from collections.abc import Iterator
from typing import NamedTuple

from scapy_chitchat.net.addresses import address_bytes

PROTOCOL_UDP = 17
"""The protocol number of UDP in the header of an IP packet."""
UDP_HEADER_SIZE = 8
"""Bytes before the data of a datagram: ports, length and checksum."""


class Endpoints(NamedTuple):
    """The sender and receiver of a datagram. Both addresses must use the same IP version."""

    source: str
    """The sender's IP address."""
    source_port: int
    """The sender's UDP port."""
    destination: str
    """The receiver's IP address."""
    destination_port: int
    """The receiver's UDP port."""


def checksum(data: bytes) -> int:
    """Return the Internet checksum (RFC 1071) of bytes. It is never 0, which in UDP stands for no checksum."""
    # The checksum adds up 16-bit words modulo 0xFFFF. Because 2**16 % 0xFFFF == 1, reading all the data as one big
    # number gives the same remainder, without a Python loop.
    padded = data + b"\0" if len(data) % 2 else data
    return 0xFFFF - (int.from_bytes(padded, "big") % 0xFFFF)


def pseudo_header(addresses: bytes, size: int) -> bytes:
    """Return the pseudo-header for a UDP checksum. ``addresses``: sender, receiver. ``size``: of the data alone."""
    # This is the IPv6 layout. IPv4 orders and pads the fields differently, but they add up to the same checksum.
    return addresses + struct.pack(">II", UDP_HEADER_SIZE + size, PROTOCOL_UDP)


def udp_header(addresses: bytes, ports: bytes, data: bytes) -> bytes:
    """Return the UDP header for data, with its checksum. ``addresses``, ``ports``: of sender and receiver."""
    header = ports + struct.pack(">H", UDP_HEADER_SIZE + len(data))
    return header + struct.pack(">H", checksum(pseudo_header(addresses, len(data)) + header + b"\0\0" + data))


def ip_packets(ends: Endpoints, data: bytes, ident: int, mtu: int = 65535 + 40) -> Iterator[bytes]:
    """Yield the IP packet of a datagram, or fragments of at most ``mtu`` bytes, all with the number ``ident``."""
    # The default mtu is the size of the largest IPv6 packet, so nothing is fragmented.
    addresses = address_bytes(ends.source) + address_bytes(ends.destination)
    if ":" not in ends.source and _IPV4_AND_UDP.size + len(data) <= mtu:
        return iter([_whole_ipv4(addresses, ends, data, ident)])
    segment = udp_header(addresses, struct.pack(">HH", ends.source_port, ends.destination_port), data) + data
    if ":" in ends.source:
        return _ipv6(addresses, segment, ident, mtu)
    return _ipv4_fragments(addresses, segment, ident, mtu)


_IPV4_AND_UDP = struct.Struct(
    ">HHH"  # IPv4: version and header length, total length, identification
    "xx"  # flags and fragment offset, which are 0
    "HH8s"  # TTL and protocol, checksum, both addresses
    "HHHH"  # UDP: source port, destination port, length, checksum
)
_IPV4_HEADER_SIZE = 20
_IPV6_HEADER_SIZE = 40
_FRAGMENT_HEADER_SIZE = 8  # only IPv6 has one
_VERSION_AND_HEADER_LENGTH = 0x4500
_HOP_LIMIT = 64
_TTL_AND_PROTOCOL = _HOP_LIMIT << 8 | PROTOCOL_UDP
_IPV4_MORE_FRAGMENTS = 0x2000
_IPV6_MORE_FRAGMENTS = 1
_PROTOCOL_FRAGMENT = 44
_IPV6_VERSION = 6 << 28


def _whole_ipv4(addresses: bytes, ends: Endpoints, data: bytes, ident: int) -> bytes:
    """Return an unfragmented IPv4 packet. Nearly all packets are, so both headers are packed in one step for speed."""
    _, source_port, _, destination_port = ends
    udp_size = UDP_HEADER_SIZE + len(data)
    ip_fields = _VERSION_AND_HEADER_LENGTH, _IPV4_HEADER_SIZE + udp_size, ident & 0xFFFF, _TTL_AND_PROTOCOL
    # As in checksum(), a long field can be added as one number instead of word by word.
    address_sum = int.from_bytes(addresses, "big")
    data_sum = int.from_bytes(data, "big") % 0xFFFF
    if len(data) % 2:
        data_sum <<= 8  # for the padding byte
    pseudo_header_sum = address_sum + PROTOCOL_UDP + udp_size
    ip_checksum = 0xFFFF - (sum(ip_fields) + address_sum) % 0xFFFF
    udp_checksum = 0xFFFF - (pseudo_header_sum + source_port + destination_port + udp_size + data_sum) % 0xFFFF
    headers = _IPV4_AND_UDP.pack(
        *ip_fields, ip_checksum, addresses, source_port, destination_port, udp_size, udp_checksum
    )
    return headers + data


def _ipv4_fragments(addresses: bytes, segment: bytes, ident: int, mtu: int) -> Iterator[bytes]:
    room = (mtu - _IPV4_HEADER_SIZE) // 8 * 8  # fragment offsets count in units of 8 bytes
    for start in range(0, len(segment), room):
        piece = segment[start : start + room]
        offset_and_flags = start // 8
        if start + room < len(segment):
            offset_and_flags |= _IPV4_MORE_FRAGMENTS
        size = _IPV4_HEADER_SIZE + len(piece)
        head = struct.pack(
            ">HHHHH", _VERSION_AND_HEADER_LENGTH, size, ident & 0xFFFF, offset_and_flags, _TTL_AND_PROTOCOL
        )
        yield head + struct.pack(">H", checksum(head + b"\0\0" + addresses)) + addresses + piece


def _ipv6(addresses: bytes, segment: bytes, ident: int, mtu: int) -> Iterator[bytes]:
    if _IPV6_HEADER_SIZE + len(segment) <= mtu:
        yield struct.pack(">IHBB", _IPV6_VERSION, len(segment), PROTOCOL_UDP, _HOP_LIMIT) + addresses + segment
        return
    room = (mtu - _IPV6_HEADER_SIZE - _FRAGMENT_HEADER_SIZE) // 8 * 8
    for start in range(0, len(segment), room):
        piece = segment[start : start + room]
        offset_and_flags = start  # the offset in units of 8 bytes, shifted left by 3 bits
        if start + room < len(segment):
            offset_and_flags |= _IPV6_MORE_FRAGMENTS
        head = struct.pack(">IHBB", _IPV6_VERSION, _FRAGMENT_HEADER_SIZE + len(piece), _PROTOCOL_FRAGMENT, _HOP_LIMIT)
        fragment_header = struct.pack(">BBHI", PROTOCOL_UDP, 0, offset_and_flags, ident & 0xFFFFFFFF)
        yield head + addresses + fragment_header + piece
