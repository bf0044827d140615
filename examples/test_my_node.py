# SPDX-License-Identifier: GPL-2.0-or-later
"""Example tests to copy into your own application's test suite.

The ``chitchat_node`` fixture starts a fresh node for each test, and is available as soon as scapy-chitchat is
installed. Give it the command that starts your node, with {listen} in place of the gossip address:

    pytest examples/test_my_node.py --chitchat-node "my-node --listen {listen}"

You can also set ``chitchat_node`` in pytest's ini file, or mark a test with
``@pytest.mark.chitchat_node("my-node --listen {listen}")``.
"""

from pathlib import Path

from scapy_chitchat import Chitchat, ChitchatSynAck, NodeDigest
from scapy_chitchat.testing.node import NodeUnderTest

CAPTURE = Path(__file__).parent.parent / "pcaps" / "v0-three-nodes.pcap"


def test_survives_hostile_messages(chitchat_node: NodeUnderTest) -> None:
    """Send 500 test cases from the fuzzer, ignoring known bugs in the chitchat crate itself."""
    chitchat_node.assert_survives(500, seed=1, strategies=["numbers", "truncation"], known="crate")


def test_survives_a_member_with_the_highest_heartbeat(chitchat_node: NodeUnderTest) -> None:
    """Send a test case of your own. A case consists of one or more messages, given here as bytes."""
    forged = NodeDigest(node_id="forged", generation_id=1, ip="127.66.0.1", port=9, heartbeat=2**64 - 1)
    chitchat_node.assert_survives([bytes(Chitchat() / ChitchatSynAck(digest=[forged]))])


def test_bears_the_traffic_of_another_cluster(chitchat_node: NodeUnderTest) -> None:
    """Replay a capture, with its messages rewritten to use this node's cluster_id and loopback addresses."""
    progress = chitchat_node.replay_capture(CAPTURE)
    assert progress.messages > 500
