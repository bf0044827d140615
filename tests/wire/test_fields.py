# SPDX-License-Identifier: GPL-2.0-or-later
"""What values fields take, and what they say of themselves."""

from __future__ import annotations

import copy
import ipaddress
import pickle
import random
from collections.abc import Callable
from typing import Any

import pytest
from scapy.base_classes import Net
from scapy.fields import (
    ByteField,
    ConditionalField,
    FieldLenField,
    IPField,
    MultipleTypeField,
    StrLenField,
    XIntField,
)
from scapy.layers.inet import IP, UDP
from scapy.packet import Packet
from scapy.volatile import RandIP6, RandString

from scapy_chitchat import ABSENT, Block, Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeDigest
from scapy_chitchat.net.addresses import address_bytes, address_text
from scapy_chitchat.wire import layers
from scapy_chitchat.wire.conditions import OnlyIf, Unless, inner
from scapy_chitchat.wire.errors import BreakOff
from scapy_chitchat.wire.fields import (
    ODD_ONE_IN,
    AddressField,
    KnownByteField,
    PackedField,
    StringField,
    TagField,
    as_is,
    measured_by,
)
from scapy_chitchat.wire.packet import WirePacket


class SubStr(str):
    """As some libraries give."""


# --- strings ---


@pytest.mark.parametrize(
    "value", ["clé", SubStr("clé"), b"cl\xc3\xa9", bytearray(b"cl\xc3\xa9"), memoryview(b"cl\xc3\xa9")]
)
def test_string_field_accepts_str_and_any_kind_of_bytes(value: Any) -> None:
    entry = NodeDigest(node_id=value)
    assert entry.node_id == "clé"
    assert bytes(entry)[:6] == b"\x04\x00cl\xc3\xa9"


def test_invalid_utf8_survives_building_and_command() -> None:
    entry = NodeDigest(node_id=b"\xff\x00a\xe2\x82")
    assert entry.node_id == "\udcff\x00a\udce2\udc82"
    assert bytes(entry)[:7] == b"\x05\x00\xff\x00a\xe2\x82"
    assert bytes(eval(entry.command())) == bytes(entry)


def test_show_escapes_control_characters_in_strings() -> None:
    shown = str(NodeDigest(node_id="a\x1b[2J\u202eb\udcff").show(dump=True))
    assert r"'a\x1b[2J\u202eb\udcff'" in shown
    assert "\x1b[2J" not in shown


def test_string_of_65535_bytes_can_be_built() -> None:
    assert bytes(KeyValueOp(value="x" * 65535))[3:5] == b"\xff\xff"


def test_string_length_counts_bytes_rather_than_characters() -> None:
    read = Chitchat(bytes(Chitchat() / ChitchatSyn(cluster_id="日本"))).payload
    assert (read.cluster_id, read.cluster_id_len) == ("日本", 6)


# --- addresses ---


@pytest.mark.parametrize(
    ("value", "version", "packed"),
    [
        ("10.0.0.1", 4, "0a000001"),
        (SubStr("10.0.0.1"), 4, "0a000001"),
        (ipaddress.ip_address("10.0.0.1"), 4, "0a000001"),
        (b"\x0a\x00\x00\x01", 4, "0a000001"),
        (memoryview(b"\x0a\x00\x00\x01"), 4, "0a000001"),
        ("::1", 6, "00" * 15 + "01"),
        (ipaddress.ip_address("::ffff:1.2.3.4"), 6, "00" * 10 + "ffff01020304"),
        (bytearray(15) + b"\x01", 6, "00" * 15 + "01"),
        (b"\x0a\x00", 4, "0a00"),
        (None, 4, "00000000"),
    ],
)
def test_ip_accepts_strings_objects_and_bytes_and_determines_ip_version(value: Any, version: int, packed: str) -> None:
    entry = NodeDigest(node_id="", ip=value, port=0x5555)
    assert bytes(entry)[10:].hex().startswith(f"{version:02x}{packed}5555")


def test_net_as_ip_gives_one_entry_per_address() -> None:
    assert [each.ip for each in NodeDigest(ip=Net("10.0.0.0/30"))] == [f"10.0.0.{n}" for n in range(4)]


@pytest.mark.parametrize("text", ["", "host", "1.2.3", "1.2.3.4.5", "01.2.3.4", "::1%lo", ":::", "1.2.3.4:80", 7, None])
def test_address_bytes_rejects_invalid_addresses(text: Any) -> None:
    with pytest.raises(ValueError, match=r"IPv4|address"):
        address_bytes(text)


@pytest.mark.parametrize("text", ["0.0.0.0", "255.255.255.255", "::", "2001:db8::1", "::ffff:1.2.3.4", "fe80::1"])
def test_address_text_and_address_bytes_agree_with_ipaddress(text: str) -> None:
    assert address_text(address_bytes(text)) == text
    assert address_bytes(text) == ipaddress.ip_address(text).packed


# --- ABSENT ---


def test_absent_is_a_falsy_singleton() -> None:
    assert (
        copy.copy(ABSENT) is copy.deepcopy(ABSENT) is pickle.loads(pickle.dumps(ABSENT)) is eval(repr(ABSENT)) is ABSENT
    )
    assert not ABSENT
    assert list(ABSENT) == []


@pytest.mark.parametrize(
    ("name", "size"), [("node_id_len", 2), ("node_id", 3), ("ip_version", 1), ("ip", 16), ("port", 2), ("heartbeat", 8)]
)
def test_absent_field_is_left_out_of_the_bytes(name: str, size: int) -> None:
    entry = NodeDigest(node_id="abc", ip="::1")
    without = entry.copy()
    setattr(without, name, ABSENT)
    assert len(entry) - len(without) == size
    delattr(without, name)
    assert len(without) == len(
        NodeDigest(node_id="" if name == "node_id" else "abc", ip="1.1.1.1" if name == "ip" else "::1")
    )


# --- conditions ---


def test_condition_uses_the_version_of_the_chitchat_header_and_not_of_ip() -> None:
    v1 = OnlyIf("version", 1)
    body = ChitchatAck()
    assert not v1(body)
    message: Packet = Chitchat(version=1) / body
    assert v1(message.payload)
    assert not v1((IP(version=1) / UDP() / body)[ChitchatAck])
    assert Unless("version", 1)(body)


def test_condition_treats_none_and_absent_as_the_assumed_value() -> None:
    assert OnlyIf("version", 3, assumed=3).holds(None)
    assert OnlyIf("version", 3, assumed=3).holds(ABSENT)
    assert not Unless("version", 3, assumed=3).holds(None)


# --- what a generator reads ---

LAYERS: tuple[type[Packet], ...] = (*layers.MESSAGES.values(), *layers.ITEMS, Block, Chitchat)


def test_fields_only_refer_to_fields_of_their_own_layer() -> None:
    for layer in LAYERS:
        names = [field.name for field in layer.fields_desc]
        for field in map(inner, layer.fields_desc):
            depends = [
                getattr(field, parameter)
                for parameter in ("length_from", "version_from", "version_of", "blocks_from", "holds", "port")
                if getattr(field, parameter, None)
            ]
            assert set(depends) <= set(names), (layer, field.name)
            assert not measured_by(field) or measured_by(field) in names


# --- reading ---


class Numbers(WirePacket):
    """What the fields below depend on."""

    fields_desc = [ByteField("n", 0), ByteField("v", 0), ByteField("t", 0)]


TAG = {0: "Node", 1: "KeyValue"}
STRING = StringField("s", "", length_from="n")
ADDRESS = AddressField("a", "::", version_from="v", port="p", joined_as="j")
PACKED = PackedField("d", b"", length_from="n", packed_as="t", packings={1: as_is}, refused_as="bad-zstd")
KNOWN = KnownByteField("k", 0, TAG, refused_as="bad-status")


@pytest.mark.parametrize(
    ("field", "numbers", "data", "code"),
    [
        (STRING, {"n": 3}, b"ab", "string-short"),
        (ADDRESS, {"v": 6}, bytes(15), "field-short"),
        (PACKED, {"n": 2}, b"x", "block-short"),
        (KnownByteField("k", 0, TAG, refused_as="bad-block-type", breaks=True), {}, b"\x02", "bad-block-type"),
    ],
)
def test_getfield_raises_break_off_if_nothing_after_it_can_be_read(
    field: Any, numbers: Any, data: bytes, code: str
) -> None:
    with pytest.raises(BreakOff) as stopped:
        field.getfield(Numbers(**numbers), data)
    assert (stopped.value.code, stopped.value.left) == (code, len(data))
    assert str(stopped.value.locate(100, "delta")).startswith(f"{code} at byte {100 - len(data)} of the decompressed")


@pytest.mark.parametrize(
    ("field", "numbers", "data", "code", "left"),
    [
        (STRING, {"n": 2}, b"a\xffz", "bad-utf8", 2),
        (KNOWN, {}, b"\x02z", "bad-status", 2),
        (TagField("t", 0, TAG, refused_as="bad-tag"), {}, b"\x09", "bad-tag", 1),
        (Chitchat.fields_desc[0], {}, b"xyz", "bad-magic", 3),
    ],
)
def test_invalid_value_is_read_and_then_reported_by_refusal(
    field: Any, numbers: Any, data: bytes, code: str, left: int
) -> None:
    _, value = field.getfield(Numbers(**numbers), data)
    refusal = field.refusal(data, value)
    assert (refusal.code, refusal.left) == (code, left)


def test_trouble_is_the_first_of_several_errors() -> None:
    entry = KeyValueOp(b"\x01\x01\x00\xff\x01\x00\xfe" + bytes(8) + b"\x09")
    assert (entry.key, entry.value, entry.status) == ("\udcff", "\udcfe", 9)
    assert (entry.trouble.code, entry.trouble.offset) == ("bad-utf8", 3)


# --- random values ---


@pytest.mark.parametrize(
    ("field", "is_good"),
    [
        (KNOWN, lambda value: value in TAG),
        (STRING, lambda value: isinstance(value, str)),
        (ADDRESS, lambda value: isinstance(value, str)),
        (TagField("t", 1, TAG, refused_as="x"), lambda value: value == 1),
        (Chitchat.fields_desc[0], lambda value: value == 45139),
    ],
)
def test_randval_is_usually_valid_but_not_always(field: Any, is_good: Callable[[Any], bool]) -> None:
    random.seed(1)
    good = sum(is_good(field.randval()._fix()) for _ in range(1000))
    assert 1000 - 2 * 1000 / ODD_ONE_IN < good < 1000


def test_lengths_match_the_random_values_that_are_sent() -> None:
    for _ in range(20):
        entry = Chitchat(bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id=RandString(7), ip=RandIP6())])))
        assert entry.payload.trouble is None
        assert (entry.payload.digest[0].node_id_len, entry.payload.digest[0].ip_version) == (7, 6)


class Extended(NodeDigest):
    """A layer with fields of Scapy's own."""

    name = "Extended"
    fields_desc = [
        *NodeDigest.fields_desc,
        XIntField("colour", 0),
        ConditionalField(ByteField("shade", 0), OnlyIf("colour", 5)),
        FieldLenField("tail_len", None, length_of="tail", fmt="B"),
        StrLenField("tail", b"", length_from=lambda pkt: pkt.tail_len),
        MultipleTypeField([(IPField("end", "0.0.0.0"), lambda pkt: pkt.colour == 5)], ByteField("end", 7)),
    ]


def test_subclass_can_add_standard_scapy_fields() -> None:
    for colour, size in ((5, 1 + 4), (6, 1)):
        entry = Extended(node_id="n", heartbeat=3, colour=colour, tail=b"abc")
        data = bytes(entry)
        assert len(data) == len(bytes(NodeDigest(node_id="n"))) + 4 + 4 + size
        read = Extended(data)
        assert (read.heartbeat, read.colour, read.tail_len, read.tail) == (3, colour, 3, b"abc")
        assert bytes(read) == bytes(read.copy()) == bytes(pickle.loads(pickle.dumps(read))) == data
        read.tail = b"longer"
        assert Extended(bytes(read)).tail == b"longer"
        assert bytes(Chitchat() / ChitchatSyn(digest=[entry]))[6:-2] == data
