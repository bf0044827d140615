# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds messages that were captured twice, as on Linux's ``any`` device or with several interfaces.

Two equal datagrams are not always copies: nodes do send the same Syn twice in a round, and equal Acks. Within a moment,
they are copies in these cases:

- Their IP packets have the same identification.
- One of them was captured in a tunnel, and the other was not.
- They are in two captures that ran at the same time.
- They are SynAcks: a node changes its heartbeat before each answer.

A pair of equal SynAcks also shows how this capture doubles packets: with different interfaces or link headers, or at a
fixed distance in frames. Other equal datagrams that differ like that are copies, too, from any sender.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import NamedTuple
from zlib import crc32

from scapy_chitchat.wire.headers import stated_type
from scapy_chitchat.wire.protocol import MessageType

DUPLICATE_WITHIN = 0.01
"""The largest number of seconds between a datagram and its copy."""
MAX_REMEMBERED = 8192
"""How many different datagrams are remembered at most."""
_MOST_OF_ONE = 16
"""How many equal datagrams are remembered at most."""
_MAX_DISTANCES = 64


class Sight(NamedTuple):
    """One capture of a datagram: when, where and in which tunnel it was seen."""

    time: float
    frame: int
    way: tuple[int, bytes]
    """The interface and the link header."""
    ident: int
    """The identification of its IP packet, or 0 if it has none."""
    tunnel: tuple[str, ...]
    capture: int = 0


class Duplicates:
    """Recognises datagrams that were captured twice. It learns where and how soon this capture repeats packets."""

    def __init__(self) -> None:
        self._seen: OrderedDict[object, list[Sight]] = OrderedDict()
        self._began: dict[int, float] = {}  # by capture
        self._has_two_ways = False
        self._distances: dict[int, float] = {}  # frames between the two: the most seconds

    def is_copy(self, ends: tuple[bytes, int, bytes, int], data: bytes, sight: Sight) -> bool:
        """Return True if a datagram was captured before. Otherwise remember it. ``ends``: both addresses and ports."""
        self._began.setdefault(sight.capture, sight.time)
        # not hash(), which another process that goes on from here has otherwise
        key = ends, sight.ident, len(data), crc32(data)
        seen = self._seen.get(key)
        if seen is not None:
            seen[:] = [earlier for earlier in seen if abs(sight.time - earlier.time) <= DUPLICATE_WITHIN]
            for place, first in enumerate(seen):
                if self._same(first, sight, data):
                    # a packet with a number may be seen a third time; of one without, the next pair may follow
                    if not sight.ident:
                        del seen[place]
                    return True
            seen.append(sight)
            del seen[:-_MOST_OF_ONE]
        else:
            self._seen[key] = [sight]
            if len(self._seen) > MAX_REMEMBERED:
                self._seen.popitem(last=False)
        self._seen.move_to_end(key)
        return False

    def _same(self, first: Sight, second: Sight, data: bytes) -> bool:
        if second.ident or first.tunnel != second.tunnel:
            return True
        if first.capture != second.capture and self._began[second.capture] <= first.time:
            return True
        if stated_type(data) == MessageType.SynAck:
            self._learn(first, second)
            return True
        if first.way != second.way:
            return self._has_two_ways
        apart = self._distances.get(second.frame - first.frame)
        return apart is not None and second.time - first.time <= 2 * apart

    def _learn(self, first: Sight, second: Sight) -> None:
        if first.way != second.way:
            self._has_two_ways = True
            return
        frames = second.frame - first.frame
        if frames in self._distances or len(self._distances) < _MAX_DISTANCES:
            self._distances[frames] = max(second.time - first.time, self._distances.get(frames, 0.0))
