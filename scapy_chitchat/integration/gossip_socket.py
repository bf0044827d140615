# SPDX-License-Identifier: GPL-2.0-or-later
"""A Scapy socket on top of an ordinary UDP socket. socket_requests.py helps its ``sr()`` to pair the responses."""

import socket
import time
from ipaddress import ip_address
from typing import Any, cast

from scapy.error import log_runtime
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.packet import Packet, Raw
from scapy.plist import PacketList, QueryAnswer, SndRcvList
from scapy.supersocket import SuperSocket

from scapy_chitchat.integration.socket_requests import PairingSession, SocketRequests, UnsentRequests
from scapy_chitchat.net.addresses import split_address
from scapy_chitchat.net.backlog import Backlog, receive
from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from scapy_chitchat.net.udp import LARGEST_DATAGRAM, dropped_on_arrival, udp_socket
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.encoding.headers import looks_like_message
from scapy_chitchat.wire.layers import Chitchat
from scapy_chitchat.wire.messages.pairing import KeepsRequests
from scapy_chitchat.wire.protocol import UDP_PORTS


class GossipSocket(SuperSocket, KeepsRequests):
    """A UDP socket that lets Scapy send and receive packets without root.

    ``listen``: the local ``HOST:PORT`` to bind to. Use port 0 to pick a free port.

    Its ``sr`` and ``sr1`` methods work like those of Scapy's sockets. Packets are sent from the socket, so you
    don't have to set their source address or port. Both discard any datagrams that arrived before the call. They
    raise OSError if no request can be sent. If only some of them can't, you get a warning. Without a timeout, the
    error is raised instead.
    """

    nonblocking_socket = True  # otherwise Scapy adds a pipe to select(), which on Windows takes only sockets

    def __init__(self, listen: str) -> None:
        host, port = split_address(listen)
        self.ins = self.outs = udp_socket(socket.AF_INET6 if ":" in host else socket.AF_INET)
        self._backlog = Backlog(self.ins)
        self._is_in_sr = False
        """While ``sr`` runs, responses can arrive faster than Scapy pairs them, so we collect them at every chance."""
        self._unsent = UnsentRequests(must_stop=False)
        self._leaves_raw = False
        self.sent_in_sr = {}
        try:
            self.ins.bind((host, UDP_PORTS[0] if port is None else port))
        except OSError:
            self.close()
            raise

    @staticmethod
    def select(sockets: list[SuperSocket], remain: float | None = None) -> list[SuperSocket]:
        """Return the sockets that have a datagram. Wait at most 50 ms, so that Scapy notices when it is to stop."""
        with_backlog: list[SuperSocket] = [sock for sock in sockets if isinstance(sock, GossipSocket) and sock._backlog]
        return with_backlog or SuperSocket.select(sockets, 0.05 if remain is None else min(remain, 0.05))

    def recv(self, x: int = LARGEST_DATAGRAM, **kwargs: object) -> Packet | None:
        """Return the next datagram as a dissected packet. ``x``: the largest number of bytes to receive."""
        pkt = self._receive(x)
        if pkt is None or self._leaves_raw or self._is_in_sr:  # sr() only dissects once all responses are in
            return pkt
        return _dissected(pkt)

    def recv_undissected(self) -> Packet | None:
        """Return the next datagram as IP, UDP and Raw. Our sessions call this, since they only need the bytes."""
        self._leaves_raw = True
        try:
            return self.recv()  # a subclass may have its own
        finally:
            self._leaves_raw = False

    def _receive(self, x: int) -> Packet | None:
        if self._is_in_sr:
            self._backlog.collect()
            arrival = self._backlog.take()
        else:
            arrival = self._backlog.take() or receive(self.ins)
        if arrival is None:
            return None
        host, port, *_ = arrival.sender
        own_host, own_port, *_ = self.ins.getsockname()
        ip = IPv6 if ":" in host else IP
        stack = ip(src=host, dst=own_host)
        stack.add_payload(UDP(sport=port, dport=own_port))  # each / would copy all the layers
        stack.add_payload(Raw(arrival.data[:x]))
        # A new layer shares its default values with its class, so setting pkt.flags.DF would affect every IP().
        pkt: Packet = stack.copy()
        pkt.time = arrival.time
        return pkt

    def send(self, x: Packet) -> int:
        """Send the UDP payload of the packet ``x`` to its destination address and port, and set its ``sent_time``.

        The Ethernet padding of a captured packet isn't sent. As long as the UDP length is set, any ``Padding`` layer is
        treated that way, unless that length includes it. So to send trailing bytes, add a ``Raw`` layer.

        Raises OSError if it can't be sent, for example to another host from a socket that is bound to loopback.
        """
        try:
            return self._send_payload(x)
        except Exception as error:
            x.sent_time = None
            if not self._is_in_sr:
                raise
            if UDP in x:
                self.sent_in_sr[id(x[UDP].payload)] = b""  # so that it isn't credited with another one's response
            self._unsent.add(error)
            return 0

    def _send_payload(self, x: Packet) -> int:
        ip, udp = ip_packet_in(x), x[UDP]
        data = udp.payload.do_build()  # unlike bytes(), this refuses to lose the rest of a partly read message
        padding = udp.payload.build_padding()
        # We can't simply cut at the UDP length, which is stale if the payload was replaced.
        if not isinstance(udp.len, int) or udp.len == UDP_HEADER_SIZE + len(data) + len(padding):
            data += padding
        if self._is_in_sr:
            self._backlog.collect()
            self.sent_in_sr[id(udp.payload)] = data
        x.sent_time = time.time()  # before sending, or the response could seem to be older than the request
        host = str(ip.dst)  # this resolves a host name
        try:
            return cast(socket.socket, self.outs).sendto(data, (host, udp.dport))
        except OSError as error:
            raise type(error)(error.errno, self._why_unsent(len(data), host, error)) from None

    def _why_unsent(self, size: int, host: str, error: OSError) -> str:
        own_host = self.ins.getsockname()[0]
        reason = f"can't send {counted(size, 'byte')} from {own_host} to {host}: {error.strerror}"
        own, destination = ip_address(own_host), ip_address(host)
        is_confined = own.is_loopback and not destination.is_loopback
        if is_confined or own.version != destination.version:
            any_address = "0.0.0.0:0" if destination.version == 4 else "[::]:0"
            reason += f'; to reach that host, use GossipSocket("{any_address}")'
        return reason

    def sr(self, pkt: Any, *args: Any, **kwargs: Any) -> tuple[SndRcvList, PacketList]:
        """Send the packets ``pkt`` from this socket, and return those that were answered and those that weren't.

        Raises the error from ``send`` if no packet could be sent, or if one couldn't and there is no timeout.
        """
        requests = SocketRequests(pkt, *self.ins.getsockname()[:2])
        pairing = PairingSession(kwargs.get("session"))
        kwargs["session"] = pairing

        def for_caller(received: Packet) -> Packet:
            return _dissected(pairing.as_received(received))

        if stop_filter := kwargs.get("stop_filter"):
            kwargs["stop_filter"] = lambda received: stop_filter(for_caller(received))
        timeout = args[0] if args else kwargs.get("timeout")
        would_wait_forever = timeout is None or timeout < 0
        self._unsent = UnsentRequests(must_stop=would_wait_forever or bool(kwargs.get("chainEX")))
        answered, unanswered = self._sr_with_backlog(requests, *args, **kwargs)
        self._unsent.report(answered, unanswered)
        answered.res = [QueryAnswer(requests.as_given(sent), for_caller(answer)) for sent, answer in answered]
        unanswered.res = [requests.as_given(sent) for sent in unanswered]
        if isinstance(pkt, Packet):  # Scapy only sends copies of a packet that isn't in a list
            copies = [*(pair.query for pair in answered), *unanswered]
            pkt.sent_time = max((copy.sent_time for copy in copies if copy.sent_time), default=None)
        return answered, unanswered

    def _sr_with_backlog(self, *args: Any, **kwargs: Any) -> tuple[SndRcvList, PacketList]:
        """Run Scapy's ``sr``, and warn if we couldn't keep up, since the node would otherwise get the blame."""
        self._backlog.discard()  # what is already here can't be a response
        dropped_before = dropped_on_arrival(self.ins)
        self._is_in_sr = True
        try:
            answered, unanswered = super().sr(*args, **kwargs)
        finally:
            self._is_in_sr = False
            self.sent_in_sr.clear()
        dropped = dropped_on_arrival(self.ins) - dropped_before
        if dropped > 0:
            log_runtime.warning(
                "This socket dropped %s, because of bad checksums or a full buffer, so some requests may only seem "
                "unanswered. If the checksums are right, slow down with inter=, or raise net.core.rmem_max.",
                counted(dropped, "datagram"),
            )
        return answered, unanswered

    def sr1(self, pkt: Any, *args: Any, **kwargs: Any) -> Packet | None:
        """Send the packets ``pkt`` as ``sr`` does, and return the first response, or None if there wasn't any."""
        kwargs.setdefault("threaded", False)  # as in Scapy's own sr1
        answered, _ = self.sr(pkt, *args, **kwargs)
        return answered[0].answer if answered else None


def _dissected(pkt: Packet) -> Packet:
    """Dissect a packet's Raw payload in place if it is gossip, and return the packet."""
    udp = pkt.getlayer(UDP)
    if udp is None or type(udp.payload) is not Raw:  # the caller's own session has seen to it
        return pkt
    data = udp.payload.load
    if looks_like_message(data, at_home=True):
        udp.remove_payload()
        udp.add_payload(Chitchat(data))
    return pkt


def udp_payload_of(pkt: Packet) -> bytes:
    """Return the bytes that follow a packet's UDP header."""
    return bytes(pkt[UDP].payload)


def ip_packet_in(pkt: Packet) -> Packet:
    """Return the part of a packet from its IP header on. Raises IndexError, as Scapy does, if it has none."""
    found: Packet = pkt[IP] if IP in pkt else pkt[IPv6]
    return found
