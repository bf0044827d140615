# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests live capture on other kernels and links, mostly with a model of how older kernels run a filter.

``.ci/run machines`` checks the same with real kernels.
"""

import operator
import os
import struct
import subprocess
from contextlib import closing
from ipaddress import ip_network
from itertools import takewhile
from pathlib import Path

import pytest
from scapy.layers.inet import IP, TCP, UDP
from scapy.layers.inet6 import IPv6

from scapy_chitchat.capture import Frame
from scapy_chitchat.capture.sniffing.bpf import udp_filter
from scapy_chitchat.capture.sniffing.packet_socket import RECEIVE_BUFFER, PacketSocket
from scapy_chitchat.capture.sniffing.userspace_filter import PortFilter
from tests.support.packets import SYN, syn_bytes
from tests.support.programs import needs_programs
from tests.support.systems import unix_module

ETHERNET, INFINIBAND, PPP, IPIP, LOOPBACK, SIT, GRE, IP6GRE, TUN = 1, 32, 512, 768, 772, 776, 778, 823, 65534
KNOWN_LINKS = {ETHERNET: 14, LOOPBACK: 14, PPP: 0, IPIP: 0, SIT: 0, TUN: 0}
OTHER_LINKS = {INFINIBAND: 24, GRE: 24, IP6GRE: 44}
"""The size of the link-layer header, by hardware type."""

METADATA, NETWORK_HEADER = 0xFFFFF000, 0xFFF00000
ARITHMETIC = {0: operator.add, 5: operator.and_, 6: operator.lshift}
COMPARISONS = {1: operator.eq, 2: operator.gt, 3: operator.ge, 4: operator.and_}

IPV4 = IP(src="10.0.0.1", dst="10.0.0.2")
IPV6 = IPv6(src="fd00::1", dst="fd00::2")
both_ip_versions = pytest.mark.parametrize("ip", [IPV4, IPV6], ids=["IPv4", "IPv6"])
every_kind_of_filter = pytest.mark.parametrize(
    "options",
    [
        {"ports": [7280]},
        {"ports": [10000], "magic_at": 0},
        {"ports": [7280], "tunnels": True},
        {"ports": [7280], "networks": [ip_network("10.0.0.2"), ip_network("fd00::2")]},
    ],
    ids=["port", "magic number", "tunnels", "hosts"],
)


class PagedPacket:
    """An incoming packet whose driver has left only the link-layer header in the first piece of its buffer."""

    def __init__(self, hardware, ip_packet):
        ethertype = 0x0800 if ip_packet.version == 4 else 0x86DD
        header_size = (KNOWN_LINKS | OTHER_LINKS)[hardware]
        header = ethertype.to_bytes(header_size, "big") if header_size else b""
        self.data = header + bytes(ip_packet)
        self.metadata = {0: ethertype, 4: 0, 8: 1, 28: hardware}  # protocol, packet type, interface and hardware

    def load(self, offset, size):
        """Return a number from the packet, or None if Linux before 6.15 can't reach it (net/core/filter.c)."""
        if offset >= METADATA:
            return self.metadata[offset - METADATA]
        if offset >= NETWORK_HEADER or offset + size > len(self.data):
            return None
        return int.from_bytes(self.data[offset : offset + size], "big")


def is_accepted(program, packet):
    """Run a BPF program, as Documentation/networking/filter.rst in the Linux source describes it."""
    instructions = list(struct.iter_unpack("@HBBI", program))
    registers = {"A": 0, "X": 0}
    slots = {}
    at = 0
    while True:
        code, then, otherwise, value = instructions[at]
        at += 1
        kind, mode, operation = code & 7, code & 0xE0, code >> 4
        register = "AX"[kind & 1]
        if kind in (0, 1) and mode in (0x20, 0x40):
            offset = value + (registers["X"] if mode == 0x40 else 0)
            registers[register] = packet.load(offset, size={0: 4, 8: 2, 16: 1}[code & 0x18])
            if registers[register] is None:
                return False
        elif kind in (0, 1):
            registers[register] = slots[value] if mode == 0x60 else value
        elif kind in (2, 3):
            slots[value] = registers[register]
        elif kind == 4:
            registers["A"] = ARITHMETIC[operation](registers["A"], registers["X"] if code & 8 else value)
        elif kind == 5 and operation == 0:
            at += value
        elif kind == 5:
            at += then if COMPARISONS[operation](registers["A"], value) else otherwise
        elif kind == 6:
            return value > 0
        else:
            registers["X"] = registers["A"]


@both_ip_versions
@every_kind_of_filter
@pytest.mark.parametrize("hardware", KNOWN_LINKS | OTHER_LINKS)
def test_gossip_is_accepted_wherever_the_driver_has_put_its_bytes(hardware, options, ip):
    packet = PagedPacket(hardware, ip / UDP(sport=40000, dport=7280) / SYN)
    assert is_accepted(udp_filter(**options), packet)


@both_ip_versions
@every_kind_of_filter
@pytest.mark.parametrize("hardware", KNOWN_LINKS)
def test_kernel_drops_other_traffic_on_links_whose_header_we_know(hardware, options, ip):
    for payload in (UDP(sport=40000, dport=5353) / bytes(16), TCP(sport=7280, dport=7280)):
        assert not is_accepted(udp_filter(**options), PagedPacket(hardware, ip / payload))


# --- on this machine's kernel ---


@pytest.fixture
def tun(private_network):
    """A function that injects IP packets into the interface tun0, which can pretend to be any kind of link."""
    ioctl = unix_module("fcntl").ioctl
    set_interface, set_link, tun_without_packet_info = 0x400454CA, 0x400454CD, 0x1001
    if not os.path.exists("/dev/net/tun"):
        pytest.skip("needs /dev/net/tun")
    with open("/dev/net/tun", "r+b", buffering=0) as device:
        ioctl(device, set_interface, struct.pack("16sH22x", b"tun0", tun_without_packet_info))

        def inject(hardware, packets):
            ioctl(device, set_link, hardware)
            subprocess.run(["ip", "link", "set", "tun0", "up"], check=True)
            for packet in packets:
                device.write(bytes(packet))

        yield inject


@pytest.mark.parametrize("hardware", [TUN, GRE])
@pytest.mark.parametrize("ports", [[7280], []], ids=["one port", "all UDP"])
def test_only_gossip_is_selected_on_a_link_without_ethernet_headers(tun, hardware, ports):
    gossip = [ip / UDP(sport=40000, dport=7280) / syn_bytes("demo") for ip in (IPV4, IPV6)]
    tcp = [ip / TCP(sport=7280, dport=7280) for ip in (IPV4, IPV6)]
    with closing(PacketSocket(["any"], ports)) as capture:
        tun(hardware, [*tcp, *gossip])  # the interface has no addresses, so nothing answers
        selected = PortFilter(ports, tunnels=False).select(takewhile(bool, capture))
        frames = [frame for frame in selected if isinstance(frame, Frame)]
    cooked_header_size = 16
    assert [frame.data[cooked_header_size:] for frame in frames] == [*map(bytes, gossip)]


@needs_programs("setpriv")
def test_sniff_says_what_limits_its_buffer_when_it_drops_frames(lab):
    buffer_size = 2 * int(Path("/proc/sys/net/core/rmem_max").read_text())
    if buffer_size >= RECEIVE_BUFFER:
        pytest.skip("net.core.rmem_max doesn't limit the buffer here")
    sniff = lab.start("sniff", "-i e1 --stats", wrapper=["setpriv", "--bounding-set", "-net_admin"])
    with sniff.suspended():
        lab.send(*[syn_bytes("c" * 60_000)] * (buffer_size // 60_000 + 10))
    sniff.stop()
    assert f"limited to {buffer_size // 1024:,} KiB, so add CAP_NET_ADMIN or raise net.core.rmem_max" in sniff.output
    assert "network drops" not in sniff.output
