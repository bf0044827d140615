# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads and changes recorded frames, which are IPv4 in Ethernet. The functions return new frames."""

import struct

from scapy_chitchat.net.packets import checksum

RELAYED = 63
"""The TTL that marks a datagram as having been delivered by a slow link."""
IP_AT, UDP_AT, MESSAGE_AT = 14, 34, 42
ETHERNET, COOKED = 1, 276

SYN, SYN_ACK, ACK = 0, 1, 2


def source(frame):
    """Return the source address as bytes."""
    return frame.data[26:30]


def destination(frame):
    """Return the destination address as bytes."""
    return frame.data[30:34]


def message_type(frame):
    """Return the type of the chitchat message, or None if the frame is a later fragment."""
    return None if continues(frame) else frame.data[MESSAGE_AT + 3]


def continues(frame):
    """Return whether the frame is a fragment other than the first, and so has no UDP header."""
    return bool(int.from_bytes(frame.data[IP_AT + 6 : IP_AT + 8], "big") & 0x1FFF)


def arrived_late(frame):
    """Return whether the frame was captured as it left a slow link, rather than as it entered it."""
    return frame.data[IP_AT + 8] == RELAYED


def datagram_key(frame):
    """Return a value that is the same for a frame at both ends of a slow link."""
    return frame.data[IP_AT + 2 : IP_AT + 8], frame.data[26:34], frame.data[MESSAGE_AT:]


def delayed(frame, seconds):
    """Return the frame with its time shifted."""
    return frame._replace(time=frame.time + round(seconds * 10**frame.decimals))


def epoch_seconds(frame):
    """Return the frame's time in seconds since 1970."""
    return frame.time / 10**frame.decimals


def sorted_by_time(frames):
    """Sort frames by their timestamps."""
    return sorted(frames, key=lambda frame: frame.time)


def as_linux_cooked(frame, interface, hops=0):
    """Return the frame as ``tcpdump -i any`` would write it on this interface, after passing ``hops`` routers."""
    head = struct.pack(">HHIHBB", 0x0800, 0, interface, 1, 0, 6) + frame.data[6:12] + b"\0\0"
    data = head + routed(frame, hops).data[IP_AT:]
    return frame._replace(linktype=COOKED, data=data, length=len(data))


def routed(frame, hops):
    """Return the frame with its TTL lowered by ``hops``."""
    packet = bytearray(frame.data)
    packet[IP_AT + 8] -= hops
    return frame._replace(data=_with_checksum(packet))


def on_vlan(frame, number):
    """Return the frame with a VLAN tag."""
    data = frame.data[:12] + struct.pack(">HH", 0x8100, number) + frame.data[12:]
    return frame._replace(data=data, length=frame.length + 4)


def in_vxlan(frame, network, outer):
    """Return the frame inside a VXLAN tunnel between the two ``outer`` addresses."""
    inner = bytes((2, 0, *frame.data[26:30])) + bytes((2, 0, *frame.data[30:34])) + frame.data[12:]
    size = 16 + len(inner)
    ip = bytearray(frame.data[:IP_AT])
    ip += struct.pack(">BBHHHBB", 0x45, 0, 20 + size, 0, 0x4000, 64, 17) + b"\0\0" + outer[0] + outer[1]
    udp = struct.pack(">HHHH", 50_000, 4789, size, 0) + struct.pack(">II", 0x08000000, network << 8)
    data = _with_checksum(ip) + udp + inner
    return frame._replace(data=data, length=len(data))


def with_addresses(frame, sender, receiver):
    """Return the frame with different IP addresses."""
    packet = bytearray(frame.data)
    packet[26:34] = sender + receiver
    if not continues(frame):
        packet[UDP_AT + 6 : UDP_AT + 8] = b"\0\0"
    return frame._replace(data=_with_checksum(packet))


def truncated(frame, snap):
    """Return the frame cut to a snap length."""
    return frame._replace(data=frame.data[:snap])


def _with_checksum(packet):
    """Recalculate the checksum of the IP header, and return the bytes."""
    packet[IP_AT + 10 : IP_AT + 12] = b"\0\0"
    packet[IP_AT + 10 : IP_AT + 12] = struct.pack(">H", checksum(bytes(packet[IP_AT:UDP_AT])))
    return bytes(packet)
