# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the labels, descriptions, number formats and value names of the fields that the dissector registers."""

from collections import defaultdict
from typing import NamedTuple

import pytest

from scapy_chitchat import Chitchat, ChitchatSyn, KeyValueOp, NodeDigest, read_messages
from scapy_chitchat.wire.protocol import BlockType, DeletionStatus, DeltaOpTag, MessageType, ProtocolVersion
from scapy_chitchat.wireshark.experts import EXPERTS
from scapy_chitchat.wireshark.model.names import snake_case
from tests.support import PCAPS
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import field_values, matching_frames
from tests.support.tsharks import every_dissector

ENUMERATIONS = {
    "chitchat.version": ProtocolVersion,
    "chitchat.type": MessageType,
    "chitchat.block.type": BlockType,
    "chitchat.key_value_op.status": DeletionStatus,
    **{f"chitchat.{snake_case(tag.name)}_op.tag": DeltaOpTag for tag in DeltaOpTag},
}
ACRONYMS = {"GC", "ID", "IP", "IPv6"}


class Field(NamedTuple):
    label: str
    type: str
    base: str
    description: str


def registered_fields(tshark):
    """Return the dissector's fields by filter name. Expert items are left out, since their labels are sentences."""
    experts = {f"chitchat.{code.replace('-', '_')}" for code in EXPERTS}
    fields = {
        name: Field(label, field_type, base, description)
        for _, label, name, field_type, _, base, _, description in tshark.glossary("fields")
        if name not in experts
    }
    assert len(fields) > 40
    return fields


@every_dissector
def test_field_labels_are_in_title_case(tshark):
    words = {word for field in registered_fields(tshark).values() for word in field.label.split()}
    assert {word for word in words if not word.istitle()} == ACRONYMS
    assert words & {acronym.title() for acronym in ACRONYMS} == set()


@every_dissector
def test_field_label_spells_out_len(tshark):
    assert registered_fields(tshark)["chitchat.node_digest.node_id_len"].label == "Node ID Length"


@every_dissector
def test_field_descriptions_end_with_a_full_stop(tshark):
    assert [field for field in registered_fields(tshark).values() if not field.description.endswith(".")] == []


@every_dissector
def test_field_description_comes_from_the_scapy_layer(tshark):
    assert registered_fields(tshark)["chitchat.key_value_op.status"].description == KeyValueOp.field_docs["status"]


@every_dissector
def test_magic_is_the_only_number_shown_in_hexadecimal(tshark):
    bases = {name: field.base for name, field in registered_fields(tshark).items() if field.type.startswith("FT_UINT")}
    assert {name: base for name, base in bases.items() if base != "BASE_DEC"} == {"chitchat.magic": "BASE_HEX"}


@every_dissector
def test_generation_time_is_only_shown_for_unix_times_in_seconds_or_nanoseconds(tshark, tmp_path):
    seconds, milliseconds, nanoseconds = 1_700_000_000, 1_700_000_000_554, 1_700_000_000_554_549_624
    generation_ids = [0, 5, seconds, nanoseconds, 10 * seconds + 5, milliseconds, 2**64 - 1]
    syn = Chitchat() / ChitchatSyn(digest=[NodeDigest(generation_id=number) for number in generation_ids])
    capture = write_datagrams(tmp_path / "syn.pcap", [bytes(syn)])
    field = "chitchat.node_digest.generation_time"
    options = ("-E", "aggregator=|", "-Y", f'{field} >= "2023-11-14 22:13:20.5Z"')

    [(times,)] = field_values(tshark, capture, field, options=options)

    from_seconds, from_nanoseconds = times.split("|")
    assert "22:13:20.000000000" in from_seconds
    assert "22:13:20.554549624" in from_nanoseconds


@pytest.mark.long
@every_dissector
def test_value_names_match_the_protocol_enums(tshark):
    names = defaultdict(dict)
    for _, field, value, name in tshark.glossary("values"):
        if value.isdecimal():  # the other lines describe units
            names[field][int(value)] = name
    assert names == {field: {member.value: member.name for member in enum} for field, enum in ENUMERATIONS.items()}


@every_dissector
def test_display_filter_accepts_value_names(tshark):
    by_name = 'chitchat.type == "BadCluster" && chitchat.version == "V0"'
    capture = PCAPS / "v0-bad-cluster.pcap"
    expected = [message.frame for message in read_messages(capture) if message.message.type == "BadCluster"]
    assert matching_frames(tshark, capture, by_name) == expected != []
