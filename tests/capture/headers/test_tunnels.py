# SPDX-License-Identifier: GPL-2.0-or-later
"""The headers of tunnels over IP and UDP: optional fields, unknown payloads, lookalikes and empty packets.

Headers are written in hex, with a space between fields. test_encapsulations.py has the usual form of each tunnel.
"""

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6

from tests.support.encapsulations import (
    ETHERNET_FRAME,
    IPV4_PACKET,
    IPV6_PACKET,
    MPLS_LABEL_100,
    OUTER_IPV4_ENDS,
    VXLAN_42,
    ethernet,
    over_ethernet,
    over_ip,
    over_udp,
)
from tests.support.packets import SYN
from tests.support.small_captures import read_frame

# IP protocol numbers
IPIP, SIX_IN_FOUR, GRE, ESP, ETHERIP, L2TP_OVER_IP, ETHERNET_OVER_IP = 4, 41, 47, 50, 97, 115, 143
# UDP ports
L2TP, GTP_U, TEREDO, LISP, GRE_OVER_UDP, VXLAN, VXLAN_GPE = 1701, 2152, 3544, 4341, 4754, 4789, 4790
FOU, GUE, GENEVE, TZSP, WIREGUARD, OTHER_PORT = 5555, 6080, 6081, 37008, 51820, 5000

PPP_FRAME = bytes.fromhex("ff 03 0021") + IPV4_PACKET
ERSPAN_3 = "1000 22eb 00000001 20000005 00000000"
"""A GRE header and the first two words of an ERSPAN III header. The third word says what follows."""


def cases(argument_names, table):
    """Parametrize a test with a dictionary that maps the id of each case to its arguments."""
    return pytest.mark.parametrize(argument_names, table.values(), ids=table)


VARIANTS = {
    "GRE over UDP": (over_udp(GRE_OVER_UDP, "0000 0800", IPV4_PACKET), "gre"),
    "GRE with a checksum": (over_ip(GRE, "8000 0800 0000 0000", IPV4_PACKET), "gre"),
    "WCCP 1": (over_ip(GRE, "0000 883e", IPV4_PACKET), "gre"),
    "WCCP 2, with a redirect header": (over_ip(GRE, "0000 883e 00000000", IPV4_PACKET), "gre"),
    "PPTP with an acknowledgement": (over_ip(GRE, "3081 880b 0030 0001 00000001 00000002", PPP_FRAME), "pptp"),
    "ERSPAN III with an IP packet": (over_ip(GRE, ERSPAN_3 + "0000 0800", IPV4_PACKET), "erspan 5"),
    "ERSPAN III with a subheader": (over_ip(GRE, ERSPAN_3 + "0000 0001 0400000000000000", ETHERNET_FRAME), "erspan 5"),
    "Ethernet in IP": (over_ip(ETHERNET_OVER_IP, "", ETHERNET_FRAME), "ethernet"),
    "plain VXLAN on the GPE port": (over_udp(VXLAN_GPE, VXLAN_42, ETHERNET_FRAME), "vxlan 42"),
    "VXLAN-GPE with IPv6": (over_udp(VXLAN_GPE, "0c 0000 02 00002a 00", IPV6_PACKET), "vxlan-gpe 42"),
    "Geneve with an IP packet": (over_udp(GENEVE, "00 00 0800 00002a 00", IPV4_PACKET), "geneve 42"),
    "GUE with an optional field": (over_udp(GUE, "01 04 0001 00000000", IPV4_PACKET), "gue"),
    "GUE with GRE": (over_udp(GUE, "00 2f 0000 0000 0800", IPV4_PACKET), "gue"),
    "FOU with IPv6": (over_udp(FOU, "", IPV6_PACKET), "fou"),
    "L2TPv2 with offset padding": (over_udp(L2TP, "0202 0001 0002 0003 000000", PPP_FRAME), "l2tp 1/2"),
    "L2TPv3 without a cookie": (over_udp(L2TP, "0003 0000 00000007", ETHERNET_FRAME), "l2tp 7"),
    "L2TPv3 with PPP": (over_ip(L2TP_OVER_IP, "00000007", PPP_FRAME), "l2tp 7"),
    "L2TPv3 with a cookie and a sublayer": (
        over_udp(L2TP, "0003 0000 00000007 0102030405060708 40000001", ETHERNET_FRAME),
        "l2tp 7",
    ),
    "L2TPv3 over IP with a cookie and a sublayer": (
        over_ip(L2TP_OVER_IP, "00000007 0102030405060708 40000001", ETHERNET_FRAME),
        "l2tp 7",
    ),
    # Without the E flag, the type of the next extension (0x85) must be ignored.
    "GTP-U with a sequence number": (
        over_udp(GTP_U, "32 ff 0048 00000007 0001 00 85", IPV4_PACKET),
        "gtp-u 0x00000007",
    ),
    "GTP-U with two extensions": (
        over_udp(GTP_U, "34 ff 004c 00000007 0000 00 85 01 0010 40 01 0035 00", IPV4_PACKET),
        "gtp-u 0x00000007",
    ),
    "Teredo with authentication": (
        over_udp(TEREDO, "0001 02 03 aaaa bbbbbb 0102030405060708 00", IPV6_PACKET),
        "teredo",
    ),
    "LISP without an instance": (over_udp(LISP, "40 000000 ffffffff", IPV4_PACKET), "lisp 0"),
    "TZSP with padding": (over_udp(TZSP, "01 00 0001 00 00 01", ETHERNET_FRAME), "tzsp"),
    "TZSP with a packet count tag": (over_udp(TZSP, "01 00 0001 28 04 00000107 01", ETHERNET_FRAME), "tzsp"),
    "TZSP with a transmitted packet": (over_udp(TZSP, "01 01 0001 01", ETHERNET_FRAME), "tzsp"),
}


@cases(("frame", "tunnel"), VARIANTS)
def test_message_is_found_in_a_less_common_form_of_a_tunnel(frame, tunnel):
    datagram, notes = read_frame(frame)
    assert notes == []
    assert datagram.data == SYN
    assert datagram.tunnel == (f"{tunnel} {OUTER_IPV4_ENDS}",)


VIRTUAL_NETWORKS = {
    "VXLAN": (over_udp(VXLAN, "08 000000 123456 00", ETHERNET_FRAME), f"vxlan {0x123456}"),
    "VXLAN-GPE": (over_udp(VXLAN_GPE, "0c 0000 01 123456 00", IPV4_PACKET), f"vxlan-gpe {0x123456}"),
    "Geneve": (over_udp(GENEVE, "00 00 6558 123456 00", ETHERNET_FRAME), f"geneve {0x123456}"),
    "NVGRE": (over_ip(GRE, "2000 6558 123456 ff", ETHERNET_FRAME), f"nvgre {0x123456}"),
    "a GRE key isn't a network": (over_ip(GRE, "2000 0800 00000009", IPV4_PACKET), ""),
}


@cases(("frame", "network"), VIRTUAL_NETWORKS)
def test_datagram_network_has_the_24_bit_identifier_of_an_overlay(frame, network):
    datagram, _ = read_frame(frame)
    assert datagram.network == network


UNREADABLE_PAYLOADS = {
    "GRE": (over_ip(GRE, "0000 ffaa", bytes(20)), "GRE with protocol 0xffaa"),
    "ESP": (over_ip(ESP, "00000001 00000001", bytes(20)), "encrypted IPsec (ESP)"),
    "ESP in GUE": (over_udp(GUE, "00 32 0000", bytes(20)), "encrypted IPsec (ESP)"),
    "TCP in GUE": (over_udp(GUE, "00 06 0000", bytes(20)), "GUE with IP protocol 6"),
    "VXLAN-GPE": (over_udp(VXLAN_GPE, "0c 0000 7f 00002a 00", bytes(20)), "VXLAN-GPE with protocol 127"),
    "Geneve": (over_udp(GENEVE, "00 00 ffaa 00002a 00", bytes(20)), "Geneve with protocol 0xffaa"),
    "L2TPv3": (over_ip(L2TP_OVER_IP, "00000007", bytes(40)), "L2TPv3"),
    "TZSP": (over_udp(TZSP, "01 00 007e 01", bytes(20)), "TZSP with protocol 126"),
    "WireGuard": (over_udp(WIREGUARD, "04 000000 01020304", bytes(24)), "encrypted WireGuard"),
}


@cases(("frame", "description"), UNREADABLE_PAYLOADS)
def test_note_names_a_tunnel_whose_payload_cannot_be_read(frame, description):
    datagram, (note,) = read_frame(frame)
    assert datagram is None
    assert note.startswith(f"1 packet skipped: cannot look inside {description}")


INVALID_IP_TUNNELS = {
    "GRE version 2": over_ip(GRE, "0002 0800", IPV4_PACKET),
    "GRE with a source route": over_ip(GRE, "4000 0800", IPV4_PACKET),
    "GRE version 1 that isn't PPTP": over_ip(GRE, "0001 0800", PPP_FRAME),
    "EtherIP version 2": over_ip(ETHERIP, "2000", ETHERNET_FRAME),
    "L2TPv3 control session": over_ip(L2TP_OVER_IP, "00000000", ETHERNET_FRAME),
    "IPv6 in IPIP": over_ip(IPIP, "", IPV6_PACKET),
    "IPv4 in 6in4": over_ip(SIX_IN_FOUR, "", IPV4_PACKET),
}


@cases("frame", INVALID_IP_TUNNELS)
def test_ip_tunnel_with_an_unsupported_header_is_skipped_silently(frame):
    assert read_frame(frame) == (None, [])


LOOKALIKES = {
    "VXLAN without the I flag": over_udp(VXLAN, "00 000000 00002a 00", ETHERNET_FRAME),
    "VXLAN-GPE on the VXLAN port": over_udp(VXLAN, "0c 0000 03 00002a 00", ETHERNET_FRAME),
    "VXLAN cut short by its sender": over_udp(VXLAN, ""),
    "other port, VXLAN with reserved bits": over_udp(OTHER_PORT, "08 000000 00002a 01", ETHERNET_FRAME),
    "other port, VXLAN without a whole IP packet": over_udp(OTHER_PORT, VXLAN_42, ETHERNET_FRAME[:-1]),
    "Geneve version 1": over_udp(GENEVE, "40 00 6558 00002a 00", ETHERNET_FRAME),
    "GUE version 2": over_udp(GUE, "80 04 0000", IPV4_PACKET),
    "GUE control message": over_udp(GUE, "20 04 0000", IPV4_PACKET),
    "GUE with GRE version 7": over_udp(GUE, "00 2f 0000 0007 0800", IPV4_PACKET),
    "FOU with neither IP nor GRE": over_udp(FOU, "ffff ffff", bytes(20)),
    "FOU with GRE but no IP packet": over_udp(FOU, "0000 0800", bytes(20)),
    "L2TP control message": over_udp(L2TP, "c802 0000 0001 0002 0000 0000", PPP_FRAME),
    "L2TP version 1": over_udp(L2TP, "0001 0001 0002", PPP_FRAME),
    "GTP echo request": over_udp(GTP_U, "30 01 0000 00000007", IPV4_PACKET),
    "GTP version 2": over_udp(GTP_U, "50 ff 0000 00000007", IPV4_PACKET),
    "GTP extension of length 0": over_udp(GTP_U, "34 ff 0048 00000007 0000 00 85 00 0000 00", IPV4_PACKET),
    "Teredo with IPv4": over_udp(TEREDO, "", IPV4_PACKET),
    "LISP without an IP packet": over_udp(LISP, "08 000000 000007 00", bytes(20)),
    "TZSP version 2": over_udp(TZSP, "02 00 0001 01", ETHERNET_FRAME),
    "TZSP keepalive": over_udp(TZSP, "01 04 0001 01", ETHERNET_FRAME),
    "WireGuard handshake": over_udp(WIREGUARD, "01 000000", bytes(144)),
}


@cases("frame", LOOKALIKES)
def test_udp_payload_without_a_valid_tunnel_header_is_an_ordinary_datagram(frame):
    datagram, notes = read_frame(frame)
    assert notes == []
    assert datagram.tunnel == ()
    assert datagram.data == bytes(frame[UDP].payload)


HEADERS_WITHOUT_PAYLOAD = {
    "PPTP acknowledgement": over_ip(GRE, "2081 880b 0000 0007 00000003"),
    "GRE": over_ip(GRE, "0000 0800"),
    "GRE with a key, over IPv6": ethernet() / IPv6(src="::1", dst="::2", nh=GRE) / bytes.fromhex("2000 86dd 00000001"),
    "ERSPAN": over_ip(GRE, "1000 88be 00000001 10000001 00000000"),
    "EtherIP": over_ip(ETHERIP, "3000"),
    "L2TPv2": over_udp(L2TP, "0002 0001 0001"),
    "VXLAN": over_udp(VXLAN, VXLAN_42),
    "Geneve": over_udp(GENEVE, "00 80 6558 000001 00"),
    "PPPoE": over_ethernet(0x8864, "11 00 0007 0000"),
}


@cases("frame", HEADERS_WITHOUT_PAYLOAD)
def test_tunnel_packet_sent_without_a_payload_is_skipped_silently(frame):
    assert read_frame(frame) == (None, [])


@cases("frame", HEADERS_WITHOUT_PAYLOAD)
def test_tunnel_packet_whose_payload_was_not_captured_is_reported_as_truncated(frame):
    datagram, (note,) = read_frame(frame / bytes(40), truncate_by=40)
    assert datagram is None
    assert "truncated or corrupt" in note


def test_empty_tunnel_packet_whose_udp_length_claims_a_payload_is_reported_as_corrupt():
    frame = over_udp(VXLAN, VXLAN_42)
    frame[UDP].len = 100
    datagram, (note,) = read_frame(frame)
    assert datagram is None
    assert "truncated or corrupt" in note


def test_gre_keepalive_and_its_answer_are_skipped_silently():
    """A keepalive carries its own answer, which is a GRE packet with protocol 0 and no payload."""
    answer = over_ip(GRE, "0000 0000")
    keepalive = over_ip(GRE, "0000 0800", answer[IP])
    assert read_frame(keepalive) == (None, [])
    assert read_frame(answer) == (None, [])


def test_mpls_inside_vxlan_gpe_is_listed_as_a_second_tunnel_without_addresses():
    datagram, _ = read_frame(over_udp(VXLAN_GPE, "0c 0000 05 00002a 00" + MPLS_LABEL_100, IPV4_PACKET))
    assert datagram.tunnel == (f"vxlan-gpe 42 {OUTER_IPV4_ENDS}", "mpls 100")
