# SPDX-License-Identifier: GPL-2.0-or-later
"""Link-layer headers: optional fields, frames without IP, unsupported link types, and locating the IP packet.

The layouts are those of tcpdump.org's list of link types. Headers are written in hex, with a space between fields.
test_encapsulations.py has the usual form of each.
"""

import io
import struct

import pytest
from scapy.layers.l2 import CookedLinux, CookedLinuxV2

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Counters, notes
from scapy_chitchat.capture.headers.link_types import ip_offset, link_header, link_name
from tests.support.capture_files import ETHERNET, RAW_IP, padded, pcap_bytes
from tests.support.encapsulations import (
    ETHERNET_FRAME,
    IPV4_PACKET,
    IPV6_PACKET,
    MPLS_LABEL_100,
    SNAP_IPV4,
    over_ethernet,
)
from tests.support.packets import SYN
from tests.support.small_captures import read_frame

# Link types
BSD_NULL, TOKEN_RING, WIRELESS, FRAME_RELAY, OPENBSD_IPSEC, COOKED, PFLOG = 0, 6, 105, 107, 109, 113, 117
PRISM, RADIOTAP, JUNIPER, PPI, ERF, PPP_WITH_DIRECTION = 119, 127, 178, 192, 197, 204
IPNET, NFLOG, INFINIBAND, COOKED_2 = 226, 239, 242, 276

LLC_PACKET = SNAP_IPV4 + IPV4_PACKET
VLAN_PACKET = bytes.fromhex("0005 0800") + IPV4_PACKET
NFLOG_PROTOCOL, NFLOG_PAYLOAD, NFLOG_PREFIX = 1, 9, 10


def framed(header, payload=IPV4_PACKET):
    return bytes.fromhex(header) + payload


def wireless(frame_control, header_size=24):
    """Return an IEEE 802.11 frame. ``frame_control`` is its first two bytes: the type and subtype, and the flags."""
    return bytes.fromhex(frame_control).ljust(header_size, b"\0") + LLC_PACKET


def erf(record_type, payload):
    return struct.pack(">8xBBHHH", record_type, 4, 16 + len(payload), 0, len(payload)) + payload


def nflog(order, *attributes):
    """Return an NFLOG frame with these (type, value) attributes."""
    encoded = [padded(struct.pack(order + "HH", 4 + len(value), kind) + value) for kind, value in attributes]
    return bytes.fromhex("02 00 0000") + b"".join(encoded)


@pytest.mark.parametrize(
    ("linktype", "frame"),
    [
        pytest.param(COOKED, CookedLinux(proto=0x8100) / VLAN_PACKET, id="cooked, VLAN"),
        pytest.param(COOKED, CookedLinux(proto=4) / LLC_PACKET, id="cooked, LLC"),
        pytest.param(COOKED_2, CookedLinuxV2(proto=0x8100) / VLAN_PACKET, id="cooked 2, VLAN"),
        pytest.param(BSD_NULL, framed("1e000000", IPV6_PACKET), id="IPv6 on macOS loopback"),
        pytest.param(OPENBSD_IPSEC, framed("00000002 00000001 00000000"), id="OpenBSD IPsec, big-endian"),
        pytest.param(TOKEN_RING, framed("10 40 020000000002 020000000001", LLC_PACKET), id="token ring, no route"),
        pytest.param(FRAME_RELAY, framed("1841 03 8e", IPV6_PACKET), id="frame relay, IPv6"),
        pytest.param(FRAME_RELAY, framed("1841 03 00 80 000000 0800"), id="frame relay, padding and SNAP"),
        pytest.param(PPP_WITH_DIRECTION, framed("01 0021"), id="PPP with direction, no address"),
        pytest.param(WIRELESS, wireless("08 00"), id="802.11 without QoS"),
        pytest.param(WIRELESS, wireless("08 03", header_size=30), id="802.11 with four addresses"),
        pytest.param(WIRELESS, wireless("88 80", header_size=30), id="802.11 with QoS and HT control"),
        pytest.param(
            RADIOTAP,
            framed("00 00 0900 02000000 00", wireless("88 00", header_size=26)),
            id="radiotap with flags, not padded",
        ),
        pytest.param(
            RADIOTAP,
            framed("00 00 1100 03000000 0000000000000000 20", wireless("88 00", header_size=28)),
            id="radiotap with a time and one bitmap, padded",
        ),
        pytest.param(PRISM, struct.pack(">II136x", 0x44, 144) + wireless("08 00"), id="Prism, big-endian"),
        pytest.param(JUNIPER, ETHERNET_FRAME, id="Juniper without its header"),
        pytest.param(ERF, erf(22, IPV4_PACKET), id="ERF with IP"),
        pytest.param(ERF, erf(1, framed("0f 00 0800")), id="ERF with HDLC"),
        pytest.param(
            ERF, erf(0x80 | 22, framed("8100000000000000 0100000000000000")), id="ERF with two extension headers"
        ),
        pytest.param(
            NFLOG, nflog("<", (NFLOG_PREFIX, b"x"), (NFLOG_PAYLOAD, IPV4_PACKET)), id="NFLOG, padded attribute"
        ),
        pytest.param(NFLOG, nflog("<", (NFLOG_PREFIX, b""), (NFLOG_PAYLOAD, IPV4_PACKET)), id="NFLOG, empty attribute"),
        pytest.param(NFLOG, nflog(">", (NFLOG_PREFIX, b"x"), (NFLOG_PAYLOAD, IPV4_PACKET)), id="NFLOG, big-endian"),
    ],
)
def test_message_is_found_behind_a_less_common_link_header(linktype, frame):
    datagram, frame_notes = read_frame(frame, linktype)
    assert frame_notes == []
    assert datagram.data == SYN


@pytest.mark.parametrize(
    ("linktype", "frame"),
    [
        pytest.param(COOKED, CookedLinux(proto=0x0806) / IPV4_PACKET, id="cooked, ARP"),
        pytest.param(COOKED, CookedLinux(proto=1) / LLC_PACKET, id="cooked, Novell"),
        pytest.param(BSD_NULL, framed("07000000"), id="BSD loopback, OSI"),
        pytest.param(OPENBSD_IPSEC, framed("07000000 00000001 00000000"), id="OpenBSD IPsec, OSI"),
        pytest.param(PFLOG, bytes([61, 7]) + bytes(62) + IPV4_PACKET, id="PF log, OSI"),
        pytest.param(IPNET, bytes([1, 7]) + bytes(22) + IPV4_PACKET, id="IPNET, OSI"),
        pytest.param(INFINIBAND, bytes(40) + framed("0806 0000"), id="InfiniBand, ARP"),
        pytest.param(FRAME_RELAY, framed("1841 03 08 000000 0800"), id="frame relay, signalling"),
        pytest.param(WIRELESS, wireless("08 40"), id="802.11, encrypted"),
        pytest.param(WIRELESS, wireless("00 00"), id="802.11, management"),
        pytest.param(WIRELESS, wireless("04 00"), id="802.11, control"),
        pytest.param(WIRELESS, wireless("48 00"), id="802.11, null data"),
        pytest.param(JUNIPER, b"MGC\2" + framed("05000000"), id="Juniper, MPLS without a link layer"),
        pytest.param(ERF, erf(3, IPV4_PACKET), id="ERF, ATM cell"),
        pytest.param(NFLOG, nflog("<", (NFLOG_PROTOCOL, bytes(4))), id="NFLOG without a payload"),
        pytest.param(NFLOG, nflog("<", (NFLOG_PREFIX, b"")), id="NFLOG that ends in an empty attribute"),
        pytest.param(NFLOG, nflog("<"), id="NFLOG without attributes"),
    ],
)
def test_frame_that_does_not_announce_ip_is_skipped_silently(linktype, frame):
    assert read_frame(frame, linktype) == (None, [])


@pytest.mark.parametrize(
    "frame",
    [
        pytest.param(nflog("<") + bytes(4) + IPV4_PACKET, id="attribute of length 0"),
        pytest.param(nflog("<") + b"\x08\0", id="half an attribute header"),
        pytest.param(nflog("<", (NFLOG_PAYLOAD, b"")), id="payload without an IP header"),
    ],
)
def test_invalid_nflog_attribute_is_reported_as_corrupt(frame):
    datagram, (note,) = read_frame(frame, NFLOG)
    assert datagram is None
    assert "truncated or corrupt" in note


@pytest.mark.parametrize(
    ("linktypes", "note"),
    [
        pytest.param([281] * 15, "15 frames skipped: link type 281 (Broadcom DSA tags) is not supported", id="known"),
        pytest.param([299], "1 frame skipped: link type 299 is not supported", id="unknown"),
        pytest.param(
            [280, 265],
            "2 frames skipped: link types 265 (Radio Data System), 280 (VPP graph dispatcher traces) are not supported",
            id="several",
        ),
    ],
)
def test_note_gives_the_number_and_name_of_an_unsupported_link_type(linktypes, note):
    counters = Counters()
    captures = [io.BytesIO(pcap_bytes([bytes(60)], linktype)) for linktype in linktypes]
    assert list(read_messages(captures, counters=counters)) == []
    assert list(notes(counters)) == [note]


def test_note_names_an_unsupported_link_type_inside_a_ppi_header():
    usb = 189
    datagram, (note,) = read_frame(struct.pack("<BBHI", 0, 0, 8, usb) + bytes(40), PPI)
    assert datagram is None
    assert "189 (USB)" in note


def test_link_name_treats_only_negative_numbers_as_unknown_to_scapy():
    assert "Scapy" in link_name(-1)
    assert link_name(0) == "0"


VLAN_FRAME = bytes(over_ethernet(0x8100, "", VLAN_PACKET))
ARP_FRAME = bytes(over_ethernet(0x0806, "", bytes(28)))
MPLS_FRAME = bytes(over_ethernet(0x8847, MPLS_LABEL_100, IPV4_PACKET))


@pytest.mark.parametrize(
    ("linktype", "frame", "offset"),
    [
        pytest.param(RAW_IP, IPV4_PACKET, 0, id="raw IP"),
        pytest.param(ETHERNET, ETHERNET_FRAME, 14, id="Ethernet"),
        pytest.param(ETHERNET, VLAN_FRAME, 18, id="VLAN"),
        pytest.param(ETHERNET, ARP_FRAME, None, id="no IP packet"),
        pytest.param(ETHERNET, MPLS_FRAME, None, id="in a tunnel"),
    ],
)
def test_ip_offset_locates_an_ip_packet_that_is_not_in_a_tunnel(linktype, frame, offset):
    assert ip_offset(linktype, frame) == offset


def test_link_header_is_the_ethernet_header_with_its_vlan_tags():
    assert link_header(ETHERNET, ETHERNET_FRAME) == ETHERNET_FRAME[:14]
    assert link_header(ETHERNET, VLAN_FRAME) == VLAN_FRAME[:18]


@pytest.mark.parametrize(
    ("linktype", "frame"),
    [
        pytest.param(BSD_NULL, framed("02000000"), id="other link type"),
        pytest.param(ETHERNET, MPLS_FRAME, id="tunnel"),
        pytest.param(ETHERNET, ETHERNET_FRAME[:13], id="truncated"),
    ],
)
def test_link_header_is_empty_unless_ip_follows_an_ethernet_header(linktype, frame):
    assert link_header(linktype, frame) == b""
