# SPDX-License-Identifier: GPL-2.0-or-later
"""Holds a UDP socket's datagrams in memory until their reader has time for them.

On most Linux systems, ``net.core.rmem_max`` leaves a socket room for only a few large datagrams.
"""

import socket
import threading
import time
from collections import deque
from contextlib import suppress
from typing import NamedTuple

from scapy_chitchat.net.udp import LARGEST_DATAGRAM, Address
from scapy_chitchat.util.waiting import wait_until_ready

MAX_BYTES = 128 << 20
"""Beyond this, we leave datagrams to the kernel, so that a flood can't fill our memory."""
_OVERHEAD = 512
"""Roughly how many bytes of memory even an empty datagram takes."""


class Arrival(NamedTuple):
    """A datagram, and when it was taken from the socket, in seconds since 1970."""

    data: bytes
    sender: Address
    time: float


class Backlog:
    """The datagrams that were taken from the socket ``receiver`` ahead of time. Several threads can use it."""

    def __init__(self, receiver: socket.socket) -> None:
        self._receiver = receiver
        self._arrivals: deque[Arrival] = deque()
        self._size = 0
        self._lock = threading.Lock()

    def __len__(self) -> int:
        return len(self._arrivals)

    def collect(self) -> None:
        """Move the datagrams that are waiting in the socket to the backlog. This never blocks."""
        with self._lock:
            while self._size < MAX_BYTES and wait_until_ready(self._receiver.fileno(), 0):
                if arrival := receive(self._receiver):
                    self._arrivals.append(arrival)
                    self._size += _OVERHEAD + len(arrival.data)

    def discard(self) -> None:
        """Drop every datagram that has arrived so far, including those that are still waiting in the socket."""
        self._clear()  # a full backlog wouldn't collect them
        self.collect()
        self._clear()

    def _clear(self) -> None:
        with self._lock:
            self._arrivals.clear()
            self._size = 0

    def take(self) -> Arrival | None:
        """Remove and return the oldest datagram, or None if there isn't any."""
        with self._lock:
            if not self._arrivals:
                return None
            self._size -= _OVERHEAD + len(self._arrivals[0].data)
            return self._arrivals.popleft()


def receive(receiver: socket.socket) -> Arrival | None:
    """Wait for a socket's next datagram. Return None if it reports instead that we have sent to a closed port."""
    with suppress(ConnectionRefusedError):
        return Arrival(*receiver.recvfrom(LARGEST_DATAGRAM), time.time())
    return None
