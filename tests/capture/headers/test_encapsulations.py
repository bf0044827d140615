# SPDX-License-Identifier: GPL-2.0-or-later
"""Tunnels and link types, each built with Scapy: read, the session, and tshark with the dissector."""

from __future__ import annotations

import io
import struct
from pathlib import Path

import pytest
from scapy.layers.inet import IP, UDP
from scapy.packet import Packet, Raw
from scapy.sendrecv import sniff

from scapy_chitchat import ChitchatSession, read_messages
from scapy_chitchat.capture import Counters, notes
from scapy_chitchat.capture.headers.link_types import LINKS, UNREAD
from scapy_chitchat.capture.headers.tunnels import OVER_IPV4, PORTS
from scapy_chitchat.capture.udp_finder import MAX_TUNNELS
from scapy_chitchat.integration.captures import CaptureSocket
from tests.support.capture_files import ETHERNET, RAW_IP, pcap_bytes
from tests.support.commands import output_of
from tests.support.encapsulations import Encapsulation, inner_ipv4, link_type_frames, outer_ipv4, over_ip, tunnel_frames
from tests.support.packets import SYN

ALL = tunnel_frames() + link_type_frames()


@pytest.mark.parametrize("wrapped", ALL, ids=lambda each: each.name)
def test_read_messages_finds_the_message_its_source_and_its_tunnels(wrapped: Encapsulation) -> None:
    found = list(read_messages(io.BytesIO(pcap_bytes([wrapped.frame], wrapped.linktype))))
    assert [(each.data, each.source, each.tunnel) for each in found] == [(SYN, wrapped.source, wrapped.tunnel)]


@pytest.mark.parametrize("wrapped", ALL, ids=lambda each: each.name)
def test_chitchat_session_finds_the_message_and_its_tunnels(wrapped: Encapsulation) -> None:
    data = io.BytesIO(pcap_bytes([wrapped.frame], wrapped.linktype))
    (found,) = sniff(opened_socket=CaptureSocket(data), session=ChitchatSession, quiet=True)
    assert bytes(found["Chitchat"]).startswith(SYN)
    assert tuple(text.decode() for text in found.comments or ()) == wrapped.tunnel


@pytest.mark.parametrize("wrapped", ALL, ids=lambda each: each.name)
def test_frame_truncated_at_any_length_raises_nothing(wrapped: Encapsulation) -> None:
    frames = [wrapped.frame[:size] for size in range(len(wrapped.frame))]
    for each in read_messages(io.BytesIO(pcap_bytes(frames, wrapped.linktype))):
        assert each.datagram.cut or each.data == SYN


def test_every_supported_link_type_has_an_example() -> None:
    assert {each.linktype for each in ALL} >= set(LINKS) - {12, 14, 100, 119, 122, 166, 206, 229, 241}
    assert not set(LINKS) & set(UNREAD)
    assert len(tunnel_frames()) >= len(PORTS) + len(OVER_IPV4)


@pytest.mark.parametrize(
    ("linktypes", "said"),
    [
        ([281] * 15, "15 frames skipped: link type 281 (Broadcom DSA tags) is not supported"),
        ([299], "1 frame skipped: link type 299 is not supported"),
        (
            [280, 265],
            "2 frames skipped: link types 265 (Radio Data System), 280 (VPP graph dispatcher traces) are not supported",
        ),
    ],
)
def test_note_gives_the_number_and_name_of_an_unsupported_link_type(linktypes: list[int], said: str) -> None:
    counters = Counters()
    files = [io.BytesIO(pcap_bytes([bytes(60)], each)) for each in linktypes]
    assert list(read_messages(files, counters=counters)) == []
    assert list(notes(counters)) == [said]


def test_packet_in_more_than_max_tunnels_is_counted_as_too_deep() -> None:
    counters = Counters()
    assert list(read_messages(io.BytesIO(pcap_bytes([_nested(MAX_TUNNELS + 1)], ETHERNET)), counters=counters)) == []
    assert counters.too_deep == 1
    assert "too many nested tunnels" in "\n".join(notes(counters))
    (found,) = read_messages(io.BytesIO(pcap_bytes([_nested(MAX_TUNNELS)], ETHERNET)))
    assert len(found.tunnel) == MAX_TUNNELS


def _nested(depth: int) -> bytes:
    packet = inner_ipv4()
    for _ in range(depth):
        packet = outer_ipv4()[IP].copy() / packet
    return bytes(outer_ipv4().copy())[:14] + bytes(packet)


def test_note_names_the_unknown_protocol_in_a_tunnel() -> None:
    strange: Packet = outer_ipv4() / Raw(bytes.fromhex("0000ffaa") + b"x" * 20)
    strange[IP].proto = 47
    counters = Counters()
    assert list(read_messages(io.BytesIO(pcap_bytes([bytes(strange)], ETHERNET)), counters=counters)) == []
    assert list(notes(counters)) == ["1 packet skipped: cannot look inside GRE with protocol 0xffaa"]


ENCRYPTED = {
    "a WireGuard handshake": (51820, b"\1\0\0\0" + bytes(range(60)), "WireGuard"),
    "Cilium's WireGuard": (51871, b"\4\0\0\0" + bytes(range(60)), "WireGuard"),
    "ESP in UDP": (4500, b"\xc1\x02\x03\x04\0\0\0\1" + bytes(range(60)), "IPsec"),
    "a NAT keepalive": (4500, b"\xff", "IPsec"),
}


def _udp(port: int, payload: bytes) -> bytes:
    return bytes(IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=40000, dport=port) / Raw(payload))


@pytest.mark.parametrize("jobs", [1, 2])
@pytest.mark.parametrize("name", ENCRYPTED)
def test_read_reports_an_encrypted_tunnel_instead_of_suggesting_port(name: str, jobs: int, tmp_path: Path) -> None:
    port, payload, tunnel = ENCRYPTED[name]
    path = tmp_path / "encrypted.pcap"
    path.write_bytes(pcap_bytes([_udp(port, payload)], RAW_IP))
    said = output_of("read", "--jobs", jobs, path)
    assert f"(1 UDP datagram); the traffic looks like encrypted {tunnel}" in said
    assert "--port" not in said


def test_read_still_suggests_port_if_only_some_traffic_is_encrypted(tmp_path: Path) -> None:
    path = tmp_path / "mixed.pcap"
    path.write_bytes(pcap_bytes([_udp(4500, b"\xff"), _udp(9999, b"sealed")], RAW_IP))
    said = output_of("read", path)
    assert "some of the traffic looks like encrypted IPsec" in said
    assert "--port" in said


@pytest.mark.parametrize("port", [4500, 51871])
def test_signed_message_on_an_encrypted_tunnels_port_is_an_ordinary_datagram(port: int) -> None:
    signed = pcap_bytes([_udp(port, b"\4\0\0\0" + SYN)], RAW_IP)
    (found,) = read_messages(io.BytesIO(signed), skip_bytes=4)
    assert found.data == SYN
    counters = Counters()
    assert list(read_messages(io.BytesIO(signed), counters=counters)) == []
    assert (counters.datagrams, counters.other, counters.tunnels) == (1, 1, 0)


def test_message_on_a_vxlan_port_is_not_mistaken_for_a_tunnel() -> None:
    frame = bytes(IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=4789, dport=8472) / Raw(SYN))
    (found,) = read_messages(io.BytesIO(pcap_bytes([frame], RAW_IP)))
    assert (found.data, found.tunnel) == (SYN, ())


def wireless(control: int, flags: int) -> bytes:
    """An 802.11 frame with SNAP and IP behind 24 bytes of header, whatever the header says."""
    return bytes([control, flags, 0, 0]) + bytes(20) + bytes.fromhex("aaaa03000000 0800") + bytes(inner_ipv4())


def gre(flags: int, kind: int = 0x0800) -> bytes:
    return bytes(over_ip(47, struct.pack(">HH", flags, kind), inner_ipv4()))


NOT_OPENED = {
    "GRE of a version that does not exist": (1, gre(2)),
    "GRE with a source route": (1, gre(0x4000)),
    "GRE of version 1 without PPP": (1, gre(1)),
    "802.11 that is encrypted": (105, wireless(0x08, 0x40)),
    "802.11 that manages": (105, wireless(0x00, 0)),
    "802.11 that controls": (105, wireless(0x04, 0)),
    "802.11 without data": (105, wireless(0x48, 0)),
}


@pytest.mark.parametrize("name", NOT_OPENED)
def test_gre_or_wireless_header_with_unsupported_flags_is_skipped(name: str) -> None:
    linktype, frame = NOT_OPENED[name]
    assert list(read_messages(io.BytesIO(pcap_bytes([frame], linktype)))) == []


def test_gre_or_wireless_header_with_ordinary_flags_is_read() -> None:
    for linktype, frame in ((1, gre(0)), (105, wireless(0x08, 0))):
        (found,) = read_messages(io.BytesIO(pcap_bytes([frame], linktype)))
        assert found.data == SYN
