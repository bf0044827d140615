# SPDX-License-Identifier: GPL-2.0-or-later
"""Reassembles IP packets from their fragments, in whatever order they arrive.

A fragment that only repeats bytes we already have is ignored, because it was captured or sent twice. Any other overlap
drops the packet, as the receiving host would. The number and total size of incomplete packets are limited.

Two things make this harder for a capture than for a kernel:

- Timestamps can be wrong. So time alone never expires a packet: we only give up on one when a limit is reached, or
  when a fragment with the same identification arrives much later. One frame with a bad timestamp does no harm.
- A copy of a fragment can arrive after its packet is complete. It would look like the start of a packet that never
  completes, and be reported as a loss. So we remember the checksums of recently completed packets.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterator
from itertools import takewhile
from typing import NamedTuple, TypeAlias
from zlib import crc32

from msgspec import Struct, structs

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.files.frame import Frame

FRAGMENT_TIMEOUT = 30
"""Seconds of capture time after which a fragment must belong to a new packet (Linux: net.ipv4.ipfrag_time)."""
MAX_WAITING = 4096
"""How many packets can be incomplete at once. Beyond that, we give up on the oldest."""
MAX_WAITING_BYTES = 64 * 1024 * 1024
"""How many bytes of memory incomplete packets may take."""
MAX_REMEMBERED = 256
"""How many completed packets are remembered, so that late copies of their fragments aren't reported as losses."""
MAX_REMEMBERED_PIECES = 64
"""A completed packet with more fragments than this isn't remembered, which limits the memory used."""

PIECE_COST, PACKET_COST, FRAME_COST = 256, 2048, 256
"""The estimated memory overhead in bytes of a fragment, a packet and a kept frame, on top of their data."""


class Payload(NamedTuple):
    """The reassembled payload of an IP packet."""

    data: bytes
    length: int
    """The size of the payload on the wire. It exceeds ``len(data)`` if the capture truncated a fragment."""
    frames: tuple[Frame, ...]
    """The frames that carried the fragments, ordered by offset. Empty unless frames are kept."""


class Piece(Struct, gc=False):
    """One fragment. It is a Struct because those are faster to create than NamedTuples, which matters in a flood."""

    offset: int
    more: bool
    """The More Fragments flag: False for the last fragment of a packet."""
    length: int
    """The size of the fragment on the wire."""
    data: bytes
    """The bytes that were captured."""
    frames: tuple[Frame, ...]
    """The frames that carried it. Empty unless frames are kept."""
    time: float
    """When its most recent copy arrived, in seconds since 1970."""


class _PartialPacket:
    """The fragments of an IP packet that is not complete yet."""

    __slots__ = ("cost", "covered", "full", "is_repeat", "overlaps", "pieces", "since", "size")

    def __init__(self, since: float, is_repeat: bool, overlaps: bool = False) -> None:
        self.since = since
        self.is_repeat = is_repeat
        """True if all fragments so far are copies from a packet that was already completed."""
        self.overlaps = overlaps
        """True if the packet was dropped for overlapping fragments. It stays here to swallow the remaining ones."""
        self.pieces: dict[int, Piece] = {}
        """The fragments by offset."""
        self.cost = PACKET_COST
        self.covered = 0  # a bit for every eight bytes
        self.full = -1  # what covers the whole, once the last fragment is there
        self.size = -1  # of the whole, once the last fragment is there

    def add(self, piece: Piece) -> bool:
        """Add a fragment, or ignore it if all its bytes are known. Return False if it contradicts the others."""
        offset, more, length = piece.offset, piece.more, piece.length
        end = offset + length
        units = length >> 3 if more else length + 7 >> 3
        place = (1 << units) - 1 << (offset >> 3)
        common = self.covered & place
        if self.size >= 0 and (end > self.size or not (more or end == self.size)):
            return False
        if common == place:
            if offset in self.pieces:
                self.pieces[offset] = structs.replace(self.pieces[offset], time=piece.time)
            return True
        if common or not (more or self.covered >> (end + 7 >> 3) == 0):
            return False
        if not more:
            self.size, self.full = end, (1 << (end + 7 >> 3)) - 1
        self.covered |= place
        self.pieces[offset] = piece
        self.cost += len(piece.data) + PIECE_COST
        if piece.frames:
            self.cost += sum(len(frame.data) + FRAME_COST for frame in piece.frames)
        return True

    def contradicts(self, piece: Piece) -> bool:
        """Return True if we already have a fragment at this offset, and its bytes are different."""
        known = self.pieces.get(piece.offset)
        return known is not None and known.data != piece.data

    def take_recent(self, now: float) -> list[Piece]:
        """Remove and return the fragments that have not timed out. The packet must be given up afterwards."""
        recent = [piece for piece in self.pieces.values() if now - piece.time <= FRAGMENT_TIMEOUT]
        for piece in recent:
            del self.pieces[piece.offset]
        return recent

    def assemble(self) -> Payload:
        """Return the payload of the complete packet."""
        out, frames = bytearray(), list[Frame]()
        for offset in sorted(self.pieces):
            piece = self.pieces[offset]
            frames += piece.frames
            if len(out) == offset:  # otherwise an earlier fragment was truncated, and the data ends there
                out += piece.data[: piece.length & ~7] if piece.more else piece.data
        return Payload(bytes(out), self.size, tuple(frames))


class _CompletedPacket(NamedTuple):
    time: float
    pieces: dict[int, int]
    """The CRC of each fragment, by offset. Unlike hash(), a CRC stays valid if we are pickled to another process."""


LossHandler: TypeAlias = Callable[[bytes | None, float], None]
"""Called for each packet that can't be reassembled, with the data of its first fragment (None if that wasn't
captured) and the time in seconds since 1970.
"""


class Reassembler:
    """Reassembles IP packets from their fragments, and counts those that are complete or given up."""

    def __init__(self, counters: Counters) -> None:
        self.counters = counters
        self.on_loss: LossHandler | None = None
        self._waiting: OrderedDict[Hashable, _PartialPacket] = OrderedDict()
        self._completed: OrderedDict[Hashable, _CompletedPacket] = OrderedDict()
        self._cost = 0

    def add(self, key: Hashable, piece: Piece, confirmed_time: float) -> Payload | None:
        """Add a fragment. Return the payload of its packet if the packet is complete now, otherwise None.

        ``key``: what the fragments of one packet have in common. The time of the ``piece`` may be wrong.
        ``confirmed_time``: the time of the frame before, or the piece's if that is earlier. If even ``confirmed_time`` is more than
        FRAGMENT_TIMEOUT after the packet's first fragment, the packet is given up, and a new one begins.
        """
        now = piece.time
        self.counters.fragments += 1
        packet = self._waiting.get(key)
        if packet is None or packet.is_repeat:
            packet = self._start_packet(key, packet, now, piece)
        elif now - packet.since > FRAGMENT_TIMEOUT and (
            confirmed_time - packet.since > FRAGMENT_TIMEOUT or packet.overlaps or packet.contradicts(piece)
        ):
            packet = self._restart(key, now)
        if packet.overlaps:
            return None
        before = packet.cost
        fits = packet.add(piece)
        self._cost += packet.cost - before
        if (not fits or packet.covered == packet.full) and now - packet.since > FRAGMENT_TIMEOUT:
            # no later frame shows that the time of this one is wrong: it belongs to another packet
            packet = self._restart(key, now)
            before = packet.cost
            fits = packet.add(piece)
            self._cost += packet.cost - before
        if not fits:
            self._drop(key, now)
        elif packet.covered == packet.full:
            self._forget(key)
            self._remember(key, now, packet)
            self.counters.reassembled += 1
            return packet.assemble()
        while len(self._waiting) > MAX_WAITING or self._cost > MAX_WAITING_BYTES:
            self._give_up(next(iter(self._waiting)))
        return None

    def _start_packet(
        self, packet_id: Hashable, copies: _PartialPacket | None, now: float, piece: Piece
    ) -> _PartialPacket:
        """Return the packet for a fragment: ``copies`` if the fragment repeats one of a complete packet, or a new one.

        ``copies``: an incomplete packet that has only such repeated fragments, or None.
        """
        is_repeat = self._repeats_complete_packet(packet_id, now, piece)
        if copies is not None:
            if is_repeat:
                return copies
            self._forget(packet_id)
        packet = self._waiting[packet_id] = _PartialPacket(now, is_repeat)
        self._cost += packet.cost
        return packet

    def _restart(self, packet_id: Hashable, now: float) -> _PartialPacket:
        """Give up on an expired packet, and return a new one that inherits its recent fragments."""
        old = self._waiting[packet_id]
        recent = old.take_recent(now)
        self._give_up(packet_id)
        packet = self._waiting[packet_id] = _PartialPacket(min((piece.time for piece in recent), default=now), False)
        for piece in recent:
            packet.add(piece)
        self._cost += packet.cost
        return packet

    def _drop(self, packet_id: Hashable, now: float) -> None:
        """Drop a packet because its fragments overlap. Later fragments of it are dropped, too (RFC 5722)."""
        self._report_loss(self._forget(packet_id))
        self.counters.overlapping += 1
        packet = self._waiting[packet_id] = _PartialPacket(now, is_repeat=False, overlaps=True)
        self._cost += packet.cost

    def _repeats_complete_packet(self, packet_id: Hashable, now: float, piece: Piece) -> bool:
        """Return True if a fragment repeats one of a complete packet."""
        completed = self._completed.get(packet_id)
        if completed is None or now - completed.time > FRAGMENT_TIMEOUT:
            return False
        return completed.pieces.get(piece.offset) == crc32(piece.data)

    def _remember(self, packet_id: Hashable, now: float, packet: _PartialPacket) -> None:
        if len(packet.pieces) > MAX_REMEMBERED_PIECES:
            return
        self._completed.pop(packet_id, None)
        self._completed[packet_id] = _CompletedPacket(
            now, {offset: crc32(piece.data) for offset, piece in packet.pieces.items()}
        )
        if len(self._completed) > MAX_REMEMBERED:
            self._completed.popitem(last=False)

    def _give_up(self, packet_id: Hashable) -> None:
        packet = self._forget(packet_id)
        if not packet.is_repeat and not packet.overlaps:
            self.counters.incomplete += 1
            self.counters.first_only += list(packet.pieces) == [0]
            self._report_loss(packet)

    def _report_loss(self, packet: _PartialPacket) -> None:
        if self.on_loss:
            first = packet.pieces.get(0)
            self.on_loss(first.data if first else None, packet.since)

    def _forget(self, packet_id: Hashable) -> _PartialPacket:
        packet = self._waiting.pop(packet_id)
        self._cost -= packet.cost
        return packet

    def give_up_before(self, time: float) -> None:
        """Give up on packets that began before ``time``, in seconds since 1970. Only call this with a live clock."""
        while self._waiting and next(iter(self._waiting.values())).since < time:
            self._give_up(next(iter(self._waiting)))

    def lone_first_fragments(self, before: float) -> Iterator[bytes]:
        """Yield the data of each packet from before this time (seconds since 1970) that has only its first fragment."""
        for packet in takewhile(lambda packet: packet.since < before, self._waiting.values()):
            if list(packet.pieces) == [0] and not packet.is_repeat:
                yield packet.pieces[0].data

    def finish(self) -> None:
        """Give up on all incomplete packets. Call this at the end of the capture."""
        while self._waiting:
            self._give_up(next(iter(self._waiting)))
