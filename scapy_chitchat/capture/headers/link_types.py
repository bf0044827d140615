# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the first header of a frame. Its format is given by the *link type*, a number that the capture records.

The numbers, names and layouts come from the IETF's list (draft-ietf-opsawg-pcaplinktype) and tcpdump.org. LINKS has
an opener (see ethertypes.py) for each supported link type, and UNREAD says why the others aren't supported.
"""

import struct
from contextlib import suppress
from functools import partial

from scapy_chitchat.capture.files.frame import ETHERNET
from scapy_chitchat.capture.headers.ethertypes import (
    ETHERTYPES,
    MIN_ETHERTYPE,
    Guess,
    NextHeader,
    Opener,
    TooDeep,
    after,
    cisco_hdlc,
    ethernet,
    ethertype,
    ip,
    limited_steps,
    llc,
    mpls,
    ppp,
    pppoe,
    u16,
    unknown,
)
from scapy_chitchat.capture.headers.ip_udp import IP_ETHERTYPES

USUAL_HEADERS = {1: (12, 14), 113: (14, 16), 276: (0, 20)}
"""(offset of the EtherType, header size) for Ethernet and Linux cooked captures. Fast paths use it to skip LINKS."""


def _linux_cooked(data: bytes, offset: int) -> NextHeader | None:
    return _after_cooked_header(u16(data, offset + 14), offset + 16)


def _linux_cooked_2(data: bytes, offset: int) -> NextHeader | None:
    return _after_cooked_header(u16(data, offset), offset + 20)


_COOKED_LLC = 4


def _after_cooked_header(kind: int, offset: int) -> NextHeader | None:
    """Return the header at ``offset``, after a Linux cooked header. ``kind``: EtherType, or Linux's number for LLC."""
    if kind < MIN_ETHERTYPE:
        return NextHeader(llc, offset) if kind == _COOKED_LLC else None
    opener = ETHERTYPES.get(kind)
    return NextHeader(opener, offset) if opener else None


_FAMILIES = frozenset({2, 10, 23, 24, 26, 28, 30})
"""The numbers of the address families IPv4 and IPv6 on BSD, macOS, Linux, Windows and Solaris."""


def _bsd_loopback(data: bytes, offset: int) -> NextHeader | None:
    """Read a BSD loopback header: the address family in four bytes, in the byte order of the capturing machine."""
    return NextHeader(ip, offset + 4) if (data[offset] or data[offset + 3]) in _FAMILIES else None


def _enc(data: bytes, offset: int) -> NextHeader | None:
    """Read the header of OpenBSD's IPsec device: address family, SPI and flags."""
    return NextHeader(ip, offset + 12) if (data[offset] or data[offset + 3]) in _FAMILIES else None


def _pflog(data: bytes, offset: int) -> NextHeader | None:
    """Read the header of OpenBSD's packet filter log, whose first byte is its length."""
    return NextHeader(ip, offset + (data[offset] + 3) // 4 * 4) if data[offset + 1] in _FAMILIES else None


def _token_ring(data: bytes, offset: int) -> NextHeader | None:
    """Read a Token Ring header. It contains a route if the first bit of the sender's address is set."""
    has_route = data[offset + 8] & 0x80
    route_size = data[offset + 14] & 0x1F if has_route else 0
    return NextHeader(llc, offset + 14 + route_size)


def _ip_over_infiniband(data: bytes, offset: int) -> NextHeader | None:
    """Read an IP-over-InfiniBand header: 40 bytes of global route, the EtherType, and two reserved bytes."""
    opener = ETHERTYPES.get(u16(data, offset + 40))
    return NextHeader(opener, offset + 44) if opener else None


_NLPID_IP, _NLPID_IPV6, _NLPID_SNAP = 0xCC, 0x8E, 0x80


def _frame_relay(data: bytes, offset: int) -> NextHeader | None:
    """Read a Frame Relay header (RFC 2427): address, control byte, maybe padding, and the protocol."""
    offset += 3
    if data[offset] == 0:
        offset += 1
    if data[offset] in (_NLPID_IP, _NLPID_IPV6):
        return NextHeader(ip, offset + 1)
    return NextHeader(ethertype, offset + 4) if data[offset] == _NLPID_SNAP else None


def _ppp_with_direction(data: bytes, offset: int) -> NextHeader | None:
    """Read a PPP header as pppd captures it: the first byte is the direction."""
    return ppp(data, offset + 2) if data[offset + 1] == 0x03 else ppp(data, offset + 1)


# --- wireless ---

_DATA_FRAME = 2
_NO_DATA, _QOS = 4, 8  # bits of the subtype
_FOUR_ADDRESSES, _PROTECTED, _HT_CONTROL = 0x03, 0x40, 0x80  # bits of the flags


def _wireless(data: bytes, offset: int, alignment: int = 1) -> NextHeader | None:
    """Read the header of an IEEE 802.11 frame. Return None if the frame is encrypted or has no data."""
    control, flags = data[offset], data[offset + 1]
    frame_type = (control >> 2) & 3
    subtype = control >> 4
    if frame_type != _DATA_FRAME or subtype & _NO_DATA or flags & _PROTECTED:
        return None
    size = 30 if flags & _FOUR_ADDRESSES == _FOUR_ADDRESSES else 24
    if subtype & _QOS:
        size += 2
        if flags & _HT_CONTROL:
            size += 4
    padding = -size % alignment
    return NextHeader(llc, offset + size + padding)


_wireless_padded = partial(_wireless, alignment=4)
"""Reads the header of an IEEE 802.11 frame that is padded to a multiple of four bytes."""

_RADIOTAP_TIME, _RADIOTAP_FLAGS, _RADIOTAP_MORE = 1, 2, 1 << 31
_RADIOTAP_PADDED = 0x20


def _radiotap(data: bytes, offset: int) -> NextHeader | None:
    """Read a radiotap header. Its flags say whether the IEEE 802.11 header after it is padded."""
    size, present = struct.unpack_from("<HI", data, offset + 2)
    if not present & _RADIOTAP_FLAGS:
        return NextHeader(_wireless, offset + size)
    # The flags come after any further "present" bitmaps, and after the time if there is one.
    position = 8
    more = present
    for _ in limited_steps():
        if not more & _RADIOTAP_MORE:
            break
        (more,) = struct.unpack_from("<I", data, offset + position)
        position += 4
    if present & _RADIOTAP_TIME:  # eight bytes, aligned to eight
        position = (position + 7) // 8 * 8 + 8
    return NextHeader(_wireless_padded if data[offset + position] & _RADIOTAP_PADDED else _wireless, offset + size)


def _prism(data: bytes, offset: int) -> NextHeader | None:
    """Read a Prism header. Its length may be in either byte order, and the wrong order gives a huge number."""
    (little_endian,) = struct.unpack_from("<I", data, offset + 4)
    (big_endian,) = struct.unpack_from(">I", data, offset + 4)
    return NextHeader(_wireless, offset + min(little_endian, big_endian))


# --- wrappers around another frame or packet ---

_NFLOG_PAYLOAD = 9


def _nflog(data: bytes, offset: int) -> NextHeader | None:
    """Read a packet of Linux's netfilter log: a list of attributes, one of which is the IP packet.

    The attributes' headers are in the capturing host's byte order, so we try both. Raises IndexError if neither leads
    to the packet or to the end of the list.
    """
    is_complete = False
    for order in "<>":
        position = offset + 4
        for _ in limited_steps():
            if position + 4 > len(data):
                is_complete = is_complete or position >= len(data)
                break
            size, kind = struct.unpack_from(order + "HH", data, position)
            if size < 4:
                break
            if kind == _NFLOG_PAYLOAD:
                return NextHeader(ip, position + 4)
            position += (size + 3) // 4 * 4
    if is_complete:
        return None
    raise IndexError


def _pktap(data: bytes, offset: int) -> NextHeader | None:
    """Read an Apple packet tap header, which holds its own length and the link type of the frame that follows."""
    size, _, linktype = struct.unpack_from("<III", data, offset)
    return NextHeader(LINKS[linktype], offset + size)


def _ppi(data: bytes, offset: int) -> NextHeader | None:
    """Read a Per-Packet Information header, which holds its own length and the link type of the frame that follows."""
    size, linktype = struct.unpack_from("<HI", data, offset + 2)
    return NextHeader(LINKS[linktype], offset + size)


def _ipnet(data: bytes, offset: int) -> NextHeader | None:
    """Read a header of Solaris' ipnet device: version, address family, and 22 bytes of zones and interfaces."""
    return NextHeader(ip, offset + 24) if data[offset + 1] in _FAMILIES else None


_ERF_ETHERNET = {2, 11, 16, 20}
_ERF_HDLC = {1, 10, 15, 19}
_ERF_IP = {22, 23}


def _erf(data: bytes, offset: int) -> NextHeader | None:
    """Read a record of Endace's capture cards: a header of 16 bytes, extension headers, and a frame."""
    kind, position = data[offset + 8], offset + 16
    more = kind & 0x80
    for _ in limited_steps():
        if not more:
            break
        more = data[position] & 0x80
        position += 8
    kind &= 0x7F
    if kind in _ERF_ETHERNET:
        return NextHeader(ethernet, position + 2)
    if kind in _ERF_HDLC:
        return NextHeader(cisco_hdlc, position)
    return NextHeader(ip, position) if kind in _ERF_IP else None


_JUNIPER_MAGIC = b"MGC"
_JUNIPER_EXTENSIONS, _JUNIPER_WITHOUT_LINK = 0x80, 0x02
_JUNIPER_IP = {2, 6}


def _juniper(opener: Opener) -> Opener:
    """Return a function that reads a Juniper header. An IP packet follows, or a frame that ``opener`` reads."""

    def opened(data: bytes, offset: int) -> NextHeader | None:
        if data[offset : offset + 3] != _JUNIPER_MAGIC:  # old releases write no header
            return NextHeader(opener, offset)
        flags, position = data[offset + 3], offset + 4
        if flags & _JUNIPER_EXTENSIONS:
            position += 2 + u16(data, position)
        if not flags & _JUNIPER_WITHOUT_LINK:
            return NextHeader(opener, position)
        return NextHeader(ip, position + 4) if struct.unpack_from("<I", data, position)[0] in _JUNIPER_IP else None

    return opened


def tzsp(data: bytes, offset: int) -> NextHeader | None:
    """Read a header of the TaZmen Sniffer Protocol. It has the type of the captured frame that follows, and tags."""
    if data[offset] != 1 or data[offset + 1] > 1:
        return None
    kind, position = u16(data, offset + 2), offset + 4
    for _ in limited_steps():
        if data[position] == _TZSP_END:
            break
        position += 1 if data[position] == _TZSP_PADDING else 2 + data[position + 1]
    opener = _TZSP.get(kind)
    if opener is None:
        return NextHeader(unknown, position, f"TZSP with protocol {kind}")
    return NextHeader(opener, position + 1, "tzsp")


_TZSP_END, _TZSP_PADDING = 1, 0
_TZSP = {1: ethernet, 2: _token_ring, 4: ppp, 5: after(13, llc), 7: ip, 18: _wireless, 119: _prism}

LINKS: dict[int, Opener] = {
    0: _bsd_loopback,
    1: ethernet,
    6: _token_ring,
    9: ppp,
    10: after(13, llc),  # FDDI
    11: llc,
    12: ip,
    14: ip,
    50: cisco_hdlc,
    51: pppoe,
    100: llc,
    101: ip,
    104: cisco_hdlc,
    105: _wireless,
    106: ip,
    107: _frame_relay,
    108: _bsd_loopback,
    109: _enc,
    112: cisco_hdlc,
    113: _linux_cooked,
    117: _pflog,
    119: _prism,
    122: after(16, llc),  # IP over Fibre Channel
    123: after(4, llc),  # SunATM
    127: _radiotap,
    128: tzsp,
    138: after(16, ethertype),  # IP over FireWire
    149: _pktap,
    166: _ppp_with_direction,
    167: _juniper(ethernet),
    178: _juniper(ethernet),
    179: _juniper(ppp),
    180: _juniper(_frame_relay),
    181: _juniper(cisco_hdlc),
    192: _ppi,
    197: _erf,
    204: _ppp_with_direction,
    205: after(1, cisco_hdlc),  # the first byte is the direction
    206: after(1, _frame_relay),
    219: mpls,
    226: _ipnet,
    228: ip,
    229: ip,
    239: _nflog,
    240: after(4, ethernet),  # netANALYZER
    241: after(12, ethernet),
    242: _ip_over_infiniband,
    258: _pktap,
    276: _linux_cooked_2,
}
"""The opener of the first header of a frame, by link type."""


_PRIVATE = ("private use", "only whoever assigned the number knows the format")
_JUNIPER_OTHER = ("Juniper Networks", "the line card headers aren't publicly documented")

UNREAD: dict[int, tuple[str, str]] = {
    3: ("AX.25", "used for amateur radio, and rarely carries IP"),
    7: ("ARCNET", "obsolete, and has three different header layouts"),
    8: ("SLIP", "the header depends on the capturing system"),
    99: ("Symantec Enterprise Firewall", "the header isn't publicly documented"),
    129: ("Linux ARCNET", "see ARCNET"),
    **dict.fromkeys((130, 131, 132, 133, 134, 135, 136, 137), _JUNIPER_OTHER),
    143: ("DOCSIS", "used by cable modems, with several headers in front of Ethernet"),
    **dict.fromkeys((147, 148, *range(150, 163)), _PRIVATE),
    163: ("802.11 with AVS header", "replaced by radiotap, which is supported"),
    **dict.fromkeys((164, 168, 174, 183, 194, 200, 232, 233, 234, 238), _JUNIPER_OTHER),
    189: ("USB", "only carries IP inside each network adapter's own protocol"),
    195: ("IEEE 802.15.4", "only carries IP as 6LoWPAN, which is compressed"),
    220: ("Linux USB", "see USB"),
    230: ("IEEE 802.15.4 without checksum", "see IEEE 802.15.4"),
    247: ("InfiniBand", "capture on the IPoIB device instead, which is supported"),
    249: ("Windows USB", "see USB"),
    251: ("Bluetooth LE", "only carries IP as 6LoWPAN, which is compressed"),
    252: ("Wireshark exported PDUs", "has no IP packets; export the original frames instead"),
    253: ("Linux netlink", "carries kernel messages, not network traffic"),
    265: ("Radio Data System", "carries text from radio stations, not IP"),
    272: ("Nordic Bluetooth LE sniffer", "see Bluetooth LE"),
    274: ("IEEE 802.3 mPackets", "Ethernet frames may be split into fragments"),
    280: ("VPP graph dispatcher traces", "a trace of packet processing; capture on the interface instead"),
    281: ("Broadcom DSA tags", "only used inside a switch; capture on the switch's port instead"),
    282: ("prepended Broadcom DSA tags", "see Broadcom DSA tags"),
    283: ("IEEE 802.15.4 with TAP header", "see IEEE 802.15.4"),
    284: ("Marvell DSA tags", "see Broadcom DSA tags"),
    285: ("Marvell EDSA tags", "see Broadcom DSA tags"),
}
"""The unsupported link types, each with its name in the IETF's list and the reason why we don't read it."""


def link_name(linktype: int) -> str:
    """Return text for a link type that is not supported: "189 (USB)", or only the number if its name is not known."""
    if linktype < 0:  # a packet that Scapy couldn't dissect doesn't say which link type it had
        return "Raw (unknown to Scapy)"
    name = UNREAD.get(linktype, ("", ""))[0]
    return f"{linktype} ({name})" if name else str(linktype)


def ip_offset(linktype: int, data: bytes) -> int | None:
    """Return the offset of a frame's IP packet; None if it has none, or only in a tunnel or nested too deeply.

    Raises KeyError for an unknown link type, and IndexError or struct.error for a frame that is cut off.
    """
    opener, at = LINKS[linktype], 0
    with suppress(TooDeep):
        for _step in limited_steps():
            if opener is ip:
                return at
            step = opener(data, at)
            if step is None or isinstance(step, Guess) or step.text:  # only tunnels make us guess
                break
            opener, at, _, _ = step
    return None


_MAC_SIZE = 6
_COOKED_ADDRESS_AT: dict[Opener, int] = {_linux_cooked: 6, _linux_cooked_2: 12}
"""Where Linux cooked headers have the sender's address, which follows its length."""


def mac_addresses(linktype: int, data: bytes) -> tuple[bytes, ...]:
    """Return the sender's and the receiver's MAC address in a readable frame, even inside a wrapper such as PKTAP.

    A Linux cooked header only has the sender's, and some link types have neither.
    """
    step: NextHeader | Guess | None = NextHeader(LINKS[linktype], 0)
    while isinstance(step, NextHeader) and step.then not in (ip, unknown):
        header = data[step.at :]
        if step.then is ethernet:
            return header[_MAC_SIZE : 2 * _MAC_SIZE], header[:_MAC_SIZE]
        if at := _COOKED_ADDRESS_AT.get(step.then):
            return (header[at : at + _MAC_SIZE],) if header[at - 1] == _MAC_SIZE else ()
        step = step.then(data, step.at)
    return ()


def link_header(linktype: int, data: bytes) -> bytes:
    """Return the Ethernet header before the IP packet of a frame, with VLAN tags.

    The result is empty if the frame has no Ethernet header, or if its IP packet is missing or in a tunnel.
    """
    if linktype != ETHERNET:
        return b""
    if data[12:14] in IP_ETHERTYPES:  # a shortcut, because replay calls this for every message
        return data[:14]
    try:
        offset = ip_offset(linktype, data)
    except IndexError:
        return b""
    return b"" if offset is None else data[:offset]
