# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the dissectors that ``StockDissector`` generates from ordinary Scapy layers, by comparing tshark with Scapy."""

import random

import pytest
from scapy.fields import (
    BitEnumField,
    BitField,
    ByteEnumField,
    ByteField,
    ConditionalField,
    FieldLenField,
    FieldListField,
    FlagsField,
    IEEEFloatField,
    IntEnumField,
    IP6Field,
    IPField,
    LEIntField,
    LEShortField,
    LEThreeBytesField,
    LongField,
    MACField,
    MultipleTypeField,
    PacketLenField,
    PacketListField,
    PadField,
    ScalingField,
    ShortEnumField,
    ShortField,
    SignedIntField,
    SignedShortField,
    StrField,
    StrLenField,
    StrNullField,
    ThreeBytesField,
    UUIDField,
    XByteField,
)
from scapy.layers.inet import TCP, UDP
from scapy.layers.ntp import NTPHeader
from scapy.packet import Packet, bind_bottom_up, bind_layers

from scapy_chitchat.wireshark.generic import dissector_of
from scapy_chitchat.wireshark.translator.dissector import Ports, StockDissector, bound_ports
from scapy_chitchat.wireshark.translator.tracing import UnreadableError
from tests.support.capture_files import write_datagrams
from tests.support.dissecting import field_values, matching_frames
from tests.support.field_comparison import field_differences, field_types, scapy_fields, tshark_fields
from tests.support.tsharks import every_tshark

PORT = 5557


def translate(layer):
    dissector = StockDissector(layer, "sample")
    dissector.write_layers()
    return dissector


def write_script(folder, layer):
    path = folder / "sample.lua"
    path.write_text(dissector_of(layer, "sample", Ports([PORT])).text, "utf-8")
    return path


def write_capture(folder, messages):
    return write_datagrams(folder / "sample.pcap", messages, port=PORT)


def assert_tshark_matches_scapy(tshark, layer, messages, folder):
    pdml = tshark.run(write_capture(folder, messages), "-T", "pdml", script=write_script(folder, layer))
    shown = tshark_fields(pdml, {"sample": field_types(translate(layer))})
    for frame, data in enumerate(messages, 1):
        readings = scapy_fields(layer, data)
        assert readings, f"Scapy can't read frame {frame}"
        assert list(field_differences("sample", readings, shown[frame])) == []


# --- a layer with most kinds of fields ---


class Item(Packet):
    """A type-length-value item, whose length includes its header."""

    fields_desc = [
        ByteEnumField("kind", 1, {1: "text", 2: "number"}),
        FieldLenField("size", None, fmt="B", length_of="text", adjust=lambda pkt, length: length + 2),
        StrLenField("text", b"", length_from=lambda pkt: pkt.size - 2),
    ]

    def extract_padding(self, s):
        return b"", s


class Tail(Packet):
    fields_desc = [StrNullField("name", b"tail"), ShortField("end", 7), StrField("rest", b"")]


class KitchenSink(Packet):
    fields_desc = [
        BitField("version", 1, 3),
        BitEnumField("mode", 2, 5, {2: "quick"}),
        BitField("low", 3, 4, tot_size=-2),
        BitField("high", 77, 12, end_tot_size=-2),
        FlagsField("flags", 5, -16, ["has_more", "long", "last"]),
        XByteField("carries", 9),
        ShortEnumField("reason", 1, {1: "asked"}),
        IntEnumField("who", 7, {7: "me"}),
        ThreeBytesField("three", 70000),
        LEThreeBytesField("three_le", 70000),
        SignedShortField("cold", -5),
        SignedIntField("colder", -70000),
        LEShortField("little", 513),
        LEIntField("less", 70000),
        LongField("long", 2**60 + 1),
        IEEEFloatField("share", 2),
        ScalingField("heat", 20, scaling=0.5, offset=-40, unit="°C"),
        MACField("mac", "02:00:00:00:00:07"),
        UUIDField("uuid", 0x0123456789ABCDEF0123456789ABCDEF),
        UUIDField("uuid_le", 0x0123456789ABCDEF0123456789ABCDEF, uuid_fmt=UUIDField.FORMAT_LE),
        ConditionalField(ShortField("more", 3), lambda pkt: pkt.flags.has_more),
        MultipleTypeField(
            [(IP6Field("address", "2001:db8::1"), lambda pkt: pkt.mode == 6)], IPField("address", "1.2.3.4")
        ),
        FieldLenField("values_size", None, length_of="values"),
        PacketListField("values", [], Item, length_from=lambda pkt: pkt.values_size),
        FieldLenField("numbers_count", None, fmt="B", count_of="numbers"),
        FieldListField("numbers", [], ShortField("", 0), count_from=lambda pkt: pkt.numbers_count),
        PadField(StrNullField("filled", b"ab"), 4),
        PacketLenField("value", Item(text=b"x"), Item, length_from=lambda pkt: 3),
    ]


bind_layers(KitchenSink, Tail, carries=9)
bind_layers(UDP, KitchenSink, dport=PORT)
bind_layers(TCP, KitchenSink, sport=PORT + 1)

RANDOM_BITS = {
    "version": 3,
    "mode": 5,
    "low": 4,
    "high": 12,
    "flags": 3,
    "three": 24,
    "three_le": 24,
    "cold": 15,
    "less": 32,
}
"""How many random bits to put into each of these fields."""


def full_kitchen_sink():
    items = [Item(text=b"a" * size) for size in range(3)]
    return KitchenSink(flags=0, mode=6, address="2001:db8::2", values=items, numbers=[1, 2, 70]) / Tail(rest=b"rest")


def kitchen_sinks():
    packets = [
        KitchenSink() / Tail(),
        full_kitchen_sink(),
        KitchenSink(carries=1, version=7, low=15, high=4095) / b"an unknown payload",
        KitchenSink(values=[Item()]),
    ]
    rng = random.Random(5)
    for _ in range(5):
        packets.append(KitchenSink(**{name: rng.randrange(2**bits) for name, bits in RANDOM_BITS.items()}) / Tail())
    return list(map(bytes, packets))


@every_tshark
def test_common_field_types_have_the_same_offsets_and_values_as_in_scapy(tshark, tmp_path):
    assert translate(KitchenSink).not_expressed() == []
    assert_tshark_matches_scapy(tshark, KitchenSink, kitchen_sinks(), tmp_path)


@every_tshark
def test_message_that_ends_early_is_reported_as_too_short(tshark, tmp_path):
    message = bytes(full_kitchen_sink())
    prefixes = [message[:size] for size in range(1, 100)]
    capture, script = write_capture(tmp_path, prefixes), write_script(tmp_path, KitchenSink)

    assert matching_frames(tshark, capture, "sample.too_short && !_ws.lua.error", script=script) == list(range(1, 100))


@pytest.mark.long
@every_tshark
def test_randomly_damaged_messages_cause_no_lua_error(tshark, tmp_path):
    rng = random.Random(16)
    messages = []
    for data in kitchen_sinks() * 100:
        damaged = bytearray(data)
        for _ in range(rng.randrange(1, 12)):
            damaged[rng.randrange(len(damaged))] = rng.choice((0, 1, 127, 255, rng.randrange(256)))
        messages.append(bytes(damaged[: rng.randrange(1, len(damaged) + 1)]))
    capture, script = write_capture(tmp_path, messages), write_script(tmp_path, KitchenSink)

    rows = field_values(tshark, capture, "_ws.lua.error", options=("-Y", "sample"), script=script)

    assert rows == [("",)] * len(messages)


def test_bound_ports_finds_the_udp_and_tcp_bindings_of_a_layer():
    assert bound_ports(KitchenSink) == Ports(
        udp=[PORT], tcp=[PORT + 1], one_way_udp={PORT: "dport"}, one_way_tcp={PORT + 1: "sport"}
    )


# --- fields that depend on an enclosing layer ---


class Entry(Packet):
    fields_desc = [StrLenField("text", b"", length_from=lambda pkt: pkt.parent.width)]

    def extract_padding(self, s):
        return b"", s


class Outer(Packet):
    fields_desc = [
        ByteField("mode", 2),
        ByteField("width", 3),
        PacketListField("entries", [], Entry, count_from=lambda pkt: 2),
    ]


class Inner(Packet):
    fields_desc = [
        ConditionalField(ShortField("late", 1), lambda pkt: pkt.underlayer is not None and pkt.underlayer.mode == 2),
        ByteField("end", 2),
    ]


bind_layers(Outer, Inner)


@every_tshark
def test_fields_can_depend_on_the_parent_and_on_the_underlayer(tshark, tmp_path):
    in_mode_2 = b"\x02\x03" + b"abc" + b"def" + b"\x00\x07\x09"
    in_mode_1 = b"\x01\x01" + b"a" + b"b" + b"\x09"
    assert translate(Outer).not_expressed() == []
    assert_tshark_matches_scapy(tshark, Outer, [in_mode_2, in_mode_1], tmp_path)


# --- Python code that can't be translated ---


class OwnField(ShortField):
    def getfield(self, pkt, s):
        return s[1:], s[0]


class OwnValueField(ShortField):
    def m2i(self, pkt, x):
        return x ^ 0x2112


class Partly(Packet):
    fields_desc = [ByteField("first", 1), OwnValueField("odd", 2), OwnField("own", 3), ByteField("last", 4)]


@every_tshark
def test_fields_before_an_untranslatable_one_are_still_shown(tshark, tmp_path):
    assert_tshark_matches_scapy(tshark, Partly, [bytes(Partly()), bytes(Partly()) + b"more"], tmp_path)


def test_not_expressed_names_fields_that_override_m2i_or_getfield():
    assert translate(Partly).not_expressed() == [
        "Partly.odd is shown as bytes: its value is computed by OwnValueField.m2i",
        "Partly.own is read by OwnField.getfield, which the generator does not support; the rest of the layer is shown"
        " as bytes",
    ]


def test_not_expressed_names_payloads_from_other_modules():
    class Carrier(Packet):
        fields_desc = [ByteField("kind", 0)]

    bind_bottom_up(Carrier, NTPHeader, kind=1)
    assert translate(Carrier).not_expressed() == ["layers from other modules are shown as bytes: NTPHeader"]


def test_layer_that_overrides_do_dissect_raises_unreadable_error():
    class Custom(Packet):
        fields_desc = [ByteField("a", 0)]

        def do_dissect(self, s):
            return s

    with pytest.raises(UnreadableError, match=r"does its own parsing in .*Custom\.do_dissect"):
        StockDissector(Custom, "custom")


# --- how values are displayed ---


class Beacon(Packet):
    name = 'Weather "beacon"'
    fields_desc = [
        BitField("version", 1, 3),
        FlagsField("flags", 5, 5, ["up", "", "has wind", "wet"]),
        StrLenField("text", b"", length_from=lambda _: 3),
    ]


SHOWN_TEXTS = {b"\0\xff\x10": r"\x00\xff\x10", b"a\0b": r"a\x00b", b"\0\0\0": r"\x00\x00\x00", "é\0".encode(): "é"}


@pytest.fixture
def beacon_lines(tshark, tmp_path):
    """The summaries and details of the beacons that have no expert item and match a filter on two of their flags."""
    capture = write_capture(tmp_path, [bytes(Beacon(text=text)) for text in SHOWN_TEXTS])
    display_filter = "!_ws.expert && sample.flags.has_wind == 1 && sample.flags.wet == 0"
    output = tshark.run(capture, "-P", "-O", "sample", "-Y", display_filter, script=write_script(tmp_path, Beacon))
    return [line.strip().replace("\\\\", "\\") for line in output.splitlines()]


@every_tshark
def test_binary_strings_are_escaped_and_nul_padding_is_dropped(beacon_lines):
    texts = [line.removeprefix("text: ") for line in beacon_lines if line.startswith("text: ")]
    assert texts == list(SHOWN_TEXTS.values())


@every_tshark
def test_each_named_flag_gets_its_own_line(beacon_lines):
    assert ".... .1.. = has wind: True" in beacon_lines
    assert ".... 0... = wet: False" in beacon_lines


@every_tshark
def test_layer_name_with_quotes_appears_in_info_and_in_the_details(beacon_lines):
    summary, *details = beacon_lines
    assert summary.endswith('Weather "beacon"')
    assert 'Weather "beacon"' in details
