# SPDX-License-Identifier: GPL-2.0-or-later
"""Extracts UDP datagrams from frames, looking through link layers, VLANs, tunnels and IP fragmentation.

``DatagramReader.read`` runs once per frame, so it has a fast path for the common case: a single, complete chitchat
message in plain IPv4, whose headers are all read with one ``struct`` call. Every other frame takes the general path,
which would give the same datagram for the common case too::

    _skip_headers   skips link layers, VLAN tags and tunnel headers (see headers/ethertypes.py)
    _ip             reads the IP header (see headers/ip_udp.py for the formats)
    _fragment       waits until the packet is complete (see reassembly.py)
    _read_payload   skips extension headers; for a tunnel such as GRE, goes back to _skip_headers
    _udp            reads the UDP header; for a tunnel such as VXLAN, goes back to _skip_headers
    _datagram       drops duplicates and builds the Datagram

So a message in VXLAN goes through _ip, _udp, _skip_headers, _ip, _udp and _datagram. None of these methods checks
whether enough bytes are left. They raise IndexError or struct.error, and ``read`` counts the frame as truncated.

Checksums aren't verified, because packets captured on the sending machine often don't have them yet.
"""

from __future__ import annotations

import marshal
import struct
from collections.abc import Iterable, Iterator
from itertools import repeat
from typing import NamedTuple, TypeAlias

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.duplicates import Duplicates, FrameSighting, RawEnds
from scapy_chitchat.capture.files.frame import RAW_IP, Frame
from scapy_chitchat.capture.gro import joined_size
from scapy_chitchat.capture.headers.ethertypes import MAX_STEPS, Opener, ip, unknown
from scapy_chitchat.capture.headers.ip_udp import (
    AUTHENTICATION,
    EXTENSION_HEADERS,
    FRAGMENT_BITS,
    FRAGMENT_HEADER,
    FRAGMENT_HEADER_SIZE,
    FRAGMENT_OFFSET,
    IP_ETHERTYPES,
    IPV4_HEADER_SIZE,
    IPV6_FRAGMENT_BITS,
    IPV6_HEADER_SIZE,
    MORE_FRAGMENTS,
    PLAIN_LAYOUTS,
    extension_header_size,
    ipv4_fragment_field,
    unpack_fragment_header,
    unpack_ipv4,
    unpack_ipv6,
    unpack_udp,
)
from scapy_chitchat.capture.headers.link_types import LINKS, USUAL_HEADERS
from scapy_chitchat.capture.headers.tunnels import OVER_IPV4, OVER_IPV6, PORTS, VXLAN_START, vxlan_on_any_port
from scapy_chitchat.capture.reassembly import LossHandler, Piece, Reassembler
from scapy_chitchat.net.addresses import address_bytes, address_text
from scapy_chitchat.net.packets import PROTOCOL_UDP, UDP_HEADER_SIZE
from scapy_chitchat.wire.protocol import MAGIC

NO_FRAME = Frame(0, 0, 0, 0, b"", 0)
"""A placeholder for the previous frame until one has been read."""
MAX_TUNNELS = 8
"""The deepest nesting of tunnels that we follow. It limits the recursion that a crafted frame can cause."""


# If you add a field, also add it in DatagramReader.read and DatagramReader._datagram. They build the tuple directly,
# so a default value would not be filled in.
class Datagram(NamedTuple):
    """A UDP datagram, reassembled if it was fragmented."""

    frame: int
    """The number of the frame that completed the datagram."""
    time: int
    """The capture time since 1970, in units of 10 to the power of ``-decimals`` seconds."""
    decimals: int
    source: str
    source_port: int
    destination: str
    destination_port: int
    data: bytes
    cut: int
    """The number of bytes truncated from the end of the data: 0 if none were, or True if the number is unknown."""
    tunnel: tuple[str, ...] = ()
    """The tunnels around the datagram, outermost first, such as "vxlan 5001 10.0.0.1 > 10.0.0.2"."""
    frames: tuple[Frame, ...] = ()
    """The frames that carried the datagram, ordered by fragment offset. Empty unless the reader keeps frames."""
    capture: int = 0
    """The index of the capture that the datagram came from, when several are read together."""
    interface: int = 0
    """The index of the interface in the capture. Always 0 if the file format doesn't record interfaces."""
    network: str = ""
    """The VLANs and virtual networks that the datagram was on, such as "vlan 7". Each has its own address space."""

    @property
    def nanoseconds(self) -> int:
        """The capture time in nanoseconds since 1970."""
        return int(self.time * 10**9 // 10**self.decimals)


class DatagramFrame(Frame):
    """An empty frame that carries a ready-made datagram, for programs that already have one in memory."""

    datagram: Datagram
    is_message: bool
    """Whether the program passed it as a chitchat message. If so, it counts as one even without a valid header."""

    @classmethod
    def of(cls, datagram: Datagram, *, is_message: bool) -> DatagramFrame:
        """Return the frame for a datagram."""
        frame = cls(datagram.frame, datagram.time, datagram.decimals, RAW_IP, b"", 0, datagram.interface)
        frame.datagram = datagram
        frame.is_message = is_message
        return frame


class _Encapsulation(NamedTuple):
    """The tunnels and virtual networks that a packet was captured in, outermost first."""

    tunnel: tuple[str, ...] = ()
    network: str = ""


_NO_ENCAPSULATION = _Encapsulation()

_PacketId: TypeAlias = "tuple[bytes, bytes, int, int, _Encapsulation]"
"""Identifies an IP packet across its fragments: (source, destination, identification or 0, protocol, encapsulation).

It is a plain tuple because one is created for each frame on the general path, and a NamedTuple is slower to create.
"""


class _EndpointCache(dict[bytes, tuple[str, int, str, int]]):
    """Maps the 12 bytes with an IPv4 datagram's addresses and ports to (source, port, destination, port).

    It fills itself through ``__missing__``, so that a cache hit doesn't cost a Python call.
    """

    max_size = 65536

    def __missing__(self, raw: bytes) -> tuple[str, int, str, int]:
        if len(self) >= self.max_size:
            self.clear()
        source_port, destination_port = struct.unpack_from(">HH", raw, 8)
        found = self[raw] = address_text(raw[:4]), source_port, address_text(raw[4:8]), destination_port
        return found


_ENDPOINTS = _EndpointCache()
_MAGIC = MAGIC.to_bytes(2, "little")
_MAGIC_FIRST_BYTE = _MAGIC[0]
_MAGIC_SECOND_BYTE = _MAGIC[1:]
"""This byte is rare in messages, and one byte is faster to search for than two."""
_new = tuple.__new__
"""Creates a NamedTuple in half the time that calling its class takes. Every field must be given, in order."""


class DatagramReader:
    """Extracts the UDP datagrams from frames, and reassembles IP fragments.

    ``drop_duplicates``: skip datagrams that were captured several times. ``keep_frames``: store the frames of each
    datagram in ``Datagram.frames``.
    """

    def __init__(
        self, counters: Counters | None = None, *, drop_duplicates: bool = False, keep_frames: bool = False
    ) -> None:
        self.counters = counters or Counters()
        self._reassembler = Reassembler(self.counters)
        self._duplicates = Duplicates() if drop_duplicates else None
        self._previous_frame = NO_FRAME
        # Finding duplicates takes the IP identification, which the fast path doesn't read.
        self._plain_layouts = {} if drop_duplicates else PLAIN_LAYOUTS
        self._keep_frames = keep_frames
        self._packet_frames: tuple[Frame, ...] = ()
        """The frames that carried the current packet. Empty unless frames are kept."""
        self._joined: list[Datagram] = []

    def read(self, frame: Frame) -> Datagram | None:
        """Return the datagram that a frame contains or completes, or None.

        After None, call ``take_joined``, because Linux may have coalesced several datagrams into the frame (GRO).
        Returning a list here instead would slow down every ordinary frame.
        """
        number, time, decimals, linktype, data, wire_length, interface, capture = frame
        size = len(data)
        counters = self.counters
        counters.frames += 1
        counters.bytes += size
        if self._keep_frames:
            self._packet_frames = (frame,)

        # The fast path. It is written out here because each function call would add noticeably to its cost.
        layout = self._plain_layouts.get(linktype)
        if layout is not None and size > layout.data_at:
            unpack, expected_signature, ip_at, data_at = layout
            signature, ip_length, fragment_field, protocol, raw_ends, udp_length = unpack(data)
            is_plain_udp = signature == expected_signature and protocol == PROTOCOL_UDP
            is_complete = size >= ip_at + ip_length and not fragment_field & FRAGMENT_BITS
            if is_plain_udp and is_complete and ip_length == udp_length + IPV4_HEADER_SIZE:
                payload = data[data_at : ip_at + ip_length]
                # The magic number must be at the start and nowhere else, since a second one could mean GRO. In other
                # words, its last occurrence must be at offset 0. The one-byte search is only a faster way to see that.
                has_single_magic = payload.rfind(_MAGIC_SECOND_BYTE) == 1  # this doesn't check the first byte
                if not has_single_magic:
                    has_single_magic = payload.rfind(_MAGIC) == 0
                if has_single_magic and payload[0] == _MAGIC_FIRST_BYTE:
                    counters.datagrams += 1
                    self._previous_frame = frame
                    # Using ``*ends`` below instead of these four names makes reading a message 5 % slower.
                    source, source_port, destination, destination_port = _ENDPOINTS[raw_ends]
                    fields = (
                        number,
                        time,
                        decimals,
                        source,
                        source_port,
                        destination,
                        destination_port,
                        payload,
                        False,  # cut
                        (),  # tunnel
                        self._packet_frames,
                        capture,
                        interface,
                        "",  # network
                    )
                    return _new(Datagram, fields)

        if type(frame) is DatagramFrame:
            return self._given_datagram(frame)

        # The general path. An opener is the function that reads one kind of header, and says what follows it.
        is_cut = wire_length > size
        if is_cut:
            counters.cut_frames += 1
        try:
            opener = LINKS[linktype]
            if opener is ip:
                return self._ip(frame, data, 0, _NO_ENCAPSULATION)
            type_at, header_size = USUAL_HEADERS.get(linktype, (0, 0))
            if header_size and data[type_at : type_at + 2] in IP_ETHERTYPES:  # a shortcut: IP follows directly
                return self._ip(frame, data, header_size, _NO_ENCAPSULATION)
            return self._skip_headers(frame, opener, data, is_cut=is_cut)
        except (struct.error, IndexError):
            counters.short += 1
        except KeyError as error:  # from LINKS, either above or for the frame inside a wrapper such as PPI
            counters.unreadable += 1
            counters.unreadable_links.add(error.args[0])
        finally:
            self._previous_frame = frame
        return None

    def take_joined(self) -> list[Datagram]:
        """Return the datagrams that Linux coalesced into the last frame, if any, and forget them."""
        joined, self._joined = self._joined, []
        return joined

    def give_up_before(self, time: float) -> None:
        """Stop waiting for fragments of packets that began before ``time`` (seconds since 1970), and count them."""
        self._reassembler.give_up_before(time)

    def has_lone_first_fragment(self, before: float) -> bool:
        """Return True if we have only the first fragment of a message from before this time (seconds since 1970)."""
        return any(data[UDP_HEADER_SIZE:].startswith(_MAGIC) for data in self._reassembler.lone_first_fragments(before))

    def report_losses(self, handler: LossHandler) -> None:
        """Tell ``handler`` about each IP packet that can't be reassembled."""
        self._reassembler.on_loss = handler

    def finish(self) -> None:
        """Count the packets that are still missing fragments. Call this at the end of the capture."""
        self._reassembler.finish()

    def _given_datagram(self, frame: DatagramFrame) -> Datagram | None:
        """Count and return a datagram that a program passed in, unless it is a duplicate."""
        given = frame.datagram
        ends = address_bytes(given.source), given.source_port, address_bytes(given.destination), given.destination_port
        if given.cut:
            self.counters.cut_frames += 1
        return self._datagram(frame, ends, given.data, given.cut, 0, _Encapsulation(given.tunnel, given.network))

    def _skip_headers(
        self, frame: Frame, opener: Opener, data: bytes, at: int = 0, outer: _PacketId | None = None, *, is_cut: bool
    ) -> Datagram | None:
        """Read one header after another up to an IP packet, and return the datagram in it, or None.

        ``opener``: reads the first header, at offset ``at`` of ``data``. ``data``: the frame, or a tunnel's payload.
        ``outer``: the IP packet that carries that tunnel. ``is_cut``: whether ``data`` is truncated.
        """
        if outer:
            outer_source, outer_destination, _, _, (tunnels, network) = outer
            outer_ends = f" {address_text(outer_source)} > {address_text(outer_destination)}"
        else:
            tunnels, network = _NO_ENCAPSULATION
            outer_ends = ""

        for _step in range(MAX_STEPS):
            next_header = opener(data, at)
            if next_header is None:
                return None
            opener, at, tunnel, inner_network = next_header
            if tunnel:
                self.counters.tunnels += 1
                if at == len(data) and not is_cut:  # an acknowledgement or a keepalive has no payload
                    return None
            if opener is unknown:
                self.counters.unknown_inside[tunnel] = self.counters.unknown_inside.get(tunnel, 0) + 1
                return None
            if tunnel:
                tunnels = (*tunnels, tunnel + outer_ends)
                outer_ends = ""  # the addresses only belong to the first tunnel in the outer packet
            if inner_network:
                network = f"{network}, {inner_network}" if network else inner_network
            if len(tunnels) > MAX_TUNNELS:
                break
            if opener is ip:
                return self._ip(frame, data, at, _Encapsulation(tunnels, network))
        self.counters.too_deep += 1
        return None

    def _ip(self, frame: Frame, data: bytes, at: int, encapsulation: _Encapsulation) -> Datagram | None:
        """Return the datagram that the IP packet at offset ``at`` of ``data`` contains or completes, or None."""
        version = data[at] >> 4
        # In both versions, the length is 0 if it was left for the network card to fill in.
        if version == 4:
            first_byte, total_length, ident, fragment_field, protocol, source, destination = unpack_ipv4(data, at)
            if protocol != PROTOCOL_UDP and protocol not in OVER_IPV4 and protocol != AUTHENTICATION:
                return None
            header_size = (first_byte & 0x0F) * 4
            start = at + header_size
            length = total_length - header_size if total_length else len(data) - start
        elif version == 6:
            length, protocol, source, destination = unpack_ipv6(data, at)
            start = at + IPV6_HEADER_SIZE
            if not length:
                length = len(data) - start
            ident = fragment_field = 0  # IPv6 has these in an extension header
        else:
            return None

        packet_id = (source, destination, ident, protocol, encapsulation)
        if fragment_field & FRAGMENT_BITS:
            return self._fragment(frame, packet_id, fragment_field, length, data[start : start + length])
        if protocol != PROTOCOL_UDP:
            return self._read_payload(frame, packet_id, data[start : start + length], length)
        if version == 4:
            # Npcap can see a whole datagram before the network card splits it, with the IP length of the first part.
            _, _, udp_length = unpack_udp(data, start)
            if length < udp_length <= len(data) - start:
                length = udp_length
        payload = data[start : start + length]
        return self._udp(frame, packet_id, payload, is_cut=len(payload) < length)

    def _read_payload(
        self, frame: Frame, packet_id: _PacketId, payload: bytes, length: int, *, had_fragment_header: bool = False
    ) -> Datagram | None:
        """Skip any extension headers in an IP payload, and return the datagram that it contains or completes.

        ``length``: the size of the payload on the wire. ``had_fragment_header``: whether we have already read one.
        """
        source, destination, ident, protocol, encapsulation = packet_id
        is_cut = len(payload) < length
        at = 0
        while protocol in EXTENSION_HEADERS:
            next_protocol = payload[at]
            if protocol == FRAGMENT_HEADER:
                if had_fragment_header:  # a packet can only have one
                    return None
                had_fragment_header = True
                ipv6_field, ident = unpack_fragment_header(payload, at)
                at += FRAGMENT_HEADER_SIZE
                packet_id = (source, destination, ident, next_protocol, encapsulation)
                if ipv6_field & IPV6_FRAGMENT_BITS:  # otherwise the packet is in one piece after all
                    return self._fragment(frame, packet_id, ipv4_fragment_field(ipv6_field), length - at, payload[at:])
            else:
                at += extension_header_size(protocol, length_field=payload[at + 1])
            protocol = next_protocol

        if protocol == PROTOCOL_UDP:
            return self._udp(frame, packet_id, payload[at:], is_cut=is_cut)
        tunnel_openers = OVER_IPV4 if len(source) == 4 else OVER_IPV6
        opener = tunnel_openers.get(protocol)
        if opener is None:
            return None
        return self._skip_headers(frame, opener, payload, at, packet_id, is_cut=is_cut)

    def _fragment(
        self, frame: Frame, packet_id: _PacketId, fragment_field: int, length: int, payload: bytes
    ) -> Datagram | None:
        """Return the datagram that a fragment completes, or None. ``fragment_field``: flags and offset, as in IPv4."""
        now = frame.time / 10**frame.decimals
        # A single timestamp that jumps ahead may be wrong, so only trust a time that the previous frame reached too.
        previous = self._previous_frame
        previous_time = previous.time / 10**previous.decimals if previous.number else now
        confirmed_time = previous_time if previous_time < now else now

        offset = (fragment_field & FRAGMENT_OFFSET) * 8  # the field counts units of 8 bytes
        more = (fragment_field & MORE_FRAGMENTS) != 0
        if length < 0:  # a corrupt header
            length = 0
        piece = Piece(offset, more, length, payload, self._packet_frames, now)
        whole = self._reassembler.add(packet_id, piece, confirmed_time)
        if whole is None:
            return None
        self._packet_frames = whole.frames  # so that _datagram stores all the fragments, and not just this one
        return self._read_payload(frame, packet_id, whole.data, whole.length, had_fragment_header=True)

    def _udp(self, frame: Frame, packet_id: _PacketId, payload: bytes, *, is_cut: bool) -> Datagram | None:
        """Return the datagram in an IP payload, or the one tunnelled in it. ``is_cut``: the payload is truncated."""
        source, destination, ident, _, encapsulation = packet_id
        source_port, destination_port, length = unpack_udp(payload)
        end = length if length >= UDP_HEADER_SIZE else None  # a jumbogram has length 0
        data = payload[UDP_HEADER_SIZE:end]

        if data[:2] != _MAGIC:  # test this first, because gossip may use a tunnel's port
            opener = PORTS.get(destination_port) or PORTS.get(source_port)
            if opener is None and data[:4] == VXLAN_START:
                opener = vxlan_on_any_port
            if opener is not None and _is_tunnel(opener, data):
                is_tunnel_cut = is_cut or len(payload) < length
                return self._skip_headers(frame, opener, data, 0, packet_id, is_cut=is_tunnel_cut)

        ends = (source, source_port, destination, destination_port)
        missing: int = False  # as in Datagram.cut, where it counts as 0
        if is_cut:
            stated_size = length - UDP_HEADER_SIZE
            missing = max(stated_size - len(data), 0)  # a jumbogram doesn't state its size, so it never counts as cut
        # A second magic number suggests GRO, but only in a datagram that came in one frame.
        has_second_magic = data.find(_MAGIC, 2) > 0
        if has_second_magic and length <= frame.length:
            part_size = joined_size(source + destination, payload)
            if part_size is None:  # it has several messages, but we can't tell whether GRO is the reason
                self.counters.several_messages += 1
            elif part_size > 0:
                self._split_joined(frame, packet_id, ends, data, missing, part_size)
                return None  # the caller gets the parts from ``take_joined``
        return self._datagram(frame, ends, data, missing, ident, encapsulation)

    def _split_joined(
        self, frame: Frame, packet_id: _PacketId, ends: RawEnds, data: bytes, missing: int, part_size: int
    ) -> None:
        """Split what GRO coalesced, and keep the datagrams for ``take_joined``. ``missing``: the bytes truncated."""
        _, _, first_ident, _, encapsulation = packet_id
        for index, start in enumerate(range(0, len(data), part_size)):
            part = data[start : start + part_size]
            part_missing = missing
            if missing:  # only the last part can be short, and by no more than it takes to fill it
                part_missing = min(missing, part_size - len(part))
            ident = first_ident + index if first_ident else 0  # assume that the original packets were consecutive
            datagram = self._datagram(frame, ends, part, part_missing, ident, encapsulation)
            if datagram:
                self._joined.append(datagram)

    def _datagram(
        self, frame: Frame, ends: RawEnds, data: bytes, cut: int, ident: int, encapsulation: _Encapsulation
    ) -> Datagram | None:
        """Return a new Datagram, or None if it was captured before and the reader drops duplicates.

        ``cut``: as in Datagram. ``ident``: the identification of the IP packet, or 0 if it has none.
        """
        number, time, decimals, linktype, frame_data, _, interface, capture = frame
        tunnel, network = encapsulation
        if self._duplicates:
            _, header_size = USUAL_HEADERS.get(linktype, (0, 0))
            link = (interface, frame_data[:header_size])
            sighting = FrameSighting(time / 10**decimals, number, link, ident, tunnel, capture)
            if self._duplicates.check_and_remember(ends, data, sighting):
                self.counters.duplicates += 1
                return None
        self.counters.datagrams += 1
        source, source_port, destination, destination_port = ends
        text_ends = address_text(source), source_port, address_text(destination), destination_port
        frames = self._packet_frames
        fields = (number, time, decimals, *text_ends, data, cut, tunnel, frames, capture, interface, network)
        return _new(Datagram, fields)


def _is_tunnel(opener: Opener, data: bytes) -> bool:
    """Return True if the data of a datagram begins with the header of the tunnel that ``opener`` reads."""
    try:
        return opener(data, 0) is not None
    except (IndexError, struct.error):
        return False


def bundled(datagrams: Iterable[Datagram]) -> bytes:
    """Pack datagrams for another process, column by column, which is fast. Their ``frames`` must be empty."""
    return marshal.dumps(tuple(zip(*datagrams, strict=True)))


def unbundled(bundle: bytes) -> Iterator[Datagram]:
    """Yield the datagrams that ``bundled`` packed."""
    # the same as Datagram._make, without a Python call per datagram
    return map(_new, repeat(Datagram), zip(*marshal.loads(bundle), strict=True))
