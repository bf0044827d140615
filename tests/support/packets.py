# SPDX-License-Identifier: GPL-2.0-or-later
"""Sample messages, as bytes and as Scapy layers."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest
from scapy.packet import Packet, Raw

import scapy_chitchat
from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)

EVAL_NAMESPACE: dict[str, Any] = {name: getattr(scapy_chitchat, name) for name in scapy_chitchat.__all__} | {"Raw": Raw}
both_versions = pytest.mark.parametrize("version", [0, 1])

SYN = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id="a")]))
LARGE_SYN = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id=f"n{i:04}") for i in range(300)]))
"""Too large for one Ethernet frame."""
EMPTY_ACK = bytes(Chitchat() / ChitchatAck())


def syn_layers(cluster_id: str = "c", digest: Iterable[Packet] = ()) -> Packet:
    return Chitchat() / ChitchatSyn(cluster_id=cluster_id, digest=list(digest))


def syn_bytes(cluster_id: str) -> bytes:
    """Return a Syn with an empty digest. Tests use its cluster_id as a label."""
    return bytes(syn_layers(cluster_id))


def built_syn_ack(version: int) -> Packet:
    message: Packet = Chitchat(version=version) / ChitchatSynAck(
        digest=[NodeDigest(node_id="a", heartbeat=1), NodeDigest(node_id="b", ip="::2", max_version=9)],
        delta=[
            NodeOp(node_id="a"),
            KeyValueOp(key="k", value="v" * 40, version=1),
            KeyValueOp(key="l", value="w", version=2, status="Delete"),
            NodeOp(node_id="b"),
            SetMaxVersionOp(max_version=9),
        ],
    )
    return message


def dissected_syn_ack(version: int) -> Packet:
    """The same off the wire."""
    return Chitchat(bytes(built_syn_ack(version)))


def redissect(message: Packet) -> Packet:
    """What another reader makes of it."""
    return Chitchat(bytes(message))
