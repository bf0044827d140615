# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out when a node has dealt with a message, and which answer belongs to it.

Most messages get no answer, and gossip has no transaction IDs. But datagrams normally stay in order within one pair of
sockets, even through a proxy. So we follow each message with a *marker*, a harmless request from the same socket. Once
that has been answered, the node has dealt with the message, and any answer to it has arrived. If an answer comes later
than that, or twice, the path has proved us wrong, and each message gets a port of its own.

A marker is never repeated, because a second answer would pass for that of the next marker.
"""

import time
from collections.abc import Callable

from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.net.udp import Address
from scapy_chitchat.node.probing.view import Marker, is_answer
from scapy_chitchat.node.requests import POLL_INTERVAL
from scapy_chitchat.replay.channels.to_node import ToNode
from scapy_chitchat.replay.messages import Outgoing
from scapy_chitchat.replay.tally import Tally
from scapy_chitchat.util.waiting import wait_until_ready
from scapy_chitchat.wire.encoding.headers import type_of
from scapy_chitchat.wire.protocol import MessageType


class MarkedChannel(ToNode):
    """Sends one message at a time, along with its marker. The tally doesn't count the markers or their answers."""

    def __init__(self, address: Address, tally: Tally, on_first_answer: Callable[[bytes], None]) -> None:
        super().__init__(address, tally, self._note_answer, _on_first_answer=on_first_answer)
        self.answer: CapturedMessage | None = None
        """The answer to the latest message, if it has arrived."""
        self.is_marker_answered = False
        self.is_path_disordered = False
        """True once an answer has come twice, or after that of its marker."""
        self._marker_answer_type = MessageType.Ack

    def expect_answers_from(self, address: Address | None) -> None:
        """Say where the node answers from, so that it doesn't take a Syn from another cluster to find out."""
        self._answering_address = address

    def send_marked(self, message: Outgoing, marker: Marker) -> None:
        """Send a message, and then its marker."""
        if wait_until_ready(self._descriptors, 0):  # what has arrived since the last outcome isn't for this message
            self._read_answers()
        if self.is_path_disordered:
            self.change_port()
        self.answer, self.is_marker_answered = None, False
        self._marker_answer_type = marker.answer_type
        self.send(message)
        self._transmit(marker.data)

    def await_marker(self, seconds: float, give_up: Callable[[], bool]) -> bool:
        """Return True once the marker has been answered, or False after ``seconds`` or if the node's port is closed.

        ``give_up`` is called from time to time, and returns True to stop waiting.
        """
        until = time.perf_counter() + seconds
        refusals = self.tally.nobody
        while not self.is_marker_answered:
            left = until - time.perf_counter()
            if left <= 0 or self.tally.nobody > refusals:
                return False
            if wait_until_ready(self._descriptors, min(left, POLL_INTERVAL)):
                self._read_answers()
            elif give_up():
                return False
        return True

    def change_port(self) -> None:
        """Move to another port, so that a late answer can't pass for that of a later message."""
        old_sockets = self.socket, self._listener
        self._open(self._address)  # while the old port is still taken
        for opened in filter(None, old_sockets):
            opened.close()

    def _count_answer(self, data: bytes, sender: Address) -> None:
        is_for_marker = type_of(data) is self._marker_answer_type
        is_unexpected = self.is_marker_answered or (self.answer is not None and not is_for_marker)
        self.is_path_disordered |= is_unexpected and is_answer(data)
        if is_for_marker:
            self.is_marker_answered = True
        else:
            super()._count_answer(data, sender)

    def _note_answer(self, answer: CapturedMessage) -> None:
        self.answer = self.answer or answer
