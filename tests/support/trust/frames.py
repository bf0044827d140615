# SPDX-License-Identifier: GPL-2.0-or-later
"""Changes to a recorded frame: Ethernet with an IPv4 packet, as tcpdump has it of a loopback. All are pure."""

from __future__ import annotations

import struct

from scapy_chitchat.net.packets import checksum

RELAYED = 63
"""The TTL of a datagram that a slow link has delivered."""
IP_AT, UDP_AT, MESSAGE_AT = 14, 34, 42
ETHERNET, COOKED = 1, 276

SYN, SYN_ACK, ACK = 0, 1, 2


def source(frame):
    """The address that sent it, as bytes."""
    return frame.data[26:30]


def destination(frame):
    """The address that it is for, as bytes."""
    return frame.data[30:34]


def message_type(frame):
    """The type of the chitchat message that begins in the frame; None in a fragment behind the first."""
    return None if continues(frame) else frame.data[MESSAGE_AT + 3]


def continues(frame):
    """Whether it is a fragment behind the first one, without a UDP header."""
    return bool(int.from_bytes(frame.data[IP_AT + 6 : IP_AT + 8], "big") & 0x1FFF)


def arrived_late(frame):
    """Whether it is what a slow link delivered, not what was sent into it."""
    return frame.data[IP_AT + 8] == RELAYED


def datagram_key(frame):
    """What the frame as it was sent has in common with the one that a slow link delivered."""
    return frame.data[IP_AT + 2 : IP_AT + 8], frame.data[26:34], frame.data[MESSAGE_AT:]


def delayed(frame, seconds):
    """The same at another time."""
    return frame._replace(time=frame.time + round(seconds * 10**frame.decimals))


def epoch_seconds(frame):
    """When it was captured, in epoch seconds."""
    return frame.time / 10**frame.decimals


def sorted_by_time(frames):
    """Frames by their time stamps."""
    return sorted(frames, key=lambda frame: frame.time)


def as_linux_cooked(frame, interface, hops=0):
    """As ``tcpdump -i any`` writes it: a Linux cooked header that names the interface, behind so many hops."""
    head = struct.pack(">HHIHBB", 0x0800, 0, interface, 1, 0, 6) + frame.data[6:12] + b"\0\0"
    data = head + routed(frame, hops).data[IP_AT:]
    return frame._replace(linktype=COOKED, data=data, length=len(data))


def routed(frame, hops):
    """The same behind so many routers."""
    packet = bytearray(frame.data)
    packet[IP_AT + 8] -= hops
    return frame._replace(data=_with_checksum(packet))


def on_vlan(frame, number):
    """The same in a VLAN."""
    data = frame.data[:12] + struct.pack(">HH", 0x8100, number) + frame.data[12:]
    return frame._replace(data=data, length=frame.length + 4)


def in_vxlan(frame, network, outer):
    """The same as it travels between two hosts, with their addresses ``outer``."""
    inner = bytes((2, 0, *frame.data[26:30])) + bytes((2, 0, *frame.data[30:34])) + frame.data[12:]
    size = 16 + len(inner)
    ip = bytearray(frame.data[:IP_AT])
    ip += struct.pack(">BBHHHBB", 0x45, 0, 20 + size, 0, 0x4000, 64, 17) + b"\0\0" + outer[0] + outer[1]
    udp = struct.pack(">HHHH", 50_000, 4789, size, 0) + struct.pack(">II", 0x08000000, network << 8)
    data = _with_checksum(ip) + udp + inner
    return frame._replace(data=data, length=len(data))


def with_addresses(frame, sender, receiver):
    """The same between other addresses."""
    packet = bytearray(frame.data)
    packet[26:34] = sender + receiver
    if not continues(frame):
        packet[UDP_AT + 6 : UDP_AT + 8] = b"\0\0"
    return frame._replace(data=_with_checksum(packet))


def truncated(frame, snap):
    """The same captured with a snap length."""
    return frame._replace(data=frame.data[:snap])


def _with_checksum(packet):
    """The frame, its IP header's checksum made anew."""
    packet[IP_AT + 10 : IP_AT + 12] = b"\0\0"
    packet[IP_AT + 10 : IP_AT + 12] = struct.pack(">H", checksum(bytes(packet[IP_AT:UDP_AT])))
    return bytes(packet)
