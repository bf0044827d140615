# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a plain ``wrpcap`` keeps the tunneled messages from ``ChitchatSession``, along with the others."""

import pickle
import subprocess
import sys

import pytest
from scapy.layers.dot11 import Dot11, RadioTap
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import LLC, SNAP, CookedLinux, CookedLinuxV2, Dot1Q, Ether, Loopback, LoopbackOpenBSD
from scapy.layers.ppp import PPP
from scapy.layers.vxlan import VXLAN
from scapy.sendrecv import sniff
from scapy.utils import wrpcap

from scapy_chitchat import Chitchat, ChitchatSession, read_messages
from tests.support.capture_files import ETHERNET, pcap_bytes
from tests.support.encapsulations import ETHERNET_FRAME, ETHERNET_TUNNELS, ethernet, inner_ipv4, inner_ipv6
from tests.support.programs import skip_unless_installed
from tests.support.tsharks import Tshark

LINK_LAYERS = {
    "VLAN": ethernet() / Dot1Q(vlan=5),
    "cooked": CookedLinux(),
    "cooked 2": CookedLinuxV2(),
    "loopback": Loopback(),
    "OpenBSD loopback": LoopbackOpenBSD(),
    "PPP": PPP(),
    "radiotap": RadioTap() / Dot11(type=2) / LLC() / SNAP(),
}


@pytest.fixture(autouse=True)
def no_address_lookups(monkeypatch):
    monkeypatch.setattr(
        "scapy.config.conf.neighbor.resolve", lambda *_: pytest.fail("Scapy has looked up a MAC address")
    )


def saved_sources(folder):
    packets = sniff(offline=str(folder / "in.pcap"), session=ChitchatSession)
    wrpcap(str(folder / "out.pcap"), packets)
    return [message.source for message in read_messages(folder / "out.pcap")]


@pytest.mark.parametrize("tunnel", ETHERNET_TUNNELS, ids=lambda tunnel: tunnel.name)
def test_message_from_each_tunnel_is_saved(tmp_path, tunnel):
    (tmp_path / "in.pcap").write_bytes(pcap_bytes([ETHERNET_FRAME, tunnel.frame], ETHERNET))
    assert saved_sources(tmp_path) == ["10.244.1.5:7280", tunnel.source]


@pytest.mark.parametrize("inner", [inner_ipv4, inner_ipv6])
@pytest.mark.parametrize("link", LINK_LAYERS.values(), ids=LINK_LAYERS)
def test_tunneled_message_is_saved_with_each_link_type(tmp_path, link, inner):
    tunnel = IP(src="192.0.2.1", dst="192.0.2.2") / UDP(dport=4789) / VXLAN(flags=8) / ethernet()
    wrpcap(str(tmp_path / "in.pcap"), [link / inner_ipv4(), link / tunnel / inner()])
    expected = [message.source for message in read_messages(tmp_path / "in.pcap")]
    assert saved_sources(tmp_path) == expected
    assert len(expected) == 2


@pytest.mark.parametrize("link", LINK_LAYERS.values(), ids=LINK_LAYERS)
def test_wireshark_finds_a_saved_ipv6_message_with_each_link_type(tmp_path, link):
    skip_unless_installed("tshark")
    tunnel = IP(src="192.0.2.1", dst="192.0.2.2") / UDP(dport=4789) / VXLAN(flags=8) / ethernet()
    wrpcap(str(tmp_path / "in.pcap"), [link / tunnel / inner_ipv6()])
    saved_sources(tmp_path)
    assert Tshark().run(tmp_path / "out.pcap", "-T", "fields", "-e", "ipv6.src").split() == [inner_ipv6().src]


@pytest.mark.parametrize("link", [Loopback, LoopbackOpenBSD])
def test_scapy_finds_a_saved_or_pickled_ipv6_message_from_a_bsd_loopback(tmp_path, link):
    wrpcap(str(tmp_path / "in.pcap"), [link(type=30) / inner_ipv6()])
    (packet,) = sniff(offline=str(tmp_path / "in.pcap"), session=ChitchatSession)
    wrpcap(str(tmp_path / "out.pcap"), [packet])

    for read in "pickle.load(sys.stdin.buffer)", "scapy.utils.rdpcap('out.pcap')[0]":
        script = f"import pickle, sys, scapy_chitchat, scapy.layers.inet; print({read}.summary())"
        output = subprocess.check_output([sys.executable, "-c", script], input=pickle.dumps(packet), cwd=tmp_path)
        assert output.decode().strip() == packet.summary()


def test_loopback_frame_with_a_broken_ipv6_header_can_be_pickled():
    frame = Loopback(type=24) / IPv6(src="::1", dst="::1", nh=43, plen=1) / UDP() / Chitchat()
    assert bytes(pickle.loads(pickle.dumps(frame))) == bytes(frame)


def test_ethernet_header_has_nothing_of_the_tunnel_s():
    tunnel = ethernet() / Dot1Q(vlan=5) / IP(src="192.0.2.1", dst="192.0.2.2") / UDP(dport=4789) / VXLAN(flags=8)
    packet = ChitchatSession().process(Ether(bytes(tunnel / ETHERNET_FRAME)))
    assert bytes(packet)[:14] == bytes(12) + b"\x08\x00"
    assert packet[IP].src == "10.244.1.5"
    assert packet.comments[0].startswith(b"vxlan")
