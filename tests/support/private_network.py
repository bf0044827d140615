# SPDX-License-Identifier: GPL-2.0-or-later
"""Moves the running test into an empty network namespace. Tests use this through the ``private_network`` fixture.

A network namespace belongs to a thread. The sockets, threads and processes that the thread creates inherit it, and
those that already exist stay where they were. Unlike namespaces.py, this starts no processes, so it's cheap.
"""

import os
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import contextmanager
lazy import fcntl  # Windows doesn't have it

from tests.support.namespaces import NoNamespaces

_CURRENT_NAMESPACE = "/proc/thread-self/ns/net"
_SIOCSIFFLAGS, _IFF_UP = 0x8914, 1

_private_inodes: set[int] = set()
"""The namespaces that ``enter_private_network`` is using right now."""


def is_in_private_network() -> bool:
    """Return whether the calling thread is in a namespace that ``enter_private_network`` created."""
    return bool(_private_inodes) and os.stat(_CURRENT_NAMESPACE).st_ino in _private_inodes


@contextmanager
def enter_private_network() -> Iterator[None]:
    """Run the block in a new namespace that only has loopback. Raises NoNamespaces if that isn't possible.

    If the thread is already in one, it stays there, so that it can still reach what an outer fixture has started.
    """
    if is_in_private_network():
        yield
        return
    if sys.platform != "linux":
        raise NoNamespaces("only Linux has network namespaces")
    with open(_CURRENT_NAMESPACE) as original:
        try:
            os.setns(original)  # entering the namespace that we're already in proves that we may come back
            os.unshare(os.CLONE_NEWNET)
        except OSError as error:
            raise NoNamespaces(f"creating a network namespace needs root: {error.strerror}") from None
        inode = os.stat(_CURRENT_NAMESPACE).st_ino
        _private_inodes.add(inode)
        try:
            _bring_loopback_up()
            yield
        finally:
            _private_inodes.remove(inode)
            os.setns(original)


@contextmanager
def enter_namespace(command_prefix: list[str]) -> Iterator[None]:
    """Run the block in a namespace from namespaces.py. Sockets that it opens stay there afterward."""
    with open(_CURRENT_NAMESPACE) as original, open(f"/var/run/netns/{command_prefix[-1]}") as other:
        os.setns(other)
        try:
            yield
        finally:
            os.setns(original)


def _bring_loopback_up() -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        fcntl.ioctl(control, _SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", _IFF_UP))  # struct ifreq
