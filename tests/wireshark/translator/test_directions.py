# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a generated dissector only decodes the direction for which its layer is bound to a port."""

import pytest
from scapy.fields import ByteField
from scapy.layers.dns import DNS
from scapy.layers.inet import IP, TCP, UDP
from scapy.packet import Packet, bind_bottom_up

from scapy_chitchat.wireshark.generic import dissector_of
from scapy_chitchat.wireshark.translator.dissector import Ports
from tests.support.capture_files import pcap_bytes
from tests.support.dissecting import field_values
from tests.support.toy_protocol import toy_protocol
from tests.support.tsharks import every_tshark

pytestmark = every_tshark

SERVER, OTHER_SERVER, CLIENT = 7777, 7778, 40000


class Question(Packet):
    fields_desc = [ByteField("number", 0)]


class Reply(Packet):
    fields_desc = [ByteField("result", 0)]


@pytest.fixture(autouse=True)
def _temporary_bindings(monkeypatch):
    for transport in (UDP, TCP):
        monkeypatch.setattr(transport, "payload_guess", list(transport.payload_guess))


@pytest.fixture
def protocols(tshark, tmp_path):
    """A function that loads dissectors in order, and returns the Protocol column of some UDP or TCP packets."""

    def read(dissectors, packets, *options):
        script, capture = tmp_path / "all.lua", tmp_path / "packets.pcap"
        script.write_text("".join(f"do\n{dissector.text}end\n" for dissector in dissectors), "utf-8")
        capture.write_bytes(pcap_bytes(bytes(IP(src="10.0.0.1", dst="10.0.0.2") / packet) for packet in packets))
        return [name for (name,) in field_values(tshark, capture, "_ws.col.Protocol", options=options, script=script)]

    return read


def both_ways(transport, payload=b"x", server=SERVER):
    """Return a packet to the server, and one from it to another client."""
    flags = {"flags": "A"} if transport is TCP else {}  # Wireshark would take the sender of a SYN for the client
    headers = [transport(sport=CLIENT, dport=server, **flags), transport(sport=server, dport=CLIENT + 1, **flags)]
    return [header / payload for header in headers]


@pytest.mark.parametrize("layers", [(Question, Reply), pytest.param((Reply, Question), marks=pytest.mark.long)])
def test_request_and_response_dissectors_share_a_port(protocols, layers):
    for transport in (UDP, TCP):
        bind_bottom_up(transport, Question, dport=SERVER)
        bind_bottom_up(transport, Reply, sport=SERVER)
    assert protocols(map(dissector_of, layers), both_ways(UDP) + both_ways(TCP)) == ["QUESTION", "REPLY"] * 2


@pytest.mark.long
def test_each_transport_has_its_own_direction(protocols):
    bind_bottom_up(UDP, Question, dport=SERVER)
    bind_bottom_up(TCP, Question, sport=SERVER)
    packets = both_ways(UDP) + both_ways(TCP)
    assert protocols([dissector_of(Question)], packets) == ["QUESTION", "UDP", "TCP", "QUESTION"]


@pytest.mark.long
def test_port_option_and_decode_as_cover_both_directions(protocols):
    bind_bottom_up(UDP, Question, dport=SERVER)
    assert protocols([dissector_of(Question, ports=Ports([SERVER]))], both_ways(UDP)) == ["QUESTION"] * 2
    decode_as = ("-d", f"udp.port=={OTHER_SERVER},question")
    assert protocols([dissector_of(Question)], both_ways(UDP, server=OTHER_SERVER), *decode_as) == ["QUESTION"] * 2


@pytest.mark.long
def test_layer_made_of_chitchat_fields_respects_its_direction(protocols):
    toy = toy_protocol()
    bind_bottom_up(UDP, toy.root, dport=SERVER)
    bind_bottom_up(UDP, Reply, sport=SERVER)
    dissectors = [dissector_of(Reply), dissector_of(toy.root, "toy")]
    assert protocols(dissectors, both_ways(UDP, bytes(toy.message()))) == ["toy", "REPLY"]


@pytest.mark.long
def test_builtin_dissector_gets_the_other_direction_over_udp_but_not_over_tcp(protocols):
    """Some of Wireshark's TCP dissectors crash when Lua calls them."""
    bind_bottom_up(UDP, Question, dport=53)
    bind_bottom_up(TCP, Question, dport=21)  # FTP
    packets = both_ways(UDP, DNS(), server=53) + both_ways(TCP, b"220 Hello\r\n", server=21)
    assert protocols([dissector_of(Question)], packets) == ["QUESTION", "DNS", "QUESTION", "TCP"]


@pytest.mark.long
def test_heuristic_does_not_take_over_the_conversation_after_a_reply(protocols):
    bind_bottom_up(UDP, Question, dport=SERVER)
    stun = bytes.fromhex("0001 0000 2112a442") + bytes(12)
    question, reply = UDP(sport=CLIENT, dport=SERVER) / stun, UDP(sport=SERVER, dport=CLIENT) / stun
    assert protocols([dissector_of(Question)], [question, reply, question]) == ["QUESTION", "UDP", "QUESTION"]


def between(transport, source, destination, payload=b"x", offset=0):
    details = {"flags": "A", "seq": offset} if transport is TCP else {}
    return transport(sport=source, dport=destination, **details) / payload


@pytest.mark.long
@pytest.mark.parametrize("layers", [(Question, Reply), (Reply, Question)])
@pytest.mark.parametrize(("side", "expected"), [("dport", ["QUESTION", "REPLY"]), ("sport", ["REPLY", "QUESTION"])])
@pytest.mark.parametrize("lower", [SERVER, 5000], ids=["free port", "port of a built-in dissector"])
def test_dissectors_on_two_fixed_ports_each_get_their_direction(protocols, layers, side, expected, lower):
    packets = []
    for transport in (UDP, TCP):
        bind_bottom_up(transport, Question, **{side: lower})
        bind_bottom_up(transport, Reply, **{side: OTHER_SERVER})
        for offset in range(2):
            packets.append(between(transport, OTHER_SERVER, lower, offset=offset))
            packets.append(between(transport, lower, OTHER_SERVER, offset=offset))
    assert protocols(map(dissector_of, layers), packets) == expected * 4


@pytest.mark.long
def test_builtin_dissector_of_the_other_port_gets_the_other_direction(protocols):
    bind_bottom_up(UDP, Question, dport=SERVER - 5000)
    bind_bottom_up(TCP, Question, dport=SERVER)
    packets = [between(UDP, SERVER - 5000, 5353, DNS()), between(TCP, SERVER, 8080, b"GET / HTTP/1.1\r\n\r\n")]
    assert protocols([dissector_of(Question)], packets) == ["MDNS", "HTTP"]


@pytest.mark.long
def test_heuristic_does_not_get_a_datagram_that_neither_port_is_bound_for(protocols):
    bind_bottom_up(UDP, Question, dport=SERVER)
    bind_bottom_up(UDP, Reply, sport=OTHER_SERVER)
    stun = bytes.fromhex("0001 0000 2112a442") + bytes(12)
    packets = [between(UDP, SERVER, OTHER_SERVER, stun), between(UDP, OTHER_SERVER, SERVER, stun)]
    assert protocols(map(dissector_of, (Question, Reply)), packets) == ["UDP", "QUESTION"]
