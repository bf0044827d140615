# SPDX-License-Identifier: GPL-2.0-or-later
"""BlocksField, the field for the blocks of a compressed stream.

The blocks and the items are two views of the same bytes. For a packet made by hand, that is simple: unless
the user sets the blocks, they are made from the items when the packet is built.

A dissected packet has both views, and the user can edit either one. So ``as_read`` has the *saved blocks*, together
with their *basis*, a snapshot of the items. If the items still match the basis, they are unchanged. What happens next
depends on the EditState::

    state                items       saved blocks           bytes(ack): to_send    ack.delta_blocks: blocks_to_show
    ITEMS_UNCHANGED      unchanged   edited or not          the saved blocks       the saved blocks
    PARTLY_DISSECTED     changed     have an unread rest    UnbuildableError       the saved blocks
    BOTH_EDITED          changed     edited                 UnbuildableError       the saved blocks
    BLOCKS_OUTDATED      changed     not edited             new blocks             new blocks, which are then saved

In the two middle rows, new blocks would lose something: the end of a message that was only partly dissected, or the
user's other edit. New blocks also can't be made from items that have a gap, so trying to raises UnbuildableError.

A Malformed or NotDissected packet marks where dissection stopped. In the items, it is a *gap*: it stands in for items
that we don't have. In the blocks, it is the *unread rest*: it has the remaining bytes of the message. For example::

    what is wrong                      ack.delta_blocks         ack.delta
    a block can't be decompressed      [Block, Block, Block]    [..., Malformed]     a gap
    the message ends too early         [Block, Malformed]       [..., Malformed]     an unread rest and a gap
    it ends before the blocks begin    ABSENT                   [Malformed]          a gap

So a list of items that isn't complete always ends in such a packet. To send edited items anyway, the user has to remove
it, as with ``ack.delta.pop()``. That drops any unread rest too.

When saved blocks are replaced, the user may still have a reference to the old list. So that list is *retired*, which
makes any attempt to modify it raise an error rather than be ignored (see edits/guards.py).
"""

import math
import random
from collections.abc import Callable, Sequence
from enum import Enum, auto
from io import BytesIO
from typing import Any

from scapy.fields import Field
from scapy.packet import Packet

from scapy_chitchat.wire.conditions import OnlyIf, inner
from scapy_chitchat.wire.edits.frame_updates import report_edit
from scapy_chitchat.wire.edits.guards import KeptBlocks, conflicting_edits_error
from scapy_chitchat.wire.edits.partial_errors import partial_dissection_error
from scapy_chitchat.wire.encoding.stream import UnpackerMissing, UnpackError, block_bytes
from scapy_chitchat.wire.errors import ENCODING_ERRORS, ERRORS_OF_MISSING_BYTES, TOO_LARGE, BreakOff
from scapy_chitchat.wire.fields import PackedField
from scapy_chitchat.wire.fuzzing.draws import has_random_values
from scapy_chitchat.wire.items.nesting import adopt
from scapy_chitchat.wire.lists.elements import (
    as_list,
    gap_in,
    has_fixed_limits,
    items_bytes,
    read_element,
    room_left,
    too_many_items_error,
    unread_in,
    unstacked,
)
from scapy_chitchat.wire.packet.computed_fields import GAP_MARKER, forget_entry, save_entry, saved_entry
from scapy_chitchat.wire.packet.dissecting import error_to_report
from scapy_chitchat.wire.packet.wire_packet import NotDissected, UnreadBytes, WirePacket
lazy from scapy_chitchat.wire.lists.items_field import ItemsField

DISSECTION_LIMIT = 1024 * 1024
"""The number of decompressed bytes that are dissected per stream. Without a limit, a message of 65,507 bytes could grow
to 180 MB. Whatever is beyond it becomes a NotDissected packet, even if it is valid."""

_BYTES_PER_DELTA_LIMIT = 2048
_MAX_DELTA_LIMITS = 10
"""Values can compress very well: a real node has put 9.5 MB of them into 36 kB. So a delta gets DISSECTION_LIMIT once
for every _BYTES_PER_DELTA_LIMIT bytes of the message, up to this many times."""

type Basis = bytes | tuple[bytes, str]
"""A snapshot of the items, which is saved with their blocks: their bytes, paired with a marker if some are missing.

The bytes alone aren't enough. A gap may have none, and removing it has to count as an edit.
"""


class EditState(Enum):
    """What has happened to the items and their saved blocks. These are the rows of the table at the top."""

    ITEMS_UNCHANGED = auto()
    PARTLY_DISSECTED = auto()
    BOTH_EDITED = auto()
    BLOCKS_OUTDATED = auto()


class BlocksField(Field[Any, bytes]):
    """The blocks of a compressed stream. If the value is None, they are made from the items, as a node would do.

    - ``block`` is the layer of a block.
    - ``holds`` is the name of the ItemsField whose items are in the stream.
    - ``last`` is the condition that the block at the end of the stream meets.
    - ``split`` takes the bytes of all items, and returns the type and the data of each block except that last one.

    ``packed`` is the field of ``block`` that has the data and knows how to decompress it.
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
        """Read and decompress the blocks. Return the bytes after them, and the blocks."""
        # The packet gets both before they are filled, so that what has been read survives an error.
        blocks = KeptBlocks()
        stream = DecompressedStream(self, pkt, blocks)
        pkt.fields[self.name] = blocks
        stream.hand_over()

        try:
            remaining = self._read_blocks(pkt, blocks, s, stream)
        except BreakOff:
            blocks.wire = s  # packet/dissecting.py will append the unread rest, so the list will build to all of `s`
            raise
        blocks.wire = s[: len(s) - len(remaining)]
        return remaining, blocks

    def _read_blocks(self, pkt: WirePacket, blocks: KeptBlocks, remaining: bytes, stream: DecompressedStream) -> bytes:
        """Read blocks into ``blocks`` and their data into ``stream``. Return the bytes after the last block."""
        while True:
            bytes_left = len(remaining)
            reserved = 0 if stream.gap is None else 1  # the gap will count as an item
            if room_left(pkt) <= reserved:
                raise too_many_items_error(pkt, self.name, bytes_left)

            remaining = read_element(pkt, self.block, remaining, pkt.read_context, blocks)
            block = blocks[-1]
            is_last_block = self.last.holds(block.type)
            if is_last_block:
                return remaining
            if stream.gap is None:  # items can't be read after a gap, so there is no point in decompressing
                stream.add_block(block, bytes_left)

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
        self.check_fully_dissected(pkt)
        return self._items_bytes(pkt)

    def _items_bytes(self, pkt: Packet) -> bytes:
        items_field: ItemsField = pkt.fieldtype[self.holds]  # type: ignore[assignment]
        return items_field.bytes_of(pkt, pkt.getfieldval(self.holds))

    def _current_basis(self, pkt: Packet) -> Basis:
        return blocks_basis(self._items_bytes(pkt), pkt.getfieldval(self.holds))

    # --- choosing between the saved blocks and new ones ---

    def to_send(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the saved blocks, or None if new ones have to be made."""
        blocks: KeptBlocks | None = saved_entry(pkt, self.name)[0]
        if blocks is None:
            return None
        try:
            basis: Basis | None = self._current_basis(pkt)
        except ENCODING_ERRORS:
            basis = None  # an item is invalid, which will be reported when new blocks are made

        if self._are_items_unchanged(pkt, basis):
            return blocks
        # This raises for PARTLY_DISSECTED, and for a gap. It comes first because _edit_state builds the blocks, which
        # could fail with a less helpful error.
        self.check_fully_dissected(pkt)
        if self._edit_state(pkt, basis) is EditState.BOTH_EDITED:
            raise conflicting_edits_error(pkt, self.name, self.holds)
        return None

    def blocks_to_show(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the value of ``pkt.<name>``, first replacing the saved blocks if they are outdated.

        Returns None if new blocks are needed but the items are random, since those have no bytes until they are drawn.
        """
        blocks: KeptBlocks | None = saved_entry(pkt, self.name)[0]
        are_items_random = has_random_values(pkt.getfieldval(self.holds))
        basis = None if are_items_random else self._current_basis(pkt)

        # A clone may still have blocks that its original has retired. Those are read-only, so we make new ones.
        if blocks is not None and not blocks.is_retired:
            state = self._edit_state(pkt, basis)
            if state is not EditState.BLOCKS_OUTDATED:
                return blocks
        if basis is None:
            return None
        return self._replace_saved_blocks(pkt, blocks, basis)

    def _edit_state(self, pkt: WirePacket, current_basis: Basis | None) -> EditState:
        """Return the state of a packet that has saved blocks."""
        blocks, _saved_basis = saved_entry(pkt, self.name)
        if self._are_items_unchanged(pkt, current_basis):
            return EditState.ITEMS_UNCHANGED
        if self.unread_rest(pkt):
            return EditState.PARTLY_DISSECTED
        if _is_edited(blocks):
            return EditState.BOTH_EDITED
        return EditState.BLOCKS_OUTDATED

    def _are_items_unchanged(self, pkt: WirePacket, current_basis: Basis | None) -> bool:
        """Return whether the items still match their saved blocks.

        ``current_basis`` is None if the items have no definite bytes (they are random or invalid), which is a change.
        """
        _blocks, saved_basis = saved_entry(pkt, self.name)
        return current_basis is not None and current_basis == saved_basis

    def _replace_saved_blocks(self, pkt: WirePacket, old_blocks: KeptBlocks | None, basis: Basis) -> KeptBlocks:
        """Make new blocks from the items and return them. They are saved, so that the user can go on to edit them."""
        new_blocks = KeptBlocks(adopt(pkt, self.make(self._stream_to_send(pkt))))
        new_blocks.wire = items_bytes(new_blocks)
        if old_blocks is not None:
            old_blocks.retire(pkt)
        save_entry(pkt, self.name, new_blocks, basis)
        report_edit(pkt)  # a draw also gets new blocks if only its original was edited
        return new_blocks

    def reset(self, pkt: WirePacket) -> None:
        """Implement ``del pkt.<name>``: discard the saved blocks, so that new ones are made from the items.

        Blocks with an unread rest can't be made from the items, so those only lose the user's edits.
        """
        blocks, saved_basis = saved_entry(pkt, self.name)
        if blocks is None:
            return
        rest = self.unread_rest(pkt)
        if rest and not _is_edited(blocks):
            return
        blocks.retire(pkt)
        forget_entry(pkt, self.name)
        if rest:
            save_entry(pkt, self.name, _as_captured(pkt, blocks, rest), saved_basis)

    # --- checking that nothing would be dropped ---

    def check_fully_dissected(self, pkt: Packet) -> None:
        """Raise UnbuildableError if sending only the items would drop a part of the message that wasn't dissected."""
        items = pkt.getfieldval(self.holds)
        if pkt.trouble:  # a gap may be inside a stack of items, but searching those is too slow to do for every packet
            items = unstacked(items)
        gap = gap_in(items)
        if gap:
            raise partial_dissection_error(pkt, self.holds, gap)

        rest = self.unread_rest(pkt)
        if rest:
            raise partial_dissection_error(pkt, self.holds, rest)

    def unread_rest(self, pkt: Packet) -> UnreadBytes | None:
        """Return the unread rest of the blocks, or None if there never was one or the user has chosen to drop it."""
        if pkt.trouble is None:
            return None  # a shortcut: dissection ran into no errors
        saved_blocks, _saved_basis = saved_entry(pkt, self.name)
        if not unread_in(saved_blocks):
            return None

        items = unstacked(pkt.getfieldval(self.holds))
        if not unread_in(items):
            return None  # the user has removed the gap

        # The user may also have assigned blocks that leave it out.
        current_blocks = pkt.fields.get(self.name, saved_blocks)
        unread = unread_in(current_blocks)
        return unread[0] if unread else None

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


class DecompressedStream:
    """Carries the decompressed bytes from a BlocksField to the ItemsField that is dissected next.

    The BlocksField calls ``hand_over`` and then ``add_block`` for each block. The ItemsField reads the items from
    ``data()``, and calls ``finish``. The packet doesn't keep this object after that.
    """

    def __init__(self, field: BlocksField, pkt: WirePacket, blocks: KeptBlocks) -> None:
        self._blocks_field = field
        self._pkt = pkt
        self._blocks = blocks
        self._buffer = BytesIO()
        self.gap: UnreadBytes | None = None
        """Once a block couldn't be fully decompressed, the packet that will stand in for the missing items."""

    def hand_over(self) -> None:
        """Leave this object in ``as_read``, because Scapy has no way to pass data from one field to another.

        It takes the place of the basis, which isn't known until the items have been read.
        """
        self._save_blocks(self)

    def add_block(self, block: Packet, bytes_left: int) -> None:
        """Append a block's data. If that isn't fully possible, record the error in the packet and set ``gap``.

        ``bytes_left`` counts from the start of the block to the end of the message, and gives the error its position.
        """
        error = self._decompress(block, bytes_left)
        if error:
            self._pkt.note(error)
            self.gap = self._pkt._wrap_unread(error_to_report(self._pkt, error), b"")

    def data(self) -> bytes:
        """Return the bytes of the items, as far as they could be decompressed."""
        return self._buffer.getvalue()

    def finish(self, items: list[Packet], item_error: BreakOff | None) -> list[Packet]:
        """Save the blocks with their real basis. Return ``items``, ending with a packet for anything that wasn't read.

        ``item_error`` is the error at which the ItemsField had to stop, or None if it read all of ``data()``.
        """
        data = self.data()
        if item_error is not None:
            self._pkt.note(item_error.locate(len(data), self._blocks_field.holds))
            unread = self._wrap_leftover(item_error)
        elif self.gap is not None:
            unread = self.gap
        elif self._pkt.trouble and (rests := unread_in(self._blocks)):
            unread = rests[0].as_empty_gap()  # the blocks ended between two items
        else:
            self._save_blocks(data)
            return items

        # If we have the whole stream, `unread` has the exact bytes of the remaining items, and can be re-encoded.
        is_stream_complete = self.gap is None and not unread_in(self._blocks)
        unread.is_gap = not is_stream_complete
        items.append(unread)
        self._save_blocks(blocks_basis(data, [unread]))
        return items

    def _decompress(self, block: Packet, bytes_left: int) -> BreakOff | None:
        """Write a block's data to the buffer, and return the error if that isn't fully possible."""
        packed = self._blocks_field.packed
        items_name = self._blocks_field.holds
        try:
            self._buffer.write(packed.unpacked(block))
        except UnpackerMissing as error:
            # This is our own limitation, so use a code that says that the block may be valid.
            return BreakOff(TOO_LARGE, bytes_left, f"{items_name}: {error}")
        except UnpackError as error:
            return BreakOff(packed.refused_as, bytes_left, f"{items_name}: {error}")

        limit = self._size_limit()
        if self._buffer.tell() <= limit:
            return None
        self._buffer.truncate(limit)
        reason = f"{items_name} holds more than {limit:,} bytes, so the rest was not dissected"
        return BreakOff(TOO_LARGE, bytes_left, reason)

    def _size_limit(self) -> int:
        """Return how many decompressed bytes of this stream may be dissected."""
        if self._blocks_field.holds != "delta" or has_fixed_limits():
            return DISSECTION_LIMIT
        message_size = self._pkt.read_context.end
        return DISSECTION_LIMIT * min(math.ceil(message_size / _BYTES_PER_DELTA_LIMIT), _MAX_DELTA_LIMITS)

    def _wrap_leftover(self, item_error: BreakOff) -> UnreadBytes:
        """Return a Malformed or NotDissected packet with the data from ``item_error`` on."""
        leftover = item_error.leftover(self.data())
        if isinstance(self.gap, NotDissected) and item_error.code in ERRORS_OF_MISSING_BYTES:
            # The last item is only incomplete because we stopped decompressing, so it isn't malformed.
            return NotDissected(code=self.gap.code, reason=self.gap.reason, load=leftover)
        return self._pkt._wrap_unread(error_to_report(self._pkt, item_error), leftover)

    def _save_blocks(self, basis: Basis | DecompressedStream) -> None:
        # save_entry would replace the dict, which packet/dissecting.py is still filling.
        self._pkt.as_read[self._blocks_field.name] = (self._blocks, basis)  # type: ignore[index]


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


def blocks_basis(stream: bytes, items: object) -> Basis:
    """Return the Basis of ``items``, whose bytes are ``stream``."""
    if gap_in(items):
        return (stream, GAP_MARKER)
    return stream
