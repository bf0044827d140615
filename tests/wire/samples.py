# SPDX-License-Identifier: GPL-2.0-or-later
"""Sample messages and helpers that the tests in this folder share.

Nothing here builds a packet at import time. If it did, a bug in the layers would stop pytest from collecting any tests.
"""

import copy
import pickle
from unittest import mock

from scapy.config import conf
from scapy.layers.inet import IP, UDP

from scapy_chitchat import Block, Chitchat, findings
from scapy_chitchat.wire.encoding.stream import block_bytes
from scapy_chitchat.wire.protocol import BlockType

UNKNOWN = 255
"""A number that is not a valid version, message type, block type, tag or status, and isn't likely to become one."""

ACK_HEADER = b"\x53\xb0\0\2"

ACK = ACK_HEADER + bytes.fromhex(
    "02 3100"  # an uncompressed block of 49 bytes
    "00 0000 0000000000000000 04 7f000001 701c 0000000000000000 0000000000000000"
    "01 0100 6b 0000 0100000000000000 00"
    "00"  # no more blocks
)
"""The bytes of ``Chitchat() / ChitchatAck(delta=[NodeOp(), KeyValueOp(key="k")])``."""


def ack_with_blocks(*contents):
    """Return the bytes of an Ack that has an uncompressed block for each argument."""
    blocks = [block_bytes(BlockType.Uncompressed, bytes(content)) for content in contents]
    return ACK_HEADER + b"".join(blocks) + block_bytes(BlockType.NoMoreBlocks)


def end_block():
    return Block(type="NoMoreBlocks")


def corrupt_block():
    return Block(type="Compressed", data=b"not zstd")


def in_udp(message):
    """Return the message in an IP packet to the usual gossip port."""
    return IP(src="127.0.0.1", dst="127.0.0.1") / UDP(sport=7281, dport=7280) / message


def truncated_capture(data, size):
    """Return the Chitchat layer of a captured packet that only has the first ``size`` bytes of the message ``data``."""
    missing = len(data) - size
    return IP(bytes(in_udp(data))[:-missing])[Chitchat]


def first_error(message):
    """Return the error that dissection found in the header or, failing that, in the body. It may be None."""
    return message.trouble or message.payload.trouble


def finding_codes(packet):
    return [finding.code for finding in findings(packet)]


def max_items(limit):
    """Return a context manager that limits how many items and blocks of a message are dissected."""
    return mock.patch.dict(conf.contribs["chitchat"], max_items=limit)


def dissection_limit(size):
    """Return a context manager that limits how many decompressed bytes of a stream are dissected."""
    return mock.patch("scapy_chitchat.wire.lists.blocks_field.DISSECTION_LIMIT", size)


def unpickled(packet):
    return pickle.loads(pickle.dumps(packet))


def draw(packet):
    """Return a copy of the packet in which Scapy has replaced each random value with one outcome."""
    return next(iter(packet))


COPY_METHODS = {
    "no copy": lambda message: message,
    "copy": lambda message: message.copy(),
    "copy.copy": copy.copy,
    "deepcopy": copy.deepcopy,
    "pickle": unpickled,
    "draw": draw,
    "stacked on UDP": lambda message: in_udp(message)[Chitchat],
}
"""All the ways in which a message gets duplicated on its way to the wire. Each has its own code path."""
