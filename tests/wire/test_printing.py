# SPDX-License-Identifier: GPL-2.0-or-later
"""A packet that can be built can also be printed, whatever kind of value its fields have."""

import json

import pytest
from scapy.all import IP, UDP, Net, PacketList, RandBin, RandChoice, RandIP, RandNum, RandString, Raw, fuzz, hexdump, ls
from scapy.fields import RawVal, StrField

import scapy_chitchat
from scapy_chitchat import (
    ABSENT,
    Block,
    Chitchat,
    ChitchatAck,
    ChitchatSyn,
    ChitchatSynAck,
    KeyValueOp,
    Malformed,
    NodeDigest,
    NodeOp,
    SetMaxVersionOp,
)
from scapy_chitchat.wire.conditions import inner
from scapy_chitchat.wire.errors import ENCODING_ERRORS
from scapy_chitchat.wire.fields import AddressField, NoteField

BELOW = IP(src="127.0.0.1", dst="127.0.0.1") / UDP()
IN_MESSAGE = {
    Chitchat: lambda header: BELOW / header / ChitchatSyn(),
    ChitchatSyn: lambda body: Chitchat(version=int("digest_blocks" in body.fields)) / body,
    ChitchatSynAck: lambda body: Chitchat(version=int("digest_blocks" in body.fields)) / body,
    ChitchatAck: lambda body: BELOW / Chitchat() / body,
    Block: lambda block: Chitchat() / ChitchatAck(delta_blocks=[block]),
    NodeDigest: lambda entry: Chitchat() / ChitchatSyn(digest=[entry]),
    **dict.fromkeys((NodeOp, KeyValueOp, SetMaxVersionOp, Malformed), lambda op: Chitchat() / ChitchatAck(delta=[op])),
}


def values_for(field):
    if field.islist:
        item = Block if "blocks" in field.name else NodeDigest if field.name == "digest" else NodeOp
        elements = [b"a", bytearray(b"a"), RawVal(b"a"), Raw(b"a"), RandBin(3), RandChoice(b"a", b"b"), fuzz(item())]
        return [*elements, [item(), field.randval()], item() / item(), field.randval(), ABSENT, None]
    if isinstance(field, AddressField):
        one, other, more = "127.0.0.1", "::1", [RandIP(), Net("127.0.0.0/31"), b"abc"]
    elif isinstance(field, StrField | NoteField):
        one, other, more = "a", "bc", [RandString(3), RandBin(3), [b"\xff", b"a"]]
    else:
        one, other, more = 0, 1, [RandNum(0, 2), (0, 1), range(2), [(0, 1), 99]]
    choice = RandChoice(one, other)
    return [[one, other], [one], [choice, one], [ABSENT, None], choice, RawVal(b"\1"), ABSENT, None, *more]


def with_every_field(packet):
    names = [f"{type(layer).__name__}.{field.name}" for layer in packet.iterpayloads() for field in layer.fields_desc]
    return packet.sprintf(" ".join(f"%{name}% %r,{name}%" for name in names))


PRINTERS = {
    "summary": lambda packet: packet.summary(),
    "show": lambda packet: packet.show(),
    "show2": lambda packet: packet.show2(),
    "str": str,
    "repr": repr,
    "command": lambda packet: packet.command(),
    "json": lambda packet: json.loads(packet.json()),
    "sprintf": with_every_field,
    "ls": ls,
    "hexdump": hexdump,
    "PacketList": lambda packet: repr(PacketList([packet])),
    "psdump": lambda packet: packet.build_ps(),
}


def can_be_built(packet):
    try:
        bytes(packet)
    except ENCODING_ERRORS:
        return False
    return True


@pytest.mark.parametrize("layer", IN_MESSAGE)
def test_whatever_can_be_built_can_be_printed(layer):
    failures, printed = [], 0
    for field in map(inner, layer.fields_desc):
        for value in values_for(field):
            bare = layer(**{field.name: value})
            for packet in filter(can_be_built, (bare, IN_MESSAGE[layer](bare))):
                printed += 1
                for name, printer in PRINTERS.items():
                    try:
                        printer(packet)
                    except Exception as error:
                        failures.append((name, field.name, value, error))
    assert failures == []
    assert printed > 10


def test_summary_shows_lists_of_versions_and_types():
    summary = (Chitchat(version=[0, 1], type=[0, 9]) / ChitchatSyn()).summary()
    assert summary.startswith("Chitchat version=[V0, V1] type=[Syn, 9] Syn")


@pytest.mark.parametrize(
    "body",
    [
        ChitchatAck(delta=[NodeOp(), b"\1", RawVal(b"\2")]),
        ChitchatSyn(cluster_id=RandChoice("demo"), cluster_id_len=RandChoice(3)),
    ],
    ids=["bytes", "choices"],
)
def test_command_of_unusual_values_builds_the_same_bytes(body):
    names = {name: getattr(scapy_chitchat, name) for name in scapy_chitchat.__all__}
    assert bytes(eval(body.command(), {**names, "RawVal": RawVal, "RandChoice": RandChoice})) == bytes(body)
