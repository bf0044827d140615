# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the layers use the fast readers and writers in generated.py, and when they do without them.

test_properties.py checks on random messages that both ways give the same results.
"""

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp
from scapy_chitchat.wire.lists import generated, items_field
from scapy_chitchat.wire.lists.items_field import use_generated
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wire.protocol import DeltaOpTag
from tests.support.packets import SYN
from tests.wire.samples import ACK, UNKNOWN, ack_with_blocks, first_error


def test_outdated_generated_code_makes_packets_raise(monkeypatch):
    monkeypatch.setattr(WirePacket, "unusable", "")  # so that it is restored afterwards
    use_generated(generated.CHECKSUM + 1, lists=[])
    with pytest.raises(RuntimeError, match="regenerate"):
        Chitchat()


# --- readers ---


@pytest.mark.parametrize(
    "data",
    [SYN, ACK, SYN[:10], ack_with_blocks(b"\2" + bytes(8), bytes([UNKNOWN]))],
    ids=["digest", "delta", "truncated", "unknown tag"],
)
def test_list_without_a_generated_reader_is_dissected_the_same(monkeypatch, data):
    expected = Chitchat(data)
    monkeypatch.setattr(items_field, "READERS", {})
    assert Chitchat(data) == expected


@pytest.mark.parametrize("slot", ["post_transforms", "overloaded_fields"])
def test_dissected_items_do_not_share_their_mutable_slots(slot):
    """The readers skip Scapy's ``__init__``, and an item gets these slots from a prototype when they're first used."""
    first, second = Chitchat(ACK).delta[0], Chitchat(ACK).delta[0]
    assert getattr(first, slot) is not getattr(second, slot)


def test_operation_from_a_later_version_is_a_bad_tag(monkeypatch):
    monkeypatch.setattr(items_field, "READERS", {})  # the versions are compiled into them
    monkeypatch.setitem(ChitchatAck().get_field("delta").first_versions, DeltaOpTag.KeyValue, 1)
    error = first_error(Chitchat(ACK))
    assert (error.code, error.offset) == ("bad-tag", len(NodeOp()))
    assert "needs version 1" in error.reason


def test_message_type_from_a_later_version_is_a_bad_type(monkeypatch):
    monkeypatch.setattr("scapy_chitchat.wire.messages.base_layers.first_version", lambda _kind: 1)
    error = first_error(Chitchat(ACK))
    assert (error.code, error.offset) == ("bad-type", 3)
    assert "needs version 1" in error.reason


# --- writers ---


@pytest.fixture
def fake_writer(monkeypatch):
    monkeypatch.setattr(KeyValueOp, "_writer", lambda _item, **_values: b"generated")


def test_generated_writer_builds_an_ordinary_dissected_item(fake_writer):
    assert Chitchat(ACK)[KeyValueOp].item_bytes() == b"generated"


def test_generated_writer_is_skipped_for_a_wrong_length(fake_writer):
    without_key = bytes.fromhex("01 0300")  # the tag, and the length of a key that never comes
    assert Chitchat(ack_with_blocks(without_key))[KeyValueOp].item_bytes() == without_key


def test_generated_writer_is_skipped_for_an_item_with_a_payload(fake_writer):
    assert (KeyValueOp() / b"more").item_bytes() == bytes(KeyValueOp()) + b"more"


IDENTITY = {"node_id": "n", "generation_id": 1, "ip": "::1", "port": 7}
every_item = pytest.mark.parametrize(
    ("layer", "values"),
    [
        (KeyValueOp, {"key": "k", "value": "v", "version": 3, "status": 1}),
        (SetMaxVersionOp, {"max_version": 5}),
        (NodeOp, {**IDENTITY, "last_gc_version": 2, "from_version_excluded": 3}),
        (NodeDigest, {**IDENTITY, "heartbeat": 2, "last_gc_version": 3, "max_version": 4}),
    ],
)
