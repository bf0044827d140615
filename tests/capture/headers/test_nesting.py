# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that the work for one frame is bounded, however its headers are nested or repeated."""

import struct

import pytest

from scapy_chitchat.capture import DatagramReader, Frame
from scapy_chitchat.capture.files.frame import ETHERNET, RAW_IP
from scapy_chitchat.capture.headers.ethertypes import ethernet, ip, unknown
from scapy_chitchat.capture.headers.ip_udp import EXTENSION_HEADERS, FRAGMENT_HEADER, MORE_FRAGMENTS
from scapy_chitchat.capture.headers.link_types import LINKS
from scapy_chitchat.capture.sniffing.userspace_filter import PortFilter
from scapy_chitchat.capture.udp.finder import MAX_TUNNELS
from tests.support.call_counts import limit_steps
from tests.support.capture_files import pcap_bytes
from tests.support.commands import run
from tests.support.encapsulations import ETHERNET_FRAME, IPV4_PACKET, link_type_frames
from tests.support.nested_frames import (
    UDP,
    cycles_of_each_header,
    cycles_of_each_pair,
    headers_by_opener,
    ipv4_header,
    ipv6_header,
    joined,
    nested_frame,
    openers_in_tables,
    pseudowires_in_vlans,
    shortest_path,
    udp_headers,
)
from tests.support.packets import SYN

MAX_LINES = 30_000
"""The lines of Python that one frame may take, which is a few milliseconds. A message in VXLAN takes about 300."""
DEPTHS = (1, 2, 4, 9, 20, 100, 3000)
UDP_WITH_SYN = IPV4_PACKET[20:]


def outcome(linktype, data):
    """Read a frame within the limit, also through the filter of a live capture, and say what became of it."""
    frame = Frame(number=1, time=0, decimals=6, linktype=linktype, data=data, length=len(data))
    reader = DatagramReader()
    with limit_steps(MAX_LINES):
        list(PortFilter([7280], tunnels=True).select([frame]))
        datagram = reader.read(frame)
    if datagram is not None and datagram.data == SYN:
        return "read"
    return "too deep" if reader.counters.too_deep == 1 else "other"


def check_nesting(cycle, linktype=None, depths=DEPTHS):
    frames = [nested_frame(cycle, depth, linktype) for depth in depths]
    outcomes = [outcome(*frame) for frame in frames]
    # Beyond 64 KiB, the IP lengths are wrong, so the reader may give up for that reason instead.
    outcomes = [result for result, (_, data) in zip(outcomes, frames, strict=True) if len(data) <= 0xFFFF]
    # Some generated headers contradict each other, as when a tunnel for IPv6 is followed by IPv4.
    if outcomes[:2] == ["read", "read"]:
        assert set(outcomes) == {"read", "too deep"}, cycle
        assert outcomes[-1] == "too deep", cycle


def test_generator_has_a_way_through_every_opener_in_the_tables():
    for opener in openers_in_tables():
        is_encrypted = {header.then for header in headers_by_opener()[opener]} == {unknown}
        assert is_encrypted or shortest_path(opener, ip) is not None, opener


def test_most_generated_frames_carry_a_message_if_they_are_shallow():
    outcomes = [outcome(*nested_frame(cycle, 2)) for cycle in cycles_of_each_header()]
    assert outcomes.count("read") > 0.8 * len(outcomes)


def test_any_header_repeated_is_read_or_counted_in_bounded_steps():
    for cycle in cycles_of_each_header():
        check_nesting(cycle)


@pytest.mark.long
def test_any_pair_of_headers_repeated_is_read_or_counted_in_bounded_steps():
    for cycle in cycles_of_each_pair():
        check_nesting(cycle, depths=(1, 2, 9, 100))


@pytest.mark.parametrize("linktype", LINKS)
def test_pseudowires_behind_any_link_type_are_read_or_counted_in_bounded_steps(linktype):
    mpls = LINKS[219]
    check_nesting((*shortest_path(mpls, ethernet), *shortest_path(ethernet, mpls)), linktype)


def test_message_in_as_many_pseudowires_as_allowed_is_read():
    assert outcome(ETHERNET, pseudowires_in_vlans(MAX_TUNNELS) + IPV4_PACKET) == "read"


@pytest.mark.parametrize("depth", [18, 40, 3000])
def test_ambiguous_pseudowires_without_a_packet_are_counted_as_too_deep(depth):
    assert outcome(ETHERNET, pseudowires_in_vlans(depth) + bytes(40)) == "too deep"


def with_extension_headers(protocol):
    def build(count):
        headers = bytes([protocol]).ljust(8, b"\0") * (count - 1) + bytes([UDP]).ljust(8, b"\0")
        return RAW_IP, joined([ipv6_header(protocol)], headers + UDP_WITH_SYN)

    return build


def in_udp(port, data):
    return RAW_IP, joined([udp_headers(port)], data)


def with_radiotap_bitmaps(count):
    wireless = next(example.frame for example in link_type_frames() if example.name == "IEEE 802.11")
    bitmaps = struct.pack("<I", 0x80000002) * count + bytes(4)
    return 127, struct.pack("<HH", 0, 8 + len(bitmaps)) + bitmaps + bytes(4) + wireless


LISTS = {
    **{f"extension {number}": with_extension_headers(number) for number in EXTENSION_HEADERS - {FRAGMENT_HEADER}},
    "MPLS labels": lambda count: (219, bytes(4) * count + b"\0\0\1\0" + IPV4_PACKET),
    "MPLS labels in UDP": lambda count: in_udp(6635, bytes(4) * count + b"\0\0\1\0" + IPV4_PACKET),
    "GTP-U extensions": lambda count: in_udp(
        2152, bytes.fromhex("34ff 0000 00000007 0000 00 85" + "01 0000 85" * count + "01 0000 00") + IPV4_PACKET
    ),
    "TZSP padding": lambda count: in_udp(37008, b"\1\0\0\1" + b"\0" * count + b"\1" + ETHERNET_FRAME),
    "TZSP tags": lambda count: in_udp(37008, b"\1\0\0\1" + b"\x0a\0" * count + b"\1" + ETHERNET_FRAME),
    "radiotap bitmaps": with_radiotap_bitmaps,
    "NFLOG attributes": lambda count: (239, b"\2\0\0\0" + b"\4\0\1\0" * count + b"\x30\0\x09\0" + IPV4_PACKET),
    "ERF extensions": lambda count: (197, bytes(8) + b"\x82" * (8 + 8 * count) + bytes(10) + ETHERNET_FRAME),
}
"""The lists that can be inside one header, each as a function from their length to a link type and a frame."""


@pytest.mark.parametrize("name", LISTS)
def test_list_inside_a_header_is_read_if_short_and_counted_as_too_deep_if_long(name):
    assert [outcome(*LISTS[name](count)) for count in (1, 30, 7000)] == ["read", "read", "too deep"]


def test_fragments_inside_fragments_are_counted_as_too_deep():
    """Each level is a tunnel packet in two fragments, and the last fragment of each carries the next level."""
    packet = IPV4_PACKET
    frames = []
    for depth in range(100):
        tunnels = [ipv4_header(4)] * (99 - depth)
        frames.append(joined([*tunnels, ipv4_header(4, fragment_field=MORE_FRAGMENTS)], packet[:24]))
        packet = joined([ipv4_header(4, fragment_field=3)], packet[24:])
    reader = DatagramReader()
    for data in [*reversed(frames), packet]:
        with limit_steps(MAX_LINES):
            assert reader.read(Frame(1, 0, 6, RAW_IP, data, len(data))) is None
    assert reader.counters.too_deep > 0


def test_read_skips_a_deeply_nested_frame_and_prints_the_next_message(tmp_path):
    capture = tmp_path / "nested.pcap"
    capture.write_bytes(pcap_bytes([pseudowires_in_vlans(1000) + IPV4_PACKET, ETHERNET_FRAME], ETHERNET))
    result = run("read", capture)
    assert result.stdout.split()[0] == "2"
    assert "1 packet skipped: too many nested" in result.stderr
