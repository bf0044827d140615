# SPDX-License-Identifier: GPL-2.0-or-later
"""The IP packets that we build without Scapy are the ones that Scapy builds."""

import random

import pytest
from scapy.layers.inet import IP, UDP, fragment

from scapy_chitchat.net.packets import Endpoints, ip_packets


@pytest.mark.parametrize("size", [0, 1, 2, 71, 72, 73, 500])
def test_ipv4_packets_and_fragments_match_scapys(size):
    data = random.Random(size).randbytes(size)
    packet = IP(src="127.200.3.4", dst="127.0.0.1", id=65_000) / UDP(sport=65_535, dport=7280) / data
    built = ip_packets(Endpoints("127.200.3.4", 65_535, "127.0.0.1", 7280), data, 65_000, mtu=100)
    assert list(built) == [bytes(part) for part in fragment(packet, 80)]
