# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads from /proc how full the receive queues of this machine's UDP sockets are, and how many datagrams were lost."""

import struct
from pathlib import Path
from typing import NamedTuple

from scapy_chitchat.net.addresses import address_bytes
from scapy_chitchat.net.udp import Address


class Queue(NamedTuple):
    """The state of a UDP socket's receive queue, or the combined state of several sockets at one address."""

    waiting: int
    """Bytes in the queue. The kernel adds about 768 to the size of each datagram."""
    dropped: int
    """Datagrams that were dropped since the socket was opened, because the queue was full."""


class _Socket(NamedTuple):
    place: str
    """The address, as in /proc."""
    queue: Queue
    inode: int


def queue_at(address: Address) -> Queue | None:
    """Return the receive queue of the socket at an address of this machine, or None if /proc lists no such socket."""
    found = _listening(address)
    if not found:
        return None
    waiting = max(listener.queue.waiting for listener in found)
    dropped = sum(listener.queue.dropped for listener in found)
    return Queue(waiting, dropped)


def sockets_at(address: Address) -> set[int]:
    """Return the inodes of the sockets that may receive datagrams to an address of this machine; none without /proc."""
    return {listener.inode for listener in _listening(address)}


def listens_for_all(address: Address) -> bool:
    """Return True if the socket at an address of this machine listens at all addresses, as with ``0.0.0.0``."""
    found = [listener.place for listener in _listening(address)]
    return bool(found) and all(int(place.partition(":")[0], 16) == 0 for place in found)


def _listening(address: Address) -> list[_Socket]:
    """Return the sockets that may receive datagrams to ``address``."""
    host, port = str(address[0]).partition("%")[0], int(address[1])
    places = {f"{_hex(raw)}:{port:04X}" for raw in (address_bytes(host), bytes(4), bytes(16))}
    if ":" not in host:
        mapped = bytes(10) + bytes((255, 255)) + address_bytes(host)
        places.add(f"{_hex(mapped)}:{port:04X}")
    return [*_listed(Path("/proc/net") / name, places) for name in ("udp", "udp6")]


def _hex(raw: bytes) -> str:
    """Return an IP address as /proc writes it: in hexadecimal, each 32 bits in the byte order of this machine."""
    return "".join(f"{word:08X}" for word in struct.unpack(f"={len(raw) // 4}I", raw))


def _listed(table: Path, places: set[str]) -> list[_Socket]:
    try:
        lines = table.read_text().splitlines()[1:]
    except OSError:
        return []
    found = []
    for line in lines:
        _, local, remote, _, queues, _, _, _, _, inode, *_, dropped = line.split()
        if local in places and remote.endswith(":0000"):  # a connected socket wouldn't receive from us
            found.append(_Socket(local, Queue(int(queues.partition(":")[2], 16), int(dropped)), int(inode)))
    return found
