# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds valid messages that expand to many megabytes."""

from scapy_chitchat import NodeOp, SetMaxVersionOp
from scapy_chitchat.wire.encoding.stream import block_bytes, compress_block
from scapy_chitchat.wire.protocol import MAX_BLOCK_OUTPUT, MAX_DATAGRAM

ACK_HEADER = b"\x53\xb0\0\2"


def dense_ack(number: int, blocks: int = MAX_DATAGRAM) -> bytes:
    """Return an Ack with up to ``blocks`` blocks of 7,281 operations each.

    By default, it has as many as fit in a datagram, and expands to 140 MB. Each ``number`` gives a different message.
    """
    start = ACK_HEADER + block_bytes(*compress_block(bytes(NodeOp(node_id=f"node-{number}"))))
    operation = bytes(SetMaxVersionOp(max_version=number))
    block = block_bytes(*compress_block(operation * (MAX_BLOCK_OUTPUT // len(operation))))
    return start + block * min(blocks, (MAX_DATAGRAM - len(start)) // len(block)) + b"\0"
