# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets ``GossipSocket.sr()`` find the responses to requests whose source isn't the socket's own address.

A UDP socket ignores the source in a packet, so the response comes back to the socket. Scapy, however, looks for one
that is addressed to that source. We therefore give Scapy a *stand-in* for the request, which has the socket's address.
"""

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any

from scapy.base_classes import Net
from scapy.error import log_runtime
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.packet import Packet, Raw
from scapy.plist import PacketList, SndRcvList
from scapy.sessions import DefaultSession
from scapy.supersocket import SuperSocket

from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.encoding.headers import looks_like_message
from scapy_chitchat.wire.messages.pairing import is_response, mismatched_ports


class SocketRequests:
    """The ``packets`` of one ``sr()``, as they leave a socket that is bound to ``host`` and ``port``."""

    def __init__(self, packets: Any, host: str, port: int) -> None:
        self._packets, self._host, self._port = packets, host, port
        self.originals: dict[int, Packet] = {}
        """The caller's packets, by the ``id`` of their stand-ins. Scapy keeps those alive until it returns."""

    def __iter__(self) -> Iterator[Packet]:
        """Yield one request at a time, because the caller's generator may depend on the previous one being sent."""
        seen: dict[int, Packet] = {}  # holding on to a packet keeps its id from being reused
        for packet in chain.from_iterable(map(_one_per_host, self._packets)):
            # A packet only has one sent_time, so each repetition needs a copy, or round-trip times would be negative.
            request = packet.copy() if id(packet) in seen else packet
            seen[id(packet)] = packet
            yield self._from_socket(request)

    def __len__(self) -> int:
        """Return what ``len`` gives for the packets. Scapy needs this for a negative ``retry``."""
        return len(self._packets)

    def _from_socket(self, packet: Packet) -> Packet:
        ip: Any = packet.getlayer(IPv6 if ":" in self._host else IP)
        if ip is None or UDP not in ip:
            return packet  # sending it will fail, and say why
        host, port = ip.src, ip[UDP].sport
        is_fixed = isinstance(host, str) and isinstance(port, int)  # comparing a random value would draw it
        has_host_name = isinstance(ip.dst, Net)
        has_link_layer = ip is not packet  # responses don't have one, so Scapy wouldn't pair them
        if is_fixed and (host, port) == (self._host, self._port) and not has_link_layer and not has_host_name:
            return packet
        stand_in: Packet = ip.copy()
        stand_in.src, stand_in[UDP].sport = self._host, self._port
        if has_host_name:
            stand_in.dst = str(ip.dst)
        self.originals[id(stand_in)] = packet
        return stand_in

    def as_given(self, request: Packet) -> Packet:
        """Return the caller's own packet for a request in Scapy's results, with the time at which it was sent."""
        given = self.originals.get(id(request), request)
        given.sent_time = request.sent_time
        return given


class UnsentRequests:
    """The errors of the requests that one ``sr()`` couldn't send. Scapy would only log the first, and stop sending."""

    def __init__(self, *, must_stop: bool) -> None:
        """``must_stop``: end the call at the first error, and raise that."""
        self._must_stop = must_stop
        self._first_error: Exception | None = None

    def add(self, error: Exception) -> None:
        """Record an error. Call this from ``send``."""
        self._first_error = self._first_error or error
        if self._must_stop:
            raise SystemExit  # the only exception that ends Scapy's sending without a traceback

    def report(self, answered: SndRcvList, unanswered: PacketList) -> None:
        """Raise the first error, or only warn about it if the results are still useful."""
        if self._first_error is None:
            return
        unsent = sum(request.sent_time is None for request in unanswered)
        has_sent_any = bool(answered) or unsent < len(unanswered)
        if self._must_stop or not has_sent_any:
            raise self._first_error
        if unsent:  # otherwise a retry has sent them
            count = counted(unsent, "unanswered request")
            log_runtime.warning("%s couldn't be sent. The first error was: %s", count, self._first_error)


def _one_per_host(packet: Packet) -> Iterable[Packet]:
    """Return a packet for each address if the destination is a subnet. Scapy doesn't expand the packets in a list."""
    destinations = [layer.fields.get("dst") for layer in packet.iterpayloads()]
    is_for_subnet = any(isinstance(hosts, Net) and hosts.count > 1 for hosts in destinations)
    return packet if is_for_subnet else [packet]


class _PairedBytes(Raw):
    """A UDP payload that is paired by its port, and by its header if it has one."""

    def answers(self, other: Packet) -> bool:
        if looks_like_message(self.load, at_home=True):
            return is_response(self, other)
        return mismatched_ports(self, other) is None  # it may be a signed or encrypted response


class PairingSession(DefaultSession):
    """Keeps Raw payloads from Scapy's pairing, in which they answer any request, even one to a hung node.

    ``session``: the caller's own session or its class, if any, which gets each packet first.
    """

    def __init__(self, session: Any) -> None:
        super().__init__()
        self._session = session if isinstance(session, DefaultSession) else (session or DefaultSession)()
        self._copies: dict[int, tuple[Packet, Packet]] = {}
        """Each copy and its original, by the ``id`` of the copy."""

    def recv(self, sock: SuperSocket, **options: Any) -> Iterator[Packet]:
        """Yield the next packets from the caller's session, ready for pairing."""
        return map(self.process, self._session.recv(sock, **options))

    def process(self, pkt: Packet) -> Packet:
        """Return a packet as it is, or a copy if it has a Raw payload that we need to replace."""
        udp = pkt.getlayer(UDP)
        if udp is None or type(udp.payload) is not Raw:
            return pkt
        copy: Packet = pkt.copy()
        copied_udp = copy[UDP]
        copied_udp.remove_payload()
        copied_udp.add_payload(_PairedBytes(load=udp.payload.load))
        self._copies[id(copy)] = copy, pkt
        return copy

    def as_received(self, pkt: Packet) -> Packet:
        """Return a packet from ``process`` as the socket returned it, which is what the caller expects to see."""
        _, original = self._copies.get(id(pkt), (None, pkt))
        return original
