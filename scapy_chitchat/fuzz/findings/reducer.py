# SPDX-License-Identifier: GPL-2.0-or-later
"""Shrinks a failing case, by making one simplification at a time and keeping it if the node still fails.

It works from coarse to fine: first whole messages, then the items in each message, and then the values in each item.
For example, a batch becomes one SynAck, the SynAck loses all but one key-value, and its version 9000 becomes 2.

This module doesn't send anything. The caller passes a ``fails`` function, which usually restarts a node, so the aim
throughout is to call it as rarely as possible.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from typing import TypeAlias, TypeVar

from msgspec import structs

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.records.classes import Ack, Item, Message, NodeDigest, NodeOp, SynAck
from scapy_chitchat.records.codec import DecodeError, decode, encode
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import delta_of, digest_of, joined, sections, with_ids
from scapy_chitchat.wire.protocol import MAX_DATAGRAM

T = TypeVar("T")

LARGEST_NARROWED = 2**20
"""Messages that decompress to more bytes than this aren't edited, because each try would take a node seconds."""

MAX_PARTS = 12
"""The number of operations or digest entries whose values are simplified."""

VERSIONS = ("version", "max_version", "last_gc_version", "from_version_excluded")
"""Fields that contain a version."""

HIGH_VERSIONS = (0, 1000, 2**40)
"""Versions to try if the target writes all the time: it does not reach the second or the third soon."""

Fails: TypeAlias = Callable[[CaseMessages], bool]
"""Returns True if a fresh target fails in the same way with these messages."""

MessageFails: TypeAlias = Callable[[Message], bool]
"""Replaces the message that is being changed by this one, if a fresh target still fails. Returns True then."""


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
        if not (messages and self._keep_going() and self._fails(messages)):
            return False
        self.messages = messages
        return True

    # --- messages ---

    def _drop_messages(self) -> None:
        # find the message that makes the target fail, by halving the case, and drop the messages after it
        low, high = 0, len(self.messages)
        while high - low > 1:
            middle = (low + high) // 2
            if self._keep_if_fails(self.messages[:middle]):
                high = middle
            else:
                low = middle
        for length in (1, 2, 3, 4, 8):
            if length < len(self.messages) and self._keep_if_fails(self.messages[-length:]):
                break
        fewest(self.messages, lambda kept: self._keep_if_fails(tuple(kept)), self._keep_going)

    def _drop_repetitions(self) -> None:
        """Halve series of repeated bytes in messages that are very large when unpacked, if the target still fails."""
        for index in reversed(range(len(self.messages))):
            while is_bomb(self.messages[index]) and (repetition := _REPEATED.search(self.messages[index])):
                data, piece = self.messages[index], repetition[1]
                half = piece * (len(repetition[0]) // len(piece) // 2)
                shorter = data[: repetition.start()] + half + data[repetition.end() :]
                if not self._keep_if_fails((*self.messages[:index], shorter, *self.messages[index + 1 :])):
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
        return self._keep_if_fails((*self.messages[:index], data, *self.messages[index + 1 :]))

    def _simplify_type(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try the message as a node would encode it, then in V0, and then as an Ack if it is a SynAck."""
        keep_if_fails(message)
        if message.version and keep_if_fails(structs.replace(message, version=0)):
            message = structs.replace(message, version=0)
        if isinstance(message, SynAck):
            keep_if_fails(Ack(message.version, delta=message.delta))

    def _compress(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try the message in V1, if this halves its size."""
        compressed = structs.replace(message, version=1)
        if len(encode(compressed)) * 2 < len(encode(message)):
            keep_if_fails(compressed)

    def _drop_items(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try the message with fewer entries in its digest, and with fewer sections and operations in its delta."""
        entries = fewest(
            digest_of(message), lambda kept: keep_if_fails(_with_items(message, digest=kept)), self._keep_going
        )
        message = _with_items(message, digest=entries)
        kept_sections = fewest(
            sections(delta_of(message)),
            lambda kept: keep_if_fails(_with_items(message, delta=joined(kept))),
            self._keep_going,
        )
        fewest(joined(kept_sections), lambda kept: keep_if_fails(_with_items(message, delta=kept)), self._keep_going)

    def _simplify_values(self, message: Message, keep_if_fails: MessageFails) -> None:
        """Try simpler values in the first MAX_PARTS items of the message's digest, and of its delta."""
        for name in ("digest", "delta"):
            for index in range(min(len(getattr(message, name, ())), MAX_PARTS)):
                for field in _encoded_fields(getattr(message, name)[index]):
                    old = getattr(getattr(message, name)[index], field)
                    for value in HIGH_VERSIONS if self._writes and field in VERSIONS else simpler(old, field):
                        smaller = _with_value(message, name, index, field, value)
                        if keep_if_fails(smaller):
                            message = smaller
                            break


def is_bomb(data: bytes, limit: int = LARGEST_NARROWED) -> bool:
    """Return True if a message decompresses to more than ``limit`` bytes."""
    try:
        decode(data, limit=limit)
    except DecodeError as error:
        return error.code == "stream-limit"
    return False


_REPEATED = re.compile(rb"(.{8,200}?)\1{15,}", re.DOTALL)


def _with_items(message: Message, **lists: Iterable[Item]) -> Message:
    """Return the message with another ``digest`` or ``delta``. A list that its type does not have is ignored."""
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
        sizes = sorted({len(value) // 2**step for step in range(1, 17)} | {len(value) * 3 // 4} - {0})
        candidates = ("", *("a" * size for size in (*sizes, len(value))), *(value[:size] for size in sizes if size))
    else:
        ends = tuple(2**bits - less for bits in (8, 16, 32, 53, 63) for less in (1, 0))
        candidates = tuple(number for number in (*range(9), 10, 100, *ends) if number < value)
    for candidate in candidates:
        if candidate == value:
            return
        yield candidate


def fewest(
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
