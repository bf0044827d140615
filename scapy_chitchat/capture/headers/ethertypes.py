# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the headers between a link layer and an IP packet: EtherTypes, tags, LLC, PPP, MPLS, Cisco HDLC and NSH.

An *opener* is a function that reads one header. It takes the frame's bytes and the header's offset, and returns the
opener and offset of the next header. It returns None if the header doesn't lead to an IP packet, and raises IndexError
or struct.error if the frame is too short. For example, an Ethernet frame in VLAN 7 is read like this::

    ethernet(data, 0)    -> NextHeader(_tag, 14)
    _tag(data, 14)       -> NextHeader(ethertype, 16, network="vlan 7")
    ethertype(data, 16)  -> NextHeader(ip, 18)

Openers are looked up in tables: by EtherType here, by link type in link_types.py, and by IP protocol or UDP port in
tunnels.py.

Some headers don't say what follows them. Their opener returns a ``Guess``, and leaves it to lookahead.py to try each
possibility. An opener must never read ahead by itself, or a crafted frame could make it recurse.
"""

import struct
from collections.abc import Callable, Iterator
from typing import NamedTuple, final

from msgspec import Struct

type Opener = Callable[[bytes, int], NextHeader | Guess | None]

MAX_STEPS = 32
"""The maximum number of headers in front of an IP packet, and of labels, tags or extensions in one header."""


class TooDeep(Exception):
    """A frame has more nested headers than we read. The limits bound the work that a crafted frame can cause."""


def limited_steps() -> Iterator[int]:
    """Yield MAX_STEPS times, and then raise TooDeep. Use it for any loop that only the frame's bytes can end."""
    yield from range(MAX_STEPS)
    raise TooDeep


class NextHeader(NamedTuple):
    """What an opener returns: the opener for the next header, and that header's offset."""

    then: Opener
    at: int
    text: str = ""
    """The name of the tunnel, if the header that was opened belongs to one."""
    network: str = ""
    """The VLAN or virtual network of what follows, if the header names one. It is the same in both directions."""


@final
class Guess(Struct, gc=False):
    """What an opener returns if its header doesn't say what follows."""

    candidates: tuple[NextHeader, ...]
    """The possible next headers. The first one that leads to a whole IP packet is chosen."""
    otherwise: NextHeader | None
    """The result if none of them does."""


def ip(data: bytes, offset: int) -> NextHeader | None:
    """Mark an IP packet as the next header: this function is a value of ``NextHeader.then``, and is never called."""
    return None


def unknown(data: bytes, offset: int) -> NextHeader | None:
    """Mark the next header as unreadable: this function is a value of ``NextHeader.then``, and is never called."""
    return None


def after(size: int, opener: Opener, text: str = "") -> Opener:
    """Return a function that skips ``size`` bytes. ``opener``: reads the next header. ``text``: names the tunnel."""
    return lambda data, offset: NextHeader(opener, offset + size, text)


def u16(data: bytes, offset: int) -> int:
    """Return the two bytes at an offset as a big-endian number. Raises IndexError if they are missing."""
    return data[offset] << 8 | data[offset + 1]


# --- Ethernet ---


def ethernet(data: bytes, offset: int) -> NextHeader | None:
    """Read an Ethernet header: two addresses and an EtherType."""
    return ethertype(data, offset + 12)


def ethertype(data: bytes, offset: int) -> NextHeader | None:
    """Read an EtherType, or the length of an LLC frame in its place, and return the header that follows."""
    kind = u16(data, offset)
    if kind < MIN_ETHERTYPE:
        return NextHeader(llc, offset + 2)
    opener = ETHERTYPES.get(kind)
    return NextHeader(opener, offset + 2) if opener else None


MIN_ETHERTYPE = 0x0600
"""The smallest EtherType; a smaller number in its place is the length of an LLC frame."""
VLAN_ETHERTYPES = (0x8100, 0x88A8, 0x9100, 0x9200, 0x9300)


def _tag(data: bytes, offset: int) -> NextHeader:
    """Read a VLAN tag. If its VLAN is 0, it only has a priority, and the frame belongs to no VLAN."""
    vlan = u16(data, offset) & 0xFFF
    return NextHeader(ethertype, offset + 2, network=f"vlan {vlan}" if vlan else "")


def _backbone(data: bytes, offset: int) -> NextHeader:
    """Read a provider backbone tag (802.1ah): the number of a service. The customer's Ethernet frame follows."""
    text = f"pbb {int.from_bytes(data[offset + 1 : offset + 4], 'big')}"
    return NextHeader(ethernet, offset + 4, text, text)


_MACSEC_CHANNEL, _MACSEC_ENCRYPTED = 0x20, 0x08


def _macsec(data: bytes, offset: int) -> NextHeader:
    if data[offset] & _MACSEC_ENCRYPTED:
        return NextHeader(unknown, offset, "encrypted MACsec")
    return NextHeader(ethertype, offset + (14 if data[offset] & _MACSEC_CHANNEL else 6))


def _cisco_metadata(data: bytes, offset: int) -> NextHeader:
    """Read a Cisco metadata header, whose second byte is its length in words of four bytes."""
    return NextHeader(ethertype, offset + 2 + data[offset + 1] * 4)


# --- LLC ---

_SNAP, _LLC_IP = b"\xaa\xaa\x03", b"\x06\x06\x03"


def llc(data: bytes, offset: int) -> NextHeader | None:
    """Read an LLC header (IEEE 802.2). It leads to IP directly, or by an EtherType (SNAP)."""
    head = data[offset : offset + 3]
    if head == _SNAP:
        return NextHeader(ethertype, offset + 6)
    return NextHeader(ip, offset + 3) if head == _LLC_IP else None


# --- PPP and its relatives ---

_PPP = {0x21: ip, 0x57: ip}
_PPP_MPLS = 0x0281


def ppp(data: bytes, offset: int) -> NextHeader | None:
    """Read a PPP header: address and control, which may be left out, and a protocol of one or two bytes."""
    if data[offset] == 0xFF and data[offset + 1] == 0x03:
        offset += 2
    if data[offset] & 1:  # only the last byte of a protocol number is odd
        kind, size = data[offset], 1
    else:
        kind, size = u16(data, offset), 2
    if kind == _PPP_MPLS:
        return NextHeader(mpls, offset + size)
    opener = _PPP.get(kind)
    return NextHeader(opener, offset + size) if opener else None


def cisco_hdlc(data: bytes, offset: int) -> NextHeader | None:
    """Read a Cisco HDLC header: address, control and EtherType. If the address stands for PPP, read a PPP header."""
    return ppp(data, offset) if data[offset] == 0xFF else ethertype(data, offset + 2)


def pppoe(data: bytes, offset: int) -> NextHeader | None:
    """Read the header of a PPPoE session."""
    if data[offset] != 0x11 or data[offset + 1]:
        return None
    return NextHeader(ppp, offset + 6, f"pppoe {u16(data, offset + 2)}")


# --- MPLS ---


def mpls(data: bytes, offset: int) -> NextHeader | Guess:
    """Read a stack of MPLS labels. An IP packet or an Ethernet frame (a pseudowire) follows."""
    labels = []
    for _ in limited_steps():
        (entry,) = struct.unpack_from(">I", data, offset)
        labels.append(str(entry >> 12))
        offset += 4
        if entry & 0x100:  # bottom of the stack
            break
    text = f"mpls {'/'.join(labels)}"
    # MPLS doesn't say what it carries. The first four bits are the IP version, 0 for a pseudowire's control word, or
    # just the start of a MAC address, which can look like either.
    version = data[offset] >> 4
    if version in (4, 6):
        packet = NextHeader(ip, offset, text)
        return packet if fits_ip(data, offset) else Guess((NextHeader(ethernet, offset, text),), otherwise=packet)
    frame = NextHeader(ethernet, offset, text)
    return Guess((NextHeader(ethernet, offset + 4, text),), otherwise=frame) if version == 0 else frame


# --- network service header ---

_NSH = {1: ip, 2: ip, 3: ethernet, 5: mpls}


def nsh(data: bytes, offset: int) -> NextHeader | None:
    """Read a Network Service Header (RFC 8300), which steers packets through services."""
    opener = _NSH.get(data[offset + 3])
    path = int.from_bytes(data[offset + 4 : offset + 7], "big")
    return NextHeader(opener or unknown, offset + (data[offset + 1] & 0x3F) * 4, f"nsh {path}")


ETHERTYPES: dict[int, Opener] = {
    0x0800: ip,
    0x86DD: ip,
    **dict.fromkeys(VLAN_ETHERTYPES, _tag),
    0x8926: after(4, ethertype),  # VN-Tag
    0x88E7: _backbone,
    0x892F: after(4, ethertype),  # High-availability Seamless Redundancy
    0x88E5: _macsec,
    0x8909: _cisco_metadata,
    0x6558: ethernet,
    0x880B: ppp,
    0x8847: mpls,
    0x8848: mpls,
    0x8864: pppoe,
    0x894F: nsh,
}
"""The opener for each EtherType that can lead to an IP packet."""


# --- checking a guess, for headers that don't say what follows ---


def fits_ip(data: bytes, offset: int) -> bool:
    """Return True if an IP packet begins at an offset and is no longer than the data."""
    left = len(data) - offset
    if left < 20:
        return False
    if data[offset] >> 4 == 4:
        return (data[offset] & 15) >= 5 and 20 <= u16(data, offset + 2) <= left
    return data[offset] >> 4 == 6 and left >= 40 and 40 + u16(data, offset + 4) <= left
