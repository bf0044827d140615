# SPDX-License-Identifier: GPL-2.0-or-later
"""Counts and drops the frames that clearly have nothing to do with gossip, which in many captures is nearly all.

The sieve is only a shortcut, so callers don't have to show it every frame. It must leave the counters exactly as
``DatagramReader`` and ``MessageFilter`` would, which is why it passes on anything that might be a message, a fragment,
a tunnel or corrupt, or that might trigger a hint.

``read_datagrams`` calls ``next_frame`` after each frame of other traffic. Once that has dropped a frame, it sets
``runs.skip``, and the file reader then calls ``skip_run`` on its buffer instead of creating a Frame for each record.
``next_frame`` unsets it again as soon as a frame may matter. ``runs.until`` is set by ``merged``, never here.
"""

import struct
from collections.abc import Collection, Iterable
from math import inf

from scapy_chitchat.capture.datagrams import DatagramReader
from scapy_chitchat.capture.files.frame import ETHERNET, Frame
from scapy_chitchat.capture.files.runs import Record, Runs
from scapy_chitchat.capture.headers.ethertypes import ip
from scapy_chitchat.capture.headers.ip_udp import (
    EXTENSION_HEADERS,
    FRAGMENT_BITS,
    IP_ETHERTYPES,
    IPV4_HEADER_SIZE,
    IPV6_HEADER_SIZE,
    PLAIN_FIRST_BYTE,
)
from scapy_chitchat.capture.headers.link_types import LINKS, USUAL_HEADERS
from scapy_chitchat.capture.headers.tunnels import OVER_IPV4, OVER_IPV6, PORTS, VXLAN_START
from scapy_chitchat.capture.in_memory.packet_frames import MessageFrame
from scapy_chitchat.net.packets import PROTOCOL_UDP, UDP_HEADER_SIZE
from scapy_chitchat.wire.encoding.headers import MAGIC_BYTES

_OFFSETS = {linktype: (0, 0) for linktype, opener in LINKS.items() if opener is ip} | USUAL_HEADERS
"""The offsets of the EtherType and the IP header, by link type. A bare IP packet has no EtherType."""
_VLAN_ETHERTYPE = b"\x81\0"
_TAG_SIZE = 4
"""A VLAN tag moves the real EtherType, and everything after it, by this many bytes."""
_MAY_CARRY_UDP = frozenset({*EXTENSION_HEADERS, *OVER_IPV4, *OVER_IPV6})
"""The IP protocols of extension headers and tunnels."""

_unpack_udp_in_ipv4 = struct.Struct(">2xH2xH12xHH4x4s").unpack_from
"""Returns the total length, the flags and offset, both ports, and the start of the data."""
_unpack_udp_in_ipv6 = struct.Struct(">4xH34xHH4x4s").unpack_from
"""Returns the payload length, both ports, and the start of the data."""
_MIN_IPV4_LENGTH = IPV4_HEADER_SIZE + UDP_HEADER_SIZE
_UNPACKED_IPV6_SIZE = IPV6_HEADER_SIZE + UDP_HEADER_SIZE + len(VXLAN_START)

# What a frame is. The first two are also its number of UDP datagrams. An enum would be too slow here.
_NOT_UDP = 0
_OTHER_UDP = 1
_MAY_MATTER = -1


class Sieve:
    """Drops unrelated frames on behalf of ``reader``.

    ``ports``: the result of ``MessageFilter.relevant_ports``.
    ``runs``: the frames' Runs object, if they come from files.
    """

    def __init__(self, reader: DatagramReader, ports: Collection[int] | None, runs: Runs | None = None) -> None:
        self._reader = reader
        self._counters = reader.counters
        self._runs = runs or Runs()
        self._needs_all_udp = ports is None or reader.drops_duplicates  # other datagrams count as duplicates too
        self._ports = {*PORTS, *(ports or ())}

    def next_frame(self, frames: Iterable[Frame]) -> Frame | None:
        """Return the first frame that the reader has to see, or None if there is none. Count the frames before it."""
        for frame in frames:
            size = len(frame.data)
            datagrams = self._classify(frame.linktype, frame.data, 0, size)
            if datagrams == _MAY_MATTER or type(frame) is MessageFrame:
                self._runs.skip = None
                return frame
            self._count(1, size, datagrams, frame.length > size)
            self._reader.previous_frame = frame
            self._runs.skip = self.skip_run if self._runs.until > -inf else None
        return None

    def skip_run(self, buffer: bytes, at: int, records: Iterable[Record]) -> tuple[int, int]:
        """Drop the unrelated records from offset ``at`` on. Return where to continue, and how many were dropped.

        The last one is left for ``next_frame``. Its time is needed if a fragment follows, and it keeps progress moving.
        """
        classify = self._classify
        frames = size = datagrams = cut_frames = 0
        last_size = last_datagrams = last_is_cut = 0
        for record_at, linktype, start, end, length in records:
            found = classify(linktype, buffer, start, end)
            if found == _MAY_MATTER:
                break
            frames += 1
            size += last_size
            datagrams += last_datagrams
            if last_is_cut:
                cut_frames += 1
            at, last_size, last_datagrams = record_at, end - start, found
            last_is_cut = length > last_size
        if not frames:
            return at, 0
        self._count(frames - 1, size, datagrams, cut_frames)
        return at, frames - 1

    def _count(self, frames: int, size: int, datagrams: int, cut_frames: int) -> None:
        counters = self._counters
        counters.frames += frames
        counters.bytes += size
        if datagrams:
            counters.datagrams += datagrams
            counters.other += datagrams
        if cut_frames:
            counters.cut_frames += cut_frames

    def _classify(self, linktype: int, data: bytes, start: int, end: int) -> int:
        """Return what the frame ``data[start:end]`` is: _NOT_UDP, as with TCP, _OTHER_UDP or _MAY_MATTER.

        This runs once per frame, so it compares single bytes, which is faster than slicing.
        """
        if linktype not in _OFFSETS:
            return _MAY_MATTER
        type_at, header_size = _OFFSETS[linktype]
        type_at += start
        ip_at = start + header_size
        if ip_at + IPV6_HEADER_SIZE > end:  # IPv4 with a TCP header is just long enough
            return _MAY_MATTER

        if data[ip_at] == PLAIN_FIRST_BYTE and (not header_size or (data[type_at] == 0x08 and not data[type_at + 1])):
            protocol = data[ip_at + 9]
            if protocol != PROTOCOL_UDP:
                return _MAY_MATTER if protocol in _MAY_CARRY_UDP else _NOT_UDP
            length, fragment_field, source_port, destination_port, head = _unpack_udp_in_ipv4(data, ip_at)
            if fragment_field & FRAGMENT_BITS or length < _MIN_IPV4_LENGTH:
                return _MAY_MATTER
        elif data[ip_at] >> 4 == 6 and (not header_size or (data[type_at] == 0x86 and data[type_at + 1] == 0xDD)):
            protocol = data[ip_at + 6]
            if protocol != PROTOCOL_UDP:
                return _MAY_MATTER if protocol in _MAY_CARRY_UDP else _NOT_UDP
            if ip_at + _UNPACKED_IPV6_SIZE > end:
                return _MAY_MATTER
            length, source_port, destination_port, head = _unpack_udp_in_ipv6(data, ip_at)
            if length < UDP_HEADER_SIZE:
                return _MAY_MATTER
        elif linktype == ETHERNET and data[type_at : type_at + 2] == _VLAN_ETHERTYPE:
            has_one_tag = data[type_at + _TAG_SIZE : ip_at + _TAG_SIZE] in IP_ETHERTYPES
            return self._classify(linktype, data, start + _TAG_SIZE, end) if has_one_tag else _MAY_MATTER
        else:
            return _MAY_MATTER

        if self._needs_all_udp or source_port in self._ports or destination_port in self._ports:
            return _MAY_MATTER
        learned_ports = self._counters.node_ports
        if source_port in learned_ports or destination_port in learned_ports:
            return _MAY_MATTER
        # The magic number needn't come first, because Linux may have coalesced several signed messages.
        return _MAY_MATTER if head == VXLAN_START or data.rfind(MAGIC_BYTES, ip_at, end) >= 0 else _OTHER_UDP
