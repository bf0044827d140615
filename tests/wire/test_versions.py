# SPDX-License-Identifier: GPL-2.0-or-later
"""What the version in the header decides: V0 alone has its digest in the open."""

from __future__ import annotations

import random

import pytest
from scapy.fields import ConditionalField, LELongField
from scapy.packet import fuzz

from scapy_chitchat import Chitchat, ChitchatSyn, ChitchatSynAck, KeyValueOp, NodeDigest
from scapy_chitchat.wire.layers import V1, ChitchatMessage
from scapy_chitchat.wire.lists import ItemsField

DIGEST = [NodeDigest(node_id="a"), NodeDigest(node_id="b")]


@pytest.mark.parametrize("version", [1, 255])
@pytest.mark.parametrize("body", [ChitchatSyn(digest=DIGEST), ChitchatSynAck(digest=DIGEST)], ids=["Syn", "SynAck"])
def test_every_version_after_v0_has_its_digest_in_blocks(version: int, body: ChitchatSyn | ChitchatSynAck) -> None:
    data = bytes(Chitchat(version=version) / body.copy())
    as_v1 = bytes(Chitchat(version=1) / body.copy())
    assert data[4:] == as_v1[4:], "built as a V1 message is, but for the version itself"


def test_v1_digest_is_read_from_its_blocks() -> None:
    body = Chitchat(bytes(Chitchat(version=1) / ChitchatSyn(digest=DIGEST)))[ChitchatSyn]
    assert [entry.node_id for entry in body.digest] == ["a", "b"]
    assert len(body.digest_blocks) == 2


def test_v0_digest_is_uncompressed_after_its_count() -> None:
    data = bytes(Chitchat(version=0) / ChitchatSyn(digest=DIGEST))
    assert data[4:6] == b"\2\0"
    assert data[6 : 6 + len(bytes(DIGEST[0]))] == bytes(DIGEST[0])


class Stamped(KeyValueOp):
    fields_desc = [*KeyValueOp.fields_desc, ConditionalField(LELongField("stamp", 0), V1)]


class Loaded(ChitchatMessage):
    fields_desc = [ConditionalField(LELongField("load", 0), V1), ItemsField("changes", [Stamped])]


def test_version_of_a_key_is_not_taken_for_the_protocol_version() -> None:
    assert bytes(Stamped(version=1)) == bytes(KeyValueOp(version=1))


def test_fuzz_fills_the_fields_of_a_version_that_is_set_later() -> None:
    random.seed(1)
    message = next(iter(Chitchat(version=1) / fuzz(Loaded(changes=[Stamped()]))))
    assert message[Loaded].load
    assert message[Stamped].stamp


@pytest.mark.parametrize(
    "body", [Loaded(changes=[Stamped()]), Loaded(load=1, changes=[Stamped(stamp=1)])], ids=["unset", "set"]
)
def test_random_version_may_leave_out_versioned_fields(body: Loaded) -> None:
    random.seed(1)
    for message in (fuzz(Chitchat() / body), fuzz(Chitchat()) / body):
        assert {bytes(message)[2] for _ in range(30)} >= {0, 1}


def test_body_without_a_header_is_built_as_v0() -> None:
    assert bytes(ChitchatSyn(digest=DIGEST)) == bytes(Chitchat(version=0) / ChitchatSyn(digest=DIGEST))[4:]
