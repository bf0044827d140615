# SPDX-License-Identifier: GPL-2.0-or-later
"""Turns frames into UDP datagrams.

``DatagramReader.read`` runs once per frame, so it has a fast path for the common case: a single, complete chitchat
message in plain IPv4, whose headers are all read with one ``struct`` call. Every other frame takes the general path,
which would give the same datagram for the common case too. It has three steps:

1. Find the UDP packet, looking through link layers, VLANs, tunnels and IP fragmentation (udp/finder.py).
2. Split the packet if Linux has coalesced several datagrams into it, which is called GRO (gro.py).
3. Drop duplicates if the caller asked for that (duplicates.py), and build the Datagram.

Most frames of other traffic don't get here at all, because sieve.py drops them first.

Checksums aren't verified, because packets captured on the sending machine often don't have them yet.
"""

import marshal
import struct
from collections.abc import Iterable, Iterator
from itertools import repeat
from typing import NamedTuple

from msgspec import Struct

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.files.frame import RAW_IP, Frame, RemarkedFrame
from scapy_chitchat.capture.files.pcapng_options import comment_of
from scapy_chitchat.capture.headers.ethertypes import TooDeep
from scapy_chitchat.capture.headers.ip_udp import FRAGMENT_BITS, IPV4_HEADER_SIZE, PLAIN_FIRST_BYTE, PLAIN_LAYOUTS
from scapy_chitchat.capture.headers.link_types import USUAL_HEADERS
from scapy_chitchat.capture.udp.duplicates import Duplicates, FrameSighting, RawEnds
from scapy_chitchat.capture.udp.finder import Encapsulation, UdpFinder, UdpPacket
from scapy_chitchat.capture.udp.gro import joined_size
from scapy_chitchat.capture.udp.reassembly import LossHandler, Reassembler
from scapy_chitchat.net.addresses import address_bytes, address_text
from scapy_chitchat.net.packets import PROTOCOL_UDP, UDP_HEADER_SIZE
from scapy_chitchat.wire.encoding.headers import MAGIC_BYTES

NO_FRAME = Frame(0, 0, 0, 0, b"", 0)
"""A placeholder for the previous frame until one has been read."""
_NOT_CUT: int = False
"""The value of ``Datagram.cut`` when nothing is missing. It equals 0."""


# If you add a field, also add it in DatagramReader.read and DatagramReader._build. They build the tuple directly,
# so a default value would not be filled in.
class Datagram(NamedTuple):
    """A UDP datagram, reassembled if it was fragmented."""

    frame: int
    """The number of the frame that completed the datagram."""
    time: int
    """The capture time since 1970, in units of ``10**-decimals`` seconds."""
    decimals: int
    """The precision of ``time``: 6 for microseconds, or 9 for nanoseconds."""
    source: str
    """The sender's IP address."""
    source_port: int
    """The sender's UDP port."""
    destination: str
    """The receiver's IP address."""
    destination_port: int
    """The receiver's UDP port."""
    data: bytes
    """The UDP payload, or as much of it as was captured."""
    # A truncated IPv6 jumbogram also has 0 here, because its headers don't state its size.
    cut: int
    """The number of bytes truncated from the end of the data: 0 if none were, or True if the number is unknown."""
    tunnel: tuple[str, ...] = ()
    """The tunnels around the datagram, outermost first, such as "vxlan 5001 10.0.0.1 > 10.0.0.2"."""
    frames: tuple[Frame, ...] = ()
    """The frames that carried the datagram, ordered by fragment offset. ``read_messages`` leaves this empty."""
    capture: int = 0
    """The index of the capture that the datagram came from, when several are read together."""
    interface: int = 0
    """The index of the interface in the capture. Always 0 if the file format doesn't record interfaces."""
    network: str = ""
    """The VLANs and virtual networks that the datagram was on, such as "vlan 7". Each has its own address space."""
    comment: str = ""
    """The distinct comments on the frames that carried the datagram, one per line, such as the label of a mutation."""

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


class _DatagramOrigin(Struct, gc=False):
    """Where a datagram was found. Datagrams that GRO coalesced all have the same origin."""

    frame: Frame
    """The frame that completed the datagram."""
    frames: tuple[Frame, ...]
    """All the frames that carried it if frames are kept, or else only those with a comment."""
    ends: RawEnds
    encapsulation: Encapsulation
    comment: str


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
_MAGIC_FIRST_BYTE = MAGIC_BYTES[0]
_MAGIC_SECOND_BYTE = MAGIC_BYTES[1:]
"""This byte is rare in messages, and one byte is faster to search for than two."""
_new = tuple.__new__
"""Creates a NamedTuple faster than calling its class does. Every field must be given, in order."""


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
        self.finder = UdpFinder(self.counters, self._reassembler)
        self._duplicates = Duplicates() if drop_duplicates else None
        self.drops_duplicates = drop_duplicates
        self.previous_frame = NO_FRAME
        """The last frame that was read, or that a Sieve dropped. Its time confirms that of the next fragment."""
        # Finding duplicates takes the IP identification, which the fast path doesn't read.
        self._plain_layouts = {} if drop_duplicates else PLAIN_LAYOUTS
        self._keep_frames = keep_frames
        self._joined: list[Datagram] = []
        """The datagrams that ``take_joined`` will return."""

    def read(self, frame: Frame) -> Datagram | None:
        """Return the datagram that a frame contains or completes, or None.

        After None, call ``take_joined``, because Linux may have coalesced several datagrams into the frame (GRO).
        Returning a list here instead would slow down every ordinary frame.
        """
        number, time, decimals, linktype, data, _, interface, capture = frame
        size = len(data)
        counters = self.counters
        counters.frames += 1
        counters.bytes += size
        kept_frames = (frame,) if self._keep_frames else ()
        comment = comment_of((frame,)) if isinstance(frame, RemarkedFrame) and frame.remarks.packet else ""

        # The fast path. It is written out here because each function call would add noticeably to its cost.
        layout = self._plain_layouts.get(linktype)
        if layout is not None and size > layout.data_at:
            unpack, expected_type, ip_at, data_at = layout
            ethertype, first_byte, ip_length, fragment_field, protocol, raw_ends, udp_length = unpack(data)
            is_plain_udp = ethertype == expected_type and first_byte == PLAIN_FIRST_BYTE and protocol == PROTOCOL_UDP
            is_complete = size >= ip_at + ip_length and not fragment_field & FRAGMENT_BITS
            if is_plain_udp and is_complete and ip_length == udp_length + IPV4_HEADER_SIZE:
                payload = data[data_at : ip_at + ip_length]
                # A second magic number could mean GRO. Searching for one byte is a faster way to rule that out, and
                # is usually enough.
                has_no_later_magic = payload.rfind(_MAGIC_SECOND_BYTE) == 1 or payload.rfind(MAGIC_BYTES) == 0
                if has_no_later_magic and payload[0] == _MAGIC_FIRST_BYTE:
                    counters.datagrams += 1
                    self.previous_frame = frame
                    # Using ``*ends`` below instead of these four names is measurably slower.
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
                        _NOT_CUT,
                        (),  # tunnel
                        kept_frames,
                        capture,
                        interface,
                        "",  # network
                        comment,
                    )
                    return _new(Datagram, fields)

        if type(frame) is DatagramFrame:
            return self._read_given(frame, kept_frames)
        # If this is a fragment, its comment has to last until the datagram is complete.
        return self._read_general(frame, (frame,) if comment else kept_frames)

    def take_joined(self) -> list[Datagram]:
        """Return the datagrams that Linux coalesced into the last frame, if any, and forget them."""
        joined, self._joined = self._joined, []
        return joined

    def give_up_before(self, time: float) -> None:
        """Stop waiting for fragments of packets that began before ``time`` (seconds since 1970), and count them."""
        self._reassembler.give_up_before(time)

    def has_lone_first_fragment(self, before: float) -> bool:
        """Return True if we have only the first fragment of a message from before this time (seconds since 1970)."""
        fragments = self._reassembler.lone_first_fragments(before)
        return any(data[UDP_HEADER_SIZE:].startswith(MAGIC_BYTES) for data in fragments)

    def report_losses(self, handler: LossHandler) -> None:
        """Tell ``handler`` about each IP packet that can't be reassembled."""
        self._reassembler.on_loss = handler

    def finish(self) -> None:
        """Count the packets that are still missing fragments. Call this at the end of the capture."""
        self._reassembler.finish()

    def _read_given(self, frame: DatagramFrame, kept_frames: tuple[Frame, ...]) -> Datagram | None:
        """Count and return a datagram that a program passed in, unless it is a duplicate."""
        given = frame.datagram
        ends = address_bytes(given.source), given.source_port, address_bytes(given.destination), given.destination_port
        if given.cut:
            self.counters.cut_frames += 1
        origin = _DatagramOrigin(frame, kept_frames, ends, Encapsulation(given.tunnel, given.network), given.comment)
        return self._build(origin, given.data, given.cut, ident=0)

    def _read_general(self, frame: Frame, kept_frames: tuple[Frame, ...]) -> Datagram | None:
        """Read a frame on the general path. If it can't be read, count the reason and return None."""
        counters = self.counters
        if frame.length > len(frame.data):
            counters.cut_frames += 1
        try:
            udp = self.finder.find(frame, self.previous_frame, kept_frames)
            if udp is not None:
                return self._read_udp(frame, udp)
        except struct.error, IndexError:
            counters.short += 1
        except TooDeep:
            counters.too_deep += 1
        except KeyError as error:  # an unknown link type, of the frame itself or inside a wrapper such as PPI
            counters.unreadable += 1
            counters.unreadable_links.add(error.args[0])
        finally:
            self.previous_frame = frame
        return None

    def _read_udp(self, frame: Frame, udp: UdpPacket) -> Datagram | None:
        """Return the datagram in a UDP packet. If there are several, keep them for ``take_joined`` and return None."""
        ends = (udp.ip.source, udp.source_port, udp.ip.destination, udp.destination_port)
        origin = _DatagramOrigin(frame, udp.ip.frames, ends, udp.ip.encapsulation, comment_of(udp.ip.frames))
        part_size = self._check_for_gro(frame, udp)
        if part_size:
            self._split_joined(origin, udp, part_size)
            return None
        return self._build(origin, udp.data, _bytes_cut(udp), udp.ip.ident)

    def _check_for_gro(self, frame: Frame, udp: UdpPacket) -> int:
        """Return the size of the datagrams that GRO coalesced, or 0 to keep the packet whole. Count unclear cases."""
        has_second_magic = udp.data.find(MAGIC_BYTES, 2) > 0
        came_in_one_frame = udp.length <= frame.length
        if not has_second_magic or not came_in_one_frame:
            return 0
        part_size = joined_size(udp.ip.source + udp.ip.destination, udp.segment)
        if part_size is None:  # it has several messages, but we can't tell whether GRO is the reason
            self.counters.several_messages += 1
            return 0
        return part_size

    def _split_joined(self, origin: _DatagramOrigin, udp: UdpPacket, part_size: int) -> None:
        """Split a packet that GRO coalesced, and keep its datagrams for ``take_joined``."""
        cut = _bytes_cut(udp)
        first_ident = udp.ip.ident
        for index, start in enumerate(range(0, len(udp.data), part_size)):
            part = udp.data[start : start + part_size]
            # Only the last part can be short, and by no more than it takes to fill it.
            part_cut = min(cut, part_size - len(part))
            ident = first_ident + index if first_ident else 0  # assume that the original packets were consecutive
            datagram = self._build(origin, part, part_cut, ident)
            if datagram:
                self._joined.append(datagram)

    def _build(self, origin: _DatagramOrigin, data: bytes, cut: int, ident: int) -> Datagram | None:
        """Count and return a new Datagram, or return None if it is a duplicate and the reader drops those.

        ``cut``: as in Datagram. ``ident``: the identification of the IP packet, or 0 if it has none.
        """
        number, time, decimals, linktype, frame_data, _, interface, capture = origin.frame
        tunnel, network = origin.encapsulation
        if self._duplicates:
            _, header_size = USUAL_HEADERS.get(linktype, (0, 0))
            link = (interface, frame_data[:header_size])
            sighting = FrameSighting(time / 10**decimals, number, link, ident, tunnel, capture)
            if self._duplicates.check_and_remember(origin.ends, data, sighting):
                self.counters.duplicates += 1
                return None
        self.counters.datagrams += 1
        source, source_port, destination, destination_port = origin.ends
        text_ends = address_text(source), source_port, address_text(destination), destination_port
        frames = origin.frames if self._keep_frames else ()
        fields = (number, time, decimals, *text_ends, data, cut, tunnel, frames, capture, interface, network)
        return _new(Datagram, (*fields, origin.comment))


def _bytes_cut(udp: UdpPacket) -> int:
    """Return how many bytes the capture truncated from a UDP packet. A jumbogram doesn't state its size, so gets 0."""
    if not udp.ip.is_cut:
        return _NOT_CUT
    stated_size = udp.length - UDP_HEADER_SIZE
    return max(stated_size - len(udp.data), 0)


def bundled(datagrams: Iterable[Datagram]) -> bytes:
    """Pack datagrams for another process, column by column, which is fast. Their ``frames`` must be empty."""
    return marshal.dumps(tuple(zip(*datagrams, strict=True)))


def unbundled(bundle: bytes) -> Iterator[Datagram]:
    """Yield the datagrams that ``bundled`` packed."""
    # the same as Datagram._make, without a Python call per datagram
    return map(_new, repeat(Datagram), zip(*marshal.loads(bundle), strict=True))
