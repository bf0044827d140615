# SPDX-License-Identifier: GPL-2.0-or-later
"""Dissectors made from Scapy's own layers, beside Wireshark's dissectors of the same protocols: leaf by leaf.

A leaf of ours has a counterpart where Wireshark shows the same bytes, or the same number out of some bits of them.
Each field without one is named here, with the reason.
"""

from __future__ import annotations

import importlib
import re
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from scapy.layers.inet import IP, TCP, UDP
from scapy.packet import Packet, Raw
from scapy.utils import wrpcap

from scapy_chitchat.wireshark.generic import dissector_of, find_layer
from scapy_chitchat.wireshark.translator.dissector import Ports, bound_ports
from tests.support.tsharks import Tshark, last_tshark

AROUND = {"geninfo", "frame", "raw", "ip", "udp", "tcp"}
GROUPED = "Wireshark shows these bits with others, or one by one"
RESERVED = "Wireshark does not show what is reserved"


@dataclass(frozen=True)
class Case:
    """A protocol."""

    layer: str
    messages: Callable[[Any], list[Packet]]
    """Of the module that the layer is in."""
    leaves: int
    """How many ours shows."""
    alone: Mapping[str, str] = field(default_factory=dict)
    """Fields that Wireshark has not, or otherwise, and why."""
    tcp: bool = False
    ports: Ports | None = None


def ethernet(payload: str = "hello") -> Packet:
    from scapy.layers.l2 import Ether

    ether = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
    return ether / IP(src="10.1.0.1", dst="10.1.0.2") / UDP(sport=9999, dport=9999) / Raw(payload.encode())


CASES = [
    Case(
        "scapy.layers.ntp:NTP",
        lambda m: [
            m.NTPHeader(mode=3),
            m.NTPHeader(leap=3, version=3, mode=4, stratum=1, poll=6, precision=-20, delay=1.5, ref=1000, sent=3.9e9),
        ],
        26,
    ),
    Case(
        "scapy.contrib.bfd:BFD",
        lambda m: [m.BFD(), m.BFD(diag=3, sta=3, flags=0x38, my_discriminator=7, your_discriminator=9)],
        22,
        {"flags": GROUPED},
    ),
    Case(
        "scapy.layers.rip:RIP",
        lambda m: [
            m.RIP(cmd=2, version=2)
            / m.RIPEntry(addr="10.1.0.0", mask="255.255.0.0", nextHop="10.0.0.9", metric=3)
            / m.RIPEntry(addr="10.2.0.0", mask="255.255.0.0", metric=16)
        ],
        15,
        {"null": RESERVED},
    ),
    Case("scapy.layers.vxlan:VXLAN", lambda m: [m.VXLAN(vni=77, flags=8) / ethernet()], 4, {"flags": GROUPED}),
    Case("scapy.contrib.geneve:GENEVE", lambda m: [m.GENEVE(vni=5) / ethernet()], 8),
    Case(
        "scapy.layers.tftp:TFTP",
        lambda m: [
            m.TFTP() / m.TFTP_RRQ(filename="boot.img", mode="octet"),
            m.TFTP() / m.TFTP_ERROR(errorcode=1, errormsg="no file"),
        ],
        6,
    ),
    Case(
        "scapy.layers.radius:Radius",
        lambda m: [
            m.Radius(
                code=1,
                id=5,
                attributes=[
                    m.RadiusAttr_User_Name(value="bob"),
                    m.RadiusAttr_NAS_IP_Address(value="10.0.0.3"),
                    m.RadiusAttr_NAS_Port(value=7),
                ],
            )
        ],
        13,
    ),
    Case(
        "scapy.layers.dhcp6:DHCP6",
        lambda m: [
            m.DHCP6_Solicit(trid=5)
            / m.DHCP6OptClientId(duid=m.DUID_LL(lladdr="02:00:00:00:00:01"))
            / m.DHCP6OptElapsedTime(elapsedtime=3)
            / m.DHCP6OptOptReq(reqopts=[23, 24]),
            m.DHCP6_Reply(trid=5)
            / m.DHCP6OptServerId(duid=m.DUID_LLT(timeval=9, lladdr="02:00:00:00:00:01"))
            / m.DHCP6OptIA_NA(iaid=1, ianaopts=[m.DHCP6OptIAAddress(addr="2001:db8::1", preflft=5, validlft=6)])
            / m.DHCP6OptDNSServers(dnsservers=["2001:db8::53"]),
        ],
        34,
        {"dhcp6_opt_opt_req.reqopts": "Wireshark shows each number of the list"},
        ports=Ports([547]),
    ),
    Case(
        "scapy.contrib.mqtt:MQTT",
        lambda m: [
            m.MQTT() / m.MQTTConnect(protoname="MQTT", protolevel=4, cleansess=1, klive=60, clientId="abc"),
            m.MQTT(QOS=0) / m.MQTTPublish(topic="a/b", value=b"hi"),
        ],
        26,
        tcp=True,
    ),
    Case(
        "scapy.contrib.modbus:ModbusADURequest",
        lambda m: [m.ModbusADURequest(transId=1) / m.ModbusPDU03ReadHoldingRegistersRequest(startAddr=3, quantity=2)],
        7,
        tcp=True,
        ports=Ports(tcp=[502]),
    ),
    Case(
        "scapy.contrib.coap:CoAP",
        lambda m: [m.CoAP(type=0, code=1, msg_id=7, token=b"ab", options=[("Uri-Path", b"sensors")])],
        7,
    ),
]


@dataclass(frozen=True)
class Bytes:
    """A leaf: its name, its place in the message, its bytes or, for bits, their number, in hexadecimal."""

    name: str
    start: int
    size: int
    value: str


def leaves(pdml: str, header: int) -> Iterator[list[Bytes]]:
    """What is shown of each message."""
    for packet in ElementTree.fromstring(pdml).iter("packet"):
        protocols = [each for each in packet.iter("proto") if each.get("name") not in AROUND]
        fields = {id(each): each for protocol in protocols for each in protocol.iter("field")}.values()
        found = [(each, int(each.get("pos", 0)) - header, int(each.get("size", 0))) for each in fields]
        yield [
            Bytes(each.get("name", ""), start, size, each.get("value", ""))
            for each, start, size in found
            if each.get("value") and size and start >= 0
        ]


def has_counterpart(ours: Bytes, theirs: list[Bytes]) -> bool:
    """Whether Wireshark shows the same."""
    for each in theirs:
        if (ours.start, ours.size, ours.value) == (each.start, each.size, each.value):
            return True
        overlaps = each.start < ours.start + ours.size and ours.start < each.start + each.size
        if overlaps and max(len(ours.value), len(each.value)) <= 16 and int(ours.value, 16) == int(each.value, 16):
            return True
    return False


@pytest.mark.long
@last_tshark
@pytest.mark.parametrize("case", CASES, ids=lambda case: case.layer.partition(":")[2])
def test_generated_dissector_shows_the_same_values_as_the_builtin_one(
    case: Case, tshark: Tshark, tmp_path: Path
) -> None:
    layer = find_layer(case.layer)
    script, nothing = tmp_path / "made.lua", tmp_path / "nothing.lua"
    script.write_text(dissector_of(layer, "made", case.ports).text)
    nothing.write_text("")
    ports = case.ports or bound_ports(layer)
    packets, sent = [], 1
    for message in case.messages(importlib.import_module(layer.__module__)):
        udp = UDP(sport=ports.udp[0], dport=ports.udp[0]) if ports.udp else None
        below = TCP(sport=40000, dport=ports.tcp[0], flags="PA", seq=sent) if case.tcp else udp
        packets.append(IP(src="10.0.0.1", dst="10.0.0.2") / below / Raw(bytes(message)))
        sent += len(message)
    capture = tmp_path / "made.pcap"
    wrpcap(str(capture), packets)
    header = 40 if case.tcp else 28
    shown = leaves(tshark.run(capture, "-T", "pdml", script=script), header)
    ours = [[leaf for leaf in message if re.match(r"made\.(?!flags\.)", leaf.name)] for message in shown]
    theirs = list(leaves(tshark.run(capture, "-T", "pdml", script=nothing), header))
    alone = {
        leaf.name.removeprefix("made.")
        for mine, others in zip(ours, theirs, strict=True)
        for leaf in mine
        if not has_counterpart(leaf, others)
    }
    assert alone == set(case.alone)
    assert sum(map(len, ours)) == case.leaves
