# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the wire format of the layers against bytes that were written out by hand."""

import pytest
from scapy.packet import Raw

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from tests.support.debug_text import parse, to_debug_form
from tests.support.layer_values import layer_values


def from_hex(text):
    """Convert lines of hex digits and comments to bytes."""
    return bytes.fromhex("".join(line.partition("#")[0] for line in text.splitlines()))


# The numbers have no repeated bytes. That leaves zstd nothing to compress, so a node writes uncompressed blocks.

ENTRY = """
    0200 6e31                                # node_id_len, node_id: "n1"
    0102030405060708                         # generation_id
    04 0a0b0c0d                              # ip_version, ip
    701c                                     # port: 7280
    1112131415161718                         # heartbeat
    2122232425262728                         # last_gc_version
    3132333435363738                         # max_version
"""
V0_DIGEST = f"""
    0100                                     # digest_count
    {ENTRY}
"""
V1_DIGEST = f"""
    02 2b00                                  # an uncompressed block of 43 bytes
    {ENTRY}
    00                                       # no more blocks
"""
CLUSTER_ID = """
    0400 636cc3a9                            # cluster_id_len in bytes, cluster_id: "clé"
"""
DELTA = """
    02 4f00                                  # an uncompressed block of 79 bytes: 48 + 22 + 9

    00                                       # tag: Node
    0200 6e32                                # node_id_len, node_id: "n2"
    4142434445464748                         # generation_id
    06 808182838485868788898a8b8c8d8e8f      # ip_version, ip
    1027                                     # port: 10000
    5152535455565758                         # last_gc_version
    6162636465666768                         # from_version_excluded

    01                                       # tag: KeyValue
    0300 6b6579                              # key_len, key: "key"
    0500 76616c7565                          # value_len, value: "value"
    7172737475767778                         # version
    01                                       # status: Delete

    02                                       # tag: SetMaxVersion
    9192939495969798                         # max_version

    00                                       # no more blocks
"""


def digest():
    entry = NodeDigest(
        node_id="n1",
        generation_id=0x0807060504030201,
        ip="10.11.12.13",
        port=7280,
        heartbeat=0x1817161514131211,
        last_gc_version=0x2827262524232221,
        max_version=0x3837363534333231,
    )
    return [entry]


def delta():
    return [
        NodeOp(
            node_id="n2",
            generation_id=0x4847464544434241,
            ip="8081:8283:8485:8687:8889:8a8b:8c8d:8e8f",
            port=10000,
            last_gc_version=0x5857565554535251,
            from_version_excluded=0x6867666564636261,
        ),
        KeyValueOp(key="key", value="value", version=0x7877767574737271, status="Delete"),
        SetMaxVersionOp(max_version=0x9897969594939291),
    ]


def syn():
    return ChitchatSyn(digest=digest(), cluster_id="clé")


def syn_ack():
    return ChitchatSynAck(digest=digest(), delta=delta())


def ack():
    return ChitchatAck(delta=delta())


# Each message starts with the magic number, the version and the type.
every_message = pytest.mark.parametrize(
    ("version", "make_body", "handwritten"),
    [
        pytest.param(0, syn, f"53b0 00 00 {V0_DIGEST} {CLUSTER_ID}", id="V0 Syn"),
        pytest.param(1, syn, f"53b0 01 00 {V1_DIGEST} {CLUSTER_ID}", id="V1 Syn"),
        pytest.param(0, syn_ack, f"53b0 00 01 {V0_DIGEST} {DELTA}", id="V0 SynAck"),
        pytest.param(1, syn_ack, f"53b0 01 01 {V1_DIGEST} {DELTA}", id="V1 SynAck"),
        pytest.param(0, ack, f"53b0 00 02 {DELTA}", id="V0 Ack"),
        pytest.param(1, ack, f"53b0 01 02 {DELTA}", id="V1 Ack"),
        pytest.param(0, ChitchatBadCluster, "53b0 00 03", id="V0 BadCluster"),
        pytest.param(1, ChitchatBadCluster, "53b0 01 03", id="V1 BadCluster"),
        pytest.param(0, ChitchatSyn, "53b0 00 00  0000 0000  # digest_count, cluster_id_len", id="empty V0 Syn"),
        pytest.param(1, ChitchatSyn, "53b0 01 00  00 0000  # no more blocks, cluster_id_len", id="empty V1 Syn"),
        pytest.param(0, ChitchatSynAck, "53b0 00 01  0000 00  # digest_count, no more blocks", id="empty V0 SynAck"),
        pytest.param(1, ChitchatSynAck, "53b0 01 01  00 00  # no more blocks, twice", id="empty V1 SynAck"),
        pytest.param(0, ChitchatAck, "53b0 00 02  00  # no more blocks", id="empty V0 Ack"),
        pytest.param(1, ChitchatAck, "53b0 01 02  00  # no more blocks", id="empty V1 Ack"),
    ],
)


@every_message
def test_message_builds_to_the_handwritten_bytes(version, make_body, handwritten):
    message = Chitchat(version=version) / make_body()
    assert bytes(message).hex() == from_hex(handwritten).hex()


@every_message
def test_handwritten_bytes_dissect_to_the_same_values(version, make_body, handwritten):
    message = Chitchat(from_hex(handwritten))
    assert layer_values(message) == layer_values(Chitchat(version=version) / make_body())
    assert not message.payload.payload


@every_message
def test_trailing_bytes_become_a_raw_payload(version, make_body, handwritten):
    body = Chitchat(from_hex(handwritten) + b"trailing").payload
    assert body.payload == Raw(b"trailing")
    assert body.trouble is None


@every_message
def test_real_node_reads_and_reencodes_the_handwritten_bytes(ask_oracle, version, make_body, handwritten):
    message = Chitchat(version=version) / make_body()
    (answer,) = ask_oracle([from_hex(handwritten)])
    assert answer["ok"], answer
    assert parse(answer["debug"]) == to_debug_form(layer_values(message))
    if SetMaxVersionOp not in message:  # a node reads one that follows a key, but would never write it
        assert answer["hex"] == from_hex(handwritten).hex()


def test_item_that_spans_several_compressed_blocks_is_reassembled():
    data = from_hex("""
        53b0 01 02                           # magic, version, type
        01 0d00                              # a compressed block of 13 bytes:
        28b52ffd 20 04 210000 02919293       #   a zstd frame with the first 4 bytes of a SetMaxVersion
        01 1700                              # a compressed block of 23 bytes:
        28b52ffd 20 03 190000 949596         #   a frame with the next 3 bytes
        28b52ffd 20 02 110000 9798           #   and one with the last 2
        01 0800                              # a compressed block of 8 bytes:
        502a4d18 00000000                    #   a skippable frame, which has no data
        00                                   # no more blocks
    """)
    message = Chitchat(data)
    assert [block.len for block in message.delta_blocks[:-1]] == [13, 23, 8]
    assert message.delta == [SetMaxVersionOp(max_version=0x9897969594939291)]
    assert bytes(message) == data
