# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that Scapy packets give the same messages and counters as the file that ``wrpcap`` writes for them.

Most tests use a random mix of packets. test_packet_frames.py has the individual rules.
"""

from decimal import Decimal
from functools import cache
from random import Random

import pytest
from scapy.layers.inet import IP, TCP, UDP, IPOption_NOP, fragment
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import ARP, GRE, Dot1Q, Ether
from scapy.layers.vxlan import VXLAN
from scapy.plist import QueryAnswer, SndRcvList
from scapy.utils import rdpcap, wrpcap

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp, read_messages
from scapy_chitchat.capture import Counters, Frame
from scapy_chitchat.capture.files.frame import ETHERNET, RAW_IP
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support import PCAPS
from tests.support.packets import syn_layers

REAL_CAPTURES = ["v0-three-nodes.pcap", "v0-ipv6.pcap", "v0-large-fragmented.pcap.gz"]
UNKNOWN_LINK_TYPE = 147
LINK = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
IPV4 = IP(src="127.0.0.2", dst="127.0.0.3")
IPV6 = IPv6(src="::1", dst="::1")
HEADERS = [
    LINK / IPV4,
    LINK / IPV6,
    LINK / Dot1Q(vlan=7) / IPV4,
    LINK / IPV4 / GRE() / IPV4,
    LINK / IPV4 / UDP(sport=50000) / VXLAN(flags="Instance", vni=5) / LINK / IPV6,
]


def read_json_and_counters(source, **options):
    """Return everything that a user can see: each message's JSON and bytes, and the counters."""
    counters = Counters()
    messages = [(message.as_json(), message.data) for message in read_messages(source, counters=counters, **options)]
    return messages, counters


# --- kinds of random packets; each function returns a list ---


@cache
def real_frames(name):
    return [bytes(LINK / (packet.getlayer(IP) or packet[IPv6])) for packet in rdpcap(str(PCAPS / name), count=30)]


def from_real_capture(rng):
    """Return a few consecutive frames, which may be fragments."""
    frames = real_frames(rng.choice(REAL_CAPTURES))
    start = rng.randrange(len(frames))
    return [Ether(frame) for frame in frames[start : start + rng.randint(1, 4)]]


def hand_built(rng):
    syn = ChitchatSyn(cluster_id="c" * rng.randrange(200), digest=[NodeDigest(node_id="a")])
    ack = ChitchatAck(delta=[NodeOp(node_id="a"), KeyValueOp(key="k", value="v" * rng.randrange(200))])
    return [rng.choice(HEADERS) / UDP() / Chitchat(version=rng.randrange(2)) / rng.choice([syn, ack])]


def with_lists_of_values(rng):
    message = Chitchat(version=rng.choice([0, [0, 1]])) / ChitchatSyn(cluster_id=["a", "bb"])
    return [rng.choice(HEADERS) / UDP(sport=rng.choice([7281, [1000, 2000], (3000, 3001)])) / message]


def dissected(rng):
    padding = bytes(rng.choice([0, 4]))
    return [Ether(bytes(hand_built(rng)[0]) + padding)]


def truncated(rng):
    frame = bytes(hand_built(rng)[0])
    packet = Ether(frame[: rng.randrange(len(LINK), len(frame))])
    packet.wirelen = len(frame)
    return [packet]


def fragmented(rng):
    """Return the fragments of a message in random order. One may be missing."""
    packet = LINK / IPV4 / UDP() / syn_layers("c" * 300)
    packet[IP].id = rng.randrange(2**16)
    fragments = [Ether(bytes(part)) for part in fragment(packet, 120)]
    return rng.sample(fragments, len(fragments) - rng.randrange(2))


def other_traffic(rng):
    return [LINK / rng.choice([IPV4 / TCP(), IPV4 / UDP(sport=1, dport=7280) / b"other", ARP(psrc="127.0.0.2")])]


PACKET_KINDS = [from_real_capture, hand_built, with_lists_of_values, dissected, truncated, fragmented, other_traffic]


# --- a random mix of them ---


def change_size(packet, rng):
    if ChitchatSyn in packet:
        packet.cluster_id = rng.choice(["", "x" * 300, [packet.cluster_id, "b" * 300]])
    else:
        packet[KeyValueOp].value = "w" * rng.randrange(300)
    if IP in packet and rng.random() < 0.3:
        packet[IP].options = [IPOption_NOP()] * 4
        packet[IP].ihl = None


def with_fresh_lengths(packet):
    fresh = packet.copy()
    for layer in fresh.iterpayloads():
        if isinstance(layer, IP | UDP):
            del layer.len
        elif isinstance(layer, IPv6):
            del layer.plen
    return fresh


def random_packets(rng):
    """Return packets of every kind, some copied or edited. Also return them without stale lengths, for ``wrpcap``."""
    packets, for_file = [], []
    for make_packets in rng.sample(PACKET_KINDS, len(PACKET_KINDS)):
        for packet in make_packets(rng):
            packet.time = Decimal(1_800_000_000) + Decimal(len(packets)) / 1000
            if rng.random() < 0.4:
                packet = packet.copy()
            is_edited = make_packets is dissected and rng.random() < 0.8
            if is_edited:
                change_size(packet, rng)
            packets.append(packet)
            for_file.append(with_fresh_lengths(packet) if is_edited else packet)
    return packets, for_file


@pytest.mark.parametrize("seed", range(9))
def test_random_packets_are_read_like_the_file_that_wrpcap_writes(tmp_path, seed):
    options = [{}, {"drop_duplicates": True}, {"ports": [7280]}][seed % 3]
    packets, for_file = random_packets(Random(seed))
    bytes_before = [bytes(packet) for packet in packets]
    path = tmp_path / "packets.pcap"
    wrpcap(str(path), for_file)
    expected_messages, expected_counters = read_json_and_counters(path, **options)
    assert expected_messages

    assert read_json_and_counters(packets, **options) == (expected_messages, expected_counters)
    assert read_json_and_counters(iter(packets), **options) == (expected_messages, expected_counters)
    assert [bytes(packet) for packet in packets] == bytes_before


def outermost_ip_layer(frame):
    return next((layer for layer in frame.iterpayloads() if isinstance(layer, IP | IPv6)), None)


@pytest.mark.parametrize("seed", range(100, 103))
def test_ip_layers_are_read_with_the_times_of_their_frames(tmp_path, seed):
    packets, for_file = random_packets(Random(seed))
    timed_layers = []
    for frame in filter(outermost_ip_layer, for_file):
        layer = outermost_ip_layer(frame).copy()
        layer.time = frame.time
        timed_layers.append(layer)
    path = tmp_path / "packets.pcap"
    wrpcap(str(path), timed_layers, linktype=RAW_IP)

    inner_layers = [outermost_ip_layer(frame) for frame in filter(outermost_ip_layer, packets)]
    assert read_json_and_counters(inner_layers) == read_json_and_counters(path)


# --- other results of Scapy's functions ---


def test_results_of_sr_are_read_like_the_file_that_wrpcap_writes(tmp_path):
    exchanges = SndRcvList()
    for sent_time in (10, 20, None):
        request, response = IPV4 / UDP() / syn_layers(), IPV4 / UDP(sport=7281) / syn_layers()
        request.sent_time, request.time, response.time = sent_time, 30, (sent_time or 30) + 1
        exchanges.append(QueryAnswer(request, response))
    from_memory = read_json_and_counters(exchanges)  # first, because wrpcap changes the times of the requests
    path = tmp_path / "exchanges.pcap"
    wrpcap(str(path), exchanges)
    assert from_memory == read_json_and_counters(path)


def test_packet_with_an_unknown_link_type_is_counted_as_unreadable(tmp_path):
    path = tmp_path / "mixed.pcapng"
    frames = [(UNKNOWN_LINK_TYPE, b"?" * 60), (ETHERNET, bytes(LINK / IPV4 / UDP() / syn_layers()))] * 2
    with CaptureWriter(path) as writer:
        for linktype, data in frames:
            writer.frame(Frame(number=0, time=0, decimals=6, linktype=linktype, data=data, length=len(data)))
    expected, file_counters = read_json_and_counters(path)
    messages, counters = read_json_and_counters(rdpcap(str(path)))
    assert len(messages) == 2
    assert messages == expected
    assert counters.unreadable == file_counters.unreadable == 2
