# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends replayed messages to one node, and reads its answers.

UDP has no flow control, so sending as fast as possible can overflow a node's receive buffer. With ``window``,
``ToNode`` adds up the buffer space that its messages need at worst, and only when that estimate reaches BUFFER_BUDGET
does it check how much the node has read. A small request can have a large answer, so it also lets the node catch up
before there are more answers on their way than our own buffer can hold.
"""

import socket
import time
from collections import deque
from collections.abc import Callable

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.net.queues import Queue, queue_at
from scapy_chitchat.net.targets import is_here, socket_address
from scapy_chitchat.net.udp import (
    Address,
    connected_to,
    dropped_by_routers,
    dropped_on_arrival,
    listener_beside,
)
from scapy_chitchat.node import requests
from scapy_chitchat.node.cluster_guard import answering_address
from scapy_chitchat.node.requests import cluster_id_in
from scapy_chitchat.replay.messages import Outgoing
from scapy_chitchat.replay.pace import LONGEST_SLEEP
from scapy_chitchat.replay.tally import Tally, kind_of
from scapy_chitchat.util.waiting import wait_until_ready
from scapy_chitchat.wire.encoding.headers import version_of
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, UDP_PORTS

BUFFER_BUDGET = 128 * 1024
"""How many bytes we let pile up in a node's socket, including overhead. Linux's default limit is 208 KiB."""

DATAGRAM_OVERHEAD = 768
"""The buffer space that the kernel needs for even a small datagram. A large one takes up to twice its size."""

POLL_SECONDS = 0.001
"""Seconds between two checks of a full queue."""

STUCK_SECONDS = 5.0
"""How long to wait for a node that isn't reading. After that, we don't wait for it again until it answers."""


QUIET_SECONDS = 0.05
"""If a remote node hasn't answered for this many seconds, we assume that it has read everything."""

_MAX_PENDING = 100_000
"""How many unanswered requests are remembered, to match them with their answers."""

_MAX_LOOKUPS = 3
"""How many times we try to find out which address a node answers from."""

_READ_ANSWERS_EVERY = 32
"""Answers are read after this many messages, even if we never have to wait."""


def _buffer_space(size: int) -> int:
    """Return how much of a socket's buffer a datagram with this many bytes takes at worst."""
    return DATAGRAM_OVERHEAD + 2 * size


class ToNode:
    """Sends messages to a node from one socket, and counts its answers in ``tally``.

    ``address``: HOST:PORT, or a tuple. The node can be on any machine. ``on_answer``: called with each answer, as a
    CapturedMessage. ``window``: only send a message when there is room for it in the node's receive buffer. For a node
    on another machine, that is only an estimate.
    """

    def __init__(
        self,
        address: Address | str,
        tally: Tally,
        on_answer: Callable[[CapturedMessage], None] | None = None,
        *,
        window: bool = False,
        _on_refusal: Callable[[], None] | None = None,
        _on_first_answer: Callable[[bytes], None] = lambda _: None,
    ) -> None:
        self._own_addresses: set[Address] = set()
        self._open(socket_address(address, UDP_PORTS[0]))
        self._answering_address: Address | None = None
        self._unconfirmed: list[tuple[bytes, Address]] = []  # one datagram for each failed attempt to find that address
        self._window = window
        self._address = self.socket.getpeername()
        self._is_here = is_here(self._address)
        self._used = 0  # an upper estimate of the bytes waiting in the node's socket
        self._stuck_at = -1  # the number of answers at the time we last gave up waiting for the node
        before = self._queue()
        self._dropped_before = before.dropped if before else 0
        self.tally = tally
        self._on_refusal = _on_refusal or tally.count_refusal
        self.on_answer = on_answer
        self._on_first_answer = _on_first_answer  # gets the first answer of each type
        self.sent = 0
        """How many messages have gone out, including one whose ``send`` was interrupted."""
        self.last_message: Outgoing | None = None
        self._pending: deque[tuple[int, int]] = deque()  # the capture and frame of each unanswered request
        self._own_buffer = self.socket.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF)
        self._largest_answer = 0
        self._room_for_answers = self._own_buffer // _buffer_space(MAX_DATAGRAM)  # until we know their size

    def _open(self, address: Address) -> None:
        self.socket = connected_to(address)
        self.socket.setblocking(False)
        # A node that listens on all addresses may answer from a different one, which a connected socket doesn't hear.
        self._listener = listener_beside(self.socket)
        self._descriptors = [opened.fileno() for opened in (self.socket, self._listener) if opened]
        self._own_addresses.add(self.socket.getsockname()[:2])

    def is_echo(self, datagram: Datagram) -> bool:
        """Return True if a captured datagram is from or to this channel's socket."""
        ends = (datagram.source, datagram.source_port), (datagram.destination, datagram.destination_port)
        return not self._own_addresses.isdisjoint(ends)

    def send(self, message: Outgoing) -> None:
        """Send one message to the node, as one datagram."""
        is_request = message.kind in ("Syn", "SynAck")
        if is_request:
            self._reserve_room_for_answer()
        if self._may_wait():
            self._wait_for_room(_buffer_space(len(message.data)))
        # Count it first, because a Ctrl-C is usually only noticed once the system call is over.
        self.sent, self.last_message = self.sent + 1, message
        try:
            self._transmit(message.data)
        except OSError:
            self.sent -= 1
            raise
        if is_request and version_of(message.data):
            self.tally.newer_requests += 1
        if is_request and len(self._pending) < _MAX_PENDING:
            self._pending.append((message.datagram.capture, message.datagram.frame))
        if message.kind == "Syn" and not self.tally.first_syn_ack:
            self.tally.answered_syn = message.data
        if self.sent % _READ_ANSWERS_EVERY == 0:
            self._read_answers()

    def _transmit(self, data: bytes) -> None:
        while True:
            try:
                requests.send(self.socket, data)
                return
            except ConnectionRefusedError:  # the error belongs to an earlier datagram, and this one was not sent
                self._on_refusal()

    def _queue(self) -> Queue | None:
        """Return how full the node's socket is; None if that is unknown, as for a node on another machine."""
        return queue_at(self._address) if self._is_here else None

    def _may_wait(self) -> bool:
        """Return True if we are to wait for the node, and haven't given up on it since its last answer."""
        return self._window and self._stuck_at != self.tally.answers.total()

    def _reserve_room_for_answer(self) -> None:
        """Read the answers so far if one more might not fit into our own buffer."""
        if self._room_for_answers <= 0:
            if self._may_wait():
                self._wait_for_room(BUFFER_BUDGET)  # that's all of it, so the node has to read everything
                self._used = 0
            self._read_answers()
            self._room_for_answers = self._own_buffer // _buffer_space(self._largest_answer)
        self._room_for_answers -= 1

    def _wait_for_room(self, size: int) -> None:
        """Wait until the node's socket has room for ``size`` more bytes, but not longer than STUCK_SECONDS."""
        until = time.perf_counter() + STUCK_SECONDS
        while self._used and self._used + size > BUFFER_BUDGET:  # an empty buffer always has room
            if time.perf_counter() >= until:
                self._stuck_at = self.tally.answers.total()
                break
            queue = self._queue()
            if queue is None:
                self._wait_for_answers()
                self._used = 0
            else:
                self._used = queue.waiting
                if queue.waiting:
                    self.wait(POLL_SECONDS)
        self._used += size

    def _wait_for_answers(self) -> None:
        """Wait until the node has answered all messages, or has been silent for QUIET_SECONDS."""
        until = time.perf_counter() + QUIET_SECONDS
        answers = self.tally.answers.total()
        while self.tally.unanswered and time.perf_counter() < until:
            self.wait(POLL_SECONDS)
            if self.tally.answers.total() > answers:
                until = time.perf_counter() + QUIET_SECONDS
                answers = self.tally.answers.total()

    def wait(self, seconds: float) -> None:
        """Wait for ``seconds``, and count the node's answers that arrive meanwhile."""
        until = time.perf_counter() + seconds
        if not seconds:
            self._read_answers()
        while (left := until - time.perf_counter()) > 0:
            if wait_until_ready(self._descriptors, min(left, LONGEST_SLEEP)):
                self._read_answers()

    def _read_answers(self) -> None:
        """Count the answers that have arrived, and pass them to ``on_answer``."""
        if self._listener:
            self._read_answers_from_other_address(self._listener)
        while True:
            try:
                data = self.socket.recv(MAX_DATAGRAM + 1)
            except BlockingIOError:
                break
            except ConnectionRefusedError:
                self._on_refusal()
                continue
            self._count_answer(data, self._address)
        self.tally.dropped_answers = dropped_on_arrival(self.socket)
        if self._listener and self._answering_address:
            self.tally.dropped_answers += dropped_on_arrival(self._listener)

    def _read_answers_from_other_address(self, listener: socket.socket) -> None:
        while True:
            try:
                data, sender = listener.recvfrom(MAX_DATAGRAM + 1)
            except BlockingIOError:
                return
            if sender[1] == self._address[1]:
                self._count_if_from_node(data, sender)

    def _count_if_from_node(self, data: bytes, sender: Address) -> None:
        """Count a datagram that has the node's port but another IP address, if that is where the node answers from.

        The port alone proves nothing, because all the nodes of a cluster tend to use the same one. Finding out takes
        an extra Syn and holds up the replay, so we don't ask until it matters.
        """
        if len(self._unconfirmed) >= _MAX_LOOKUPS:
            return
        self._unconfirmed.append((data, sender))
        if self._answering_address is None:
            self._answering_address = answering_address(self._address, cluster_id_in(self.tally.answered_syn) or "")
        while self._answering_address and self._unconfirmed:
            data, sender = self._unconfirmed.pop(0)
            if sender == self._answering_address:
                self._count_answer(data, sender)

    def _count_answer(self, data: bytes, sender: Address) -> None:
        self.tally.count_answer(data)
        kind = kind_of(data)
        if self.tally.answers[kind] == 1:
            self._on_first_answer(data)
        self._largest_answer = max(self._largest_answer, len(data))
        if self._pending and kind in ("SynAck", "Ack", "BadCluster"):
            self.tally.last_answered = self._pending.popleft()  # answers have no IDs, but a node sends them in order
        if self.on_answer:
            self.on_answer(self._as_captured(data, sender))

    def _as_captured(self, answer: bytes, sender: Address) -> CapturedMessage:
        """Wrap the node's latest answer as if we had just captured it."""
        node_ip, node_port = sender[:2]
        own_ip, own_port = self.socket.getsockname()[:2]
        frame_number = self.tally.answers.total()
        decimals = 9  # the time is in nanoseconds
        datagram = Datagram(frame_number, time.time_ns(), decimals, node_ip, node_port, own_ip, own_port, answer, False)
        return CapturedMessage(datagram)

    def finish(self, patience: float) -> None:
        """Wait up to ``patience`` seconds for the last answers, and close the socket."""
        until = time.perf_counter() + patience
        try:
            while self.tally.unanswered and time.perf_counter() < until:
                self.wait(min(0.05, patience))
            if not self._is_here:  # a router may still report that it dropped one of the last messages
                self.wait(min(QUIET_SECONDS, patience))
        finally:
            self.tally.dropped_by_routers = dropped_by_routers(self.socket)
            queue = self._queue()
            self.tally.dropped = max(queue.dropped - self._dropped_before, 0) if queue else 0
            self.socket.close()
            if self._listener:
                self._listener.close()
