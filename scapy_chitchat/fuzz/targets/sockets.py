# SPDX-License-Identifier: GPL-2.0-or-later
"""The two UDP sockets to a target. Probes have their own, so an answer to a case is never taken for a probe's."""

from collections import deque
from collections.abc import Callable
from contextlib import suppress

from scapy_chitchat.net.udp import Address, Line, connected_to, dropped_by_routers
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

_MAX_RESENDS = 8
"""How many times we send a case again for one probe, so that a router that drops everything can't hang the run."""

_FITS_ANY_IPV6_PATH = 1232
"""The largest datagram that fits in IPv6's minimum MTU of 1,280 bytes."""


class TargetSockets:
    """Sends cases and probes to ``address``."""

    def __init__(self, address: Address) -> None:
        self.address = address
        self._case_socket = connected_to(address)
        self._case_socket.setblocking(False)
        self._probe_line = Line(address)
        self._is_ipv6 = ":" in address[0]
        self._at_risk: deque[bytes] = deque(maxlen=QUEUE_MESSAGES)
        """The datagrams since the last answered probe, from the first that an IPv6 router might drop for its size."""
        self._known_drops = 0

    @property
    def own_address(self) -> Address:
        """The address from which probes are sent."""
        return self._probe_line.own_address

    def tell(self, data: bytes) -> None:
        """Send one datagram of a case. Answers to it are ignored."""
        if self._at_risk or (self._is_ipv6 and len(data) > _FITS_ANY_IPV6_PATH):
            self._at_risk.append(data)
        self._send(data)

    def _send(self, data: bytes) -> None:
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

        answer = requests.ask(self._probe_line, probe, seconds, accept, give_up=give_up)
        for _ in range(_MAX_RESENDS):
            if answer is None or not self._resend_if_dropped():
                break
            answer = requests.ask(self._probe_line, probe, seconds, accept, give_up=give_up)
        return answer

    def _resend_if_dropped(self) -> bool:
        """Send the latest datagrams again if one was too large for a router, and return True if so.

        Call this after a probe was answered, since any report from a router has arrived by then.
        """
        if not self._at_risk:
            return False
        at_risk = list(self._at_risk)
        self._at_risk.clear()
        self._discard_case_answers()  # this also collects the reports
        drops = dropped_by_routers(self._case_socket)
        if drops == self._known_drops:
            return False
        self._known_drops = drops
        for data in at_risk:
            self.tell(data)  # it is still at risk, because a later router may have an even smaller MTU
        return True

    def _discard_case_answers(self) -> None:
        while True:
            try:
                self._case_socket.recv(MAX_DATAGRAM)
            except BlockingIOError:
                break
            except ConnectionRefusedError:
                continue

    def discard_answers(self) -> None:
        """Discard any datagrams that are waiting in either socket."""
        self._discard_case_answers()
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
