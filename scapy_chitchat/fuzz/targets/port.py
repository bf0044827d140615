# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes sure that whatever listens on the target's UDP port is the node we started, so we never fuzz someone else's.

The port must be free before each start. After the node's first answer, the listening socket should belong to our
process or one of its descendants. If it never has, we assume that a proxy listens for the node, as with Docker.
"""

import errno
import random
import socket
import time
from collections.abc import Iterator
from ipaddress import ip_address
from typing import cast

from scapy_chitchat.fuzz.process import Process, TargetDownError
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.net.queues import listens_for_all, sockets_at
from scapy_chitchat.net.targets import NoSuchHostError, TargetError, address_of
from scapy_chitchat.net.udp import Address
from scapy_chitchat.util.arguments import check_number, check_type
from scapy_chitchat.wire.protocol import UDP_PORTS

RELEASE_SECONDS = 5.0
"""The longest time that a node may take to release its port after its command has ended."""

NODE_PORTS = range(10_000, 20_000)
"""The ports that we choose for nodes. By default they aren't ephemeral, so new sockets don't take a stopped node's."""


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
        """Raise TargetDownError if the port is in use. A node that was just stopped gets some time to release it."""
        grace_period = RELEASE_SECONDS if self._was_used else 0.0
        deadline = time.monotonic() + grace_period
        while self._is_taken():
            if time.monotonic() >= deadline:
                raise self._taken_error()
            time.sleep(0.002)
        self._was_used = True
        self._unrelated = sockets_at(self._address)

    def require_owner(self, process: Process) -> None:
        """Raise TargetDownError if another process took the port. Also record whether ``process`` is a wrapper."""
        listening = sockets_at(self._address) - self._unrelated
        own = listening & process.sockets()
        foreign = listening - own
        if own:
            self._was_direct = True
        # If our process has just exited or closed its socket, that socket looks foreign too. So look again.
        seems_taken = self._was_direct and foreign and process.exit_code is None
        if seems_taken and foreign & sockets_at(self._address):
            raise self._taken_error()
        self.is_indirect = not self._was_direct
        process.is_wrapper = not own or process.has_children()

    def _is_taken(self) -> bool:
        error = _bind_error(self._address)
        if error == errno.EACCES:  # a privileged port, which the node may still be allowed to use
            return bool(sockets_at(self._address))
        return error == errno.EADDRINUSE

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


def free_addresses(address: Address) -> Iterator[Address]:
    """Yield other addresses on the same host, each with its own unused port. Raises TargetDownError if none is left."""
    for port in random.Random().sample(NODE_PORTS, len(NODE_PORTS)):  # unaffected by a test's random.seed()
        candidate = cast(Address, (address[0], port, *address[2:]))
        if candidate != address and not _bind_error(candidate):
            yield candidate
    raise TargetDownError(f"can't bind ports {NODE_PORTS[0]}-{NODE_PORTS[-1]}: free one, or check that the IP is local")


def free_loopback_address() -> Address:
    """Return an unused address for a node that the user hasn't given one. Raises TargetDownError."""
    return next(free_addresses(("127.0.0.1", 0)))


def _bind_error(address: Address) -> int | None:
    """Try to bind a port, and return the errno. This also detects sockets on 0.0.0.0 or ::, or with SO_REUSEPORT."""
    with socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, socket.SOCK_DGRAM) as test:
        try:
            test.bind(address)
        except OSError as error:
            return error.errno
    return None


def is_reachable(address: Address) -> bool:
    """Return True if other machines can reach a program at this address, as far as this machine knows."""
    host = str(address[0]).partition("%")[0]  # without the IPv6 zone
    return not ip_address(host).is_loopback or listens_for_all(address)
