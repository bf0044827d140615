# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the translation of a layer's Python functions, such as ``length_from`` and conditions, into Lua expressions."""

import itertools
import subprocess

import pytest
from scapy.fields import BitField, ByteField, ConditionalField, FlagsField, ShortField
from scapy.packet import Packet

from scapy_chitchat.wireshark.translator.layers import FieldsWriter
from scapy_chitchat.wireshark.translator.names import DissectorNames
from scapy_chitchat.wireshark.translator.tracing import UnreadableError, as_condition, as_number
from tests.support import ROOT
from tests.support.programs import skip_unless_installed

READING_LUA = ROOT / "scapy_chitchat" / "wireshark" / "translator" / "reading.lua"


class Sample(Packet):
    name = "Sample"
    fields_desc = [
        ByteField("a", 0),
        ShortField("b", 0),
        FlagsField("flags", 0, 8, ["S", "long", "M"]),
        BitField("half", 0, 8),
        ConditionalField(ByteField("maybe", 9), lambda pkt: pkt.a > 100),
    ]

    def words(self):
        return (self.b + 3) // 4


NUMBERS = {
    "field": lambda pkt: pkt.a,
    "arithmetic": lambda pkt: pkt.b * 4 - 20,
    "modulo of a negative number": lambda pkt: -pkt.a % 4,
    "bit operators": lambda pkt: (pkt.a >> 4) * 4 + (pkt.b & 0xFF0F) + (pkt.a ^ 85) + (pkt.a | 3) + (1 << (pkt.a & 7)),
    "inverted mask": lambda pkt: pkt.b & ~3,
    "conditional expressions": lambda pkt: 4 if pkt.a == 1 else 16 if pkt.a in (2, 3) else 0,
    "and/or on numbers": lambda pkt: (pkt.a and pkt.b) or 7,
    "max": lambda pkt: max(pkt.a, pkt.b - 4, 0),
    "method and getfieldval": lambda pkt: pkt.words() + pkt.getfieldval("half"),
    "booleans as numbers": lambda pkt: (pkt.a == 1) + 2 * (pkt.b > 3),
    "comparison with an optional field": lambda pkt: 3 if pkt.maybe == 4 else 5,
    "default of an optional field": lambda pkt: pkt.getfieldval("maybe") + 1,
}
CONDITIONS = {
    "chained comparison": lambda pkt: 10 < pkt.a <= 200,
    "not/or": lambda pkt: not pkt.a or pkt.b != 5,
    "flag attributes": lambda pkt: pkt.flags.S and not pkt.flags.long,
    "flag names": lambda pkt: pkt.flags == "S" or pkt.flags & "M",
}


def sample_packets():
    """Yield packets with values on both sides of each comparison above."""
    b_and_flags = ((0, 0), (5, 1), (3, 2), (65535, 4), (300, 7))
    for a, (b, flags) in itertools.product((0, 1, 2, 3, 60, 101, 255), b_and_flags):
        yield Sample(bytes(Sample(a=a, b=b, flags=flags, half=a ^ 90, maybe=4)))


def trace(function):
    writer = FieldsWriter(DissectorNames("sample", Sample), Sample, set(), set(), str)
    writer.write_fields(Sample.fields_desc)
    return writer.result_of(function)


def evaluate_in_lua(lua, expressions, packets):
    """Return, for each packet, the values of the expressions by name. They find the packet's fields in ``v``."""
    # The first part of reading.lua has the helpers for bit operators. It has to run without Wireshark.
    helpers = READING_LUA.read_text("utf-8").partition("-- Fields\n")[0].replace("TreeItem.", "nil and TreeItem.")
    lines = [helpers, "local function require_value(r, value) return value or error('absent') end", "local r"]
    for packet in packets:
        fields = ", ".join(f"{name} = {int(value)}" for name, value in packet.fields.items())
        numbers = ", ".join(f'string.format("%.0f", {expression})' for expression in expressions.values())
        lines.append(f"do local v = {{ {fields} }} print({numbers}) end")
    result = subprocess.run([lua, "-"], input="\n".join(lines), capture_output=True, text=True)
    assert result.stderr == ""
    return [dict(zip(expressions, map(int, line.split()), strict=True)) for line in result.stdout.splitlines()]


@pytest.fixture(params=["lua5.2", "lua5.4"])
def lua(request):
    skip_unless_installed(request.param)
    return request.param


def test_as_number_gives_the_same_values_in_lua_as_in_python(lua):
    packets = list(sample_packets())
    expressions = {name: as_number(trace(function)) for name, function in NUMBERS.items()}
    expected = [{name: function(packet) for name, function in NUMBERS.items()} for packet in packets]
    assert evaluate_in_lua(lua, expressions, packets) == expected


def test_as_condition_gives_the_same_truth_values_in_lua_as_in_python(lua):
    packets = list(sample_packets())
    expressions = {name: f"({as_condition(trace(function))}) and 1 or 0" for name, function in CONDITIONS.items()}
    expected = [{name: 1 if function(packet) else 0 for name, function in CONDITIONS.items()} for packet in packets]
    assert evaluate_in_lua(lua, expressions, packets) == expected


def checks_presence(packet):
    return 1 if packet.maybe is None else 2


SIZES = {1: 4, 2: 16}


@pytest.mark.parametrize(
    ("function", "reason"),
    [
        pytest.param(lambda pkt: SIZES.get(pkt.a, 0), "looks up a field's value in a table", id="dict lookup"),
        pytest.param(lambda pkt: int(pkt.a), "as a plain Python number", id="int()"),
        pytest.param(lambda pkt: len(pkt), "needs the length of the packet", id="len()"),
        pytest.param(lambda pkt: len(pkt.original) - 4, "original attribute", id="original"),
        pytest.param(lambda pkt: isinstance(pkt.underlayer, Sample), "which layer encloses it", id="isinstance()"),
        pytest.param(lambda pkt: pkt.parent.flags == "S", "a field of the enclosing packet", id="flags of the parent"),
        pytest.param(lambda pkt: 1 if pkt.maybe is None else 2, "whether maybe is present", id="is None"),
        pytest.param(lambda pkt: checks_presence(pkt), "whether maybe is present", id="is None in a helper"),
        pytest.param(lambda pkt: "".nothing, "raises AttributeError", id="exception"),
        pytest.param(lambda pkt: setattr(pkt, "a", 1), "changes a", id="assignment"),
        pytest.param(lambda pkt: b"", "does not return a number", id="returns bytes"),
    ],
)
def test_untranslatable_function_raises_unreadable_error_with_the_reason(function, reason):
    with pytest.raises(UnreadableError, match=reason):
        as_number(trace(function))
