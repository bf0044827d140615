# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds small capture files byte by byte."""

from __future__ import annotations

import struct
from pathlib import Path

from scapy_chitchat import Chitchat, ChitchatAck

START_SECONDS = 1_700_000_000


def timed_pcap_bytes(frames: list[tuple[float, bytes]], linktype: int = 101) -> bytes:
    """A pcap file of frames with their seconds after START_SECONDS."""
    out = struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 262144, linktype)
    for seconds, frame in frames:
        moment = round((START_SECONDS + seconds) * 10**6)
        out += struct.pack("<IIII", moment // 10**6, moment % 10**6, len(frame), len(frame)) + frame
    return out


EMPTY_ACK = bytes(Chitchat() / ChitchatAck())


def pcapng_block(order: str, kind: int, body: bytes) -> bytes:
    body += bytes(-len(body) % 4)
    size = struct.pack(order + "I", 12 + len(body))
    return struct.pack(order + "I", kind) + size + body + size


def write_payloads(path: Path, messages: list[tuple[bytes, str, str]]) -> Path:
    """A capture of raw IP with these datagrams, 50 ms apart: data, and the last numbers of source and destination."""
    with path.open("wb") as file:
        file.write(struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, 262144, 101))
        for number, (data, source, destination) in enumerate(messages):
            udp = struct.pack(">HHHH", 7280, 7280, 8 + len(data), 0) + data
            ip = struct.pack(">BBHHHBBH", 0x45, 0, 20 + len(udp), 0, 0, 64, 17, 0)
            frame = ip + bytes(map(int, source.split("."))) + bytes(map(int, destination.split("."))) + udp
            second, rest = divmod(50_000 * number, 10**6)
            file.write(struct.pack("<IIII", 1_800_000_000 + second, rest, len(frame), len(frame)) + frame)
    return path
