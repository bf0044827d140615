# SPDX-License-Identifier: GPL-2.0-or-later
"""Builders and shortcuts that the tests in this folder share."""

import pytest

from scapy_chitchat import DecodeError, decode, findings
from scapy_chitchat.records.classes import KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.records.codec import item_bytes
from scapy_chitchat.wire.encoding.stream import block_bytes
from scapy_chitchat.wire.protocol import BlockType

ADDRESS = "127.0.0.1:7280"
ACK_HEADER = b"\x53\xb0\0\2"
END_OF_STREAM = b"\0"
UNKNOWN = b"\xff"
"""A byte that is not a valid version, message type, block type, tag or status."""


def entry(node_id, *, generation_id=1, address=ADDRESS, heartbeat=1):
    return NodeDigest(node_id, generation_id, address, heartbeat, last_gc_version=0, max_version=0)


def digest(*node_ids):
    return tuple(entry(node_id) for node_id in node_ids)


def node_op(node_id, *, generation_id=1, last_gc_version=0):
    return NodeOp(node_id, generation_id, ADDRESS, last_gc_version, from_version_excluded=0)


def key_op(key, *, value="v", version=1, status="Set"):
    return KeyValueOp(key, value, version, status)


def items_bytes(*items):
    """Return the bytes of digest entries or operations. They are the same in V0 and V1."""
    return b"".join(item_bytes(item, protocol=0) for item in items)


def uncompressed_block(data):
    return block_bytes(BlockType.Uncompressed, data)


def compressed_block(frame):
    """Return a block with the zstd frame ``frame``, which doesn't have to be valid."""
    return block_bytes(BlockType.Compressed, frame)


def ack_with_blocks(*blocks):
    return ACK_HEADER + b"".join(blocks) + END_OF_STREAM


def finding_codes(message):
    return [finding.code for finding in findings(message)]


def decode_error(data, **options):
    """Return the DecodeError that ``decode`` raises. The test fails if there is none."""
    with pytest.raises(DecodeError) as raised:
        decode(data, **options)
    return raised.value
