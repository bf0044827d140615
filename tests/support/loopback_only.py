# SPDX-License-Identifier: GPL-2.0-or-later
"""Fails a test before it can send a datagram to another machine, or to a cluster on the developer's own machine.

This replaces the methods of Python's sockets, so it works on every system and without root, but only in the test's own
process. If a subprocess or a real node could send to such an address, use the ``private_network`` fixture.
"""

import socket
import threading
from collections.abc import Callable
from ipaddress import ip_address
from typing import Any

import pytest

from tests.support.private_network import is_in_private_network

GOSSIP_PORT = 7280
"""The port of the README's example cluster, and of the nodes in our captures."""

_ADDRESS_POSITIONS = {"send": None, "sendall": None, "sendto": -1, "sendmsg": 3}
"""The methods that send, and which of their arguments is the destination."""


def confine_to_loopback(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Block forbidden datagrams and raw packets, and make the test fail.

    Failing in another thread only ends that thread. The reasons for those failures are added to the list that this
    function returns, which the caller should check after the test.
    """
    test_thread = threading.current_thread()
    blocked_in_threads: list[str] = []

    def checked(send: Callable[..., Any], position: int | None) -> Callable[..., Any]:
        def checked_send(sock: socket.socket, *arguments: Any) -> Any:
            has_address = position is not None and position < len(arguments)
            if violation := _violation(sock, arguments[position] if has_address else None):
                if threading.current_thread() is not test_thread:
                    blocked_in_threads.append(violation)
                pytest.fail(violation)  # The product can't swallow this, because it isn't an Exception.
            return send(sock, *arguments)

        return checked_send

    for name, position in _ADDRESS_POSITIONS.items():
        if hasattr(socket.socket, name):  # Windows has no sendmsg
            monkeypatch.setattr(socket.socket, name, checked(getattr(socket.socket, name), position))
    return blocked_in_threads


def _violation(sock: socket.socket, address: Any) -> str | None:
    """Return why this may not be sent, or None if it may. ``address`` is None for a connected socket."""
    if sock.type == socket.SOCK_STREAM:
        return None
    if sock.family in (socket.AF_INET, socket.AF_INET6):
        destination, port, *_ = address or sock.getpeername()
        is_loopback = _is_loopback(destination)
        is_raw = sock.type == socket.SOCK_RAW
    elif sock.family == getattr(socket, "AF_PACKET", None):
        destination, port = (address or sock.getsockname())[0], None
        is_loopback = destination == "lo"
        is_raw = True
    else:
        return None

    if not is_loopback:
        return f"the test tried to send to {destination}, which is not loopback"
    if is_raw and not is_in_private_network():  # its port is somewhere inside the packet
        return "the test tried to send a raw packet, which needs the private_network fixture"
    if port == GOSSIP_PORT and not is_in_private_network():
        return f"the test tried to send to port {port} of {destination}, which needs the private_network fixture"
    return None


def _is_loopback(host: str) -> bool:
    """Decide without the product's own check, which is the thing that may be broken."""
    try:
        ip = ip_address(host)
    except ValueError:
        return host == "localhost"
    ip = getattr(ip, "ipv4_mapped", None) or ip
    return ip.is_loopback or ip.is_unspecified
