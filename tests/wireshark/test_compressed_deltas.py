# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the contents of a compressed delta can be filtered on, and get their own tab in the packet bytes pane."""

import re

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeOp
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import PROD_SYN
from tests.support.tsharks import every_dissector


def ack(*delta):
    return bytes(Chitchat() / ChitchatAck(delta=list(delta)))


@every_dissector
@pytest.mark.parametrize(
    "display_filter",
    [
        'chitchat.key_value_op.key == "key-199"',
        pytest.param("chitchat.key_value_op", marks=pytest.mark.long),
        pytest.param("chitchat.node_op.ip == 127.0.0.1", marks=pytest.mark.long),
    ],
)
def test_display_filter_matches_inside_a_compressed_delta(tshark, display_filter, tmp_path):
    compressed = ack(NodeOp(node_id="a"), *(KeyValueOp(key=f"key-{n:03d}", version=n + 1) for n in range(200)))
    assert b"key-199" not in compressed
    capture = write_datagrams(tmp_path / "compressed.pcap", [compressed, PROD_SYN])

    (line,) = tshark.run(capture, "-Y", display_filter).splitlines()

    assert " Ack V0, " in line


@every_dissector
def test_only_a_compressed_delta_gets_a_decompressed_tab(tshark, tmp_path):
    incompressible = ack(NodeOp(node_id="n", generation_id=0x1122334455667788))
    several_blocks = ack(NodeOp(), KeyValueOp(key="k", value="v" * 50_000))
    capture = write_datagrams(tmp_path / "acks.pcap", [incompressible, several_blocks])

    _, *frames = re.split(r"^Frame \d+:", tshark.run(capture, "-V", "-x"), flags=re.MULTILINE)

    tabs = [re.findall(r"^(Decompressed.*) \(\d+ bytes\):$", frame, re.MULTILINE) for frame in frames]
    assert tabs == [[], ["Decompressed delta"]]


@every_dissector
def test_value_that_spans_two_blocks_is_read_in_one_piece(sharkd, tmp_path):
    """A block holds 16,384 bytes."""
    message = ack(NodeOp(node_id="a"), KeyValueOp(key="long", value="v" * 20_000), KeyValueOp(key="last", version=2))
    details = sharkd.details(write_datagrams(tmp_path / "ack.pcap", [message]))
    assert [line for line in details if line.startswith("Value Length")] == [
        "Value Length: 20000 bytes",
        "Value Length: 0 bytes",
    ]
