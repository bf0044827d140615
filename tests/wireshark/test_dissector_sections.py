# SPDX-License-Identifier: GPL-2.0-or-later
"""Operations of a delta stand below the NodeOp whose section they are in, and say whose they are."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any, TypeAlias

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSynAck, KeyValueOp, NodeOp, SetMaxVersionOp, decode
from scapy_chitchat.capture import read_messages
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.tsharks import Tshark, every_dissector, protocol_trees

pytestmark = pytest.mark.long

JSON = ("-T", "json", "-J", "frame chitchat")
NOBODY = (None, None)

Owned: TypeAlias = tuple[tuple[str | None, str | None], tuple[str | None, str | None], str | None]
"""The node_id and generation_id of the NodeOp above an operation, those that it says itself, and its key or version."""


def operations(tree: list[Any], above: tuple[str | None, str | None] = NOBODY) -> Iterator[Owned]:
    """What a message's tree says of each key-value and each SetMaxVersion."""
    for name, value in tree:
        if name in ("chitchat.delta", "chitchat.node_op"):
            fields = dict(value)
            yield from operations(
                value, (fields.get("chitchat.node_op.node_id"), fields.get("chitchat.node_op.generation_id"))
            )
        elif name in ("chitchat.key_value_op", "chitchat.set_max_version_op"):
            fields = dict(value)
            own = fields.get(f"{name}.node_id"), fields.get(f"{name}.generation_id")
            yield above, own, fields.get(f"{name}.key", fields.get(f"{name}.max_version"))


def shown(tshark: Tshark, capture: Path) -> dict[int, list[Owned]]:
    """That of each frame."""
    return {frame: list(operations(tree)) for frame, tree in protocol_trees(tshark.run(capture, *JSON))}


@every_dissector
@pytest.mark.parametrize("name", ["v0-v1-mixed-fragmented.pcap.gz", "v1-emptied-nodes.pcap.gz"])
def test_operations_belong_to_the_same_nodes_as_in_read_messages(tshark: Tshark, name: str) -> None:
    capture = PCAPS / name
    found = shown(tshark, capture)
    for message in read_messages(capture):
        expected = []
        for each in getattr(decode(message.data), "delta", ()):
            if type(each).__name__ != "NodeOp":
                node = each.node_id, str(each.generation_id)
                expected.append((node, node, each.key if hasattr(each, "key") else str(each.max_version)))
        assert found[message.frame] == expected, f"frame {message.frame}"


@every_dissector
def test_section_continues_across_blocks(tshark: Tshark, tmp_path: Path) -> None:
    a, b = NodeOp(node_id="日本", generation_id=2**64 - 1), NodeOp(node_id="b", generation_id=5)
    large = [KeyValueOp(key=f"k{index}", value=f"{index}" * 12000, version=index) for index in (1, 2, 3)]
    whole = bytes(Chitchat() / ChitchatAck(delta=[a, *large, b, SetMaxVersionOp(max_version=7)]))
    orphan = bytes(
        Chitchat() / ChitchatSynAck(delta=[KeyValueOp(key="of nobody"), a, KeyValueOp(key="of a", version=2)])
    )
    bad_name = NodeOp(node_id=b"\xff", generation_id=1)
    refused = bytes(Chitchat() / ChitchatAck(delta=[b, KeyValueOp(key="x"), bad_name, KeyValueOp(key="y", version=2)]))
    short = bytes(Chitchat() / ChitchatAck(delta=[b, KeyValueOp(key="first"), KeyValueOp(key="second", value_len=99)]))
    found = shown(tshark, write_datagrams(tmp_path / "odd.pcap", [whole, orphan, refused, short]))
    of_a, of_b, of_bad = ("日本", str(2**64 - 1)), ("b", "5"), ("\ufffd", "1")
    assert found == {
        1: [*((of_a, of_a, f"k{index}") for index in (1, 2, 3)), (of_b, of_b, "7")],
        2: [(NOBODY, NOBODY, "of nobody"), (of_a, of_a, "of a")],
        3: [(of_b, of_b, "x"), (of_bad, of_bad, "y")],
        4: [(of_b, of_b, "first"), (of_b, of_b, "second")],
    }


@every_dissector
def test_display_filter_selects_keys_by_node_id(tshark: Tshark, tmp_path: Path) -> None:
    def of(*names: str, key: str) -> list[NodeOp | KeyValueOp]:
        return [each for name in names for each in (NodeOp(node_id=name), KeyValueOp(key=key))]

    deltas = [of("a", key="k"), of("b", key="k"), of("a", key="other"), [*of("a", key="other"), *of("b", key="k")]]
    capture = write_datagrams(tmp_path / "keys.pcap", [bytes(Chitchat() / ChitchatAck(delta=each)) for each in deltas])

    def frames(condition: str) -> list[int]:
        return [
            int(line) for line in tshark.run(capture, "-Y", condition, "-T", "fields", "-e", "frame.number").split()
        ]

    both = 'chitchat.key_value_op.node_id == "a" && chitchat.key_value_op.key == "k"'
    assert frames(both) == [
        1,
        4,
    ]  # the fourth has a key of a and a key k: Wireshark does not ask whether it is the same
    assert frames(both.replace("chitchat", "all chitchat", 1)) == [1]
    assert frames('chitchat.key_value_op.node_id == "b"') == [2, 4]
