# SPDX-License-Identifier: GPL-2.0-or-later
"""A tunnel packet without a payload is not damaged, but one that lacks its payload in the capture is."""

from __future__ import annotations

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.packet import Packet

from scapy_chitchat.capture import DatagramReader, Frame, notes

RAW_IP = 101
HEADERS = {
    "PPTP acknowledgement": (IP(proto=47), "2081880b 00000007 00000003"),
    "GRE": (IP(proto=47), "00000800"),
    "GRE with a key, over IPv6": (IPv6(nh=47), "200086dd 00000001"),
    "ERSPAN": (IP(proto=47), "100088be 00000001 10000001 00000000"),
    "EtherIP": (IP(proto=97), "3000"),
    "L2TP version 2": (IP() / UDP(sport=1701, dport=1701), "0002 0001 0001"),
    "VXLAN": (IP() / UDP(sport=5000, dport=4789), "08000000 00000100"),
    "Geneve": (IP() / UDP(sport=5000, dport=6081), "00806558 00000100"),
}


def notes_about(packet: Packet, cut: int = 0) -> str:
    data = bytes(packet)
    reader = DatagramReader()
    assert reader.read(Frame(1, 0, 0, RAW_IP, data[: len(data) - cut], len(data))) is None
    return "\n".join(notes(reader.counters))


@pytest.mark.parametrize("name", HEADERS)
def test_tunnel_without_a_payload_is_only_reported_if_it_was_truncated(name: str) -> None:
    outer, header = HEADERS[name]
    assert notes_about(outer / bytes.fromhex(header)) == ""
    assert "truncated or corrupt" in notes_about(outer / (bytes.fromhex(header) + bytes(40)), cut=40)


def test_gre_keepalive_and_its_answer_get_no_note() -> None:
    answer = IP(proto=47) / bytes(4)
    assert notes_about(answer) == ""
    assert notes_about(IP(proto=47) / bytes.fromhex("00000800") / answer) == ""


def test_datagram_that_only_starts_like_a_tunnel_is_not_decapsulated() -> None:
    data = bytes.fromhex("002f0000 00070800") + bytes(40)  # GUE, and then GRE of a version that does not exist
    frame = bytes(IP() / UDP(sport=5000, dport=6080) / data)
    datagram = DatagramReader().read(Frame(1, 0, 0, RAW_IP, frame, len(frame)))
    assert datagram
    assert (datagram.data, datagram.tunnel) == (data, ())
