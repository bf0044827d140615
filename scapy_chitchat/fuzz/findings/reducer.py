# SPDX-License-Identifier: GPL-2.0-or-later
"""Shrinks a failing case, by making one simplification at a time and keeping it if the node still fails.

It works from coarse to fine: first whole messages, then the items in each message, and then the values in each item.
For example, a batch becomes one SynAck, the SynAck loses all but one key-value, and its version 9000 becomes 2.

This module doesn't send anything. The caller passes a ``fails`` function, which usually restarts a node, so the aim
throughout is to call it as rarely as possible.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import takewhile

from msgspec import structs

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.records.classes import Ack, Item, Message, NodeDigest, NodeOp, SynAck
from scapy_chitchat.records.codec import DecodeError, decode, encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, joined, sections, with_ids
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

LARGEST_NARROWED = 2**20
"""Messages that decompress to more bytes than this aren't edited, because each try would take a node seconds."""

MAX_PARTS = 12
"""How many items per digest or delta get their values simplified. Each item costs several tries per field."""

TAIL_LENGTHS = (1, 2, 3, 4, 8)
"""How many messages to try from the end of a case, before searching it systematically."""

VERSIONS = ("version", "max_version", "last_gc_version", "from_version_excluded")
"""The fields that contain a version."""

HIGH_VERSIONS = (0, 1000, 2**40)
"""The versions to try on a node that keeps writing. It would soon overtake a small one, making the case flaky."""

_REPEATED = re.compile(rb"(.{8,200}?)\1{15,}", re.DOTALL)
"""At least 16 copies of the same bytes in a row, such as the identical blocks of a decompression bomb."""

_BOUNDARIES = (2**8 - 1, 2**8, 2**16 - 1, 2**16, 2**32 - 1, 2**32, 2**53 - 1, 2**53, 2**63 - 1, 2**63)
_SIMPLE_NUMBERS = (*range(9), 10, 100, *_BOUNDARIES)
"""The numbers to try, simplest first. If only a boundary still fails, that hints at an overflow."""

type Fails = Callable[[CaseMessages], bool]
"""Returns True if these messages make a fresh node fail in the same way as the original case."""

type MessageFails = Callable[[Message], bool]
"""Tries a replacement for one message of the case. If the node still fails, it keeps the change and returns True."""


class Reducer:
    """Reduces one case. ``messages`` is the best result so far, and ``steps`` has the result of each stage."""

    def __init__(
        self, messages: CaseMessages, fails: Fails, keep_going: Callable[[], bool], *, writes: bool = False
    ) -> None:
        """``keep_going``: returns False when time is up. ``writes``: the node may keep writing (see HIGH_VERSIONS)."""
        self.messages = messages
        self.steps = [messages]
        self._fails = fails
        self._keep_going = keep_going
        self._writes = writes

    def reduce(self) -> CaseMessages:
        """Return the smallest case that still makes the target fail."""
        self._drop_messages()
        self._drop_repetitions()
        self.steps.append(self.messages)
        self._change_each(self._simplify_type)
        self._change_each(self._drop_items)
        self._drop_messages()
        self.steps.append(self.messages)
        self._change_each(self._simplify_values)
        self.steps.append(self.messages)
        if len(self.messages) <= MAX_PARTS:
            self._keep_going = lambda: True  # one more try for each message is worth the time
        self._change_each(self._compress)
        self.steps.append(self.messages)
        return self.messages

    def _keep_if_fails(self, messages: CaseMessages) -> bool:
        """Try a candidate. If the node still fails, make it the current case and return True."""
        if not messages or not self._keep_going():
            return False
        if not self._fails(messages):
            return False
        self.messages = messages
        return True

    def _replaced(self, index: int, data: bytes) -> CaseMessages:
        return (*self.messages[:index], data, *self.messages[index + 1 :])

    # --- whole messages ---

    def _drop_messages(self) -> None:
        # Bisect for the shortest prefix that fails. Its last message is the trigger.
        passing, failing = 0, len(self.messages)
        while failing - passing > 1:
            middle = (passing + failing) // 2
            if self._keep_if_fails(self.messages[:middle]):
                failing = middle
            else:
                passing = middle
        # The trigger often needs few of the messages before it, so try that shortcut first.
        for length in TAIL_LENGTHS:
            if length < len(self.messages) and self._keep_if_fails(self.messages[-length:]):
                break
        fewest(self.messages, lambda kept: self._keep_if_fails(tuple(kept)), self._keep_going)

    def _drop_repetitions(self) -> None:
        """Shrink decompression bombs by halving their repeated bytes, since they are too large to edit as records."""
        for index in reversed(range(len(self.messages))):
            while is_bomb(self.messages[index]):
                shorter = _halve_repetition(self.messages[index])
                if shorter is None or not self._keep_if_fails(self._replaced(index, shorter)):
                    break

    # --- the contents of a message ---

    def _change_each(self, change: Callable[[Message, MessageFails], None]) -> None:
        """Apply a simplification to each message that can be decoded, from last to first."""
        for index in reversed(range(len(self.messages))):
            try:
                message = decode(self.messages[index], limit=LARGEST_NARROWED)
            except DecodeError:
                continue
            change(message, partial(self._try_message, index))

    def _try_message(self, index: int, message: Message) -> bool:
        if not self._keep_going():
            return False  # encoding thousands of operations would take long
        try:
            data = encode(message)
        except ValueError:
            return False
        if len(data) > MAX_DATAGRAM:
            return False
        if data == self.messages[index]:
            return True
        return self._keep_if_fails(self._replaced(index, data))

    def _simplify_type(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try the message as a node would encode it, then in V0, and then as an Ack if it is a SynAck."""
        keep_if_fails(message)
        if message.version and keep_if_fails(structs.replace(message, version=0)):
            message = structs.replace(message, version=0)
        if isinstance(message, SynAck):
            keep_if_fails(Ack(message.version, delta=message.delta))

    def _compress(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try a V0 message in V1, if this halves its size."""
        if message.version:
            return
        compressed = structs.replace(message, version=1)
        if len(encode(compressed)) * 2 < len(encode(message)):
            keep_if_fails(compressed)

    def _drop_items(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try the message with fewer entries in its digest, and with fewer sections and operations in its delta."""

        def fails_with_entries(entries: Sequence[Item]) -> bool:
            return keep_if_fails(_with_items(message, digest=entries))

        kept_entries = fewest(digest_of(message), fails_with_entries, self._keep_going)
        reduced = _with_items(message, digest=kept_entries)

        def fails_with_ops(ops: Iterable[Item]) -> bool:
            return keep_if_fails(_with_items(reduced, delta=ops))

        all_sections = sections(delta_of(reduced))
        kept_sections = fewest(all_sections, lambda kept: fails_with_ops(joined(kept)), self._keep_going)
        fewest(joined(kept_sections), fails_with_ops, self._keep_going)

    def _simplify_values(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try simpler values in the first MAX_PARTS items of the message's digest, and of its delta."""
        for list_name in ("digest", "delta"):
            item_count = len(getattr(message, list_name, ()))
            for index in range(min(item_count, MAX_PARTS)):
                message = self._simplify_item(message, list_name, index, keep_if_fails)

    def _simplify_item(self, message: Message, list_name: str, index: int, keep_if_fails: MessageFails) -> Message:
        """Give each field of one item the simplest value that still fails, and return the resulting message."""
        item = getattr(message, list_name)[index]
        for field in _encoded_fields(item):
            for value in self._values_to_try(item, field):
                candidate = _with_value(message, list_name, index, field, value)
                if keep_if_fails(candidate):
                    message = candidate
                    break
        return message

    def _values_to_try(self, item: Item, field: str) -> Iterable[str | int]:
        value = getattr(item, field)
        if not isinstance(value, (str, int)):  # the message's version doesn't have the field, or it is optional
            return ()
        if self._writes and field in VERSIONS:
            return HIGH_VERSIONS
        return simpler(value, field)


def is_bomb(data: bytes, limit: int = LARGEST_NARROWED) -> bool:
    """Return True if a message decompresses to more than ``limit`` bytes."""
    try:
        decode(data, limit=limit)
    except DecodeError as error:
        return error.code == "stream-limit"
    return False


def _halve_repetition(data: bytes) -> bytes | None:
    """Remove half of the first long repetition in ``data``. Return None if there isn't one."""
    repetition = _REPEATED.search(data)
    if repetition is None:
        return None
    unit = repetition[1]
    copies = len(repetition[0]) // len(unit)
    return data[: repetition.start()] + unit * (copies // 2) + data[repetition.end() :]


def _with_items(message: Message, **lists: Iterable[Item]) -> Message:
    """Return the message with a new ``digest`` or ``delta``, unless its type doesn't have that list."""
    return structs.replace(message, **{name: tuple(kept) for name, kept in lists.items() if hasattr(message, name)})


def _encoded_fields(item: Item) -> tuple[str, ...]:
    """Return the names of the item's fields that are sent on the wire.

    A KeyValueOp or SetMaxVersionOp also has its node's ID as a record, but on the wire that is only in the NodeOp.
    """
    has_identity = isinstance(item, (NodeDigest, NodeOp))
    return tuple(name for name in item.__struct_fields__ if has_identity or name not in ChitchatId._fields)


def _with_value(message: Message, list_name: str, index: int, field: str, value: str | int) -> Message:
    """Return the message with one field of one item changed. ``list_name`` is ``digest`` or ``delta``.

    A change to a node's ID is applied to the whole message, so that the digest and the delta still agree.
    """
    items = list(getattr(message, list_name))
    item = items[index]
    if field in ChitchatId._fields and isinstance(item, (NodeDigest, NodeOp)):
        old = id_of(item)
        new = ChitchatId(**{**old._asdict(), field: value})
        return with_ids(message, lambda node: new if node == old else node)
    items[index] = structs.replace(item, **{field: value})
    return _with_items(message, **{list_name: items})


# --- values ---


def simpler(value: str | int, field: str) -> Iterator[str | int]:
    """Yield simpler values to try instead of ``value``, the simplest first. ``field``: the name of its field."""
    if field == "gossip_advertise_addr":
        candidates: tuple[str | int, ...] = (FAKE_NODES[0].gossip_advertise_addr,)
    elif field == "status":
        candidates = ("Set",)
    elif isinstance(value, str):
        candidates = _simpler_strings(value)
    else:
        candidates = tuple(number for number in _SIMPLE_NUMBERS if number < value)
    yield from takewhile(lambda candidate: candidate != value, candidates)


def _simpler_strings(value: str) -> tuple[str, ...]:
    """Return strings of a's, in case only the length matters, and then prefixes of ``value``. Shortest come first."""
    halvings = {len(value) // 2**step for step in range(1, 17)}
    three_quarters = {len(value) * 3 // 4} - {0}
    sizes = sorted(halvings | three_quarters)
    fillers = ["a" * size for size in (*sizes, len(value))]
    prefixes = [value[:size] for size in sizes if size]
    return ("", *fillers, *prefixes)


def fewest[T](
    items: Sequence[T], fails: Callable[[Sequence[T]], bool], keep_going: Callable[[], bool] = lambda: True
) -> list[T]:
    """Return as few of the items as possible for which ``fails`` is still True, in their original order.

    This is delta debugging: try to remove chunks of the list, halving the chunk size after each pass.
    """
    kept = list(items)
    size = len(kept)
    while size:
        start = 0
        while start < len(kept) and keep_going():
            smaller = kept[:start] + kept[start + size :]
            if fails(smaller):
                kept = smaller
            else:
                start += size
        size //= 2
    return kept
