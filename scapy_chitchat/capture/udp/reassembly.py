# SPDX-License-Identifier: GPL-2.0-or-later
"""Reassembles IP packets from their fragments, in whatever order they arrive.

A fragment that only repeats bytes we already have is ignored, because it was captured or sent twice. Any other overlap
drops the packet, as the receiving host would. The number and total size of incomplete packets are limited.

Two things make this harder for a capture than for a kernel:

- Timestamps can be wrong. So in a file, time alone never expires a packet: we only give up on one when a limit is
  reached, or when a fragment with the same identification arrives much later. A live capture also calls
  ``give_up_before``, to report losses while it runs.
- A copy of a fragment can arrive after its packet is complete. It would look like the start of a packet that never
  completes, and be reported as a loss. So we remember the checksums of recently completed packets.
"""

from collections import OrderedDict
from collections.abc import Callable, Hashable, Iterator
from enum import Enum, auto
from itertools import takewhile
from typing import NamedTuple
from zlib import crc32

from msgspec import Struct, structs

from scapy_chitchat.capture.counters import Counters, count_fragment
from scapy_chitchat.capture.files.frame import Frame

FRAGMENT_TIMEOUT = 30
"""Seconds of capture time after which a fragment must belong to a new packet (Linux: net.ipv4.ipfrag_time)."""
MAX_WAITING = 4096
"""How many packets can be incomplete at once. Beyond that, we give up on the oldest."""
MAX_WAITING_BYTES = 64 * 1024 * 1024
"""How many bytes of memory incomplete packets may take."""
MAX_EVICTED = 65536
"""How many of the packets that these limits have pushed out are remembered, so that we can ignore their fragments."""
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


class _PacketState(Enum):
    """Why we are keeping an incomplete packet."""

    ASSEMBLING = auto()
    """It is waiting for fragments, and counts as lost if they don't arrive."""
    COPIES = auto()
    """All its fragments are copies from a packet that was already completed, so it never counts as lost. If every
    fragment is copied, the packet is returned a second time, like an unfragmented packet that was captured twice."""
    DROPPED = auto()
    """It was already reported as lost, because its fragments overlap. It only stays to swallow the remaining ones."""


class _PartialPacket:
    """The fragments of an IP packet that is not complete yet."""

    __slots__ = ("bitmap", "complete_bitmap", "cost", "pieces", "since", "size", "state")

    def __init__(self, since: float, state: _PacketState) -> None:
        self.since = since
        """When its first fragment arrived, in seconds since 1970."""
        self.state = state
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

        bits = _bits_of(piece)
        overlap = self.bitmap & bits
        if overlap == bits:  # nothing new: it is a copy, or too short to have any bits
            if offset in self.pieces:
                self.pieces[offset] = structs.replace(self.pieces[offset], time=piece.time)
            return True
        if overlap:
            return False

        if is_last:
            end_unit = (end + 7) // 8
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

    def is_first_only(self) -> bool:
        """Return True if it's waiting for everything but its first fragment, which is all that a port filter keeps."""
        return self.state is _PacketState.ASSEMBLING and list(self.pieces) == [0]

    def take_recent(self, now: float) -> list[Piece]:
        """Remove and return the fragments that have not timed out. The packet must be dropped afterward."""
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


def _bits_of(piece: Piece) -> int:
    """Return the bits that a fragment sets in ``_PartialPacket.bitmap``, one per 8-byte unit."""
    # Only the last fragment may end partway through a unit. In any other, those bytes are ignored.
    unit_count = piece.length // 8 if piece.more else (piece.length + 7) // 8
    first_unit = piece.offset // 8
    return ((1 << unit_count) - 1) << first_unit


class _CompletedPacket(NamedTuple):
    time: float
    pieces: dict[int, int]
    """The CRC of each fragment, by offset. Unlike hash(), a CRC stays valid if we are pickled to another process."""


class _EvictedPacket(Struct, gc=False):
    """A packet that we gave up on to make room. Each of its other fragments would push out one more packet."""

    since: float
    first_offset: int
    """The offset of the fragment that arrived first. If that offset comes again, it begins a new packet."""
    is_first_only: bool
    """Whether it's counted in ``Counters.first_only``."""


type LossHandler = Callable[[bytes | None, float, list[Frame]], None]
"""Called for each packet that can't be reassembled, with the data of its first fragment (None if that wasn't
captured), the time in seconds since 1970, and the frames of its fragments if those are kept.
"""


class Reassembler:
    """Reassembles IP packets from their fragments, and counts those that are complete or dropped.

    When a fragment arrives more than FRAGMENT_TIMEOUT after its packet began, either the sender has reused the
    identification or the timestamp is wrong. We *restart* the packet (give it up and begin a new one) in these cases:

    - The previous frame is also past the timeout, which confirms the timestamp.
    - The packet has different bytes at the fragment's offset, or has already been dropped.
    - The fragment would complete the packet or contradict it, so we can't wait for more evidence.

    Otherwise the fragment joins the packet. So one timestamp that jumps forward is harmless, unless its fragment is the
    last to arrive. One that jumps backward loses the packet if its fragment is the first to arrive.
    """

    def __init__(self, counters: Counters) -> None:
        self.counters = counters
        self.on_loss: LossHandler | None = None
        self._waiting: OrderedDict[Hashable, _PartialPacket] = OrderedDict()
        self._completed: OrderedDict[Hashable, _CompletedPacket] = OrderedDict()
        self._evicted: OrderedDict[Hashable, _EvictedPacket] = OrderedDict()
        self._cost = 0

    def add(self, packet_id: Hashable, piece: Piece, confirmed_time: float) -> Payload | None:
        """Add a fragment. Return the payload of its packet if that is now complete, or else None.

        ``packet_id``: what the fragments of one packet have in common. ``confirmed_time``: the earlier of this frame's
        time and the previous frame's. Unlike ``piece.time``, a single bad timestamp can't move it forward.
        """
        now = piece.time
        count_fragment(self.counters, piece.offset, piece.data, now)
        if self._evicted and self._absorb_if_evicted(packet_id, piece):
            return None
        packet = self._packet_for(packet_id, piece, confirmed_time)
        if packet.state is _PacketState.DROPPED:
            return None

        fits = self._add_piece(packet, piece)
        is_final = not fits or packet.bitmap == packet.complete_bitmap
        if is_final and now - packet.since > FRAGMENT_TIMEOUT:
            # Believe the timestamp, rather than risk mixing two packets. If the piece did fit, the new packet inherits
            # it, and adding it again changes nothing.
            packet = self._restart(packet_id, now)
            fits = self._add_piece(packet, piece)

        if not fits:
            self._drop(packet_id, now)
        elif packet.bitmap == packet.complete_bitmap:
            return self._complete(packet_id, now)
        while len(self._waiting) > MAX_WAITING or self._cost > MAX_WAITING_BYTES:
            self._evict_oldest()
        return None

    def _evict_oldest(self) -> None:
        packet_id, packet = next(iter(self._waiting.items()))
        first_offset = next(iter(packet.pieces), _UNKNOWN)
        self._evicted[packet_id] = _EvictedPacket(packet.since, first_offset, packet.is_first_only())
        if len(self._evicted) > MAX_EVICTED:
            self._evicted.popitem(last=False)
        self._give_up(packet_id)

    def _absorb_if_evicted(self, packet_id: Hashable, piece: Piece) -> bool:
        """Return True if a fragment belongs to an evicted packet, which has already been reported as lost."""
        evicted = self._evicted.get(packet_id)
        if evicted is None:
            return False
        if piece.offset == evicted.first_offset or abs(piece.time - evicted.since) > FRAGMENT_TIMEOUT:
            del self._evicted[packet_id]  # the sender has reused the identification
            return False
        if evicted.is_first_only:  # the capture has more of it after all, so don't blame a port filter
            evicted.is_first_only = False
            self.counters.first_only -= 1
        return True

    def _packet_for(self, packet_id: Hashable, piece: Piece, confirmed_time: float) -> _PartialPacket:
        """Return the packet that a fragment belongs to, starting a new one if necessary."""
        packet = self._waiting.get(packet_id)
        if packet is None:
            is_copy = self._is_late_copy(packet_id, piece)
            return self._start(packet_id, piece.time, _PacketState.COPIES if is_copy else _PacketState.ASSEMBLING)

        if packet.state is _PacketState.COPIES:
            if self._is_late_copy(packet_id, piece):
                return packet
            self._forget(packet_id)  # the sender has reused the identification
            return self._start(packet_id, piece.time, _PacketState.ASSEMBLING)

        if piece.time - packet.since > FRAGMENT_TIMEOUT:
            is_timeout_confirmed = confirmed_time - packet.since > FRAGMENT_TIMEOUT
            if is_timeout_confirmed or packet.state is _PacketState.DROPPED or packet.has_other_bytes_at(piece):
                return self._restart(packet_id, piece.time)
        return packet

    def _add_piece(self, packet: _PartialPacket, piece: Piece) -> bool:
        """Call ``packet.add``, and keep our total of the memory in use up to date."""
        cost_before = packet.cost
        fits = packet.add(piece)
        self._cost += packet.cost - cost_before
        return fits

    def _start(self, packet_id: Hashable, since: float, state: _PacketState) -> _PartialPacket:
        packet = self._waiting[packet_id] = _PartialPacket(since, state)
        self._cost += packet.cost
        return packet

    def _restart(self, packet_id: Hashable, now: float) -> _PartialPacket:
        """Give up on an expired packet, and return a new one that inherits its recent fragments."""
        recent = self._waiting[packet_id].take_recent(now)
        self._give_up(packet_id)
        since = min((piece.time for piece in recent), default=now)
        packet = self._start(packet_id, since, _PacketState.ASSEMBLING)
        for piece in recent:
            self._add_piece(packet, piece)
        return packet

    def _complete(self, packet_id: Hashable, now: float) -> Payload:
        """Stop waiting for a packet that has all its fragments, and return its payload."""
        packet = self._forget(packet_id)
        self._remember(packet_id, now, packet)
        self.counters.reassembled += 1
        return packet.assemble()

    def _drop(self, packet_id: Hashable, now: float) -> None:
        """Drop a packet because its fragments overlap. Later fragments of it are dropped, too (RFC 5722)."""
        self._report_loss(self._forget(packet_id))
        self.counters.overlapping += 1
        self._start(packet_id, now, _PacketState.DROPPED)

    def _is_late_copy(self, packet_id: Hashable, piece: Piece) -> bool:
        """Return True if a fragment is a copy of one from a recently completed packet."""
        completed = self._completed.get(packet_id)
        if completed is None or piece.time - completed.time > FRAGMENT_TIMEOUT:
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
        if packet.state is _PacketState.ASSEMBLING:
            self.counters.incomplete += 1
            if packet.is_first_only():
                self.counters.first_only += 1
            self._report_loss(packet)

    def _report_loss(self, packet: _PartialPacket) -> None:
        if self.on_loss:
            first = packet.pieces.get(0)
            frames = [*piece.frames for piece in packet.pieces.values()]
            self.on_loss(first.data if first else None, packet.since, frames)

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
            if packet.is_first_only():
                yield packet.pieces[0].data

    def finish(self) -> None:
        """Give up on all incomplete packets. Call this at the end of the capture."""
        while self._waiting:
            self._give_up(next(iter(self._waiting)))
