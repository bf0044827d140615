# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests items that are stacked with Scapy's ``/`` operator, either inside a list or on top of a message."""

import pytest
from scapy.packet import Raw

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    NodeOp,
    UnbuildableError,
)
from tests.support.packets import both_versions, redissect
from tests.wire.samples import ACK, COPY_METHODS, end_block

# --- inside a list ---


@both_versions
@pytest.mark.parametrize("is_dissected", [False, True], ids=["handmade", "dissected"])
def test_stacked_items_are_sent_and_summarized_like_separate_items(version, is_dissected):
    digest = [NodeDigest(node_id=name) for name in "abc"]
    delta = [NodeOp(), KeyValueOp(key="k", version=1), KeyValueOp(key="l", version=2)]
    separate = Chitchat(version=version) / ChitchatSynAck(digest=digest, delta=delta)

    stacked = redissect(separate) if is_dissected else separate.copy()
    stacked.digest[:] = [stacked.digest[0] / stacked.digest[1] / stacked.digest[2]]
    stacked.delta[1:] = [stacked.delta[1] / stacked.delta[2]]

    assert stacked.summary() == separate.summary()
    for name, duplicate in COPY_METHODS.items():
        assert bytes(duplicate(stacked)) == bytes(separate), name


def test_digest_count_includes_stacked_entries_but_counts_any_other_stack_once():
    digest = [NodeDigest() / NodeDigest(), Raw(b"a") / b"b", b"c"]
    assert redissect(Chitchat() / ChitchatSyn(digest=digest)).digest_count == 4


def test_stacked_item_has_the_protocol_version_of_its_message():
    message = Chitchat(version=1) / ChitchatSyn(digest=[NodeDigest() / NodeDigest()])
    assert message.digest[0].payload.protocol_version() == 1


# --- on top of a message ---


@pytest.mark.parametrize("item_layer", [NodeOp, NodeDigest, Block])
@pytest.mark.parametrize(
    "make_message",
    [lambda: Chitchat() / ChitchatAck(), lambda: Chitchat() / ChitchatSyn(), lambda: Chitchat(ACK)],
    ids=["Ack", "Syn", "dissected"],
)
def test_item_stacked_on_a_complete_message_raises(make_message, item_layer):
    """It's a natural mistake in Scapy, but a node would ignore the item as trailing bytes."""
    message = make_message() / item_layer()
    for duplicate in COPY_METHODS.values():
        with pytest.raises(UnbuildableError, match=r"after the end of the message: put it in its list"):
            bytes(duplicate(message))


def test_bytes_or_another_body_may_be_stacked_on_a_complete_body():
    assert bytes(ChitchatAck() / bytes(NodeOp())) == b"\0" + bytes(NodeOp())
    assert bytes(ChitchatAck() / ChitchatAck()) == b"\0\0"


def test_items_may_be_stacked_on_a_body_that_is_laid_out_by_hand():
    assert bytes(ChitchatAck(delta_blocks=[]) / end_block()) == b"\0"
    assert bytes(ChitchatAck(delta_blocks=ABSENT) / NodeOp()) == bytes(NodeOp())
    assert bytes(ChitchatSyn(digest_count=1, cluster_id_len=ABSENT) / NodeDigest()) == b"\1\0" + bytes(NodeDigest())
