# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for ``read -w``, which saves the frames of the selected messages exactly as they were captured."""

import pytest
from scapy.layers.inet import IP, UDP, fragment
from scapy.layers.l2 import Ether
from scapy.layers.vxlan import VXLAN
from scapy.packet import Raw

from scapy_chitchat.capture import CaptureFile, Frame
from tests.support.capture_files import ETHERNET, RAW_IP, pcap_bytes, pcap_header, pcap_record, udp_packet
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import json_output_of, run
from tests.support.encapsulations import ethernet
from tests.support.packets import EMPTY_ACK, SYN


@pytest.fixture
def output(tmp_path):
    return tmp_path / "out.pcapng"


def frames_in(path):
    with CaptureFile(path) as capture:
        return list(capture)


def test_write_without_filters_copies_every_frame(output):
    result = run("read", "-w", output, THREE_NODES_PCAP)
    assert "564 messages written" in result.stderr
    assert frames_in(output) == frames_in(THREE_NODES_PCAP)


def test_write_keeps_the_original_length_of_a_truncated_frame(output):
    packet = udp_packet(SYN, "10.0.0.1", "10.0.0.2")
    record = pcap_record(packet[:50], seconds=9, fraction=7, original_length=len(packet))
    run("read", "-w", output, "-", stdin=pcap_header(snap_length=50) + record)
    assert frames_in(output) == [
        Frame(number=1, time=9_000_007, decimals=6, linktype=RAW_IP, data=packet[:50], length=len(packet))
    ]


def test_write_keeps_the_link_type_of_each_input(tmp_path, output):
    raw_ip_frame = udp_packet(SYN, "10.0.0.1", "10.0.0.2")
    ethernet_frame = bytes(ethernet() / IP(udp_packet(EMPTY_ACK, "10.0.0.1", "10.0.0.2")))
    (tmp_path / "ethernet.pcap").write_bytes(pcap_bytes([ethernet_frame], ETHERNET))
    (tmp_path / "raw.pcap").write_bytes(pcap_bytes([raw_ip_frame], RAW_IP))

    run("read", "--as-given", "-w", output, tmp_path / "ethernet.pcap", tmp_path / "raw.pcap")
    written = [(frame.linktype, frame.data) for frame in frames_in(output)]
    assert written == [(ETHERNET, ethernet_frame), (RAW_IP, raw_ip_frame)]


def doubly_fragmented_message(source):
    """Return the frames of one message in reverse order. It's fragmented both inside and outside a VXLAN tunnel."""
    datagram = IP(src=source, dst="10.244.2.7", id=7) / UDP(sport=7280, dport=7280) / Raw(SYN + bytes(4000))
    inner_ethernet = Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")
    frames = []
    for ip_id, inner_fragment in enumerate(fragment(datagram, fragsize=1400)):
        tunnel = (
            IP(src="192.168.1.10", dst="192.168.1.11", id=ip_id) / UDP(sport=999, dport=4789) / VXLAN(vni=5, flags=8)
        )
        outer_fragments = fragment(tunnel / inner_ethernet / inner_fragment, fragsize=800)
        frames += [bytes(ethernet() / outer_fragment) for outer_fragment in outer_fragments]
    return frames[::-1]


def test_write_saves_every_fragment_of_a_selected_message_and_nothing_else(output):
    selected = doubly_fragmented_message(source="10.244.1.5")
    other_sender = bytes(ethernet() / IP(udp_packet(SYN, "10.0.0.9", "10.0.0.2")))
    other_protocol = bytes(ethernet() / IP(udp_packet(b"not gossip", "10.244.1.5", "10.0.0.2", port=53)))
    interleaved = [frame for selected_frame in selected for frame in (selected_frame, other_sender, other_protocol)]
    capture = pcap_bytes(interleaved, ETHERNET, nanoseconds=True, seconds=0, fraction=7, step=1000)

    run("read", "--from", "10.244.*", "-w", output, "-", stdin=capture)
    written = sorted((frame.time, frame.decimals, frame.data) for frame in frames_in(output))
    assert written == [(7 + 1000 * interleaved.index(frame), 9, frame) for frame in selected]
    (message,) = json_output_of("read", "--port", 7280, output)
    assert message["tunnel"] == ["vxlan 5 192.168.1.10 > 192.168.1.11"]
