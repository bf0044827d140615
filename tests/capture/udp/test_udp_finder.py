# SPDX-License-Identifier: GPL-2.0-or-later
"""Finding the UDP datagram in a frame: IP options, extension headers, unusual lengths, and nested tunnels.

The tests in headers/ cover each link type and tunnel, and test_reassembly.py covers missing and reordered fragments.
"""

import pytest
from scapy.layers.inet import IP, TCP, UDP, IPOption_Router_Alert, fragment
from scapy.layers.inet6 import (
    IPv6,
    IPv6ExtHdrDestOpt,
    IPv6ExtHdrFragment,
    IPv6ExtHdrHopByHop,
    IPv6ExtHdrRouting,
    PadN,
    fragment6,
)
from scapy.layers.l2 import Dot1Q

from scapy_chitchat.capture import notes
from scapy_chitchat.capture.headers.ethertypes import MAX_STEPS
from scapy_chitchat.capture.udp.finder import MAX_TUNNELS
from tests.support.capture_files import ETHERNET, RAW_IP, pcap_bytes
from tests.support.encapsulations import ETHERNET_FRAME, VXLAN_42, ethernet, inner_ipv4, over_ethernet, over_ip
from tests.support.packets import LARGE_SYN, SYN
from tests.support.small_captures import read_capture_bytes, read_frame

UDP_HEADER_SIZE = 8
IPV6_FRAGMENT_HEADER = 44


def ipv4(**fields):
    return IP(src="10.0.0.1", dst="10.0.0.2", **fields)


def ipv6(**fields):
    return IPv6(src="fd00::1", dst="fd00::2", **fields)


def udp(payload=SYN, **fields):
    return UDP(sport=7280, dport=7280, **fields) / payload


def in_ipip_tunnels(depth):
    packet = inner_ipv4()
    for _ in range(depth):
        packet = ipv4() / packet
    return packet


@pytest.mark.parametrize(
    "headers",
    [
        pytest.param(ipv4(options=[IPOption_Router_Alert()]), id="IPv4 option"),
        pytest.param(ipv6() / IPv6ExtHdrHopByHop(), id="hop-by-hop options"),
        pytest.param(ipv6() / IPv6ExtHdrDestOpt(options=[PadN(optdata=bytes(20))]), id="long destination options"),
        pytest.param(ipv6() / IPv6ExtHdrHopByHop() / IPv6ExtHdrRouting(addresses=["fd00::3"]), id="two extensions"),
        pytest.param(ipv6() / IPv6ExtHdrFragment() / IPv6ExtHdrDestOpt(), id="fragment header on a whole packet"),
    ],
)
def test_options_and_extension_headers_are_skipped(headers):
    datagram, _ = read_frame(headers / udp(), RAW_IP)
    assert datagram.data == SYN


@pytest.mark.parametrize(
    "packet",
    [ipv4() / TCP(), ipv6() / TCP(), ipv4(version=5) / udp()],
    ids=["TCP in IPv4", "TCP in IPv6", "IP version 5"],
)
def test_packet_that_is_not_udp_is_skipped_silently(packet):
    assert read_frame(packet, RAW_IP) == (None, [])


@pytest.mark.parametrize(
    "packet",
    [ipv4(len=0) / udp(len=UDP_HEADER_SIZE + len(SYN)), ipv6(plen=0) / udp(len=0)],
    ids=["left to the network card", "IPv6 jumbogram"],
)
def test_length_of_0_means_the_rest_of_the_frame(packet):
    datagram, _ = read_frame(packet, RAW_IP)
    assert datagram.data == SYN


def test_udp_length_overrides_a_shorter_ip_length_if_the_frame_has_the_bytes():
    """Npcap can capture a datagram before the network card fragments it, with the IP length of the first fragment."""
    datagram, _ = read_frame(ipv4(len=1500) / udp(LARGE_SYN), RAW_IP)
    assert datagram.data == LARGE_SYN


@pytest.mark.parametrize("size", [0, 5])
def test_bytes_beyond_the_udp_length_are_not_part_of_the_datagram(size):
    datagram, _ = read_frame(ipv4() / udp(b"hello world", len=UDP_HEADER_SIZE + size), RAW_IP)
    assert datagram.data == b"hello world"[:size]


def test_last_fragment_may_be_shorter_than_a_udp_header():
    payload = SYN.ljust(801, b"\0")
    first, last = fragment(ipv4() / udp(payload), fragsize=UDP_HEADER_SIZE + 800)
    assert len(last.payload) == 1
    messages, _ = read_capture_bytes(pcap_bytes([bytes(first), bytes(last)]))
    assert messages == [payload]


def test_extension_headers_before_and_after_the_ipv6_fragment_header_are_skipped():
    packet = ipv6() / IPv6ExtHdrHopByHop() / IPv6ExtHdrFragment(id=7) / IPv6ExtHdrDestOpt() / udp(LARGE_SYN)
    messages, _ = read_capture_bytes(pcap_bytes(map(bytes, fragment6(packet, 1280))))
    assert messages == [LARGE_SYN]


def test_fragments_from_different_vlans_are_not_combined():
    first, *others = fragment(ipv4() / udp(LARGE_SYN))
    frames = [ethernet() / Dot1Q(vlan=1) / first] + [ethernet() / Dot1Q(vlan=2) / other for other in others]
    messages, counters = read_capture_bytes(pcap_bytes(map(bytes, frames), ETHERNET))
    assert messages == []
    assert counters.incomplete == 2


def test_packet_with_two_fragment_headers_is_skipped_silently():
    assert read_frame(ipv6() / IPv6ExtHdrFragment() / IPv6ExtHdrFragment() / udp(), RAW_IP) == (None, [])


def test_packet_that_ends_before_an_announced_fragment_header_is_reported_as_corrupt():
    datagram, (note,) = read_frame(ipv6() / IPv6ExtHdrFragment(nh=IPV6_FRAGMENT_HEADER), RAW_IP)
    assert datagram is None
    assert "truncated or corrupt" in note


def test_message_is_found_in_max_tunnels_nested_tunnels():
    datagram, _ = read_frame(in_ipip_tunnels(MAX_TUNNELS), RAW_IP)
    assert datagram.data == SYN
    assert len(datagram.tunnel) == MAX_TUNNELS


def test_packet_in_more_than_max_tunnels_is_counted_as_too_deep():
    messages, counters = read_capture_bytes(pcap_bytes([bytes(in_ipip_tunnels(MAX_TUNNELS + 1))]))
    assert messages == []
    assert counters.too_deep == 1
    (note,) = notes(counters)
    assert "too many nested tunnels" in note


def test_packet_behind_max_steps_vlan_tags_is_counted_as_too_deep():
    frame = over_ethernet(0x8100, "0005 8100" * (MAX_STEPS - 1) + "0005 0800", inner_ipv4())
    messages, counters = read_capture_bytes(pcap_bytes([bytes(frame)], ETHERNET))
    assert messages == []
    assert counters.too_deep == 1


def test_unreadable_packets_are_counted_per_kind_of_tunnel():
    gre = bytes(over_ip(47, "0000 ffaa", bytes(20)))
    esp = bytes(over_ip(50, "", bytes(20)))
    _, counters = read_capture_bytes(pcap_bytes([gre, esp, gre], ETHERNET))
    assert counters.unknown_inside == {"GRE with protocol 0xffaa": 2, "encrypted IPsec (ESP)": 1}
    assert counters.tunnels == 3


def test_tunnel_is_recognized_by_its_source_port():
    geneve = bytes.fromhex("00 00 6558 00002a 00")
    datagram, _ = read_frame(ipv4() / UDP(sport=6081, dport=40000) / (geneve + ETHERNET_FRAME), RAW_IP)
    assert datagram.tunnel == ("geneve 42 10.0.0.1 > 10.0.0.2",)


@pytest.mark.parametrize("port", [4789, 6081, 6635], ids=["VXLAN", "Geneve", "MPLS"])
@pytest.mark.parametrize("ip_header", [ipv4(), ipv6()], ids=["IPv4", "IPv6"])  # IPv4 takes the reader's fast path
def test_message_on_a_tunnels_port_is_not_mistaken_for_a_tunnel(ip_header, port):
    datagram, _ = read_frame(ip_header / UDP(sport=port, dport=port) / SYN, RAW_IP)
    assert datagram.data == SYN
    assert datagram.tunnel == ()


def test_datagram_network_combines_the_outer_vlan_and_the_vxlan():
    vxlan = UDP(sport=40000, dport=4789) / (bytes.fromhex(VXLAN_42) + ETHERNET_FRAME)
    datagram, _ = read_frame(ethernet() / Dot1Q(vlan=5) / ipv4() / vxlan)
    assert datagram.network == "vlan 5, vxlan 42"
