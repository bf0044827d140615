# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``sniff(session=ChitchatSession)``, which makes Scapy return one packet per chitchat message."""

import random
import threading
from itertools import islice
from pathlib import Path

import pytest
from scapy.layers.inet import ICMP, IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment, fragment6
from scapy.layers.l2 import Ether
from scapy.packet import Raw
from scapy.sendrecv import AsyncSniffer, sniff
from scapy.supersocket import StreamSocket
from scapy.utils import PcapReader, RawPcapReader, RawPcapWriter, rdpcap, wrpcap

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn, read_messages
from scapy_chitchat.integration.session import BytesSession
from scapy_chitchat.integration.socket_requests import PairingSession
from tests.support import PCAPS
from tests.support.call_counts import limit_steps
from tests.support.capture_files import ETHERNET, pcap_bytes, timed_pcap_bytes
from tests.support.captures import THREE_NODES_PCAP
from tests.support.encapsulations import ETHERNET_FRAME
from tests.support.nested_frames import Header, ipv4_header, joined, pseudowires_in_vlans
from tests.support.packets import LARGE_SYN, SYN, syn_bytes
from tests.support.systems import needs_root
from tests.support.udp import UdpReceiver
from tests.support.waiting import TIMEOUT, wait_until_contains

TOKEN_RING = 6
"""A link type for which Scapy has no layer."""
IP_HEADER_SIZE, UDP_HEADER_SIZE = 20, 8

FRAGMENTED_SYN = syn_bytes("c" * 8000)
"""This needs six fragments, but is quick to dissect."""


def ether():
    return Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")


def udp(data, sport=7280, dport=7280):
    return UDP(sport=sport, dport=dport) / Raw(data)


def frame_with(data, **ports):
    return ether() / IP(src="10.0.0.1", dst="10.0.0.2") / udp(data, **ports)


def ipv4_fragments(ident=7):
    packet = IP(src="10.0.0.1", dst="10.0.0.2", id=ident) / udp(FRAGMENTED_SYN)
    return [ether() / piece for piece in fragment(packet, 1480)]


def ipv6_fragments():
    packet = IPv6(src="fd00::1", dst="fd00::2") / IPv6ExtHdrFragment(id=7) / udp(FRAGMENTED_SYN)
    return [ether() / piece for piece in fragment6(packet, 1480)]


def sniff_frames(frames, session=ChitchatSession):
    """Pass frames through a session, after dissecting them again as if they had been captured."""
    return sniff(offline=[Ether(bytes(frame)) for frame in frames], session=session)


def messages_in(packets):
    return [bytes(packet[Chitchat]) for packet in packets]


# --- finding messages ---


@pytest.mark.long
@pytest.mark.parametrize(
    "name", ["v0-three-nodes.pcap", "v0-ipv6.pcap", "v0-bad-cluster.pcap", "v0-large-fragmented.pcap.gz"]
)
def test_session_yields_the_same_messages_as_read_messages(name):
    packets = sniff(offline=str(PCAPS / name), session=ChitchatSession, count=300)
    assert messages_in(packets) == [captured.data for captured in islice(read_messages(PCAPS / name), 300)]


def test_session_drops_packets_that_are_not_chitchat():
    lldp = Ether(type=0x88CC) / Raw(b"x" * 60)
    frames = [frame_with(b"hello", dport=53), ether() / IP() / ICMP(), lldp, frame_with(SYN)]
    assert messages_in(sniff_frames(frames)) == [SYN]


def test_message_on_any_port_is_dissected_and_keeps_its_headers():
    frame = frame_with(SYN, sport=4000, dport=4001)
    (packet,) = sniff_frames([frame])
    assert packet[ChitchatSyn].cluster_id == "c"
    assert bytes(packet) == bytes(frame)


def test_ports_selects_datagrams_by_port_instead_of_by_content():
    frames = [frame_with(b"not gossip", dport=4001), frame_with(SYN)]
    (packet,) = sniff_frames(frames, ChitchatSession(ports=[4001]))
    assert packet[Chitchat].payload.code == "bad-magic"


@pytest.mark.parametrize("ports", [7280, "7280", ["7280"]], ids=repr)
def test_ports_of_the_wrong_type_raise_type_error(ports):
    with pytest.raises(TypeError, match="ports must be"):
        ChitchatSession(ports=ports)


def test_unknown_link_type_survives_rdpcap_and_wrpcap(tmp_path):
    ChitchatSession()  # this registers the link types
    original, copy = str(tmp_path / "original.pcap"), str(tmp_path / "copy.pcap")
    with RawPcapWriter(original, linktype=TOKEN_RING) as writer:
        writer.write(b"a frame")
    wrpcap(copy, rdpcap(original))
    with RawPcapReader(copy) as reader:
        data, _metadata = next(reader)
        assert (reader.linktype, data) == (TOKEN_RING, b"a frame")


# --- fragments ---


def shuffled(fragments):
    return random.Random(1).sample(fragments, len(fragments))


def duplicated(fragments):
    return [piece for piece in fragments for _ in range(2)]


@pytest.mark.parametrize("reorder", [pytest.param(list, id="in order"), reversed, shuffled, duplicated])
@pytest.mark.parametrize("make_fragments", [ipv4_fragments, ipv6_fragments])
def test_fragments_are_reassembled_into_one_packet(make_fragments, reorder):
    (packet,) = sniff_frames(reorder(make_fragments()))
    assert bytes(packet[Chitchat]) == packet[Chitchat].original == FRAGMENTED_SYN


def test_reassembled_ipv4_packet_has_the_headers_of_an_unfragmented_one():
    (packet,) = sniff_frames(ipv4_fragments())
    rebuilt = Ether(bytes(packet))
    assert (rebuilt[IP].flags, rebuilt[IP].frag) == (0, 0)
    assert rebuilt[IP].len == IP_HEADER_SIZE + UDP_HEADER_SIZE + len(FRAGMENTED_SYN)
    assert rebuilt[UDP].len == UDP_HEADER_SIZE + len(FRAGMENTED_SYN)
    assert bytes(rebuilt[Chitchat]) == FRAGMENTED_SYN


def test_reassembled_ipv6_packet_has_no_fragment_header():
    (packet,) = sniff_frames(ipv6_fragments())
    rebuilt = Ether(bytes(packet))
    assert IPv6ExtHdrFragment not in rebuilt
    assert rebuilt[UDP].len == UDP_HEADER_SIZE + len(FRAGMENTED_SYN)
    assert bytes(rebuilt[Chitchat]) == FRAGMENTED_SYN


def test_session_counts_fragments_and_other_datagrams():
    session, fragments = ChitchatSession(), ipv4_fragments()
    sniff_frames([*fragments, frame_with(b"hello", dport=53)], session)
    counters = session.counters
    assert (counters.fragments, counters.reassembled, counters.other) == (len(fragments), 1, 1)


def test_lone_first_fragment_causes_a_warning_about_port_filters(logged_warnings):
    """Only the first fragment has a UDP header, so a filter such as "port 7280" drops the others."""
    assert len(sniff_frames(ipv4_fragments()[:1])) == 0
    (warning,) = logged_warnings
    assert "port filter" in warning


@pytest.mark.parametrize("has_the_rest", [True, False])
def test_warning_about_fragments_waits_for_the_other_files(tmp_path, logged_warnings, has_the_rest):
    """Scapy takes one frame from each file in turn, so the time jumps back and forth."""
    fragments = ipv4_fragments()
    early = fragments if has_the_rest else fragments[:1]
    late = [frame_with(SYN), frame_with(SYN)]
    paths = []
    for seconds, frames in ((1000, early), (1100, late)):
        paths.append(str(tmp_path / f"{seconds}.pcap"))
        Path(paths[-1]).write_bytes(timed_pcap_bytes([(seconds, bytes(frame)) for frame in frames], ETHERNET))
    assert (FRAGMENTED_SYN in messages_in(sniff(offline=paths, session=ChitchatSession))) == has_the_rest
    assert len(logged_warnings) == (0 if has_the_rest else 1)


def test_no_port_filter_warning_once_a_datagram_has_been_reassembled(logged_warnings):
    frames = [*ipv4_fragments(ident=1), ipv4_fragments(ident=2)[0]]
    assert messages_in(sniff_frames(frames)) == [FRAGMENTED_SYN]
    assert logged_warnings == []


# --- live sniffing ---


def test_session_reads_from_a_plain_udp_socket(udp_receiver):
    sock = StreamSocket(udp_receiver.socket, Chitchat)
    udp_receiver.send(SYN, FRAGMENTED_SYN)
    packets = sniff(opened_socket=sock, session=ChitchatSession, count=2, timeout=TIMEOUT)
    assert messages_in(packets) == [SYN, FRAGMENTED_SYN]


def sniff_loopback_while_sending(session_class, host, datagrams):
    """Send datagrams over loopback, and return the payloads that a live session has yielded once the last one is in."""
    started, payloads = threading.Event(), []
    with UdpReceiver(host) as receiver:
        sniffer = AsyncSniffer(
            iface="lo",
            session=session_class(ports=[receiver.port]),
            prn=lambda packet: payloads.append(bytes(packet[UDP].payload)),
            started_callback=started.set,
        )
        sniffer.start()
        assert started.wait(TIMEOUT), "the sniffer did not start"
        try:
            receiver.send(*datagrams)
            wait_until_contains(lambda: payloads, datagrams[-1])
        finally:
            sniffer.stop()
    return payloads


@needs_root
@pytest.mark.parametrize("session_class", [ChitchatSession, BytesSession])
def test_live_sniff_on_loopback_yields_each_message_once(session_class):
    """A packet socket on loopback sees each packet twice: when it is sent, and when it arrives."""
    messages = [syn_bytes(str(number)) for number in range(20)]
    assert sniff_loopback_while_sending(session_class, "127.0.0.1", messages) == messages


@needs_root
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_live_sniff_yields_small_and_large_messages(host):
    assert sniff_loopback_while_sending(ChitchatSession, host, [LARGE_SYN, SYN]) == [LARGE_SYN, SYN]


def nested_icmp_errors(depth):
    unreachable = Header(None, b"\3\3" + bytes(6), None)
    return ETHERNET_FRAME[:14] + joined([ipv4_header(1), unreachable] * depth)


@pytest.mark.parametrize(
    "frame",
    [nested_icmp_errors(2000), pseudowires_in_vlans(40) + bytes(40), bytes(12) + b"\x81\0\0\0" * 15_000],
    ids=["ICMP errors", "pseudowires", "VLAN tags"],
)
def test_session_skips_a_deeply_nested_frame_and_returns_the_next_message(tmp_path, frame):
    capture = tmp_path / "nested.pcap"
    capture.write_bytes(pcap_bytes([frame, ETHERNET_FRAME], ETHERNET))
    with limit_steps(2_000_000):
        packets = sniff(offline=str(capture), session=ChitchatSession)
    assert [bytes(packet[Chitchat]) for packet in packets] == [SYN]


@pytest.mark.parametrize("ip", [IP(src="10.0.0.1", dst="10.0.0.2"), IPv6(src="::1", dst="::1")], ids=["IPv4", "IPv6"])
@pytest.mark.parametrize("port", [7280, 4711, 53, 123], ids=["bound", "unbound", "DNS", "NTP"])
def test_session_keeps_a_frames_padding_on_any_port(ip, port):
    data = bytes(ether() / ip / udp(SYN, port, port)) + b"\0\0\0trailer"
    (packet,) = sniff(offline=[Ether(data)], session=ChitchatSession)
    assert ChitchatSyn in packet
    assert bytes(packet) == data


@pytest.mark.parametrize("is_copy", [False, True])
@pytest.mark.parametrize("cluster_id", ["prod", "a longer name", "x"])
def test_process_keeps_the_edits_to_a_dissected_packet(cluster_id, is_copy):
    packet = Ether(bytes(frame_with(syn_bytes("demo"))))
    packet.cluster_id, packet[IP].dst = cluster_id, "10.0.0.9"
    result = ChitchatSession().process(packet.copy() if is_copy else packet)
    assert (result.cluster_id, result[IP].dst) == (cluster_id, "10.0.0.9")


def test_subclass_can_edit_a_packet_before_processing_it():
    class Redirecting(ChitchatSession):
        def process(self, pkt):
            pkt[IP].dst = "10.0.0.9"
            return super().process(pkt)

    assert sniff(offline=[frame_with(SYN)], session=Redirecting)[0][IP].dst == "10.0.0.9"


@pytest.mark.parametrize("make_session", [ChitchatSession, lambda: PairingSession(ChitchatSession)])
def test_recv_accepts_options_from_a_later_scapy(make_session):
    with PcapReader(str(THREE_NODES_PCAP)) as reader:
        assert len(list(make_session().recv(reader, nonblock=True))) == 1
