# SPDX-License-Identifier: GPL-2.0-or-later
"""A key without a version is built with one more than the version of the operation before it."""

import random
import socket

import pytest
from scapy.packet import fuzz
from scapy.volatile import RandNum

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    UnbuildableError,
)
from scapy_chitchat.net.addresses import split_address
from tests.support.peers import running_nodes
from tests.support.programs import needs_peer
from tests.support.releases import NEWEST
from tests.support.waiting import wait_until_equal
from tests.wire.samples import draw, unpickled


def ack(*items, after=0):
    return Chitchat() / ChitchatAck(delta=[NodeOp(from_version_excluded=after), *items])


def sent_versions(packet):
    return [op.version for op in Chitchat(bytes(packet)).delta if isinstance(op, KeyValueOp)]


KEY = KeyValueOp()
CASES = {
    "several keys": (ack(KEY, KEY, KEY), [1, 2, 3]),
    "later section": (ack(KEY, KEY, after=5), [6, 7]),
    "two sections": (ack(KEY, KEY, NodeOp(node_id="b"), KEY), [1, 2, 1]),
    "after a chosen version": (ack(KeyValueOp(version=7), KEY), [7, 8]),
    "chosen out of order": (ack(KEY, KeyValueOp(version=1), KeyValueOp(version=0)), [1, 1, 0]),
    "after a max version": (ack(SetMaxVersionOp(max_version=3), KEY), [4]),
    "None": (ack(KEY, KeyValueOp(version=None)), [1, 2]),
    "stacks": (ack(KEY, KEY / KEY, KEY, NodeOp(from_version_excluded=8) / KEY), [1, 2, 3, 4, 9]),
    "bytes in between": (ack(KEY, b"", KEY), [1, 2]),
    "long delta": (ack(*[KEY] * 1100), list(range(1, 1101))),
}


@pytest.mark.parametrize(("packet", "expected"), CASES.values(), ids=CASES)
def test_unset_versions_follow_the_operation_before_them(packet, expected):
    assert sent_versions(packet) == expected
    assert sent_versions(unpickled(packet)) == expected


def test_unset_version_stays_unset_and_follows_later_edits():
    packet = ack(KeyValueOp())
    assert sent_versions(packet) == [1]
    packet.delta[0].from_version_excluded = 4
    assert (packet.delta[1].version, sent_versions(packet)) == (None, [5])


def test_key_that_is_added_to_a_dissected_delta_follows_its_last_version():
    packet = Chitchat(bytes(ack(KeyValueOp(version=40))))
    packet.delta.append(KeyValueOp())
    assert sent_versions(packet) == [40, 41]
    packet.delta[1].version = [50, 60]
    assert sent_versions(packet) == [50, 51]
    assert [sent_versions(drawn) for drawn in packet] == [[50, 51], [60, 61]]


def test_unset_version_follows_the_random_one_that_is_sent():
    packet = ack(KeyValueOp(version=RandNum(1, 10**9)), KEY)
    for _ in range(5):
        first, second = sent_versions(packet)
        assert second == first + 1


def test_key_outside_of_a_delta_follows_the_layers_below_it():
    assert bytes(KEY) == bytes(KeyValueOp(version=1))
    start = NodeOp(from_version_excluded=5)
    assert bytes(start / KEY / KEY) == bytes(start / KeyValueOp(version=6) / KeyValueOp(version=7))


def test_packet_equals_its_dissected_counterpart():
    packet = ack(KEY, KEY, after=5)
    assert Chitchat(bytes(packet)) == packet
    assert KeyValueOp(bytes(KEY)) == KEY
    assert packet != ack(KeyValueOp(version=1), KeyValueOp(version=1), after=5)


def test_key_after_the_highest_version_cannot_be_built():
    with pytest.raises(UnbuildableError, match=r"version: \d+ does not fit in 64 bits"):
        bytes(ack(KEY, after=2**64 - 1))


def test_fuzz_randomizes_an_unset_version():
    assert len({draw(fuzz(KEY)).version for _ in range(5)}) == 5
    assert len({draw(fuzz(ack(KEY))).delta[1].version for _ in range(5)}) == 5


@needs_peer
@pytest.mark.usefixtures("private_network")
def test_real_node_applies_every_key_of_a_random_series_of_deltas():
    rng = random.Random(1)
    expected = {}
    version = 0
    with (
        socket.socket(type=socket.SOCK_DGRAM) as sender,
        running_nodes({"version": NEWEST, "node_id": "real"}) as nodes,
    ):
        sender.bind(("127.0.0.1", 0))
        member = {"node_id": "made-up", "generation_id": 1, "port": sender.getsockname()[1]}

        def held_versions():
            key_values = nodes.members_known_to("real").get("made-up", {}).get("key_values", [])
            return {entry["key"]: entry["version"] for entry in key_values}

        for heartbeat in range(1, 11):
            delta = [NodeOp(**member, from_version_excluded=version)]
            for _ in range(rng.randint(1, 5)):
                key = KeyValueOp(key=f"key-{len(expected)}", value="v")
                version += 1
                if rng.random() < 0.3:
                    version += rng.randrange(10)
                    key.version = version
                delta.append(key)
                expected[key.key] = version
            message = Chitchat() / ChitchatSynAck(digest=[NodeDigest(**member, heartbeat=heartbeat)], delta=delta)
            sender.sendto(bytes(message), split_address(nodes.address["real"]))
            wait_until_equal(held_versions, expected)
