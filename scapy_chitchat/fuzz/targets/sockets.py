# SPDX-License-Identifier: GPL-2.0-or-later
"""The two UDP sockets to a target. Probes have their own, so an answer to a case is never taken for a probe's."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from scapy_chitchat.net.udp import Address, Line, connected_to
from scapy_chitchat.node import requests
from scapy_chitchat.util.waiting import wait_until_ready
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

QUEUE_BYTES = 96 * 1024
"""How many bytes we send before letting the node catch up. By default, Linux gives its socket 208 KiB."""

QUEUE_MESSAGES = 160
"""The same limit in messages, because Linux charges even a small datagram 768 bytes."""

SEND_TRIES = 3
"""The number of attempts to send a datagram of a case."""

BUFFER_WAIT = 0.1
"""The maximum number of seconds to wait for room in the send buffer."""


class TargetSockets:
    """Sends cases and probes to ``address``."""

    def __init__(self, address: Address) -> None:
        self.address = address
        self._case_socket = connected_to(address)
        self._case_socket.setblocking(False)
        self._probe_line = Line(address)

    @property
    def own_address(self) -> Address:
        """The address from which probes are sent."""
        return self._probe_line.own_address

    def tell(self, data: bytes) -> None:
        """Send one datagram of a case. Answers to it are ignored."""
        for _ in range(SEND_TRIES):
            try:
                self._case_socket.send(data)
                return
            except ConnectionRefusedError:
                continue  # the error belongs to an earlier datagram, which found no listener
            except BlockingIOError:
                wait_until_ready(self._case_socket.fileno(), BUFFER_WAIT, to_write=True)

    def ask(
        self, probe: bytes, seconds: float, is_answer: Callable[[bytes], bool], give_up: Callable[[], bool]
    ) -> bytes | None:
        """Send a probe once. Return its answer, or None after ``seconds`` or on ``give_up``. Raises OSError."""
        node_port = self._probe_line.address[1]

        def accept(data: bytes, sender: Address) -> bytes | None:
            # only the port is compared: a node at 0.0.0.0 may answer from another of its addresses
            return data if sender[1] == node_port and is_answer(data) else None

        return requests.ask(self._probe_line, probe, seconds, accept, give_up=give_up)

    def discard_answers(self) -> None:
        """Discard any datagrams that are waiting in either socket."""
        while True:
            try:
                self._case_socket.recv(MAX_DATAGRAM)
            except BlockingIOError:
                break
            except ConnectionRefusedError:
                continue
        with suppress(OSError):
            while self._probe_line.receive():
                continue

    def change_probe_port(self) -> None:
        """Switch to a new source port, so that a late answer to an earlier probe can't be taken for a new one."""
        self._probe_line.close()
        self._probe_line = Line(self.address)

    def close(self) -> None:
        """Close both sockets."""
        self._case_socket.close()
        self._probe_line.close()
