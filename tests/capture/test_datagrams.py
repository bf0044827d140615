# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``DatagramReader``, which turns frames into UDP datagrams.

The reader has a fast path for a complete message in plain IPv4. Most frames here only just miss its conditions.
"""

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import CookedLinux, CookedLinuxV2, Ether

from scapy_chitchat.capture import Datagram, DatagramReader, Frame, datagrams
from scapy_chitchat.capture.datagrams import bundled, unbundled
from scapy_chitchat.capture.files.frame import ETHERNET
from tests.support.call_counts import count_calls
from tests.support.packets import SYN

MACS = {"src": "02:00:00:00:00:01", "dst": "02:00:00:00:00:02"}
ADDRESSES = {"src": "10.0.0.1", "dst": "10.0.0.2"}
PORTS = {"sport": 7280, "dport": 7281}
UDP_LITE = 136
FOO_OVER_UDP_PORT = 5555


def frame_of(packet, **fields):
    data = bytes(packet)
    return Frame(number=5, time=1234, decimals=3, linktype=ETHERNET, data=data, length=len(data))._replace(**fields)


def syn_frame(**fields):
    return frame_of(Ether(**MACS) / IP(**ADDRESSES) / UDP(**PORTS) / SYN, **fields)


@pytest.mark.parametrize("drop_duplicates", [False, True], ids=["fast path", "general path"])
def test_datagram_has_the_addresses_payload_and_origin_of_its_frame(drop_duplicates):
    frame = syn_frame(interface=3, capture=2)
    assert DatagramReader(drop_duplicates=drop_duplicates, keep_frames=True).read(frame) == Datagram(
        frame=5,
        time=1234,
        decimals=3,
        source="10.0.0.1",
        source_port=7280,
        destination="10.0.0.2",
        destination_port=7281,
        data=SYN,
        cut=0,
        frames=(frame,),
        capture=2,
        interface=3,
    )


@pytest.mark.parametrize(("linktype", "header"), [(113, CookedLinux), (276, CookedLinuxV2)])
def test_linux_cooked_frame_gives_the_same_datagram_as_ethernet_for_no_more_work(linktype, header):
    frame = frame_of(header() / IP(**ADDRESSES) / UDP(**PORTS) / SYN, linktype=linktype)
    read = DatagramReader().read
    assert read(frame).data == SYN
    assert read(frame) == read(syn_frame())
    assert count_calls(read, frame) == count_calls(read, syn_frame())


@pytest.mark.parametrize(
    "packet",
    [
        pytest.param(Ether(**MACS, type=0x88B5) / IP(**ADDRESSES) / UDP(**PORTS) / SYN, id="another EtherType"),
        pytest.param(Ether(**MACS) / IP(**ADDRESSES, proto=UDP_LITE) / UDP(**PORTS) / SYN, id="another IP protocol"),
        pytest.param(Ether(**MACS) / IP(**ADDRESSES, flags="MF") / UDP(**PORTS) / SYN, id="first fragment"),
        pytest.param(Ether(**MACS) / IP(**ADDRESSES, frag=8) / UDP(**PORTS) / SYN, id="later fragment"),
    ],
)
def test_frame_that_only_resembles_a_udp_message_gives_no_datagram(packet):
    assert DatagramReader().read(frame_of(packet)) is None


@pytest.mark.parametrize("address", ["::3:1", "::1", "::", "::ffff:10.0.0.1", "2001:db8:0:1:1:1:1:1", "fd00::1"])
def test_ipv6_address_is_formatted_like_a_real_node_does(address):
    """Addresses in packets are compared with those in digests as text."""
    packet = Ether(**MACS) / IPv6(src=address, dst="::1") / UDP(**PORTS) / SYN
    assert DatagramReader().read(frame_of(packet)).source == address


def test_bytes_after_the_udp_length_are_not_part_of_the_datagram():
    packet = Ether(**MACS) / IP(**ADDRESSES) / UDP(**PORTS, len=8 + len(SYN)) / (SYN + b"extra")
    assert DatagramReader().read(frame_of(packet)).data == SYN


def test_ethernet_padding_is_not_part_of_the_datagram():
    assert DatagramReader().read(frame_of(syn_frame().data + bytes(4))).data == SYN


def test_tunnel_is_opened_even_if_its_second_byte_matches_the_magic_number():
    inner = IP(src="10.244.1.5", dst="10.244.2.7", tos=SYN[1]) / UDP(**PORTS) / b"inner"
    packet = Ether(**MACS) / IP(**ADDRESSES) / UDP(sport=1, dport=FOO_OVER_UDP_PORT) / inner
    assert DatagramReader().read(frame_of(packet)).data == b"inner"


def test_truncated_frame_gives_a_datagram_that_knows_how_many_bytes_are_missing():
    reader = DatagramReader()
    datagram = reader.read(syn_frame(data=syn_frame().data[:-3]))
    assert (datagram.data, datagram.cut) == (SYN[:-3], 3)
    assert reader.counters.cut_frames == 1


def test_frame_that_ends_within_its_headers_is_counted_as_short():
    reader = DatagramReader()
    assert reader.read(syn_frame(data=syn_frame().data[:30])) is None
    assert reader.counters.short == 1


def test_cache_of_addresses_is_emptied_when_it_is_full(monkeypatch):
    cache = datagrams._EndpointCache()
    cache.max_size = 2
    monkeypatch.setattr(datagrams, "_ENDPOINTS", cache)
    sizes = []
    for port in (1, 2, 3):
        packet = Ether(**MACS) / IP(**ADDRESSES) / UDP(sport=port, dport=7280) / SYN
        assert DatagramReader().read(frame_of(packet)).source_port == port
        sizes.append(len(cache))
    assert sizes == [1, 2, 1]


def test_unbundled_restores_what_bundled_packed():
    originals = [DatagramReader().read(syn_frame(number=number)) for number in (1, 2)]
    assert list(unbundled(bundled(originals))) == originals
