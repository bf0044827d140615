# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the fields that are only on the wire in some protocol versions, or under some other condition."""

import random

import pytest
from scapy.fields import ConditionalField, LELongField
from scapy.layers.inet import IP, UDP
from scapy.packet import fuzz
from scapy.volatile import RandNum

from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    NodeDigest,
    UnbuildableError,
)
from scapy_chitchat.wire.conditions import Before, OnlyIf, Since, Unless
from scapy_chitchat.wire.encoding.headers import HEADER_SIZE, version_of
from scapy_chitchat.wire.layers import V1, ChitchatMessage
from scapy_chitchat.wire.lists.items_field import ItemsField
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support.packets import built_syn_ack, redissect
from tests.wire.samples import UNKNOWN, draw, end_block


@pytest.fixture
def digest():
    return [NodeDigest(node_id="a"), NodeDigest(node_id="b")]


def body_bytes(version, body):
    return bytes(Chitchat(version=version) / body)[HEADER_SIZE:]


# --- the digest ---


def test_v0_digest_is_uncompressed_after_its_count(digest):
    assert body_bytes(0, ChitchatSyn(digest=digest)).startswith(b"\2\0" + bytes(digest[0]) + bytes(digest[1]))


def test_v1_digest_is_read_from_its_blocks(digest):
    message = redissect(Chitchat(version=1) / ChitchatSyn(digest=digest))
    assert message.digest == digest
    assert len(message.digest_blocks) == 2


@pytest.mark.parametrize("layer", [ChitchatSyn, ChitchatSynAck])
def test_unknown_version_is_built_like_the_newest(digest, layer):
    assert body_bytes(UNKNOWN, layer(digest=digest)) == body_bytes(max(ProtocolVersion), layer(digest=digest))


def test_body_without_a_header_is_built_as_v0(digest):
    assert bytes(ChitchatSyn(digest=digest)) == body_bytes(0, ChitchatSyn(digest=digest))


@pytest.mark.parametrize("missing", [None, ABSENT], ids=repr)
def test_body_under_a_header_without_a_version_is_built_as_v0(missing):
    message = Chitchat(version=missing) / ChitchatSyn()
    assert bytes(message.payload) == body_bytes(0, ChitchatSyn())


def test_body_without_a_header_ignores_the_version_of_ip():
    frame = IP() / UDP() / ChitchatSyn()
    assert bytes(frame[ChitchatSyn]) == body_bytes(0, ChitchatSyn())


# --- conditions ---


def test_condition_uses_the_version_of_the_chitchat_header_and_not_of_ip():
    is_v1 = OnlyIf("version", 1)
    assert is_v1((Chitchat(version=1) / ChitchatAck()).payload)
    assert not is_v1((IP(version=1) / UDP() / ChitchatAck())[ChitchatAck])
    assert not is_v1(ChitchatAck())
    assert Unless("version", 1)(ChitchatAck())


@pytest.mark.parametrize("missing", [None, ABSENT], ids=repr)
def test_condition_treats_none_and_absent_as_the_assumed_value(missing):
    assert OnlyIf("version", 3, assumed=3).holds(missing)
    assert not Unless("version", 3, assumed=3).holds(missing)


@pytest.mark.parametrize(("version", "is_new"), [(None, False), (1, False), (2, True), (3, True), ([0, 1], True)])
def test_since_and_before_divide_the_versions_between_them(version, is_new):
    assert (Since("version", 2).holds(version), Before("version", 2).holds(version)) == (is_new, not is_new)


# --- setting a field that wouldn't be sent ---


@pytest.mark.parametrize(("version", "field", "value"), [(1, "digest_count", 9), (0, "digest_blocks", [])])
def test_setting_a_field_of_another_version_raises_when_building(version, field, value):
    from_keyword, assigned = ChitchatSyn(**{field: value}), ChitchatSyn()
    setattr(assigned, field, value)
    for body in (from_keyword, assigned):
        with pytest.raises(UnbuildableError, match=f"{field} was set.* change the version"):
            body_bytes(version, body)


def test_setting_data_on_the_end_block_raises_when_building():
    from_keyword, assigned = Block(type="NoMoreBlocks", data=b"lost"), end_block()
    assigned.data = b"lost"
    for block in (from_keyword, assigned):
        with pytest.raises(UnbuildableError, match=r"data was set.* change the type"):
            bytes(block)


def test_digest_blocks_can_be_set_before_changing_the_version_to_1():
    message = built_syn_ack(0)
    message.digest_blocks = [end_block()]
    message.version = 1
    assert redissect(message).digest == []


# --- fields that a future version might add ---


class StampedOp(KeyValueOp):
    """An operation that has an extra field from V1 on."""

    fields_desc = [*KeyValueOp.fields_desc, ConditionalField(LELongField("stamp", 0), V1)]


class LoadReport(ChitchatMessage):
    """A message body that has an extra field from V1 on, and a list of such operations."""

    fields_desc = [ConditionalField(LELongField("load", 0), V1), ItemsField("changes", [StampedOp])]


def test_version_of_a_key_is_not_taken_for_the_protocol_version():
    assert KeyValueOp(version=1).protocol_version() == 0
    assert bytes(StampedOp(version=1)) == bytes(KeyValueOp(version=1))


def test_appended_item_is_built_for_the_version_of_its_message():
    message = Chitchat(version=1) / LoadReport()
    message.changes.append(StampedOp(stamp=7))
    assert bytes(message).endswith(bytes(KeyValueOp()) + (7).to_bytes(8, "little"))


def test_editing_a_versioned_field_after_setting_the_blocks_raises():
    message = Chitchat(version=1) / ChitchatAck(delta=[StampedOp()], delta_blocks=[end_block()])
    message[StampedOp].stamp = 7
    with pytest.raises(UnbuildableError, match="delta has changed"):
        bytes(message)


def test_fuzz_fills_the_fields_of_a_version_that_is_set_later():
    random.seed(1)
    message = draw(Chitchat(version=1) / fuzz(LoadReport(changes=[StampedOp()])))
    assert message[LoadReport].load != 0
    assert message[StampedOp].stamp != 0


@pytest.mark.parametrize(
    "make_body",
    [lambda: LoadReport(changes=[StampedOp()]), lambda: LoadReport(load=1, changes=[StampedOp(stamp=1)])],
    ids=["unset", "set"],
)
def test_random_version_leaves_out_versioned_fields_without_raising(make_body):
    random.seed(1)
    for message in (fuzz(Chitchat() / make_body()), fuzz(Chitchat()) / make_body()):
        assert {version_of(bytes(message)) for _ in range(20)} >= {0, 1}


def test_building_with_a_random_item_leaves_versioned_items_with_their_parent():
    body = LoadReport(bytes(StampedOp()))
    body.changes.append(StampedOp(version=RandNum(1, 9)))
    bytes(body)
    assert body.changes[0].parent is body
