# SPDX-License-Identifier: GPL-2.0-or-later
"""Packets and messages go wherever captures go."""

from itertools import islice

import pytest
from scapy.all import IP, UDP, Ether, IPv6, Raw, fragment, rdpcap, sniff
from scapy.layers.vxlan import VXLAN

from scapy_chitchat import Chitchat, ChitchatSession, analyze_captures, read_messages, replay_captures
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.net.packets import Endpoints
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.packets import syn_layers
from tests.support.replaying import THREE_NODES_CLUSTER_ID, mock_node

FORMS = {
    "rdpcap": lambda path: rdpcap(str(path), count=200),
    "session": lambda path: sniff(offline=str(path), session=ChitchatSession, count=30),
    "copies": lambda path: (packet.copy() for packet in rdpcap(str(path), count=200)),
    "messages": read_messages,
}
LINK = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
V4, V6 = IP(src="127.0.0.2", dst="127.0.0.3"), IPv6(src="::1", dst="::1")


@pytest.mark.parametrize("form", FORMS.values(), ids=FORMS)
@pytest.mark.parametrize("name", ["v0-large-fragmented.pcap.gz", "v0-ipv6.pcap"])
def test_packets_and_messages_give_the_same_messages_as_their_file(form, name):
    found = [(each.time, each.source, each.data) for each in read_messages(form(PCAPS / name))]
    wanted = islice(read_messages(PCAPS / name), max(len(found), 10))
    assert found == [(each.time, each.source, each.data) for each in wanted]


@pytest.mark.parametrize("below", [V4, LINK / V6, LINK / IP(src="127.0.0.1") / UDP() / VXLAN() / LINK / V4])
@pytest.mark.parametrize("cluster_id", ["", "same", "much longer than before"])
@pytest.mark.parametrize("is_copy", [False, True])
def test_edited_packet_is_read_whole_despite_stale_lengths(below, cluster_id, is_copy):
    packet = type(below)(bytes(below / UDP() / syn_layers("prod")) + b"padding")
    packet = packet.copy() if is_copy else packet
    packet.cluster_id = cluster_id
    (found,) = read_messages(packet)
    assert (found.data, found.findings) == (bytes(syn_layers(cluster_id)), [])
    assert found.source in ("127.0.0.2:7280", "[::1]:7280")


def test_truncated_packet_stays_truncated():
    whole = V4 / UDP() / syn_layers("x" * 200)
    cut = IP(bytes(whole)[:-5])
    assert [each.datagram.cut for each in read_messages([cut, cut.copy(), *read_messages(cut)])] == [5, 5, 5]
    first, second = (IP(bytes(each)) for each in fragment(whole, 120))
    first[Chitchat].payload = Raw(b"short")
    with pytest.raises(ValueError, match=r"packet 1: .*ChitchatSession"):
        list(read_messages([first, second]))


def test_chitchat_layer_counts_as_a_message_despite_a_bad_header():
    packets = [V4 / UDP() / Chitchat(magic=1), V4 / UDP(dport=7280) / Raw(b"other")]
    assert [each.error.code for each in read_messages(read_messages(packets))] == ["bad-magic"]
    with pytest.raises(ValueError, match=r"IP\(\) / UDP\(\)"):
        list(read_messages([syn_layers("c")]))


def test_replay_captures_sends_an_iterator_of_packets_in_every_pass():
    packets = rdpcap(str(THREE_NODES_PCAP), count=1)
    packets[0].digest[0].node_id = "edited"
    with mock_node(THREE_NODES_CLUSTER_ID) as (node, taken):
        assert replay_captures(iter(packets), node, loop=2, fill_gaps=True, verify=False).ok
    assert taken.count(bytes(packets[0][Chitchat])) == 2


def test_analyze_captures_keeps_messages_from_hosts_with_different_clocks_apart(tmp_path):
    paths = {tmp_path / "a.pcapng": 0, tmp_path / "b.pcapng": 3 * 10**9}
    for path, ahead in paths.items():
        with CaptureWriter(path) as out:
            for each in read_messages(PCAPS / "quickwit-healthy.pcap.gz"):
                out.datagram(Endpoints(*each.datagram[3:7]), each.data, each.nanoseconds + ahead)
    wanted = analyze_captures(paths, until="+40")
    assert wanted.ok
    for form in (read_messages(paths), map(read_messages, paths)):
        assert analyze_captures(form, until="+40").all_clear == wanted.all_clear
