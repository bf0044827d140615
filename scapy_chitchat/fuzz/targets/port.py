# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes sure that whatever listens on the target's UDP port is the node we started, so we never fuzz someone else's.

The port must be free before each start. After the node's first answer, the listening socket should belong to our
process or one of its descendants. If it never has, we assume that a proxy listens for the node, as with Docker.
"""

from __future__ import annotations

import errno
import socket
import time
from ipaddress import ip_address

from scapy_chitchat.fuzz.process import Process, TargetDownError
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.queues import listens_for_all, sockets_at
from scapy_chitchat.net.targets import NoSuchHostError, TargetError, address_of
from scapy_chitchat.net.udp import Address
from scapy_chitchat.util.arguments import check_number, check_type
from scapy_chitchat.wire.protocol import UDP_PORTS

RELEASE_SECONDS = 5.0
"""The longest time that a node may take to release its port after its command has ended."""


class NodePort:
    """The UDP port on which one node after another is started."""

    def __init__(self, address: Address) -> None:
        self.is_indirect = False
        """True if the listener isn't a descendant of the command, as with ``docker run -p``."""
        self._address = address
        self._was_direct = False
        self._was_used = False
        self._unrelated: set[int] = set()
        """Sockets that share the port number but don't receive for this address, such as IPv6-only ones."""

    def require_free(self) -> None:
        """Raise TargetDownError if the port is in use. A node that was just ended gets time to release it."""
        deadline = time.monotonic() + (RELEASE_SECONDS if self._was_used else 0.0)
        while self._is_taken():
            if time.monotonic() >= deadline:
                raise self._taken_error()
            time.sleep(0.002)
        self._was_used = True
        self._unrelated = sockets_at(self._address)

    def require_owner(self, process: Process) -> None:
        """Raise TargetDownError if another process has bound the port while ``process`` was starting."""
        listening = sockets_at(self._address) - self._unrelated
        own = listening & process.sockets()
        others = listening - own
        self._was_direct |= bool(own)
        if self._was_direct and others and process.exit_code is None and others & sockets_at(self._address):
            raise self._taken_error()
        self.is_indirect = not self._was_direct
        process.is_wrapper = not own or process.has_children()

    def _is_taken(self) -> bool:
        """Return True if the port cannot be bound, also because of a socket at 0.0.0.0 or ::, or with SO_REUSEPORT."""
        with socket.socket(socket.AF_INET6 if ":" in self._address[0] else socket.AF_INET, socket.SOCK_DGRAM) as test:
            try:
                test.bind(self._address)
            except OSError as error:  # other errors: a privileged port, or the address of another machine
                return error.errno == errno.EADDRINUSE or (
                    error.errno == errno.EACCES and bool(sockets_at(self._address))
                )
        return False

    def _taken_error(self) -> TargetDownError:
        address = join_address(*self._address[:2])
        if self.is_indirect:
            return TargetDownError(
                f"another process is listening on {address}, possibly a node left over from an earlier start: stop it. "
                "A container only exits on SIGTERM if it was started with docker run --init"
            )
        return TargetDownError(f"another process is listening on {address}: stop it, or use a different address")


def checked_address(address: Address | str, *, allow_remote: bool) -> Address:
    """Return the argument ``address``, a tuple or HOST:PORT, as a tuple. Raises TypeError or ValueError."""
    check_type("allow_remote", allow_remote, int, "True or False")
    if isinstance(address, str):
        try:
            return address_of(address, UDP_PORTS[0], allow_remote=allow_remote)
        except (TargetError, NoSuchHostError) as error:
            raise ValueError(f"address: {error}".replace("--allow-remote", "allow_remote=True")) from None
    if not (isinstance(address, tuple) and len(address) in (2, 4) and isinstance(address[0], str)):
        raise TypeError(f'address must be "HOST:PORT" or (host, port), not {address!r}')
    check_number("the port in address", address[1], 0, 65535, whole=True)
    return address


def free_address(address: Address) -> Address:
    """Return an address on the same host with an unused port."""
    with socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, socket.SOCK_DGRAM) as unused:
        unused.bind((address[0], 0, *address[2:]))
        free: Address = unused.getsockname()
        return free


def is_reachable(address: Address) -> bool:
    """Return True if other machines can reach a program at this address, as far as this machine knows."""
    return not ip_address(str(address[0]).partition("%")[0]).is_loopback or listens_for_all(address)
