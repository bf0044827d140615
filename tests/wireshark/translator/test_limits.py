# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that no frame causes a Lua error in a generated dissector, or keeps it from reading the next one."""

import struct

import pytest
from scapy.fields import (
    BitField,
    ByteField,
    FieldListField,
    PacketField,
    PacketListField,
    StrFixedLenField,
    StrLenField,
)
from scapy.layers.inet import IP
from scapy.layers.l2 import Ether
from scapy.packet import Packet, bind_bottom_up

from scapy_chitchat.wireshark.generic import dissector_of
from scapy_chitchat.wireshark.translator.dissector import Ports
from tests.support.capture_files import pcap_bytes
from tests.support.dissecting import field_values
from tests.support.tsharks import every_tshark

pytestmark = [every_tshark, pytest.mark.long]

PORT = 4789  # VXLAN's, so that Wireshark's dissector can lead back to ours
REPEATS = 120
"""Each exception that passes through Lua leaks call depth, and Lua stops working after about a hundred."""


class Marked(Packet):
    fields_desc = [ByteField("mark", 0)]


class Chain(Marked):
    pass


class Tree(Marked):
    pass


class Nothing(Packet):
    def extract_padding(self, s):
        return b"", s


class EmptyItems(Marked):
    fields_desc = [
        *Marked.fields_desc,
        PacketListField("layers", [], Nothing, length_from=lambda pkt: 100),
        FieldListField("strings", [], StrFixedLenField("", b"", 0)),
    ]


class Bits(Nothing):
    fields_desc = [
        *(PacketField(f"nothing{index}", None, Nothing) for index in range(12)),
        *(BitField(f"bit{index}", 0, 1) for index in range(8)),
    ]


class Wide(Marked):
    fields_desc = [*Marked.fields_desc, PacketListField("items", [], Bits)]


class Shifted(Marked):
    fields_desc = [*Marked.fields_desc, StrLenField("text", b"", length_from=lambda pkt: (1 << pkt.mark * 8) & 7)]


class Tunnel(Marked):
    pass


class Bridge(Marked):
    pass


class Parcel(Packet):
    def extract_padding(self, s):
        return s[:29], s[29:]


class Bundle(Marked):
    fields_desc = [*Marked.fields_desc, PacketListField("parcels", [], Parcel)]


Tree.fields_desc = [*Marked.fields_desc, PacketListField("children", [], Tree, length_from=lambda pkt: 65535)]
bind_bottom_up(Chain, Chain)
bind_bottom_up(Tunnel, IP)
bind_bottom_up(Bridge, Ether)
bind_bottom_up(Parcel, IP)

ETHERNET = bytes(12) + b"\x08\x00"


def ip(payload):
    """Return an IPv4 packet with a UDP datagram."""
    addresses = bytes([10, 0, 0, 1, 10, 0, 0, 2])
    return struct.pack("!BxH4xBB2x", 0x45, 20 + len(payload), 64, 17) + addresses + payload


def datagram(payload, source=40000, destination=PORT):
    return ip(struct.pack("!HHH2x", source, destination, 8 + len(payload)) + payload)


def nested(wrap, depth):
    data = b"\0"
    for _ in range(depth):
        data = wrap(data)
    return data


CASES = {
    "payload of its own kind": (Chain, datagram(bytes(5000))),
    "list of its own kind": (Tree, datagram(bytes(5000))),
    "items without bytes": (EmptyItems, datagram(bytes(5000))),
    "a million tree items": (Wide, datagram(bytes(65000))),
    "infinite number": (Shifted, datagram(b"\xff" * 10)),
    "to IP and back": (Tunnel, nested(lambda data: datagram(b"\0" + data), 2000)),
    "to Ethernet and back": (Bridge, nested(lambda data: datagram(b"\0" + ETHERNET + data), 1400)),
    "to the previous owner and back": (
        Marked,
        nested(lambda data: datagram(b"\x08" + bytes(7) + ETHERNET + data, PORT, 40000), 1200),
    ),
    "many IP payloads": (Bundle, datagram(b"\0" + datagram(b"\0", destination=40001) * 300)),
    "malformed Ethernet": (Bridge, datagram(bytes(5))),
    "truncated IP": (Tunnel, datagram(b"\0" + datagram(bytes(100))[:24])),
    "IP header cut short": (Tunnel, datagram(b"\0\x45\0")),
}


@pytest.mark.parametrize(("layer", "frame"), CASES.values(), ids=CASES)
def test_extreme_frames_cause_no_lua_error_and_the_next_frame_is_read(tshark, tmp_path, layer, frame):
    script, capture = tmp_path / "sample.lua", tmp_path / "sample.pcap"
    script.write_text(dissector_of(layer, "sample", Ports([PORT], one_way_udp={PORT: "dport"})).text, "utf-8")
    repeats = 1 if layer is Wide else REPEATS
    capture.write_bytes(pcap_bytes([frame] * repeats + [datagram(b"\7")]))

    *extreme, ordinary = field_values(tshark, capture, "_ws.lua.error", "sample.mark", script=script)

    assert {error for error, _ in extreme} == {""}
    assert ordinary == ("", "7")
