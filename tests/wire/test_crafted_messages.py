# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that real nodes accept messages that were built from Scapy layers."""

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSynAck, KeyValueOp, NodeDigest, NodeOp
from tests.support.peers import running_nodes
from tests.support.releases import NEWEST
from tests.support.waiting import wait_until_equal

LONG_VALUE = "日本" * 9000
"""This takes 54,000 bytes, so it's spread over several compressed blocks."""


def stored_keys(nodes):
    """Return the real node's copy of our member's keys, as ``{key: (value, version, status)}``."""
    key_values = nodes.members_known_to("real").get("ours", {}).get("key_values", [])
    return {pair["key"]: (pair["value"], pair["version"], pair["status"]) for pair in key_values}


@pytest.mark.usefixtures("peer")
@pytest.mark.parametrize(("release", "protocol"), [(NEWEST, 0), (NEWEST, 1), ("0.10.1", 0)])
def test_real_node_stores_the_keys_of_a_crafted_syn_ack_and_ack(udp_receiver, release, protocol):
    # The node will gossip with our member, so it gets the address of a socket that we own.
    member = {"node_id": "ours", "generation_id": 3, "ip": "127.0.0.1", "port": udp_receiver.port}
    syn_ack = Chitchat(version=protocol) / ChitchatSynAck(
        digest=[NodeDigest(**member, heartbeat=5, max_version=3)],
        delta=[
            NodeOp(**member),
            KeyValueOp(key="color", value="green", version=1),
            KeyValueOp(key="gone", value="", version=2, status="Delete"),
            KeyValueOp(key="größe", value=LONG_VALUE, version=3, status="DeleteAfterTtl"),
        ],
    )
    ack = Chitchat(version=protocol) / ChitchatAck(
        delta=[NodeOp(**member, from_version_excluded=3), KeyValueOp(key="color", value="blue", version=4)]
    )
    expected = {"color": ("green", 1, "Set"), "gone": ("", 2, "Delete"), "größe": (LONG_VALUE, 3, "DeleteAfterTtl")}

    with running_nodes({"version": release, "node_id": "real"}) as nodes:
        host, _, port = nodes.address["real"].rpartition(":")
        udp_receiver.socket.sendto(bytes(syn_ack), (host, int(port)))
        wait_until_equal(lambda: stored_keys(nodes), expected)

        udp_receiver.socket.sendto(bytes(ack), (host, int(port)))
        wait_until_equal(lambda: stored_keys(nodes), expected | {"color": ("blue", 4, "Set")})
        assert nodes.ask("real", "state")["panics"] == 0
