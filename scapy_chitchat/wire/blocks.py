# SPDX-License-Identifier: GPL-2.0-or-later
"""BlocksField, the field for the blocks of a compressed stream.

The blocks and the items (lists.py) are two views of the same bytes. For a packet made by hand, that is simple: unless
the user sets the blocks, they are made from the items when the packet is built.

A dissected packet has both views, and the user can edit either one. So ``as_read`` has the *saved blocks*, together
with their *basis*, a snapshot of the items. If the items still match the basis, they are unchanged. What happens next
depends on what the user has edited::

    items       saved blocks           bytes(ack): to_send     ack.delta_blocks: blocks_to_show
    unchanged   edited or not          the saved blocks        the saved blocks
    changed     not edited             new blocks              new blocks, which replace the saved ones
    changed     edited                 UnbuildableError        the saved blocks
    changed     have an unread rest    UnbuildableError        the saved blocks

In the last two rows, new blocks would lose something: the user's other edit, or the end of a message that was only
partly dissected. partial_streams.py handles that case, and explains the terms *unread rest* and *gap*.

When saved blocks are replaced, the user may still have a reference to the old list. So that list is *retired*, which
makes any attempt to modify it raise an error rather than be ignored (see edits.py).
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from scapy.fields import Field
from scapy.packet import Packet

from scapy_chitchat.wire import partial_streams
from scapy_chitchat.wire.computed import forget_entry, save_entry, saved_entry
from scapy_chitchat.wire.conditions import OnlyIf, inner
from scapy_chitchat.wire.dissecting import error_to_report
from scapy_chitchat.wire.draws import has_random_values
from scapy_chitchat.wire.edits import KeptBlocks, conflicting_edits_error
from scapy_chitchat.wire.elements import as_list, items_bytes, read_element, room_left, too_many_items_error
from scapy_chitchat.wire.errors import ENCODING_ERRORS, TOO_LARGE, BreakOff
from scapy_chitchat.wire.fields import PackedField
from scapy_chitchat.wire.nesting import adopt
from scapy_chitchat.wire.packet import UnreadBytes, WirePacket
from scapy_chitchat.wire.partial_streams import Basis, blocks_basis
from scapy_chitchat.wire.stream import UnpackerMissing, UnpackError, block_bytes

if TYPE_CHECKING:
    from scapy_chitchat.wire.lists import ItemsField

DISSECTION_LIMIT = 1024 * 1024
"""The number of decompressed bytes that are dissected per stream. Without a limit, a message of 65,507 bytes could grow
to 180 MB. Whatever is beyond it becomes a NotDissected packet, even if it is valid."""


@dataclass
class DecompressedStream:
    """What a BlocksField has extracted from its blocks, for the ItemsField that is dissected next."""

    data: bytearray
    """The data of the blocks, up to the first one that could not be decompressed or that exceeded the limit."""
    gap: UnreadBytes | None = None
    """If there was such a block, the packet that will stand in for the missing items."""


class BlocksField(Field[Any, bytes]):
    """The blocks of a compressed stream. If the value is None, they are made from the items, as a node would do.

    - ``block`` is the layer of a block.
    - ``holds`` is the name of the ItemsField whose items are in the stream.
    - ``last`` is the condition that the block at the end of the stream meets.
    - ``split`` takes the bytes of all items, and returns the type and the data of each block except that last one.
    """

    __slots__ = ["block", "holds", "last", "packed", "split"]
    islist = 1
    holds_packets = 1

    def __init__(
        self,
        name: str,
        default: None,
        block: type[WirePacket],
        *,
        holds: str,
        last: OnlyIf,
        split: Callable[[bytes], Sequence[tuple[int, bytes]]],
    ) -> None:
        super().__init__(name, default)
        self.block = block
        self.holds = holds
        self.last = last
        self.split = split
        self.packed = next(field for field in map(inner, block.fields_desc) if isinstance(field, PackedField))

    # --- dissecting ---

    def getfield(self, pkt: WirePacket, s: bytes) -> tuple[bytes, list[Packet]]:  # type: ignore[override]
        """Read and decompress the blocks. Return the bytes after them, and the blocks.

        The ItemsField is dissected next, and Scapy has no way to pass data from one field to another. So we leave the
        decompressed bytes in ``blocks.stream``, where ``ItemsField._read_from_blocks`` picks them up. That method also
        fills in the basis, which isn't known until the items have been read.
        """
        stream = DecompressedStream(bytearray())
        blocks = KeptBlocks()
        blocks.stream = stream
        # Store everything up front, in case a block raises BreakOff. dissecting.py then appends the unread rest to the
        # list, so that it covers all of `s`.
        blocks.wire = s
        pkt.fields[self.name] = blocks
        pkt.as_read[self.name] = (blocks, None)  # type: ignore[index]

        remaining = s
        while True:
            bytes_left = len(remaining)
            reserved = 0 if stream.gap is None else 1  # the gap will count as an item
            if room_left(pkt) <= reserved:
                raise too_many_items_error(self.name, bytes_left)
            remaining = read_element(pkt, self.block, remaining, pkt.read_context, blocks)
            block = blocks[-1]
            if self.last.holds(block.type):
                break
            if stream.gap is not None:
                continue  # items can't be read after a gap, so there is no point in decompressing
            error = self._decompress(block, stream.data, bytes_left)
            if error:
                pkt.note(error)
                stream.gap = pkt._wrap_unread(error_to_report(pkt, error), b"")

        blocks.wire = s[: len(s) - len(remaining)]
        return remaining, blocks

    def _decompress(self, block: Packet, output: bytearray, bytes_left: int) -> BreakOff | None:
        """Append a block's data to ``output``, and return the error if that isn't fully possible.

        ``bytes_left`` counts from the start of the block to the end of the message, and gives the error its position.
        """
        try:
            output += self.packed.unpacked(block)
        except UnpackerMissing as error:
            # This is our own limitation, so use a code that says that the block may be valid.
            return BreakOff(TOO_LARGE, bytes_left, f"{self.holds}: {error}")
        except UnpackError as error:
            return BreakOff(self.packed.refused_as, bytes_left, f"{self.holds}: {error}")

        if len(output) <= DISSECTION_LIMIT:
            return None
        del output[DISSECTION_LIMIT:]
        reason = f"{self.holds} holds more than {DISSECTION_LIMIT:,} bytes, so the rest was not dissected"
        return BreakOff(TOO_LARGE, bytes_left, reason)

    # --- making blocks from the items ---

    def i2m(self, pkt: Packet, x: Any) -> Any:  # type: ignore[override]
        if x is None:
            return self.make(self._stream_to_send(pkt))
        return x

    def addfield(self, pkt: Packet, s: bytes, val: Any) -> bytes:
        if val is not None:
            return s + items_bytes(val)
        # These are the bytes of the blocks that `make` would return, without the cost of creating packets.
        pieces = self.split(self._stream_to_send(pkt))
        blocks = [block_bytes(block_type, data) for block_type, data in pieces]
        return b"".join([s, *blocks, bytes([self.last.equals])])

    def make(self, stream: bytes) -> list[Packet]:
        """Return the blocks that a node would make from ``stream``, the bytes of all items."""
        blocks = [self.block(type=int(block_type), data=data) for block_type, data in self.split(stream)]
        return [*blocks, self.block(type=self.last.equals)]

    def _stream_to_send(self, pkt: Packet) -> bytes:
        """Return the bytes of the items for new blocks. Raises UnbuildableError if some of them are missing."""
        partial_streams.check_fully_dissected(self, pkt)
        return self._items_bytes(pkt)

    def _items_bytes(self, pkt: Packet) -> bytes:
        items_field: ItemsField = pkt.fieldtype[self.holds]  # type: ignore[assignment]
        return items_field.bytes_of(pkt, pkt.getfieldval(self.holds))

    def _current_basis(self, pkt: Packet) -> Basis:
        return blocks_basis(self._items_bytes(pkt), pkt.getfieldval(self.holds))

    # --- choosing between the saved blocks and new ones ---

    def to_send(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the saved blocks, or None if new ones have to be made. See the table at the top."""
        blocks: KeptBlocks | None
        blocks, saved_basis = saved_entry(pkt, self.name)
        if blocks is None:
            return None
        with suppress(*ENCODING_ERRORS):  # an invalid item counts as changed, and making new blocks will report it
            if self._current_basis(pkt) == saved_basis:
                return blocks
        partial_streams.check_fully_dissected(self, pkt)
        if _is_edited(blocks):
            raise conflicting_edits_error(pkt, self.name, self.holds)
        return None

    def blocks_to_show(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the value of ``pkt.<name>``, first bringing the saved blocks up to date if the items have changed.

        Returns None if new blocks are needed but the items are random, since those have no bytes until they are drawn.
        """
        blocks: KeptBlocks | None
        blocks, saved_basis = saved_entry(pkt, self.name)
        are_items_random = has_random_values(pkt.getfieldval(self.holds))
        basis = None if are_items_random else self._current_basis(pkt)

        # A clone may still have blocks that its original has retired. They can be sent, but the user can't edit them.
        if blocks is not None and not blocks.is_retired:
            if basis == saved_basis:
                return blocks
            would_lose_data = partial_streams.unread_rest(self, pkt) or _is_edited(blocks)
            if would_lose_data:
                return blocks  # to_send will report the conflict
        if basis is None:
            return None
        return self._replace_saved_blocks(pkt, blocks, basis)

    def _replace_saved_blocks(self, pkt: WirePacket, old_blocks: KeptBlocks | None, basis: Basis) -> KeptBlocks:
        """Make new blocks from the items and return them. They are saved, so that the user can go on to edit them."""
        new_blocks = KeptBlocks(adopt(pkt, self.make(self._stream_to_send(pkt))))
        new_blocks.wire = items_bytes(new_blocks)
        if old_blocks is not None:
            old_blocks.retire(pkt)
        save_entry(pkt, self.name, new_blocks, basis)
        return new_blocks

    def reset(self, pkt: WirePacket) -> None:
        """Implement ``del pkt.<name>``: discard the saved blocks, so that new ones are made from the items.

        Blocks with an unread rest can't be made from the items, so those only lose the user's edits.
        """
        blocks, saved_basis = saved_entry(pkt, self.name)
        if blocks is None:
            return
        rest = partial_streams.unread_rest(self, pkt)
        if not rest:
            blocks.retire(pkt)
            forget_entry(pkt, self.name)
        elif _is_edited(blocks):
            blocks.retire(pkt)
            forget_entry(pkt, self.name)
            save_entry(pkt, self.name, _as_captured(pkt, blocks, rest), saved_basis)

    # --- for building.py, which can't import partial_streams.py (see contract.py) ---

    def check_fully_dissected(self, pkt: Packet) -> None:
        partial_streams.check_fully_dissected(self, pkt)

    def unread_rest(self, pkt: Packet) -> UnreadBytes | None:
        return partial_streams.unread_rest(self, pkt)

    # --- the rest of Scapy's field interface ---

    def any2i(self, pkt: Packet | None, x: object) -> object:
        return as_list(pkt, x)

    def do_copy(self, x: Any) -> Any:
        copied = super().do_copy(x)
        if isinstance(x, KeptBlocks):
            copied = KeptBlocks(copied)
            copied.wire = x.wire
        return copied

    def randval(self) -> list[Packet]:  # type: ignore[override]
        """Return a block of garbage, which may have an unknown type, followed by the end of the stream."""
        data = random.randbytes(random.randrange(40))
        block_type = random.randrange(4)
        values = {} if self.last.holds(block_type) else {"data": data}
        return [self.block(type=block_type, **values), self.block(type=self.last.equals)]


def _as_captured(pkt: WirePacket, edited: KeptBlocks, rest: UnreadBytes) -> KeptBlocks:
    """Return a list that builds to the bytes that ``edited`` had before it was edited in place.

    Those bytes are all that is left of the original blocks, so they all go into one copy of the unread ``rest``.
    """
    all_bytes = rest.copy()
    all_bytes.load = edited.wire
    restored = KeptBlocks(adopt(pkt, [all_bytes]))
    restored.wire = edited.wire
    return restored


def _is_edited(blocks: KeptBlocks) -> bool:
    """Return whether the user has changed the blocks in place. Blocks that can no longer be built count as changed."""
    try:
        return has_random_values(blocks) or items_bytes(blocks) != blocks.wire
    except ENCODING_ERRORS:
        return True
