# SPDX-License-Identifier: GPL-2.0-or-later
"""Packets give the same messages and counts as the file that ``wrpcap`` writes for them."""

import copy
import pickle
import time
from decimal import Decimal
from functools import cache
from random import Random

import pytest
from scapy.all import ARP, GRE, IP, TCP, UDP, Dot1Q, Ether, IPOption_NOP, IPv6, Raw, conf, fragment, rdpcap, wrpcap
from scapy.layers.vxlan import VXLAN
from scapy.plist import QueryAnswer, SndRcvList

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, KeyValueOp, NodeDigest, NodeOp, read_messages
from scapy_chitchat.capture import Counters, Frame
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support import PCAPS

SAMPLES = "v0-three-nodes.pcap", "v0-ipv6.pcap", "v0-large-fragmented.pcap.gz"
PRIVATE_LINK = 147
LINK = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
V4 = IP(src="127.0.0.2", dst="127.0.0.3")
V6 = IPv6(src="::1", dst="::1")
HEADERS = [
    LINK / V4,
    LINK / V6,
    LINK / Dot1Q(vlan=7) / V4,
    LINK / V4 / GRE() / V4,
    LINK / V4 / UDP(sport=50000) / VXLAN(flags="Instance", vni=5) / LINK / V6,
]
SYN = Chitchat() / ChitchatSyn(cluster_id="c")


def read_json_and_counters(source, **options):
    """All that a user can see of the messages in a source, and the counts."""
    counters = Counters()
    messages = [(message.as_json(), message.data) for message in read_messages(source, counters=counters, **options)]
    return messages, counters


@cache
def sample(name):
    return [bytes(LINK / (packet.getlayer(IP) or packet[IPv6])) for packet in rdpcap(str(PCAPS / name), count=60)]


def captured(chance):
    """A few consecutive frames of a real capture, which may be fragments."""
    frames = sample(chance.choice(SAMPLES))
    start = chance.randrange(len(frames))
    return [Ether(frame) for frame in frames[start : start + chance.randint(1, 8)]]


def hand_built(chance):
    syn = ChitchatSyn(cluster_id="c" * chance.randrange(200), digest=[NodeDigest(node_id="a")])
    ack = ChitchatAck(delta=[NodeOp(node_id="a"), KeyValueOp(key="k", value="v" * chance.randrange(200))])
    return [chance.choice(HEADERS) / UDP() / Chitchat(version=chance.randrange(2)) / chance.choice([syn, ack])]


def with_lists(chance):
    message = Chitchat(version=chance.choice([0, [0, 1]])) / ChitchatSyn(cluster_id=["a", "bb", "ccc"])
    return [chance.choice(HEADERS) / UDP(sport=chance.choice([7281, [1000, 2000], (3000, 3002)])) / message]


def dissected(chance):
    return [Ether(bytes(hand_built(chance)[0]) + bytes(chance.choice([0, 4])))]


def truncated(chance):
    frame = bytes(hand_built(chance)[0])
    packet = Ether(frame[: chance.randrange(len(LINK), len(frame))])
    packet.wirelen = len(frame)
    return [packet]


def fragmented(chance):
    whole = LINK / V4 / UDP() / Chitchat() / ChitchatSyn(cluster_id="c" * 300)
    whole[IP].id = chance.randrange(2**16)
    fragments = [Ether(bytes(part)) for part in fragment(whole, 120)]
    return chance.sample(fragments, len(fragments) - chance.randrange(2))


def other_traffic(chance):
    return [LINK / chance.choice([V4 / TCP(), V4 / UDP(sport=1, dport=7280) / b"other", ARP(psrc="127.0.0.2")])]


def edit(packet, chance):
    """Change a packet that has a whole datagram."""
    if ChitchatSyn in packet:
        packet.cluster_id = chance.choice(["", "x" * 300, [packet.cluster_id, "b" * 300]])
    else:
        packet[KeyValueOp].value = "w" * chance.randrange(300)
    if IP in packet and chance.random() < 0.3:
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


def random_packets(chance):
    """Return some packets, and those to write to the file: the same ones, but without stale lengths."""
    given, written = [], []
    for _ in range(12):
        make = chance.choice([captured, hand_built, with_lists, dissected, truncated, fragmented, other_traffic])
        for packet in make(chance):
            packet.time = Decimal(1_800_000_000) + Decimal(len(given)) / 1000
            chosen = packet.copy() if chance.random() < 0.4 else packet
            is_edited = make is dissected and chance.random() < 0.8
            if is_edited:
                edit(chosen, chance)
            given.append(chosen)
            written.append(with_fresh_lengths(chosen) if is_edited else chosen)
    return given, written


@pytest.mark.parametrize("seed", range(30))
def test_random_packets_are_read_like_the_file_that_wrpcap_writes(tmp_path, seed):
    chance = Random(seed)
    given, written = random_packets(chance)
    options = chance.choice([{}, {"drop_duplicates": True}, {"ports": [7280]}])
    wrpcap(str(tmp_path / "a.pcap"), written)
    before = list(map(bytes, given))
    expected = read_json_and_counters(tmp_path / "a.pcap", **options)
    assert expected[0]
    assert read_json_and_counters(given, **options) == expected
    assert read_json_and_counters(iter(given), **options) == expected
    assert list(map(bytes, given)) == before


@pytest.mark.parametrize("seed", range(10))
def test_ip_layers_are_read_with_the_times_of_their_frames(tmp_path, seed):
    def ip_layer(frame):
        return next((layer for layer in frame.iterpayloads() if isinstance(layer, IP | IPv6)), None)

    given, written = random_packets(Random(seed))
    layers = []
    for frame in filter(ip_layer, written):
        layers.append(ip_layer(frame).copy())
        layers[-1].time = frame.time
    wrpcap(str(tmp_path / "a.pcap"), layers, linktype=101)
    assert read_json_and_counters(list(filter(None, map(ip_layer, given)))) == read_json_and_counters(
        tmp_path / "a.pcap"
    )


@pytest.mark.parametrize("version", [0, 1])
def test_copy_of_a_truncated_packet_knows_how_many_bytes_are_missing(version):
    message = Chitchat(version=version) / ChitchatSyn(cluster_id="c", digest=[NodeDigest(node_id="a")])
    frame = bytes(V4 / UDP() / message)
    sizes = range(1, len(message))
    copies = [IP(frame[:-missing]).copy() for missing in sizes]
    assert [found.datagram.cut for found in read_messages(copies, [7280])] == list(sizes)


@pytest.mark.parametrize("seconds", [0.0, 7, 7.5, Decimal("1700000000.25")])
def test_time_assigned_to_an_inner_layer_is_kept(seconds):
    frame = Ether(bytes(LINK / V4 / UDP() / SYN))
    frame.time = 5
    frame[IP].time = seconds
    assert [message.time for message in read_messages(frame[IP])] == [seconds]


def test_current_time_assigned_to_an_inner_layer_is_kept():
    frame = Ether(bytes(LINK / V4 / UDP() / SYN))
    frame.time = 5
    time.sleep(0.02)  # longer than a tick of any system's clock
    frame[IP].time = time.time()
    assert next(read_messages(frame[IP])).time > 5


@pytest.mark.parametrize("clone", [copy.copy, copy.deepcopy, lambda frame: pickle.loads(pickle.dumps(frame))])
def test_inner_layer_of_a_copied_or_pickled_frame_has_the_frames_time(clone):
    frame = Ether(bytes(LINK / V4 / UDP() / SYN))
    frame.time = 5
    assert next(read_messages(clone(frame)[IP])).time == 5


def test_results_of_sr_are_read_like_the_file_that_wrpcap_writes(tmp_path):
    exchanges = []
    for second in (10, 20):
        request, response = V4 / UDP() / SYN, V4 / UDP(sport=7281) / SYN
        request.sent_time, response.time = second, second + 1
        exchanges.append(QueryAnswer(request, response))
    found = read_json_and_counters(SndRcvList(exchanges))
    wrpcap(str(tmp_path / "a.pcap"), SndRcvList(exchanges))
    assert found == read_json_and_counters(tmp_path / "a.pcap")


def test_packet_with_an_unknown_link_type_is_counted_as_unreadable(tmp_path):
    path, frame = tmp_path / "a.pcapng", bytes(LINK / V4 / UDP() / SYN)
    with CaptureWriter(path) as writer:
        for linktype, data in [(PRIVATE_LINK, b"?" * 60), (1, frame), (PRIVATE_LINK, b"?" * 60), (1, frame)]:
            writer.frame(Frame(0, 0, 6, linktype, data, len(data)))
    (expected, file_counts), (found, counts) = read_json_and_counters(path), read_json_and_counters(rdpcap(str(path)))
    assert (found, len(found)) == (expected, 2)
    assert counts.unreadable == file_counts.unreadable == 2


def test_raw_packet_gets_the_link_type_of_the_packets_before_it():
    frame = LINK / V4 / UDP() / SYN
    messages, counters = read_json_and_counters([frame, Raw(bytes(frame)), Raw(b"runt")])
    assert ([data for _, data in messages], counters.short) == ([bytes(SYN)] * 2, 1)


def test_message_too_large_for_a_datagram_is_still_read():
    message = Chitchat() / ChitchatSyn(cluster_id="c" * 65_535)
    assert [found.data for found in read_messages(V4 / UDP() / message)] == [bytes(message)]


def test_reading_a_packet_does_not_resolve_its_mac_address(monkeypatch):
    asked = []
    monkeypatch.setattr(conf.neighbor, "resolve", lambda *layers: asked.append(layers))
    assert [message.data for message in read_messages(Ether() / V4 / UDP() / SYN)] == [bytes(SYN)]
    assert not asked
