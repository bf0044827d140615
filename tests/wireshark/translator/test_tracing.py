# SPDX-License-Identifier: GPL-2.0-or-later
"""Functions of layers, read as expressions: Lua gives what Python gives, and what cannot be followed is refused."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from typing import Any

import pytest
from scapy.fields import BitField, ByteField, ConditionalField, FlagsField, ShortField
from scapy.packet import Packet

from scapy_chitchat.wireshark.translator.layers import FieldsWriter
from scapy_chitchat.wireshark.translator.names import DissectorNames
from scapy_chitchat.wireshark.translator.tracing import UnreadableError, as_condition, as_number
from tests.support import ROOT
from tests.support.programs import skip_unless_installed

READING = ROOT / "scapy_chitchat" / "wireshark" / "translator" / "reading.lua"


class Sample(Packet):
    """Some numbers."""

    name = "Sample"
    fields_desc = [
        ByteField("a", 0),
        ShortField("b", 0),
        FlagsField("flags", 0, 8, ["S", "long", "M"]),
        BitField("half", 0, 8),
        ConditionalField(ByteField("maybe", 9), lambda pkt: pkt.a > 100),
    ]

    def words(self) -> Any:
        """Four bytes each."""
        return (self.b + 3) // 4


FUNCTIONS: list[Callable[[Any], Any]] = [
    lambda pkt: pkt.a,
    lambda pkt: pkt.b * 4 - 20,
    lambda pkt: -pkt.a % 4,
    lambda pkt: (pkt.a >> 4) * 4 + (pkt.b & 0xFF0F) + (pkt.a ^ 85) + (pkt.a | 3) + (1 << (pkt.a & 7)),
    lambda pkt: pkt.b & ~3,
    lambda pkt: 4 if pkt.a == 1 else 16 if pkt.a in (2, 3) else 0,
    lambda pkt: (pkt.a and pkt.b) or 7,
    lambda pkt: max(pkt.a, pkt.b - 4, 0),
    lambda pkt: 10 < pkt.a <= 200,
    lambda pkt: not pkt.a or pkt.b != 5,
    lambda pkt: pkt.flags.S and not pkt.flags.long,
    lambda pkt: pkt.flags == "S" or pkt.flags & "M",
    lambda pkt: pkt.words() + pkt.getfieldval("half"),
    lambda pkt: (pkt.a == 1) + 2 * (pkt.b > 3),
    lambda pkt: 3 if pkt.maybe == 4 else 5,
    lambda pkt: pkt.getfieldval("maybe") + 1,
]

MESSAGES = [bytes((a, *b.to_bytes(2, "big"), flags, a ^ 90, 4)) for a in (0, 1, 2, 3, 60, 101, 255) for b, flags in
            ((0, 0), (5, 1), (3, 2), (65535, 4), (300, 7))]  # fmt: skip


def writer() -> FieldsWriter:
    made = FieldsWriter(DissectorNames("sample", Sample), Sample, set(), set(), str)
    made.write_fields(Sample.fields_desc)
    return made


def python_says(function: Callable[[Any], Any], data: bytes) -> int:
    return int(function(Sample(data)))


@pytest.mark.parametrize("lua", ["lua5.2", "lua5.4"])
def test_as_number_gives_the_same_values_in_lua_as_in_python(lua: str) -> None:
    skip_unless_installed(lua)
    fields = writer()
    source = READING.read_text("utf-8").partition("-- Fields\n")[0].replace("TreeItem.", "nil and TreeItem.")
    lines = [source, "local function require_value(r, value) return value or error('not there') end", "local r"]
    for data in MESSAGES:
        packet = Sample(data)
        values = {name: int(value) for name, value in packet.fields.items()}
        lines.append(f"do local v = {{ {', '.join(f'{name} = {value}' for name, value in values.items())} }}")
        for index, function in enumerate(FUNCTIONS):
            outcome = fields.result_of(function)
            if isinstance(function(packet), bool) or index == 11:
                number = f"({as_condition(outcome)}) and 1 or 0"
            else:
                number = as_number(outcome)
            lines.append(f'io.write(string.format("%.0f ", {number}))')
        lines.append('print("") end')
    said = subprocess.run([lua, "-"], input="\n".join(lines), capture_output=True, text=True)
    assert not said.stderr
    expected = [[int(bool(function(Sample(data)))) if index == 11 else python_says(function, data)
                 for index, function in enumerate(FUNCTIONS)] for data in MESSAGES]  # fmt: skip
    assert [[int(word) for word in line.split()] for line in said.stdout.splitlines()] == expected


def helped(packet: Any) -> int:
    return 1 if packet.maybe is None else 2


TABLE = {1: 4, 2: 16}

UNREADABLE: dict[str, Callable[[Any], Any]] = {
    "looks up a field's value in a table": lambda pkt: TABLE.get(pkt.a, 0),
    "needs a field's value as a plain Python number": lambda pkt: int(pkt.a),
    "needs the length of the packet": lambda pkt: len(pkt),
    "uses the packet's original attribute": lambda pkt: len(pkt.original) - 4,
    "checks which layer encloses it": lambda pkt: isinstance(pkt.underlayer, Sample),
    "compares a field of the enclosing packet": lambda pkt: pkt.parent.flags == "S",
    "checks whether maybe is present": lambda pkt: 1 if pkt.maybe is None else 2,
    "checks whether maybe is present ": lambda pkt: helped(pkt),
    "raises AttributeError": lambda pkt: "".nothing,  # type: ignore[attr-defined]
    "changes a": lambda pkt: setattr(pkt, "a", 1),
    "does not return a number": lambda pkt: b"",
}


@pytest.mark.parametrize("reason", UNREADABLE)
def test_untranslatable_function_raises_unreadable_error_with_the_reason(reason: str) -> None:
    with pytest.raises(UnreadableError, match=reason.strip()):
        as_number(writer().result_of(UNREADABLE[reason]))
