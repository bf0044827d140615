# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the dissector attributes each operation in a delta to the right node.

On the wire, a NodeOp starts a section, and the operations after it belong to its node. The dissector shows them nested
under the NodeOp, and also gives each one ``node_id`` and ``generation_id`` fields for use in filters.
"""

from typing import NamedTuple

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeOp, SetMaxVersionOp, read_messages
from scapy_chitchat.records import classes as records
from scapy_chitchat.records.sections import delta_of
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import matching_frames
from tests.support.tsharks import every_dissector, protocol_trees

NO_NODE = (None, None)


class Operation(NamedTuple):
    """A KeyValueOp or SetMaxVersionOp as tshark shows it. A node is a node ID and a generation ID."""

    key_or_version: str
    nested_under: tuple
    labelled_with: tuple


def owned_by(node, key_or_version):
    return Operation(key_or_version, nested_under=node, labelled_with=node)


def operations_in(tree, section_node=NO_NODE):
    for name, subtree in tree:
        if name == "chitchat.delta":
            yield from operations_in(subtree)
        elif name == "chitchat.node_op":
            yield from operations_in(subtree, node_of(name, dict(subtree)))
        elif name in ("chitchat.key_value_op", "chitchat.set_max_version_op"):
            fields = dict(subtree)
            key_or_version = fields.get(f"{name}.key", fields.get(f"{name}.max_version"))
            yield Operation(key_or_version, nested_under=section_node, labelled_with=node_of(name, fields))


def node_of(item_name, fields):
    return fields.get(f"{item_name}.node_id"), fields.get(f"{item_name}.generation_id")


def operations_by_frame(tshark, capture, *options):
    output = tshark.run(capture, "-T", "json", "-J", "frame chitchat", *options)
    return {frame: list(operations_in(tree)) for frame, tree in protocol_trees(output)}


def ack(*delta):
    return bytes(Chitchat() / ChitchatAck(delta=list(delta)))


@pytest.mark.long
@every_dissector
@pytest.mark.parametrize("name", ["v0-v1-mixed-fragmented.pcap.gz", "v1-emptied-nodes.pcap.gz"])
def test_operations_belong_to_the_same_nodes_as_in_read_messages(tshark, name):
    expected = {}
    for message in read_messages(PCAPS / name):
        for op in delta_of(message.message):
            if not isinstance(op, records.NodeOp):
                key_or_version = op.key if isinstance(op, records.KeyValueOp) else str(op.max_version)
                operation = owned_by((op.node_id, str(op.generation_id)), key_or_version)
                expected.setdefault(message.frame, []).append(operation)

    shown = operations_by_frame(tshark, PCAPS / name, "-Y", "chitchat.key_value_op || chitchat.set_max_version_op")

    assert shown == expected != {}


# --- unusual deltas ---

NODE_A = ("日本", str(2**64 - 1))
NODE_B = ("b", "5")


@pytest.fixture
def unusual_deltas(tshark, tmp_path):
    """The operations that tshark shows for each of several deltas."""
    section_a = NodeOp(node_id="日本", generation_id=2**64 - 1)
    section_b = NodeOp(node_id="b", generation_id=5)
    invalid_section = NodeOp(node_id=b"\xff", generation_id=1)
    large_keys = [KeyValueOp(key=f"k{number}", value=str(number) * 12000, version=number) for number in (1, 2, 3)]
    messages = {
        "several blocks": ack(section_a, *large_keys, section_b, SetMaxVersionOp(max_version=7)),
        "orphan": ack(KeyValueOp(key="orphan"), section_a, KeyValueOp(key="x", version=2)),
        "invalid node ID": ack(section_b, KeyValueOp(key="x"), invalid_section, KeyValueOp(key="y", version=2)),
        "incomplete": ack(section_b, KeyValueOp(key="x"), KeyValueOp(key="y", value_len=99)),
    }
    shown = operations_by_frame(tshark, write_datagrams(tmp_path / "deltas.pcap", messages.values()))
    return dict(zip(messages, shown.values(), strict=True))


@every_dissector
def test_section_continues_across_blocks(unusual_deltas):
    expected = [owned_by(NODE_A, "k1"), owned_by(NODE_A, "k2"), owned_by(NODE_A, "k3"), owned_by(NODE_B, "7")]
    assert unusual_deltas["several blocks"] == expected


@every_dissector
def test_key_before_the_first_section_belongs_to_no_node(unusual_deltas):
    assert unusual_deltas["orphan"] == [owned_by(NO_NODE, "orphan"), owned_by(NODE_A, "x")]


@every_dissector
def test_node_id_with_invalid_utf8_still_starts_a_section(unusual_deltas):
    assert unusual_deltas["invalid node ID"] == [owned_by(NODE_B, "x"), owned_by(("\ufffd", "1"), "y")]


@every_dissector
def test_incomplete_last_key_still_belongs_to_its_section(unusual_deltas):
    assert unusual_deltas["incomplete"] == [owned_by(NODE_B, "x"), owned_by(NODE_B, "y")]


# --- filters ---


@every_dissector
@pytest.mark.parametrize(
    ("display_filter", "frames"),
    [
        pytest.param('chitchat.key_value_op.node_id == "b"', [2, 4], marks=pytest.mark.long),
        # Frame 4 matches too, because Wireshark doesn't require both conditions to hold for the same operation.
        pytest.param(
            'chitchat.key_value_op.node_id == "a" && chitchat.key_value_op.key == "k"', [1, 4], marks=pytest.mark.long
        ),
        ('all chitchat.key_value_op.node_id == "a" && chitchat.key_value_op.key == "k"', [1]),
    ],
)
def test_display_filter_selects_keys_by_node_id(tshark, display_filter, frames, tmp_path):
    a, b = NodeOp(node_id="a"), NodeOp(node_id="b")
    k, other = KeyValueOp(key="k"), KeyValueOp(key="other")
    capture = write_datagrams(tmp_path / "keys.pcap", [ack(a, k), ack(b, k), ack(a, other), ack(a, other, b, k)])
    assert matching_frames(tshark, capture, display_filter) == frames
