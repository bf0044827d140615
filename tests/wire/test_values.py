# SPDX-License-Identifier: GPL-2.0-or-later
"""Invalid, missing and unusual field values."""

import pytest
from scapy.fields import RawVal
from scapy.packet import Raw
from scapy.volatile import RandBin, RandChoice

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    bind,
)
from scapy_chitchat.wire.errors import UnbuildableError
from tests.wire.samples import ACK, SYN, captured, in_blocks


@pytest.mark.parametrize(
    ("make", "reason"),
    [
        (lambda: bind(0), "not a valid UDP port"),
        (lambda: NodeOp(gossip_advertise_addr="127.0.0.1"), "is not IP:PORT"),
        (lambda: bytes(ChitchatAck() / NodeOp()), "after the end of the message"),
        (lambda: bytes(ChitchatAck() / Block()), "after the end of the message"),
        (lambda: bytes(ChitchatAck(delta=[5])), "5 is not a packet$"),
        (lambda: bytes(KeyValueOp(key_len=70_000)), "key_len: 70000 does not fit"),
        (lambda: bytes(KeyValueOp(key="k" * 70_000, key_len=70_000)), "key: 70,000 bytes"),
        (lambda: KeyValueOp(status="Gone"), "KeyValueOp.status: 'Gone'"),
    ],
)
def test_invalid_value_raises_an_error_that_explains_it(make, reason):
    with pytest.raises(ValueError, match=reason):
        make()


def test_items_may_be_stacked_on_a_body_that_is_laid_out_by_hand():
    assert bytes(ChitchatAck(delta_blocks=[]) / Block(type=0)) == b"\0"
    assert bytes(ChitchatSyn(digest_count=1, cluster_id_len=ABSENT) / NodeDigest()) == b"\1\0" + bytes(NodeDigest())
    assert bytes(ChitchatAck() / ChitchatAck()) == b"\0\0"


@pytest.mark.parametrize("name", ["ip", "port"])
def test_gossip_advertise_addr_is_none_if_ip_or_port_is_absent(name):
    assert NodeOp(**{name: ABSENT}).gossip_advertise_addr is None


@pytest.mark.parametrize("nothing", [None, ABSENT])
def test_none_and_absent_are_built_like_empty_values(nothing):
    assert bytes(KeyValueOp(key=nothing)) == bytes(KeyValueOp(key=""))
    assert bytes(ChitchatAck(delta=nothing)) == b"\0"
    assert bytes((Chitchat(version=nothing) / ChitchatSyn()).payload) == bytes(ChitchatSyn())
    assert bytes(Block(type=0, data=nothing)) == b"\0"


def test_field_methods_work_without_a_packet():
    version, digest = NodeOp().get_field("ip_version"), ChitchatSyn().get_field("digest")
    assert (version.i2m(None, None), version.i2m(None, 6)) == (0, 6)
    assert NodeOp().get_field("node_id").i2len(None, RandBin(3)) == 3
    items = captured(SYN, 10).digest
    assert digest.i2count(None, items) == len(items)
    assert digest.any2i(None, items)[0].parent


@pytest.mark.parametrize("items", [[b"raw"], RawVal(b"raw")])
def test_replacing_raw_items_raises_if_the_blocks_were_set(items):
    ack = ChitchatAck(delta=items, delta_blocks=[Block(type=0)])
    assert bytes(ack) == b"\0"
    ack.delta = [b"other"]
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(ack)


def test_delta_blocks_is_none_while_a_dissected_item_is_random():
    packet = Chitchat(ACK)
    packet.delta[1].key = RandChoice("other")
    assert packet.delta_blocks is None
    assert Chitchat(bytes(packet)).delta[1].key == "other"


def test_equality_compares_computed_values_and_payloads():
    assert KeyValueOp(key_len=0) == KeyValueOp() != KeyValueOp(key_len=5)
    assert Chitchat(version=1) / ChitchatAck() != Chitchat() / ChitchatAck() != Chitchat() / ChitchatAck() / b"x"


def test_generated_writer_is_skipped_for_a_wrong_length_or_a_payload(monkeypatch):
    cut = bytes(KeyValueOp(key="key"))[:3]
    item = Chitchat(in_blocks(cut)).delta[0]
    monkeypatch.setattr(KeyValueOp, "_writer", lambda *_, **__: b"quick")
    assert (Chitchat(ACK).delta[1].item_bytes(), item.item_bytes()) == (b"quick", cut)
    assert (KeyValueOp() / b"more").item_bytes().endswith(b"more")


def test_computed_field_is_none_if_it_is_not_sent_or_its_basis_is_random():
    packet = Chitchat(SYN)
    packet.cluster_id = RandChoice("c")
    assert (packet.cluster_id_len, packet.digest_blocks) == (None, None)


def test_stacked_items_are_counted_and_get_the_protocol_version():
    packet = Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest() / NodeDigest(), Raw(b"a") / b"b", b"c"])
    assert packet.digest[0].payload.protocol_version() == 1
    assert KeyValueOp(version=1).protocol_version() == 0
    assert bytes(ChitchatSyn(digest=packet.digest))[:2] == b"\4\0"


def test_request_of_unknown_type_matches_any_response():
    requests = Raw(SYN), Raw(load=RandChoice(SYN)), ChitchatSyn()
    assert [Chitchat(ACK).answers(request) for request in requests] == [False, True, True]
