# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the splitting of datagrams that Linux coalesced before they were captured (generic receive offload, GRO).

The UDP checksum is the only evidence of what happened. The docstring of capture/udp/gro.py explains how to read it.
"""

from ipaddress import IPv4Address

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6
from scapy.sendrecv import sniff

from scapy_chitchat import Chitchat, ChitchatSession, ChitchatSyn, NodeDigest, read_messages
from scapy_chitchat.capture import Counters, DatagramReader, Frame, notes
from scapy_chitchat.capture.counters import TURN_OFF_GRO
from scapy_chitchat.capture.files.frame import RAW_IP
from scapy_chitchat.integration.captures import CaptureSocket
from scapy_chitchat.integration.session import BytesSession
from scapy_chitchat.net.packets import PROTOCOL_UDP, UDP_HEADER_SIZE
from tests.support.call_counts import limit_steps
from tests.support.capture_files import pcap_bytes
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.commands import run
from tests.support.decompression_bombs import dense_ack
from tests.support.packets import EMPTY_ACK, SYN
from tests.support.small_captures import read_capture_bytes

# --- captures from a real kernel ---

# These were captured on a router. Each has two frames, and each frame holds two Syns and an Ack.
GRO_CAPTURES = [
    pytest.param(UNUSUAL_CAPTURES / "gro-list.pcap", id="rx-gro-list, partial checksums"),
    pytest.param(UNUSUAL_CAPTURES / "gro-list-checksums.pcap", id="rx-gro-list, complete checksums"),
    pytest.param(UNUSUAL_CAPTURES / "gro-forwarding.pcap", id="rx-udp-gro-forwarding"),
]


@pytest.mark.parametrize("path", GRO_CAPTURES)
def test_read_messages_splits_gro_frames_into_messages(path):
    counters = Counters()
    messages = list(read_messages(path, counters=counters))
    assert [message.values()["type"] for message in messages] == ["Syn", "Syn", "Ack"] * 2
    assert [message.frame for message in messages] == [1, 1, 1, 2, 2, 2]
    assert [message.findings for message in messages] == [[]] * 6
    assert (counters.frames, counters.datagrams) == (2, 6)
    assert list(notes(counters)) == []


@pytest.mark.parametrize("path", GRO_CAPTURES)
def test_gro_frames_saved_by_read_give_the_same_messages_again(path, tmp_path):
    saved = tmp_path / "saved.pcapng"
    expected = run("read", path, "-w", saved).stdout
    assert " > " in expected
    assert run("read", saved).stdout == expected
    assert run("read", "--jobs", "2", "--dedup", saved).stdout == expected


@pytest.mark.parametrize("path", GRO_CAPTURES)
@pytest.mark.parametrize("session", [ChitchatSession, BytesSession])
def test_scapy_sniff_splits_gro_frames_into_messages(path, session):
    expected = [message.data for message in read_messages(path)]
    for source in ({"offline": str(path)}, {"opened_socket": CaptureSocket(path)}):
        packets = sniff(session=session, quiet=True, **source)
        assert [bytes(packet[UDP].payload) for packet in packets] == expected


# --- crafted datagrams ---

MESSAGES = [SYN, SYN, EMPTY_ACK]
COALESCED = b"".join(MESSAGES)
IPV4 = IP(src="10.0.0.1", dst="10.0.0.2", id=7)
IPV6 = IPv6(src="fd00::1", dst="fd00::2")
WRONG_CHECKSUM = 0x1234


def udp_packet(payload, *, checksum=None, ip=IPV4):
    """Return a packet with this UDP checksum, or else with the correct one."""
    return type(ip)(bytes(ip / UDP(sport=7280, dport=7280, chksum=checksum) / payload))


def correct_checksum(payload, ip=IPV4):
    return udp_packet(payload, ip=ip)[UDP].chksum


def partial_checksum(payload, ip=IPV4):
    """Return what Linux writes for the network card to complete: the sum of the addresses, protocol and length."""
    total = int(IPv4Address(ip.src)) + int(IPv4Address(ip.dst)) + PROTOCOL_UDP + UDP_HEADER_SIZE + len(payload)
    return total % 0xFFFF or 0xFFFF


def read(*packets, **options):
    """Return the messages in the packets, and the notes about them."""
    messages, counters = read_capture_bytes(pcap_bytes(map(bytes, packets)), **options)
    return messages, list(notes(counters))


@pytest.mark.parametrize("ip", [IPV4, IPV6], ids=["IPv4", "IPv6"])
@pytest.mark.parametrize("signature", [b"", b"\xaa" * 64], ids=["unsigned", "signed"])
def test_datagram_with_the_checksum_of_its_first_message_is_split(ip, signature):
    parts = [signature + message for message in MESSAGES]
    packet = udp_packet(b"".join(parts), checksum=correct_checksum(parts[0], ip), ip=ip)
    assert read(packet, skip_bytes=len(signature)) == (MESSAGES, [])


def test_datagram_with_a_partial_checksum_is_split_even_if_its_messages_are_invalid():
    invalid = SYN[:-1] + b"\xff"  # the cluster_id isn't UTF-8, but no byte is missing
    assert read(udp_packet(invalid * 2, checksum=partial_checksum(invalid * 2))) == ([invalid, invalid], [])


def test_partial_checksum_that_adds_up_to_zero_is_recognized_as_0xffff():
    destination = IPv4Address(IPV4.dst) + 0xFFFF - partial_checksum(COALESCED)
    ip = IP(src=IPV4.src, dst=str(destination))
    assert partial_checksum(COALESCED, ip) == 0xFFFF
    assert read(udp_packet(COALESCED, checksum=0xFFFF, ip=ip)) == (MESSAGES, [])


@pytest.mark.parametrize("checksum", [None, 0], ids=["correct checksum", "no checksum"])
def test_messages_that_were_sent_as_one_datagram_are_not_split(checksum):
    """A node ignores whatever follows the first message in a datagram, so we must too."""
    assert read(udp_packet(COALESCED, checksum=checksum)) == ([COALESCED], [])


@pytest.mark.parametrize(
    "ip",
    [IP(src="127.0.0.1", dst="127.0.0.2"), IP(src="10.0.0.1", dst="10.0.0.1"), IPv6(src="::1", dst="::1")],
    ids=lambda ip: f"{ip.src} to {ip.dst}",
)
def test_loopback_datagram_is_never_split(ip):
    assert read(udp_packet(COALESCED, checksum=correct_checksum(SYN, ip), ip=ip)) == ([COALESCED], [])


def test_datagram_reassembled_from_fragments_is_never_split():
    packet = udp_packet(COALESCED, checksum=correct_checksum(SYN))
    assert read(*fragment(packet, 64)) == ([COALESCED], [])


def test_inconclusive_checksum_gives_a_note_on_turning_gro_off():
    messages, (note,) = read(udp_packet(COALESCED, checksum=WRONG_CHECKSUM))
    assert messages == [COALESCED]
    assert note.startswith("1 datagram with several messages, of which only the first was read")
    assert note.endswith(TURN_OFF_GRO)


def test_datagram_is_not_split_if_its_last_message_is_the_longest():
    """GRO only appends a datagram that is no longer than the first one."""
    assert read(udp_packet(EMPTY_ACK + SYN, checksum=correct_checksum(EMPTY_ACK))) == ([EMPTY_ACK + SYN], [])


def test_header_lookalike_inside_a_message_does_not_split_it():
    header = EMPTY_ACK[:4]
    entry = NodeDigest(node_id="n" * 100, generation_id=int.from_bytes(header, "little"))
    syn = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[entry]))
    assert header in syn
    assert read(udp_packet(syn, checksum=partial_checksum(syn))) == ([syn], [])
    assert read(udp_packet(syn, checksum=WRONG_CHECKSUM)) == ([syn], [])


# --- the work that the check takes ---


def read_within(max_steps, payload, checksum):
    frame = bytes(udp_packet(payload, checksum=checksum))
    reader = DatagramReader()
    with limit_steps(max_steps):
        whole = reader.read(Frame(1, 0, 6, RAW_IP, frame, len(frame)))
    return [datagram.data for datagram in ([whole] if whole else reader.take_joined())]


def test_datagram_full_of_message_headers_is_checked_in_bounded_steps():
    payload = EMPTY_ACK[:4] * 16_000
    assert read_within(30_000, payload, WRONG_CHECKSUM) == [payload]


def test_digest_full_of_header_lookalikes_is_only_read_a_few_times():
    lookalike = NodeDigest(node_id="n", generation_id=int.from_bytes(EMPTY_ACK[:4], "little"))
    syn = bytes(Chitchat() / ChitchatSyn(cluster_id="c", digest=[lookalike] * 200))
    assert read_within(300_000, syn, WRONG_CHECKSUM) == [syn]


def test_coalesced_messages_are_split_without_decompressing_them():
    """A live capture only applies its decompression budget after the split."""
    bomb = dense_ack(1, blocks=20)
    assert read_within(2000, bomb * 2, partial_checksum(bomb * 2)) == [bomb, bomb]


def test_as_many_datagrams_as_linux_can_coalesce_are_split():
    assert read_within(30_000, SYN * 128, partial_checksum(SYN * 128)) == [SYN] * 128


def test_more_datagrams_than_linux_can_coalesce_are_not_split():
    assert read_within(30_000, SYN * 257, partial_checksum(SYN * 257)) == [SYN * 257]
