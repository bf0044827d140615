# SPDX-License-Identifier: GPL-2.0-or-later
"""Example frames that carry the same Syn, one for each supported tunnel and link type.

Headers are built with Scapy if it has a layer for them. The others are written in hex, with a space between fields.
"""

import struct
from typing import NamedTuple

from scapy.contrib.erspan import ERSPAN_II
from scapy.contrib.geneve import GENEVE, GeneveOptions
from scapy.contrib.gtp import GTP_U_Header
from scapy.contrib.mpls import MPLS
from scapy.layers.dot11 import Dot11, Dot11QoS, RadioTap
from scapy.layers.inet import IP, UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.ipsec import AH
from scapy.layers.l2 import GRE, LLC, SNAP, CookedLinux, CookedLinuxV2, Dot1AD, Dot1Q, Dot3, Ether
from scapy.layers.ppp import HDLC, PPP, PPPoE
from scapy.layers.vxlan import VXLAN
from scapy.packet import Packet, Raw

from tests.support.capture_files import ETHERNET
from tests.support.packets import SYN

OUTER_IPV4_ENDS = "192.168.1.10 > 192.168.1.11"
"""The addresses of ``outer_ipv4``, as they appear in the description of a tunnel."""
_OUTER_IPV6_ENDS = "fd02::1 > fd02::2"
_IPV4_SOURCE, _IPV6_SOURCE = "10.244.1.5:7280", "[fd00::1]:7280"


class Encapsulation(NamedTuple):
    """An example frame, with the ``tunnel`` and ``source`` that its message should have when it is read."""

    name: str
    linktype: int
    frame: bytes
    tunnel: tuple[str, ...] = ()
    source: str = _IPV4_SOURCE


def inner_ipv4() -> Packet:
    return IP(src="10.244.1.5", dst="10.244.2.7", id=7) / UDP(sport=7280, dport=7280) / Raw(SYN)


def inner_ipv6() -> Packet:
    return IPv6(src="fd00::1", dst="fd00::2") / UDP(sport=7280, dport=7280) / Raw(SYN)


def ethernet() -> Packet:
    return Ether(src="02:00:00:00:00:01", dst="02:00:00:00:00:02")


def outer_ipv4() -> Packet:
    return ethernet() / IP(src="192.168.1.10", dst="192.168.1.11")


def outer_ipv6() -> Packet:
    return ethernet() / IPv6(src="fd02::1", dst="fd02::2")


def over_udp(port: int, header: str, payload: Packet | bytes = b"") -> Packet:
    """Return an Ethernet frame with a tunnel to this UDP port. ``header`` is in hex."""
    return outer_ipv4() / UDP(sport=54321, dport=port) / Raw(bytes.fromhex(header) + bytes(payload))


def over_ip(protocol: int, header: str, payload: Packet | bytes = b"") -> Packet:
    """Return an Ethernet frame with a tunnel that has this IP protocol number. ``header`` is in hex."""
    frame = outer_ipv4() / Raw(bytes.fromhex(header) + bytes(payload))
    frame[IP].proto = protocol
    return frame


def over_ethernet(ethertype: int, header: str, payload: Packet | bytes = b"") -> Packet:
    """Return an Ethernet frame with this EtherType. ``header`` is in hex."""
    frame = ethernet()
    frame.type = ethertype
    return frame / Raw(bytes.fromhex(header) + bytes(payload))


IPV4_PACKET = bytes(inner_ipv4())
IPV6_PACKET = bytes(inner_ipv6())
IPV4_FRAME = ethernet() / inner_ipv4()
ETHERNET_FRAME = bytes(IPV4_FRAME)

SNAP_IPV4 = bytes.fromhex("aa aa 03 000000 0800")
"""An LLC/SNAP header which says that IPv4 follows."""
MPLS_LABEL_100 = bytes(MPLS(label=100, s=1, ttl=9)).hex()
"""A label with the bottom-of-stack bit, in hex."""
VXLAN_42 = "08 000000 00002a 00"
"""A VXLAN header with the network identifier 42."""


def tunnel_frames() -> list[Encapsulation]:
    """Return an Ethernet frame for each tunnel, and for its common variants."""
    return _ip_tunnels() + _tunnels_below_ip() + _nested_headers()


def _ip_tunnels() -> list[Encapsulation]:
    """Return the tunnels that run over IP or UDP."""

    def example(name, frame, tunnel, *, ends=OUTER_IPV4_ENDS, source=_IPV4_SOURCE):
        return Encapsulation(name, ETHERNET, bytes(frame), (f"{tunnel} {ends}",), source)

    def to_port(port):
        return outer_ipv4() / UDP(sport=1, dport=port)

    geneve = GENEVE(vni=42, options=[GeneveOptions(data=b"abcd")])
    gre_with_all_fields = GRE(chksum_present=1, key_present=1, key=9, seqnum_present=1, sequence_number=3)
    erspan_2 = GRE(proto=0x88BE, seqnum_present=1, sequence_number=1) / ERSPAN_II(session_id=5)
    return [
        example("vxlan", to_port(4789) / VXLAN(vni=42, flags=8) / IPV4_FRAME, "vxlan 42"),
        example("vxlan 8472", over_udp(8472, VXLAN_42, ETHERNET_FRAME), "vxlan 42"),
        example("vxlan 6784", over_udp(6784, VXLAN_42, ETHERNET_FRAME), "vxlan 42"),
        example("vxlan, any port", over_udp(5000, VXLAN_42, ETHERNET_FRAME), "vxlan 42"),
        example("vxlan, group policy", over_udp(4789, "88 00 0007 00002a 00", ETHERNET_FRAME), "vxlan 42"),
        example("vxlan-gpe, IPv4", over_udp(4790, "0c 0000 01 00002a 00", IPV4_PACKET), "vxlan-gpe 42"),
        example("vxlan-gpe, Ethernet", over_udp(4790, "0c 0000 03 00002a 00", ETHERNET_FRAME), "vxlan-gpe 42"),
        example("geneve with options", to_port(6081) / geneve / IPV4_FRAME, "geneve 42"),
        example("gre", outer_ipv4() / GRE() / inner_ipv4(), "gre"),
        example("gre, key", outer_ipv4() / GRE(key_present=1, key=9) / inner_ipv4(), "gre 9"),
        example("gre, checksum, key, sequence", outer_ipv4() / gre_with_all_fields / inner_ipv4(), "gre 9"),
        example("nvgre", over_ip(47, "2000 6558 00002a 00", ETHERNET_FRAME), "nvgre 42"),
        example("gre, Ethernet", over_ip(47, "0000 6558", ETHERNET_FRAME), "gre"),
        example("pptp", over_ip(47, "3001 880b 0030 0001 00000001 0021", IPV4_PACKET), "pptp"),
        example("erspan I", over_ip(47, "0000 88be", ETHERNET_FRAME), "erspan"),
        example("erspan II", outer_ipv4() / erspan_2 / IPV4_FRAME, "erspan 5"),
        example("erspan III", over_ip(47, "1000 22eb 00000001 20000005 00000000 00000000", ETHERNET_FRAME), "erspan 5"),
        example("ipip", outer_ipv4() / inner_ipv4(), "ipip"),
        example("6in4", outer_ipv4() / inner_ipv6(), "6in4", source=_IPV6_SOURCE),
        example("4in6", outer_ipv6() / inner_ipv4(), "4in6", ends=_OUTER_IPV6_ENDS),
        example("ip6ip6", outer_ipv6() / inner_ipv6(), "ip6ip6", ends=_OUTER_IPV6_ENDS, source=_IPV6_SOURCE),
        example("etherip", over_ip(97, "3000", ETHERNET_FRAME), "etherip"),
        example("fou", over_udp(5555, "", IPV4_PACKET), "fou"),
        example("fou, gre", over_udp(5555, "0000 0800", IPV4_PACKET), "fou"),
        example("gue", over_udp(6080, "00 04 0000", IPV4_PACKET), "gue"),
        example("gue, no header", over_udp(6080, "", IPV4_PACKET), "gue"),
        example("mpls in UDP", over_udp(6635, MPLS_LABEL_100, IPV4_PACKET), "mpls 100"),
        example("mpls in IP", over_ip(137, MPLS_LABEL_100, IPV4_PACKET), "mpls 100"),
        example("l2tp", over_udp(1701, "0002 0001 0002 ff03 0021", IPV4_PACKET), "l2tp 1/2"),
        example(
            "l2tp, length and sequence", over_udp(1701, "4802 0000 0001 0002 0000 0000 0021", IPV4_PACKET), "l2tp 1/2"
        ),
        example("l2tp 3", over_udp(1701, "0003 0000 00000007 00000000", ETHERNET_FRAME), "l2tp 7"),
        example("l2tp 3 over IP, cookie", over_ip(115, "00000007 0102030405060708", ETHERNET_FRAME), "l2tp 7"),
        example("gtp-u", to_port(2152) / GTP_U_Header(teid=7) / inner_ipv4(), "gtp-u 0x00000007"),
        example(
            "gtp-u, extension",
            over_udp(2152, "34 ff 0048 00000007 0000 00 85 01 0010 00", IPV4_PACKET),
            "gtp-u 0x00000007",
        ),
        example("teredo", over_udp(3544, "", IPV6_PACKET), "teredo", source=_IPV6_SOURCE),
        example("teredo, origin", over_udp(3544, "0000 0102 03040506", IPV6_PACKET), "teredo", source=_IPV6_SOURCE),
        example("tzsp", over_udp(37008, "01 00 0001 0a0100 01", ETHERNET_FRAME), "tzsp"),
        example("lisp", over_udp(4341, "08 000000 000007 00", IPV4_PACKET), "lisp 7"),
    ]


def _tunnels_below_ip() -> list[Encapsulation]:
    """Return the tunnels that run directly over Ethernet. They are described without any addresses."""
    two_labels = bytes(MPLS(label=7, s=0, ttl=9)).hex() + MPLS_LABEL_100
    control_word = "00000000"
    rows = [
        ("mpls", over_ethernet(0x8847, MPLS_LABEL_100, IPV4_PACKET), "mpls 100"),
        ("mpls, two labels", over_ethernet(0x8847, two_labels, IPV4_PACKET), "mpls 7/100"),
        ("mpls pseudowire", over_ethernet(0x8847, MPLS_LABEL_100 + control_word, ETHERNET_FRAME), "mpls 100"),
        ("mpls pseudowire, no control word", over_ethernet(0x8847, MPLS_LABEL_100, ETHERNET_FRAME), "mpls 100"),
        ("pppoe", ethernet() / PPPoE(sessionid=7) / PPP() / inner_ipv4(), "pppoe 7"),
        ("pbb", over_ethernet(0x88E7, "00 000007", ETHERNET_FRAME), "pbb 7"),
    ]
    return [Encapsulation(name, ETHERNET, bytes(frame), (tunnel,)) for name, frame, tunnel in rows]


def _nested_headers() -> list[Encapsulation]:
    """Return a tunnel in a tunnel, and IPsec's authentication header, which doesn't count as a tunnel."""

    def authenticated(protocol):
        return AH(nh=protocol, payloadlen=4, spi=1, seq=1, icv=b"x" * 12)

    ipip = f"ipip {OUTER_IPV4_ENDS}"
    vxlan = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=1, dport=4789) / (bytes.fromhex(VXLAN_42) + ETHERNET_FRAME)
    transport_mode = IP(src="10.244.1.5", dst="10.244.2.7") / authenticated(17) / UDP(sport=7280, dport=7280) / SYN
    rows = [
        ("vxlan in ipip", outer_ipv4() / vxlan, (ipip, "vxlan 42 10.0.0.1 > 10.0.0.2")),
        ("AH", outer_ipv4() / authenticated(4) / inner_ipv4(), (ipip,)),
        ("AH, transport", ethernet() / transport_mode, ()),
    ]
    return [Encapsulation(name, ETHERNET, bytes(frame), tunnels) for name, frame, tunnels in rows]


def link_type_frames() -> list[Encapsulation]:
    """Return a frame for each link type, and for each header that can come between Ethernet and IP."""
    destination, source = ETHERNET_FRAME[:6], ETHERNET_FRAME[6:12]
    source_with_route = bytes([source[0] | 0x80]) + source[1:]
    token_ring = bytes.fromhex("10 40") + destination + source_with_route + bytes.fromhex("0200")

    nflog_protocol = struct.pack("<HH4x", 8, 1)
    nflog = bytes.fromhex("02 00 0000") + nflog_protocol + struct.pack("<HH", 4 + len(IPV4_PACKET), 9) + IPV4_PACKET
    pktap = struct.pack("<III96x", 108, 1, ETHERNET) + ETHERNET_FRAME
    erf = struct.pack(">8xBBHHH2x", 2, 4, 18 + len(ETHERNET_FRAME), 0, len(ETHERNET_FRAME)) + ETHERNET_FRAME
    pppoe = bytes.fromhex("11 00 0007") + struct.pack(">HH", 2 + len(IPV4_PACKET), 0x21) + IPV4_PACKET
    macsec = over_ethernet(0x88E5, "20 00 00000001 020000000001 0001 0800", IPV4_PACKET + bytes(16))
    llc_snap = LLC() / SNAP(code=0x800) / inner_ipv4()

    ppp = bytes.fromhex("ff 03 0021") + IPV4_PACKET
    cisco_hdlc = bytes.fromhex("0f 00 0800") + IPV4_PACKET
    frame_relay = bytes.fromhex("1841 03 cc") + IPV4_PACKET

    wireless = bytes(Dot11(type=2, subtype=8, FCfield=1) / Dot11QoS() / llc_snap)
    padded_wireless = wireless[:26] + bytes(2) + wireless[26:]  # the header is padded from 26 to 28 bytes
    radiotap_with_time = bytes.fromhex("00 00 1900 030000a0 00000020 00000000 0000000000000000 20")

    rows: list[tuple[str, int, Packet | bytes]] = [
        ("Ethernet", 1, ETHERNET_FRAME),
        ("VLAN", 1, ethernet() / Dot1Q(vlan=5) / inner_ipv4()),
        ("QinQ", 1, ethernet() / Dot1AD(vlan=5) / Dot1Q(vlan=6) / inner_ipv4()),
        ("VLAN 0x9100", 1, over_ethernet(0x9100, "0005 0800", IPV4_PACKET)),
        ("VLAN 0x9200", 1, over_ethernet(0x9200, "0005 0800", IPV4_PACKET)),
        ("VN-tag", 1, over_ethernet(0x8926, "00000000 0800", IPV4_PACKET)),
        ("HSR", 1, over_ethernet(0x892F, "1034 0001 0800", IPV4_PACKET)),
        ("MACsec, not encrypted", 1, macsec),
        ("Cisco metadata", 1, over_ethernet(0x8909, "01 01 0001 0007 0800", IPV4_PACKET)),
        ("LLC/SNAP", 1, Dot3(src="02:00:00:00:00:01", dst="02:00:00:00:00:02") / llc_snap),
        ("BSD null", 0, bytes.fromhex("02000000") + IPV4_PACKET),
        ("BSD null, big-endian", 0, bytes.fromhex("00000002") + IPV4_PACKET),
        ("token ring, routed", 6, token_ring + SNAP_IPV4 + IPV4_PACKET),
        ("PPP", 9, ppp),
        ("PPP, protocol of one byte", 9, b"\x21" + IPV4_PACKET),
        ("FDDI", 10, b"\x50" + destination + source + SNAP_IPV4 + IPV4_PACKET),
        ("LLC of ATM", 11, SNAP_IPV4 + IPV4_PACKET),
        ("raw IP, old number", 12, IPV4_PACKET),
        ("raw IP, OpenBSD's number", 14, IPV4_PACKET),
        ("PPP in HDLC", 50, HDLC() / PPP() / inner_ipv4()),
        ("PPPoE", 51, pppoe),
        ("ATM, RFC 1483", 100, SNAP_IPV4 + IPV4_PACKET),
        ("raw IP", 101, IPV4_PACKET),
        ("Cisco HDLC", 104, cisco_hdlc),
        ("IEEE 802.11", 105, wireless),
        ("IP over ATM", 106, IPV4_PACKET),
        ("frame relay", 107, frame_relay),
        ("OpenBSD loopback", 108, bytes.fromhex("00000002") + IPV4_PACKET),
        ("OpenBSD IPsec", 109, bytes.fromhex("02000000 00000000 00000000") + IPV4_PACKET),
        ("NetBSD HDLC", 112, cisco_hdlc),
        ("Linux cooked", 113, CookedLinux(proto=0x0800) / inner_ipv4()),
        ("PF log", 117, bytes([61, 2]) + bytes(62) + IPV4_PACKET),
        ("Prism", 119, struct.pack("<II136x", 0x44, 144) + wireless),
        ("IP over Fibre Channel", 122, bytes(16) + SNAP_IPV4 + IPV4_PACKET),
        ("SunATM", 123, bytes(4) + SNAP_IPV4 + IPV4_PACKET),
        ("radiotap", 127, RadioTap() / wireless),
        ("radiotap, padded", 127, bytes.fromhex("00 00 0900 02000000 20") + padded_wireless),
        ("radiotap with a time, padded", 127, radiotap_with_time + padded_wireless),
        ("TZSP", 128, bytes.fromhex("01 00 0001 0a0100 01") + ETHERNET_FRAME),
        ("TZSP, 802.11", 128, bytes.fromhex("01 00 0012 01") + wireless),
        ("IP over FireWire", 138, bytes(16) + b"\x08\0" + IPV4_PACKET),
        ("PKTAP, old number", 149, pktap),
        ("PPP from pppd", 166, b"\1" + ppp[1:]),  # the direction replaces the address byte
        ("Juniper PPPoE", 167, b"MGC\0" + ETHERNET_FRAME),
        ("Juniper Ethernet", 178, b"MGC\1" + ETHERNET_FRAME),
        ("Juniper Ethernet, extended", 178, b"MGC\x80" + bytes.fromhex("0006 0101 05 0501 00") + ETHERNET_FRAME),
        ("Juniper, no link layer", 178, b"MGC\2" + bytes.fromhex("02000000") + IPV4_PACKET),
        ("Juniper PPP", 179, b"MGC\0" + ppp),
        ("Juniper frame relay", 180, b"MGC\0" + frame_relay),
        ("Juniper Cisco HDLC", 181, b"MGC\0" + cisco_hdlc),
        ("PPI", 192, struct.pack("<BBHI", 0, 0, 8, ETHERNET) + ETHERNET_FRAME),
        ("ERF", 197, erf),
        ("PPP with direction", 204, b"\0" + ppp),
        ("Cisco HDLC with direction", 205, b"\0" + cisco_hdlc),
        ("frame relay with direction", 206, b"\0" + frame_relay),
        ("MPLS", 219, bytes.fromhex(MPLS_LABEL_100) + IPV4_PACKET),
        ("IPNET", 226, b"\1\2" + bytes(22) + IPV4_PACKET),
        ("raw IPv4", 228, IPV4_PACKET),
        ("raw IPv6", 229, IPV6_PACKET),
        ("NFLOG", 239, nflog),
        ("netANALYZER", 240, bytes(4) + ETHERNET_FRAME),
        ("netANALYZER with preamble", 241, bytes(4) + bytes.fromhex("55555555555555 d5") + ETHERNET_FRAME),
        ("IPoIB", 242, bytes(40) + bytes.fromhex("0800 0000") + IPV4_PACKET),
        ("PKTAP", 258, pktap),
        ("Linux cooked 2", 276, CookedLinuxV2(proto=0x0800) / inner_ipv4()),
    ]
    tunnel_link_types = {51: ("pppoe 7",), 128: ("tzsp",), 219: ("mpls 100",)}
    return [
        Encapsulation(
            name,
            linktype,
            bytes(frame),
            tunnel=tunnel_link_types.get(linktype, ()),
            source=_IPV6_SOURCE if frame is IPV6_PACKET else _IPV4_SOURCE,
        )
        for name, linktype, frame in rows
    ]


ETHERNET_TUNNELS = [tunnel for tunnel in tunnel_frames() if tunnel.linktype == ETHERNET]
