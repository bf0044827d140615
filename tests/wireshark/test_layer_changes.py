# SPDX-License-Identifier: GPL-2.0-or-later
"""The dissectors follow from the layers: what is added to a layer is in Wireshark."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path
from struct import pack

import pytest
from scapy.fields import ByteField, ConditionalField, FieldLenField, LELongField, ShortField
from scapy.packet import Packet, bind_layers

from scapy_chitchat.wire.conditions import OnlyIf, inner
from scapy_chitchat.wire.fields import StringField, TagField
from scapy_chitchat.wire.layers import CHITCHAT_ID, DELTA, Chitchat, ChitchatMessage, ChitchatSyn, NodeDigest, NodeOp
from scapy_chitchat.wire.packet import WirePacket
from scapy_chitchat.wire.protocol import ProtocolVersion
from scapy_chitchat.wireshark import dissector
from scapy_chitchat.wireshark.generic import dissector_of
from scapy_chitchat.wireshark.model.layers import CannotDescribeError, Tables
from scapy_chitchat.wireshark.translator.dissector import Ports
from tests.support.capture_files import write_datagrams
from tests.support.programs import skip_unless_installed
from tests.support.toy_protocol import PORT, toy_protocol
from tests.support.tsharks import LUA_DISSECTOR, Tshark, both_dissectors, every_tshark

NEXT = max(ProtocolVersion) + 1
"""A protocol version that does not exist."""


class ForgetOp(WirePacket):
    """A key to forget."""

    fields_desc = [
        TagField("tag", 3, {3: "Forget"}, refused_as="bad-tag"),
        FieldLenField("key_len", None, length_of="key", fmt="<H"),
        StringField("key", "", length_from="key_len"),
    ]


class ChitchatLeave(ChitchatMessage):
    """A node leaves."""

    fields_desc = [*CHITCHAT_ID]


@pytest.fixture
def changed_layers(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Chitchat's layers with fields of another version, a message type 4 and an operation 3."""
    Tshark.home.cache_clear()
    _, version, kind = map(inner, Chitchat.fields_desc)
    monkeypatch.setitem(version.i2s, NEXT, f"V{NEXT}")
    monkeypatch.setitem(kind.i2s, 4, "Leave")
    monkeypatch.setattr(Chitchat, "payload_guess", [*Chitchat.payload_guess, ({"type": 4}, ChitchatLeave)])
    for layer, name in ((NodeDigest, "rack"), (ChitchatSyn, "term")):
        new = ConditionalField(LELongField(name, 0), OnlyIf("version", NEXT))
        monkeypatch.setattr(layer, "fields_desc", [*layer.fields_desc, new])
    delta = inner(DELTA[1])
    monkeypatch.setattr(delta, "layers", (*delta.layers, ForgetOp))
    yield
    Tshark.home.cache_clear()


@both_dissectors
def test_new_fields_message_types_and_operations_are_dissected(
    tshark: Tshark, tmp_path: Path, changed_layers: None
) -> None:
    entries = [bytes(NodeDigest(node_id=name, max_version=7)) for name in ("a", "b")]

    def syn(version: int, items: bytes, end: bytes) -> bytes:
        return b"\x53\xb0" + bytes((version, 0, 2)) + pack("<H", len(items)) + items + b"\0\x01\0c" + end

    delta = bytes(NodeOp(node_id="a")) + b"\x03\x03\0old"
    sent = [
        syn(1, b"".join(entries), b""),
        syn(NEXT, b"".join(entry + pack("<Q", rack) for rack, entry in enumerate(entries, 8)), pack("<Q", 5)),
        b"\x53\xb0\0\x04" + bytes(NodeDigest(node_id="a"))[:-24],
        b"\x53\xb0\0\x02\x02" + pack("<H", len(delta)) + delta + b"\0",
    ]
    script = tmp_path / "changed.lua"
    script.write_text(dissector.lua())
    names = ["node_digest.rack", "term", "node_id_len", "forget_op.key", "forget_op.node_id", "type"]
    columns = [word for name in names for word in ("-e", f"chitchat.{name}")]
    capture = write_datagrams(tmp_path / "changed.pcap", sent)
    shown = tshark.run(capture, "-T", "fields", *columns, "-e", "_ws.expert.message", script=script)
    assert [line.split("\t") for line in shown.splitlines()] == [
        ["", "", "", "", "", "0", ""],
        ["8,9", "5", "", "", "", "0", ""],
        ["", "", "1", "", "", "4", ""],
        ["", "", "", "old", "a", "2", ""],
    ]
    found = tshark.run(
        capture, "-Y", "chitchat.node_digest.rack == 9", "-T", "fields", "-e", "frame.number", script=script
    )
    assert found.split() == ["2"]


# --- another protocol ---


@every_tshark
def test_dissector_for_another_protocol_reports_every_incomplete_message(tshark: Tshark, tmp_path: Path) -> None:
    of = toy_protocol()
    script = tmp_path / "toy.lua"
    script.write_text(dissector_of(of.root, "toy", Ports([PORT])).text)
    whole = bytes(of.message(words=[of.word(text="hPa", count=2**60), of.word()], who="me"))
    capture = write_datagrams(tmp_path / "short.pcap", [whole[:size] for size in range(4, len(whole))], port=PORT)
    fields = ["frame.number", "toy.field_short", "toy.string_short", "_ws.lua.error"]
    lines = tshark.run(capture, "-T", "fields", *(word for name in fields for word in ("-e", name)), script=script)
    rows = [line.split("\t") for line in lines.splitlines()]
    assert [bool(row[1] or row[2]) for row in rows] == [True] * (len(whole) - 4)
    assert not any(row[3] for row in rows)


def test_field_labels_of_a_layer_override_the_default_labels() -> None:
    of = toy_protocol()
    of.greeting.field_labels = {"who": "Greeted by", "words": "Spoken"}
    of.word.field_labels = {"count": "Times"}
    labels = {key: each.label for key, each in Tables(of.root, "toy").shown.items()}
    assert (labels["who"], labels["words"], labels["word_count"], labels["word_text"]) == (
        "Greeted by",
        "Spoken",
        "Times",
        "Text",
    )


def test_ordinary_scapy_layer_as_a_payload_raises_cannot_describe_error() -> None:
    class Plain(Packet):
        fields_desc = [ByteField("flag", 0)]

    of = toy_protocol()
    bind_layers(of.root, Plain, type=6)
    with pytest.raises(CannotDescribeError, match="Plain"):
        Tables(of.root, "toy")
    with pytest.raises(CannotDescribeError, match="big_endian"):
        Tables(toy_protocol(ShortField("big_endian", 0)).root, "toy")
    with_function = toy_protocol(ConditionalField(ByteField("hidden", 0), lambda pkt: True))
    with pytest.raises(CannotDescribeError, match=r"Greeting\.hidden"):
        Tables(with_function.root, "toy").codes()


# --- the dissector in the repository ---


def test_committed_lua_dissector_is_up_to_date() -> None:
    assert LUA_DISSECTOR.read_text(encoding="utf-8") == dissector.lua(), "run: python -m tools.regenerate"


@pytest.mark.parametrize("compiler", ["luac5.1", "luac5.2", "luac5.3", "luac5.4"])
def test_dissector_is_valid_syntax_in_every_lua_version(compiler: str) -> None:
    skip_unless_installed(compiler)
    subprocess.run([compiler, "-p", str(LUA_DISSECTOR)], check=True)


def test_dissector_sets_no_global_variables() -> None:
    skip_unless_installed("luac5.4")
    listing = subprocess.run(
        ["luac5.4", "-l", "-l", "-p", str(LUA_DISSECTOR)], check=True, capture_output=True, text=True
    ).stdout
    assert not [line for line in listing.splitlines() if "SETTABUP" in line and "_ENV" in line]
