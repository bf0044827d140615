# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``key_values``, which gives scripts the keys of a message with their owners."""

import pytest
from scapy.layers.inet import IP, UDP
from scapy.sendrecv import sniff
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatSession,
    ChitchatSyn,
    KeyValueOp,
    KeyValueOpRecord,
    NodeOp,
    NotDissected,
    SetMaxVersionOp,
    key_values,
    read_messages,
)
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams

FRAGMENTED = str(PCAPS / "v0-large-fragmented.pcap.gz")


def named(pairs):
    return [(node.node_id, key.key, key.value) for node, key in pairs]


def keys_in_records(path):
    operations = [op for captured in read_messages(path) for op in getattr(captured.message, "delta", ())]
    return [(op.node_id, op.key, op.value) for op in operations if isinstance(op, KeyValueOpRecord)]


def test_each_key_comes_with_its_owner():
    delta = [NodeOp(node_id="a"), KeyValueOp(key="x"), SetMaxVersionOp(), NodeOp(node_id="b"), KeyValueOp(key="y")]
    message = Chitchat() / ChitchatAck(delta=delta)
    for packet in (message, message.payload, IP() / UDP() / message):
        assert named(key_values(packet)) == [("a", "x", ""), ("b", "y", "")]


@pytest.mark.parametrize("packet", [IP() / UDP() / b"other", Chitchat() / ChitchatSyn(), Chitchat(b"\x53")])
def test_packet_without_a_delta_has_no_keys(packet):
    assert key_values(packet) == []


def test_invalid_message_has_the_keys_before_its_error():
    last = KeyValueOp(key="broken", value="v", value_len=500)
    data = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="a"), KeyValueOp(key="x", value="1"), last]))
    assert named(key_values(Chitchat(data))) == [("a", "x", "1")]


def test_first_fragment_of_a_delta_is_refused():
    first = next(packet for packet in rdpcap(FRAGMENTED) if NotDissected in packet and ChitchatAck in packet)
    with pytest.raises(ValueError, match="ChitchatSession"):
        key_values(first)


def test_truncated_message_is_refused_without_advising_the_session(tmp_path):
    large = next(captured.data for captured in read_messages(FRAGMENTED) if len(captured.data) > 2000)
    path = write_datagrams(tmp_path / "in.pcap", [large], truncate_by=500)
    (packet,) = sniff(offline=str(path), session=ChitchatSession)
    with pytest.raises(ValueError, match="capture again without a snap length") as raised:
        key_values(packet)
    assert "ChitchatSession" not in str(raised.value)


def test_session_gives_every_key_and_editing_them_leaves_no_old_value(tmp_path):
    packets = sniff(offline=FRAGMENTED, session=ChitchatSession)
    pairs = [pair for packet in packets for pair in key_values(packet)]
    before = keys_in_records(FRAGMENTED)
    assert named(pairs) == before

    for _, key in pairs:
        key.value = "hidden"
    path = tmp_path / "edited.pcap"
    wrpcap(str(path), packets)
    assert keys_in_records(path) == [(node, key, "hidden") for node, key, _ in before]
