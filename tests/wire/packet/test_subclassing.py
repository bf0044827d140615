# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that users can extend the layers with fields of their own, as they would any other Scapy layer."""

import pytest
from scapy.fields import (
    ByteField,
    ConditionalField,
    FieldLenField,
    IPField,
    LELongField,
    MultipleTypeField,
    StrLenField,
    XIntField,
)

from scapy_chitchat import ChitchatSyn, KeyValueOp, NodeDigest, NodeOp
from scapy_chitchat.wire.conditions import OnlyIf
from scapy_chitchat.wire.layers import ChitchatMessage
from scapy_chitchat.wire.lists.items_field import ItemsField
from tests.wire.samples import unpickled

RED, BLUE = 5, 6


class ColouredEntry(NodeDigest):
    """A digest entry with several kinds of standard Scapy fields. Two of them depend on whether it is red."""

    fields_desc = [
        *NodeDigest.fields_desc,
        XIntField("colour", 0),
        ConditionalField(ByteField("shade", 1), OnlyIf("colour", RED)),
        FieldLenField("tail_len", None, length_of="tail", fmt="B"),
        StrLenField("tail", b"", length_from=lambda pkt: pkt.tail_len),
        MultipleTypeField([(IPField("end", "1.2.3.4"), lambda pkt: pkt.colour == RED)], ByteField("end", 7)),
    ]


both_colours = pytest.mark.parametrize("colour", [RED, BLUE], ids=["red", "blue"])


@pytest.mark.parametrize(
    ("colour", "expected_hex"),
    [(RED, "00000005 01 03 616263 01020304"), (BLUE, "00000006 03 616263 07")],
    ids=["red", "blue"],
)
def test_subclass_appends_its_own_fields(colour, expected_hex):
    entry = ColouredEntry(node_id="n", colour=colour, tail=b"abc")
    assert bytes(entry) == bytes(NodeDigest(node_id="n")) + bytes.fromhex(expected_hex)


@both_colours
def test_subclass_survives_dissecting_copying_and_pickling(colour):
    data = bytes(ColouredEntry(heartbeat=3, colour=colour, tail=b"abc"))
    entry = ColouredEntry(data)
    assert (entry.heartbeat, entry.colour, entry.tail_len, entry.tail) == (3, colour, 3, b"abc")
    for same in (entry, entry.copy(), unpickled(entry)):
        assert bytes(same) == data


@both_colours
def test_length_field_of_a_subclass_follows_an_edit(colour):
    entry = ColouredEntry(bytes(ColouredEntry(colour=colour, tail=b"abc")))
    entry.tail = b"longer"
    assert ColouredEntry(bytes(entry)).tail == b"longer"


def test_subclass_keeps_its_own_fields_inside_a_digest():
    """It must not inherit the generated writer of NodeDigest, which knows nothing of them."""
    entry = ColouredEntry(colour=RED, tail=b"abc")
    assert bytes(entry) in bytes(ChitchatSyn(digest=[entry]))


class EntryWithTerm(NodeDigest):
    fields_desc = [*NodeDigest.fields_desc, LELongField("term", 0)]


class SynWithTerms(ChitchatSyn):
    fields_desc = [
        ItemsField("digest", [EntryWithTerm], count_from="digest_count") if field.name == "digest" else field
        for field in ChitchatSyn.fields_desc
    ]


def test_body_can_have_a_list_of_subclassed_items():
    digest = [EntryWithTerm(node_id="a", term=7), EntryWithTerm(node_id="b", term=8)]
    data = bytes(SynWithTerms(cluster_id="prod", digest=digest))
    syn = SynWithTerms(data)
    assert [(entry.node_id, entry.term) for entry in syn.digest] == [("a", 7), ("b", 8)]
    assert syn.cluster_id == "prod"
    assert bytes(syn) == data


class CountedOperations(ChitchatMessage):
    """A body whose operations are preceded by their count, instead of being compressed."""

    fields_desc = [
        FieldLenField("count", None, count_of="operations", fmt="B"),
        ItemsField("operations", [NodeOp, KeyValueOp], count_from="count"),
    ]


def test_counted_list_of_operations_that_ends_early_is_field_short():
    body = CountedOperations(b"\2" + bytes(NodeOp()))
    assert body.trouble.code == "field-short"
    assert body.operations[0] == NodeOp()
