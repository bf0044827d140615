# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that benchmarks/shapes.py measures the traffic that it claims to, and that its scripts still run."""

import pytest
from scapy.layers.inet import IP
from scapy.utils import rdpcap

from benchmarks import shape_scripts
from benchmarks.shape_captures import MAX_DNS_RECORDS, MTU, SHAPES, dns_responses, gossip, write_capture
from scapy_chitchat import KeyValueOpRecord, read_messages

MESSAGES = 9


def capture_of(shape, folder, count=MESSAGES):
    return write_capture(folder / "gossip.pcap", gossip(shape, count), shape)


@pytest.mark.long
def test_messages_of_a_large_cluster_are_fragmented(tmp_path):
    capture = capture_of(SHAPES["100 nodes"], tmp_path)
    packets = rdpcap(str(capture))
    assert len(packets) > 2 * MESSAGES
    assert max(packet[IP].len for packet in packets) == MTU
    assert [bool(captured.message) for captured in read_messages(capture)] == [True] * MESSAGES


def test_some_messages_have_many_keys(tmp_path):
    capture = capture_of(SHAPES["many keys"], tmp_path, count=180)
    deltas = [getattr(captured.message, "delta", ()) for captured in read_messages(capture)]
    assert max(sum(isinstance(item, KeyValueOpRecord) for item in delta) for delta in deltas) >= 100


@pytest.mark.long
def test_one_frame_in_a_hundred_is_gossip(tmp_path):
    capture = capture_of(SHAPES["1% gossip"], tmp_path)
    assert len(rdpcap(str(capture))) == 100 * len(list(read_messages(capture))) == 100 * MESSAGES


@pytest.mark.long
@pytest.mark.parametrize("name", shape_scripts.SCRIPTS)
def test_script_handles_every_message(name, tmp_path, monkeypatch):
    monkeypatch.setattr(shape_scripts, "DRAWS", MESSAGES)
    shape = SHAPES["usual"]
    datagrams = dns_responses(MAX_DNS_RECORDS, MESSAGES) if name.endswith("DNS") else gossip(shape, MESSAGES)
    capture = write_capture(tmp_path / "capture.pcap", datagrams, shape)
    work = shape_scripts.SCRIPTS[name](str(capture))
    assert work() == MESSAGES
