# SPDX-License-Identifier: GPL-2.0-or-later
"""The guards that keep an edit to one of our layers from being ignored.

An edit could get lost in three ways:

1. The user sets a conditional field whose condition is false, so the field is not sent. A ConditionGuard catches that::

       bytes(Chitchat(version=1) / ChitchatSyn(digest_count=3))   # raises: only version 0 has a count

2. The user sets the blocks and then edits the items. Only one of the two can be sent, and blocks that were set win.
   A BlocksGuard catches that::

       ack.delta_blocks = [Block(type=0)]
       ack.delta.append(NodeOp())
       bytes(ack)                                                 # raises

3. The user holds on to blocks that the packet has since replaced, and edits those. KeptBlocks catches that::

       old = ack.delta_blocks                                     # ack was dissected
       ack.delta.append(NodeOp())
       ack.delta_blocks                                           # makes new blocks, and *retires* the old ones
       old.pop()                                                  # raises

Guards are added when a field is set, but only checked when the packet is built. Until then, the user may still add the
header that makes a condition true, and items can be edited in place without the guards hearing of it. Retired blocks
raise at once, because no build will ever look at them again.

Pickled packets refer to ``Guard``, ``KeptBlocks``, ``PartialItems`` and their attributes, so don't rename or move them.
"""

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple, NoReturn

from scapy.packet import Packet

from scapy_chitchat.wire.conditions import (
    ABSENT,
    has_random_condition,
    inner,
    is_on_wire,
    presence_bytes,
    versioned_fields,
)
from scapy_chitchat.wire.edits.frame_updates import ALL_LIST_MUTATORS, WatchedList
from scapy_chitchat.wire.edits.partial_errors import missing_list_error
from scapy_chitchat.wire.encoding.stream import UnpackerMissing, UnpackError
from scapy_chitchat.wire.errors import UnbuildableError
from scapy_chitchat.wire.field_contract import blocks_field, holds_blocks, holds_items
from scapy_chitchat.wire.items.nesting import is_unread

_REPLACED = "replaced"
"""An entry in a BlocksGuard's snapshot that no item has as its fingerprint."""


# --- guards (cases 1 and 2) ---


class ConditionGuard(NamedTuple):
    """Checks that the conditional field ``name``, which the user has set, is on the wire."""

    name: str

    def check(self, pkt: Packet) -> None:
        """Raise UnbuildableError if the value that was set would not be sent."""
        value = pkt.fields.get(self.name)
        if value is None or value is ABSENT:
            return  # the field has been reset since, or is meant to be left out
        field: Any = pkt.fieldtype[self.name]
        if is_on_wire(field, pkt):
            return
        deciding = field.cond.field
        remedy = f"change the {deciding}"
        if self.name in presence_bytes(type(pkt)):
            remedy = f"set {deciding}=1 in a protocol version that has it"
        raise UnbuildableError(
            f"{type(pkt).__name__}.{self.name} was set, but is not sent with this {deciding}: "
            f"{remedy}, or del {self.name}"
        )


class BlocksGuard(NamedTuple):
    """Checks that the items haven't changed since the user set the blocks field ``name``."""

    name: str
    snapshot: list[str]
    """A fingerprint of each item, taken when the blocks were set."""

    def check(self, pkt: Packet) -> None:
        """Raise UnbuildableError if the blocks would be sent in place of edited items."""
        if pkt.fields.get(self.name) is None:
            return  # the blocks have been reset since
        field: Any = pkt.fieldtype[self.name]
        if not is_on_wire(field, pkt):
            return  # the items are sent as they are, like a digest in version 0
        if self == blocks_guard(pkt, self.name):
            return
        if pkt.fields[self.name] is ABSENT and pkt.trouble:
            raise missing_list_error(pkt, field.holds, self.name)
        raise conflicting_edits_error(pkt, self.name, field.holds)


type AnyGuard = ConditionGuard | BlocksGuard
"""A check that has to pass before a packet is built."""


class Guard(NamedTuple):
    """The form in which both kinds of guard are pickled. It is kept so that existing pickles still load."""

    name: str
    items: list[str] | None
    """The snapshot of a BlocksGuard, or None for a ConditionGuard."""

    @classmethod
    def for_pickling(cls, guard: AnyGuard) -> Guard:
        if isinstance(guard, BlocksGuard):
            return cls(guard.name, guard.snapshot)
        return cls(guard.name, None)

    def restore(self) -> AnyGuard:
        if self.items is None:
            return ConditionGuard(self.name)
        return BlocksGuard(self.name, self.items)


def blocks_guard(pkt: Packet, name: str) -> BlocksGuard:
    """Return a guard for the blocks field ``name``, with a snapshot of the items as they are now."""
    field: Any = inner(pkt.fieldtype[name])
    items = pkt.fields.get(field.holds) or []
    if not isinstance(items, list):
        items = [items]  # a RawVal or a random list
    return BlocksGuard(name, [_fingerprint(item) for item in items])


def _fingerprint(item: object) -> str:
    """Return a string that changes when the item is edited. Its bytes won't do, because they may be random."""
    if not isinstance(item, Packet):
        return repr(item)
    transforms = "+" * len(item.post_transforms)
    if versioned_fields(type(item)):
        # Use the raw values: which fields are on the wire depends on the protocol version, which may be random too.
        return f"{type(item).__name__}({item.fields!r})/{item.payload.command()}{transforms}"
    return item.command() + transforms


def guards_after_setting(pkt: Packet, names: Iterable[str]) -> tuple[AnyGuard, ...]:
    """Return the guards that the packet needs now that the user has set the fields ``names``."""
    guards: tuple[AnyGuard, ...] = pkt.guards
    for name in names:
        field: Any = pkt.fieldtype.get(name)  # None for an argument like _underlayer, which gets no guard

        # A field can need both kinds: digest_blocks only exists from version 1 on.
        new_guards: list[AnyGuard] = []
        bare = inner(field)
        if bare is not field:
            new_guards.append(ConditionGuard(name))
        if holds_blocks(bare):
            new_guards.append(blocks_guard(pkt, name))

        if new_guards:
            other_guards = [guard for guard in guards if guard.name != name]
            guards = (*other_guards, *new_guards)
    return guards


def guards_after_replacing(pkt: Packet, name: str) -> tuple[AnyGuard, ...]:
    """Return the guards that the packet needs now that the user has assigned to the field ``name``, or deleted it.

    A snapshot only has the items that we know about, and blocks that were set or not dissected may hold others. If the
    new list is meant to get rid of those, it may well match the snapshot, so we give the guard one that never matches.
    Blocks that were set to something empty or invalid hold no items, so emptying the list loses nothing.
    """
    guards: tuple[AnyGuard, ...] = pkt.guards
    field = inner(pkt.fieldtype[name])
    if not holds_items(field):
        return guards
    items = pkt.fields.get(name)
    if isinstance(items, list) and any(map(is_unread, items)):
        return guards  # the new list still stands for the items that we don't know about
    empties_set_blocks = not items and _set_blocks_hold_data(pkt, field.blocks_from)
    if not (pkt.trouble or empties_set_blocks):
        return guards
    failing = BlocksGuard(field.blocks_from, [_REPLACED])
    return tuple(
        failing if isinstance(guard, BlocksGuard) and guard.name == failing.name else guard for guard in guards
    )


def _set_blocks_hold_data(pkt: Packet, name: str) -> bool:
    """Return True if the user has set the blocks field ``name`` to blocks that a node might get items from."""
    field: Any = blocks_field(pkt, name)
    blocks = pkt.fields.get(name)
    if not field or not isinstance(blocks, list):
        return False
    for block in blocks:
        if not isinstance(block, field.block):
            continue
        try:
            if field.packed.unpacked(block):
                return True
        except UnpackerMissing:
            return True
        except LookupError, TypeError, UnpackError:
            continue  # its type has no data, or its data is invalid or random
    return False


def guards_for_draw(pkt: Packet) -> tuple[AnyGuard, ...]:
    """Return the guards that a draw of the packet inherits.

    A ConditionGuard is dropped if its condition depends on a random value. A user who asks for a random version expects
    some draws to be without the fields of the other version, so that is not a lost edit.
    """
    inherited = []
    for guard in pkt.guards:
        if isinstance(guard, BlocksGuard) or not has_random_condition(pkt, guard.name):
            inherited.append(guard)
    return tuple(inherited)


def check_blocks_guards(pkt: Packet) -> None:
    """Raise UnbuildableError if the user has edited any items after setting their blocks."""
    for guard in pkt.guards:
        if isinstance(guard, BlocksGuard):
            guard.check(pkt)


def renew_blocks_guards(pkt: Packet) -> None:
    """Take new snapshots of the items, so that their current state doesn't count as an edit."""
    guards = [blocks_guard(pkt, guard.name) if isinstance(guard, BlocksGuard) else guard for guard in pkt.guards]
    pkt.guards = tuple(guards)


def guards_for_set_blocks(pkt: Packet) -> tuple[BlocksGuard, ...]:
    """Return a new guard for each blocks field that has a value in ``pkt.fields``."""
    return tuple(blocks_guard(pkt, name) for name in pkt.fields if blocks_field(pkt, name))


def conflicting_edits_error(pkt: Packet, blocks_name: str, items_name: str) -> UnbuildableError:
    """Return the error for a packet whose items have changed, but whose blocks would be sent instead."""
    return UnbuildableError(
        f"{type(pkt).__name__}.{items_name} has changed, but {blocks_name} was set, edited or not dissected, and would "
        f"be sent in its place: edit the items first and then get the blocks, or del {blocks_name}"
    )


# --- retired blocks (case 3) ---


class KeptBlocks(WatchedList):
    """The blocks that a dissected packet keeps in ``as_read``: as they were read, or as remade from edited items.

    The user gets this very list from ``pkt.delta_blocks``, and may edit it in place.
    """

    wire = b""
    """The bytes of the blocks before any edit. Comparing against them reveals edits that were made in place."""
    is_retired = False
    """Whether the packet has replaced these blocks, so that editing them would have no effect on it."""

    def retire(self, pkt: Packet) -> None:
        """Make this list and its blocks read-only, because ``pkt`` no longer uses them."""
        own_blocks = [block for block in self if isinstance(block, Packet) and block.parent is pkt]
        if not own_blocks:
            return  # a clone shares this list with its original, which still uses it
        for block in own_blocks:
            block.fields = _RetiredFields(block.fields)
        self.is_retired = True

    def __reduce__(self) -> tuple[Any, ...]:
        blocks = list(self)
        if self.is_retired:
            # Unpickling fills a dict by item assignment, which _RetiredFields rejects. Copies have ordinary dicts.
            blocks = [block.copy() for block in blocks]
        return KeptBlocks, (blocks,), {"wire": self.wire}


def _reject_edit(*_: object, **__: object) -> NoReturn:
    raise UnbuildableError("these blocks are out of date because the items were edited: get them from the packet again")


class _RetiredFields(dict[str, Any]):
    """The ``fields`` of a retired block. Scapy sets and deletes field values through these two methods."""

    __setitem__ = __delitem__ = _reject_edit


def _unless_retired(list_method: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap a list method so that it raises when it is called on retired blocks."""

    def checked(blocks: KeptBlocks, *args: Any, **kwargs: Any) -> Any:
        if blocks.is_retired:
            _reject_edit()
        return list_method(blocks, *args, **kwargs)

    return checked


for _method in ALL_LIST_MUTATORS:
    setattr(KeptBlocks, _method, _unless_retired(getattr(WatchedList, _method)))


# --- old pickles ---


class PartialItems(list[Packet]):
    """How pickles from 1.8.1 store an incomplete list that doesn't end in a gap. Unpickling adds the gap."""

    is_replaced = False
    """Whether the user had cleared or multiplied the list, or had assigned to or deleted a slice of it."""
