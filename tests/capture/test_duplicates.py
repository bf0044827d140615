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


def packet6(data: bytes) -> Packet:
    return IPv6(src="fd00::1", dst="fd00::2") / UDP(sport=7280, dport=7280) / Raw(data)


def cooked(packet: Packet, direction: int) -> bytes:
    return bytes(CookedLinuxV2(proto=0x86DD, pkttype=direction) / packet)


def test_what_may_be_two_messages_is_kept() -> None:
    frames = [(0.0, bytes(packet6(each))) for each in (SYN, SYN, EMPTY_ACK, EMPTY_ACK)]
    found, counters = read_capture_bytes(timed_pcap_bytes(frames), drop_duplicates=True)
    assert (found, counters.duplicates) == ([SYN, SYN, EMPTY_ACK, EMPTY_ACK], 0)


def test_equal_syn_acks_prove_a_doubled_capture_and_link_headers_tell_the_pairs() -> None:
    seen = [cooked(packet6(each), way) for each in (SYN_ACK, SYN, SYN, EMPTY_ACK) for way in (4, 0)]
    found, counters = read_capture_bytes(timed_pcap_bytes([(0.0, each) for each in seen], 276), drop_duplicates=True)
    assert (found, counters.duplicates) == ([SYN_ACK, SYN, SYN, EMPTY_ACK], 4)
    assert list(notes(counters)) == ["4 duplicate messages skipped"]


def test_where_nothing_else_tells_the_pairs_the_distance_does() -> None:
    frames = [bytes(packet6(each)) for each in (SYN_ACK, SYN, SYN, EMPTY_ACK) for _ in range(2)]
    found, _ = read_capture_bytes(
        timed_pcap_bytes([(index // 2 * 0.001, each) for index, each in enumerate(frames)]), drop_duplicates=True
    )
    assert found == [SYN_ACK, SYN, SYN, EMPTY_ACK]


def test_a_packet_seen_inside_and_outside_of_a_tunnel_is_one() -> None:
    inside = packet6(SYN)
    outside = IP(src="10.0.0.1", dst="10.0.0.2") / inside
    found, counters = read_capture_bytes(
        timed_pcap_bytes([(0.0, bytes(outside)), (0.001, bytes(inside))]), drop_duplicates=True
    )
    assert (found, counters.duplicates) == ([SYN], 1)
