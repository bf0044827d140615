# SPDX-License-Identifier: GPL-2.0-or-later
"""BlocksField, the field for the blocks of a compressed stream.

The blocks and the items (lists.py) are two views of the same bytes. For a packet made by hand, that is simple: unless
the user sets the blocks, they are made from the items when the packet is built. A dissected packet has both views, and
the user can edit either one. So ``as_read`` keeps the blocks together with their basis, the bytes that the items had
at the time, and ``to_send`` decides what to do:

- If the items are unchanged, it sends the saved blocks, with any edits that the user has made to them.
- If only the items have changed, it has new blocks made from them.
- If both have changed, it raises UnbuildableError, because one of the edits would be lost.
- It also raises if the items have changed but the stream was only partly dissected, because new blocks would drop the
  rest of it.

Partly dissected streams
------------------------

A Malformed or NotDissected packet marks where dissection stopped. In the items, it is a *gap*: it stands in for items
that we don't have. In the blocks, it is the *unread rest*: it has the remaining bytes of the message. For example::

    what is wrong                      ack.delta_blocks         ack.delta
    a block can't be decompressed      [Block, Block, Block]    [..., Malformed]     a gap
    the message ends after a block     [Block, Malformed]       [..., KeyValueOp]    an unread rest
    the same, but inside an item       [Block, Malformed]       [..., Malformed]     both

To send edited items anyway, the user removes the Malformed packet from the items, or from the blocks if that is the
only place that has one.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, TypeAlias

from scapy.fields import Field
from scapy.packet import Packet

from scapy_chitchat.wire.building import partial_dissection_error
from scapy_chitchat.wire.computed import forget_entry, save_entry, saved_entry
from scapy_chitchat.wire.conditions import OnlyIf, inner
from scapy_chitchat.wire.dissecting import error_to_report
from scapy_chitchat.wire.draws import has_random_values
from scapy_chitchat.wire.edits import KeptBlocks, conflicting_edits_error
from scapy_chitchat.wire.elements import (
    as_list,
    gap_in,
    items_bytes,
    read_element,
    room_left,
    too_many_items_error,
    unread_in,
    unstacked,
)
from scapy_chitchat.wire.errors import ENCODING_ERRORS, TOO_LARGE, BreakOff, UnbuildableError
from scapy_chitchat.wire.fields import PackedField
from scapy_chitchat.wire.fuzzing import Unset
from scapy_chitchat.wire.nesting import adopt
from scapy_chitchat.wire.packet import UnreadBytes, WirePacket
from scapy_chitchat.wire.stream import UnpackerMissing, UnpackError, block_bytes

if TYPE_CHECKING:
    from scapy_chitchat.wire.lists import ItemsField

DISSECTION_LIMIT = 1024 * 1024
"""The number of decompressed bytes that are dissected per stream. Without a limit, a message of 65,507 bytes could grow
to 180 MB. Whatever is beyond it becomes a NotDissected packet, even if it is valid."""

Basis: TypeAlias = bytes | tuple[bytes, str]
"""The state of the items that some blocks were read with or made from. See ``blocks_basis`` for the two forms."""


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

        Scapy has no way to pass data from one field to the next, so the decompressed bytes travel in ``blocks.stream``.
        ``ItemsField._read_from_blocks`` takes them from there, and completes our entry in ``as_read`` with the basis.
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
            left = len(remaining)
            reserved = 0 if stream.gap is None else 1  # the gap will count as an item
            if room_left(pkt) <= reserved:
                raise too_many_items_error(self.name, left)
            remaining = read_element(pkt, self.block, remaining, pkt.read_context, blocks)
            block = blocks[-1]
            if self.last.holds(block.type):
                break
            if stream.gap is not None:
                continue  # items can't be read after a gap, so there is no point in decompressing
            error = self._decompress(block, stream.data, left)
            if error:
                pkt.note(error)
                stream.gap = pkt._wrap_unread(error_to_report(pkt, error), b"")

        blocks.wire = s[: len(s) - len(remaining)]
        return remaining, blocks

    def _decompress(self, block: Packet, output: bytearray, left: int) -> BreakOff | None:
        """Append a block's data to ``output``, and return the error if that isn't fully possible.

        ``left`` is the number of bytes from the start of the block to the end of the message.
        """
        try:
            output += self.packed.unpacked(block)
        except UnpackerMissing as error:
            return BreakOff(TOO_LARGE, left, f"{self.holds}: {error}")  # our limitation, so the block may be valid
        except UnpackError as error:
            return BreakOff(self.packed.refused_as, left, f"{self.holds}: {error}")

        if len(output) <= DISSECTION_LIMIT:
            return None
        del output[DISSECTION_LIMIT:]
        reason = f"{self.holds} holds more than {DISSECTION_LIMIT:,} bytes, so the rest was not dissected"
        return BreakOff(TOO_LARGE, left, reason)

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
        self.check_fully_dissected(pkt)
        return self._items_bytes(pkt)

    def _items_bytes(self, pkt: Packet) -> bytes:
        items_field: ItemsField = pkt.fieldtype[self.holds]  # type: ignore[assignment]
        return items_field.bytes_of(pkt, pkt.getfieldval(self.holds))

    def _current_basis(self, pkt: Packet) -> Basis:
        return blocks_basis(self._items_bytes(pkt), pkt.getfieldval(self.holds))

    # --- choosing between the saved blocks and new ones ---

    def to_send(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the saved blocks, or None if new ones have to be made. The module's docstring has the rules."""
        blocks: KeptBlocks | None
        blocks, saved_basis = saved_entry(pkt, self.name)
        if blocks is None:
            return None
        with suppress(*ENCODING_ERRORS):  # an invalid item counts as changed, and making new blocks will report it
            if self._current_basis(pkt) == saved_basis:
                return blocks
        self.check_fully_dissected(pkt)
        if _is_edited(blocks):
            raise conflicting_edits_error(pkt, self.name, self.holds)
        return None

    def blocks_to_show(self, pkt: WirePacket) -> list[Packet] | None:
        """Return the value of ``pkt.<name>``, first bringing the saved blocks up to date if the items have changed.

        This follows the same rules as ``to_send``, but doesn't report conflicts. It returns None if new blocks are
        needed but the items are random, because those have no bytes until they are drawn.
        """
        blocks: KeptBlocks | None
        blocks, saved_basis = saved_entry(pkt, self.name)
        basis = None
        if not has_random_values(pkt.getfieldval(self.holds)):
            basis = self._current_basis(pkt)

        # A clone may still have blocks that its original has retired. They can be sent, but the user can't edit them.
        if blocks is not None and not blocks.is_retired:
            if basis == saved_basis:
                return blocks
            if self.unread_rest(pkt) or _is_edited(blocks):
                return blocks  # replacing them would lose something, so leave the conflict for to_send to report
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
        """Discard the user's edits to the blocks, so that they are made from the items again.

        Blocks with an unread rest can't be made from the items, so they get their captured bytes back.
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

    # --- streams that were only partly dissected ---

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
            raise UnbuildableError(
                f"{type(pkt).__name__}.{self.holds} has changed or must be re-encoded, but only part of the message "
                f"was dissected ({rest.reason}). To drop the rest of the message, remove the {rest.name} packet from "
                f"{self.name} and then del {self.name}"
            )

    def unread_rest(self, pkt: Packet) -> UnreadBytes | None:
        """Return the unread rest of the blocks, or None if there never was one or the user has chosen to drop it."""
        if pkt.trouble is None:
            return None  # a shortcut: dissection ran into no errors
        saved_blocks, saved_basis = saved_entry(pkt, self.name)
        if not unread_in(saved_blocks):
            return None

        # Removing a gap from the items drops the rest too. No other edit to them does, because without a gap, nothing
        # in the items showed the user that the message continues.
        if _had_gap(saved_basis):
            items = unstacked(pkt.getfieldval(self.holds))
            if not unread_in(items):
                return None

        # The user may also have assigned blocks that leave it out.
        current_blocks = pkt.fields.get(self.name, saved_blocks)
        unread = unread_in(current_blocks)
        return unread[0] if unread else None

    def pass_on_rest(self, old: WirePacket, new: WirePacket) -> None:
        """Add a gap to the items of ``new`` if they were taken from ``old``, whose blocks have an unread rest.

        This keeps ``header.payload = ChitchatAck(delta=header.delta)`` from silently dropping the rest of a message.
        """
        rest = self.unread_rest(old)
        if rest is None:
            return
        if new.as_read is not None or self.name in new.fields:
            return  # the new body has blocks of its own

        old_items = old.getfieldval(self.holds)
        if not isinstance(old_items, list):
            return
        if unread_in(old_items):
            return  # the items showed that there is more, so it was up to the user to keep that
        new_items = new.fields.get(self.holds)
        if not isinstance(new_items, list) or isinstance(new_items, Unset):
            return

        if _is_taken_from(new_items, old_items):
            gap = rest.copy()
            gap._mark_as_gap(old.trouble)
            new.setfieldval(self.holds, [*new_items, gap])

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


def blocks_basis(stream: bytes, items: object) -> Basis:
    """Return the basis to save with blocks: a value that changes with every edit to ``items``.

    That is normally ``stream``, their bytes. But a gap may have no bytes, and removing it has to count as an edit too.
    So if the items have a gap, the basis is a tuple of their bytes and a marker.
    """
    if gap_in(items):
        return (stream, "and more")  # existing pickles contain this exact tuple
    return stream


def _had_gap(basis: Basis) -> bool:
    """Return whether the items had a gap when ``basis`` was saved."""
    return isinstance(basis, tuple)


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


def _is_taken_from(items: list[Any], source: list[Any]) -> bool:
    """Return whether ``items`` looks like a filtered or edited ``source``: they share an item, or both are empty."""
    if not source:
        return not items
    return not set(map(repr, items)).isdisjoint(map(repr, source))  # not by identity, as the items may be copies
