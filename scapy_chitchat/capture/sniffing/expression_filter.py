# SPDX-License-Identifier: GPL-2.0-or-later
"""Applies a filter expression to live frames before they are saved, by testing the innermost UDP header of each.

We don't wait for reassembly, or a matching message that has lost a fragment would be neither saved nor reported.
If the first fragment is the one that was lost, the rule in userspace_filter.py applies.
"""

from __future__ import annotations

import struct
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import lru_cache
from typing import Any

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.headers.ethertypes import TooDeep
from scapy_chitchat.capture.headers.ip_udp import FRAGMENT_BITS, PLAIN_FIRST_BYTE, PLAIN_LAYOUTS
from scapy_chitchat.capture.reassembly import Payload, Piece, Reassembler
from scapy_chitchat.capture.sniffing.userspace_filter import PortFilter, SkippedFrame
from scapy_chitchat.capture.udp_finder import UdpFinder
from scapy_chitchat.net.filter_expression import Expression
from scapy_chitchat.net.packets import PROTOCOL_UDP
from scapy_chitchat.wire.headers import MAGIC_BYTES


class _FragmentPeek(Reassembler):
    """Passes a first fragment off as a whole packet, and notes the keys of the fragments in the current frame."""

    first_keys: list[bytes]
    """There can be several, because both a tunnel and the packet inside it may be fragmented."""
    later_key: bytes

    def add(self, packet_id: Any, piece: Piece, confirmed_time: float) -> Payload | None:
        source, destination, ident, _, encapsulation = packet_id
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
        self._peek = _FragmentPeek(self.counters)
        self._finder = UdpFinder(self.counters, self._peek)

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
        peek = self._peek
        peek.first_keys, peek.later_key = [], b""
        tunnels_before = self.counters.tunnels
        try:
            udp = self._finder.find(frame, frame, ())
        except KeyError:
            return [frame]  # the reader reports the unknown link type
        except (IndexError, struct.error, TooDeep):
            udp = None

        if self.counters.tunnels > tunnels_before and not self._tunnels:
            is_wanted = False
        elif udp:
            is_wanted = self._matches(udp.ip.source, udp.ip.destination, udp.source_port, udp.destination_port)
        elif not peek.later_key:
            is_wanted = False
        elif not peek.first_keys:
            return self._later_fragment(peek.later_key, frame)
        else:  # the tunnel's other fragments need a verdict now, so if we don't know yet, err toward keeping them
            is_wanted, _ = self._verdicts.get(peek.later_key, (True, 0))

        released = [held for key in peek.first_keys for held in self._settle(key, frame, is_wanted=is_wanted)]
        return [*released, frame] if is_wanted else []
