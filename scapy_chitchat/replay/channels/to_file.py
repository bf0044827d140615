# SPDX-License-Identifier: GPL-2.0-or-later
"""Saves replayed messages in a capture file."""

from scapy_chitchat.capture import Datagram
from scapy_chitchat.capture.files.frame import ETHERNET, RAW_IP
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.net.targets import socket_address
from scapy_chitchat.net.udp import (
    Address,
)
from scapy_chitchat.replay.messages import Outgoing, comment_for
from scapy_chitchat.replay.rewrite import Rewriting, endpoints
from scapy_chitchat.replay.rewrite.kept_headers import BROADCAST, ether_type_of, kept_macs_and_tags, packets_like
from scapy_chitchat.util.outputs.files import OpenFile
from scapy_chitchat.wire.protocol import UDP_PORTS

_ETHERNET_MTU = 1500
_MULTICAST_BIT = 0x01

_MADE_UP_MAC = b"\x02chit\x00"
"""The source of a saved frame whose sender is unknown. It's locally administered, and unlikely to be in use."""


class ToFile:
    """Writes messages to the capture file at ``path`` instead of sending them."""

    _LINKTYPE = RAW_IP

    def __init__(self, path: str | OpenFile, wish: Rewriting, target: Address | str | None = None) -> None:
        """``wish``: how to rewrite the packets' addresses. ``target``: a HOST:PORT to address all the packets to."""
        self._target = socket_address(target, UDP_PORTS[0]) if target else None
        self._writer = CaptureWriter(path, self._LINKTYPE)
        self._rewriting = wish
        self._start: int | None = None

    def send(self, message: Outgoing) -> None:
        """Write one message to the capture file, with the time at which it would be sent."""
        if self._start is None:
            self._start = message.datagram.nanoseconds
        ends = endpoints(message.datagram, self._rewriting, self._target)
        self._write(message, ends, self._start + round(message.due * 10**9))

    def _write(self, message: Outgoing, ends: Endpoints, nanoseconds: int) -> None:
        self._writer.datagram(ends, message.data, nanoseconds, comment_for(message))

    def wait(self, seconds: float) -> None:
        """Return at once: a file needs no pauses. For 0 seconds, flush it: a program may be reading it."""
        if not seconds:
            self._writer.flush()

    def finish(self, patience: float) -> None:
        """Close the capture file. ``patience`` has no effect, because there are no answers to wait for."""
        self._writer.close()


class ToFileWithHeaders(ToFile):
    """The channel for ``-w --keep-headers``. It writes what ``ToInterfaceWithHeaders`` would send on Ethernet."""

    _LINKTYPE = ETHERNET

    def __init__(self, path: str | OpenFile, wish: Rewriting) -> None:
        super().__init__(path, wish)
        self._ident = 0
        self.broadcasts = 0
        self.old_macs = 0
        """How many messages got a new destination, but kept the unicast MAC address of the old one."""
        self.on_loopback = 0
        """How many messages have an IPv4 loopback address at either end."""

    def _write(self, message: Outgoing, ends: Endpoints, nanoseconds: int) -> None:
        """Write one message to the capture file, in one frame or in fragments."""
        macs = kept_macs_and_tags(message.datagram, message.link) or BROADCAST + _MADE_UP_MAC
        header = macs + ether_type_of(ends).to_bytes(2, "big")
        self._ident += 1
        for packet in packets_like(message.datagram, ends, message.data, self._ident, _ETHERNET_MTU, header):
            self._writer.write(header + packet, nanoseconds, comment_for(message))
        if header[:6] == BROADCAST:
            self.broadcasts += 1
        self._count_if_undeliverable(message.datagram, ends, is_unicast=not header[0] & _MULTICAST_BIT)

    def _count_if_undeliverable(self, captured: Datagram, ends: Endpoints, *, is_unicast: bool) -> None:
        is_to_loopback = ends.destination.startswith("127.")  # then no other MAC address would help
        if is_to_loopback or ends.source.startswith("127."):
            self.on_loopback += 1
        if is_unicast and ends.destination != captured.destination and not is_to_loopback:
            self.old_macs += 1
