# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds datagrams that were captured twice, as happens on Linux's ``any`` device or with several interfaces.

Identical datagrams aren't always copies: a node may really send the same Syn twice in a round, and many Acks are
identical. So two identical datagrams that are a moment apart only count as copies if one of these is true:

- Their IP packets have the same identification.
- They were captured in different tunnels, or only one of them was in a tunnel.
- They come from two captures that were running at the same time.
- They are SynAcks. A node increases its heartbeat before each response, so it never sends the same one twice.

A pair of identical SynAcks also shows how this capture duplicates packets: on different interfaces or with different
link headers, or else a certain number of frames apart. From then on, any pair with that pattern counts as copies.

The project has three duplicate filters, because each works with different evidence:

- This one implements ``--dedup``. It decides immediately and decodes nothing. It is the only one that sees IP
  identifications and link headers.
- sightings/copies.py prepares messages for analysis. It can hold them back and compare their heartbeats.
- cluster/traffic/duplicates.py is inside the cluster engine. It catches copies that are too far apart for the other
  two, such as those captured at both ends of a slow link.
"""

from collections import OrderedDict
from typing import NamedTuple
from zlib import crc32

from scapy_chitchat.wire.encoding.headers import stated_type
from scapy_chitchat.wire.protocol import MessageType

DUPLICATE_WITHIN = 0.01
"""The longest gap between a datagram and its copy, in seconds. A larger value would drop more genuine repeats."""
MAX_REMEMBERED = 8192
"""How many distinct datagrams are remembered. A copy is missed if more than this come between it and the original."""
_MAX_SIGHTINGS = 16
"""How many sightings of the same datagram are remembered. Each new one is compared with all of them."""
_MAX_DISTANCES = 64
"""How many different distances between a frame and its copy are learned."""

type RawEnds = tuple[bytes, int, bytes, int]
"""A datagram's source, source port, destination and destination port, with the addresses as bytes."""


class FrameSighting(NamedTuple):
    """One capture of a datagram: when, where and in which tunnel it was seen."""

    time: float
    frame: int
    link: tuple[int, bytes]
    """The interface and the link header."""
    ident: int
    """The identification of its IP packet, or 0 if it has none."""
    tunnel: tuple[str, ...]
    capture: int = 0


class Duplicates:
    """Recognizes datagrams that were captured twice, and learns how this capture duplicates packets."""

    def __init__(self) -> None:
        self._seen: OrderedDict[object, list[FrameSighting]] = OrderedDict()
        self._start_times: dict[int, float] = {}  # by capture
        self._latest: dict[int, FrameSighting] = {}  # by capture
        self._copies_across_links = False
        self._distances: dict[int, float] = {}
        """For each distance in frames at which a SynAck has been copied, the longest gap in seconds."""

    def check_and_remember(self, ends: RawEnds, data: bytes, sighting: FrameSighting) -> bool:
        """Return True if a datagram is a copy of an earlier one. Otherwise, remember it."""
        self._start_times.setdefault(sighting.capture, sighting.time)
        self._latest[sighting.capture] = sighting
        # hash() differs between processes, and a distributed export passes this object from one to the next.
        key = ends, sighting.ident, len(data), crc32(data)
        seen = self._seen.get(key)
        if seen is None:
            self._seen[key] = [sighting]
            if len(self._seen) > MAX_REMEMBERED:
                self._seen.popitem(last=False)
            return False

        seen[:] = [earlier for earlier in seen if abs(sighting.time - earlier.time) <= DUPLICATE_WITHIN]
        for index, earlier in enumerate(seen):
            if self._match_and_learn(earlier, sighting, data):
                # With an identification, a third sighting is another copy. Without one, it may be a real repeat.
                if not sighting.ident:
                    del seen[index]
                return True
        seen.append(sighting)
        del seen[:-_MAX_SIGHTINGS]
        self._seen.move_to_end(key)
        return False

    def _match_and_learn(self, first: FrameSighting, second: FrameSighting, data: bytes) -> bool:
        """Return True if ``second`` is a copy of ``first``, by the rules above. Learn from SynAcks."""
        if second.ident or first.tunnel != second.tunnel:  # the identification is part of the key, so it matches
            return True
        if first.capture != second.capture and self._were_both_running(first, second):
            return True
        if stated_type(data) == MessageType.SynAck:
            self._learn(first, second)
            return True
        if first.link != second.link:
            return self._copies_across_links
        longest_gap = self._distances.get(self._distance(first, second))
        return longest_gap is not None and second.time - first.time <= 2 * longest_gap

    def _were_both_running(self, first: FrameSighting, second: FrameSighting) -> bool:
        """Return True if the capture of ``second`` was already running at the time of ``first``."""
        start = self._start_times[second.capture]
        if start != first.time:
            return start < first.time
        # A rotated file can begin at the very time at which the previous one ends, so this takes more evidence.
        return second.time == first.time or self._latest[first.capture].time > start

    def _distance(self, first: FrameSighting, second: FrameSighting) -> int:
        """Return how many frames apart two sightings are, in one file or on both sides of a rotation."""
        if first.capture == second.capture:
            return second.frame - first.frame
        return self._latest[first.capture].frame - first.frame + second.frame

    def _learn(self, first: FrameSighting, second: FrameSighting) -> None:
        if first.link != second.link:
            self._copies_across_links = True
            return
        frames = self._distance(first, second)
        if frames in self._distances or len(self._distances) < _MAX_DISTANCES:
            self._distances[frames] = max(second.time - first.time, self._distances.get(frames, 0.0))
