# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/link-types.md, which lists the link types and tunnels that the capture reader supports.

To keep the page short, the tables below group them into families. They are checked against the reader and its test
frames. For the reason why a link type isn't supported, see ``UNREAD`` in capture/headers/link_types.py.
"""

from collections.abc import Iterator

from scapy_chitchat.capture.headers.link_types import LINKS
from tests.support.encapsulations import link_type_frames, tunnel_frames
from tools.reference.markdown import check_keys, code, paragraph, table

LINK_FAMILIES = {
    "Ethernet, including VLAN, QinQ, VN-tag, HSR, Cisco metadata, LLC/SNAP or unencrypted MACsec": (1,),
    "Linux cooked (`-i any`), NFLOG": (113, 239, 276),
    "Raw IP": (12, 14, 101, 228, 229),
    "BSD, macOS and Solaris: loopback, IPsec, PF log, PKTAP, IPNET": (0, 108, 109, 117, 149, 226, 258),
    "IEEE 802.11, with or without radiotap or Prism headers": (105, 119, 127),
    "PPP, PPPoE, HDLC, frame relay": (9, 50, 51, 104, 107, 112, 166, 204, 205, 206),
    "Juniper": (167, 178, 179, 180, 181),
    "Capture devices: TZSP, PPI, ERF, netANALYZER": (128, 192, 197, 240, 241),
    "MPLS": (219,),
    "IP over InfiniBand, Fibre Channel, FireWire, ATM, FDDI or token ring": (6, 10, 11, 100, 106, 122, 123, 138, 242),
}
"""The pcap link type numbers in each family. A supported link type that isn't listed here gets its own row."""

TUNNEL_FAMILIES = {
    "VXLAN on any port, VXLAN-GPE, Geneve": ("vxlan", "vxlan-gpe", "geneve"),
    "GRE, NVGRE, PPTP": ("gre", "nvgre", "pptp"),
    "Traffic mirrors: ERSPAN I to III, TZSP": ("erspan", "tzsp"),
    "IPv4, IPv6 or Ethernet in IP, with or without an IPsec AH header": ("ipip", "6in4", "4in6", "ip6ip6", "etherip"),
    "FOU, GUE, GTP-U, Teredo, LISP": ("fou", "gue", "gtp-u", "teredo", "lisp"),
    "MPLS, including MPLS in UDP, MPLS in IP and pseudowires": ("mpls",),
    "L2TP 2 and 3, PPPoE, PBB": ("l2tp", "pppoe", "pbb"),
}
"""The tunnels in each family, as ``read -v`` names them."""


def page() -> Iterator[str]:
    listed = {number for numbers in LINK_FAMILIES.values() for number in numbers}
    unlisted = {frame.linktype: frame.name for frame in link_type_frames() if frame.linktype not in listed}
    check_keys("link_types.py, LINK_FAMILIES", map(str, listed | unlisted.keys()), map(str, LINKS))
    listed_tunnels = [name for names in TUNNEL_FAMILIES.values() for name in names]
    tested_tunnels = [description.split()[0] for frame in tunnel_frames() for description in frame.tunnel]
    check_keys("link_types.py, TUNNEL_FAMILIES", listed_tunnels, tested_tunnels)
    yield "# Link types and tunnels"
    yield paragraph(
        """Use this page to check whether scapy-chitchat can find the messages in your capture. It applies to every
        command that reads captures, as well as to `read_messages` and `ChitchatSession`. These link-layer headers are
        supported:"""
    )
    rows = [(family, ", ".join(map(str, numbers))) for family, numbers in LINK_FAMILIES.items()]
    rows += [(name, str(number)) for number, name in unlisted.items()]
    yield table(("headers", "link types"), rows)
    yield paragraph(
        """Frames with any other link type are skipped, and a line at the end of the output tells you which type it was.
        If a file contains nothing else, the exit code is 1. In that case, capture on an interface that carries IP, such
        as an InfiniBand card's IPoIB device or one of a DSA switch's ports."""
    )
    yield paragraph("Messages are also found inside these tunnels, even if they are nested:")
    rows = [(family, code(*names)) for family, names in TUNNEL_FAMILIES.items()]
    yield table(("tunnels", "names in `read -v`"), rows)
    yield paragraph(
        """Encrypted tunnels such as IPsec and WireGuard can't be read. To see the gossip, capture it before it is
        encrypted, for example on the WireGuard interface."""
    )
    yield paragraph(
        """Wireshark uses its own dissectors to decapsulate packets. With its default preferences, it misses some of
        these tunnels, such as FOU, GUE, and VXLAN on port 8472."""
    )
