# SPDX-License-Identifier: GPL-2.0-or-later
"""Plain records: derived from the layers, and as strict as a node."""

from __future__ import annotations

import contextlib
import copy
import pickle
import random
import re
from pathlib import Path
from typing import Any

import msgspec
import pytest

from scapy_chitchat import (
    Chitchat,
    ChitchatAck,
    ChitchatBadCluster,
    ChitchatSyn,
    ChitchatSynAck,
    DecodeError,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    decode,
    encode,
    read_messages,
)
from scapy_chitchat.records import classes
from tests.support import ROOT
from tests.support.typed_messages import decode_as

PCAPS = sorted((ROOT / "pcaps").glob("*.pcap*"))

FULL = Chitchat(version=1) / ChitchatSynAck(
    digest=[NodeDigest(node_id="a", generation_id=3, ip="::1", port=1, heartbeat=4, last_gc_version=5, max_version=6)],
    delta=[
        NodeOp(node_id="b", generation_id=7, ip="1.2.3.4", port=8, last_gc_version=9, from_version_excluded=10),
        KeyValueOp(key="k", value="v", version=11, status="DeleteAfterTtl"),
        SetMaxVersionOp(max_version=12),
    ],
)


def test_as_dict_has_every_decoded_value_in_order() -> None:
    message = decode(bytes(FULL))
    assert list(message.as_dict().items()) == [
        ("version", 1),
        ("type", "SynAck"),
        (
            "digest",
            [
                {
                    "node_id": "a",
                    "generation_id": 3,
                    "gossip_advertise_addr": "[::1]:1",
                    "heartbeat": 4,
                    "last_gc_version": 5,
                    "max_version": 6,
                }
            ],
        ),
        (
            "delta",
            [
                {
                    "op": "Node",
                    "node_id": "b",
                    "generation_id": 7,
                    "gossip_advertise_addr": "1.2.3.4:8",
                    "last_gc_version": 9,
                    "from_version_excluded": 10,
                },
                {
                    "op": "KeyValue",
                    "key": "k",
                    "value": "v",
                    "version": 11,
                    "status": "DeleteAfterTtl",
                    "node_id": "b",
                    "generation_id": 7,
                },
                {"op": "SetMaxVersion", "max_version": 12, "node_id": "b", "generation_id": 7},
            ],
        ),
    ]
    syn = decode(bytes(Chitchat() / ChitchatSyn(cluster_id="c")))
    assert list(syn.as_dict()) == ["version", "type", "cluster_id", "digest"]
    assert decode(bytes(Chitchat() / ChitchatBadCluster())).as_dict() == {"version": 0, "type": "BadCluster"}


def test_records_are_immutable_comparable_and_without_a_dict() -> None:
    message: Any = decode(bytes(FULL))
    assert message == decode(bytes(FULL))
    assert hash(message) == hash(decode(bytes(FULL)))
    with pytest.raises(AttributeError):
        message.version = 0
    assert not hasattr(message.digest[0], "__dict__")


@pytest.mark.parametrize("path", PCAPS, ids=lambda path: path.name)
def test_encode_reproduces_captured_messages_byte_for_byte(path: Path) -> None:
    for captured in read_messages(path):
        assert captured.message is not None
        assert encode(captured.message) == captured.data


def test_decode_ignores_trailing_bytes() -> None:
    assert decode(bytes(FULL) + b"more") == decode(bytes(FULL))


def test_decode_error_has_the_code_offset_and_partial_values() -> None:
    broken = bytes(Chitchat() / ChitchatSyn(cluster_id="prod", digest=[NodeDigest(node_id="a")] * 2))[:-3]
    with pytest.raises(DecodeError) as caught:
        decode(broken)
    error = caught.value
    assert (error.code, error.stream) == ("string-short", None)
    assert error.offset == len(broken) - 1
    assert [entry["node_id"] for entry in error.partial["digest"]] == ["a", "a"]
    assert "cluster_id" not in error.partial


def test_decode_error_offset_in_a_stream_counts_decompressed_bytes() -> None:
    delta = [NodeOp(node_id="n"), KeyValueOp(key="k" * 50, version=2), KeyValueOp(key="l", version=2)]
    with pytest.raises(DecodeError, match="decompressed delta") as caught:
        decode(bytes(Chitchat() / ChitchatAck(delta=delta)))
    assert (caught.value.code, caught.value.stream) == ("version-order", "delta")
    assert caught.value.offset == len(bytes(delta[0])) + len(bytes(delta[1]))


def test_decode_raises_stream_limit_above_its_limit_argument() -> None:
    delta = [NodeOp(node_id="n"), *(KeyValueOp(key="k", value="v" * 60000, version=i + 1) for i in range(20))]
    data = bytes(Chitchat() / ChitchatAck(delta=delta))
    assert len(decode_as(classes.Ack, data).delta) == 21
    with pytest.raises(DecodeError) as caught:
        decode(data, limit=100_000)
    assert caught.value.code == "stream-limit"


def test_encode_names_the_invalid_field_of_a_digest_entry() -> None:
    message = decode_as(classes.SynAck, bytes(FULL))
    for change, why in (
        ({"node_id": "x" * 70000}, "NodeDigest.node_id: 70,000 bytes, at most 65,535"),
        ({"heartbeat": -1}, "NodeDigest.heartbeat: -1 does not fit in 64 bits"),
        ({"gossip_advertise_addr": "1.2.3:4"}, "NodeDigest.gossip_advertise_addr: '1.2.3'"),
        (
            {"gossip_advertise_addr": "[::1]:65536"},
            "NodeDigest.gossip_advertise_addr: '[::1]:65536': the port must be a number",
        ),
        ({"gossip_advertise_addr": "[1.2.3.4]:5"}, "'[1.2.3.4]:5' is not an IP address with a port"),
        ({"gossip_advertise_addr": "1.2.3.4: 5"}, "the port must be a number"),
        ({"gossip_advertise_addr": "::1:5"}, "'::1:5' is not an IP address with a port"),
        ({"gossip_advertise_addr": None}, "NodeDigest.gossip_advertise_addr: None is not a string"),
        ({"node_id": "\udcff"}, "NodeDigest.node_id: 'utf-8' codec can't encode"),
        ({"heartbeat": "1"}, "NodeDigest.heartbeat: '1' is not an integer"),
    ):
        entry = msgspec.structs.replace(message.digest[0], **change)
        with pytest.raises(ValueError, match=re.escape(why)):
            encode(msgspec.structs.replace(message, digest=(entry,)))


def test_records_and_errors_can_be_pickled() -> None:
    message = decode(bytes(FULL))
    assert pickle.loads(pickle.dumps(message)) == copy.copy(message) == message
    with pytest.raises(DecodeError) as caught:
        decode(bytes(FULL)[:30])
    for again in (pickle.loads(pickle.dumps(caught.value)), copy.copy(caught.value)):
        assert str(again) == str(caught.value)
        assert (again.code, again.offset, again.partial) == (
            caught.value.code,
            caught.value.offset,
            caught.value.partial,
        )


def test_encode_names_the_invalid_field_of_a_message() -> None:
    syn = decode_as(classes.Syn, bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id="n")])))
    for change, why in (
        ({"version": 7}, "version: 7 is not a known protocol version"),
        ({"cluster_id": "\udcff"}, "cluster_id: 'utf-8' codec can't encode"),
        ({"cluster_id": "x" * 65536}, "cluster_id: 65,536 bytes, at most 65,535"),
        ({"digest": syn.digest * 65536}, "digest: 65,536 entries, at most 65,535 in V0"),
        ({"cluster_id": None}, "cluster_id: None is not a string"),
        ({"version": []}, "version: [] is not a known protocol version"),
        ({"digest": (5,)}, "digest: 5 does not belong in a digest"),
        ({"digest": (classes.NodeOp("n", 1, "127.0.0.1:1", 0, 0),)}, "NodeOpRecord(node_id='n', "),
        ({"digest": 5}, "digest: 5 is not a list"),
    ):
        with pytest.raises(ValueError, match=re.escape(why)):
            encode(msgspec.structs.replace(syn, **change))
    with pytest.raises(ValueError, match="is not a message record"):
        encode(syn.digest[0])  # type: ignore[arg-type]


def test_every_truncation_of_a_message_raises_decode_error() -> None:
    data = bytes(FULL)
    for size in range(len(data)):
        with pytest.raises(DecodeError):
            decode(data[:size])


def test_random_bytes_raise_nothing_but_decode_error() -> None:
    chooser = random.Random(1)
    headers = [b"", b"\x53\xb0", *(bytes([0x53, 0xB0, version, kind]) for version in (0, 1) for kind in range(4))]
    for _ in range(3000):
        data = chooser.choice(headers) + chooser.randbytes(chooser.randrange(80))
        with contextlib.suppress(DecodeError):
            decode(data)
