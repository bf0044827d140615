# SPDX-License-Identifier: GPL-2.0-or-later
"""Telling messages from other datagrams: signed, encrypted, old or truncated ones."""

from __future__ import annotations

import struct

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.vxlan import VXLAN
from scapy.packet import Raw

from scapy_chitchat.capture import notes
from scapy_chitchat.net.addresses import address_text
from tests.support.capture_files import START_SECONDS, timed_pcap_bytes
from tests.support.encapsulations import IPV4_FRAME
from tests.support.packets import SYN
from tests.support.small_captures import read_capture_bytes


def udp_on_port(port: int, data: bytes) -> bytes:
    return bytes(IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=port, dport=port) / Raw(data))


def test_signed_message_gives_a_note_that_suggests_skip_bytes() -> None:
    data = timed_pcap_bytes([(0, udp_on_port(7280, b"\xaa" * 64 + SYN))])
    found, counters = read_capture_bytes(data)
    assert found == []
    assert list(notes(counters)) == [
        "1 datagram skipped on a chitchat port: a message starts after 64 bytes, so try --skip-bytes 64"
    ]
    assert read_capture_bytes(data, skip_bytes=64)[0] == [SYN]


def test_message_on_an_unselected_port_is_skipped_without_a_note() -> None:
    found, counters = read_capture_bytes(timed_pcap_bytes([(0, udp_on_port(7280, SYN))]), ports=[53])
    assert found == []
    assert list(notes(counters)) == []


def test_unwrap_decrypts_messages_and_skips_datagrams_by_returning_none() -> None:
    frames = [(0.0, udp_on_port(7280, bytes(each ^ 0x55 for each in SYN))), (0.0, udp_on_port(7280, b"\xff"))]

    def unwrap(data: bytes) -> bytes | None:
        return None if data == b"\xff" else bytes(each ^ 0x55 for each in data)

    found, counters = read_capture_bytes(timed_pcap_bytes(frames), unwrap=unwrap)
    assert (found, counters.other) == ([SYN], 1)


@pytest.mark.parametrize(("port", "said"), [(7280, 1), (7282, 1), (10000, 0), (9999, 0)])
def test_foreign_datagram_is_only_reported_on_ports_7280_and_7282(port: int, said: int) -> None:
    _, counters = read_capture_bytes(timed_pcap_bytes([(0, udp_on_port(port, b"\xffsomething else"))]))
    assert len(list(notes(counters))) == said


NAMED = b"\x06\0node-0"
RUN, PLACE, VERSIONS = bytes(8), b"\x04\x7f\0\0\1\x70\x1c", bytes(16)


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"\0\1\0" + NAMED + RUN + PLACE + VERSIONS + b"\1\0c", 1),
        (b"\1\1\0" + NAMED + PLACE + VERSIONS, 1),
        (bytes.fromhex("000100002112a442") + bytes(12), 0),
        (bytes.fromhex("000100442112a442") + bytes(80), 0),
        (bytes.fromhex("010100442112a442") + bytes(80), 0),
        (b"\0" * 40, 0),
        (b"\3", 0),
    ],
    ids=["0.7", "0.5", "STUN request", "STUN request with attributes", "STUN answer", "zeros", "one byte"],
)
def test_message_from_before_chitchat_0_8_is_counted_as_old(data: bytes, said: int) -> None:
    found, counters = read_capture_bytes(timed_pcap_bytes([(0, udp_on_port(10000, data))]))
    assert (found, counters.old) == ([], said)
    assert ["older than 0.8" in line for line in notes(counters)] == [True] * said


def in_vxlan(snap: int) -> bytes:
    """A message in VXLAN, of whose packet a traffic mirror sends only the start."""
    return bytes(
        IP(src="10.0.0.8", dst="10.0.0.9") / UDP(sport=4789, dport=4789) / VXLAN(vni=1) / bytes(IPV4_FRAME)[:snap]
    )


def test_truncation_by_a_traffic_mirror_is_not_blamed_on_the_snap_length() -> None:
    mirrored = in_vxlan(len(IPV4_FRAME) - 4)
    _, counters = read_capture_bytes(timed_pcap_bytes([(0, mirrored)]))
    (note,) = notes(counters)
    assert note.startswith("1 message truncated before reaching the capture")
    assert "mirror session's packet length" in note
    record = struct.pack("<IIII", START_SECONDS, 0, len(mirrored) - 4, len(mirrored))
    _, counters = read_capture_bytes(timed_pcap_bytes([]) + record + mirrored[:-4])
    assert list(notes(counters)) == ["1 message truncated by the capture's snap length: capture with -s 0"]


@pytest.mark.parametrize("kept", [0, 1, 2, 3])
def test_datagram_truncated_within_its_header_is_reported_as_truncated(kept: int) -> None:
    packet = udp_on_port(7280, SYN)
    record = struct.pack("<IIII", START_SECONDS, 0, 28 + kept, len(packet))
    _, counters = read_capture_bytes(timed_pcap_bytes([]) + record + packet[: 28 + kept])
    assert list(notes(counters)) == ["1 message truncated by the capture's snap length: capture with -s 0"]


@pytest.mark.parametrize(
    ("raw", "text"),
    [
        ("00000000000000000000000000030001", "::3:1"),
        ("00000000000000000000000000000001", "::1"),
        ("00000000000000000000000000000000", "::"),
        ("00000000000000000000ffff0a000001", "::ffff:10.0.0.1"),
        ("20010db8000000010001000100010001", "2001:db8:0:1:1:1:1:1"),
        ("fd000000000000000000000000000001", "fd00::1"),
    ],
)
def test_address_text_formats_ipv6_like_a_real_node(raw: str, text: str) -> None:
    assert address_text(bytes.fromhex(raw)) == text
