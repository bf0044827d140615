# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds small messages that make a node's answers thousands of bytes long.

A node repeats what it knows to anyone who asks. Data that we send highly compressed comes back uncompressed, or less
well compressed. By how much depends on the chitchat version, so several messages have to be tried.
"""

from bisect import bisect_left
from collections.abc import Callable, Iterator

from scapy_chitchat.fuzz.strategies.draw import FAKE_NODES, Context, Draw
from scapy_chitchat.fuzz.strategies.messages import ack, entry, section, syn_ack
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.codec import encode, item_bytes
from scapy_chitchat.records.places import with_blocks
from scapy_chitchat.wire.encoding.stream import block_bytes, compress_block
from scapy_chitchat.wire.protocol import BlockType, ProtocolVersion

NODE = FAKE_NODES[0]
"""The node that the messages are about."""

VALUE_LENGTH = 60_000
"""A value of this length goes in as one block, but comes back as four, each compressed separately."""

PATTERN_LENGTHS = tuple(round(1000 * 1.2**step) for step in range(12))
"""Lengths of the random pattern that is repeated to fill the value. A longer one enlarges both message and answer."""


def smaller_amplifiers(amplifies: Callable[[CaseMessages], bool]) -> Iterator[CaseMessages]:
    """Yield cases of one small message that probably make a node's answers too large, the smallest first.

    ``amplifies``: sends a case to a fresh node, and returns True if this makes the node's answers too large.
    """
    long_named = NODE._replace(node_id="n" * 30_000)
    digest = syn_ack([entry(long_named)], (), 1)  # V1 compresses the digest, but the answer is in V0
    delta = ack(section(long_named, [KeyValueOp("", "", 1, "Set")]))  # 0.9 also learns about nodes from deltas
    yield from filter(amplifies, ((encode(digest),), (encode(delta),)))
    shortest = bisect_left(PATTERN_LENGTHS, True, key=lambda size: amplifies(_with_repeated_text(size)))
    # The shortest pattern that worked is borderline, since the node's own data adds to the answer. Skip it.
    yield from map(_with_repeated_text, PATTERN_LENGTHS[shortest + 1 :])


def _with_repeated_text(size: int) -> CaseMessages:
    """Return a message with a long value that repeats a random pattern of ``size`` characters."""
    pattern = Draw(size, Context()).characters(size)
    value = (pattern * (VALUE_LENGTH // size + 1))[:VALUE_LENGTH]
    stream = b"".join(item_bytes(op, ProtocolVersion.V0) for op in section(NODE, [KeyValueOp("", value, 1, "Set")]))
    blocks = block_bytes(*compress_block(stream)) + block_bytes(BlockType.NoMoreBlocks)
    return (with_blocks(syn_ack([entry(NODE)], ()), "delta", blocks),)
