# SPDX-License-Identifier: GPL-2.0-or-later
"""The headers between Ethernet and IP: VLAN tags, MACsec, LLC, PPP, MPLS and NSH.

Headers are written in hex, with a space between fields. test_encapsulations.py has the usual form of each.
"""

import pytest
from scapy.layers.inet import IP
from scapy.layers.inet6 import IPv6

from scapy_chitchat.capture.headers.ethertypes import MAX_STEPS, fits_ip
from tests.support.encapsulations import (
    ETHERNET_FRAME,
    IPV4_PACKET,
    IPV6_PACKET,
    MPLS_LABEL_100,
    SNAP_IPV4,
    VXLAN_42,
    over_ethernet,
    over_udp,
)
from tests.support.packets import SYN
from tests.support.small_captures import read_frame

# EtherTypes
ARP, VLAN, QINQ, MPLS, PPPOE, MACSEC, PBB, NSH = 0x0806, 0x8100, 0x88A8, 0x8847, 0x8864, 0x88E5, 0x88E7, 0x894F
MAX_LLC_LENGTH, MIN_ETHERTYPE = 1500, 1536
"""IEEE 802.3 has the length of the frame in place of the EtherType."""

INNER_MPLS_LABEL = "00007009"
"""A label without the bottom-of-stack bit."""


def in_pppoe(ppp_header, payload):
    """Return a frame of PPPoE session 7."""
    ppp_frame = bytes.fromhex(ppp_header) + payload
    return over_ethernet(PPPOE, f"11 00 0007 {len(ppp_frame):04x}", ppp_frame)


@pytest.mark.parametrize(
    ("frame", "tunnels"),
    [
        pytest.param(over_ethernet(MAX_LLC_LENGTH, "", SNAP_IPV4 + IPV4_PACKET), (), id="longest LLC frame"),
        pytest.param(over_ethernet(100, "06 06 03", IPV4_PACKET), (), id="LLC without SNAP"),
        pytest.param(over_ethernet(MACSEC, "00 00 00000001 0800", IPV4_PACKET), (), id="MACsec without a channel"),
        pytest.param(in_pppoe("0057", IPV6_PACKET), ("pppoe 7",), id="IPv6 in PPP"),
        pytest.param(in_pppoe("0281" + MPLS_LABEL_100, IPV4_PACKET), ("pppoe 7", "mpls 100"), id="MPLS in PPP"),
        pytest.param(over_ethernet(MPLS, MPLS_LABEL_100, IPV6_PACKET), ("mpls 100",), id="IPv6 in MPLS"),
        pytest.param(over_ethernet(NSH, "0fc2 02 01 000309 ff", IPV4_PACKET), ("nsh 777",), id="NSH"),
        pytest.param(
            over_ethernet(NSH, "0fc6 01 03 000309 ff" + "00" * 16, ETHERNET_FRAME), ("nsh 777",), id="NSH with context"
        ),
    ],
)
def test_message_is_found_behind_a_less_common_header(frame, tunnels):
    datagram, notes = read_frame(frame)
    assert notes == []
    assert datagram.data == SYN
    assert datagram.tunnel == tunnels


@pytest.mark.parametrize(
    "frame",
    [
        pytest.param(over_ethernet(ARP, "", IPV4_PACKET), id="ARP"),
        pytest.param(over_ethernet(MIN_ETHERTYPE, "", SNAP_IPV4 + IPV4_PACKET), id="smallest EtherType"),
        pytest.param(over_ethernet(100, "42 42 03", IPV4_PACKET), id="spanning tree in LLC"),
        pytest.param(over_ethernet(PPPOE, "21 00 0007 0000 0021", IPV4_PACKET), id="PPPoE version 2"),
        pytest.param(over_ethernet(PPPOE, "11 09 0007 0000 0021", IPV4_PACKET), id="PPPoE discovery"),
        pytest.param(in_pppoe("c021", IPV4_PACKET), id="PPP link control"),
        pytest.param(in_pppoe("ff 05 0021", IPV4_PACKET), id="wrong PPP control byte"),
    ],
)
def test_header_that_does_not_announce_ip_is_skipped_silently(frame):
    assert read_frame(frame) == (None, [])


@pytest.mark.parametrize(
    ("frame", "description"),
    [
        pytest.param(over_ethernet(MACSEC, "0c 00 00000001", bytes(40)), "encrypted MACsec", id="MACsec"),
        pytest.param(over_ethernet(NSH, "0fc2 02 fe 000309 ff", bytes(40)), "nsh 777", id="NSH"),
    ],
)
def test_note_names_a_header_whose_payload_cannot_be_read(frame, description):
    datagram, (note,) = read_frame(frame)
    assert datagram is None
    assert note.endswith(description)


@pytest.mark.parametrize(
    ("frame", "network"),
    [
        pytest.param(over_ethernet(VLAN, "e007 0800", IPV4_PACKET), "vlan 7", id="VLAN with a priority"),
        pytest.param(over_ethernet(VLAN, "e000 0800", IPV4_PACKET), "", id="priority only"),
        pytest.param(over_ethernet(QINQ, "0005 8100 0006 0800", IPV4_PACKET), "vlan 5, vlan 6", id="QinQ"),
        pytest.param(over_ethernet(PBB, "e0 123456", ETHERNET_FRAME), f"pbb {0x123456}", id="backbone service"),
    ],
)
def test_datagram_network_lists_the_vlans_from_the_outside_in(frame, network):
    datagram, _ = read_frame(frame)
    assert datagram.network == network


@pytest.mark.parametrize("first_byte", ["00", "45", "60"], ids=["control word", "IPv4", "IPv6"])
def test_mpls_pseudowire_is_read_even_if_its_mac_address_starts_like_another_header(first_byte):
    inner_frame = bytes.fromhex(first_byte + "1122334455") + ETHERNET_FRAME[6:]
    datagram, _ = read_frame(over_ethernet(MPLS, MPLS_LABEL_100, inner_frame))
    assert datagram.data == SYN


def test_truncated_ip_packet_in_mpls_is_not_mistaken_for_a_pseudowire():
    datagram, _ = read_frame(over_ethernet(MPLS, MPLS_LABEL_100, IPV4_PACKET), truncate_by=3)
    assert datagram.data == SYN[:-3]


def test_mpls_stack_is_read_up_to_max_steps_labels():
    def frame_with_labels(count):
        return over_ethernet(MPLS, INNER_MPLS_LABEL * (count - 1) + MPLS_LABEL_100, IPV4_PACKET)

    datagram, _ = read_frame(frame_with_labels(MAX_STEPS))
    assert datagram.data == SYN
    assert read_frame(frame_with_labels(MAX_STEPS + 1)) == (
        None,
        ["1 packet skipped: too many nested tunnels or headers"],
    )


def ipv4_header(**fields):
    return bytes(IP(src="10.0.0.1", dst="10.0.0.2", **fields))


def ipv6_header(**fields):
    return bytes(IPv6(src="fd00::1", dst="fd00::2", **fields))


@pytest.mark.parametrize(
    "packet",
    [ipv4_header(), ipv6_header(), IPV4_PACKET, IPV6_PACKET],
    ids=["IPv4 header", "IPv6 header", "IPv4 packet", "IPv6 packet"],
)
def test_fits_ip_accepts_a_packet_only_if_its_last_byte_is_there(packet):
    assert fits_ip(b"prefix" + packet, offset=6)
    assert not fits_ip(b"prefix" + packet[:-1], offset=6)


@pytest.mark.parametrize(
    "data",
    [ipv4_header(ihl=4), ipv4_header(len=19), ipv6_header(version=5), b""],
    ids=["header length too small", "total length too small", "version 5", "empty"],
)
def test_fits_ip_rejects_an_invalid_header(data):
    assert not fits_ip(data, offset=0)


def test_pseudowire_without_a_control_word_is_found_inside_vxlan_on_an_unusual_port():
    inner_frame = bytes.fromhex("001122334455") + ETHERNET_FRAME[6:]  # it starts like a control word
    pseudowire = bytes(over_ethernet(MPLS, MPLS_LABEL_100, inner_frame))
    datagram, _ = read_frame(over_udp(5000, VXLAN_42, pseudowire))
    assert datagram.data == SYN
