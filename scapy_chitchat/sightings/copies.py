# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out which sightings are copies of one datagram."""

from __future__ import annotations

from collections import OrderedDict, deque
from statistics import median_high
from typing import TYPE_CHECKING

import msgspec

from scapy_chitchat.wire.protocol import MessageType

if TYPE_CHECKING:
    from scapy_chitchat.sightings.endpoints import Direction, Sighting

BURST_GAP = 10**6
"""The longest time in nanoseconds between two copies of a datagram in one capture. An equal one that comes later was
sent again, or doubled by the network, and the receiver reads it twice."""
MAX_UNFRAGMENTED = 1300
"""The bytes up to which a datagram is certainly not fragmented. Copied fragments may become fewer whole datagrams."""
REMEMBER_FOR = 10**9
"""The nanoseconds for which a datagram is remembered, because it reaches the host of another capture later."""

MAX_REMEMBERED = 20_000
"""The number of different datagrams that are remembered."""
_MULTIPLICITY_WINDOW = 9
"""The number of SynAcks of a direction whose copies are counted."""
_MAX_IDENTICAL = 32
"""The number of equal datagrams that are remembered."""


class _SentDatagram(msgspec.Struct):
    """A datagram that was released: its time, and the captures that have shown it."""

    time: int
    captures: set[int]


class _Burst(msgspec.Struct):
    """Sightings that follow each other quickly in one capture: the time of the last one, and their number."""

    time: int
    count: int


class _History(msgspec.Struct):
    """The datagrams with equal bytes that one node has sent to another."""

    time: int = 0
    """The time of the last sighting."""
    sent: list[_SentDatagram] = []
    """The recent ones that were released."""
    bursts: dict[int, _Burst] = {}
    """The last sightings of each capture."""


class Copies:
    """Recognizes copies: datagrams that a capture shows several times, or that several captures show.

    A node never sends two equal SynAcks. So equal SynAcks in a capture are copies. Their number is how often the
    capture has each datagram in this direction. Before the first SynAck, the number of another direction of these nodes
    is used. If there are more equal Syns or Acks than this number, the node has sent several.
    """

    def __init__(self) -> None:
        self.exist = False
        """Whether there were any copies so far."""
        self.count = 0
        """The number of sightings that were copies."""
        self._began: dict[int, int] = {}
        self._seen: OrderedDict[tuple[Direction, bytes], _History] = OrderedDict()

    def learn(self, sighting: Sighting, held: list[Sighting]) -> None:
        """Learn from the SynAck ``sighting`` how many copies its capture has of the datagrams of the two nodes.

        ``held``: the sender's waiting messages.
        """
        now, message, direction = sighting.time, sighting.message, sighting.direction
        capture, data = message.datagram.capture, message.datagram.data
        number = 1
        for other in held:
            if other.direction is direction and other.message.datagram.data == data:
                if other.message.datagram.capture != capture:
                    self.exist = True
                else:
                    number += abs(now - other.time) <= BURST_GAP
        if number > 1:
            self.exist = True
            for known in (direction.sender.outgoing_multiplicity, direction.receiver.incoming_multiplicity):
                known[capture] = max(number, known.get(capture, 1))

    def _multiplicity(self, direction: Direction, capture: int) -> int:
        """Return how many copies a capture has of each datagram that is sent in this direction."""
        if counts := direction.copies.get(capture):
            return median_high(counts)  # a switch floods some frames, and a capture loses some
        known = direction.sender.outgoing_multiplicity.get(capture) or direction.receiver.incoming_multiplicity.get(capture)
        return known or median_high(direction.back.copies.get(capture) or [1])

    def detect(self, sighting: Sighting) -> bool:
        """Count ``sighting``, and return True if it is a copy of an earlier message."""
        now, message, direction = sighting.time, sighting.message, sighting.direction
        capture, data = message.datagram.capture, message.datagram.data
        seen = self._remember(direction, data, now)
        is_syn_ack = sighting.kind == MessageType.SynAck
        began = self._began.setdefault(capture, now)
        last = seen.bursts.get(capture)
        earlier = last.count if last and now - last.time <= BURST_GAP else 0
        seen.bursts[capture] = _Burst(now, earlier + 1)
        if is_syn_ack and len(data) <= MAX_UNFRAGMENTED:
            counts = direction.copies.setdefault(capture, deque(maxlen=_MULTIPLICITY_WINDOW))
            counts.append(counts.pop() + 1 if earlier and counts else 1)
        if not (earlier if is_syn_ack else earlier % self._multiplicity(direction, capture)):
            seen.sent = [each for each in seen.sent[-_MAX_IDENTICAL:] if each.time >= now - REMEMBER_FOR]
            # a rotated file does not repeat the end of the one before
            same = (
                each.captures
                for each in seen.sent
                if capture not in each.captures and (is_syn_ack or each.time >= began - BURST_GAP)
            )
            if (shown := next(same, None)) is None:
                seen.sent.append(_SentDatagram(now, {capture}))
                return False
            shown.add(capture)
        self.count += 1
        return True

    def _remember(self, direction: Direction, data: bytes, now: int) -> _History:
        """Return what is known of datagrams with this direction and ``data``. Forget datagrams older than a second."""
        key, remembered = (direction, data), self._seen
        seen = remembered.get(key)
        if seen is None:
            seen = remembered[key] = _History()
        else:
            remembered.move_to_end(key)
        seen.time = now
        while next(iter(remembered.values())).time < now - REMEMBER_FOR or len(remembered) > MAX_REMEMBERED:
            remembered.popitem(last=False)
        return seen
