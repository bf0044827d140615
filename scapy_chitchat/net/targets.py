# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts targets such as ``HOST:PORT`` to socket addresses, and checks that these are on this machine."""

import re
import socket
from functools import lru_cache
from ipaddress import ip_address
from typing import cast

from scapy_chitchat.net.addresses import as_in_packets, join_address, split_address
from scapy_chitchat.net.udp import Address


class TargetError(ValueError):
    """A target is not of the form HOST:PORT, or it is not on this machine."""


class NoSuchHostError(Exception):
    """The host name of a target has no address. The message is one line."""


def split_target(target: str, default_port: int) -> tuple[str, int]:
    """Split ``HOST:PORT``, ``[IPV6]:PORT`` or a bare host into host and port. Raises TargetError if it is invalid."""
    if re.fullmatch(r"0*[1-9][0-9]{0,6}", target):  # the resolver would read 7280 as the address 0.0.28.112
        raise TargetError(f"{target!r} is not of the form HOST:PORT: a port needs a host, as in 127.0.0.1:{target}")
    try:
        host, port = split_address(target)
    except ValueError as error:
        raise TargetError(str(error)) from None
    if not host or port == 0:
        raise TargetError(f"{target!r} is not of the form HOST:PORT")
    return host, port or default_port


def addresses_of(target: str, default_port: int, *, allow_remote: bool = False) -> list[Address]:
    """Return the socket addresses of a target, such as ``HOST:PORT``. Raises NoSuchHostError if the host name has none.

    Raises TargetError if an address is not on this machine, unless ``allow_remote`` is set.
    """
    host, port = split_target(target, default_port)
    try:
        found = socket.getaddrinfo(host, port, type=socket.SOCK_DGRAM)
    except (OSError, UnicodeError) as error:
        raise NoSuchHostError(f"{host}: {getattr(error, 'strerror', None) or 'no such name'}") from None
    addresses = [cast(Address, address) for *_, address in found]  # others are for a Python built without IPv6
    away = [str(address[0]) for address in addresses if not is_here(address)]
    if away and not allow_remote:
        raise TargetError(f"{target}: {away[0]} is not on this machine; to send there, add --allow-remote")
    return addresses


def address_of(target: str, default_port: int, *, allow_remote: bool = False) -> Address:
    """Return one result of ``addresses_of``, which has the same arguments and errors. IPv4 is preferred."""
    addresses = addresses_of(target, default_port, allow_remote=allow_remote)
    return min(addresses, key=len)  # IPv4 socket addresses have two items, and IPv6 ones have four


def target_text(address: Address) -> str:
    """Return a socket address as a target, ``IP:PORT``. A link-local address keeps its zone."""
    ip, port = socket.getnameinfo(address, socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)
    return join_address(ip, int(port))


def is_here(address: Address) -> bool:
    """Return True if a socket address belongs to this machine. A link-local one does so only in its zone."""
    host = as_in_packets(address[0])
    ip = ip_address(host)
    if ip.is_loopback or ip.is_unspecified:
        return True
    with socket.socket(socket.AF_INET6 if ip.version == 6 else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect((host, 9, *address[2:]) if ip.version == 6 else (host, 9))  # with UDP, nothing is sent
        except OSError:
            return False
        # The kernel only picks the destination as the source address if it is one of our own.
        return ip_address(as_in_packets(probe.getsockname()[0])) == ip


def local_address(ip: str, port: int) -> Address | None:
    """Return the socket address for an IP address and port from a packet, or None if it isn't on this machine."""
    candidates: list[Address]
    if ":" not in ip:
        candidates = [(ip, port)]
    elif ip_address(ip).is_link_local:  # packets don't carry the zone, so try each interface
        candidates = [(ip, port, 0, zone) for zone, _ in socket.if_nameindex()]
    else:
        candidates = [(ip, port, 0, 0)]
    return next(filter(is_here, candidates), None)


@lru_cache(maxsize=4096)
def stays_here(address: str, own: str = "") -> bool:
    """Return True if gossip to ``address`` stays on this machine, where it reaches no real cluster.

    A node sends gossip to each address that it reads in messages. ``own``: the gossip address of this node. The result
    is True for loopback addresses, and for ``own`` if this machine has it, because only the node itself listens there.
    """
    ip = ip_address(split_address(as_in_packets(address))[0])
    if ip.is_loopback:
        return True
    return address == own and not ip.is_unspecified and is_here((str(ip), 0))


def socket_address(address: Address | str, default_port: int) -> Address:
    """Return HOST:PORT as a tuple, or a tuple as it is. The host may be any machine."""
    return address_of(address, default_port, allow_remote=True) if isinstance(address, str) else address
