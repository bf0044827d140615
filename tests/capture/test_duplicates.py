# SPDX-License-Identifier: GPL-2.0-or-later
"""Dropping datagrams that were captured twice."""

from __future__ import annotations

from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import CookedLinuxV2
from scapy.packet import Packet, Raw

from scapy_chitchat import Chitchat, ChitchatSynAck, NodeDigest
from scapy_chitchat.capture import notes
from tests.support.capture_files import timed_pcap_bytes
from tests.support.packets import EMPTY_ACK, SYN
from tests.support.small_captures import read_capture_bytes

SYN_ACK = bytes(Chitchat() / ChitchatSynAck(digest=[NodeDigest(node_id="a", heartbeat=3)]))


def ipv6_packet(data: bytes) -> Packet:
    return IPv6(src="fd00::1", dst="fd00::2") / UDP(sport=7280, dport=7280) / Raw(data)


def cooked(packet: Packet, direction: int) -> bytes:
    return bytes(CookedLinuxV2(proto=0x86DD, pkttype=direction) / packet)


def test_drop_duplicates_keeps_identical_syns_and_acks_without_other_evidence() -> None:
    frames = [(0.0, bytes(ipv6_packet(each))) for each in (SYN, SYN, EMPTY_ACK, EMPTY_ACK)]
    found, counters = read_capture_bytes(timed_pcap_bytes(frames), drop_duplicates=True)
    assert (found, counters.duplicates) == ([SYN, SYN, EMPTY_ACK, EMPTY_ACK], 0)


def test_repeated_syn_ack_teaches_that_copies_differ_in_their_link_header() -> None:
    seen = [cooked(ipv6_packet(each), way) for each in (SYN_ACK, SYN, SYN, EMPTY_ACK) for way in (4, 0)]
    found, counters = read_capture_bytes(timed_pcap_bytes([(0.0, each) for each in seen], 276), drop_duplicates=True)
    assert (found, counters.duplicates) == ([SYN_ACK, SYN, SYN, EMPTY_ACK], 4)
    assert list(notes(counters)) == ["4 duplicate messages skipped"]


def test_repeated_syn_ack_teaches_how_many_frames_apart_copies_are() -> None:
    frames = [bytes(ipv6_packet(each)) for each in (SYN_ACK, SYN, SYN, EMPTY_ACK) for _ in range(2)]
    found, _ = read_capture_bytes(
        timed_pcap_bytes([(index // 2 * 0.001, each) for index, each in enumerate(frames)]), drop_duplicates=True
    )
    assert found == [SYN_ACK, SYN, SYN, EMPTY_ACK]


def test_packet_seen_inside_and_outside_a_tunnel_is_a_duplicate() -> None:
    inside = ipv6_packet(SYN)
    outside = IP(src="10.0.0.1", dst="10.0.0.2") / inside
    found, counters = read_capture_bytes(
        timed_pcap_bytes([(0.0, bytes(outside)), (0.001, bytes(inside))]), drop_duplicates=True
    )
    assert (found, counters.duplicates) == ([SYN], 1)
