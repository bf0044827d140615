# SPDX-License-Identifier: GPL-2.0-or-later
"""Extracts UDP datagrams from frames, looking through link layers, VLANs, tunnels and IP fragmentation.

``DatagramReader.read`` runs once per frame, so it has a fast path for the common case: a single, complete chitchat
message in plain IPv4, whose headers are all read with one ``struct`` call. Every other frame takes the general path,
which would give the same result for the common case too::

    _skip_headers   skips link layers, VLAN tags and tunnel headers (see headers/ethertypes.py)
    _ip             reads the IP header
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
from collections.abc import Callable, Iterable, Iterator
from itertools import repeat
from typing import Any, NamedTuple, TypeAlias

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.duplicates import Duplicates, Sighting
from scapy_chitchat.capture.files.frame import RAW_IP, Frame
from scapy_chitchat.capture.gro import joined_size
from scapy_chitchat.capture.headers.ethertypes import MAX_STEPS, Opener, ip, unknown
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
        frame.datagram, frame.is_message = datagram, is_message
        return frame


class _Encapsulation(NamedTuple):
    """The tunnels and virtual networks that a packet was captured in, outermost first."""

    tunnel: tuple[str, ...] = ()
    network: str = ""


_NO_ENCAPSULATION = _Encapsulation()

_Packet: TypeAlias = "tuple[bytes, bytes, int, int, _Encapsulation]"
"""What the fragments of an IP packet have in common: source, destination, identification (or 0), protocol, tunnels."""

_FRAGMENT_BITS = 0x3FFF
"""The bits of an IPv4 header for the offset and for more fragments. All are 0 if a packet is no fragment."""
_IPV4 = struct.Struct(">BxHHHxB2x4s4s").unpack_from
_IPV6 = struct.Struct(">xxxxHBx16s16s").unpack_from
_FRAGMENT = struct.Struct(">xxHI").unpack_from
_UDP = struct.Struct(">HHH").unpack_from


class _PlainLayout(NamedTuple):
    """The positions of the headers in frames that hold a UDP datagram in IPv4 without options, VLANs or tunnels."""

    unpack: Callable[[bytes], tuple[Any, ...]]
    """Returns ``head`` and the values that are needed from the headers."""
    head: bytes
    ip: int
    """The offset of the IP header."""
    data: int
    """The offset of the datagram's data."""


def _plain_layout(type_at: int, ethertype: bytes) -> _PlainLayout:
    """Return the layout of IPv4 frames. ``type_at``: the offset of ``ethertype``, which is empty if there is none."""
    head = ethertype + b"\x45"
    form = struct.Struct(f">{type_at}x{len(head)}sxHxxHxB2x12sHxx")
    return _PlainLayout(form.unpack_from, head, type_at + len(ethertype), form.size)


_PLAIN_LAYOUTS = {
    1: _plain_layout(12, b"\x08\x00"),
    113: _plain_layout(14, b"\x08\x00"),
    101: _plain_layout(0, b""),
    228: _plain_layout(0, b""),
}
"""The layout of nearly all frames, by link type: one call reads all headers."""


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
_FRAGMENT_HEADER = 44
_AUTHENTICATION = 51
_EXTENSION_HEADERS = frozenset({0, 43, 60, 135, 139, 140, _AUTHENTICATION, _FRAGMENT_HEADER})
_IP_TYPES = frozenset({b"\x08\x00", b"\x86\xdd"})
_MAGIC = MAGIC.to_bytes(2, "little")
_FIRST_BYTE, _RARE_BYTE = _MAGIC[0], _MAGIC[1:]
"""The two bytes of the magic number. The second one is rare: it is faster to search for than both."""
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
        self._plain_layouts = {} if drop_duplicates else _PLAIN_LAYOUTS
        self._keep_frames = keep_frames
        self._packet_frames: tuple[Frame, ...] = ()
        """The frames that carried the current packet. Empty unless frames are kept."""
        self._joined: list[Datagram] = []

    def read(self, frame: Frame) -> Datagram | None:
        """Return the datagram that a frame contains or completes, or None.

        If Linux coalesced several datagrams into the frame (GRO), this returns None, and ``take_joined`` returns them.
        """
        number, time, decimals, linktype, data, length_sent, interface, capture = frame
        counters, size = self.counters, len(data)
        counters.frames += 1
        counters.bytes += size
        if self._keep_frames:
            self._packet_frames = (frame,)
        plain = self._plain_layouts.get(linktype)
        if plain is not None and size > plain.data:
            unpack, wanted, ip_at, data_at = plain
            head, total, place, protocol, between, length = unpack(data)
            if (
                head == wanted
                and protocol == PROTOCOL_UDP
                and total == length + 20
                and size >= ip_at + total
                and not place & _FRAGMENT_BITS
                # it has the magic number at its start, and no second one
                and ((held := data[data_at : ip_at + total]).rfind(_RARE_BYTE) == 1 or held.rfind(_MAGIC) == 0)
                and held[0] == _FIRST_BYTE
            ):
                counters.datagrams += 1
                self._previous_frame = frame
                source, source_port, destination, destination_port = _ENDPOINTS[between]
                # with ``*ends`` instead of these names, reading a message would take 5 % longer
                return _new(
                    Datagram,
                    (
                        number,
                        time,
                        decimals,
                        source,
                        source_port,
                        destination,
                        destination_port,
                        held,
                        False,
                        (),
                        self._packet_frames,
                        capture,
                        interface,
                        "",
                    ),
                )
        if type(frame) is DatagramFrame:
            given = frame.datagram
            sender, receiver = address_bytes(given.source), address_bytes(given.destination)
            ends = sender, given.source_port, receiver, given.destination_port
            counters.cut_frames += bool(given.cut)
            return self._datagram(frame, ends, given.data, given.cut, 0, _Encapsulation(given.tunnel, given.network))
        if length_sent > size:
            counters.cut_frames += 1
        try:
            opener = LINKS[linktype]
            if opener is ip:
                return self._ip(frame, data, 0, _NO_ENCAPSULATION)
            type_at, header_size = USUAL_HEADERS.get(linktype, (0, 0))
            if header_size and data[type_at : type_at + 2] in _IP_TYPES:
                return self._ip(frame, data, header_size, _NO_ENCAPSULATION)
            return self._skip_headers(frame, opener, data, cut=length_sent > size)
        except (struct.error, IndexError):
            counters.short += 1
        except KeyError as error:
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

    def _skip_headers(
        self, frame: Frame, opener: Opener, data: bytes, at: int = 0, outer: _Packet | None = None, *, cut: bool
    ) -> Datagram | None:
        """Read one header after another up to an IP packet, and return the datagram in it, or None.

        ``opener``: reads the first header, at offset ``at`` of ``data``. ``data``: the bytes of the frame, or those in
        a tunnel. ``outer``: the IP packet that contains the tunnel, or None. ``cut``: ``data`` lacks its end.
        """
        tunnel, network = outer[4] if outer else _NO_ENCAPSULATION
        ends = f" {address_text(outer[0])} > {address_text(outer[1])}" if outer else ""
        for _ in range(MAX_STEPS):
            step = opener(data, at)
            if step is None:
                return None
            opener, at, text, inside = step
            if text:
                self.counters.tunnels += 1
                if at == len(data) and not cut:  # an acknowledgement or a keepalive has no payload
                    return None
            if opener is unknown:
                self.counters.unknown_inside[text] = self.counters.unknown_inside.get(text, 0) + 1
                return None
            if text:
                tunnel, ends = (*tunnel, text + ends), ""
            if inside:
                network = f"{network}, {inside}" if network else inside
            if len(tunnel) > MAX_TUNNELS:
                break
            if opener is ip:
                return self._ip(frame, data, at, _Encapsulation(tunnel, network))
        self.counters.too_deep += 1
        return None

    def _ip(self, frame: Frame, data: bytes, at: int, encapsulation: _Encapsulation) -> Datagram | None:
        """Return the datagram that the IP packet at offset ``at`` of ``data`` contains or completes, or None.

        ``encapsulation``: the tunnels and virtual networks around the packet.
        """
        version, place = data[at] >> 4, 0
        if version == 4:
            first, total, ident, place, protocol, source, destination = _IPV4(data, at)
            if protocol != PROTOCOL_UDP and protocol not in OVER_IPV4 and protocol != _AUTHENTICATION:
                return None
            start = at + (first & 15) * 4
            length = at + total - start if total else len(data) - start  # 0: the network card would have filled it in
        elif version == 6:
            length, protocol, source, destination = _IPV6(data, at)
            start, ident = at + 40, 0
            length = length or len(data) - start
        else:
            return None
        packet = (source, destination, ident, protocol, encapsulation)
        if place & _FRAGMENT_BITS:
            return self._fragment(frame, packet, place, length, data[start : start + length])
        if protocol != PROTOCOL_UDP:
            return self._read_payload(frame, packet, data[start : start + length], length)
        if version == 4 and length < (whole := _UDP(data, start)[2]) <= len(data) - start:
            length = whole  # Npcap sees it before the network card divides it: the IP length is that of the first part
        payload = data[start : start + length]
        return self._udp(frame, packet, payload, len(payload) < length)

    def _read_payload(
        self, frame: Frame, packet: _Packet, payload: bytes, length: int, *, reassembled: bool = False
    ) -> Datagram | None:
        """Return the datagram in the payload of an IP packet, or the one that it completes if it is a fragment.

        ``packet``: the packet's addresses, identification, protocol and tunnels. ``length``: the size of the payload on
        the wire. ``reassembled``: the payload was reassembled from fragments.
        """
        source, destination, ident, protocol, encapsulation = packet
        at, is_cut = 0, len(payload) < length
        while protocol in _EXTENSION_HEADERS:
            following = payload[at]
            if protocol != _FRAGMENT_HEADER:
                at += (payload[at + 1] + 2) * 4 if protocol == _AUTHENTICATION else (payload[at + 1] + 1) * 8
            elif reassembled:
                return None
            else:
                place, ident = _FRAGMENT(payload, at)
                at += 8
                if place & 0xFFF9:
                    # as IPv4 has it: the offset in units of eight bytes, and a bit for more to come
                    place = place >> 3 | (0x2000 if place & 1 else 0)
                    packet = (source, destination, ident, following, encapsulation)
                    return self._fragment(frame, packet, place, length - at, payload[at:])
                reassembled = True  # the packet has the header, but is in one piece
                packet = (source, destination, ident, following, encapsulation)
            protocol = following
        if protocol == PROTOCOL_UDP:
            return self._udp(frame, packet, payload[at:], is_cut)
        opener = (OVER_IPV4 if len(source) == 4 else OVER_IPV6).get(protocol)
        return self._skip_headers(frame, opener, payload, at, packet, cut=is_cut) if opener else None

    def _fragment(self, frame: Frame, packet: _Packet, place: int, length: int, payload: bytes) -> Datagram | None:
        """Return the datagram that a fragment of ``packet`` completes, or None. ``place``: flags and offset (IPv4)."""
        now, before = frame.time / 10**frame.decimals, self._previous_frame
        # one frame that is far ahead proves nothing
        sure = before.time / 10**before.decimals if before.number else now
        offset = (place & 0x1FFF) * 8
        more = place & 0x2000 != 0
        piece = Piece(offset, more, length if length > 0 else 0, payload, self._packet_frames, now)
        whole = self._reassembler.add(packet, piece, sure if sure < now else now)
        if whole is None:
            return None
        self._packet_frames = whole.frames
        return self._read_payload(frame, packet, whole.data, whole.length, reassembled=True)

    def _udp(self, frame: Frame, packet: _Packet, payload: bytes, cut: bool) -> Datagram | None:
        """Return the datagram in an IP payload, or the one in its tunnel. ``cut``: ``payload`` lacks its end."""
        source, destination, ident, _, encapsulation = packet
        source_port, destination_port, length = _UDP(payload)
        data = payload[8:length] if length >= 8 else payload[8:]
        if data[:2] != _MAGIC:
            opener = PORTS.get(destination_port) or PORTS.get(source_port)
            if opener is None and data[:4] == VXLAN_START:
                opener = vxlan_on_any_port
            if opener is not None and _is_tunnel(opener, data):
                return self._skip_headers(frame, opener, data, 0, packet, cut=cut or len(payload) < length)
        ends = (source, source_port, destination, destination_port)
        missing = max(length - UDP_HEADER_SIZE - len(data), 0) if cut else False
        # what Linux joined is in one frame
        if data.find(_MAGIC, 2) > 0 and length <= frame.length:
            size = joined_size(source + destination, payload)
            if size is None:
                self.counters.several_messages += 1
            elif size:
                for place, start in enumerate(range(0, len(data), size)):
                    part = data[start : start + size]
                    lacks = missing and min(missing, size - len(part))
                    datagram = self._datagram(frame, ends, part, lacks, ident and ident + place, encapsulation)
                    if datagram:
                        self._joined.append(datagram)
                return None
        return self._datagram(frame, ends, data, missing, ident, encapsulation)

    def _datagram(
        self,
        frame: Frame,
        ends: tuple[bytes, int, bytes, int],
        data: bytes,
        cut: int,
        ident: int,
        encapsulation: _Encapsulation,
    ) -> Datagram | None:
        """Return a new Datagram, or None if it was captured before and the reader drops duplicates.

        ``cut``: the bytes that were not captured. ``ident``: the identification of the IP packet, or 0 if it has
        none. ``encapsulation``: the tunnels and virtual networks around the packet.
        """
        if self._duplicates:
            header = frame.data[: USUAL_HEADERS.get(frame.linktype, (0, 0))[1]]
            seconds = frame.time / 10**frame.decimals
            sighting = Sighting(
                seconds, frame.number, (frame.interface, header), ident, encapsulation.tunnel, frame.capture
            )
            if self._duplicates.is_copy(ends, data, sighting):
                self.counters.duplicates += 1
                return None
        self.counters.datagrams += 1
        source, source_port, destination, destination_port = ends
        ends_as_text = address_text(source), source_port, address_text(destination), destination_port
        number, time, decimals, _, _, _, interface, capture = frame
        tunnel, network = encapsulation
        return _new(
            Datagram,
            (
                number,
                time,
                decimals,
                *ends_as_text,
                data,
                cut,
                tunnel,
                self._packet_frames,
                capture,
                interface,
                network,
            ),
        )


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
