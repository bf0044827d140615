# SPDX-License-Identifier: GPL-2.0-or-later
"""Defines the formats of IP and UDP headers, for udp/finder.py and datagrams.py.

Each ``struct`` format is written with one piece per header field. An ``x`` skips a field that we don't need.
"""

import struct
from collections.abc import Callable
from typing import Any, NamedTuple

_ETHERTYPE_IPV4 = b"\x08\x00"
_ETHERTYPE_IPV6 = b"\x86\xdd"
IP_ETHERTYPES = frozenset({_ETHERTYPE_IPV4, _ETHERTYPE_IPV6})
"""The EtherTypes of both IP versions, as they appear in a frame."""

# --- IPv4 (RFC 791) ---

IPV4_HEADER_SIZE = 20
"""The size of an IPv4 header without options."""
MORE_FRAGMENTS = 0x2000
"""The flag in the flags and offset field that is set in every fragment but the last."""
FRAGMENT_OFFSET = 0x1FFF
"""The bits of that field that hold the offset."""
FRAGMENT_BITS = MORE_FRAGMENTS | FRAGMENT_OFFSET
"""The bits of that field that are all 0 unless the packet is a fragment."""

unpack_ipv4 = struct.Struct(
    ">B"  # version and header length
    "x"  # type of service
    "H"  # total length
    "H"  # identification
    "H"  # flags and offset
    "x"  # time to live
    "B"  # protocol
    "2x"  # checksum
    "4s4s"  # source and destination
).unpack_from

# --- IPv6 (RFC 8200) ---

IPV6_HEADER_SIZE = 40
"""The size of an IPv6 header, not counting extension headers."""
FRAGMENT_HEADER = 44
"""The protocol number of a fragment header."""
FRAGMENT_HEADER_SIZE = 8
"""The size of a fragment header."""
AUTHENTICATION = 51
"""The protocol number of IPsec's authentication header, which can also follow IPv4."""
EXTENSION_HEADERS = frozenset(
    {
        0,  # hop-by-hop options
        43,  # routing
        60,  # destination options
        135,  # mobility
        139,  # Host Identity Protocol
        140,  # Shim6
        AUTHENTICATION,
        FRAGMENT_HEADER,
    }
)
"""The headers that can come between IP and UDP. Each begins with the protocol number of the next."""

unpack_ipv6 = struct.Struct(
    ">4x"  # version, traffic class and flow label
    "H"  # payload length
    "B"  # next header
    "x"  # hop limit
    "16s16s"  # source and destination
).unpack_from
unpack_fragment_header = struct.Struct(
    ">2x"  # next header, and a reserved byte
    "H"  # offset and flag
    "I"  # identification
).unpack_from


def extension_header_size(protocol: int, length_field: int) -> int:
    """Return the size in bytes of any extension header but a fragment header. The length field is its second byte."""
    if protocol == AUTHENTICATION:
        return (length_field + 2) * 4  # units of 4 bytes, not counting the first two
    return (length_field + 1) * 8  # units of 8 bytes, not counting the first


def ipv4_fragment_field(ipv6_field: int) -> int:
    """Convert the offset and flag of a fragment header to the layout that they have in IPv4."""
    offset = ipv6_field >> 3  # the top 13 bits
    has_more = ipv6_field & 1
    return offset | MORE_FRAGMENTS if has_more else offset


# --- UDP (RFC 768) ---

unpack_udp = struct.Struct(">HHH").unpack_from
"""Returns the source port, the destination port and the length."""

# --- all the headers at once, for the fast path ---


class PlainLayout(NamedTuple):
    """Where the fast path finds the headers of a UDP datagram in IPv4 without options, VLANs or tunnels."""

    unpack: Callable[[bytes], tuple[Any, ...]]
    """Returns (EtherType, first IP byte, IP length, flags and offset, protocol, addresses and ports, UDP length)."""
    ethertype: bytes
    """The expected EtherType, which is empty if the link type has none."""
    ip_at: int
    data_at: int


PLAIN_FIRST_BYTE = 0x45
"""IP version 4, with a 20-byte header."""


def _plain_layout(type_at: int, ethertype: bytes, ip_at: int) -> PlainLayout:
    """Return the layout of frames that have their EtherType and their IPv4 header at these offsets."""
    headers = struct.Struct(
        f">{type_at}x"  # the link-layer header, up to its EtherType
        f"{len(ethertype)}s"
        f"{ip_at - type_at - len(ethertype)}x"  # the rest of the link-layer header
        "B"  # IP version and header length
        "x"  # type of service
        "H"  # IP length
        "2x"  # identification
        "H"  # flags and offset
        "x"  # time to live
        "B"  # protocol
        "2x"  # IP checksum
        "12s"  # both addresses, followed by both ports
        "H"  # UDP length
        "2x"  # UDP checksum
    )
    return PlainLayout(headers.unpack_from, ethertype, ip_at, data_at=headers.size)


PLAIN_LAYOUTS = {
    1: _plain_layout(12, _ETHERTYPE_IPV4, 14),  # Ethernet
    113: _plain_layout(14, _ETHERTYPE_IPV4, 16),  # Linux cooked
    276: _plain_layout(0, _ETHERTYPE_IPV4, 20),  # Linux cooked v2, which tcpdump -i any writes
    101: _plain_layout(0, b"", 0),  # raw IP
    228: _plain_layout(0, b"", 0),  # raw IPv4
}
"""The link types that have a fast path."""
