# SPDX-License-Identifier: GPL-2.0-or-later
"""Small messages that the tests of several modules share."""

from scapy.layers.inet import IP, UDP

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)

MAGIC = b"\x53\xb0"
SYN = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest()]))
ACK = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(), KeyValueOp(key="k")]))


def in_blocks(*parts):
    """An Ack with an uncompressed block for each part."""
    return bytes(Chitchat() / ChitchatAck(delta_blocks=[*(Block(type=2, data=part) for part in parts), Block(type=0)]))


def captured(data, size, header=IP):
    """The message in a packet that has only ``size`` of its bytes."""
    return header(bytes(header() / UDP(sport=7280, dport=7280) / data)[: size - len(data)])[Chitchat]
