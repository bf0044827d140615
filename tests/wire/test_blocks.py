# SPDX-License-Identifier: GPL-2.0-or-later
"""Editing, deleting and dissecting the blocks of a compressed stream."""

import pytest
from scapy.volatile import RandChoice

from scapy_chitchat import (
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
)
from scapy_chitchat.wire.errors import UnbuildableError
from tests.wire.samples import ACK, captured, in_blocks


def test_deleting_delta_blocks_recompresses_the_items():
    packet = Chitchat(in_blocks(bytes(NodeOp()), bytes(KeyValueOp(key="k"))))
    del packet.delta_blocks
    assert b"".join(map(bytes, packet.delta_blocks)) == ACK[4:]


def test_random_block_data_conflicts_with_an_edit_to_the_items():
    packet = Chitchat(in_blocks(bytes(NodeOp())))
    packet.delta_blocks[0].data = RandChoice(bytes(NodeOp()))
    packet.delta[0].node_id = "other"
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(packet)


@pytest.mark.parametrize("how", ["edited", "set"])
def test_assigning_items_raises_if_truncated_blocks_were_changed(how):
    packet = Chitchat(ACK[:-1])
    if how == "set":
        packet.delta_blocks = [Block(type=0)]
    else:
        packet.delta_blocks[0].data = b"mine"
    packet.delta = [NodeOp(node_id="other")]
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(packet)


def test_appending_an_item_raises_if_the_blocks_are_truncated():
    packet = Chitchat(ACK[:-1])
    packet.delta += [NodeOp(node_id="other")]
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(packet)


def test_blocks_field_makes_new_blocks_for_a_packet_that_was_not_dissected():
    ack = ChitchatAck()
    field = ack.get_field("delta_blocks")
    assert (field.to_send(ack), field.blocks_to_show(ack)) == (None, [Block(type=0)])


def test_unusual_blocks_are_kept_if_the_same_items_are_assigned():
    packet = Chitchat(data := in_blocks(bytes(NodeOp()), bytes(KeyValueOp())))
    packet.delta = list(packet.delta)
    assert bytes(packet) == data


def test_blocks_after_a_corrupt_one_are_not_read_as_items():
    blocks = [Block(type=1, data=b"no zstd"), Block(type=2, data=bytes(NodeOp())), Block(type=0)]
    assert [item.name for item in ChitchatAck(b"".join(map(bytes, blocks))).delta] == ["Malformed"]


def test_invalid_value_and_truncated_capture_are_both_reported():
    data = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=b"\xff"), NodeDigest()]))
    body = captured(data, len(data) - 9).payload
    assert (body.trouble.code, body.digest[-1].code) == ("bad-utf8", "cut")


def test_dissection_limit_does_not_hide_a_later_error(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.wire.blocks.DISSECTION_LIMIT", 5)
    body = Chitchat(ACK[:-1] + b"\x63").payload
    assert (body.delta[-1].code, body.delta_blocks[-1].code) == ("stream-limit", "bad-block-type")


def test_dissection_limit_does_not_hide_an_earlier_error(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.wire.blocks.DISSECTION_LIMIT", 5)
    assert Chitchat(in_blocks(b"\x63" * 9)).delta[-1].code == "bad-tag"


def test_drawing_random_delta_blocks_keeps_unusual_digest_blocks():
    digest = [Block(type=2, data=bytes(NodeDigest())), Block(type=0)]
    data = bytes(Chitchat(version=1) / ChitchatSynAck(digest_blocks=digest, delta=[NodeOp()]))
    packet = Chitchat(data)
    packet.delta_blocks[0].data = RandChoice(packet.delta_blocks[0].data)
    assert bytes(next(iter(packet))) == data


def test_editing_the_delta_keeps_unusual_digest_blocks():
    digest = [Block(type=2, data=bytes(NodeDigest())), Block(type=0)]
    packet = Chitchat(data := bytes(Chitchat(version=1) / ChitchatSynAck(digest_blocks=digest)))
    packet.delta.append(NodeOp())
    assert len(packet.delta_blocks) == 2
    assert bytes(packet).startswith(data[:-1])
