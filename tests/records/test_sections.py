# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the helpers that split a delta into sections, and that replace the node IDs in a message."""

import pytest

from scapy_chitchat import decode, encode
from scapy_chitchat.records.classes import Ack, BadCluster, SetMaxVersionOp, Syn, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.records.sections import Section, delta_of, digest_of, joined, sections, with_ids
from tests.records.samples import digest, key_op, node_op

CHANGES_OF_A = (key_op("k", version=1), key_op("l", version=2))
CHANGES_OF_B = (SetMaxVersionOp(max_version=7),)
DELTA = (node_op("a"), *CHANGES_OF_A, node_op("b"), *CHANGES_OF_B)

NODE_Z = ChitchatId("z", generation_id=9, gossip_advertise_addr="127.0.0.1:2")


def a_becomes_z(node):
    return NODE_Z if node.node_id == "a" else node


def test_digest_of_and_delta_of_return_the_lists_of_a_message():
    message = SynAck(digest=digest("a"), delta=DELTA)
    assert digest_of(message) == digest("a")
    assert delta_of(message) == DELTA


@pytest.mark.parametrize("message", [BadCluster(), None], ids=["BadCluster", "None"])
def test_digest_of_and_delta_of_are_empty_if_there_is_no_such_list(message):
    assert digest_of(message) == ()
    assert delta_of(message) == ()


def test_sections_splits_a_delta_at_each_node_op():
    assert sections(DELTA) == [
        Section(node_op("a"), CHANGES_OF_A, place=0),
        Section(node_op("b"), CHANGES_OF_B, place=3),
    ]


def test_empty_delta_has_no_sections():
    assert sections(()) == []


@pytest.mark.parametrize("delta", [[key_op("k")], [key_op("k"), node_op("a")]], ids=["no NodeOp", "NodeOp second"])
def test_sections_raises_if_the_delta_does_not_start_with_a_node_op(delta):
    with pytest.raises(ValueError, match="before its first Node"):
        sections(delta)


def test_joined_is_the_inverse_of_sections():
    assert joined(sections(DELTA)) == DELTA


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        pytest.param(CHANGES_OF_A, 2, id="keys"),
        pytest.param(CHANGES_OF_B, 7, id="SetMaxVersion"),
        pytest.param((*CHANGES_OF_A, SetMaxVersionOp(max_version=0)), 2, id="version 0 is skipped"),
        pytest.param((), 0, id="no changes"),
    ],
)
def test_section_reached_is_the_last_version_in_it(changes, expected):
    assert Section(node_op("a"), changes, place=0).reached == expected


def test_with_ids_renames_a_node_in_the_digest_and_the_delta():
    message = decode(encode(SynAck(digest=digest("a", "b"), delta=DELTA)))
    renamed = with_ids(message, a_becomes_z)
    assert [id_of(entry) for entry in renamed.digest] == [NODE_Z, id_of(message.digest[1])]
    assert id_of(renamed.delta[0]) == NODE_Z
    assert [(op.node_id, op.generation_id) for op in renamed.delta] == [("z", 9)] * 3 + [("b", 1)] * 2
    assert decode(encode(renamed)) == renamed


def test_with_ids_handles_messages_with_only_one_list():
    assert id_of(with_ids(Syn(digest=digest("a")), a_becomes_z).digest[0]) == NODE_Z
    assert id_of(with_ids(Ack(delta=DELTA), a_becomes_z).delta[0]) == NODE_Z
