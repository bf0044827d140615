# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks with random expressions that the kernel's filter drops other hosts' traffic, and nothing that matches."""

import socket
from contextlib import closing
from functools import cache
from ipaddress import ip_address
from itertools import takewhile
from random import Random

import pytest
from scapy.layers.inet import IP, UDP, IPOption_Router_Alert
from scapy.layers.inet6 import IPv6, IPv6ExtHdrDestOpt, IPv6ExtHdrFragment
from scapy.layers.l2 import GRE, Dot1AD, Dot1Q, Ether
from scapy.layers.vxlan import VXLAN

from scapy_chitchat.capture.sniffing.packet_socket import PacketSocket
from scapy_chitchat.net.filter_expression import Expression
from tests.support.filter_expressions import FLOWS, random_expression

pytestmark = pytest.mark.usefixtures("private_network")

LINK = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
"""These frames aren't addressed to loopback, so only our packet socket receives them."""
OUTER_IPV4, OUTER_IPV6 = IP(src="172.16.0.1", dst="172.16.0.2"), IPv6(src="fc00::1", dst="fc00::2")


@cache
def frames_of(flow):
    """Return the ways in which a datagram can be captured. A name starts with "UDP" or "IP" for a tunnel over that."""
    source, destination, source_port, destination_port = flow
    udp = UDP(sport=source_port, dport=destination_port) / b"!"  # shorter than a VXLAN header
    if ":" in source:
        ip = IPv6(src=source, dst=destination)
        special = {
            "options": ip / IPv6ExtHdrDestOpt() / udp,
            "first fragment": ip / IPv6ExtHdrFragment(m=1) / udp,
            "later fragment": ip / IPv6ExtHdrFragment(offset=8, nh=socket.IPPROTO_UDP) / bytes(8),
        }
    else:
        ip = IP(src=source, dst=destination)
        special = {
            "options": IP(src=source, dst=destination, options=[IPOption_Router_Alert()]) / udp,
            "first fragment": IP(src=source, dst=destination, flags="MF") / udp,
            "later fragment": IP(src=source, dst=destination, frag=8, proto=socket.IPPROTO_UDP) / bytes(8),
        }
    vxlan = VXLAN(flags=8) / LINK / ip / udp
    packets = special | {
        "plain": ip / udp,
        "VLAN": Dot1Q(vlan=7) / ip / udp,
        "two VLANs": Dot1AD(vlan=6) / Dot1Q(vlan=7) / ip / udp,
        "UDP, VXLAN": OUTER_IPV4 / UDP(sport=40000, dport=4789) / vxlan,
        "UDP, VXLAN on any port": OUTER_IPV6 / UDP(sport=40000, dport=5000) / vxlan,
        "UDP, FOU": OUTER_IPV6 / UDP(sport=5555, dport=40000) / ip / udp,
        "IP, GRE": OUTER_IPV4 / GRE() / ip / udp,
    }
    return {name: bytes(LINK / packet) for name, packet in packets.items()}


def passed_by_kernel(frames, expression, *, tunnels):
    capture = PacketSocket(["lo"], expression.ports, tunnels=tunnels, networks=expression.networks)
    with closing(capture), socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sender:
        for frame in frames:
            sender.sendto(frame, ("lo", 0))
        return {frame.data for frame in takewhile(bool, capture)}


@pytest.fixture(autouse=True)
def _short_wait_for_more_frames(monkeypatch):
    """On loopback, a frame has arrived by the time that sendto() returns."""
    monkeypatch.setattr("scapy_chitchat.capture.sniffing.packet_socket.IDLE_SECONDS", 0.001)


def check_expression(text, flows, *, tunnels):
    """Check the kernel's filter for an expression, and return how many frames it had to drop because of their hosts."""
    expression = Expression(text)
    passed = passed_by_kernel(
        [frame for flow in flows for frame in frames_of(flow).values()], expression, tunnels=tunnels
    )
    is_searched = {"UDP": tunnels or not expression.ports, "IP": tunnels}
    dropped = 0
    for flow in flows:
        frames = frames_of(flow)
        if expression.matches(*flow):
            for name, frame in frames.items():
                assert frame in passed or not is_searched.get(name.split(",")[0], True), (text, tunnels, flow, name)
        elif expression.networks:
            is_listed = any(ip_address(host) in network for host in flow[:2] for network in expression.networks)
            assert is_listed or frames["plain"] not in passed, (text, tunnels, flow)
            dropped += not is_listed
    return dropped


@pytest.mark.parametrize("count", [100, pytest.param(2000, marks=pytest.mark.long)])
def test_kernel_passes_every_frame_that_a_random_expression_selects(count):
    random = Random(count)
    flows = random.sample(FLOWS, 40)
    dropped = 0
    for _ in range(count):
        text = random_expression(random)
        if random.random() < 0.5:  # few of those are limited to some hosts
            text = f"({text}) and (host {random.choice(flows)[0]} or {random.choice(flows)[1]})"
        dropped += check_expression(text, flows, tunnels=random.random() < 0.5)
    assert dropped > count


@pytest.mark.parametrize("first_host", ["10.0.0.1", "fd00::1"])
def test_kernel_takes_the_longest_filter_and_passes_all_hosts_if_there_are_more(first_host):
    ports = " or ".join(str(7280 + 2 * number) for number in range(50))
    hosts = [str(ip_address(first_host) + number) for number in range(22)]
    last, stranger = ((hosts[-1], host, 7280, 7280) for host in (hosts[19], hosts[-1]))
    assert check_expression(f"port ({ports}) and host ({' or '.join(hosts[:20])})", [last, stranger], tunnels=True) == 1
    too_many = Expression(f"host {' or '.join(hosts[:21])}")
    assert passed_by_kernel([frames_of(stranger)["plain"]], too_many, tunnels=False) != set()
