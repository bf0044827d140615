# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the gate together with the steps that come after it: filling gaps, splitting and rewriting."""

import random

import pytest

from scapy_chitchat import encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeOp
from scapy_chitchat.records.sections import delta_of, keys_of
from scapy_chitchat.replay.safety.gate import REMOTE_VALUES
from tests.support.commands import run

LOCAL, REMOTE, HOST = "127.0.0.9:7280", "192.0.2.7:7280", "192.0.2.99:7281"
LOOPBACK = Endpoints("127.0.0.1", 7280, "127.0.0.2", 7280)
NETWORK = Endpoints("192.0.2.1", 7280, "192.0.2.2", 7280)
MAP_ENDS = "--map-addr=192.0.2.1=127.0.0.1", "--map-addr=192.0.2.2=127.0.0.2"


def section(value, version=1, node_id="a", address=LOCAL):
    return NodeOp(node_id, 1, address, 0, version - 1), KeyValueOp(f"k{version}", value, version, "Set")


def ack(*operations):
    return encode(Ack(delta=operations))


def save(folder, packets, *options):
    """Replay (ends, data) pairs into a file. Return the values in each saved message that has any, and the output."""
    with CaptureWriter(folder / "in.pcapng") as writer:
        for index, (ends, data) in enumerate(packets):
            writer.datagram(ends, data, index)
    result = run("replay", folder / "in.pcapng", "-w", folder / "out.pcapng", *options)
    saved = [[op.value for op in keys_of(delta_of(item.message))] for item in read_messages(folder / "out.pcapng")]
    return [values for values in saved if values], result.stdout + result.stderr


@pytest.mark.parametrize(
    ("first_ends", "options"),
    [(NETWORK, MAP_ENDS), (LOOPBACK, MAP_ENDS), (LOOPBACK, ())],
    ids=["mapped", "local", "plain"],
)
def test_filling_gaps_does_not_copy_a_production_host_into_a_local_message(tmp_path, first_ends, options):
    production = ack(*section(HOST), *section("b", node_id="b", address=REMOTE))
    packets = [(first_ends, ack(*section("v", version=2))), (NETWORK, production)]
    saved, output = save(tmp_path, packets, "--fill-gaps", *options)
    assert saved == [[HOST, "b"]]
    assert REMOTE_VALUES in output


def test_filling_gaps_keeps_the_values_of_a_local_cluster(tmp_path):
    packets = [(LOOPBACK, ack(*section("v", version=2))), (LOOPBACK, ack(*section(HOST)))]
    saved, _ = save(tmp_path, packets, "--fill-gaps", *MAP_ENDS)
    assert saved[0] == [HOST, "v"]


def test_filling_gaps_keeps_local_values_despite_an_unrelated_remote_member(tmp_path):
    unrelated = ack(*section("b", node_id="b", address=REMOTE))
    packets = [(NETWORK, unrelated), (LOOPBACK, ack(*section(HOST, version=3)))]
    saved, _ = save(tmp_path, packets, "--fill-gaps")
    assert saved == [["b"], [HOST]]


def test_splitting_does_not_separate_a_production_host_from_the_remote_member(tmp_path):
    first, second = (random.Random(seed).randbytes(40_000).hex()[:62_000] for seed in range(2))
    large = section(second, version=2, node_id="b", address=REMOTE), section(first, node_id="b", address=REMOTE)
    padding = KeyValueOp("padding", random.Random(2).randbytes(20_000).hex(), 2, "Set")
    packets = [(NETWORK, ack(*section(HOST), padding, *large[0])), (NETWORK, ack(*large[1]))]
    saved, output = save(tmp_path, packets, "--fill-gaps", *MAP_ENDS)
    assert not any(HOST in values for values in saved)
    assert REMOTE_VALUES in output


def test_message_with_trailing_bytes_that_cannot_be_rewritten_is_skipped(tmp_path):
    merged = ack(*section("a"), *section("b", node_id="b")) + b"signature"
    saved, output = save(
        tmp_path, [(NETWORK, merged), (NETWORK, ack(*section("v")))], "--to-loopback", "--map-node=b=a"
    )
    assert saved == [["v"]]
    assert "two nodes of one delta" in output
