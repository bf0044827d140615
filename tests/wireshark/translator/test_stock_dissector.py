# SPDX-License-Identifier: GPL-2.0-or-later
"""Dissectors for layers that were not written for it: tshark shows what Scapy reads."""

from __future__ import annotations

import random
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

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
from scapy.packet import Packet, bind_layers

from scapy_chitchat.wireshark.generic import NoDissectorError, dissector_of, try_in_tshark
from scapy_chitchat.wireshark.translator.dissector import Ports, StockDissector, bound_ports
from scapy_chitchat.wireshark.translator.tracing import UnreadableError
from tests.support import ROOT
from tests.support.capture_files import write_datagrams
from tests.support.commands import COMMAND, run
from tests.support.field_comparison import field_differences, field_types, scapy_fields, tshark_fields
from tests.support.programs import skip_unless_installed
from tests.support.toy_protocol import PORT, toy_protocol
from tests.support.tsharks import Tshark, every_tshark

pytestmark = pytest.mark.long

GENERATE = [*COMMAND, "wireshark", "generate"]


class Value(Packet):
    """An item with a length of its own."""

    fields_desc = [
        ByteEnumField("kind", 1, {1: "text", 2: "number"}),
        FieldLenField("size", None, fmt="B", length_of="text", adjust=lambda pkt, x: x + 2),
        StrLenField("text", b"", length_from=lambda pkt: pkt.size - 2),
    ]

    def extract_padding(self, s: bytes) -> tuple[bytes, bytes]:
        return b"", s


class Tail(Packet):
    """What a kitchen sink carries."""

    fields_desc = [StrNullField("name", b"tail"), ShortField("end", 7), StrField("rest", b"")]


class Sink(Packet):
    """Most kinds of fields."""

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
        PacketListField("values", [], Value, length_from=lambda pkt: pkt.values_size),
        FieldLenField("numbers_count", None, fmt="B", count_of="numbers"),
        FieldListField("numbers", [], ShortField("", 0), count_from=lambda pkt: pkt.numbers_count),
        PadField(StrNullField("filled", b"ab"), 4),
        PacketLenField("value", Value(text=b"x"), Value, length_from=lambda pkt: 3),
    ]


bind_layers(Sink, Tail, carries=9)
bind_layers(UDP, Sink, dport=5557)
bind_layers(TCP, Sink, sport=5558)


NUMBERS = {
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
"""Fields that are filled at random: so many bits."""


def sinks() -> list[bytes]:
    """Messages of them."""
    values: list[Any] = [Value(text=b"a" * size) for size in range(3)]
    made = [
        Sink() / Tail(),
        Sink(flags=0, mode=6, address="2001:db8::2", values=values, numbers=[1, 2, 70]) / Tail(rest=b"rest"),
        Sink(carries=1, version=7, low=15, high=4095) / b"nobody knows",
        Sink(values=values[:1]),
        *(Sink() / Tail() for _ in range(5)),
    ]
    choice = random.Random(5)
    for each in made[-5:]:
        for name, bits in NUMBERS.items():
            each.setfieldval(name, choice.randrange(2**bits))
    return [bytes(each) for each in made]


def check(layer: type[Packet], tshark: Tshark, folder: Path, sent: list[bytes], port: int = 5557) -> StockDissector:
    """Compares each leaf of each message."""
    made = StockDissector(layer, "sample")
    made.write_layers()
    script = folder / f"{layer.__name__}.lua"
    script.write_text(made.text("pytest", Ports([port])))
    capture = write_datagrams(folder / f"{layer.__name__}.pcap", sent, port=port)
    leaves = tshark_fields(tshark.run(capture, "-T", "pdml", script=script), {"sample": field_types(made)})
    for number, data in enumerate(sent, 1):
        readings = scapy_fields(layer, data)
        assert readings
        assert not list(field_differences("sample", readings, leaves[number]))
    return made


@every_tshark
def test_common_field_types_have_the_same_offsets_and_values_as_in_scapy(tshark: Tshark, tmp_path: Path) -> None:
    made = check(Sink, tshark, tmp_path, sinks())
    assert made.not_expressed() == []


@every_tshark
def test_message_that_ends_early_is_reported_as_too_short(tshark: Tshark, tmp_path: Path) -> None:
    made = StockDissector(Sink, "sample")
    made.write_layers()
    script = tmp_path / "sink.lua"
    script.write_text(made.text("pytest", bound_ports(Sink)))
    whole = sinks()[1]
    capture = write_datagrams(tmp_path / "short.pcap", [whole[:size] for size in range(1, 100)], port=5557)
    fields = ("sample.too_short", "sample.unread", "_ws.lua.error")
    lines = tshark.run(capture, "-T", "fields", *(word for name in fields for word in ("-e", name)), script=script)
    assert len(lines.splitlines()) == 99
    for line in lines.splitlines():
        short, _, error = line.split("\t")
        assert (bool(short), error) == (True, "")


@every_tshark
def test_randomly_damaged_messages_cause_no_lua_error(tshark: Tshark, tmp_path: Path) -> None:
    generator = random.Random(16)
    damaged = []
    for data in sinks() * 100:
        changed = bytearray(data)
        for _ in range(generator.randrange(1, 12)):
            changed[generator.randrange(len(changed))] = generator.choice((0, 1, 127, 255, generator.randrange(256)))
        damaged.append(bytes(changed[: generator.randrange(1, len(changed) + 1)]))
    made = StockDissector(Sink, "sample")
    made.write_layers()
    script = tmp_path / "sink.lua"
    script.write_text(made.text("pytest", bound_ports(Sink)))
    capture = write_datagrams(tmp_path / "damaged.pcap", damaged, port=5557)
    assert tshark.run(capture, "-T", "fields", "-e", "_ws.lua.error", script=script).split() == []
    assert len(tshark.run(capture, "-Y", "sample", script=script).splitlines()) == len(damaged)


def test_bound_ports_finds_the_udp_and_tcp_bindings_of_a_layer() -> None:
    assert bound_ports(Sink) == Ports([5557], [5558])


class Inner(Packet):
    """It wants to know what is around it."""

    fields_desc = [
        ConditionalField(ShortField("late", 1), lambda pkt: pkt.underlayer is not None and pkt.underlayer.mode == 2),
        ByteField("end", 2),
    ]


def _width(packet: Any) -> Any:
    return packet.parent.width


class Entry(Packet):
    """An item whose text is as long as the packet around says."""

    fields_desc = [StrLenField("text", b"", length_from=_width)]

    def extract_padding(self, s: bytes) -> tuple[bytes, bytes]:
        return b"", s


class Outer(Packet):
    """What is around."""

    fields_desc = [
        ByteField("mode", 2),
        ByteField("width", 3),
        PacketListField("entries", [], Entry, count_from=lambda pkt: 2),
    ]


bind_layers(Outer, Inner)


@every_tshark
def test_fields_can_depend_on_the_parent_and_on_the_underlayer(tshark: Tshark, tmp_path: Path) -> None:
    made = check(Outer, tshark, tmp_path, [b"\x02\x03abcdef\x00\x07\x09", b"\x01\x01ab\x09"])
    assert made.not_expressed() == []


# --- what a layer does not say ---


class OwnField(ShortField):
    """A field that does its own parsing."""

    def getfield(self, pkt: Packet, s: bytes) -> tuple[bytes, int]:
        return s[1:], s[0]


class OwnValueField(ShortField):
    """A field that makes something of its value."""

    def m2i(self, pkt: Packet | None, x: int) -> int:
        return x ^ 0x2112


class Partly(Packet):
    """It ends within what can be said."""

    fields_desc = [ByteField("first", 1), OwnValueField("odd", 2), OwnField("own", 3), ByteField("last", 4)]


@every_tshark
def test_fields_before_an_untranslatable_one_are_still_shown(tshark: Tshark, tmp_path: Path) -> None:
    made = check(Partly, tshark, tmp_path, [bytes(Partly()), bytes(Partly()) + b"more"])
    assert made.not_expressed() == [
        "Partly.odd is shown as bytes: its value is computed by OwnValueField.m2i",
        "Partly.own is read by OwnField.getfield, which the generator does not support; the rest of the layer is shown"
        " as bytes",
    ]


def test_not_expressed_names_payloads_from_other_modules() -> None:
    made = StockDissector(UDP, "sample")
    made.write_layers()
    assert made.not_expressed()[-1].startswith("layers from other modules are shown as bytes: ")


def test_layer_that_overrides_do_dissect_raises_unreadable_error() -> None:
    class Alone(Packet):
        fields_desc = [ByteField("a", 0)]

        def do_dissect(self, s: bytes) -> bytes:
            return s

    with pytest.raises(UnreadableError, match=r"does its own parsing in .*Alone\.do_dissect"):
        StockDissector(Alone, "alone")


@every_tshark
def test_dissector_for_another_protocol_shows_its_fields(tshark: Tshark, tmp_path: Path) -> None:
    of = toy_protocol()
    made = dissector_of(of.root, "toy", Ports([PORT]))
    assert made.not_expressed == []
    script = tmp_path / "toy.lua"
    script.write_text(made.text)
    message = bytes(of.message(who="me", words=[of.word(text="a"), of.word(text="é", count=7)]))
    capture = write_datagrams(tmp_path / "toy.pcap", [message, message[:9]], port=PORT)
    fields = ("toy.who", "toy.word.text", "_ws.expert.message", "_ws.lua.error")
    lines = tshark.run(capture, "-T", "fields", *(word for name in fields for word in ("-e", name)), script=script)
    whole, short = (line.split("\t") for line in lines.split("\n")[:2])
    assert whole == ["me", "a,é", "", ""]
    assert short[2]


def test_generate_layer_writes_a_dissector_for_the_given_ports(tmp_path: Path) -> None:
    target = tmp_path / "vxlan.lua"
    command = [*GENERATE, "--layer", "scapy.layers.vxlan:VXLAN", "-o", str(target)]
    ran = subprocess.run([*command, "--port", "4789", "--port", "99/tcp"], capture_output=True, text=True)
    assert (ran.returncode, ran.stderr) == (0, "")
    assert ran.stdout.splitlines()[:2] == [f"{target} written", "registered on UDP 4789 and TCP 99"]
    assert "chitchat" not in target.read_text("utf-8").partition("Names and fields")[2]


@every_tshark
def test_station_example_in_the_manual_gives_a_working_dissector(tshark: Tshark, tmp_path: Path) -> None:
    page = (ROOT / "docs" / "dissectors.md").read_text("utf-8")
    (tmp_path / "station.py").write_text(page.partition("```python\n")[2].partition("```")[0])
    command = [*GENERATE, "--layer", "station:Station", "-o", "station.lua"]
    ran = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path)
    assert ran.stdout.splitlines()[:2] == ["station.lua written", "registered on UDP 5557"], ran.stderr
    sent = [b"\x12\x02\x05north\x12\x34", b"\x10\x01\x01s"]
    capture = write_datagrams(tmp_path / "station.pcap", sent, port=5557)
    fields = ("-Y", "station.kind == 2", "-T", "fields", "-e", "station.name", "-e", "station.wind")
    assert tshark.run(capture, *fields, script=tmp_path / "station.lua") == "north\t0x1234\n"


class Beacon(Packet):
    name = 'Weather "beacon"'
    fields_desc = [
        BitField("version", 1, 3),
        FlagsField("flags", 5, 5, ["up", "", "has wind", "wet"]),
        StrLenField("text", b"", length_from=lambda _: 3),
    ]


@every_tshark
def test_binary_strings_are_escaped_and_nul_padding_is_dropped(tshark: Tshark, tmp_path: Path) -> None:
    (script := tmp_path / "made.lua").write_text(dissector_of(Beacon, "made", Ports([5557])).text)
    texts = {b"\0\xff\x10": r"\x00\xff\x10", b"a\0b": r"a\x00b", b"\0\0\0": r"\x00" * 3, "é\0".encode(): "é"}
    capture = write_datagrams(tmp_path / "made.pcap", [bytes(Beacon(text=text)) for text in texts], port=5557)
    lines = [line.strip() for line in tshark.run(capture, "-P", "-O", "made", script=script).splitlines()]
    assert [line[6:].replace("\\\\", "\\") for line in lines if line.startswith("text: ")] == list(texts.values())
    assert lines[0].endswith('Weather "beacon"')
    assert {'Weather "beacon"', ".... .1.. = has wind: True", ".... 0... = wet: False"} <= set(lines)
    assert not tshark.run(capture, "-Y", "_ws.expert || made.flags.has_wind == 0 || made.flags.wet == 1", script=script)


def test_try_in_tshark_confirms_a_working_dissector() -> None:
    skip_unless_installed("tshark")
    with pytest.raises(NoDissectorError, match=r"Bluetooth Mesh Beacon; .* --name"):
        try_in_tshark(dissector_of(Beacon))
    made = dissector_of(Beacon, "made")
    assert try_in_tshark(made) == "tshark loaded it successfully"
    with pytest.raises(NoDissectorError, match="cannot load"):
        try_in_tshark(replace(made, text=made.text + "error('no')"))


@pytest.mark.parametrize(
    ("options", "code", "said"),
    [
        (["--layer", "scapy.layers.vxlan"], 1, "package.module:Layer"),
        (["--layer", "scapy.layers.vxlan:Nothing"], 1, "has no layer named Nothing"),
        (["--layer", "no.such.module:Layer"], 1, "cannot be imported"),
        (["--layer", "scapy.layers.snmp:SNMP"], 1, "does its own parsing"),
        (["--layer", "scapy.layers.vxlan:VXLAN", "--port", "70000"], 2, "--port 70000"),
        (["--port", "7"], 2, "require --layer"),
    ],
)
def test_generate_explains_an_invalid_layer_or_port(options: list[str], code: int, said: str) -> None:
    ran = run("wireshark", "generate", *options)
    assert ran.returncode == code
    assert said in " ".join(ran.stderr.split())
    assert "Traceback" not in ran.stderr
