# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out more about a message that ``decode`` gave up on because of a compressed block, or because of its size."""

from collections.abc import Iterable, Sequence
from enum import Enum, auto
from typing import Any, NamedTuple

from scapy_chitchat.records.codec import DecodeError, out_of_sequence
from scapy_chitchat.records.errors import Fields, read_item
from scapy_chitchat.records.generated import READERS, VALUES
from scapy_chitchat.wire.encoding.codec_helpers import PARSE_ERRORS, StuckError
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE, HEADERS, VERSION_AT
from scapy_chitchat.wire.encoding.stream import DISPUTED_ERROR, UnpackerMissing, UnpackError, decompress_leniently
from scapy_chitchat.wire.errors import ERRORS_OF_MISSING_BYTES
from scapy_chitchat.wire.protocol import STREAM_LIMIT, BlockType

_ORDER_ERRORS_OF_ALL_RELEASES = frozenset({"no-node", "duplicate-node"})
"""The finding codes for a misplaced operation that every release rejects. chitchat 0.9 accepts ``version-order``."""


class SkimOutcome(Enum):
    """What we found out about a compressed digest or delta."""

    READ = auto()
    """We have seen every item in it."""
    UNKNOWN = auto()
    """A node might read items in it that we can't."""
    DISPUTED = auto()
    """libzstd 1.5.7 and 1.6.0 both reject one of its blocks, but an older release might accept it."""
    INVALID = auto()
    """Every node drops the message because of it."""


class Skimmed(NamedTuple):
    """The result of skimming a compressed digest or delta."""

    outcome: SkimOutcome
    items: Sequence[Any] = ()
    """If the outcome is READ, every item that a node could find. Repeated ones may be left out."""


class _RawBlock(NamedTuple):
    """A block of a digest or delta, as it is on the wire."""

    kind: int
    data: bytes


def skim_streams(data: bytes) -> dict[str, Skimmed] | None:
    """Skim a message's compressed lists, and return the results by name. Return None if every node drops it."""
    streams = _raw_streams(data)
    if streams is None:
        return None
    skimmed = {}
    for name, blocks in streams.items():
        skimmed[name] = _skim(name, blocks, data[VERSION_AT])
        if skimmed[name].outcome is SkimOutcome.INVALID:
            return None
    return skimmed


def has_all_blocks(data: bytes) -> bool:
    """Return True if a message is complete and well formed, apart from what its blocks contain."""
    return _raw_streams(data) is not None


def _raw_streams(data: bytes) -> dict[str, list[_RawBlock]] | None:
    """Return the blocks of a message's compressed lists, by the name of the list, without decompressing them.

    Return None if the message is invalid whatever the blocks contain, for example because it is truncated.
    """
    fields = Fields(data, HEADER_SIZE)
    streams = {}
    try:
        kind, version = HEADERS[data[:HEADER_SIZE]], data[VERSION_AT]
        for value in VALUES[kind.name, version]:
            if value.kind == "stream":
                streams[value.name] = _read_raw_blocks(fields)
            elif value.kind == "counted":
                count = fields.number(value.name, value.size)
                _, fields.pos = READERS[value.name](data, fields.pos, count, version)
            else:
                fields.value(value, version)
    except PARSE_ERRORS:
        return None
    return streams


def _read_raw_blocks(fields: Fields) -> list[_RawBlock]:
    blocks = []
    while (kind := BlockType(fields.number("type", 1))) != BlockType.NoMoreBlocks:
        size = fields.number("len", 2)
        blocks.append(_RawBlock(kind, fields.take("data", size)))
    return blocks


def _skim(name: str, blocks: Sequence[_RawBlock], protocol: int) -> Skimmed:
    """Read as much as possible of the digest or delta ``name``."""
    outcome = _check_blocks(blocks)
    if outcome is SkimOutcome.INVALID:
        return Skimmed(outcome)
    try:
        items, is_complete = _leading_items(name, blocks, protocol)
    except DecodeError:
        return Skimmed(SkimOutcome.INVALID)
    if name == "delta" and (misplaced := out_of_sequence(items)):
        _, code, _ = misplaced
        if code in _ORDER_ERRORS_OF_ALL_RELEASES:
            return Skimmed(SkimOutcome.INVALID)
    return Skimmed(SkimOutcome.READ, items) if is_complete else Skimmed(outcome)


def _check_blocks(blocks: Iterable[_RawBlock]) -> SkimOutcome:
    """Return INVALID or DISPUTED if any block is, and otherwise UNKNOWN. One bad block is enough, wherever it is."""
    outcome = SkimOutcome.UNKNOWN
    for block in set(blocks):
        try:
            _content(block)
        except UnpackerMissing:
            continue
        except UnpackError as error:
            if DISPUTED_ERROR not in str(error):
                return SkimOutcome.INVALID
            outcome = SkimOutcome.DISPUTED
    return outcome


def _leading_items(name: str, blocks: Iterable[_RawBlock], protocol: int) -> tuple[list[Any], bool]:
    """Return the items up to the first block that we can't read, and whether those are all. Raises DecodeError.

    This is fast even for a decompression bomb, because a block that repeats is only read once.
    """
    items: list[Any] = []
    pending = b""  # the start of an item that continues in the next block
    pending_after: dict[tuple[bytes, _RawBlock], bytes] = {}
    budget = STREAM_LIMIT
    for block in blocks:
        step = pending, block
        if step not in pending_after:
            try:
                chunk = pending + _content(block)
            except UnpackError:
                return items, False
            budget -= len(chunk)
            if budget < 0:
                return items, False
            complete, pending_after[step] = _complete_items(name, chunk, protocol)
            items += complete
        pending = pending_after[step]
    if pending:
        read_item(Fields(pending), name, protocol)  # raises, because the rest of the item never came
    return items, True


def _complete_items(name: str, chunk: bytes, protocol: int) -> tuple[list[Any], bytes]:
    """Return the items in ``chunk``, and the bytes of an incomplete one at its end. Raises DecodeError."""
    try:
        return list(READERS[name](chunk, 0, None, protocol)[0]), b""
    except StuckError as stuck:
        items, rest = stuck.items, chunk[stuck.pos :]
    try:
        read_item(Fields(rest), name, protocol)
    except DecodeError as error:
        if error.code not in ERRORS_OF_MISSING_BYTES:
            raise
    return items, rest


def _content(block: _RawBlock) -> bytes:
    return decompress_leniently(block.data) if block.kind == BlockType.Compressed else block.data
