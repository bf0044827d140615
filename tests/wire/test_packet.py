# SPDX-License-Identifier: GPL-2.0-or-later
# ruff: noqa: F403, F405  (the names of the package, imported as users do)
"""Editing messages, lying in them, and what is refused: what people do at Scapy's prompt."""

from __future__ import annotations

import pickle
from typing import Any

import pytest
import zstandard
from scapy.fields import RawVal
from scapy.layers.inet import IP, UDP
from scapy.packet import Packet

from scapy_chitchat import *
from tests.support.packets import EVAL_NAMESPACE, both_versions, built_syn_ack, dissected_syn_ack, redissect

# --- editing ---


@both_versions
def test_edits_to_nested_items_are_sent_with_new_lengths(version: int) -> None:
    message: Any = IP(bytes(IP() / UDP(sport=7280, dport=7280) / built_syn_ack(version)))
    message[ChitchatSynAck].delta[1].value = "longer" * 1000
    message[NodeDigest:2].node_id = "another"
    message[ChitchatSynAck].digest[0].heartbeat += 1
    message[ChitchatSynAck].digest[0].ip = "::7"
    del message[IP].len, message[UDP].len, message[IP].chksum, message[UDP].chksum
    read: Any = IP(bytes(message))
    assert read[ChitchatSynAck].delta[1].value == "longer" * 1000
    assert read[NodeDigest].heartbeat == 2
    assert (read[NodeDigest].ip, read[NodeDigest].ip_version) == ("::7", 6)
    assert (read[NodeDigest:2].node_id, read[NodeDigest:2].node_id_len) == ("another", 7)
    assert read[ChitchatSynAck].trouble is None
    assert Malformed not in read


@both_versions
def test_items_can_be_added_and_removed_in_place(version: int) -> None:
    message = dissected_syn_ack(version)
    body = message.payload
    body.digest.append(NodeDigest(node_id="c"))
    body.digest.insert(0, body.digest.pop(1))
    body.delta += [NodeOp(node_id="d"), SetMaxVersionOp(max_version=3)]
    del body.delta[1:3]
    read = redissect(message).payload
    assert [entry.node_id for entry in read.digest] == ["b", "a", "c"]
    assert [type(op) for op in read.delta] == [NodeOp, NodeOp, SetMaxVersionOp, NodeOp, SetMaxVersionOp]
    assert read.digest_count == (3 if version == 0 else None)
    body.delta.clear()
    body.digest = []
    assert (redissect(message).payload.digest, redissect(message).payload.delta) == ([], [])
    assert len(message) == (7 if version == 0 else 6)


@both_versions
def test_list_field_accepts_one_item_a_tuple_bytes_or_none(version: int) -> None:
    header = Chitchat(version=version)
    one = bytes(header / ChitchatAck(delta=[NodeOp()]))
    assert bytes(header / ChitchatAck(delta=NodeOp())) == one
    assert bytes(header / ChitchatAck(delta=(NodeOp(),))) == one
    assert bytes(header / ChitchatAck(delta=[bytes(NodeOp())])) == one
    assert bytes(header / ChitchatAck(delta=RawVal(bytes(NodeOp())))) == one
    empty = bytes(header / ChitchatSyn())
    assert bytes(header / ChitchatSyn(digest=None)) == empty
    assert bytes(header / ChitchatSyn(digest=ABSENT)) == empty


def test_changing_the_version_of_a_dissected_message_reencodes_it() -> None:
    for version in (0, 1):
        message = dissected_syn_ack(version)
        message.version = 1 - version
        assert bytes(message) == bytes(built_syn_ack(1 - version))
        message.version = version
        assert bytes(message) == bytes(built_syn_ack(version))


def test_dissected_body_is_encoded_for_the_version_of_its_new_header() -> None:
    for version in (0, 1):
        body = dissected_syn_ack(version).payload
        assert bytes(Chitchat(version=1 - version) / body) == bytes(built_syn_ack(1 - version))
        header = redissect(Chitchat(version=1 - version) / ChitchatBadCluster())
        header.payload = body.copy()
        assert bytes(header) == bytes(built_syn_ack(1 - version))
        header = redissect(Chitchat(version=1 - version) / ChitchatBadCluster())
        header[ChitchatBadCluster] = body.copy()
        assert bytes(header) == bytes(built_syn_ack(1 - version))


def test_type_follows_a_new_body_unless_it_was_set() -> None:
    message = dissected_syn_ack(1)
    message.payload = ChitchatBadCluster()
    assert (message.type, bytes(message).hex()) == (3, "53b00103")
    message.type = "Ack"
    assert bytes(message).hex() == "53b00102"
    message.type = None
    assert bytes(message).hex() == "53b00103"
    assert bytes(Chitchat(type=None) / ChitchatAck()).hex() == "53b0000200"


def test_body_without_a_header_ignores_the_version_of_ip() -> None:
    assert bytes(IP() / UDP() / ChitchatSyn())[28:] == bytes(ChitchatSyn())


# --- lies ---


def test_blocks_that_were_set_are_sent_instead_of_the_items() -> None:
    message: Any = Chitchat() / ChitchatAck(delta=[NodeOp()], delta_blocks=[Block(type=1, data=b"not zstd")])
    assert bytes(message).hex() == "53b00002" + "010800" + b"not zstd".hex()
    message.payload.delta[0].node_id = "changed"
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(message)
    message.payload.delta_blocks = None
    assert redissect(message).payload.delta[0].node_id == "changed"


@both_versions
def test_blocks_that_were_edited_in_place_are_sent(version: int) -> None:
    message = dissected_syn_ack(version)
    blocks = message.payload.delta_blocks
    blocks[0].data = b"\x01\x02"
    blocks.insert(0, Block(data=b""))
    end = "02 0000" + "01 0200 0102" + "00"
    assert bytes(message).hex().endswith(bytes.fromhex(end).hex())


def test_lengths_and_counts_that_were_set_survive_edits_and_copies() -> None:
    message = dissected_syn_ack(0)
    message.payload.digest_count = 9
    message.payload.digest[0].node_id_len = 5
    message.payload.digest[0].node_id = "much longer"
    message.payload.digest.pop()
    start = bytes.fromhex("53b00001 0900 0500") + b"much longer"
    for same in (message, message.copy(), pickle.loads(pickle.dumps(message)), eval(message.command(), EVAL_NAMESPACE)):
        assert bytes(same).startswith(start)


def test_dissected_wrong_length_is_kept_until_the_string_changes() -> None:
    message = Chitchat(bytes.fromhex("53b00000 0000 0900 6162"))
    body = message.payload
    assert body.cluster_id_len == 9
    assert bytes(message).hex() == "53b0000000000900" + "6162"
    del body.payload
    body.cluster_id = "abc"
    assert body.cluster_id_len == 3
    assert bytes(message).hex() == "53b0000000000300" + "616263"


def test_dissected_wrong_count_is_kept_until_the_list_changes() -> None:
    message = Chitchat(bytes(Chitchat() / ChitchatSyn(digest_count=2, digest=[NodeDigest(node_id="a")])))
    assert message.payload.digest_count == 2
    message.payload.digest[0].heartbeat = 7
    assert bytes(message)[4:6] == b"\x02\x00"
    message.payload.digest = message.payload.digest[:1]
    assert message.payload.digest_count == 1


def test_dissected_unusual_blocks_are_kept_until_an_item_changes() -> None:
    op = bytes(SetMaxVersionOp(max_version=5))
    blocks = [Block(data=op[:2]), Block(data=b""), Block(type=1, data=zstandard.compress(op[2:], 19)), Block(type=0)]
    data = bytes(Chitchat() / ChitchatAck(delta_blocks=blocks))
    message = Chitchat(data)
    assert message.payload.delta == [Chitchat(data).payload.delta[0]]
    assert bytes(message) == bytes(message.copy()) == bytes(eval(message.command(), EVAL_NAMESPACE)) == data
    message.payload.delta[0].max_version = 6
    assert bytes(message) == bytes(Chitchat() / ChitchatAck(delta=[SetMaxVersionOp(max_version=6)]))


@pytest.mark.parametrize(
    ("packet", "data"),
    [
        (ChitchatSyn(cluster_id=RawVal(b"\xff\xfe")), "0000 0200 fffe"),
        (ChitchatSyn(cluster_id_len=RawVal(b"x"), cluster_id="y"), "0000 78 79"),
        (ChitchatSyn(cluster_id_len=4, cluster_id=ABSENT), "0000 0400"),
        (ChitchatSyn(digest_count=ABSENT, cluster_id="y"), "0100 79"),
        (SetMaxVersionOp(tag=RawVal(b"\x99\x98"), max_version=ABSENT), "9998"),
        (KeyValueOp(key=None, value=None, version=None, status=None), "01 0000 0000 0000000000000000 00"),
        (Block(data=None), "02 0000"),
        (Block(type=7, data="text"), "07 0400 74657874"),
    ],
)
def test_wrong_but_encodable_values_are_sent_as_they_are(packet: Packet, data: str) -> None:
    assert bytes(packet).hex() == bytes.fromhex(data).hex()


# --- refusals ---


@pytest.mark.parametrize(
    ("packet", "why"),
    [
        (
            ChitchatSyn(cluster_id="x" * 65536),
            "ChitchatSyn.cluster_id: 65,536 bytes, but cluster_id_len can be at most 65,535",
        ),
        (ChitchatSyn(cluster_id=5), "ChitchatSyn.cluster_id: 5 is not a string"),
        (ChitchatSyn(cluster_id="\ud800"), "ChitchatSyn.cluster_id: 'utf-8' codec"),
        (ChitchatSyn(cluster_id_len=-1), "ChitchatSyn.cluster_id_len: -1 does not fit in 16 bits"),
        pytest.param(
            ChitchatSyn(digest=[NodeDigest()] * 65536),
            "ChitchatSyn.digest: 65,536 entries, but digest_count can be at most 65,535",
            marks=pytest.mark.long,
        ),
        (ChitchatSyn(digest=[5]), "ChitchatSyn.digest: 5 is not a packet"),
        (ChitchatSyn(digest=[NodeDigest]), "ChitchatSyn.digest: .*is not a packet"),
        (ChitchatSyn(digest="text"), "ChitchatSyn.digest: 'text' is not a packet"),
        (ChitchatSyn(digest=[NodeDigest(node_id="é" * 32768)]), "NodeDigest.node_id: 65,536 bytes"),
        (ChitchatSyn(digest=[NodeDigest(node_id=1.5)]), "NodeDigest.node_id: 1.5 is not a string"),
        (ChitchatSyn(digest=[NodeDigest(ip="localhost")]), "NodeDigest.ip: 'localhost'"),
        (ChitchatSyn(digest=[NodeDigest(ip="")]), "NodeDigest.ip: ''"),
        (ChitchatSyn(digest=[NodeDigest(ip="fe80::1%eth0")]), "NodeDigest.ip: 'fe80::1%eth0'"),
        (ChitchatSyn(digest=[NodeDigest(ip=167772161)]), "NodeDigest.ip: 167772161"),
        (
            ChitchatSyn(digest=[NodeDigest(heartbeat=2**64)]),
            "NodeDigest.heartbeat: 18446744073709551616 does not fit in 64",
        ),
        (ChitchatSyn(digest=[NodeDigest(port=-1)]), "NodeDigest.port: -1 does not fit in 16 bits"),
        (ChitchatSyn(digest=[NodeDigest(port="80")]), "NodeDigest.port: '80' is not an integer"),
        (ChitchatAck(delta=[KeyValueOp(status=256)]), "KeyValueOp.status: 256 does not fit in 8 bits"),
        (ChitchatAck(delta=[None]), "ChitchatAck.delta: None is not a packet"),
        (ChitchatAck(delta_blocks=[5]), "ChitchatAck.delta_blocks: 5 is not a packet"),
        (ChitchatAck(delta_blocks=[Block(data=bytes(65536))]), "Block.data: 65,536 bytes"),
        (ChitchatAck(delta_blocks=[Block(data=7)]), "Block.data: 7 is not a bytes object"),
    ],
)
@both_versions
def test_unencodable_value_raises_with_its_layer_and_field(packet: Packet, why: str, version: int) -> None:
    if version == 1 and "entries" in why:  # a stream has no count
        assert Chitchat(bytes(Chitchat(version=1) / packet)).payload.trouble.code == "stream-limit"
        return
    with pytest.raises(UnbuildableError, match=why):
        bytes(UDP(dport=1) / Chitchat(version=version) / packet)


def test_overlong_value_in_a_dissected_item_raises_with_its_field() -> None:
    message = Chitchat(bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="n"), KeyValueOp(key="k", version=1)])))
    message.payload.delta[1].value = "x" * 70_000
    with pytest.raises(UnbuildableError, match=r"KeyValueOp\.value: 70,000 bytes, but value_len can be at most 65,535"):
        bytes(message)


def test_unknown_enum_name_raises_on_assignment() -> None:
    with pytest.raises(ValueError, match=r"KeyValueOp.status: 'Sat' is not one of Set, Delete, DeleteAfterTtl"):
        KeyValueOp(status="Sat")


def test_message_builds_again_once_an_invalid_value_is_corrected() -> None:
    message = dissected_syn_ack(1)
    before = bytes(message)
    entry = message.payload.digest[0]
    for name, value in {"heartbeat": -1, "node_id": 5, "ip": "no address"}.items():
        good = getattr(entry, name)
        setattr(entry, name, value)
        with pytest.raises(UnbuildableError, match=f"NodeDigest.{name}"):
            bytes(message)
        shown = str(message.show(dump=True))
        assert repr(value) in shown or str(value) in shown
        setattr(entry, name, good)
    assert bytes(message) == before
