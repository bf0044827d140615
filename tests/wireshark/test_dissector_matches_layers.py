# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that tshark shows the same fields as the Scapy layers, with the same bytes and in the same order."""

from functools import cache, lru_cache

import pytest

from scapy_chitchat import Chitchat, NodeDigest, findings, read_messages
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.layers import ITEMS
from scapy_chitchat.wire.lists.blocks_field import BlocksField
from scapy_chitchat.wire.lists.elements import items_bytes
from scapy_chitchat.wireshark.model.names import snake_case
from tests.support.capture_files import write_datagrams
from tests.support.captures import frame_limit
from tests.support.tsharks import (
    DISSECT_ALL_DATAGRAMS,
    both_dissectors,
    every_dissector_with_captures,
    first_difference,
    protocol_trees,
    scapy_leaves,
    tshark_leaves,
)


def leaves_in_tshark(tshark, capture, *options):
    """Return the leaves of each message, by frame number."""
    output = tshark.run(capture, "-T", "json", "-x", "-J", "frame chitchat", *DISSECT_ALL_DATAGRAMS, *options)
    return {frame: list(tshark_leaves(tree)) for frame, tree in protocol_trees(output)}


@lru_cache(maxsize=1)
def leaves_in_scapy(capture):
    """Return the leaves of each message up to the capture's ``frame_limit``, by frame number."""
    leaves = {}
    for message in read_messages(capture):
        if message.frame > frame_limit(capture):
            break
        packet = Chitchat(message.data)
        leaves[message.frame] = list(scapy_leaves(packet))
        assert_leaves_cover_every_byte(leaves[message.frame], packet)
    return leaves


def assert_leaves_cover_every_byte(leaves, packet):
    """Guard against a field that both sides leave out. The items of a stream cover its decompressed bytes."""
    body = packet.payload
    streams = [
        field.holds
        for field in map(inner, body.fields_desc)
        if isinstance(field, BlocksField) and body.getfieldval(field.name) is not None
    ]
    streamed_items = tuple(
        f"chitchat.{snake_case(layer.__name__)}."
        for layer in ITEMS
        if ("digest" if layer is NodeDigest else "delta") in streams
    )
    outside_streams = b"".join(data for name, data in leaves if not name.startswith(streamed_items))
    inside_streams = b"".join(data for name, data in leaves if name.startswith(streamed_items))
    assert outside_streams == packet.original
    assert inside_streams == b"".join(items_bytes(body.getfieldval(name)) for name in streams)


@every_dissector_with_captures
def test_tshark_shows_the_same_fields_as_scapy_for_a_capture(tshark, capture):
    expected = leaves_in_scapy(capture)
    shown = leaves_in_tshark(tshark, capture, "-c", str(frame_limit(capture)))
    assert list(shown) == list(expected)
    for frame, leaves in expected.items():
        assert first_difference(shown[frame], leaves) == "", f"frame {frame}"


@cache
def leaves_of(data):
    return list(scapy_leaves(Chitchat(data)))


@pytest.mark.long
@both_dissectors
def test_tshark_shows_the_same_fields_as_scapy_for_malformed_messages(tshark, verdicts, tmp_path):
    messages = [bytes.fromhex(row["hex"]) for row in verdicts if row["hex"]]  # empty datagrams never reach a dissector
    if tshark.is_lenient():
        messages = [data for data in messages if "bad-zstd" not in {finding.code for finding in findings(data)}]

    shown = leaves_in_tshark(tshark, write_datagrams(tmp_path / "verdicts.pcap", messages))

    for frame, data in enumerate(messages, 1):
        assert first_difference(shown[frame], leaves_of(data)) == "", data.hex()
