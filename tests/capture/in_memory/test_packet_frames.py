# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``read_messages`` treats Scapy packets that were crafted, edited, copied or truncated.

Scapy keeps the IP and UDP lengths that it has dissected, so they go stale when an edit changes a message's size. They
also don't match in a fragment or a truncated frame, and these cases must not be confused.
"""

import copy
import pickle
import time
from decimal import Decimal

import pytest
from scapy.config import conf
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.inet6 import IPv6, IPv6ExtHdrFragment, fragment6
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.packet import Raw

from scapy_chitchat import Chitchat, ChitchatSyn, NodeDigest, read_messages
from scapy_chitchat.capture import Counters
from scapy_chitchat.capture.files.frame import RAW_IP
from scapy_chitchat.capture.in_memory.packet_frames import packet_frames
from scapy_chitchat.net.packets import UDP_HEADER_SIZE
from tests.support.packets import syn_bytes, syn_layers

ETHERNET = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
IPV4 = IP(src="127.0.0.2", dst="127.0.0.3")
IPV6 = IPv6(src="::1", dst="::1")
OUTER_IP = IP(src="127.0.0.1", dst="127.0.0.1")


def dissect(packet):
    return type(packet)(bytes(packet))


def payloads(source, **options):
    return [message.data for message in read_messages(source, **options)]


# --- edited packets ---


@pytest.mark.parametrize(
    ("headers", "source"),
    [
        pytest.param(IPV4, "127.0.0.2:7280", id="IPv4"),
        pytest.param(ETHERNET / IPV6, "[::1]:7280", id="IPv6"),
        pytest.param(ETHERNET / OUTER_IP / UDP() / VXLAN() / ETHERNET / IPV4, "127.0.0.2:7280", id="VXLAN"),
    ],
)
@pytest.mark.parametrize("cluster_id", ["", "same", "much longer than before"])
@pytest.mark.parametrize("is_copy", [False, True], ids=["original", "copy"])
def test_edited_packet_is_read_whole_despite_stale_lengths(headers, source, cluster_id, is_copy):
    packet = type(headers)(bytes(headers / UDP() / syn_layers("prod")) + b"padding")
    if is_copy:
        packet = packet.copy()
    packet.cluster_id = cluster_id
    (message,) = read_messages(packet)
    assert message.data == syn_bytes(cluster_id)
    assert message.findings == []
    assert message.source == source


def test_edit_inside_a_digest_is_noticed():
    packet = dissect(IPV4 / UDP() / syn_layers(digest=[NodeDigest(node_id="before")]))
    packet.digest[0].node_id = "edited afterwards"
    (message,) = read_messages(packet)
    assert message.message.digest[0].node_id == "edited afterwards"


def test_list_of_values_gives_one_message_each_even_if_the_first_is_unchanged():
    packet = dissect(IPV4 / UDP() / syn_layers("a"))
    packet.cluster_id = ["a", "bb"]
    assert payloads(packet) == [syn_bytes("a"), syn_bytes("bb")]


def test_message_can_be_added_to_a_dissected_empty_datagram():
    assert payloads(dissect(IPV4 / UDP()) / syn_layers("c")) == [syn_bytes("c")]


def test_edited_message_keeps_its_tunnel():
    packet = dissect(OUTER_IP / UDP() / VXLAN(flags="Instance", vni=5) / ETHERNET / IPV4 / UDP() / syn_layers())
    packet.cluster_id = "edited"
    (message,) = read_messages(packet)
    assert message.tunnel == ("vxlan 5 127.0.0.1 > 127.0.0.1",)


# --- parts of a datagram ---


def test_truncated_packet_stays_truncated():
    truncated = IP(bytes(IPV4 / UDP() / syn_layers("x" * 200))[:-5])
    messages = read_messages([truncated, truncated.copy(), *read_messages(truncated)])
    assert [message.datagram.cut for message in messages] == [5, 5, 5]


@pytest.mark.parametrize("version", [0, 1])
def test_copy_of_a_truncated_packet_knows_how_many_bytes_are_missing(version):
    syn = Chitchat(version=version) / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id="a")])
    frame = bytes(IPV4 / UDP() / syn)
    missing_bytes = list(range(1, len(syn)))
    copies = [IP(frame[:-missing]).copy() for missing in missing_bytes]
    assert [message.datagram.cut for message in read_messages(copies, ports=[7280])] == missing_bytes


def ipv4_fragments():
    return [dissect(part) for part in fragment(IPV4 / UDP() / syn_layers("x" * 200), 120)]


def ipv6_fragments():
    return [dissect(part) for part in fragment6(IPV6 / IPv6ExtHdrFragment(id=7) / UDP() / syn_layers("x" * 200), 168)]


@pytest.mark.parametrize("make_fragments", [ipv4_fragments, ipv6_fragments])
def test_copies_of_fragments_are_reassembled(make_fragments):
    assert payloads([part.copy() for part in make_fragments()]) == [syn_bytes("x" * 200)]


@pytest.mark.parametrize(
    "headers",
    [
        pytest.param(IP(src="127.0.0.2", dst="127.0.0.3", len=36, flags="MF"), id="first IPv4 fragment"),
        pytest.param(IP(src="127.0.0.2", dst="127.0.0.3", len=36, frag=8), id="last IPv4 fragment"),
        pytest.param(IPv6(src="::1", dst="::1", plen=24) / IPv6ExtHdrFragment(m=1), id="first IPv6 fragment"),
        pytest.param(IPv6(src="::1", dst="::1", plen=24) / IPv6ExtHdrFragment(offset=8), id="last IPv6 fragment"),
    ],
)
def test_wrong_ip_length_of_a_crafted_fragment_is_kept(headers):
    packet = headers / UDP() / syn_layers("x" * 200)
    (frame,) = packet_frames(packet, RAW_IP, first_number=1, seconds=0)
    assert frame.data == bytes(packet)


def test_wrong_ip_length_is_corrected_if_the_fragment_header_says_that_the_packet_is_whole():
    packet = IPv6(src="::1", dst="::1", plen=24) / IPv6ExtHdrFragment() / UDP() / syn_layers("x" * 200)
    assert payloads(packet) == [syn_bytes("x" * 200)]


def test_resizing_the_message_in_a_fragment_raises_value_error():
    first, second = ipv4_fragments()
    first[Chitchat].payload = Raw(b"short")
    with pytest.raises(ValueError, match=r"packet 1: .*ChitchatSession"):
        payloads([first, second])


def test_replacing_the_message_in_a_copy_of_a_fragment_raises_value_error():
    first = ipv4_fragments()[0].copy()
    first[UDP].payload = syn_layers("short")
    with pytest.raises(ValueError, match=r"packet 1: .*only part of its datagram"):
        payloads(first)


def test_message_in_a_copy_of_a_whole_packet_can_be_replaced():
    packet = dissect(IPV4 / UDP() / syn_layers("x" * 200)).copy()
    packet[UDP].payload = syn_layers("short")
    assert payloads(packet) == [syn_bytes("short")]


# --- crafted packets ---


def test_chitchat_layer_counts_as_a_message_despite_a_bad_header():
    packets = [IPV4 / UDP() / Chitchat(magic=1), IPV4 / UDP(dport=7280) / Raw(b"not gossip")]
    messages = list(read_messages(packets))
    assert [message.error.code for message in messages] == ["bad-magic"]
    assert [message.error.code for message in read_messages(messages)] == ["bad-magic"]


def test_raw_payload_in_a_tunnel_that_only_scapy_opens_is_not_a_message():
    assert payloads(OUTER_IP / UDP() / VXLAN() / ETHERNET / IPV4 / UDP(dport=7280) / Raw(b"not gossip")) == []


def test_message_without_ip_and_udp_layers_raises_value_error():
    with pytest.raises(ValueError, match=r"IP\(\) / UDP\(\)"):
        payloads([syn_layers()])


def test_message_too_large_for_a_datagram_is_still_read():
    syn = syn_layers("c" * 65_535)
    assert payloads(IPV4 / UDP() / syn) == [bytes(syn)]


def test_udp_length_larger_than_a_raw_payload_marks_it_as_truncated():
    syn = syn_bytes("c")
    udp_length = UDP_HEADER_SIZE + len(syn) + 3
    (message,) = read_messages(IPv6(src="::1", dst="::1", plen=udp_length) / UDP(len=udp_length) / syn)
    assert (message.data, message.datagram.cut) == (syn, 3)


def test_wrong_ip_length_is_corrected_if_the_udp_length_fits_a_raw_payload():
    syn = syn_bytes("c")
    assert payloads(IPv6(src="::1", dst="::1", plen=10) / UDP(len=UDP_HEADER_SIZE + len(syn)) / syn) == [syn]


def test_reading_a_packet_does_not_resolve_its_mac_address(monkeypatch):
    lookups = []
    monkeypatch.setattr(conf.neighbor, "resolve", lambda *layers: lookups.append(layers))
    assert payloads(Ether() / IPV4 / UDP() / syn_layers("c")) == [syn_bytes("c")]
    assert lookups == []


def test_raw_packet_gets_the_link_type_of_the_packets_before_it():
    frame = ETHERNET / IPV4 / UDP() / syn_layers("c")
    counters = Counters()
    assert payloads([frame, Raw(bytes(frame)), Raw(b"runt")], counters=counters) == [syn_bytes("c")] * 2
    assert counters.short == 1


def test_raw_packet_after_ip_packets_is_unreadable_unless_it_is_ip():
    packet = IPV4 / UDP() / syn_layers("c")
    counters = Counters()
    assert payloads([packet, Raw(b"?" * 60), Raw(bytes(packet))], counters=counters) == [syn_bytes("c")] * 2
    assert counters.unreadable == 1


# --- the time of an inner layer, such as frame[IP] ---

FRAME_TIME = 5


@pytest.fixture
def frame():
    frame = dissect(ETHERNET / IPV4 / UDP() / syn_layers())
    frame.time = FRAME_TIME
    return frame


def time_of(layer):
    (message,) = read_messages(layer)
    return message.time


@pytest.mark.parametrize(
    "clone",
    [
        pytest.param(lambda frame: frame, id="original"),
        pytest.param(copy.copy, id="copy"),
        pytest.param(copy.deepcopy, id="deepcopy"),
        pytest.param(lambda frame: pickle.loads(pickle.dumps(frame)), id="pickle"),
    ],
)
def test_inner_layer_has_the_time_of_its_frame(frame, clone):
    assert time_of(clone(frame)[IP]) == FRAME_TIME


def test_inner_layer_that_still_has_the_time_of_its_creation_has_the_time_of_its_frame(frame):
    now = time.time()
    for layer in frame[IP].iterpayloads():
        layer.time = now
    assert time_of(frame[IP]) == FRAME_TIME


@pytest.mark.parametrize("seconds", [0.0, 7, 7.5, Decimal("1700000000.25")], ids=repr)
def test_time_assigned_to_an_inner_layer_is_kept(frame, seconds):
    frame[IP].time = seconds
    assert time_of(frame[IP]) == seconds


@pytest.mark.parametrize("is_copy", [False, True], ids=["original", "copy"])
def test_current_time_assigned_to_an_inner_layer_is_kept(frame, is_copy):
    """This is the hard case, because it resembles the time at which the layer was dissected."""
    if is_copy:
        frame = frame.copy()
    time.sleep(0.02)  # longer than a tick of any system's clock
    now = time.time()
    frame[IP].time = now
    assert float(time_of(frame[IP])) == pytest.approx(now, abs=0.001)
