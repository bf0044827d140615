# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``decode()`` and ``encode()`` on valid messages. test_errors.py has the invalid ones."""

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import (
    Chitchat,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    decode,
    encode,
    read_messages,
)
from scapy_chitchat.records import classes
from scapy_chitchat.records.codec import least_size
from tests.records.samples import items_bytes, key_op, node_op
from tests.support import PCAPS


@pytest.fixture(scope="module")
def syn_ack():
    """A message with every kind of item, in which no two fields have the same value. The Scapy layers build it."""
    entry = NodeDigest(node_id="a", generation_id=3, ip="::1", port=2, heartbeat=4, last_gc_version=5, max_version=6)
    delta = [
        NodeOp(node_id="b", generation_id=7, ip="1.2.3.4", port=8, last_gc_version=9, from_version_excluded=10),
        KeyValueOp(key="k", value="v", version=11, status="DeleteAfterTtl"),
        SetMaxVersionOp(max_version=12),
    ]
    return bytes(Chitchat(version=1) / ChitchatSynAck(digest=[entry], delta=delta))


def test_as_dict_has_every_decoded_value_in_order(syn_ack):
    node_b = {"node_id": "b", "generation_id": 7}
    expected = {
        "version": 1,
        "type": "SynAck",
        "digest": [
            {
                "node_id": "a",
                "generation_id": 3,
                "gossip_advertise_addr": "[::1]:2",
                "heartbeat": 4,
                "last_gc_version": 5,
                "max_version": 6,
            }
        ],
        "delta": [
            {
                "op": "Node",
                **node_b,
                "gossip_advertise_addr": "1.2.3.4:8",
                "last_gc_version": 9,
                "from_version_excluded": 10,
            },
            {"op": "KeyValue", "key": "k", "value": "v", "version": 11, "status": "DeleteAfterTtl", **node_b},
            {"op": "SetMaxVersion", "max_version": 12, **node_b},
        ],
    }
    assert list(decode(syn_ack).as_dict().items()) == list(expected.items())


def test_decoded_message_is_hashable(syn_ack):
    assert len({decode(syn_ack), decode(syn_ack)}) == 1


def test_decode_ignores_trailing_bytes(syn_ack):
    assert decode(syn_ack + b"more") == decode(syn_ack)


def test_decode_fills_in_the_node_of_each_change():
    delta = (
        node_op("a", generation_id=1),
        key_op("k", version=1),
        key_op("l", version=2, status="Delete"),
        node_op("b", generation_id=2),
        classes.SetMaxVersionOp(max_version=7),
    )
    decoded = decode(encode(classes.Ack(delta=delta)))
    assert [(op.node_id, op.generation_id) for op in decoded.delta] == [("a", 1)] * 3 + [("b", 2)] * 2


def test_encode_ignores_the_node_id_of_a_change():
    labelled = classes.SetMaxVersionOp(max_version=7, node_id="other", generation_id=9)
    assert items_bytes(labelled) == items_bytes(classes.SetMaxVersionOp(max_version=7))


@pytest.mark.parametrize("port", [7280, 4000], ids=["bound port", "unbound port"])
def test_decode_accepts_any_layer_of_a_scapy_frame(port):
    syn = classes.Syn(cluster_id="c")
    frame = IP(bytes(IP() / UDP(sport=port, dport=port) / encode(syn)))
    assert [decode(layer) for layer in (frame, frame[UDP], frame.lastlayer())] == [syn] * 3


def test_decode_accepts_chitchat_layers_without_udp():
    syn = classes.Syn(cluster_id="c")
    header = Chitchat(encode(syn))
    assert [decode(layer) for layer in (header, header.payload, IP() / header)] == [syn] * 3


@pytest.mark.parametrize("argument", [5, "53b00003", None])
def test_decode_raises_type_error_for_an_int_a_string_or_none(argument):
    with pytest.raises(TypeError, match="data must be bytes or a Scapy packet"):
        decode(argument)


def test_encode_accepts_a_mixture_of_records_and_scapy_items(syn_ack):
    record, packet = decode(syn_ack), Chitchat(syn_ack)
    mixed = classes.SynAck(version=1, digest=packet.digest, delta=[*packet.delta[:2], *record.delta[2:]])
    assert encode(mixed) == syn_ack


def test_least_size_is_that_of_an_operation_with_empty_strings():
    assert least_size(classes.KeyValueOp, protocol=0) == len(items_bytes(key_op("", value="")))


@pytest.mark.parametrize("path", sorted(PCAPS.glob("*.pcap*")), ids=lambda path: path.name)
def test_encode_reproduces_captured_messages_byte_for_byte(path):
    messages = list(read_messages(path))
    assert messages != []
    assert [captured.frame for captured in messages if encode(captured.message) != captured.data] == []
