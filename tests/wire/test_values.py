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
def test_a_wrong_value_is_explained(make, reason):
    with pytest.raises(ValueError, match=reason):
        make()


def test_items_may_follow_a_message_that_is_built_by_hand():
    assert bytes(ChitchatAck(delta_blocks=[]) / Block(type=0)) == b"\0"
    assert bytes(ChitchatSyn(digest_count=1, cluster_id_len=ABSENT) / NodeDigest()) == b"\1\0" + bytes(NodeDigest())
    assert bytes(ChitchatAck() / ChitchatAck()) == b"\0\0"


@pytest.mark.parametrize("name", ["ip", "port"])
def test_half_an_address_is_no_address(name):
    assert NodeOp(**{name: ABSENT}).gossip_advertise_addr is None


@pytest.mark.parametrize("nothing", [None, ABSENT])
def test_a_missing_value_has_no_bytes_and_a_missing_version_counts_as_the_first(nothing):
    assert bytes(KeyValueOp(key=nothing)) == bytes(KeyValueOp(key=""))
    assert bytes(ChitchatAck(delta=nothing)) == b"\0"
    assert bytes((Chitchat(version=nothing) / ChitchatSyn()).payload) == bytes(ChitchatSyn())
    assert bytes(Block(type=0, data=nothing)) == b"\0"


def test_a_field_can_be_asked_without_a_packet():
    version, digest = NodeOp().get_field("ip_version"), ChitchatSyn().get_field("digest")
    assert (version.i2m(None, None), version.i2m(None, 6)) == (0, 6)
    assert NodeOp().get_field("node_id").i2len(None, RandBin(3)) == 3
    items = captured(SYN, 10).digest
    assert digest.i2count(None, items) == len(items)
    assert digest.any2i(None, items)[0].parent


@pytest.mark.parametrize("items", [[b"raw"], RawVal(b"raw")])
def test_raw_items_are_not_lost_behind_blocks_that_were_set(items):
    ack = ChitchatAck(delta=items, delta_blocks=[Block(type=0)])
    assert bytes(ack) == b"\0"
    ack.delta = [b"other"]
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(ack)


def test_a_dissected_message_with_random_items_has_blocks_only_in_its_draws():
    packet = Chitchat(ACK)
    packet.delta[1].key = RandChoice("other")
    assert packet.delta_blocks is None
    assert Chitchat(bytes(packet)).delta[1].key == "other"


def test_packets_differ_by_their_values_and_by_their_payloads():
    assert KeyValueOp(key_len=0) == KeyValueOp() != KeyValueOp(key_len=5)
    assert Chitchat(version=1) / ChitchatAck() != Chitchat() / ChitchatAck() != Chitchat() / ChitchatAck() / b"x"


def test_a_quick_writer_is_not_used_if_it_would_lose_a_wrong_length_or_a_payload(monkeypatch):
    cut = bytes(KeyValueOp(key="key"))[:3]
    item = Chitchat(in_blocks(cut)).delta[0]
    monkeypatch.setattr(KeyValueOp, "_writer", lambda *_, **__: b"quick")
    assert (Chitchat(ACK).delta[1].item_bytes(), item.item_bytes()) == (b"quick", cut)
    assert (KeyValueOp() / b"more").item_bytes().endswith(b"more")


def test_a_length_is_unknown_if_it_is_not_sent_or_its_text_is_random():
    packet = Chitchat(SYN)
    packet.cluster_id = RandChoice("c")
    assert (packet.cluster_id_len, packet.digest_blocks) == (None, None)


def test_stacked_items_count_and_get_the_version_of_their_message():
    packet = Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest() / NodeDigest(), Raw(b"a") / b"b", b"c"])
    assert packet.digest[0].payload.protocol_version() == 1
    assert KeyValueOp(version=1).protocol_version() == 0
    assert bytes(ChitchatSyn(digest=packet.digest))[:2] == b"\4\0"


def test_a_request_of_unknown_type_may_get_any_answer():
    requests = Raw(SYN), Raw(load=RandChoice(SYN)), ChitchatSyn()
    assert [Chitchat(ACK).answers(request) for request in requests] == [False, True, True]
