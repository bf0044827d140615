# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the headers of tunnels that run over IP or UDP. See ethertypes.py for how openers work.

A UDP datagram is treated as a tunnel if both its port and its header match. VXLAN is recognized on any port, because
its header is distinctive enough. If we can't read what is inside a tunnel, the opener returns ``unknown`` with a
description, under which the packet is counted.

To add a tunnel, write its opener, and list it in ``PORTS``, ``OVER_IPV4`` or ``OVER_IPV6``. The readers and the filters
for live capture are built from those tables. Then add an example to tests/support/encapsulations.py, which tshark has
to agree with, and a row to tools/reference/link_types.py.
"""

import struct
from functools import partial

from scapy_chitchat.capture.headers.ethertypes import (
    ETHERTYPES,
    Guess,
    NextHeader,
    Opener,
    after,
    ethernet,
    fits_ip,
    ip,
    limited_steps,
    mpls,
    nsh,
    ppp,
    u16,
    unknown,
)
from scapy_chitchat.capture.headers.link_types import tzsp


def _inner_ip(data: bytes, offset: int, text: str, versions: tuple[int, ...] = (4, 6)) -> NextHeader | None:
    """Return the IP packet inside the tunnel named ``text``, or None if its IP version isn't one of ``versions``."""
    return NextHeader(ip, offset, text) if data[offset] >> 4 in versions else None


# GRE flags, each of which announces an optional field
_CHECKSUM = 0x8000
_ROUTING = 0x4000
_KEY = 0x2000
_SEQUENCE = 0x1000
_ACKNOWLEDGEMENT = 0x0080

# GRE protocol types that need special handling
_ERSPAN_2 = 0x88BE
_ERSPAN_3 = 0x22EB
_TRANSPARENT_ETHERNET = 0x6558
_PPTP = 0x880B
_WCCP = 0x883E


def gre(data: bytes, offset: int) -> NextHeader | None:
    """Read a GRE header (RFC 2784 and 2890), also with PPP in it (PPTP)."""
    flags, kind = u16(data, offset), u16(data, offset + 2)
    version = flags & 7
    if version > 1 or flags & _ROUTING:
        return None
    if version == 1 and kind != _PPTP:
        return None

    position = offset + 4
    if flags & _CHECKSUM:
        position += 4
    key = None
    if flags & _KEY:
        (key,) = struct.unpack_from(">I", data, position)
        position += 4
    if flags & _SEQUENCE:
        position += 4

    if version == 1:
        if flags & _ACKNOWLEDGEMENT:
            position += 4
        return NextHeader(ppp, position, "pptp")
    if kind == _ERSPAN_2:  # without a sequence number, it is type I, which has no header of its own
        return NextHeader(_erspan_2, position) if flags & _SEQUENCE else NextHeader(ethernet, position, "erspan")
    if kind == _ERSPAN_3:
        return NextHeader(_erspan_3, position)
    if kind == _TRANSPARENT_ETHERNET and key is not None:
        text = f"nvgre {key >> 8}"
        return NextHeader(ethernet, position, text, text)
    if kind == _WCCP:  # may have a 4-byte redirect header before the IP packet
        return NextHeader(ip, position if data[position] >> 4 == 4 else position + 4, "gre")
    opener = ETHERTYPES.get(kind)
    if opener is None:
        return NextHeader(unknown, position, f"GRE with protocol 0x{kind:04x}") if kind else None
    return NextHeader(opener, position, "gre" if key is None else f"gre {key}")


def _erspan_2(data: bytes, offset: int) -> NextHeader | None:
    return NextHeader(ethernet, offset + 8, f"erspan {u16(data, offset + 2) & 0x3FF}")


def _erspan_3(data: bytes, offset: int) -> NextHeader | None:
    """Read an ERSPAN header of type III. A mirrored Ethernet frame or IP packet follows."""
    size = 20 if data[offset + 11] & 1 else 12
    frame_type = (data[offset + 10] >> 2) & 0x1F
    opener = ip if frame_type == 2 else ethernet
    return NextHeader(opener, offset + size, f"erspan {u16(data, offset + 2) & 0x3FF}")


def _ether_ip(data: bytes, offset: int) -> NextHeader | None:
    """Read an EtherIP header (RFC 3378)."""
    return NextHeader(ethernet, offset + 2, "etherip") if data[offset] == 0x30 else None


def _l2tp_over_ip(data: bytes, offset: int) -> Guess | None:
    """Read an L2TP version 3 header directly over IP. Return None for session 0, which is for control messages."""
    session = int.from_bytes(data[offset : offset + 4], "big")
    return _l2tp_3(data, offset + 4, session) if session else None


OVER_IPV4: dict[int, Opener] = {
    4: partial(_inner_ip, text="ipip", versions=(4,)),
    41: partial(_inner_ip, text="6in4", versions=(6,)),
    47: gre,
    50: after(0, unknown, "encrypted IPsec (ESP)"),
    97: _ether_ip,
    115: _l2tp_over_ip,
    137: mpls,
    143: after(0, ethernet, "ethernet"),
}
"""Tunnels over IPv4, by IP protocol."""

OVER_IPV6: dict[int, Opener] = {
    **OVER_IPV4,
    4: partial(_inner_ip, text="4in6", versions=(4,)),
    41: partial(_inner_ip, text="ip6ip6", versions=(6,)),
}
"""Tunnels over IPv6, by IP protocol."""


# --- over UDP ---

_VXLAN_HAS_ID = 0x08
_VXLAN_HAS_PROTOCOL = 0x04  # only in VXLAN-GPE


def _u24(data: bytes, offset: int) -> int:
    """Return the three bytes at an offset as a big-endian number, which is how tunnels identify virtual networks."""
    return int.from_bytes(data[offset : offset + 3], "big")


def _vxlan(data: bytes, offset: int) -> NextHeader | None:
    """Read a VXLAN header (RFC 7348), also with a group policy."""
    if not data[offset] & _VXLAN_HAS_ID or data[offset] & _VXLAN_HAS_PROTOCOL:
        return None
    text = f"vxlan {_u24(data, offset + 4)}"
    return NextHeader(ethernet, offset + 8, text, text)


def vxlan_on_any_port(data: bytes, offset: int) -> Guess | None:
    """Read a VXLAN header on an unusual port. To rule out lookalikes, a complete IP packet must follow."""
    if data[offset : offset + 4] != VXLAN_START or data[offset + 7]:
        return None
    return _if_it_leads_to_ip(_vxlan(data, offset))


def _if_it_leads_to_ip(header: NextHeader | None) -> Guess | None:
    return None if header is None else Guess((header,), otherwise=None)


VXLAN_START = b"\x08\0\0\0"
"""The start of a VXLAN header: the "valid identifier" flag, followed by reserved bits."""

_GPE = {1: ip, 2: ip, 3: ethernet, 4: nsh, 5: mpls}


def _vxlan_gpe(data: bytes, offset: int) -> NextHeader | None:
    """Read a VXLAN-GPE header, which names the protocol of the data in the tunnel."""
    if not data[offset] & _VXLAN_HAS_PROTOCOL:
        return _vxlan(data, offset)
    opener = _GPE.get(data[offset + 3])
    if opener is None:
        return NextHeader(unknown, offset, f"VXLAN-GPE with protocol {data[offset + 3]}")
    text = f"vxlan-gpe {_u24(data, offset + 4)}"
    return NextHeader(opener, offset + 8, text, text)


def _geneve(data: bytes, offset: int) -> NextHeader | None:
    """Read a Geneve header (RFC 8926) with its options."""
    if data[offset] >> 6:  # the version must be 0
        return None
    kind = u16(data, offset + 2)
    opener = ETHERTYPES.get(kind)
    if opener is None:
        return NextHeader(unknown, offset, f"Geneve with protocol 0x{kind:04x}")
    text = f"geneve {_u24(data, offset + 4)}"
    return NextHeader(opener, offset + 8 + (data[offset] & 0x3F) * 4, text, text)


def _named(name: str, header: NextHeader) -> NextHeader:
    """Return a header with ``name`` as the name of its tunnel. An unreadable header is returned unchanged."""
    return header if header.then is unknown else header._replace(text=name)


_GUE_CONTROL = 0x20


def _gue(data: bytes, offset: int) -> NextHeader | Guess | None:
    """Read a Generic UDP Encapsulation header. Version 1 has no header, but begins with an IP packet."""
    version = data[offset] >> 6
    if version == 1:
        return _inner_ip(data, offset, "gue")
    if version or data[offset] & _GUE_CONTROL:
        return None
    opener = OVER_IPV4.get(data[offset + 1])
    position = offset + 4 + (data[offset] & 0x1F) * 4
    if opener is None:
        return NextHeader(unknown, position, f"GUE with IP protocol {data[offset + 1]}")
    inside = opener(data, position)
    if isinstance(inside, Guess):
        candidates = tuple(_named("gue", candidate) for candidate in inside.candidates)
        return Guess(candidates, inside.otherwise and _named("gue", inside.otherwise))
    return inside and _named("gue", inside)


def _fou(data: bytes, offset: int) -> NextHeader | Guess | None:
    """Read a Foo-over-UDP tunnel, which has no header of its own: an IP packet or a GRE header follows directly."""
    if fits_ip(data, offset):
        return NextHeader(ip, offset, "fou")
    inside = gre(data, offset)
    return _if_it_leads_to_ip(inside and _named("fou", inside))


_L2TP_CONTROL, _L2TP_LENGTH, _L2TP_SEQUENCE, _L2TP_OFFSET = 0x80, 0x40, 0x08, 0x02


def _l2tp(data: bytes, offset: int) -> NextHeader | Guess | None:
    """Read an L2TP header of version 2 with PPP in it, or of version 3. Return None for control messages."""
    flags, version = data[offset], data[offset + 1] & 15
    if flags & _L2TP_CONTROL:
        return None
    if version == 3:
        return _l2tp_3(data, offset + 8, int.from_bytes(data[offset + 4 : offset + 8], "big"))
    if version != 2:
        return None
    position = offset + (4 if flags & _L2TP_LENGTH else 2)
    text = f"l2tp {u16(data, position)}/{u16(data, position + 2)}"
    position += 4 + (4 if flags & _L2TP_SEQUENCE else 0)
    if flags & _L2TP_OFFSET:
        position += 2 + u16(data, position)
    return NextHeader(ppp, position, text)


def _l2tp_3(data: bytes, offset: int, session: int) -> Guess:
    """Read the payload of an L2TPv3 session. The header doesn't give the cookie size or frame type, so try them all."""
    text = f"l2tp {session}"
    candidates = [NextHeader(opener, offset + size, text) for size in (0, 4, 8, 12) for opener in (ethernet, ppp)]
    unreadable = NextHeader(unknown, offset, "L2TPv3 with a cookie or a payload that is not known")
    return Guess(tuple(candidates), otherwise=unreadable)


_GTP_DATA, _GTP_MORE, _GTP_EXTENSION = 0xFF, 0x07, 0x04


def _gtp_u(data: bytes, offset: int) -> NextHeader | None:
    """Read a GTP-U header (user data in mobile networks) with its extension headers."""
    flags = data[offset]
    if flags >> 4 != 3 or data[offset + 1] != _GTP_DATA:
        return None
    position = offset + 8
    following = 0  # the type of the next extension header
    if flags & _GTP_MORE:
        following = data[offset + 11] if flags & _GTP_EXTENSION else 0
        position = offset + 12
    for _ in limited_steps():
        if not following:
            break
        size = data[position] * 4
        if not size:
            return None
        position += size
        following = data[position - 1]
    return _inner_ip(data, position, f"gtp-u 0x{int.from_bytes(data[offset + 4 : offset + 8], 'big'):08x}")


def _teredo(data: bytes, offset: int) -> NextHeader | None:
    """Read a Teredo packet (RFC 4380): IPv6, maybe after an authentication and an origin header."""
    if data[offset : offset + 2] == b"\0\1":
        offset += 4 + data[offset + 2] + data[offset + 3] + 9
    if data[offset : offset + 2] == b"\0\0":
        offset += 8
    return NextHeader(ip, offset, "teredo") if data[offset] >> 4 == 6 else None


_LISP_INSTANCE = 0x08


def _lisp(data: bytes, offset: int) -> NextHeader | None:
    """Read a LISP header (RFC 9300). It may have the number of an instance, which is a virtual network."""
    instance = _u24(data, offset + 4) if data[offset] & _LISP_INSTANCE else 0
    return _inner_ip(data, offset + 8, f"lisp {instance}")


def _wireguard(data: bytes, offset: int) -> NextHeader | None:
    return NextHeader(unknown, offset, "encrypted WireGuard") if data[offset : offset + 4] == b"\4\0\0\0" else None


PORTS: dict[int, Opener] = {
    1701: _l2tp,
    2152: _gtp_u,
    3544: _teredo,
    4341: _lisp,
    4754: gre,
    4789: _vxlan,
    4790: _vxlan_gpe,
    5555: _fou,
    6080: _gue,
    6081: _geneve,
    6635: mpls,
    6784: _vxlan,
    8472: _vxlan,
    37008: tzsp,
    51820: _wireguard,
}
"""Tunnels by UDP port."""

ENCRYPTED_PORTS = {4500: "IPsec", 51820: "WireGuard", 51871: "WireGuard"}
"""The usual UDP ports of encrypted tunnels. 51871 is Cilium's.

These only choose the advice for a capture with no messages. Gossip can use the same ports, signed or encrypted, so a
datagram is never skipped because of this table.
"""
