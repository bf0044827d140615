# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests dissectors that are generated from Scapy's own layers against Wireshark's dissectors for the same protocols.

Each of our fields needs a counterpart, which is a field of Wireshark's with the same bytes, or an overlapping one with
the same number. The cases list the exceptions, and the reason for each.
"""

import importlib
import xml.etree.ElementTree as ElementTree
from collections.abc import Callable
from dataclasses import dataclass, field

import pytest
from scapy.layers.inet import IP, TCP, UDP
from scapy.layers.l2 import Ether
from scapy.packet import Raw
from scapy.utils import wrpcap

from scapy_chitchat.wireshark.generic import dissector_of, find_layer
from scapy_chitchat.wireshark.translator.dissector import Ports, bound_ports
from tests.support.tsharks import all_tsharks

OUTER_PROTOCOLS = {"geninfo", "frame", "raw", "ip", "udp", "tcp"}
GROUPED_DIFFERENTLY = "Wireshark groups these bits differently"


@dataclass(frozen=True)
class Case:
    layer: str
    messages: Callable
    """Builds some messages, given the module that defines the layer."""
    field_count: int
    """How many fields our dissector shows in all the messages together."""
    unmatched: dict[str, str] = field(default_factory=dict)
    """Our fields that have no counterpart, and why."""
    tcp: bool = False
    ports: Ports | None = None
    """The ports to use if Scapy doesn't bind the layer itself to any."""

    def __str__(self):
        return self.layer.partition(":")[2]


def inner_frame():
    ethernet = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
    return ethernet / IP(src="10.1.0.1", dst="10.1.0.2") / UDP(sport=9999, dport=9999) / Raw(b"hello")


CASES = [
    Case(
        "scapy.layers.ntp:NTP",
        lambda module: [
            module.NTPHeader(mode=3),
            module.NTPHeader(
                leap=3, version=3, mode=4, stratum=1, poll=6, precision=-20, delay=1.5, ref=1000, sent=3.9e9
            ),
        ],
        field_count=26,
    ),
    Case(
        "scapy.contrib.bfd:BFD",
        lambda module: [module.BFD(), module.BFD(diag=3, sta=3, flags=0x38, my_discriminator=7, your_discriminator=9)],
        field_count=22,
        unmatched={"flags": GROUPED_DIFFERENTLY},
    ),
    Case(
        "scapy.layers.rip:RIP",
        lambda module: [
            module.RIP(cmd=2, version=2)
            / module.RIPEntry(addr="10.1.0.0", mask="255.255.0.0", nextHop="10.0.0.9", metric=3)
            / module.RIPEntry(addr="10.2.0.0", mask="255.255.0.0", metric=16)
        ],
        field_count=15,
        unmatched={"null": "Wireshark doesn't show reserved bytes"},
    ),
    Case(
        "scapy.layers.vxlan:VXLAN",
        lambda module: [module.VXLAN(vni=77, flags=8) / inner_frame()],
        field_count=4,
        unmatched={"flags": GROUPED_DIFFERENTLY},
    ),
    Case("scapy.contrib.geneve:GENEVE", lambda module: [module.GENEVE(vni=5) / inner_frame()], field_count=8),
    Case(
        "scapy.layers.tftp:TFTP",
        lambda module: [
            module.TFTP() / module.TFTP_RRQ(filename="boot.img", mode="octet"),
            module.TFTP() / module.TFTP_ERROR(errorcode=1, errormsg="no file"),
        ],
        field_count=6,
    ),
    Case(
        "scapy.layers.radius:Radius",
        lambda module: [
            module.Radius(
                code=1,
                id=5,
                attributes=[
                    module.RadiusAttr_User_Name(value="bob"),
                    module.RadiusAttr_NAS_IP_Address(value="10.0.0.3"),
                    module.RadiusAttr_NAS_Port(value=7),
                ],
            )
        ],
        field_count=13,
    ),
    Case(
        "scapy.layers.dhcp6:DHCP6",
        lambda module: [
            module.DHCP6_Solicit(trid=5)
            / module.DHCP6OptClientId(duid=module.DUID_LL(lladdr="02:00:00:00:00:01"))
            / module.DHCP6OptElapsedTime(elapsedtime=3)
            / module.DHCP6OptOptReq(reqopts=[23, 24]),
            module.DHCP6_Reply(trid=5)
            / module.DHCP6OptServerId(duid=module.DUID_LLT(timeval=9, lladdr="02:00:00:00:00:01"))
            / module.DHCP6OptIA_NA(
                iaid=1, ianaopts=[module.DHCP6OptIAAddress(addr="2001:db8::1", preflft=5, validlft=6)]
            )
            / module.DHCP6OptDNSServers(dnsservers=["2001:db8::53"]),
        ],
        field_count=34,
        unmatched={"dhcp6_opt_opt_req.reqopts": "Wireshark shows each number in the list separately"},
        ports=Ports([547]),
    ),
    Case(
        "scapy.contrib.mqtt:MQTT",
        lambda module: [
            module.MQTT() / module.MQTTConnect(protoname="MQTT", protolevel=4, cleansess=1, klive=60, clientId="abc"),
            module.MQTT(QOS=0) / module.MQTTPublish(topic="a/b", value=b"hi"),
        ],
        field_count=26,
        tcp=True,
    ),
    Case(
        "scapy.contrib.modbus:ModbusADURequest",
        lambda module: [
            module.ModbusADURequest(transId=1) / module.ModbusPDU03ReadHoldingRegistersRequest(startAddr=3, quantity=2)
        ],
        field_count=7,
        tcp=True,
        ports=Ports(tcp=[502]),
    ),
    Case(
        "scapy.contrib.coap:CoAP",
        lambda module: [module.CoAP(type=0, code=1, msg_id=7, token=b"ab", options=[("Uri-Path", b"sensors")])],
        field_count=7,
    ),
]


@dataclass(frozen=True)
class ShownField:
    name: str
    start: int
    size: int
    hex_value: str
    """The field's bytes or, if it only has some of their bits, its value."""

    def matches(self, other):
        if (self.start, self.size, self.hex_value) == (other.start, other.size, other.hex_value):
            return True
        overlaps = other.start < self.start + self.size and self.start < other.start + other.size
        fit_in_64_bits = max(len(self.hex_value), len(other.hex_value)) <= 16
        return overlaps and fit_in_64_bits and int(self.hex_value, 16) == int(other.hex_value, 16)


def fields_by_message(pdml, header_size):
    """Return the fields of each message in tshark's PDML, with their offsets counted from the start of the message."""
    messages = []
    for packet in ElementTree.fromstring(pdml).iter("packet"):
        protocols = [protocol for protocol in packet.iter("proto") if protocol.get("name") not in OUTER_PROTOCOLS]
        # Protocols can be nested, in which case we come across their fields twice.
        elements = dict.fromkeys(element for protocol in protocols for element in protocol.iter("field"))
        fields = (
            ShownField(
                name=element.get("name", ""),
                start=int(element.get("pos", 0)) - header_size,
                size=int(element.get("size", 0)),
                hex_value=element.get("value", ""),
            )
            for element in elements
        )
        messages.append([shown for shown in fields if shown.hex_value and shown.size and shown.start >= 0])
    return messages


def write_capture(path, case, layer):
    ports = case.ports or bound_ports(layer)
    packets, sequence_number = [], 1
    for message in case.messages(importlib.import_module(layer.__module__)):
        if case.tcp:
            transport = TCP(sport=40000, dport=ports.tcp[0], flags="PA", seq=sequence_number)
        else:
            transport = UDP(sport=ports.udp[0], dport=ports.udp[0])
        packets.append(IP(src="10.0.0.1", dst="10.0.0.2") / transport / Raw(bytes(message)))
        sequence_number += len(message)
    wrpcap(str(path), packets)
    return path


def is_compared(shown):
    """Return whether a field is ours, and isn't one of the single flags below a FlagsField."""
    return shown.name.startswith("ours.") and not shown.name.startswith("ours.flags.")


def pair_cases_with_tsharks():
    """Make MQTT, which has both TCP and payload dispatch, a quick test. The others run in the newest tshark."""
    first, last = all_tsharks()[0], all_tsharks()[-1]
    for case in CASES:
        if str(case) == "MQTT":
            yield pytest.param(*first.values, case, marks=first.marks, id=str(case))
        else:
            yield pytest.param(*last.values, case, marks=[*last.marks, pytest.mark.long], id=str(case))


@pytest.mark.parametrize(("tshark", "case"), list(pair_cases_with_tsharks()))
def test_generated_dissector_shows_the_same_values_as_the_builtin_one(tshark, case, tmp_path):
    layer = find_layer(case.layer)
    capture = write_capture(tmp_path / "sample.pcap", case, layer)
    our_script, empty_script = tmp_path / "ours.lua", tmp_path / "empty.lua"
    our_script.write_text(dissector_of(layer, "ours", case.ports).text, "utf-8")
    empty_script.touch()
    header_size = len(IP() / (TCP() if case.tcp else UDP()))

    with_script = fields_by_message(tshark.run(capture, "-T", "pdml", script=our_script), header_size)
    builtin = fields_by_message(tshark.run(capture, "-T", "pdml", script=empty_script), header_size)

    ours = [list(filter(is_compared, fields)) for fields in with_script]
    unmatched = {
        our_field.name.removeprefix("ours.")
        for our_fields, builtin_fields in zip(ours, builtin, strict=True)
        for our_field in our_fields
        if not any(map(our_field.matches, builtin_fields))
    }
    assert unmatched == set(case.unmatched)
    assert sum(map(len, ours)) == case.field_count
