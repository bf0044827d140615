# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that gossip is found on any port, by ``sniff`` and by Scapy, without taking in other programs' traffic."""

import os
import subprocess
from contextlib import closing
from itertools import takewhile

import pytest
from scapy.config import conf
from scapy.layers.dns import DNS
from scapy.layers.inet import IP, UDP, IPOption_Router_Alert, fragment
from scapy.layers.inet6 import IPv6ExtHdrFragment, fragment6
from scapy.layers.l2 import Dot1AD, Dot1Q
from scapy.sendrecv import sniff, sr1
from scapy.utils import rdpcap
lazy from scapy.supersocket import L3RawSocket  # Windows doesn't have it

from scapy_chitchat import Chitchat, ChitchatSynAck, read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.sniffing.packet_socket import PacketSocket
from tests.support.commands import COMMAND
from tests.support.lab import ETHER_TO_HOST, IPV4_TO_HOST, IPV6_TO_HOST
from tests.support.packets import LARGE_SYN, SYN, syn_layers
from tests.support.peers import running_nodes
from tests.support.programs import needs_peer, needs_programs
from tests.support.releases import NEWEST
from tests.support.sniffing import run_sniff
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT

PORT = 9411
NEWER_SYN = SYN[:2] + b"\x63" + SYN[3:]
IPV4, IPV6 = ETHER_TO_HOST / IPV4_TO_HOST, ETHER_TO_HOST / IPV6_TO_HOST
HEADERS = [
    IPV4,
    IPV6,
    ETHER_TO_HOST / IP(src=IPV4_TO_HOST.src, dst=IPV4_TO_HOST.dst, options=[IPOption_Router_Alert()]),
    ETHER_TO_HOST / Dot1Q(vlan=7) / IPV4_TO_HOST,
    ETHER_TO_HOST / Dot1AD(vlan=6) / Dot1Q(vlan=7) / IPV6_TO_HOST,
]
BACKENDS = [
    "socket",
    *(pytest.param(name, marks=[needs_programs(name), pytest.mark.long]) for name in ("dumpcap", "tcpdump")),
]


def udp(port, data):
    return UDP(sport=40000, dport=port) / data


def fragments(data, ident):
    ipv4 = IPV4 / udp(PORT, data)
    ipv4.id = ident
    return [*fragment(ipv4, 1400), *fragment6(IPV6 / IPv6ExtHdrFragment(id=ident) / udp(PORT, data), 1400)]


@pytest.fixture
def listening_lab(lab):
    """A lab in which the ports that we send to are open."""
    for address in IPV4_TO_HOST.dst, IPV6_TO_HOST.dst:
        for port in PORT, 443:
            lab.udp_socket(lab.host, address, port)
    return lab


@pytest.mark.parametrize("backend", BACKENDS)
@pytest.mark.parametrize("signature", [b"", b"sig"], ids=["plain", "signed"])
def test_sniff_prints_and_saves_gossip_on_any_port_and_nothing_else(listening_lab, backend, signature):
    gossip = [udp(PORT, signature + SYN), udp(PORT, signature + NEWER_SYN), udp(443, signature + SYN)]
    other = [udp(PORT, b"other program"), udp(PORT, signature + bytes(DNS(id=0x53B0))), udp(443, signature + NEWER_SYN)]
    wanted = [headers / datagram for headers in HEADERS for datagram in gossip] + fragments(signature + LARGE_SYN, 1)
    unwanted = [headers / datagram for headers in HEADERS for datagram in other] + fragments(bytes(3000), 2)

    options = f"-i e1 --capture-with {backend} --skip-bytes {len(signature)} --fields length"
    running = listening_lab.start("sniff", options)
    listening_lab.send_frames(*unwanted, *wanted)
    running.stop()

    with CaptureFile(listening_lab.file) as saved:
        assert [frame.data for frame in saved] == [bytes(frame) for frame in wanted]
    lengths = [int(line) for line in running.output.splitlines() if line.isdecimal()]
    assert lengths == [len(SYN)] * len(HEADERS) * len(gossip) + [len(LARGE_SYN)] * 2


def test_kernel_drops_other_udp(listening_lab):
    frames = [bytes(headers / udp(PORT, data)) for headers in HEADERS[:3] for data in (SYN, b"other")]
    with listening_lab.on_host(), closing(PacketSocket(["e1"], [7280], magic_at=0)) as capture:
        listening_lab.send_frames(*frames)
        captured = [frame.data for frame in takewhile(bool, capture)]
    assert [frame for frame in frames if frame in captured] == frames[::2]


@pytest.mark.parametrize(
    ("command", "options", "ports"),
    [
        ("sniff", "--metrics 127.0.0.1:17280", "UDP ports 7280, 7282, 10000"),
        ("sniff", "-w /dev/null", "all UDP ports"),
        ("diagnose", "", "UDP ports 7280, 7282, 10000"),
        ("diagnose", "--any-port", "all UDP ports"),
    ],
)
@pytest.mark.long
def test_only_commands_that_raise_alerts_keep_the_usual_ports(lab, command, options, ports):
    running = lab.start(command, f"-i e1 {options}")
    assert f"listening on e1, {ports}" in running.output


@needs_peer
@pytest.mark.usefixtures("private_network")
def test_real_nodes_on_an_unusual_port_need_no_options(tmp_path, monkeypatch):
    monkeypatch.setattr(conf, "L3socket", L3RawSocket)
    path = tmp_path / "gossip.pcapng"
    first = {"version": NEWEST, "node_id": "first", "listen": f"127.0.0.1:{PORT}"}
    second = {"version": NEWEST, "node_id": "second", "listen": f"127.0.0.2:{PORT}", "seeds": [first["listen"]]}
    sniffed = []

    def sniff_with_scapy():
        sniffed.extend(sniff(iface="lo", lfilter=lambda packet: UDP in packet, count=6, timeout=TIMEOUT))

    with running_nodes(first, second), UdpReceiver() as own:
        result = run_sniff("-i", "lo", "-w", path, traffic=sniff_with_scapy)
        request = IP(dst="127.0.0.1") / UDP(sport=own.port, dport=PORT) / syn_layers("test")
        response = sr1(request, timeout=TIMEOUT, verbose=0)

    assert ChitchatSynAck in response
    assert [Chitchat in packet for packet in sniffed] == [True] * 6
    saved = [message.data for message in read_messages(path)]
    assert len(result.stdout.splitlines()) == len(saved) > 0
    assert [bytes(packet[Chitchat]) for packet in rdpcap(str(path))] == saved


def sniff_to_standard_output(output, receiver_port, sender_port):
    """Run ``sniff -w -`` while a Syn goes from one port to another. Return its standard error."""
    command = [*COMMAND, "sniff", "-i", "lo", "--user", "root", "-c", "1", "--seconds", str(TIMEOUT), "-w", "-"]
    with (
        UdpReceiver(port=receiver_port) as receiver,
        UdpReceiver(port=sender_port) as sender,
        subprocess.Popen(command, stdout=output, stderr=subprocess.PIPE) as process,
    ):
        listening = process.stderr.readline()
        sender.socket.sendto(SYN, receiver.address)
        return (listening + process.communicate()[1]).decode()


@pytest.mark.long
def test_standard_output_that_is_redirected_to_a_file_gets_any_port(private_network, tmp_path):
    with open(tmp_path / "saved.pcapng", "wb") as output:
        assert "all UDP ports" in sniff_to_standard_output(output, 10001, 10002)
    assert [message.data for message in read_messages(tmp_path / "saved.pcapng")] == [SYN]


@pytest.mark.long
def test_pipe_gets_any_port(private_network):
    reader, writer = os.pipe()
    with open(reader, "rb") as pipe:
        with open(writer, "wb") as output:
            sniff_to_standard_output(output, 10001, 10002)
        assert [message.data for message in read_messages(pipe)] == [SYN]
