# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that a packet that can be built can also be printed, whatever kind of value its fields have.

Scapy accepts lists, ranges, random values and raw bytes in any field, but its printing code trips over some of them.
"""

import json

import pytest
from scapy.base_classes import Net
from scapy.fields import RawVal, StrField
from scapy.packet import Raw, fuzz, ls
from scapy.plist import PacketList
from scapy.utils import hexdump
from scapy.volatile import RandBin, RandChoice, RandIP, RandNum, RandString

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
from tests.wire.samples import in_udp


def sprintf_every_field(packet):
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
    "sprintf": sprintf_every_field,
    "ls": ls,
    "hexdump": hexdump,
    "PacketList": lambda packet: repr(PacketList([packet])),
    "psdump": lambda packet: packet.build_ps(),
}


def unusual_lists(field):
    item = {"digest": NodeDigest, "delta": NodeOp}.get(field.name, Block)
    raw = [b"a", bytearray(b"a"), RawVal(b"a"), Raw(b"a")]
    random = [RandBin(3), RandChoice(b"a", b"b"), fuzz(item()), field.randval(), [item(), field.randval()]]
    return [*raw, *random, item() / item(), ABSENT, None]


def unusual_values(field):
    """Return one of each kind of value that Scapy might be given for a field."""
    if field.islist:
        return unusual_lists(field)
    if isinstance(field, AddressField):
        first, second = "127.0.0.1", "::1"
        specific = [RandIP(), Net("127.0.0.0/31"), b"abc"]
    elif isinstance(field, StrField | NoteField):
        first, second = "a", "bc"
        specific = [RandString(3), RandBin(3), [b"\xff", b"a"]]
    else:
        first, second = 0, 1
        specific = [RandNum(0, 2), (0, 1), range(2), [(0, 1), 99]]
    choice = RandChoice(first, second)
    lists = [[first, second], [first], [choice, first], [ABSENT, None]]
    return [*lists, choice, RawVal(b"\1"), ABSENT, None, *specific]


def inside_a_message(layer):
    """Return a complete message that has this layer in its proper place."""
    if isinstance(layer, Chitchat):
        return in_udp(layer / ChitchatSyn())
    if isinstance(layer, ChitchatAck):
        return in_udp(Chitchat() / layer)
    if isinstance(layer, ChitchatSyn | ChitchatSynAck):
        return Chitchat(version=1 if "digest_blocks" in layer.fields else 0) / layer
    if isinstance(layer, NodeDigest):
        return Chitchat() / ChitchatSyn(digest=[layer])
    if isinstance(layer, Block):
        return Chitchat() / ChitchatAck(delta_blocks=[layer])
    return Chitchat() / ChitchatAck(delta=[layer])


def can_be_built(packet):
    try:
        bytes(packet)
    except ENCODING_ERRORS:
        return False
    return True


@pytest.mark.parametrize(
    ("layer", "field_name"),
    [
        # One field of each class, and those that a summary treats specially
        *((Chitchat, name) for name in ("magic", "version", "type")),
        *((ChitchatSyn, name) for name in ("digest_count", "digest_blocks", "digest", "cluster_id_len", "cluster_id")),
        (ChitchatSynAck, "delta"),
        (ChitchatAck, "delta_blocks"),
        *((Block, name) for name in ("type", "len", "data")),
        *((NodeDigest, name) for name in ("node_id", "ip_version", "ip", "port")),
        (NodeOp, "tag"),
        (KeyValueOp, "status"),
        (SetMaxVersionOp, "max_version"),
        *((Malformed, name) for name in ("code", "load")),
    ],
)
def test_whatever_can_be_built_can_be_printed(layer, field_name):
    field = inner(layer().get_field(field_name))
    failures, printed_count = [], 0
    for value in unusual_values(field):
        alone = layer(**{field_name: value})
        for packet in filter(can_be_built, [alone, inside_a_message(alone)]):
            printed_count += 1
            for printer_name, printer in PRINTERS.items():
                try:
                    printer(packet)
                except Exception as error:
                    failures.append((printer_name, value, error))
    assert failures == []
    assert printed_count > 10
