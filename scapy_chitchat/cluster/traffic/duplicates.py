# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes captures that have every message twice, with a delay in between.

That happens when one file has the traffic from both ends of a slow link. The filter in sightings/copies.py only drops
repeats within a millisecond, because a later one could be real: if the network duplicates a datagram, the receiver
reads it twice, and we have to count it twice. (capture/udp/duplicates.py compares all three filters.)

Statistics tell the two cases apart. A node never sends the same SynAck twice. A network duplicates a few of them, but a
capture at both ends has nearly all of them twice. So if at least half of the SynAcks between two nodes are repeated,
we treat repeated messages between those nodes as copies, whatever their type.
"""

from collections import deque

import msgspec

from scapy_chitchat.cluster.traffic.requests import Pair
from scapy_chitchat.util.units import SECOND

_REMEMBER_FOR = SECOND
"""How long we wait for a copy. This has to cover the delay of the link."""
_MAX_REMEMBERED = 100_000
"""Limits memory use: the number of messages for which we wait."""

_Key = tuple[Pair, bytes]


class _Original(msgspec.Struct, gc=False):
    """A message that may still get a copy."""

    time: int
    is_uncounted_syn_ack: bool
    """Whether it is a SynAck that we have yet to count as either single or repeated."""


class CopyFilter:
    """Remembers the last second of messages, and decides which repeats are copies."""

    def __init__(self) -> None:
        self._originals: dict[_Key, _Original] = {}
        self._expiry_queue: deque[tuple[int, _Key]] = deque()
        """The times and keys of the originals, oldest first."""
        self.count = 0
        """The number of copies detected."""

    def detect(self, pair: Pair, data: bytes, kind: str, now: int) -> bool:
        """Record a message, and return True if it is a copy."""
        is_syn_ack = kind == "SynAck"
        if not is_syn_ack and not self._expects_copies(pair):
            return False
        self._expire(now)

        key = pair, data
        original = self._originals.get(key)
        if original is None:
            self._originals[key] = _Original(now, is_syn_ack)
            self._expiry_queue.append((now, key))
            return False

        if original.is_uncounted_syn_ack:
            pair.syn_ack_captured(is_repeated=True)
            original.is_uncounted_syn_ack = False
        if not self._expects_copies(pair):
            return False
        if not is_syn_ack:
            # Nodes do send identical Syns and Acks, so a third one is a new message.
            del self._originals[key]
        self.count += 1
        return True

    def _expire(self, now: int) -> None:
        """Forget old messages, and count the SynAcks among them that were never repeated."""
        queue = self._expiry_queue
        while queue:
            time, key = queue[0]
            if time >= now - _REMEMBER_FOR and len(queue) <= _MAX_REMEMBERED:
                return
            queue.popleft()
            original = self._originals.get(key)
            if original is None or original.time != time:
                continue  # its copy has come, and the key may now belong to a later message
            del self._originals[key]
            if original.is_uncounted_syn_ack:
                pair, _ = key
                pair.syn_ack_captured(is_repeated=False)

    def _expects_copies(self, pair: Pair) -> bool:
        """Return whether the traffic between the two nodes of a pair seems to be captured twice."""
        repeated = pair.repeated_syn_acks + pair.back.repeated_syn_acks
        single = pair.single_syn_acks + pair.back.single_syn_acks
        if not repeated and not single:
            return self.count > 0  # go by the rest of the capture
        return repeated >= single
