# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the dissectors are generated from the Scapy layers, so that a change to the layers reaches Wireshark."""

from struct import pack

import pytest
from scapy.fields import ByteField, ConditionalField, FieldLenField, LELongField, ShortField
from scapy.packet import Packet, bind_layers

from scapy_chitchat.wire.conditions import OnlyIf, inner
from scapy_chitchat.wire.fields import StringField, TagField
from scapy_chitchat.wire.layers import (
    CHITCHAT_ID,
    DELTA,
    Block,
    Chitchat,
    ChitchatMessage,
    ChitchatSyn,
    NodeDigest,
    NodeOp,
)
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wire.protocol import BlockType, DeltaOpTag, MessageType, ProtocolVersion
from scapy_chitchat.wireshark import dissector
from scapy_chitchat.wireshark.generic import dissector_of
from scapy_chitchat.wireshark.model.layers import CannotDescribeError, Tables
from scapy_chitchat.wireshark.model.shown import COMMON_FIELDS
from scapy_chitchat.wireshark.translator.dissector import Ports
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import field_values, matching_frames
from tests.support.toy_protocol import PORT, toy_protocol
from tests.support.tsharks import Tshark, both_dissectors, every_tshark

# --- additions to chitchat ---

# These numbers and names stay unused even if a recipe from tests/recipe has been applied.
NEW_VERSION = max(ProtocolVersion) + 1
NEW_TYPE = max(MessageType) + 1
NEW_TAG = max(DeltaOpTag) + 1


class ChitchatHello(ChitchatMessage):
    """A new type of message."""

    fields_desc = [*CHITCHAT_ID]


class TouchOp(WirePacket):
    """A new delta operation."""

    fields_desc = [
        TagField("tag", NEW_TAG, {NEW_TAG: "Touch"}, refused_as="bad-tag"),
        FieldLenField("key_len", None, length_of="key", fmt="<H"),
        StringField("key", "", length_from="key_len"),
    ]


def header(version, message_type):
    return b"\x53\xb0" + bytes([version, message_type])


def stream(data):
    return pack("<BH", BlockType.Uncompressed, len(data)) + data + bytes([BlockType.NoMoreBlocks])


@pytest.fixture
def extended_capture(tmp_path):
    """A V1 Syn, a Syn with the new fields, a Hello and an Ack with a TouchOp. They don't rely on the new layers."""
    entry_a, entry_b = (bytes(NodeDigest(node_id=name, max_version=7)) for name in "ab")
    cluster_id, racks, term = b"\x01\x00c", (pack("<Q", 8), pack("<Q", 9)), pack("<Q", 5)
    chitchat_id = entry_a[:-24]  # without the heartbeat and the two versions
    # The new version keeps any fields that a recipe has added.
    newest = Chitchat(version=NEW_VERSION) / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id=n) for n in "ab"])
    new_entries = [bytes(entry) + rack for entry, rack in zip(newest.digest, racks, strict=True)]
    newest.digest_blocks = [Block(data=b"".join(new_entries)), Block(type=BlockType.NoMoreBlocks)]
    touch_op = bytes([NEW_TAG]) + b"\x03\x00old"
    messages = [
        header(1, MessageType.Syn) + stream(entry_a + entry_b) + cluster_id,
        bytes(newest) + term,
        header(0, NEW_TYPE) + chitchat_id,
        header(0, MessageType.Ack) + stream(bytes(NodeOp(node_id="a")) + touch_op),
    ]
    return write_datagrams(tmp_path / "extended.pcap", messages)


@pytest.fixture
def extended_dissector(extended_capture, tmp_path, monkeypatch):
    """The Lua dissector for layers with a new version, two new fields, a new type and a new operation.

    The layers stay that way during the test, so the C plugin is built from them too.
    """
    _magic, version_field, type_field = map(inner, Chitchat.fields_desc)
    monkeypatch.setitem(version_field.i2s, NEW_VERSION, f"V{NEW_VERSION}")
    for layer, name in ((NodeDigest, "rack"), (ChitchatSyn, "term")):
        new_field = ConditionalField(LELongField(name, 0), OnlyIf("version", NEW_VERSION))
        monkeypatch.setattr(layer, "fields_desc", [*layer.fields_desc, new_field])

    monkeypatch.setitem(type_field.i2s, NEW_TYPE, "Hello")
    # A recipe's message type may have a different field that is also called node_id, so leave it out.
    bodies = [(values, body) for values, body in Chitchat.payload_guess if values["type"] <= MessageType.BadCluster]
    monkeypatch.setattr(Chitchat, "payload_guess", [*bodies, ({"type": NEW_TYPE}, ChitchatHello)])

    delta_field = inner(DELTA[1])
    monkeypatch.setattr(delta_field, "layers", (*delta_field.layers, TouchOp))

    script = tmp_path / "extended.lua"
    script.write_text(dissector.lua(), "utf-8")
    Tshark.home.cache_clear()
    yield script
    Tshark.home.cache_clear()


@both_dissectors
def test_new_fields_message_types_and_operations_are_dissected(tshark, extended_capture, extended_dissector):
    names = ["type", "node_digest.rack", "term", "node_id_len", "touch_op.key", "touch_op.node_id"]
    fields = [*(f"chitchat.{name}" for name in names), "_ws.expert.message"]

    rows = field_values(tshark, extended_capture, *fields, script=extended_dissector)

    shown = [{name: value for name, value in zip([*names, "expert"], row, strict=True) if value} for row in rows]
    if "node_id" in ChitchatSyn().fieldtype:  # a declared version has added the sender, whose name we left empty
        assert shown[1].pop("node_id_len") == "0"
    assert shown == [
        {"type": "0"},
        {"type": "0", "node_digest.rack": "8,9", "term": "5"},
        {"type": str(NEW_TYPE), "node_id_len": "1"},
        {"type": "2", "touch_op.key": "old", "touch_op.node_id": "a"},
    ]


@pytest.mark.long
@both_dissectors
def test_new_digest_field_works_in_a_display_filter(tshark, extended_capture, extended_dissector):
    assert matching_frames(tshark, extended_capture, "chitchat.node_digest.rack == 9", script=extended_dissector) == [2]


def shown_fields():
    return Tables(Chitchat, "chitchat", dissector.OWN_FIELDS).shown


def test_no_field_of_a_message_takes_the_name_of_one_that_the_dissector_adds():
    on_wire = {field.name for _, body in Chitchat.payload_guess for field in body.fields_desc}
    reserved = {*COMMON_FIELDS, *dissector.OWN_FIELDS} - {"node_id"}  # which matches any node in a message
    assert on_wire & reserved == set(), "rename these fields, or they would change what released filters match"


def test_new_messages_node_id_shares_the_released_field_and_keeps_its_description(extended_dissector):
    assert shown_fields()["node_id"].meaning == dissector.OWN_FIELDS["node_id"][2]


def test_new_field_cannot_change_the_type_of_a_released_one(monkeypatch):
    monkeypatch.setattr(ChitchatSyn, "fields_desc", [*ChitchatSyn.fields_desc, LELongField("cluster", 0)])
    with pytest.raises(CannotDescribeError, match="cluster: two different fields have this name"):
        dissector.lua()


# --- another protocol that is built from the same kinds of fields ---


@pytest.fixture
def toy_rows(tshark, tmp_path):
    """What tshark shows for a toy message, followed by each of its prefixes that has a complete header."""
    toy = toy_protocol()
    generated = dissector_of(toy.root, "toy", Ports([PORT]))
    assert generated.not_expressed == []
    script = tmp_path / "toy.lua"
    script.write_text(generated.text, "utf-8")

    message = bytes(toy.message(who="me", words=[toy.word(text="a", count=2**60), toy.word(text="é"), toy.word()]))
    prefixes = [message[:size] for size in range(4, len(message))]
    capture = write_datagrams(tmp_path / "toy.pcap", [message, *prefixes], port=PORT)
    return field_values(tshark, capture, "toy.finding", "_ws.lua.error", "toy.who", "toy.word.text", script=script)


@every_tshark
def test_dissector_for_another_protocol_shows_its_fields(toy_rows):
    assert toy_rows[0] == ("", "", "me", "a,é,")


@every_tshark
def test_dissector_for_another_protocol_reports_every_incomplete_message(toy_rows):
    assert {(finding, lua_error) for finding, lua_error, *_ in toy_rows[1:]} == {
        ("field-short", ""),
        ("string-short", ""),
    }


def test_field_labels_of_a_layer_override_the_default_labels():
    toy = toy_protocol()
    toy.greeting.field_labels = {"who": "Greeted by", "words": "Spoken"}
    toy.word.field_labels = {"count": "Times"}
    expected = {"who": "Greeted by", "words": "Spoken", "word_count": "Times", "word_text": "Text"}

    fields = Tables(toy.root, "toy").shown

    assert {key: fields[key].label for key in expected} == expected


def test_ordinary_scapy_layer_as_a_payload_raises_cannot_describe_error():
    class Plain(Packet):
        fields_desc = [ByteField("flag", 0)]

    toy = toy_protocol()
    bind_layers(toy.root, Plain, type=6)
    with pytest.raises(CannotDescribeError, match="Plain"):
        Tables(toy.root, "toy")


def test_big_endian_field_raises_cannot_describe_error():
    with pytest.raises(CannotDescribeError, match="big_endian"):
        Tables(toy_protocol(ShortField("big_endian", 0)).root, "toy")


def test_condition_that_is_a_lambda_raises_cannot_describe_error():
    toy = toy_protocol(ConditionalField(ByteField("hidden", 0), lambda pkt: True))
    with pytest.raises(CannotDescribeError, match=r"Greeting\.hidden"):
        Tables(toy.root, "toy").codes()
