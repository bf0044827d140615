# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests editing a dissected message. Lengths, counts and the type follow an edit, unless the user has set them."""

import pytest
from scapy.layers.inet import IP, UDP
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
    UnbuildableError,
)
from scapy_chitchat.wire.protocol import MessageType
from tests.support.packets import EVAL_NAMESPACE, both_versions, built_syn_ack, dissected_syn_ack, redissect
from tests.wire.samples import COPY_METHODS, end_block, in_udp, unpickled

# --- items ---


@both_versions
def test_edits_to_nested_items_are_sent_with_new_lengths(version):
    frame = IP(bytes(in_udp(built_syn_ack(version))))
    frame[KeyValueOp].value = "longer" * 1000
    frame[NodeDigest:2].node_id = "another"
    frame[NodeDigest].heartbeat += 1
    frame[NodeDigest].ip = "::7"
    del frame[IP].len, frame[UDP].len, frame[IP].chksum, frame[UDP].chksum

    received = IP(bytes(frame))[ChitchatSynAck]
    first_entry, second_entry = received.digest
    assert received.trouble is None
    assert received[KeyValueOp].value == "longer" * 1000
    assert (first_entry.heartbeat, first_entry.ip, first_entry.ip_version) == (2, "::7", 6)
    assert (second_entry.node_id, second_entry.node_id_len) == ("another", 7)


@pytest.mark.parametrize(("version", "expected_count"), [(0, 3), (1, None)])
def test_items_can_be_added_and_removed_in_place(version, expected_count):
    message = dissected_syn_ack(version)
    message.digest.append(NodeDigest(node_id="c"))
    message.digest.insert(0, message.digest.pop(1))
    message.delta += [NodeOp(node_id="d"), SetMaxVersionOp(max_version=3)]
    del message.delta[1:3]  # the two keys

    received = redissect(message)
    assert [entry.node_id for entry in received.digest] == ["b", "a", "c"]
    assert received.digest_count == expected_count
    assert [type(op) for op in received.delta] == [NodeOp, NodeOp, SetMaxVersionOp, NodeOp, SetMaxVersionOp]


@both_versions
def test_emptying_both_lists_gives_an_empty_message(version):
    message = dissected_syn_ack(version)
    message.delta.clear()
    message.digest = []
    assert bytes(message) == bytes(Chitchat(version=version) / ChitchatSynAck())


def test_deleted_list_is_not_shared_with_other_packets():
    ack = ChitchatAck(delta=[NodeOp()])
    del ack.delta
    ack.delta.append(KeyValueOp())
    assert ack.delta == [KeyValueOp()]
    assert ChitchatAck().delta == []


# --- lengths and counts ---


def test_lengths_and_counts_that_were_set_survive_edits_and_copies():
    message = dissected_syn_ack(0)
    message.digest_count = 9
    message.digest[0].node_id_len = 5
    message.digest[0].node_id = "much longer"
    message.digest.pop()

    expected_start = bytes.fromhex("53b0 00 01 0900 0500") + b"much longer"
    for same in (message, message.copy(), unpickled(message), eval(message.command(), EVAL_NAMESPACE)):
        assert bytes(same).startswith(expected_start)


def test_dissected_wrong_length_is_kept_until_the_string_changes():
    data = bytes(Chitchat() / ChitchatSyn(cluster_id_len=9, cluster_id="ab"))
    message = Chitchat(data)
    assert message.cluster_id_len == 9
    assert bytes(message) == data

    message[ChitchatSyn].remove_payload()  # the Malformed layer with "ab"
    message.cluster_id = "abc"
    assert message.cluster_id_len == 3
    assert bytes(message) == bytes(Chitchat() / ChitchatSyn(cluster_id="abc"))


def test_dissected_wrong_count_is_kept_until_the_list_changes():
    message = redissect(Chitchat() / ChitchatSyn(digest_count=2, digest=[NodeDigest(node_id="a")]))
    assert message.digest_count == 2

    message.digest[0].heartbeat = 7
    assert redissect(message).digest_count == 2

    message.digest = message.digest[:1]
    assert message.digest_count == 1


# --- the version and the body ---

either_direction = pytest.mark.parametrize(("old_version", "new_version"), [(0, 1), (1, 0)])


@either_direction
def test_changing_the_version_of_a_dissected_message_reencodes_it(old_version, new_version):
    message = dissected_syn_ack(old_version)
    message.version = new_version
    assert bytes(message) == bytes(built_syn_ack(new_version))
    message.version = old_version
    assert bytes(message) == bytes(built_syn_ack(old_version))


@either_direction
def test_dissected_body_is_encoded_for_the_version_of_its_new_header(old_version, new_version):
    body = dissected_syn_ack(old_version).payload
    expected = bytes(built_syn_ack(new_version))
    assert bytes(Chitchat(version=new_version) / body) == expected

    message = redissect(Chitchat(version=new_version) / ChitchatBadCluster())
    message.payload = body.copy()
    assert bytes(message) == expected

    message = redissect(Chitchat(version=new_version) / ChitchatBadCluster())
    message[ChitchatBadCluster] = body.copy()
    assert bytes(message) == expected


def test_type_follows_a_new_body_unless_it_was_set():
    message = dissected_syn_ack(1)
    message.payload = ChitchatBadCluster()
    assert message.type == MessageType.BadCluster
    assert bytes(message).hex() == "53b00103"

    message.type = "Ack"
    assert bytes(message).hex() == "53b00102"

    message.type = None
    assert bytes(message).hex() == "53b00103"


def test_type_of_none_is_taken_from_the_body():
    assert redissect(Chitchat(type=None) / ChitchatAck()).type == MessageType.Ack


@pytest.mark.parametrize("copy_method", ["no copy", "copy", "pickle"])
def test_type_is_kept_if_the_body_is_replaced_by_raw_bytes(copy_method):
    data = bytes(built_syn_ack(1))
    message = COPY_METHODS[copy_method](Chitchat(data))
    message.payload = Raw(bytes(message.payload))
    assert message.type == MessageType.SynAck
    for same in (message, unpickled(message), eval(message.command(), EVAL_NAMESPACE)):
        assert bytes(same) == data

    message.payload = ChitchatBadCluster()
    assert message.type == MessageType.BadCluster


# --- keywords that are passed along with bytes ---


def test_keyword_with_bytes_replaces_the_dissected_value():
    data = bytes(ChitchatSyn(cluster_id="c"))
    assert bytes(ChitchatSyn(data, cluster_id="longer")) == bytes(ChitchatSyn(cluster_id="longer"))


def test_keyword_with_bytes_raises_if_its_field_is_not_sent_in_this_version():
    syn = ChitchatSyn(bytes(ChitchatSyn()), digest_blocks=[end_block()])
    with pytest.raises(UnbuildableError, match="digest_blocks"):
        bytes(syn)


def test_editing_items_raises_after_blocks_were_passed_with_bytes():
    ack = ChitchatAck(bytes(ChitchatAck()), delta_blocks=[end_block()])
    ack.delta.append(NodeOp())
    with pytest.raises(UnbuildableError, match="delta_blocks"):
        bytes(ack)


def test_blocks_are_sent_if_both_items_and_blocks_are_passed_with_bytes():
    """That is also what happens without bytes."""
    ack = ChitchatAck(bytes(ChitchatAck()), delta_blocks=[end_block()], delta=[NodeOp()])
    assert bytes(ack) == bytes(end_block())


def test_blocks_of_none_passed_with_truncated_bytes_keep_the_undissected_rest():
    truncated = bytes(ChitchatAck(delta=[NodeOp()]))[:9]
    assert bytes(ChitchatAck(truncated, delta_blocks=None)) == truncated
