# SPDX-License-Identifier: GPL-2.0-or-later
"""The summary, repr and command of unusual packets."""

import json

import pytest
from scapy.packet import fuzz

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
)
from tests.wire.samples import ACK, SYN


@pytest.mark.parametrize(
    ("packet", "summary"),
    [
        (Chitchat(), "Chitchat V0"),
        (Chitchat(version=ABSENT, type=ABSENT), "Chitchat"),
        (Chitchat(version=99, type=0) / ChitchatBadCluster(), "Chitchat version=99 type=Syn BadCluster"),
        (Chitchat() / ChitchatSyn(cluster_id=ABSENT), "Chitchat V0 Syn digest=0"),
        (Chitchat(SYN).payload, "Chitchat Syn cluster=c digest=1"),
        (ChitchatBadCluster(), "BadCluster (no Chitchat() header)"),
        (Chitchat() / fuzz(ChitchatSynAck()), "Chitchat V0 SynAck digest=random delta=random nodes/random keys"),
        (KeyValueOp(key="k", value="v", status=99), "k = v (version 1), status=99"),
        (KeyValueOp(key="k", status="Delete"), "k [deleted] (version 1)"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_summary_of_an_unusual_packet(packet, summary):
    assert packet.summary() == summary


def test_command_of_a_random_list_names_its_layers():
    fuzzed = fuzz(ChitchatSynAck())
    assert fuzzed.digest.command() == "RandItems([NodeDigest])"
    assert fuzzed.delta.command().endswith("], NodeOp)")


def test_command_of_a_header_only_has_the_type_if_no_body_implies_it():
    bare = Chitchat(ACK)
    bare.remove_payload()
    packets = Chitchat(), Chitchat(ACK), Chitchat(type=2), bare
    assert [packet.command().count("type=") for packet in packets] == [0, 0, 1, 1]
    assert json.loads(bare.json())["type"] == 2


def test_repr_only_shows_blocks_if_they_are_broken():
    assert "delta_blocks" not in repr(Chitchat(ACK))
    broken = Chitchat(ACK[:-3])
    assert "delta_blocks" in repr(broken)
    broken.delta_blocks = [Block(type=0)]
    assert "Malformed" not in repr(broken)
