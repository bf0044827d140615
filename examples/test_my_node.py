# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests of a node, for its own test suite; pytest finds the fixture by itself.

    pytest examples/test_my_node.py --chitchat-node "my-node --listen {listen}"

Instead of the option, you can set ``chitchat_node`` in the ini file, or mark a test with
``@pytest.mark.chitchat_node("my-node --listen {listen}")``. Each test gets a new node.
"""

from __future__ import annotations

from pathlib import Path

from scapy_chitchat import Chitchat, ChitchatSynAck, NodeDigest
from scapy_chitchat.testing.node import NodeUnderTest

CAPTURE = Path(__file__).parent.parent / "pcaps" / "v0-three-nodes.pcap"


def test_survives_hostile_messages(chitchat_node: NodeUnderTest) -> None:
    """Send cases of the fuzzer. The known failures of the published crate do not count."""
    chitchat_node.assert_survives(500, seed=1, strategies=["numbers", "truncation"], known="crate")


def test_survives_a_member_with_the_highest_heartbeat(chitchat_node: NodeUnderTest) -> None:
    """Send your own cases. Each is one message or several, as bytes."""
    forged = NodeDigest(node_id="forged", generation_id=1, ip="127.66.0.1", port=9, heartbeat=2**64 - 1)
    chitchat_node.assert_survives([bytes(Chitchat() / ChitchatSynAck(digest=[forged]))])


def test_bears_the_traffic_of_another_cluster(chitchat_node: NodeUnderTest) -> None:
    """Send the messages of a capture, rewritten for this node's cluster and this machine."""
    progress = chitchat_node.replay_capture(CAPTURE)
    assert progress.messages > 500
