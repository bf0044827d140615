# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests which frames pass the capture filter.

The filter has two forms: a BPF program for the kernel, and an expression for dumpcap and tcpdump. The two classes at
the end run every test on each of them.
"""

import subprocess
from contextlib import closing
from itertools import takewhile

import pytest
from scapy.layers.inet import IP, UDP, IPOption_Router_Alert
from scapy.layers.inet6 import IPv6, IPv6ExtHdrDestOpt, IPv6ExtHdrFragment
from scapy.layers.l2 import Dot1AD, Dot1Q

from scapy_chitchat.capture.headers.tunnels import VXLAN_START
from scapy_chitchat.capture.sniffing.bpf import udp_expression
from scapy_chitchat.capture.sniffing.packet_socket import PacketSocket
from scapy_chitchat.net.packets import PROTOCOL_UDP
from tests.support.capture_files import ETHERNET, pcap_bytes
from tests.support.encapsulations import ETHERNET_TUNNELS
from tests.support.lab import ETHER_TO_HOST, IPV4_TO_HOST, IPV6_TO_HOST
from tests.support.programs import needs_programs
from tests.support.small_captures import frames_in

GOSSIP_PORT, OTHER_PORT = 7280, 5353
EXPERIMENTAL_PROTOCOL = 253
IPV4 = ETHER_TO_HOST / IPV4_TO_HOST
IPV6 = ETHER_TO_HOST / IPV6_TO_HOST


def ipv4_with(**fields):
    return ETHER_TO_HOST / IP(src=IPV4_TO_HOST.src, dst=IPV4_TO_HOST.dst, **fields)


def ipv6_with(**fields):
    return ETHER_TO_HOST / IPv6(src=IPV6_TO_HOST.src, dst=IPV6_TO_HOST.dst, **fields)


def udp_to(port):
    return UDP(sport=40000, dport=port) / bytes(16)


class FilterTests:
    """``accepted`` takes a dict of frames, and returns the names of those that pass the filter."""

    @pytest.fixture
    def accepted(self, apply_filter):
        def accepted(frames, *, ports=(GOSSIP_PORT,), tunnels=False):
            captured = apply_filter([bytes(frame) for frame in frames.values()], ports, tunnels)
            return [name for name, frame in frames.items() if bytes(frame) in captured]

        return accepted

    @pytest.mark.parametrize(
        "headers",
        [IPV4, ipv4_with(options=[IPOption_Router_Alert()]), IPV6],
        ids=["IPv4", "IPv4 with options", "IPv6"],
    )
    def test_filter_accepts_udp_from_or_to_the_port(self, accepted, headers):
        frames = {
            "to the port": headers / udp_to(GOSSIP_PORT),
            "from the port": headers / UDP(sport=GOSSIP_PORT, dport=40000),
            "other ports": headers / udp_to(OTHER_PORT),
        }
        assert accepted(frames) == ["to the port", "from the port"]

    def test_filter_without_ports_accepts_all_udp_but_no_other_protocol(self, accepted):
        frames = {
            "UDP": IPV4 / udp_to(OTHER_PORT),
            "UDP over IPv6": IPV6 / udp_to(OTHER_PORT),
            "other protocol": ipv4_with(proto=EXPERIMENTAL_PROTOCOL) / bytes(16),
            "other protocol over IPv6": ipv6_with(nh=EXPERIMENTAL_PROTOCOL) / bytes(16),
        }
        assert accepted(frames, ports=[]) == ["UDP", "UDP over IPv6"]

    def test_filter_accepts_frames_whose_ports_it_cannot_see(self, accepted):
        frames = {
            "first fragment": ipv4_with(flags="MF") / udp_to(OTHER_PORT),
            "later fragment": ipv4_with(frag=8, proto=PROTOCOL_UDP) / bytes(16),
            "IPv6 fragment": IPV6 / IPv6ExtHdrFragment(offset=8, nh=PROTOCOL_UDP) / bytes(16),
            "IPv6 extension header": IPV6 / IPv6ExtHdrDestOpt() / udp_to(OTHER_PORT),
            "two VLAN tags": ETHER_TO_HOST / Dot1AD(vlan=6) / Dot1Q(vlan=7) / IPV4_TO_HOST / udp_to(OTHER_PORT),
        }
        assert accepted(frames) == list(frames)

    @pytest.mark.parametrize(("count", "expected"), [(50, ["listed"]), (51, ["listed", "not listed"])])
    def test_filter_accepts_all_udp_if_there_are_more_than_50_separate_ports(self, accepted, count, expected):
        """With tunnels, the program is at its longest, and its jumps must still fit in a byte."""
        frames = {"listed": IPV4 / udp_to(GOSSIP_PORT), "not listed": IPV4 / udp_to(OTHER_PORT)}
        assert accepted(frames, ports=range(GOSSIP_PORT, GOSSIP_PORT + 2 * count, 2), tunnels=True) == expected

    @pytest.mark.parametrize("headers", [IPV4, IPV6], ids=["IPv4", "IPv6"])
    def test_filter_drops_the_ports_outside_a_long_range(self, accepted, headers):
        frames = {port: headers / udp_to(port) for port in (6999, 7000, 7150, 7300, 7301, 8000)}
        assert accepted(frames, ports=[*range(7000, 7301), 8000]) == [7000, 7150, 7300, 8000]

    def test_filter_with_tunnels_accepts_every_tunnel(self, accepted):
        frames = {tunnel.name: tunnel.frame for tunnel in ETHERNET_TUNNELS}
        frames["VXLAN over IPv6, any port"] = IPV6 / UDP(sport=40000, dport=5000) / (VXLAN_START + bytes(4))
        assert accepted(frames, tunnels=True) == list(frames)


class TestUdpFilterInTheKernel(FilterTests):
    @pytest.fixture
    def apply_filter(self, lab):
        def apply_filter(frames, ports, tunnels):
            with lab.on_host(), closing(PacketSocket(["e1"], ports, tunnels=tunnels)) as capture:
                lab.send_frames(*frames)
                return [frame.data for frame in takewhile(bool, capture)]

        return apply_filter


@needs_programs("tcpdump")
class TestUdpExpressionInTcpdump(FilterTests):
    @pytest.fixture
    def apply_filter(self):
        def apply_filter(frames, ports, tunnels):
            command = ["tcpdump", "-r", "-", "-w", "-", udp_expression(ports, tunnels=tunnels)]
            result = subprocess.run(command, input=pcap_bytes(frames, ETHERNET), capture_output=True, check=True)
            return [frame.data for frame in frames_in(result.stdout)]

        return apply_filter
