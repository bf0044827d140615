# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the values that the string, address and enum fields accept, and how each field reads and reports errors."""

import copy
import ipaddress
import random

import pytest
from scapy.base_classes import Net
from scapy.fields import ByteField
from scapy.volatile import RandBin

from scapy_chitchat import ABSENT, Block, Chitchat, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp, SetMaxVersionOp
from scapy_chitchat.wire.conditions import inner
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
from scapy_chitchat.wire.layers import ITEMS, MESSAGES
from scapy_chitchat.wire.packet.wire_packet import WirePacket
from scapy_chitchat.wire.protocol import MAGIC, MAX_U64, DeletionStatus
from tests.support.packets import SYN, redissect
from tests.wire.samples import truncated_capture, unpickled


class StrSubclass(str):
    """Some libraries, such as NumPy, return their own subclass of str."""


# --- strings ---


@pytest.mark.parametrize(
    "value",
    ["clé", StrSubclass("clé"), b"cl\xc3\xa9", bytearray(b"cl\xc3\xa9"), memoryview(b"cl\xc3\xa9")],
    ids=lambda value: type(value).__name__,
)
def test_string_field_accepts_str_and_any_kind_of_bytes(value):
    entry = NodeDigest(node_id=value)
    assert entry.node_id == "clé"
    assert bytes(entry).startswith(b"\4\0cl\xc3\xa9")


def test_invalid_utf8_survives_building_and_command():
    entry = NodeDigest(node_id=b"\xff\x00a\xe2\x82")
    assert entry.node_id == "\udcff\x00a\udce2\udc82"
    assert bytes(entry).startswith(b"\5\0\xff\x00a\xe2\x82")
    assert bytes(eval(entry.command())) == bytes(entry)


def test_string_of_65535_bytes_can_be_built():
    assert KeyValueOp(bytes(KeyValueOp(value="x" * 65_535))).value_len == 65_535


def test_string_length_counts_bytes_rather_than_characters():
    received = redissect(Chitchat() / ChitchatSyn(cluster_id="日本"))
    assert (received.cluster_id, received.cluster_id_len) == ("日本", 6)


# --- numbers ---


@pytest.mark.parametrize("status", ["Delete", 1, DeletionStatus.Delete], ids=["name", "number", "enum member"])
def test_status_accepts_a_name_a_number_or_an_enum_member(status):
    operation = KeyValueOp(status=status)
    assert operation.command() == "KeyValueOp(status=1)"
    assert bytes(operation) == bytes(KeyValueOp(status=1))


def test_max_u64_fills_a_64_bit_field():
    assert bytes(SetMaxVersionOp(max_version=MAX_U64)) == b"\2" + b"\xff" * 8


# --- addresses ---


@pytest.mark.parametrize(
    ("ip", "expected_hex"),
    [
        pytest.param("10.0.0.1", "04 0a000001", id="IPv4 string"),
        pytest.param(StrSubclass("10.0.0.1"), "04 0a000001", id="str subclass"),
        pytest.param(ipaddress.ip_address("10.0.0.1"), "04 0a000001", id="IPv4Address"),
        pytest.param(b"\x0a\0\0\1", "04 0a000001", id="4 bytes"),
        pytest.param(memoryview(b"\x0a\0\0\1"), "04 0a000001", id="memoryview"),
        pytest.param(b"\x0a\0", "04 0a00", id="too few bytes"),
        pytest.param(None, "04 00000000", id="None"),
        pytest.param("::1", "06 00000000000000000000000000000001", id="IPv6 string"),
        pytest.param(ipaddress.ip_address("::ffff:1.2.3.4"), "06 00000000000000000000ffff01020304", id="IPv6Address"),
        pytest.param(bytearray(15) + b"\1", "06 00000000000000000000000000000001", id="16 bytes"),
    ],
)
def test_ip_accepts_strings_objects_and_bytes_and_determines_ip_version(ip, expected_hex):
    data = bytes(NodeDigest(node_id="", ip=ip, port=0x5555))
    from_ip_version_on = data[10:]  # after node_id_len and generation_id
    assert from_ip_version_on.startswith(bytes.fromhex(f"{expected_hex} 5555"))


def test_net_as_ip_gives_one_entry_per_address():
    assert [entry.ip for entry in NodeDigest(ip=Net("10.0.0.0/30"))] == [f"10.0.0.{host}" for host in range(4)]


@pytest.mark.parametrize("layer", [NodeDigest, NodeOp])
@pytest.mark.parametrize(
    ("address", "ip", "port"), [("10.0.0.1:7281", "10.0.0.1", 7281), ("[fe80::1]:9", "fe80::1", 9)]
)
def test_gossip_advertise_addr_sets_and_returns_ip_and_port(layer, address, ip, port):
    item = layer(bytes(layer(gossip_advertise_addr=address)))
    assert (item.gossip_advertise_addr, item.ip, item.port) == (address, ip, port)


def test_gossip_advertise_addr_without_a_port_raises():
    with pytest.raises(ValueError, match="is not IP:PORT"):
        NodeOp(gossip_advertise_addr="127.0.0.1")


@pytest.mark.parametrize("field", ["ip", "port"])
def test_gossip_advertise_addr_is_none_if_ip_or_port_is_absent(field):
    assert NodeOp(**{field: ABSENT}).gossip_advertise_addr is None


# --- ABSENT ---


@pytest.mark.parametrize(
    "duplicate",
    [copy.copy, copy.deepcopy, unpickled, lambda value: eval(repr(value))],
    ids=["copy", "deepcopy", "pickle", "repr"],
)
def test_absent_is_a_singleton(duplicate):
    assert duplicate(ABSENT) is ABSENT


def test_absent_is_falsy_and_empty():
    assert not ABSENT
    assert list(ABSENT) == []


@pytest.mark.parametrize(
    ("field", "size"), [("node_id_len", 2), ("ip_version", 1), ("ip", 4), ("port", 2), ("heartbeat", 8)]
)
def test_absent_field_is_left_out_until_it_is_deleted(field, size):
    entry = NodeDigest(node_id="abc")
    complete = bytes(entry)
    setattr(entry, field, ABSENT)
    assert len(entry) == len(complete) - size
    delattr(entry, field)
    assert bytes(entry) == complete


# --- the field classes on their own ---


class Context(WirePacket):
    """A packet with the fields that the ones below refer to."""

    fields_desc = [ByteField("length", 0), ByteField("ip_version", 0), ByteField("packing", 0)]


NAMES = {0: "Zero", 1: "One"}
STRING = StringField("text", "", length_from="length")
ADDRESS = AddressField("ip", "::", version_from="ip_version", port="port", joined_as="address")
PACKED = PackedField("data", b"", length_from="length", packed_as="packing", packings={1: as_is}, refused_as="bad-zstd")
STATUS = KnownByteField("status", 0, NAMES, refused_as="bad-status")
BLOCK_TYPE = KnownByteField("type", 0, NAMES, refused_as="bad-block-type", breaks=True)
TAG = TagField("tag", 1, NAMES, refused_as="bad-tag")
MAGIC_FIELD = Chitchat.fields_desc[0]


@pytest.mark.parametrize(
    ("field", "context", "data", "code"),
    [
        pytest.param(STRING, {"length": 3}, b"ab", "string-short", id="string"),
        pytest.param(ADDRESS, {"ip_version": 6}, bytes(15), "field-short", id="address"),
        pytest.param(PACKED, {"length": 2}, b"x", "block-short", id="block data"),
        pytest.param(BLOCK_TYPE, {}, b"\2", "bad-block-type", id="block type"),
    ],
)
def test_getfield_raises_break_off_if_nothing_after_it_can_be_read(field, context, data, code):
    with pytest.raises(BreakOff) as raised:
        field.getfield(Context(**context), data)
    assert (raised.value.code, raised.value.left) == (code, len(data))


@pytest.mark.parametrize(
    ("field", "context", "data", "code", "bytes_left"),
    [
        pytest.param(STRING, {"length": 2}, b"a\xffz", "bad-utf8", 2, id="string"),
        pytest.param(STATUS, {}, b"\2z", "bad-status", 2, id="status"),
        pytest.param(TAG, {}, b"\2", "bad-tag", 1, id="tag"),
        pytest.param(MAGIC_FIELD, {}, b"xyz", "bad-magic", 3, id="magic"),
    ],
)
def test_invalid_value_is_read_and_then_reported_by_refusal(field, context, data, code, bytes_left):
    _rest, value = field.getfield(Context(**context), data)
    refusal = field.refusal(data, value)
    assert (refusal.code, refusal.left) == (code, bytes_left)


def test_break_off_keeps_the_position_that_it_is_given_first():
    error = BreakOff("bad-tag", left=10, reason="why").locate(end=10, stream="delta")
    error.locate(end=100)
    assert str(error) == "bad-tag at byte 0 of the decompressed delta: why"


@pytest.mark.parametrize(
    ("field", "is_valid"),
    [
        pytest.param(STATUS, lambda value: value in NAMES, id="status"),
        pytest.param(STRING, lambda value: isinstance(value, str), id="string"),
        pytest.param(ADDRESS, lambda value: isinstance(value, str), id="address"),
        pytest.param(TAG, lambda value: value == TAG.default, id="tag"),
        pytest.param(MAGIC_FIELD, lambda value: value == MAGIC, id="magic"),
    ],
)
def test_randval_is_usually_valid_but_not_always(field, is_valid):
    random.seed(1)
    outcomes = [field.randval()._fix() for _ in range(20 * ODD_ONE_IN)]
    invalid = [value for value in outcomes if not is_valid(value)]
    assert 0 < len(invalid) < 40  # we expect 20


def test_field_methods_work_without_a_packet():
    """Scapy passes None as the packet in several places."""
    ip_version, node_id = NodeOp().get_field("ip_version"), NodeOp().get_field("node_id")
    assert ip_version.i2m(None, None) == 0
    assert ip_version.i2m(None, 6) == 6
    assert node_id.i2len(None, RandBin(3)) == 3

    syn = truncated_capture(SYN, 10).payload
    digest = syn.get_field("digest")
    assert digest.i2count(None, syn.digest) == len(syn.digest)
    assert digest.any2i(None, syn.digest)[0].parent is syn


@pytest.mark.parametrize("layer", [Chitchat, *MESSAGES.values(), *ITEMS, Block])
def test_fields_only_refer_to_fields_of_their_own_layer(layer):
    """The code generators look these names up."""
    fields = [inner(field) for field in layer.fields_desc]
    references = {measured_by(field) for field in fields}
    for attribute in ("length_from", "version_from", "blocks_from", "port"):
        references |= {getattr(field, attribute, "") for field in fields}
    assert references - {"", None} <= {field.name for field in fields}


@pytest.mark.parametrize(
    ("ip", "expected"),
    [
        ("127.0.0.3/31", ["127.0.0.2", "127.0.0.3"]),
        ("fd00::/127", ["fd00::", "fd00::1"]),
        (["::1", "10.0.0.0/31"], ["::1", "10.0.0.0", "10.0.0.1"]),
        (("10.0.0.1", "10.0.0.2"), ["10.0.0.1", "10.0.0.2"]),
    ],
)
def test_subnet_or_range_stands_for_its_addresses(ip, expected):
    template = NodeDigest(ip=ip)
    assert [NodeDigest(bytes(entry)).ip for entry in template] == expected
    assert [entry.command() for entry in template] == [f"NodeDigest(ip={address!r})" for address in expected]
    assert bytes(template) == bytes(NodeDigest(ip=expected[0]))
