# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how the Lua and C generators apply conditions, and that they refuse those that they would misread."""

import pytest
from scapy.fields import ByteField, ConditionalField, Emph, FieldLenField

from scapy_chitchat.wire.conditions import OnlyIf, Unless, inner, presence_bytes, versioned_fields
from scapy_chitchat.wire.fields import KnownByteField, StringField
from scapy_chitchat.wire.layers import DELTA, Chitchat, ChitchatAck, KeyValueOp, NodeOp
from scapy_chitchat.wireshark import dissector
from scapy_chitchat.wireshark.model.layers import CannotDescribeError
from tests.support.capture_files import write_datagrams
from tests.support.tsharks import every_tshark

both_languages = pytest.mark.parametrize("generate", [dissector.lua, dissector.c], ids=["lua", "c"])

IN_V1 = OnlyIf("version", 1)
NOT_IN_V0 = Unless("version", 0)
IF_SET = OnlyIf("status", 0)
UNLESS_DELETED = Unless("status", 1)


@pytest.fixture
def add_fields(monkeypatch):
    """A function that appends fields to KeyValueOp for the duration of the test."""
    return lambda *fields: monkeypatch.setattr(KeyValueOp, "fields_desc", [*KeyValueOp.fields_desc, *fields])


def refusal(generate):
    with pytest.raises(CannotDescribeError) as raised:
        generate()
    return str(raised.value)


@both_languages
@pytest.mark.parametrize(
    ("first", "second"),
    [(IN_V1, UNLESS_DELETED), (UNLESS_DELETED, IN_V1), (IN_V1, IF_SET), (NOT_IN_V0, UNLESS_DELETED)],
    ids=["only-if-and-unless", "unless-and-only-if", "only-if-twice", "unless-twice"],
)
@pytest.mark.parametrize(
    "field",
    [
        ByteField("extra", 0),
        KnownByteField("extra", 0, {0: "Zero"}, refused_as="bad-status"),
        StringField("extra", "", length_from="key_len"),
    ],
    ids=["number", "enumeration", "string"],
)
def test_field_with_two_conditions_is_refused(generate, add_fields, field, first, second):
    add_fields(ConditionalField(ConditionalField(field, first), second))
    assert refusal(generate) == "KeyValueOp.extra: a field can only have one condition"


@both_languages
def test_field_that_is_listed_once_per_condition_is_refused(generate, add_fields):
    field = ByteField("extra", 0)
    add_fields(ConditionalField(field, IN_V1), ConditionalField(field, UNLESS_DELETED))
    assert refusal(generate) == "KeyValueOp.extra: a layer can only have one field with this name"


@both_languages
def test_condition_of_an_emphasized_field_still_applies(generate, add_fields, monkeypatch):
    field = ConditionalField(StringField("extra", "", length_from="key_len"), UNLESS_DELETED)
    add_fields(field)
    expected = generate()

    monkeypatch.undo()
    add_fields(Emph(field))

    assert generate().splitlines() == expected.splitlines()


@both_languages
@pytest.mark.parametrize("condition", [UNLESS_DELETED, OnlyIf("type", 0)], ids=["unless", "field-of-the-header"])
def test_summary_with_an_unsupported_condition_is_refused(generate, monkeypatch, condition):
    monkeypatch.setattr(KeyValueOp, "item_summaries", {condition: "{key} = {value}", None: "{key}"})
    assert refusal(generate) == "KeyValueOp: a summary's condition must be an OnlyIf that tests a number in the item"


@both_languages
def test_stream_whose_last_block_is_marked_with_unless_is_refused(generate, monkeypatch):
    monkeypatch.setattr(inner(DELTA[0]), "last", Unless("type", 2))
    assert refusal(generate).endswith(".delta_blocks: `last` must be an OnlyIf that tests the block's type")


@both_languages
def test_condition_is_negated_by_what_it_does_and_not_by_its_class(generate, monkeypatch):
    class Except(OnlyIf):
        def holds(self, value):
            return not super().holds(value)

    original_fields = KeyValueOp.fields_desc
    sources = set()
    for condition in (Except("status", 1), UNLESS_DELETED):
        extra = ConditionalField(ByteField("extra", 0), condition)
        monkeypatch.setattr(KeyValueOp, "fields_desc", [*original_fields, extra])
        sources.add(generate())
    assert len(sources) == 1


def forget_cached_layers():
    for function in versioned_fields, presence_bytes:
        function.cache_clear()


@every_tshark
def test_lua_label_only_shows_0_for_an_absent_number_of_another_version(
    tshark, add_fields, monkeypatch, tmp_path, request
):
    ack = bytes(Chitchat(version=0) / ChitchatAck(delta=[NodeOp(), KeyValueOp(key="k")]))
    add_fields(
        ConditionalField(ByteField("row", 0), IN_V1),
        ConditionalField(FieldLenField("rack_len", None, length_of="rack", fmt="<H"), IN_V1),
        ConditionalField(StringField("rack", "", length_from="rack_len"), IN_V1),
        ConditionalField(ByteField("age", 0), OnlyIf("status", 1)),
    )
    monkeypatch.setattr(KeyValueOp, "item_summaries", {None: "{key}: row [{row}], rack [{rack}], age [{age}]"})
    forget_cached_layers()
    request.addfinalizer(forget_cached_layers)
    script = tmp_path / "extended.lua"
    script.write_text(dissector.lua(), "utf-8")

    tree = tshark.run(write_datagrams(tmp_path / "ack.pcap", [ack]), "-V", script=script)

    assert "k: row [0], rack [], age []" in tree
