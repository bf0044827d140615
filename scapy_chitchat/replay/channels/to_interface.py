# SPDX-License-Identifier: GPL-2.0-or-later
"""Injects replayed messages into a network interface, as whole packets."""

import socket
import time
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from functools import lru_cache

from scapy_chitchat.capture import Datagram
from scapy_chitchat.net import interfaces
from scapy_chitchat.net.packets import Endpoints, ip_packets
from scapy_chitchat.net.queues import queue_at
from scapy_chitchat.net.targets import local_address
from scapy_chitchat.net.udp import (
    send_with_retries,
)
from scapy_chitchat.node.cluster_guard import Asking, ClusterGuard
from scapy_chitchat.replay.messages import Outgoing
from scapy_chitchat.replay.pace import LONGEST_SLEEP
from scapy_chitchat.replay.rewrite import UNCHANGED, Rewriting, endpoints
from scapy_chitchat.replay.rewrite.kept_headers import BROADCAST, ether_type_of, kept_macs_and_tags, packets_like

LINK_SECONDS = 1.5
"""Seconds to wait for a link. Linux can take a second to notice that one is up (net/core/link_watch.c)."""

ECHO_NANOSECONDS = 10**8
"""A captured datagram counts as our own if we sent an identical one up to this long before."""

ECHO_SLACK = 1000
"""Timestamps are rounded, so a packet can appear to be captured this many nanoseconds before it was sent."""

MAX_REMEMBERED = 100_000
"""How many sent datagrams are remembered, to recognize them in a live capture."""


class ToInterface:
    """Injects whole packets into the network interface named ``interface``, fragmenting any that are too large for its
    MTU.

    On Ethernet, a packet is broadcast unless it is addressed to a known neighbor of this machine, since the original
    recipient may not exist here.
    """

    def __init__(self, interface: str, wish: Rewriting) -> None:
        """``wish``: how to rewrite the packets' addresses. Raises OSError if the interface cannot send packets."""
        if not hasattr(socket, "AF_PACKET"):
            raise OSError("whole packets can only be sent on Linux")
        self._name = interface
        self._mtu = interfaces.mtu(interface)
        kind = interfaces.hardware(interface)
        self._neighbours: set[bytes] = set()
        self._default_macs = b""
        """The destination and source for a new Ethernet header. Empty if the interface has no link layer."""
        if kind == interfaces.ETHERNET_HARDWARE:
            self._neighbours = interfaces.neighbours()
            self._default_macs = BROADCAST + interfaces.mac(interface)
        elif kind == interfaces.LOOPBACK_HARDWARE:
            self._default_macs = bytes(12)
        elif kind not in interfaces.BARE_HARDWARE:
            raise OSError(f"its link layer (ARP type {kind}) is neither Ethernet nor plain IP: use --to")
        _wait_for_link(interface)
        self._frame_socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
        self._ip_socket: socket.socket | None = None
        if kind == interfaces.LOOPBACK_HARDWARE:
            # Linux treats an injected IPv4 frame as coming from another machine, and drops it if it is addressed to
            # 127.0.0.0/8 (see route_localnet). That doesn't happen to packets from a raw IP socket.
            self._ip_socket = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
            self._ip_socket.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, interface.encode())
        self._rewriting = wish
        self._ident = 0
        self.broadcasts = 0
        self._sent_at: dict[int, int] = {}
        """When each of the latest datagrams was last sent, by its hash."""

    def is_echo(self, datagram: Datagram) -> bool:
        """Return True if a datagram was captured right after this channel had sent the same between the same ends."""
        sent_at = self._sent_at.get(hash((*endpoints(datagram, UNCHANGED), datagram.data)), 0)
        return 0 <= datagram.nanoseconds - sent_at + ECHO_SLACK < ECHO_NANOSECONDS

    def send(self, message: Outgoing) -> None:
        """Send one message to the interface, in one packet or in fragments."""
        ends = endpoints(message.datagram, self._rewriting)
        is_ipv4 = ":" not in ends.source
        ether_type = ether_type_of(ends)
        header = self._link_header(message, ends, ether_type)
        self._ident += 1
        if len(self._sent_at) >= MAX_REMEMBERED:
            oldest_first = sorted(self._sent_at.items(), key=lambda item: item[1])
            self._sent_at = dict(oldest_first[MAX_REMEMBERED // 2 :])
        self._sent_at[hash((*ends, message.data))] = time.time_ns()
        protocol = 0 if header else ether_type  # without a header, the kernel has to be told what the packet is
        for packet in self._packets(message, ends, header):
            if self._ip_socket and is_ipv4:
                send_with_retries(self._ip_socket.sendto, packet, (ends.destination, 0))
            else:
                send_with_retries(self._frame_socket.sendto, header + packet, (self._name, protocol))
        if header[:6] == BROADCAST:
            self.broadcasts += 1

    def _packets(self, message: Outgoing, ends: Endpoints, link_header: bytes) -> Iterator[bytes]:
        return ip_packets(ends, message.data, self._ident, self._mtu)

    def _link_header(self, message: Outgoing, ends: Endpoints, ether_type: int) -> bytes:
        """Return the Ethernet header for a message, or no bytes if the interface has no link layer."""
        if not self._default_macs:
            return b""
        captured_mac = message.link[:6]
        if captured_mac in self._neighbours and ends.destination == message.datagram.destination:
            return message.link[:-2] + ether_type.to_bytes(2, "big")  # rewriting may have changed the IP version
        return self._default_macs + ether_type.to_bytes(2, "big")

    def wait(self, seconds: float) -> None:
        """Sleep for ``seconds``."""
        while seconds > 0:
            time.sleep(min(seconds, LONGEST_SLEEP))
            seconds -= LONGEST_SLEEP

    def finish(self, patience: float) -> None:
        """Close the sockets. ``patience`` has no effect, because answers are not read here."""
        self._frame_socket.close()
        if self._ip_socket:
            self._ip_socket.close()


class ToInterfaceWithHeaders(ToInterface):
    """The channel for ``--keep-headers``. Whatever the capture doesn't have is filled in as usual."""

    def _packets(self, message: Outgoing, ends: Endpoints, link_header: bytes) -> Iterator[bytes]:
        return packets_like(message.datagram, ends, message.data, self._ident, self._mtu, link_header)

    def _link_header(self, message: Outgoing, ends: Endpoints, ether_type: int) -> bytes:
        is_ethernet = any(self._default_macs)
        if is_ethernet and (macs := kept_macs_and_tags(message.datagram, message.link)):
            return macs + ether_type.to_bytes(2, "big")
        return super()._link_header(message, ends, ether_type)


def _wait_for_link(interface: str) -> None:
    deadline = time.monotonic() + LINK_SECONDS
    while not interfaces.is_running(interface):
        if time.monotonic() > deadline:
            raise OSError("the link is down, so nobody would receive the packets")
        time.sleep(0.05)


def is_loopback(interface: str) -> bool:
    """Return True if packets on the interface stay on this machine. Raises OSError if there is no such interface."""
    return interfaces.hardware(interface) == interfaces.LOOPBACK_HARDWARE


def guard_of_listeners(rewriting: Rewriting, asking: Asking = nullcontext) -> Callable[[Datagram, str | None], bool]:
    """Return the ``allows`` callback of ``Messages`` for a replay to an interface.

    Injected packets may reach a node on this machine. If one listens at a packet's destination, we check its cluster.
    See ``ClusterGuard`` for ``asking``.
    """

    @lru_cache(maxsize=4096)
    def guard_at(ip: str, port: int) -> ClusterGuard | None:
        address = local_address(*rewriting.endpoint(ip, port))
        if address and queue_at(address):
            return ClusterGuard(address, rewriting.cluster_id, asking=asking)
        return None

    def allows(datagram: Datagram, cluster_id: str | None) -> bool:
        guard = guard_at(datagram.destination, datagram.destination_port)
        return guard is None or guard.allows(cluster_id)

    return allows
