# SPDX-License-Identifier: GPL-2.0-or-later
"""UDP sockets for talking to one node."""

import errno
import socket
import struct
import sys
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from typing import Any

type Address = tuple[str, int] | tuple[str, int, int, int]
"""An address of ``socket``: host and port, and two more items for IPv6."""

LARGEST_DATAGRAM = 65535
"""The most bytes that a datagram can have."""
BUFFER_SIZE = 4 * 1024 * 1024
"""The requested size of the buffers for sending and receiving, in bytes. The system may give less."""
MACOS_DATAGRAM_LIMIT = 9216
"""The largest datagram that macOS can send (``net.inet.udp.maxdgram``), with the default send buffer."""
FULL_QUEUE_SECONDS = 2.0
"""How long to keep retrying a packet while the interface's send queue is full."""
_RETRY_INTERVAL = 0.001
"""Seconds between two such attempts."""
_MAX_MTU_REPORTS = 16
"""How many times in a row EMSGSIZE can be about earlier datagrams, before we conclude that it is about this one."""
_IP_MTU_DISCOVER, _IP_PMTUDISC_DONT = 10, 0
"""The Linux socket option and the value that let routers fragment an IPv4 packet, instead of dropping it."""
_SO_MEMINFO = 55
_MEMORY_INFO = struct.Struct("@32xI")
"""Picks SK_MEMINFO_DROPS out of that option's value (linux/sock_diag.h)."""


def _with_unix_error[Result](call: Callable[..., Result], *arguments: Any) -> Result:
    """Return the result of a socket's method. Raise ConnectionRefusedError in place of Windows' WSAECONNRESET."""
    try:
        return call(*arguments)
    except ConnectionResetError:
        raise ConnectionRefusedError(errno.ECONNREFUSED, "Connection refused") from None


def send_with_retries(send: Callable[..., int], *arguments: Any) -> int:
    """Call a socket's ``send`` or ``sendto``, and retry for up to FULL_QUEUE_SECONDS while it fails with ENOBUFS.

    That is how macOS reports a full send queue, as do Linux's packet sockets. The queue belongs to the interface, so
    ``select`` can't wait for it.
    """
    deadline = time.monotonic() + FULL_QUEUE_SECONDS
    while True:
        try:
            return send(*arguments)
        except OSError as error:
            if error.errno != errno.ENOBUFS or time.monotonic() >= deadline:
                raise
        time.sleep(_RETRY_INTERVAL)


class _UdpSocket(socket.socket):
    """A UDP socket that behaves the same on every system.

    It waits for a full send queue, and raises ConnectionRefusedError if an earlier datagram reached a closed port.
    If an earlier one was too large for a router, it only counts that.
    """

    mtu_reports = 0
    """How often the system has reported that a router dropped a datagram for its size. It fragments the later ones."""

    def recv(self, *arguments: Any) -> bytes:
        return self._call(super().recv, *arguments)

    def recvfrom(self, *arguments: Any) -> tuple[bytes, Any]:
        return self._call(super().recvfrom, *arguments)

    def send(self, *arguments: Any) -> int:
        return self._call(send_with_retries, super().send, *arguments)

    def sendto(self, *arguments: Any) -> int:
        return self._call(send_with_retries, super().sendto, *arguments)

    def _call[Result](self, method: Callable[..., Result], *arguments: Any) -> Result:
        """Call one of the socket's methods, and call it again if it only failed with a report from a router."""
        for _ in range(_MAX_MTU_REPORTS):
            try:
                return _with_unix_error(method, *arguments)
            except OSError as error:
                if error.errno != errno.EMSGSIZE:
                    raise
            self.mtu_reports += 1
        self.mtu_reports -= _MAX_MTU_REPORTS  # those weren't reports: this datagram is too large for any path
        return _with_unix_error(method, *arguments)


def dropped_by_routers(opened: socket.socket) -> int:
    """Return how many of a socket's datagrams are known to have been too large for the path. There may be more.

    The number only goes up when the socket is used. It only concerns IPv6, where routers can't fragment.
    """
    return opened.mtu_reports if isinstance(opened, _UdpSocket) else 0


def dropped_on_arrival(opened: socket.socket) -> int:
    """Return how many datagrams a socket has lost to a full buffer or bad checksums. It's 0 except on Linux."""
    if sys.platform == "linux":
        with suppress(OSError):  # before Linux 4.12, or the socket is closed
            dropped: int = _MEMORY_INFO.unpack(opened.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _MEMORY_INFO.size))[0]
            return dropped
    return 0


def connected_to(address: Address) -> socket.socket:
    """Return a UDP socket that sends to one address and receives only from there. Raises OSError."""
    connected = udp_socket(socket.AF_INET6 if len(address) == 4 else socket.AF_INET)
    try:
        connected.connect(address)
        if connected.getsockname()[:2] != connected.getpeername()[:2]:
            return connected
        # Nothing is listening there, and the system happened to give us that very port, so we would receive our own
        # datagrams. Keeping this socket open forces the next one onto a different port.
        other = connected_to(address)
    except OSError:
        connected.close()
        raise
    connected.close()
    return other


def udp_socket(family: int) -> socket.socket:
    """Return a new UDP socket with large buffers. Without them, macOS sends no datagram of more than 9,216 bytes.

    Use it for everything that sends or receives: whenever the system reports a closed port, this socket raises
    ConnectionRefusedError. Linux only reports one to a connected socket, or to one with IP_RECVERR (see ``Line``).
    """
    opened = _UdpSocket(family, socket.SOCK_DGRAM)
    _enlarge_buffer(opened, socket.SO_RCVBUF)
    _enlarge_buffer(opened, socket.SO_SNDBUF)
    if sys.platform == "linux":
        opened.setsockopt(socket.IPPROTO_IP, _IP_MTU_DISCOVER, _IP_PMTUDISC_DONT)
    return opened


def _enlarge_buffer(opened: socket.socket, option: int) -> None:
    """Ask for a buffer of up to BUFFER_SIZE. Linux shrinks a request that is too large, but BSD kernels refuse it."""
    size = BUFFER_SIZE
    while size >= LARGEST_DATAGRAM:
        with suppress(OSError):
            opened.setsockopt(socket.SOL_SOCKET, option, size)
            return
        size //= 2


def listener_beside(connected: socket.socket) -> socket.socket | None:
    """Return a non-blocking socket that receives what anyone but its peer sends to a connected socket's port.

    The connected socket still gets its peer's datagrams and errors. Return None if the system can't share a port that
    way. Only Linux is known to.
    """
    if sys.platform != "linux":
        return None
    listener = udp_socket(connected.family)
    listener.setblocking(False)
    try:
        for opened in (connected, listener):
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, True)
        listener.bind(connected.getsockname())
    except OSError:
        listener.close()
        return None
    finally:
        connected.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, False)  # so that nobody else can share the port
    return listener


IP_RECVERR, IPV6_RECVERR = 11, 25
"""Linux socket options that report a closed port even on an unconnected socket."""


class Line(AbstractContextManager["Line"]):
    """A UDP socket that sends to one address and receives answers from any address. Receiving never blocks.

    A node that listens on all of its machine's addresses may answer from a different one than we sent to. Such answers
    are only received on Linux.
    """

    def __init__(self, address: Address) -> None:
        """Open a UDP socket that sends to ``address``. Raises OSError if there is no route to it."""
        opened = connected_to(address)
        self.address: Address = opened.getpeername()
        if sys.platform == "linux":
            opened = _unconnected(opened)
        opened.setblocking(False)
        self._socket = opened
        self.own_address: Address = opened.getsockname()

    def send(self, data: bytes) -> None:
        """Send one datagram. Raises OSError, such as BlockingIOError if the system has no space for it.

        ConnectionRefusedError means that an earlier datagram reached a port where nobody listens.
        """
        try:
            if sys.platform == "linux":
                self._socket.sendto(data, self.address)
            else:
                self._socket.send(data)
        except ConnectionRefusedError:
            self._forget_errors()
            raise

    def receive(self) -> tuple[bytes, Address] | None:
        """Return the next datagram and its sender, or None if none is waiting. Raises OSError, as ``send`` does."""
        try:
            return self._socket.recvfrom(LARGEST_DATAGRAM)
        except BlockingIOError:
            self._forget_errors()
            return None
        except OSError:
            self._forget_errors()
            raise

    def _forget_errors(self) -> None:
        """Empty the socket's queue of errors. Otherwise, ``select`` would always report the socket as readable."""
        if sys.platform == "linux":
            with suppress(BlockingIOError):
                while True:
                    self._socket.recvmsg(1, 512, socket.MSG_ERRQUEUE)

    def fileno(self) -> int:
        """Return the file descriptor, which ``select`` needs."""
        return self._socket.fileno()

    def close(self) -> None:
        """Close the UDP socket."""
        self._socket.close()

    def __exit__(self, *_: object) -> None:
        self.close()


def _unconnected(connected: socket.socket) -> socket.socket:
    """Close a connected socket. Return one that receives from every sender, at the same IP address and a new port."""
    own, peer = connected.getsockname(), connected.getpeername()
    held = [connected]  # rejected sockets stay open until the end, so that we don't get the same port again
    try:
        while True:
            opened = udp_socket(connected.family)
            held.append(opened)
            opened.setsockopt(socket.IPPROTO_IP, IP_RECVERR, 1)
            if connected.family == socket.AF_INET6:
                opened.setsockopt(socket.IPPROTO_IPV6, IPV6_RECVERR, 1)
            opened.bind((own[0], 0, *own[2:]))
            if opened.getsockname()[1] != peer[1]:  # otherwise we might receive our own datagrams
                return held.pop()
    finally:
        for unused in held:
            unused.close()
