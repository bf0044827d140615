# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds out more about a message that ``decode`` gave up on because of a compressed block, or because of its size."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from scapy_chitchat.records.classes import DeltaItem
from scapy_chitchat.records.errors import Fields
from scapy_chitchat.records.generated import VALUES, read_delta, read_digest
from scapy_chitchat.wire.headers import HEADER_SIZE, HEADERS, VERSION_AT
from scapy_chitchat.wire.items import PARSE_ERRORS, StuckError
from scapy_chitchat.wire.protocol import STREAM_LIMIT, BlockType
from scapy_chitchat.wire.stream import UnpackerMissing, UnpackError, decompress_block, nodes_may_disagree

_MAX_OPERATION_SIZE = 2 * 65535 + 14
"""The size of a KeyValue operation with the longest possible key and value."""


class RawBlock(NamedTuple):
    """A block of a digest or delta, as it is on the wire."""

    kind: int
    data: bytes


def raw_streams(data: bytes) -> dict[str, list[RawBlock]] | None:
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
                _, fields.pos = read_digest(data, fields.pos, count, version)
            else:
                fields.value(value)
    except PARSE_ERRORS:
        return None
    return streams


def _read_raw_blocks(fields: Fields) -> list[RawBlock]:
    blocks = []
    while (kind := BlockType(fields.number("type", 1))) != BlockType.NoMoreBlocks:
        size = fields.number("len", 2)
        blocks.append(RawBlock(kind, fields.take("data", size)))
    return blocks


def distinct_operations(blocks: Sequence[RawBlock], protocol: int) -> set[DeltaItem] | None:
    """Return every operation that a node could find in a delta's blocks, or None if we can't tell.

    The set is empty if a node would drop the delta because of an invalid block or operation. The order of the
    operations isn't checked, because releases disagree about it.

    This is fast even for a decompression bomb, because a block that repeats is only read once.
    """
    operations: set[DeltaItem] = set()
    pending = b""  # the start of an operation that continues in the next block
    pending_after: dict[tuple[bytes, RawBlock], bytes] = {}
    budget = STREAM_LIMIT
    for block in blocks:
        step = pending, block
        if step not in pending_after:
            try:
                chunk = pending + (decompress_block(block.data) if block.kind == BlockType.Compressed else block.data)
            except UnpackerMissing:
                return None
            except UnpackError as error:
                return None if nodes_may_disagree(error) else set()
            budget -= len(chunk)
            if budget < 0:
                return None
            complete, pending_after[step] = _complete_operations(chunk, protocol)
            operations.update(complete)
        pending = pending_after[step]
        if len(pending) > _MAX_OPERATION_SIZE:  # so the operation is invalid, rather than incomplete
            return set()
    return set() if pending else operations


def _complete_operations(chunk: bytes, protocol: int) -> tuple[list[DeltaItem], bytes]:
    """Return the operations at the start of ``chunk``, and the bytes from the first incomplete or invalid one."""
    try:
        return read_delta(chunk, 0, None, protocol)[0], b""
    except StuckError as stuck:
        return stuck.items, chunk[stuck.pos :]
