# SPDX-License-Identifier: GPL-2.0-or-later
"""tshark shows the same fields, with the same bytes, in the same order as the Scapy layers."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from pathlib import Path
from typing import Any

import pytest
from scapy.packet import Packet

from scapy_chitchat.capture import read_messages
from scapy_chitchat.records.checks import findings
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.layers import ITEMS, Chitchat
from scapy_chitchat.wire.lists import BlocksField, items_bytes
from scapy_chitchat.wireshark.model.names import snake_case
from tests.support.capture_files import write_datagrams
from tests.support.captures import FIVE_NODES_PCAP, frame_limit
from tests.support.tsharks import (
    DISSECT_ALL_DATAGRAMS,
    Leaf,
    Tshark,
    both_dissectors,
    every_dissector,
    every_dissector_with_captures,
    first_difference,
    protocol_trees,
    scapy_leaves,
    tshark_leaves,
)

JSON = ("-T", "json", "-x", "-J", "frame chitchat")


def leaves_in_tshark(tshark: Tshark, capture: Path, *options: str) -> dict[int, list[Leaf]]:
    """The leaves of every message, by frame."""
    output = tshark.run(capture, *JSON, *DISSECT_ALL_DATAGRAMS, *options)
    return {frame: list(tshark_leaves(tree)) for frame, tree in protocol_trees(output)}


@lru_cache(maxsize=1)
def leaves_in_scapy(capture: Path) -> dict[int, list[Leaf]]:
    """What Scapy shows of every message, by frame: leaves that tile the message and its streams."""
    expected = {}
    for message in read_messages(capture):
        if message.frame > frame_limit(capture):
            break
        packet = Chitchat(message.data)
        leaves = expected[message.frame] = list(scapy_leaves(packet))
        held = set(names_in_streams(packet))
        in_message = b"".join(data for name, data in leaves if name.rpartition(".")[0] not in held)
        in_streams = b"".join(data for name, data in leaves if name.rpartition(".")[0] in held)
        assert in_message == message.data, f"frame {message.frame}"
        assert in_streams == b"".join(streams(packet.payload)), f"frame {message.frame}"
    return expected


@every_dissector_with_captures
def test_tshark_shows_the_same_fields_as_scapy_for_a_capture(tshark: Tshark, capture: Path) -> None:
    expected, shown = leaves_in_scapy(capture), leaves_in_tshark(tshark, capture, "-c", str(frame_limit(capture)))
    assert sorted(shown) == sorted(expected)
    for frame, leaves in expected.items():
        assert not first_difference(shown[frame], leaves), f"frame {frame}"


def _lists_in_blocks(body: Packet) -> Iterator[str]:
    for field in map(inner, body.fields_desc):
        if isinstance(field, BlocksField) and body.getfieldval(field.name) is not None:
            yield field.holds


def streams(body: Packet) -> Iterator[bytes]:
    """What the streams of a message hold."""
    for name in _lists_in_blocks(body):
        yield items_bytes(body.getfieldval(name))


def names_in_streams(packet: Packet) -> Iterator[str]:
    """The first part of the names of fields that stand in streams."""
    in_blocks = set(_lists_in_blocks(packet.payload))
    for layer in ITEMS:
        if ("digest" if layer.__name__ == "NodeDigest" else "delta") in in_blocks:
            yield f"chitchat.{snake_case(layer.__name__)}"


@pytest.mark.long
@both_dissectors
def test_tshark_shows_the_same_fields_as_scapy_for_malformed_messages(
    tshark: Tshark, verdicts: list[dict[str, Any]], tmp_path: Path
) -> None:
    messages = [bytes.fromhex(row["hex"]) for row in verdicts]
    shown = leaves_in_tshark(tshark, write_datagrams(tmp_path / "verdicts.pcap", messages))
    is_lenient = tshark.is_lenient()
    for number, data in enumerate(messages, 1):
        is_read_on = is_lenient and "bad-zstd" in {each.code for each in findings(data)}
        if data and not is_read_on:  # of an empty datagram UDP tells nobody
            expected = list(scapy_leaves(Chitchat(data)))
            assert not first_difference(shown[number], expected), data.hex()


@pytest.mark.parametrize("port", [7280, 4444])
@every_dissector
def test_decompress_off_shows_blocks_but_not_their_contents(tshark: Tshark, port: int, tmp_path: Path) -> None:
    message = FIVE_NODES_PCAP
    data = [each.data for each in read_messages(message)][4]
    capture = write_datagrams(tmp_path / "one.pcap", [data], port=port)
    output = tshark.run(capture, *JSON, "-o", "chitchat.decompress:FALSE")
    ((_, tree),) = protocol_trees(output)
    names = {name for name, _ in tshark_leaves(tree)}
    assert "chitchat.block.data" in names
    assert not any(name.startswith(("chitchat.node", "chitchat.key")) for name in names)
