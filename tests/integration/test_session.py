# SPDX-License-Identifier: GPL-2.0-or-later
"""Messages out of Scapy's own sniffing, offline and live."""

from __future__ import annotations

import logging
import random
import socket
import threading
import time
from pathlib import Path

import pytest
from scapy.layers.inet import ICMP, IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment, fragment6
from scapy.layers.l2 import Ether
from scapy.packet import Packet, Raw
from scapy.plist import PacketList
from scapy.sendrecv import AsyncSniffer, sniff
from scapy.supersocket import StreamSocket
from scapy.utils import RawPcapReader, RawPcapWriter, rdpcap, wrpcap

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn, read_messages
from scapy_chitchat.integration.session import BytesSession
from scapy_chitchat.net.udp import udp_socket
from tests.support import PCAPS
from tests.support.packets import LARGE_SYN
from tests.support.peers import free_port
from tests.support.systems import needs_root
from tests.support.waiting import TIMEOUT, wait_until_contains

TOKEN_RING = 6
SMALL = bytes(Chitchat() / ChitchatSyn(cluster_id="c"))


def through(packets: list[Packet], session: object = ChitchatSession) -> PacketList:
    """What a session gives for packets, each dissected as if it had come off the wire."""
    return sniff(offline=[type(packet)(bytes(packet)) for packet in packets], session=session)


def in_ipv4(data: bytes, **ports: int) -> Packet:
    return Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / IP(dst="10.0.0.2") / udp(data, **ports)


def udp(data: bytes, sport: int = 7280, dport: int = 7280) -> Packet:
    return UDP(sport=sport, dport=dport) / Raw(data)


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["v0-three-nodes.pcap", "v0-ipv6.pcap", "v0-bad-cluster.pcap", "v0-large-fragmented.pcap.gz"]
)
def test_session_yields_the_same_messages_as_read_messages(name: str) -> None:
    seen = [bytes(packet[Chitchat]) for packet in sniff(offline=str(PCAPS / name), session=ChitchatSession)]
    assert seen == [each.data for each in read_messages(PCAPS / name)]


def test_session_drops_packets_that_are_not_chitchat() -> None:
    other = [
        in_ipv4(b"hello", dport=53),
        Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / IP() / ICMP(),
        Ether(type=0x88CC) / Raw(b"x" * 60),
    ]
    assert [bytes(packet[Chitchat]) for packet in through([*other, in_ipv4(SMALL)])] == [SMALL]


def test_message_on_any_port_is_dissected_and_keeps_its_headers() -> None:
    frame = in_ipv4(SMALL, sport=4000, dport=4001)
    (packet,) = through([frame])
    assert packet[ChitchatSyn].cluster_id == "c"
    assert bytes(packet) == bytes(frame)


def test_ports_selects_datagrams_by_port_instead_of_by_content() -> None:
    packets = [in_ipv4(b"not gossip", dport=4001), in_ipv4(SMALL)]
    (packet,) = through(packets, ChitchatSession(ports=[4001]))
    assert packet[Chitchat].payload.code == "bad-magic"


@pytest.mark.parametrize("order", ["as sent", "reversed", "shuffled", "every one twice"])
@pytest.mark.parametrize("family", ["IPv4", "IPv6"])
def test_fragments_are_reassembled_into_one_packet(family: str, order: str) -> None:
    if family == "IPv4":
        packet = IP(src="10.0.0.1", dst="10.0.0.2", id=7) / udp(LARGE_SYN)
        fragments = fragment(packet, 1480)  # type: ignore[no-untyped-call]
    else:
        whole = IPv6(src="fd00::1", dst="fd00::2") / IPv6ExtHdrFragment(id=7) / udp(LARGE_SYN)
        fragments = fragment6(whole, 1480)  # type: ignore[no-untyped-call]
    fragments = [Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / each for each in fragments]
    assert len(fragments) > 5
    if order == "reversed":
        fragments.reverse()
    elif order == "shuffled":
        random.Random(1).shuffle(fragments)
    elif order == "every one twice":
        fragments = [each for each in fragments for _ in range(2)]
    (packet,) = through(fragments)
    assert bytes(packet[Chitchat]) == packet[Chitchat].original == LARGE_SYN
    assert IPv6ExtHdrFragment not in packet
    again = Ether(bytes(packet))
    assert bytes(again[Chitchat]) == LARGE_SYN
    assert again[UDP].len == len(LARGE_SYN) + 8
    if family == "IPv4":
        assert (again[IP].len, int(again[IP].flags), again[IP].frag) == (len(LARGE_SYN) + 28, 0, 0)


def test_unknown_link_type_survives_rdpcap_and_wrpcap(tmp_path: Path) -> None:
    ChitchatSession()  # registers link types
    captured, copied = str(tmp_path / "captured.pcap"), str(tmp_path / "copied.pcap")
    with RawPcapWriter(captured, linktype=TOKEN_RING) as file:
        file.write(b"a frame")
    wrpcap(copied, rdpcap(captured))
    with RawPcapReader(copied) as file:
        assert (file.linktype, next(file)[0]) == (TOKEN_RING, b"a frame")


def test_session_counts_fragments_and_other_datagrams() -> None:
    session = ChitchatSession()
    first, *rest = fragment(IP(id=1) / udp(LARGE_SYN), 1480)  # type: ignore[no-untyped-call]
    through([first, *rest, in_ipv4(b"hello", dport=53)], session)
    assert (session.counters.fragments, session.counters.reassembled, session.counters.other) == (len(rest) + 1, 1, 1)


def test_session_reads_from_a_plain_udp_socket() -> None:
    with udp_socket(socket.AF_INET) as receiver, udp_socket(socket.AF_INET) as sender:
        receiver.bind(("127.0.0.1", 0))
        sniffer = AsyncSniffer(opened_socket=StreamSocket(receiver, Chitchat), session=ChitchatSession, count=2)
        sniffer.start()
        for data in (SMALL, LARGE_SYN):
            sender.sendto(data, receiver.getsockname())
        sniffer.join(timeout=TIMEOUT)
        assert [bytes(packet) for packet in sniffer.results or ()] == [SMALL, LARGE_SYN]


@needs_root
@pytest.mark.parametrize("kind", [ChitchatSession, BytesSession])
def test_live_sniff_on_loopback_yields_each_message_once(kind: type[ChitchatSession]) -> None:
    port = free_port()
    began = threading.Event()
    seen: list[bytes] = []
    sniffer = AsyncSniffer(
        iface="lo",
        session=kind(ports=[port]),
        prn=lambda packet: seen.append(bytes(packet[UDP].payload)),
        started_callback=began.set,
    )
    sniffer.start()
    assert began.wait(TIMEOUT)
    sent = [b"%d" % number for number in range(20)]
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.bind(("127.0.0.1", port))
        for data in sent:
            sender.sendto(data, ("127.0.0.1", port))
    wait_until_contains(lambda: seen, sent[-1])
    sniffer.stop()
    assert seen == sent


@needs_root
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_live_sniff_yields_small_and_large_messages(host: str) -> None:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    port = free_port(host)
    seen: list[bytes] = []
    sniffer = AsyncSniffer(
        iface="lo",
        session=ChitchatSession(ports=[port]),
        prn=lambda packet: seen.append(bytes(packet[Chitchat])),
        store=False,
        stop_filter=lambda packet: SMALL in seen and LARGE_SYN in seen,
    )
    deadline = time.monotonic() + TIMEOUT
    sniffer.start()
    with socket.socket(family, socket.SOCK_DGRAM) as receiver, socket.socket(family, socket.SOCK_DGRAM) as sender:
        receiver.bind((host, port))
        assert sniffer.thread
        while sniffer.thread.is_alive() and time.monotonic() < deadline:
            sender.sendto(LARGE_SYN, (host, port))
            sender.sendto(SMALL, (host, port))
            time.sleep(0.1)
    assert {SMALL, LARGE_SYN} == set(seen)


@pytest.mark.parametrize("keeps_all", [False, True])
def test_lone_first_fragment_causes_a_warning_about_port_filters(keeps_all: bool, caplog) -> None:
    large = IP(dst="127.0.0.1") / UDP(sport=7280, dport=7280) / Chitchat() / ChitchatSyn(cluster_id="c" * 4000)
    packets = [IP(bytes(each)) for each in fragment(large)[: None if keeps_all else 1]]
    logging.getLogger("scapy").addHandler(caplog.handler)
    try:
        with caplog.at_level(logging.WARNING, "scapy.runtime"):
            assert len(sniff(offline=packets, session=ChitchatSession)) == keeps_all
    finally:
        logging.getLogger("scapy").removeHandler(caplog.handler)
    assert ("port filter" in caplog.text) != keeps_all


@pytest.mark.parametrize("ports", [7280, "7280", ["7280"]])
def test_ports_of_the_wrong_type_raise_type_error(ports):
    with pytest.raises(TypeError, match="ports must be"):
        ChitchatSession(ports=ports)
