# SPDX-License-Identifier: GPL-2.0-or-later
"""Copies header fields from captured packets into the ones that ``replay --keep-headers`` builds.

We don't simply send the captured frames, because a message may have been rewritten, its checksum may have been left for
the network card to fill in, and it may be too large for this interface.
"""

from collections.abc import Iterator

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.headers.ethertypes import VLAN_ETHERTYPES, u16
from scapy_chitchat.capture.headers.ip_udp import FRAGMENT_BITS, IPV4_HEADER_SIZE, IPV6_HEADER_SIZE
from scapy_chitchat.capture.headers.link_types import ip_offset
from scapy_chitchat.net.packets import Endpoints, checksum, ip_packets

BROADCAST = b"\xff" * 6
_ETHER_TYPE_IPV4 = 0x0800
_ETHER_TYPE_IPV6 = 0x86DD
_MACS_SIZE = 12
_TAG_SIZE = 4
_MIN_MTU = 68  # RFC 791
_DONT_FRAGMENT = 0x40


def with_ip_header(datagram: Datagram) -> Datagram:
    """Shrink a datagram's frames to the little that ``packets_like`` needs, so that they don't bloat the cache.

    That is one frame, with the start of the IP header as its data, and the fragment size (or 0) as its length. A
    tunneled datagram keeps no frame, because the outer header describes a different packet.
    """
    frame = datagram.frames[0]
    at = None if datagram.tunnel else ip_offset(frame.linktype, frame.data)
    if at is None:
        return datagram._replace(frames=())
    header = frame.data[at : at + IPV4_HEADER_SIZE]
    size = u16(header, 2) if _is_ipv4(header) else IPV6_HEADER_SIZE + u16(header, 4)
    fragment_size = max(size, _MIN_MTU) if len(datagram.frames) > 1 else 0
    return datagram._replace(frames=(frame._replace(data=header, length=fragment_size),))


def kept_macs_and_tags(datagram: Datagram, link: bytes) -> bytes:
    """Return the MAC addresses and VLAN tags of a captured Ethernet header, or no bytes if the recipient is unknown."""
    if datagram.tunnel or not any(link[:6]):  # a loopback capture only has zeros
        return b""
    end = _MACS_SIZE
    while u16(link, end) in VLAN_ETHERTYPES:
        end += _TAG_SIZE
    return link[:end]


def ether_type_of(ends: Endpoints) -> int:
    """Return the EtherType of a packet between these addresses."""
    return _ETHER_TYPE_IPV6 if ":" in ends.source else _ETHER_TYPE_IPV4


def _tag_overhead(header: bytes) -> int:
    """Return how much of the MTU a header's VLAN tags use up. Linux only allows extra room for an outer 802.1Q tag."""
    tags = header[_MACS_SIZE:-2]
    return len(tags) - _TAG_SIZE if tags.startswith(b"\x81\x00") else len(tags)


def packets_like(
    datagram: Datagram, ends: Endpoints, data: bytes, ident: int, mtu: int, link_header: bytes
) -> Iterator[bytes]:
    """Do what ``ip_packets`` does, but with the fields and fragment size of a datagram from ``with_ip_header``."""
    mtu -= _tag_overhead(link_header)
    if not datagram.frames:
        return ip_packets(ends, data, ident, mtu)
    (captured,) = datagram.frames
    packets = ip_packets(ends, data, ident, min(mtu, captured.length or mtu))
    return (_copy_fields(captured.data, packet) for packet in packets)


def _copy_fields(captured: bytes, packet: bytes) -> bytes:
    """Return ``packet`` with the fields of a ``captured`` IP header. Rewriting may have changed the IP version."""
    if _is_ipv4(captured):
        traffic_class, ttl, flow_label = captured[1], captured[8], 0
    else:
        first_word = int.from_bytes(captured[:4], "big")
        traffic_class, ttl, flow_label = first_word >> 20 & 0xFF, captured[7], first_word & 0xFFFFF
    if not _is_ipv4(packet):
        first_word = 6 << 28 | traffic_class << 20 | flow_label
        return first_word.to_bytes(4, "big") + packet[4:7] + bytes([ttl]) + packet[8:]

    header = bytearray(packet[:IPV4_HEADER_SIZE])
    header[1], header[8] = traffic_class, ttl
    # Fragments keep their fresh ID, or a receiver could mix up those from different passes.
    is_fragment = u16(packet, 6) & FRAGMENT_BITS
    if _is_ipv4(captured) and not is_fragment:
        header[4:6] = captured[4:6]  # the ID
        header[6] = captured[6] & _DONT_FRAGMENT
    header[10:12] = checksum(bytes(header[:10] + header[12:])).to_bytes(2, "big")
    return bytes(header) + packet[IPV4_HEADER_SIZE:]


def _is_ipv4(header: bytes) -> bool:
    return header[0] >> 4 == 4
