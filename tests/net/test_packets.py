# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``ip_packets``, which builds UDP packets and fragments without Scapy. Scapy serves as the reference."""

import random

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment, fragment6

from scapy_chitchat import read_messages
from scapy_chitchat.net.packets import Endpoints, ip_packets
from scapy_chitchat.wire.protocol import MAX_DATAGRAM
from tests.support.capture_files import pcap_bytes
from tests.support.packets import LARGE_SYN

# These large numbers make the checksums carry.
IPV4_ENDPOINTS = Endpoints("127.200.3.4", 65_535, "127.0.0.1", 7280)
IPV6_ENDPOINTS = Endpoints("::1", 65_535, "fe80::2", 7280)
IDENT = 65_000


def random_data(size):
    return random.Random(size).randbytes(size)


def ipv4_header():
    return IP(src=IPV4_ENDPOINTS.source, dst=IPV4_ENDPOINTS.destination, id=IDENT)


def ipv6_header():
    return IPv6(src=IPV6_ENDPOINTS.source, dst=IPV6_ENDPOINTS.destination)


def udp(data):
    return UDP(sport=65_535, dport=7280) / data


@pytest.mark.parametrize("size", [0, 1, 2, 3, MAX_DATAGRAM])  # an odd size needs padding for the checksum
@pytest.mark.parametrize(
    ("endpoints", "header"), [(IPV4_ENDPOINTS, ipv4_header), (IPV6_ENDPOINTS, ipv6_header)], ids=["IPv4", "IPv6"]
)
def test_unfragmented_packet_has_the_same_lengths_and_checksums_as_scapys(endpoints, header, size):
    data = random_data(size)
    assert list(ip_packets(endpoints, data, IDENT)) == [bytes(header() / udp(data))]


@pytest.mark.parametrize("size", [71, 72, 73, 500])  # 72 bytes fill the MTU
def test_ipv4_fragments_match_scapys(size):
    data = random_data(size)
    expected = fragment(ipv4_header() / udp(data), fragsize=80)  # Scapy's size doesn't include the IP header
    assert list(ip_packets(IPV4_ENDPOINTS, data, IDENT, mtu=100)) == list(map(bytes, expected))


@pytest.mark.parametrize("size", [1453, 5000])  # 1,452 bytes fill the MTU
def test_ipv6_fragments_match_scapys(size):
    data = random_data(size)
    expected = fragment6(ipv6_header() / IPv6ExtHdrFragment(id=IDENT) / udp(data), 1500)
    assert list(ip_packets(IPV6_ENDPOINTS, data, IDENT, mtu=1500)) == list(map(bytes, expected))


@pytest.mark.parametrize("endpoints", [IPV4_ENDPOINTS, IPV6_ENDPOINTS], ids=["IPv4", "IPv6"])
def test_fragments_fit_the_mtu_and_can_be_reassembled(tmp_path, endpoints):
    fragments = list(ip_packets(endpoints, LARGE_SYN, IDENT, mtu=1500))
    assert max(map(len, fragments)) <= 1500
    (tmp_path / "fragments.pcap").write_bytes(pcap_bytes(fragments))
    assert [captured.data for captured in read_messages(tmp_path / "fragments.pcap")] == [LARGE_SYN]
