# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps a test's datagrams on this machine, even if the ``--allow-remote`` guard is broken.

This replaces the methods of Python's sockets, so it works on every system and without root, but only in the test's own
process. If a subprocess or a real node gets to see another machine's address, run it in a network namespace.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from ipaddress import ip_address
from typing import Any

import pytest

_ADDRESS_POSITIONS = {"send": None, "sendall": None, "sendto": -1, "sendmsg": 3}
"""The methods that send, and which of their arguments is the destination."""


def confine_to_loopback(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the test fail, before anything is sent, if it sends a datagram or a raw packet beyond loopback."""
    for name, position in _ADDRESS_POSITIONS.items():
        if hasattr(socket.socket, name):  # Windows has no sendmsg
            monkeypatch.setattr(socket.socket, name, _checked(getattr(socket.socket, name), position))


def _checked(send: Callable[..., Any], position: int | None) -> Callable[..., Any]:
    def checked_send(sock: socket.socket, *arguments: Any) -> Any:
        if sock.type != socket.SOCK_STREAM:
            has_address = position is not None and position < len(arguments)
            _check(sock, arguments[position] if has_address else None)
        return send(sock, *arguments)

    return checked_send


def _check(sock: socket.socket, address: Any) -> None:
    """Fail if the destination isn't loopback. ``address``: None if the socket's own destination is used."""
    if sock.family in (socket.AF_INET, socket.AF_INET6):
        destination = (address or sock.getpeername())[0]
        is_allowed = _is_loopback(destination)
    elif sock.family == getattr(socket, "AF_PACKET", None):
        destination = (address or sock.getsockname())[0]
        is_allowed = destination == "lo"
    else:
        return
    if not is_allowed:
        # The product can't swallow this, because it isn't an Exception.
        pytest.fail(f"the test tried to send to {destination}, which is not loopback")


def _is_loopback(host: str) -> bool:
    """Decide without the product's own check, which is the thing that may be broken."""
    try:
        ip = ip_address(host)
    except ValueError:
        return host == "localhost"
    ip = getattr(ip, "ipv4_mapped", None) or ip
    return ip.is_loopback or ip.is_unspecified
