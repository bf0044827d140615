# SPDX-License-Identifier: GPL-2.0-or-later
"""Applies a filter expression to live frames before they are saved, by testing the innermost UDP header of each.

We don't wait for reassembly, or a matching message that has lost a fragment would be neither saved nor reported.
If the first fragment is the one that was lost, the rule in userspace_filter.py applies.
"""

import struct
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import lru_cache

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.headers.ethertypes import TooDeep
from scapy_chitchat.capture.headers.ip_udp import FRAGMENT_BITS, PLAIN_FIRST_BYTE, PLAIN_LAYOUTS
from scapy_chitchat.capture.sniffing.userspace_filter import PortFilter, SkippedFrame
from scapy_chitchat.capture.udp.finder import PacketId, UdpFinder, UdpPacket
from scapy_chitchat.capture.udp.reassembly import Payload, Piece
from scapy_chitchat.net.filter_expression import Expression
from scapy_chitchat.net.packets import PROTOCOL_UDP
from scapy_chitchat.wire.encoding.headers import MAGIC_BYTES


class _FrameFragments:
    """Notes which IP fragments one frame holds. There can be several, since a tunnel may be fragmented too."""

    def __init__(self) -> None:
        self.first_keys: list[bytes] = []
        """The keys of the packets that start in this frame, outermost first."""
        self.later_key: bytes | None = None
        """The key of the packet that this frame continues. We can't see any headers inside that one."""

    def add(self, packet_id: PacketId, piece: Piece, confirmed_time: float) -> Payload | None:
        """Note a fragment. A first one has the UDP header that we need, so we let it pass for the whole packet."""
        source, destination, ident, _, encapsulation = packet_id
        # Two VLANs or virtual networks can use the same addresses. PortFilter expects the identification at the end.
        key = encapsulation.network.encode() + source + destination + ident.to_bytes(4, "big")
        if piece.offset:
            self.later_key = key
            return None
        self.first_keys.append(key)
        return Payload(piece.data, piece.length, ())


class ExpressionFilter(PortFilter):
    """Selects the frames and fragments of the datagrams that match ``expression``, and also ``ports`` if given."""

    def __init__(self, expression: Expression, ports: Collection[int], *, tunnels: bool) -> None:
        # With ports, the kernel only passes a tunnel's fragments, so looking inside would show part of its traffic.
        super().__init__((), tunnels=tunnels or not ports)
        self._ports = set(ports)
        self._expression = expression
        self._matches_ipv4 = lru_cache(maxsize=16384)(lambda ends: self._matches(*struct.unpack(">4s4sHH", ends)))
        self.counters = Counters()
        """Only the number of tunnels is of interest."""

    def select(self, frames: Iterable[Frame | None]) -> Iterator[Frame | SkippedFrame | None]:
        """Yield the wanted frames, a SkippedFrame for each of the others, and each None."""
        for frame in frames:
            if frame is None:
                yield None
                continue
            # The fast path, for a whole message in plain IPv4.
            layout = PLAIN_LAYOUTS.get(frame.linktype)
            if layout and frame.data.startswith(MAGIC_BYTES, layout.data_at):
                ethertype, first_byte, _, fragment_field, protocol, ends, _ = layout.unpack(frame.data)
                is_plain_ipv4 = ethertype == layout.ethertype and first_byte == PLAIN_FIRST_BYTE
                if is_plain_ipv4 and protocol == PROTOCOL_UDP and not fragment_field & FRAGMENT_BITS:
                    yield frame if self._matches_ipv4(ends) else SkippedFrame(frame.nanoseconds)
                    continue
            wanted: Sequence[Frame | SkippedFrame] = self._classify(frame)
            yield from wanted or [SkippedFrame(frame.nanoseconds)]

    def _matches(self, source: bytes, destination: bytes, *ports: int) -> bool:
        is_on_port = not self._ports or not self._ports.isdisjoint(ports)
        return is_on_port and self._expression.matches(source, destination, *ports)

    def _classify(self, frame: Frame) -> Sequence[Frame]:
        """Return the frames to pass on now that this one has arrived."""
        fragments = _FrameFragments()
        tunnels_before = self.counters.tunnels
        try:
            udp = UdpFinder(self.counters, fragments).find(frame, frame, ())
        except KeyError:
            return [frame]  # the reader reports the unknown link type
        except IndexError, struct.error, TooDeep:
            udp = None

        is_in_tunnel = self.counters.tunnels > tunnels_before
        if is_in_tunnel and not self._tunnels:
            is_wanted = False
        elif fragments.later_key and not fragments.first_keys:
            return self._later_fragment(fragments.later_key, frame)
        else:
            is_wanted = self._has_wanted_contents(udp, fragments)
        released = [*self._settle(key, frame, is_wanted=is_wanted) for key in fragments.first_keys]
        return [*released, frame] if is_wanted else []

    def _has_wanted_contents(self, udp: UdpPacket | None, fragments: _FrameFragments) -> bool:
        if udp:
            return self._matches(udp.ip.source, udp.ip.destination, udp.source_port, udp.destination_port)
        if not fragments.later_key:
            return False
        # This starts a tunnel's packet, which carries a later fragment. The rest of that packet needs a verdict now,
        # so if we don't know yet, we err toward keeping it.
        is_wanted, _ = self._verdicts.get(fragments.later_key, (True, 0))
        return is_wanted
