# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds pcap and pcapng files byte by byte, independently of the package's own reader and writer.

``order`` is a byte order as in ``struct``: "<" or ">".
"""

import socket
import struct
from collections.abc import Iterable
from pathlib import Path

ETHERNET, RAW_IP, RAW_IPV4 = 1, 101, 228
"""Link types."""
MICROSECOND_MAGIC, NANOSECOND_MAGIC = 0xA1B2C3D4, 0xA1B23C4D
SECTION_BLOCK, INTERFACE_BLOCK, PACKET_BLOCK = 0x0A0D0D0A, 1, 6
CUSTOM_BLOCK, DO_NOT_COPY_BLOCK, APPLE_PROCESS_BLOCK = 0xBAD, 0x40000BAD, 0x80000001
_BYTE_ORDER_MAGIC = 0x1A2B3C4D

START_SECONDS = 1_700_000_000
"""The default time of the first frame."""

Options = Iterable[tuple[int, bytes]]
"""The code and the value of each pcapng option."""


# --- pcap ---


def pcap_header(
    linktype: int = RAW_IP,
    *,
    nanoseconds: bool = False,
    snap_length: int = 262144,
    version: tuple[int, int] = (2, 4),
    order: str = "<",
) -> bytes:
    magic = NANOSECOND_MAGIC if nanoseconds else MICROSECOND_MAGIC
    return struct.pack(order + "IHHiIII", magic, *version, 0, 0, snap_length, linktype)


def pcap_record(
    frame: bytes,
    *,
    seconds: int = START_SECONDS,
    fraction: int = 0,
    original_length: int | None = None,
    order: str = "<",
) -> bytes:
    """Return a frame with its record header. The file's header says which unit ``fraction`` is in."""
    length = len(frame) if original_length is None else original_length
    return struct.pack(order + "4I", seconds, fraction, len(frame), length) + frame


def pcap_bytes(
    frames: Iterable[bytes],
    linktype: int = RAW_IP,
    *,
    seconds: int = START_SECONDS,
    fraction: int = 0,
    step: int = 0,
    nanoseconds: bool = False,
    order: str = "<",
) -> bytes:
    """Return a pcap file. The first frame has the given time, and each later one adds ``step`` to ``fraction``."""
    records = (
        pcap_record(frame, seconds=seconds, fraction=fraction + index * step, order=order)
        for index, frame in enumerate(frames)
    )
    return pcap_header(linktype, nanoseconds=nanoseconds, order=order) + b"".join(records)


def timed_pcap_bytes(frames: Iterable[tuple[float, bytes]], linktype: int = RAW_IP) -> bytes:
    """Return a pcap file of (seconds after START_SECONDS, frame) pairs."""
    records = (pcap_record_at(round((START_SECONDS + seconds) * 10**6), frame) for seconds, frame in frames)
    return pcap_header(linktype) + b"".join(records)


def pcap_record_at(microseconds: int, frame: bytes, original_length: int | None = None) -> bytes:
    """Return the record of a frame that was captured this many microseconds after 1970."""
    seconds, fraction = divmod(microseconds, 10**6)
    return pcap_record(frame, seconds=seconds, fraction=fraction, original_length=original_length)


# --- pcap files of UDP datagrams ---

_DATAGRAMS_START = 1_800_000_000 * 10**6
"""The time of the first datagram, in microseconds."""


def udp_packet(payload: bytes, source: str, destination: str, *, port: int = 7280, ip_id: int = 0) -> bytes:
    """Return an IPv4 packet without checksums. This is far quicker than building it with Scapy."""
    addresses = socket.inet_aton(source) + socket.inet_aton(destination)
    ip_header = struct.pack(">BBHHHBBH", 0x45, 0, 28 + len(payload), ip_id, 0, 64, socket.IPPROTO_UDP, 0) + addresses
    return ip_header + struct.pack(">4H", port, port, 8 + len(payload), 0) + payload


def write_datagrams(path: Path, datagrams: Iterable[bytes], *, port: int = 7280, truncate_by: int = 0) -> Path:
    """Write datagrams from 10.0.0.1 to 10.0.0.2, a millisecond apart, each without its last ``truncate_by`` bytes."""
    with path.open("wb") as file:
        file.write(pcap_header())
        for index, payload in enumerate(datagrams):
            packet = udp_packet(payload, "10.0.0.1", "10.0.0.2", port=port, ip_id=index & 0xFFFF)
            captured = packet[: len(packet) - truncate_by]
            file.write(pcap_record_at(_DATAGRAMS_START + 1000 * index, captured, original_length=len(packet)))
    return path


def write_payloads(path: Path, datagrams: Iterable[tuple[bytes, str, str]], milliseconds: Iterable[int] = ()) -> Path:
    """Write (payload, source IP, destination IP) triples, at these times or else 50 ms apart."""
    packets = [udp_packet(*datagram) for datagram in datagrams]
    times = list(milliseconds) or range(0, 50 * len(packets), 50)
    records = (
        pcap_record_at(_DATAGRAMS_START + 1000 * time, packet) for time, packet in zip(times, packets, strict=True)
    )
    path.write_bytes(pcap_header() + b"".join(records))
    return path


# --- pcapng ---


def padded(data: bytes) -> bytes:
    """Pad to a multiple of four bytes."""
    return data + bytes(-len(data) % 4)


def pcapng_block(order: str, block_type: int, body: bytes) -> bytes:
    size = struct.pack(order + "I", 12 + len(padded(body)))
    return struct.pack(order + "I", block_type) + size + padded(body) + size


def pcapng_options(order: str, options: Options | None) -> bytes:
    """Return the options and the end marker. ``None`` leaves out the marker too, as a block without options may."""
    if options is None:
        return b""
    return b"".join(struct.pack(order + "HH", code, len(value)) + padded(value) for code, value in options) + bytes(4)


def section_block(order: str = "<", options: Options | None = None) -> bytes:
    header = struct.pack(order + "IHHq", _BYTE_ORDER_MAGIC, 1, 0, -1)
    return pcapng_block(order, SECTION_BLOCK, header + pcapng_options(order, options))


def interface_block(
    order: str = "<", options: Options | None = None, *, linktype: int = ETHERNET, snap_length: int = 0
) -> bytes:
    header = struct.pack(order + "HHI", linktype, 0, snap_length)
    return pcapng_block(order, INTERFACE_BLOCK, header + pcapng_options(order, options))


def packet_block(
    order: str = "<", options: Options | None = None, *, data: bytes, ticks: int, interface: int = 0
) -> bytes:
    """Return an Enhanced Packet Block. ``ticks`` is its time, in the unit of its interface."""
    header = struct.pack(order + "5I", interface, *divmod(ticks, 1 << 32), len(data), len(data))
    return pcapng_block(order, PACKET_BLOCK, header + padded(data) + pcapng_options(order, options))


def simple_packet_block(order: str = "<", *, data: bytes, original_length: int | None = None) -> bytes:
    """Return a Simple Packet Block, which has no timestamp, interface or options."""
    length = len(data) if original_length is None else original_length
    return pcapng_block(order, 3, struct.pack(order + "I", length) + data)


def obsolete_packet_block(order: str = "<", *, data: bytes, ticks: int, dropped: int) -> bytes:
    """Return the kind of packet block that old programs wrote. It has a 16-bit count of dropped packets."""
    header = struct.pack(order + "HH4I", 0, dropped, *divmod(ticks, 1 << 32), len(data), len(data))
    return pcapng_block(order, 2, header + data)


def wireshark_process_block(order: str, process_id: int, options: Options | None = None, *, copy: bool = True) -> bytes:
    """Return the custom block in which Wireshark 5 describes a process. ``copy``: whether programs may copy it."""
    header = struct.pack(order + "4I", 32622, 3, 20, process_id)  # Wireshark's enterprise number, and its type 3
    return pcapng_block(order, CUSTOM_BLOCK if copy else DO_NOT_COPY_BLOCK, header + pcapng_options(order, options))


def apple_process_block(order: str, process_id: int, options: Options | None = None) -> bytes:
    """Return the block in which macOS describes a process."""
    body = struct.pack(order + "I", process_id) + pcapng_options(order, options)
    return pcapng_block(order, APPLE_PROCESS_BLOCK, body)


def block_bodies(capture: bytes, block_type: int) -> list[bytes]:
    """Return the body of each block of this type in a little-endian file."""
    bodies, at = [], 0
    while at < len(capture):
        this_type, size = struct.unpack_from("<II", capture, at)
        if this_type == block_type:
            bodies.append(capture[at + 8 : at + size - 4])
        at += size
    return bodies
