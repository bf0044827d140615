# SPDX-License-Identifier: GPL-2.0-or-later
"""Random captures in which gossip is hidden among other traffic, some of which looks deceptively like it."""

import copy
import random
import struct
from collections.abc import Iterator
from pathlib import Path

from scapy_chitchat.capture import Counters
from scapy_chitchat.capture.generated_cases import ENDS, EPOCH
from tests.support import capture_files as files
from tests.support.packets import EMPTY_ACK, SYN

TCP, UDP = 6, 17
COOKED, COOKED_2, LOOPBACK, RAW_IPV6, UNSUPPORTED = 113, 276, 0, 229, 147
"""Link types."""

_SOURCE, _DESTINATION = bytes([127, 0, 0, 1]), bytes([10, 0, 0, 2])
"""The source is the fuzzer's, so that a datagram from its port counts as a message."""
_TELLING_PORTS = (7280, 10000, 9001, 9002, ENDS.source_port, 4500, 51871, 51820, 4789, 6081, 5555)
_OLD_SYN = b"\0\1\0\1\0a\4" + bytes(20)
_VXLAN = b"\x08\0\0\0\0\0\1\0"


def ipv4(protocol: int, payload: bytes, fragment_field: int = 0, ident: int = 0) -> bytes:
    header = struct.pack(">BxHHHBB2x", 0x45, 20 + len(payload), ident, fragment_field, 64, protocol)
    return header + _SOURCE + _DESTINATION + payload


def ipv6(protocol: int, payload: bytes) -> bytes:
    return struct.pack(">B3xHBB", 0x60, len(payload), protocol, 64) + _SOURCE * 4 + _DESTINATION * 4 + payload


def udp(source_port: int, destination_port: int, data: bytes) -> bytes:
    return struct.pack(">4H", source_port, destination_port, 8 + len(data), 1) + data


def framed(packet: bytes, linktype: int = files.ETHERNET) -> bytes:
    """Return an IP packet with a link-layer header."""
    is_ipv6 = packet[0] >> 4 == 6
    ethertype = b"\x86\xdd" if is_ipv6 else b"\x08\0"
    headers = {
        files.ETHERNET: bytes(12) + ethertype,
        COOKED: bytes(14) + ethertype,
        COOKED_2: ethertype + bytes(18),
        LOOPBACK: struct.pack("<I", 24 if is_ipv6 else 2),
    }
    return headers.get(linktype, b"") + packet


def _random_packets(rng: random.Random) -> list[bytes]:
    """Return an IP packet, or the fragments of one."""
    ip = rng.choice((ipv4, ipv4, ipv6))
    ports = [rng.choice(_TELLING_PORTS) if rng.random() < 0.3 else 40000 for _ in range(2)]
    gossip = udp(*ports, SYN)
    signed = b"signature" + EMPTY_ACK
    lookalikes = (b"", SYN[:1], b"\x53\xb0\x09\x09", _OLD_SYN, signed, signed * 2, EMPTY_ACK * 3)
    first, rest = gossip[:24], gossip[24:]
    ident = rng.randrange(3)
    fragments = [ipv4(UDP, first, 0x2000, ident), ipv4(UDP, rest, 3, ident)]
    choices = [
        (8, [ip(TCP, bytes(rng.choice((0, 20, 60))))]),
        (2, [rng.choice((ip(TCP, bytes(20)), ip(UDP, udp(*ports, bytes(30)))))] * 8),
        (1, [ip(UDP, gossip[:4]) + bytes(40)]),  # the IP packet ends inside the UDP header
        (8, [ip(UDP, udp(*ports, b"\xee" * rng.choice((1, 40))))]),
        (2, [ip(UDP, gossip)]),
        (3, [ip(UDP, udp(*ports, rng.choice(lookalikes)))]),
        (2, [ip(rng.choice((1, 4, 41, 47, 50, 132)), ipv4(UDP, gossip))]),
        (1, [ip(rng.choice((0, 44, 51, 60)), bytes([UDP]) + bytes(7) + gossip)]),
        (2, rng.sample(fragments, rng.choice((1, 2)))),
        (1, [ip(UDP, udp(*ports, _VXLAN + framed(fragment))) for fragment in fragments]),
    ]
    weights, packets = zip(*choices, strict=True)
    return rng.choices(packets, weights)[0]


def _random_frames(rng: random.Random, linktype: int, count: int) -> Iterator[tuple[int, bytes, int]]:
    """Yield the time in microseconds, the bytes and the size on the wire of at least ``count`` frames."""
    now = EPOCH // 1000
    for _ in range(count):
        for packet in _random_packets(rng):
            now += rng.choices((0, 1001, 600 * 10**6), (5, 20, 1))[0]  # the longest gap makes fragments expire
            frame = bytearray(framed(packet, linktype))
            if linktype == files.ETHERNET:
                frame[12:12] = b"\x81\0\0\7" * rng.choices((0, 1, 2), (20, 3, 1))[0]
            length = len(frame)
            if rng.random() < 0.15:
                frame[rng.randrange(min(length, 50))] = rng.choice((0, 0, 5, 0x46, 0x65, rng.randrange(256)))
            if rng.random() < 0.1:
                del frame[rng.randrange(length) :]
            yield now, bytes(frame), length


def _file_bytes(rng: random.Random, linktype: int, frames: list[tuple[int, bytes, int]]) -> bytes:
    if rng.random() < 0.3:
        return files.pcap_header(linktype) + b"".join(files.pcap_record_at(*frame) for frame in frames)
    if rng.random() < 0.4:
        records = (
            files.pcap_record(data, seconds=now // 10**6, fraction=now % 10**6 * 1000 + 7, original_length=length)
            for now, data, length in frames
        )
        return files.pcap_header(linktype, nanoseconds=True) + b"".join(records)
    options = (None, [(1, b"a comment")], [(2, struct.pack("<I", 1))])  # 2 is for the flags, which say "inbound"
    blocks = (files.packet_block("<", rng.choice(options), data=data, ticks=now) for now, data, _ in frames)
    return files.section_block() + files.interface_block("<", [(2, b"eth0")], linktype=linktype) + b"".join(blocks)


def write_mixed_captures(rng: random.Random, folder: Path, count: int) -> list[Path]:
    """Write about ``count`` frames to one capture, to overlapping ones or to rotated ones. Some files are damaged."""
    linktype = rng.choice((*[files.ETHERNET] * 4, COOKED, COOKED_2, files.RAW_IP, RAW_IPV6, LOOPBACK, UNSUPPORTED))
    frames = list(_random_frames(rng, linktype, count))
    cut = rng.randrange(len(frames))
    parts = rng.choice(([frames], [frames[::2], frames[1::2]], [frames, frames[cut:]], [frames[:cut], frames[cut:]]))
    paths = [folder / f"mixed.pcap{number}" for number in range(len(parts))]
    for path, part in zip(paths, parts, strict=True):
        data = _file_bytes(rng, linktype, part)
        if rng.random() < 0.3:
            at = rng.randrange(len(data) // 2, len(data))
            data = data[:at] + rng.choice((b"", bytes(100), b"\xff" * 40 + data[at:], b"\xff" * 4 + data[at + 4 :]))
        path.write_bytes(data)
    return paths


def all_counts(counters: Counters) -> dict[str, object]:
    """Return a snapshot of the counters, including the internal ones that ``==`` ignores."""
    return copy.deepcopy(vars(counters) | {"first_fragment_times": vars(counters.first_fragment_times)})
