# SPDX-License-Identifier: GPL-2.0-or-later
"""Reassembles IP packets from their fragments, in whatever order they arrive.

A fragment that only repeats bytes we already have is ignored, because it was captured or sent twice. Any other overlap
drops the packet, as the receiving host would. The number and total size of incomplete packets are limited.

Two things make this harder for a capture than for a kernel:

- Timestamps can be wrong. So in a file, time alone never expires a packet: we only give up on one when a limit is
  reached, or when a fragment with the same identification arrives much later. One frame with a bad timestamp does no
  harm, unless it is the one that would complete its packet. A live capture also calls ``give_up_before``, to report
  losses while it runs.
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

PIECE_COST = 256
"""The estimated memory overhead of a fragment in bytes, on top of its data."""
PACKET_COST = 2048
"""The same for an incomplete packet."""
FRAME_COST = 256
"""The same for a kept frame."""

_UNKNOWN = -1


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

    __slots__ = ("bitmap", "complete_bitmap", "cost", "is_dropped", "is_repeat", "pieces", "since", "size")

    def __init__(self, since: float, is_repeat: bool, is_dropped: bool = False) -> None:
        self.since = since
        self.is_repeat = is_repeat
        """True if all fragments so far are copies from a packet that was already completed."""
        self.is_dropped = is_dropped
        """True if the packet was dropped for overlapping fragments. It stays here to swallow the remaining ones."""
        self.pieces: dict[int, Piece] = {}
        """The fragments by offset."""
        self.cost = PACKET_COST
        """The estimated memory that the packet takes, in bytes."""
        self.bitmap = 0
        """One bit for each 8 bytes received. A 24-byte fragment at offset 16 sets 0b11100."""
        self.complete_bitmap = _UNKNOWN
        """The value that ``bitmap`` will have when the packet is complete, unknown until the last fragment arrives."""
        self.size = _UNKNOWN
        """The size of the payload, which is also unknown until the last fragment arrives."""

    def add(self, piece: Piece) -> bool:
        """Add a fragment, or ignore it if all its bytes are known. Return False if it contradicts the others."""
        offset = piece.offset
        end = offset + piece.length
        is_last = not piece.more
        if self.size != _UNKNOWN:
            if end > self.size:
                return False
            if is_last and end != self.size:
                return False

        # Only the last fragment may end partway through an 8-byte unit. In any other, those bytes are ignored.
        end_unit = (end + 7) // 8
        units = (piece.length + 7) // 8 if is_last else piece.length // 8
        bits = ((1 << units) - 1) << (offset // 8)
        overlap = self.bitmap & bits
        if overlap == bits:  # a copy
            if offset in self.pieces:
                self.pieces[offset] = structs.replace(self.pieces[offset], time=piece.time)
            return True
        if overlap:
            return False

        if is_last:
            if self.bitmap >> end_unit:  # we already have bytes beyond this end
                return False
            self.size = end
            self.complete_bitmap = (1 << end_unit) - 1
        self.bitmap |= bits
        self.pieces[offset] = piece
        self.cost += len(piece.data) + PIECE_COST
        if piece.frames:
            self.cost += sum(len(frame.data) + FRAME_COST for frame in piece.frames)
        return True

    def has_other_bytes_at(self, piece: Piece) -> bool:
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
        data = bytearray()
        frames: list[Frame] = []
        for offset in sorted(self.pieces):
            piece = self.pieces[offset]
            frames += piece.frames
            if len(data) != offset:  # an earlier fragment was truncated, so the data ends there
                continue
            if piece.more:
                data += piece.data[: piece.length // 8 * 8]
            else:
                data += piece.data
        return Payload(bytes(data), self.size, tuple(frames))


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

    def add(self, packet_id: Hashable, piece: Piece, confirmed_time: float) -> Payload | None:
        """Add a fragment. Return the payload of its packet if that is now complete, or else None.

        ``packet_id``: what the fragments of one packet have in common. ``confirmed_time``: the earlier of this frame's
        time and the previous frame's. Unlike ``piece.time``, a single bad timestamp can't move it forward.
        """
        now = piece.time
        self.counters.fragments += 1
        packet = self._waiting.get(packet_id)
        if packet is None or packet.is_repeat:
            packet = self._start_packet(packet_id, packet, now, piece)
        elif now - packet.since > FRAGMENT_TIMEOUT:
            # Either the identification has been reused, or this timestamp is wrong. Look for more evidence.
            has_expired = confirmed_time - packet.since > FRAGMENT_TIMEOUT
            if has_expired or packet.is_dropped or packet.has_other_bytes_at(piece):
                packet = self._restart(packet_id, now)
        if packet.is_dropped:
            return None

        fits = self._add_piece(packet, piece)
        is_final = not fits or packet.bitmap == packet.complete_bitmap
        if is_final and now - packet.since > FRAGMENT_TIMEOUT:
            # Say a first fragment arrived an hour ago, and this last one is the first frame since. It may belong to a
            # new packet with the same ID, and we can't wait for another frame to confirm its timestamp. So believe
            # it, rather than mix two packets.
            packet = self._restart(packet_id, now)
            fits = self._add_piece(packet, piece)

        if not fits:
            self._drop(packet_id, now)
        elif packet.bitmap == packet.complete_bitmap:
            self._forget(packet_id)
            self._remember(packet_id, now, packet)
            self.counters.reassembled += 1
            return packet.assemble()
        while len(self._waiting) > MAX_WAITING or self._cost > MAX_WAITING_BYTES:
            oldest = next(iter(self._waiting))
            self._give_up(oldest)
        return None

    def _add_piece(self, packet: _PartialPacket, piece: Piece) -> bool:
        """Call ``packet.add``, and keep our total of the memory in use up to date."""
        cost_before = packet.cost
        fits = packet.add(piece)
        self._cost += packet.cost - cost_before
        return fits

    def _start_packet(
        self, packet_id: Hashable, copies: _PartialPacket | None, now: float, piece: Piece
    ) -> _PartialPacket:
        """Return the packet to add a fragment to, when no real packet is waiting for it.

        ``copies``: the packet that has been collecting late copies under this ID, if any. Another copy joins it.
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
        since = min((piece.time for piece in recent), default=now)
        packet = self._waiting[packet_id] = _PartialPacket(since, is_repeat=False)
        for piece in recent:
            packet.add(piece)
        self._cost += packet.cost
        return packet

    def _drop(self, packet_id: Hashable, now: float) -> None:
        """Drop a packet because its fragments overlap. Later fragments of it are dropped, too (RFC 5722)."""
        self._report_loss(self._forget(packet_id))
        self.counters.overlapping += 1
        packet = self._waiting[packet_id] = _PartialPacket(now, is_repeat=False, is_dropped=True)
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
        """Stop waiting for a packet, and report it as lost unless it was only copies or was already reported."""
        packet = self._forget(packet_id)
        if not packet.is_repeat and not packet.is_dropped:
            self.counters.incomplete += 1
            if list(packet.pieces) == [0]:
                self.counters.first_only += 1
            self._report_loss(packet)

    def _report_loss(self, packet: _PartialPacket) -> None:
        if self.on_loss:
            first = packet.pieces.get(0)
            self.on_loss(first.data if first else None, packet.since)

    def _forget(self, packet_id: Hashable) -> _PartialPacket:
        """Remove and return a waiting packet, without counting or reporting anything."""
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
