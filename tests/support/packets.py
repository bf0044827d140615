# SPDX-License-Identifier: GPL-2.0-or-later
"""Sample messages, as bytes and as Scapy layers."""

import struct
from collections.abc import Iterable
from typing import Any

import pytest
from scapy.packet import Packet, Raw

import scapy_chitchat
from scapy_chitchat import (
    Chitchat,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from scapy_chitchat.wire.layers import ITEMS

EVAL_NAMESPACE: dict[str, Any] = {name: getattr(scapy_chitchat, name) for name in scapy_chitchat.__all__} | {"Raw": Raw}
"""The names that evaluating the ``command()`` of a message needs."""
EVAL_NAMESPACE |= {layer.__name__: layer for layer in ITEMS}  # the package doesn't export the items of a new list

both_versions = pytest.mark.parametrize("version", [0, 1])


def _v0_syn(node_ids: list[str]) -> bytes:
    """Return a Syn from the cluster "c", whose entries have the address 127.0.0.1:7280 and zeros for all numbers.

    It is packed by hand, so that a bug in the layers can't stop pytest from collecting the tests that import this.
    """
    after_node_id = struct.pack("<QB4BHQQQ", 0, 4, 127, 0, 0, 1, 7280, 0, 0, 0)
    entries = [struct.pack("<H", len(node_id)) + node_id.encode() + after_node_id for node_id in node_ids]
    return b"\x53\xb0\0\0" + struct.pack("<H", len(entries)) + b"".join(entries) + b"\1\0c"


SYN = _v0_syn(["a"])
LARGE_SYN = _v0_syn([f"n{number:04}" for number in range(300)])
"""Too large for one Ethernet frame."""
EMPTY_ACK = b"\x53\xb0\0\2\0"


def syn_layers(cluster_id: str = "c", digest: Iterable[Packet] = ()) -> Packet:
    return Chitchat() / ChitchatSyn(cluster_id=cluster_id, digest=list(digest))


def syn_bytes(cluster_id: str) -> bytes:
    """Return a Syn with an empty digest. Tests use its cluster_id as a label."""
    return bytes(syn_layers(cluster_id))


def built_syn_ack(version: int) -> Packet:
    """Return a handmade SynAck with two digest entries, and a delta that has every kind of operation."""
    return Chitchat(version=version) / ChitchatSynAck(
        digest=[NodeDigest(node_id="a", heartbeat=1), NodeDigest(node_id="b", ip="::2", max_version=9)],
        delta=[
            NodeOp(node_id="a"),
            KeyValueOp(key="k", value="v" * 40, version=1),
            KeyValueOp(key="l", value="w", version=2, status="Delete"),
            NodeOp(node_id="b"),
            SetMaxVersionOp(max_version=9),
        ],
    )


def dissected_syn_ack(version: int) -> Packet:
    """Return ``built_syn_ack`` as if it had been captured."""
    return Chitchat(bytes(built_syn_ack(version)))


def redissect(message: Packet) -> Packet:
    """Build a message and dissect it again, to see what its receiver would."""
    return Chitchat(bytes(message))
