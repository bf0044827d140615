# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the UDP packet in a frame, looking through link layers, VLANs, tunnels and IP fragmentation.

``UdpFinder.find`` goes from one IP packet to the next one inside it, until it reaches UDP that isn't a tunnel. For a
message in VXLAN, that takes two rounds::

    Ethernet | IP | UDP | VXLAN | Ethernet | IP | UDP | message
               first round                   second round

Nothing here checks whether enough bytes are left. Reading past the end raises IndexError or struct.error, and
datagrams.py counts the frame as too short. It also counts TooDeep, which is raised at any of the limits on nesting. The
header formats are in headers/, where an *opener* is a function that reads one kind of header and says what follows it.
"""

import struct
from typing import NamedTuple, Protocol

from msgspec import Struct, structs

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.headers.ethertypes import MAX_STEPS, Guess, NextHeader, TooDeep, ip, limited_steps, unknown
from scapy_chitchat.capture.headers.ip_udp import (
    AUTHENTICATION,
    EXTENSION_HEADERS,
    FRAGMENT_BITS,
    FRAGMENT_HEADER,
    FRAGMENT_HEADER_SIZE,
    FRAGMENT_OFFSET,
    IP_ETHERTYPES,
    IPV6_HEADER_SIZE,
    MORE_FRAGMENTS,
    extension_header_size,
    ipv4_fragment_field,
    unpack_fragment_header,
    unpack_ipv4,
    unpack_ipv6,
    unpack_udp,
)
from scapy_chitchat.capture.headers.link_types import LINKS, USUAL_HEADERS
from scapy_chitchat.capture.headers.lookahead import Lookahead
from scapy_chitchat.capture.headers.tunnels import OVER_IPV4, OVER_IPV6, PORTS, VXLAN_START, vxlan_on_any_port
from scapy_chitchat.capture.udp.reassembly import Payload, Piece
from scapy_chitchat.net.addresses import address_text
from scapy_chitchat.net.packets import PROTOCOL_UDP, UDP_HEADER_SIZE
from scapy_chitchat.wire.encoding.headers import MAGIC_BYTES

MAX_TUNNELS = 8
"""The deepest nesting of tunnels that we follow. It limits the work that a crafted frame can cause."""


class Encapsulation(NamedTuple):
    """The tunnels and virtual networks that a packet was captured in, outermost first."""

    tunnel: tuple[str, ...] = ()
    network: str = ""


_NO_ENCAPSULATION = Encapsulation()


class IpPacket(Struct, gc=False):
    """An IPv4 or IPv6 packet, or a fragment of one."""

    source: bytes
    destination: bytes
    ident: int
    """The identification, or 0 if the packet has none."""
    protocol: int
    """The type of the header at ``start``."""
    payload: bytes
    """The captured bytes after the IP header."""
    length: int
    """The size of the payload on the wire."""
    encapsulation: Encapsulation
    frames: tuple[Frame, ...]
    """The frames that carried the packet. Empty unless frames are kept."""
    fragment_field: int = 0
    """The flags and fragment offset, in the format of IPv4."""
    start: int = 0
    """The offset in ``payload`` of the next header to read. It moves forward as we skip extension headers."""

    @property
    def is_fragment(self) -> bool:
        """Whether the headers that we have read so far say that this is only part of a packet."""
        return bool(self.fragment_field & FRAGMENT_BITS)

    @property
    def is_cut(self) -> bool:
        """Whether the capture truncated the payload."""
        return len(self.payload) < self.length


class UdpPacket(Struct, gc=False):
    """A UDP header and its data, with the IP packet that carried them."""

    ip: IpPacket
    source_port: int
    destination_port: int
    length: int
    """The length field, which includes the UDP header. It is 0 in a jumbogram."""
    segment: bytes
    """The captured bytes from the UDP header to the end of the IP packet."""
    data: bytes


PacketId = tuple[bytes, bytes, int, int, Encapsulation]
"""What the fragments of one packet have in common: source, destination, identification, protocol and encapsulation."""


class FragmentHandler(Protocol):
    """Takes IP fragments. Usually, this is a ``Reassembler``."""

    def add(self, packet_id: PacketId, piece: Piece, confirmed_time: float) -> Payload | None:
        """Return the payload in which to continue looking for UDP, or None to stop at this fragment."""


class UdpFinder:
    """Finds the innermost UDP packet in each frame. It passes any fragments to ``reassembler``."""

    def __init__(self, counters: Counters, reassembler: FragmentHandler) -> None:
        self._counters = counters
        self._reassembler = reassembler
        self.saw_fragment = False
        """Whether the last frame given to ``find`` had an IP fragment."""

    def find(self, frame: Frame, previous_frame: Frame, kept_frames: tuple[Frame, ...]) -> UdpPacket | None:
        """Return the UDP packet that a frame contains or completes, or None. An unknown link type raises KeyError.

        ``kept_frames``: ``(frame,)`` if the result should list its frames, or else empty.
        """
        self._lookahead = Lookahead()
        self.saw_fragment = False
        packet = self._outermost_packet(frame, kept_frames)
        while packet is not None:
            whole = self._reassemble_and_skip_extensions(packet, frame, previous_frame)
            if whole is None:
                return None
            if whole.protocol != PROTOCOL_UDP:
                packet = self._packet_in_ip_tunnel(whole)
                continue
            udp = _read_udp(whole)
            inside = self._open_udp_tunnel(udp)
            if inside is None:
                return udp
            is_cut = whole.is_cut or len(udp.segment) < udp.length
            packet = self._skip_headers(inside, udp.data, whole.frames, outer=whole, is_cut=is_cut)
        return None

    # Link layers and tunnels

    def _outermost_packet(self, frame: Frame, kept_frames: tuple[Frame, ...]) -> IpPacket | None:
        """Return the first IP packet in a frame, or None."""
        data = frame.data
        opener = LINKS[frame.linktype]
        if opener is ip:
            return _read_ip(data, 0, _NO_ENCAPSULATION, kept_frames)
        type_at, header_size = USUAL_HEADERS.get(frame.linktype, (0, 0))
        if header_size and data[type_at : type_at + 2] in IP_ETHERTYPES:  # a shortcut: IP follows directly
            return _read_ip(data, header_size, _NO_ENCAPSULATION, kept_frames)
        first = opener(data, 0)
        return self._skip_headers(first, data, kept_frames, outer=None, is_cut=frame.length > len(data))

    def _packet_in_ip_tunnel(self, outer: IpPacket) -> IpPacket | None:
        """Return the packet inside a tunnel that runs directly over IP, such as GRE, or None."""
        openers = OVER_IPV4 if len(outer.source) == 4 else OVER_IPV6
        opener = openers.get(outer.protocol)
        if opener is None:
            return None
        inside = opener(outer.payload, outer.start)
        return self._skip_headers(inside, outer.payload, outer.frames, outer=outer, is_cut=outer.is_cut)

    def _open_udp_tunnel(self, udp: UdpPacket) -> NextHeader | None:
        """Return what follows the header of the tunnel in a UDP packet, such as VXLAN, or None if it isn't a tunnel."""
        if udp.data[:2] == MAGIC_BYTES:  # test this first, because gossip may use a tunnel's port
            return None
        opener = PORTS.get(udp.destination_port) or PORTS.get(udp.source_port)
        if opener is None and udp.data[:4] == VXLAN_START:
            opener = vxlan_on_any_port
        if opener is None:
            return None
        try:
            inside = opener(udp.data, 0)
        except IndexError, struct.error:
            return None
        return self._lookahead.settle(inside, udp.data) if isinstance(inside, Guess) else inside

    def _skip_headers(
        self,
        next_header: NextHeader | Guess | None,
        data: bytes,
        frames: tuple[Frame, ...],
        *,
        outer: IpPacket | None,
        is_cut: bool,
    ) -> IpPacket | None:
        """Read one header after another until an IP packet follows, and return that packet, or None.

        ``next_header``: what the opener of the first header returned. ``data``: the frame, or a tunnel's payload.
        ``outer``: the IP packet that carries that tunnel. ``is_cut``: whether ``data`` is truncated.
        """
        counters = self._counters
        if outer is None:
            tunnels, network = _NO_ENCAPSULATION
            outer_ends = ""
        else:
            tunnels, network = outer.encapsulation
            outer_ends = f" {address_text(outer.source)} > {address_text(outer.destination)}"

        for _step in range(MAX_STEPS):
            if type(next_header) is Guess:
                next_header = self._lookahead.settle(next_header, data)
            if next_header is None:
                return None
            opener, at, tunnel, inner_network = next_header
            if tunnel:
                counters.tunnels += 1
                if at == len(data) and not is_cut:  # an acknowledgement or a keepalive has no payload
                    return None
                tunnels = (*tunnels, tunnel + outer_ends)
                outer_ends = ""  # the addresses only belong to the first tunnel in the outer packet
            if opener is unknown:
                counters.unknown_inside[tunnel] = counters.unknown_inside.get(tunnel, 0) + 1
                return None
            if inner_network:
                network = f"{network}, {inner_network}" if network else inner_network
            if len(tunnels) > MAX_TUNNELS:
                break
            if opener is ip:
                return _read_ip(data, at, Encapsulation(tunnels, network), frames)
            next_header = opener(data, at)
        raise TooDeep

    # Fragments and extension headers

    def _reassemble_and_skip_extensions(self, packet: IpPacket, frame: Frame, previous_frame: Frame) -> IpPacket | None:
        """Return the whole packet, with ``start`` past its extension headers. Return None if it isn't complete yet."""
        if not packet.is_fragment:  # IPv4 says so in its main header, but IPv6 uses an extension header
            packet = _skip_extensions(packet)
            if packet.protocol != FRAGMENT_HEADER:
                return packet
            packet = _read_fragment_header(packet)
        if packet.is_fragment:  # even with a fragment header, a packet can be in one piece
            whole = self._add_fragment(packet, frame, previous_frame)
            if whole is None:
                return None
            packet = whole

        packet = _skip_extensions(packet)  # more of them can follow the fragment header
        if packet.protocol == FRAGMENT_HEADER:  # invalid, because a packet can only be fragmented once
            if packet.start >= len(packet.payload):  # count it like any other missing header
                raise IndexError("the packet ends before its fragment header")
            return None
        return packet

    def _add_fragment(self, fragment: IpPacket, frame: Frame, previous_frame: Frame) -> IpPacket | None:
        """Pass a fragment to the reassembler, and return the packet that it completes, or None."""
        self.saw_fragment = True
        now = frame.time / 10**frame.decimals
        # A single timestamp that jumps ahead may be wrong, so only trust a time that the previous frame reached too.
        previous_time = previous_frame.time / 10**previous_frame.decimals if previous_frame.number else now
        confirmed_time = min(now, previous_time)

        offset = (fragment.fragment_field & FRAGMENT_OFFSET) * 8  # the field counts units of 8 bytes
        more = (fragment.fragment_field & MORE_FRAGMENTS) != 0
        length = max(fragment.length - fragment.start, 0)  # a corrupt header can make it negative
        piece = Piece(offset, more, length, fragment.payload[fragment.start :], fragment.frames, now)
        key = (fragment.source, fragment.destination, fragment.ident, fragment.protocol, fragment.encapsulation)
        whole = self._reassembler.add(key, piece, confirmed_time)
        if whole is None:
            return None
        return structs.replace(
            fragment, payload=whole.data, length=whole.length, frames=whole.frames, fragment_field=0, start=0
        )


def _read_ip(data: bytes, at: int, encapsulation: Encapsulation, frames: tuple[Frame, ...]) -> IpPacket | None:
    """Return the IP packet at offset ``at`` of ``data``. Return None if it isn't IP, or can't contain UDP."""
    version = data[at] >> 4
    # In both versions, the length is 0 if it was left for the network card to fill in.
    if version == 4:
        first_byte, total_length, ident, fragment_field, protocol, source, destination = unpack_ipv4(data, at)
        if protocol != PROTOCOL_UDP and protocol not in OVER_IPV4 and protocol != AUTHENTICATION:
            return None
        header_size = (first_byte & 0x0F) * 4
        start = at + header_size
        length = total_length - header_size if total_length else len(data) - start
        if protocol == PROTOCOL_UDP and not fragment_field & FRAGMENT_BITS:
            # Npcap can see a whole datagram before the network card splits it, with the IP length of the first part.
            _, _, udp_length = unpack_udp(data, start)
            if length < udp_length <= len(data) - start:
                length = udp_length
    elif version == 6:
        length, protocol, source, destination = unpack_ipv6(data, at)
        start = at + IPV6_HEADER_SIZE
        if not length:
            length = len(data) - start
        ident = fragment_field = 0  # IPv6 has these in an extension header
    else:
        return None
    payload = data[start : start + length]
    return IpPacket(source, destination, ident, protocol, payload, length, encapsulation, frames, fragment_field)


def _skip_extensions(packet: IpPacket) -> IpPacket:
    """Return the packet with ``start`` moved past any extension headers, but not past a fragment header."""
    if packet.protocol == PROTOCOL_UDP:  # a shortcut for nearly every packet
        return packet
    for _ in limited_steps():
        if packet.protocol not in EXTENSION_HEADERS or packet.protocol == FRAGMENT_HEADER:
            break
        next_protocol = packet.payload[packet.start]
        size = extension_header_size(packet.protocol, length_field=packet.payload[packet.start + 1])
        packet = structs.replace(packet, protocol=next_protocol, start=packet.start + size)
    return packet


def _read_fragment_header(packet: IpPacket) -> IpPacket:
    """Return the packet with the values from its IPv6 fragment header, and with ``start`` moved past that."""
    next_protocol = packet.payload[packet.start]
    ipv6_field, ident = unpack_fragment_header(packet.payload, packet.start)
    return structs.replace(
        packet,
        ident=ident,
        protocol=next_protocol,
        fragment_field=ipv4_fragment_field(ipv6_field),
        start=packet.start + FRAGMENT_HEADER_SIZE,
    )


def _read_udp(packet: IpPacket) -> UdpPacket:
    segment = packet.payload[packet.start :]
    source_port, destination_port, length = unpack_udp(segment)
    end = length if length >= UDP_HEADER_SIZE else None  # a jumbogram has length 0
    return UdpPacket(packet, source_port, destination_port, length, segment, segment[UDP_HEADER_SIZE:end])
