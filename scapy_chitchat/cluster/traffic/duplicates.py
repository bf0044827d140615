# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizes captures that have every message twice, with a delay in between.

That happens when one file has the traffic from both ends of a slow link. The filter in sightings/copies.py only drops
repeats within a millisecond, because a later one could be real: if the network duplicates a datagram, the receiver
reads it twice, and we have to count it twice. (That module also explains the third filter, capture/duplicates.py.)

Statistics tell the two cases apart. A node never sends the same SynAck twice. A network duplicates a few of them, but a
capture at both ends has nearly all of them twice. So if at least half of the SynAcks between two nodes are repeated,
we treat repeated messages between those nodes as copies, whatever their type.
"""

from __future__ import annotations

from collections import deque

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.traffic.requests import Pair

_MAX_REMEMBERED = 100_000
"""The number of messages of which a copy may come."""


class CopyFilter:
    """Remembers the last second of messages, and decides which repeats are copies."""

    def __init__(self) -> None:
        self._recent: deque[tuple[int, tuple[Pair, bytes]]] = deque()
        self._waiting: dict[tuple[Pair, bytes], tuple[int, bool]] = {}
        """The messages of which a copy may come, each with its time and whether it is a SynAck without a copy."""
        self.count = 0
        """The number of copies detected."""

    def detect(self, pair: Pair, data: bytes, kind: str, now: int) -> bool:
        """Return whether the capture already has this message between the same addresses. If not, remember it."""
        is_syn_ack = kind == "SynAck"
        if not is_syn_ack and not self._expects_copies(pair):
            return False
        recent, waiting = self._recent, self._waiting
        while recent and (recent[0][0] < now - SECOND or len(recent) > _MAX_REMEMBERED):
            time, old = recent.popleft()
            since, is_single = waiting.get(old, (0, False))
            if since == time:
                old_pair, _ = old
                if is_single:
                    old_pair.syn_ack_captured(is_repeated=False)
                del waiting[old]
        message = pair, data
        if message not in waiting:
            waiting[message] = now, is_syn_ack
            recent.append((now, message))
            return False
        if is_syn_ack:
            since, is_single = waiting[message]
            if is_single:
                pair.syn_ack_captured(is_repeated=True)
            waiting[message] = since, False
        if not self._expects_copies(pair):
            return False
        self.count += 1
        if not is_syn_ack:
            del waiting[message]
        return True

    def _expects_copies(self, pair: Pair) -> bool:
        """Return whether the traffic between the two nodes of a pair seems to be captured twice."""
        repeated = pair.repeated_syn_acks + pair.back.repeated_syn_acks
        single = pair.single_syn_acks + pair.back.single_syn_acks
        return repeated >= single if repeated or single else self.count > 0
