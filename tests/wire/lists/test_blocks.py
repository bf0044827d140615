# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the blocks of a compressed stream, which are a second view of the same bytes as its items.

The user can edit either view. If both have changed, only one could be sent, so building raises UnbuildableError.
"""

import pytest
import zstandard
from scapy.fields import RawVal
from scapy.volatile import RandChoice

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
    UnbuildableError,
    decode,
)
from scapy_chitchat.wire.protocol import BLOCK_SIZE
from tests.support.legacy_zstd import frame_of_version
from tests.support.packets import EVAL_NAMESPACE, both_versions, dissected_syn_ack, redissect
from tests.wire.samples import ACK, UNKNOWN, ack_with_blocks, corrupt_block, draw, end_block, unpickled


def assert_edits_conflict(packet):
    with pytest.raises(UnbuildableError, match=r"delta has changed.* del delta_blocks"):
        bytes(packet)


@pytest.mark.parametrize(("excess", "data_blocks"), [(0, 1), (1, 2), (20, 2), (2 * BLOCK_SIZE, 3)])
def test_item_can_span_a_block_boundary(excess, data_blocks):
    delta = [NodeOp(), KeyValueOp(key="k"), SetMaxVersionOp(max_version=1)]
    delta[1].value = "v" * (BLOCK_SIZE - sum(map(len, delta)) + excess)
    received = redissect(Chitchat() / ChitchatAck(delta=delta))
    assert len(received.delta_blocks[:-1]) == data_blocks
    assert received.delta == delta


def test_blocks_field_makes_new_blocks_for_a_packet_that_was_not_dissected():
    ack = ChitchatAck()
    field = ack.get_field("delta_blocks")
    assert field.to_send(ack) is None
    assert field.blocks_to_show(ack) == [end_block()]


# --- blocks that the user has set ---


def test_blocks_that_were_set_are_sent_instead_of_the_items():
    assert bytes(ChitchatAck(delta=[NodeOp()], delta_blocks=[corrupt_block()])) == b"\1\x08\0not zstd"


def test_editing_an_item_after_setting_the_blocks_raises_until_they_are_reset():
    message = Chitchat() / ChitchatAck(delta=[NodeOp()], delta_blocks=[corrupt_block()])
    message.delta[0].node_id = "changed"
    assert_edits_conflict(message)
    message.delta_blocks = None
    assert redissect(message).delta[0].node_id == "changed"


@pytest.mark.parametrize("raw_items", [[b"raw"], RawVal(b"raw")], ids=["list of bytes", "RawVal"])
def test_replacing_raw_items_raises_if_the_blocks_were_set(raw_items):
    ack = ChitchatAck(delta=raw_items, delta_blocks=[end_block()])
    assert bytes(ack) == b"\0"
    ack.delta = [b"other"]
    assert_edits_conflict(ack)


@pytest.mark.parametrize(
    "make_block",
    [lambda: Block(data=bytes(NodeOp())), lambda: Block(type="Compressed", data=frame_of_version(1, b"data"))],
    ids=["readable", "only nodes can decompress it"],
)
def test_emptying_a_list_raises_if_the_blocks_that_were_set_hold_items(make_block):
    ack = ChitchatAck(delta_blocks=[make_block(), end_block()])
    ack.delta = []
    assert_edits_conflict(ack)


@pytest.mark.parametrize(
    "make_blocks",
    [
        pytest.param(list, id="no blocks"),
        pytest.param(lambda: [end_block()], id="only the end"),
        pytest.param(lambda: [Block(data=b"")], id="empty"),
        pytest.param(lambda: [corrupt_block()], id="corrupt"),
        pytest.param(lambda: [b"junk"], id="bytes"),
        pytest.param(lambda: RawVal(b"junk"), id="RawVal"),
    ],
)
def test_emptying_a_list_is_allowed_if_the_blocks_that_were_set_hold_no_items(make_blocks):
    ack = ChitchatAck(delta_blocks=make_blocks())
    expected = bytes(ack)
    ack.delta = []
    assert bytes(ack) == expected


def test_conflict_in_the_delta_is_independent_of_one_in_the_digest():
    delta_blocks = [Block(data=bytes(NodeOp())), end_block()]
    message = Chitchat(version=1) / ChitchatSynAck(digest_blocks=[end_block()], delta_blocks=delta_blocks)
    message.delta = []
    del message.delta_blocks
    assert bytes(message) == bytes(Chitchat(version=1) / ChitchatSynAck())

    message.digest.append(NodeDigest())
    with pytest.raises(UnbuildableError, match="digest has changed"):
        bytes(message)


def test_adding_items_raises_if_the_blocks_were_set_to_absent():
    ack = ChitchatAck(delta_blocks=ABSENT)
    ack.delta = [NodeOp()]
    assert_edits_conflict(ack)


def test_replacing_an_absent_list_with_an_empty_one_is_not_an_edit():
    ack = ChitchatAck(delta=ABSENT, delta_blocks=[end_block()])
    ack.delta = []
    assert bytes(ack) == b"\0"


# --- dissected blocks that a node wouldn't have written ---


def test_dissected_unusual_blocks_are_kept_until_an_item_changes():
    item = bytes(SetMaxVersionOp(max_version=5))
    blocks = [Block(data=item[:2]), Block(data=b""), Block(type="Compressed", data=zstandard.compress(item[2:]))]
    data = bytes(Chitchat() / ChitchatAck(delta_blocks=[*blocks, end_block()]))
    message = Chitchat(data)
    assert message.delta == [SetMaxVersionOp(max_version=5)]
    for same in (message, message.copy(), eval(message.command(), EVAL_NAMESPACE)):
        assert bytes(same) == data

    message.delta[0].max_version = 6
    assert bytes(message) == bytes(Chitchat() / ChitchatAck(delta=[SetMaxVersionOp(max_version=6)]))


@pytest.mark.parametrize("key", [b"k", b"\xff"], ids=["valid", "invalid UTF-8"])
def test_unusual_blocks_are_kept_if_the_same_items_are_assigned(key):
    data = ack_with_blocks(NodeOp(), KeyValueOp(key=key))
    message = Chitchat(data)
    message.delta = list(message.delta)
    assert bytes(message) == data


def test_deleting_delta_blocks_recompresses_the_items():
    message = Chitchat(ack_with_blocks(NodeOp(), KeyValueOp(key="k")))
    del message.delta_blocks
    assert message.delta_blocks == Chitchat(ACK).delta_blocks


def syn_ack_with_unusual_digest_blocks(**fields):
    digest_blocks = [Block(data=bytes(NodeDigest())), Block(data=b""), end_block()]
    return bytes(Chitchat(version=1) / ChitchatSynAck(digest_blocks=digest_blocks, **fields))


def test_editing_the_delta_keeps_unusual_digest_blocks():
    message = Chitchat(syn_ack_with_unusual_digest_blocks())
    message.delta.append(NodeOp())
    assert len(message.delta_blocks) == 2
    assert bytes(message) == syn_ack_with_unusual_digest_blocks(delta=[NodeOp()])


def test_drawing_random_delta_blocks_keeps_unusual_digest_blocks():
    data = syn_ack_with_unusual_digest_blocks(delta=[NodeOp()])
    message = Chitchat(data)
    block = message.delta_blocks[0]
    block.data = RandChoice(block.data)
    assert bytes(draw(message)) == data


# --- editing dissected blocks ---


@both_versions
def test_blocks_that_were_edited_in_place_are_sent(version):
    message = dissected_syn_ack(version)
    message.delta_blocks[0].data = b"\x01\x02"
    message.delta_blocks.insert(0, Block(data=b""))
    assert bytes(message).endswith(bytes.fromhex("02 0000  01 0200 0102  00"))


def test_editing_an_item_and_then_a_block_sends_both_edits():
    message = Chitchat(ACK)
    message[KeyValueOp].value = "new"
    message[Block].data += b"end"
    sent = bytes(message)
    assert b"new" in sent
    assert sent.endswith(b"end\0")


def test_editing_a_block_and_then_an_item_raises_until_the_blocks_are_deleted():
    message = dissected_syn_ack(0)
    message[Block].type = UNKNOWN
    message[KeyValueOp].value = "new"
    assert_edits_conflict(message)
    del message.delta_blocks
    assert decode(bytes(message)).delta[1].value == "new"


def test_random_block_data_counts_as_an_edit_even_if_it_draws_the_same_bytes():
    message = Chitchat(ack_with_blocks(NodeOp()))
    message.delta_blocks[0].data = RandChoice(bytes(NodeOp()))
    message.delta[0].node_id = "other"
    assert_edits_conflict(message)


def test_block_that_can_no_longer_be_built_counts_as_an_edit():
    message = Chitchat(ACK)
    message.delta_blocks[0].len = -1
    message.delta[0].node_id = "other"
    assert_edits_conflict(message)


# --- blocks that the packet has since replaced ---


def replace_blocks(message):
    """Make the message replace its blocks, by editing an item and asking for the new ones. Return the old ones."""
    old_blocks = message.delta_blocks
    message[KeyValueOp].value = "new"
    assert message.delta_blocks is not old_blocks
    return old_blocks


def test_editing_outdated_blocks_raises():
    old_blocks = replace_blocks(Chitchat(ACK))
    with pytest.raises(UnbuildableError, match="out of date because the items were edited"):
        old_blocks.append(Block())
    with pytest.raises(UnbuildableError, match="out of date"):
        old_blocks[0].data = b"lost"


def test_outdated_blocks_keep_their_class_and_can_be_pickled():
    old_blocks = replace_blocks(Chitchat(ACK))
    assert type(old_blocks) is type(Chitchat(ACK).delta_blocks)
    assert unpickled(old_blocks) == old_blocks


def shallow_clone(message):
    """Return a clone of an Ack's body, as Scapy makes for a draw. It has its own items, but shares the blocks."""
    return message.payload.clone_with(delta=[item.copy() for item in message.delta])


def test_blocks_of_a_clone_stay_editable_when_the_original_replaces_its_own():
    original = Chitchat(ACK)
    clone = shallow_clone(original)
    replace_blocks(original)
    clone.delta_blocks[0].data = b"mine"
    assert bytes(clone) == b"\2\4\0mine\0"


def test_blocks_of_the_original_stay_editable_when_a_clone_replaces_its_own():
    original = Chitchat(ACK)
    blocks = original.delta_blocks
    replace_blocks(shallow_clone(original))
    blocks[0].data = b"mine"
    assert bytes(original.payload) == b"\2\4\0mine\0"


# --- truncated blocks ---


@pytest.fixture
def truncated_ack():
    """A dissected Ack that has both of its items, but ends before its last block."""
    return Chitchat(ACK[:-1])


def test_appending_an_item_raises_if_the_blocks_are_truncated(truncated_ack):
    truncated_ack.delta += [NodeOp(node_id="other")]
    with pytest.raises(UnbuildableError, match="remove the Malformed packet from its list"):
        bytes(truncated_ack)


def test_assigning_items_raises_if_truncated_blocks_were_edited(truncated_ack):
    truncated_ack.delta_blocks[0].data = b"mine"
    truncated_ack.delta = [NodeOp(node_id="other")]
    assert_edits_conflict(truncated_ack)


def test_assigning_items_raises_if_truncated_blocks_were_replaced(truncated_ack):
    truncated_ack.delta_blocks = [end_block()]
    truncated_ack.delta = [NodeOp(node_id="other")]
    assert_edits_conflict(truncated_ack)
