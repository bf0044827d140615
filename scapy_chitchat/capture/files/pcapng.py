# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the pcapng format (draft-ietf-opsawg-pcapng).

A file is a sequence of blocks. Each block has a type, its total length, a body, options, and the length again. A
section header block sets the byte order, interface blocks describe the interfaces, and each packet block refers to one
of those by index. Concatenating files gives several sections, each with its own byte order and interfaces.

Options are attached to the frames as *remarks*, so that they can be written out again. Frames are numbered as in
Wireshark, which also counts some blocks that don't contain a packet.
"""

from __future__ import annotations

import struct
from collections.abc import Container, Iterator
from typing import NamedTuple

from scapy_chitchat.capture.files.frame import LARGEST_FRAME, Frame, Processes, RemarkedFrame, Remarks
from scapy_chitchat.capture.files.sources import CaptureError, Feed

LARGEST_BLOCK = 1 << 27
"""A block that claims to be larger than this many bytes means that the file is corrupt."""
_KEPT = LARGEST_FRAME + 64
"""How many bytes of a block are read: the largest frame plus its headers. The rest is skipped."""

# Block types
_SECTION = 0x0A0D0D0A
_INTERFACE = 1
_OLD_PACKET = 2
_SIMPLE_PACKET = 3
_PACKET = 6  # the "enhanced" packet block, which is what current programs write
_JOURNAL = 9
_SECRETS = 10

_SECTION_HEADER = 28
_SMALLEST_BLOCK = 12
_PACKET_DATA_AT = 28
_PACKET_OVERHEAD = 32
"""The size of an enhanced or old packet block without its data and options."""
_SIMPLE_DATA_AT = 12
_SIMPLE_OVERHEAD = 16
_MAX_PADDING = 3
"""Blocks, packet data and options are all padded to a multiple of four bytes."""
_MIN_BLOCK_SIZES = {_INTERFACE: 20, _SIMPLE_PACKET: 16, _OLD_PACKET: 32, _JOURNAL: 35, _SECRETS: 20}
"""The minimum size of each type of block."""
_VERSIONS = {(1, 0), (1, 2)}
"""Some programs write 1.2, but the format is the same as 1.0."""
_ORDERS = {b"\x4d\x3c\x2b\x1a": "<", b"\x1a\x2b\x3c\x4d": ">"}

# Option codes
_END = 0
_RESOLUTION = 9  # if_tsresol
_OFFSET = 14  # if_tsoffset
_PACKET_NUMBERS, _INTERFACE_NUMBERS = frozenset({2, 4, 5, 6}), frozenset({8, 10})
"""The packet and interface options whose value is a single number, and so depends on the byte order."""
_PROCESS_OF_PACKET = 8
"""The packet option with a process ID and a thread ID, 32 bits each."""
_CUSTOM = frozenset({2988, 2989, 19372, 19373})
"""Custom options: only the first four bytes of their value are a number in the byte order of the section."""


class _Interface(NamedTuple):
    linktype: int
    snap_length: int
    decimals: int
    shift: int
    """If not 0, timestamps count units of 2 ** -shift seconds, and we convert them to ``decimals``."""
    offset: int
    """A number to add to all times, in units of ``decimals``."""
    remarks: Remarks


def pcapng_frames(feed: Feed) -> Iterator[Frame]:
    """Yield the frames of a pcapng file, whose first bytes ``feed`` has already read.

    Raises CaptureError at once if the header is wrong, and while iterating if the file is cut off or damaged.
    """
    buffer = feed.more(feed.start, _SECTION_HEADER)
    if len(buffer) < _SECTION_HEADER or buffer[8:12] not in _ORDERS:
        raise CaptureError(f"{feed.name}: not a pcap or pcapng capture")
    return _BlockReader(feed).frames(buffer)


class _BlockReader:
    """Reads a pcapng file block by block."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._order = "<"
        self._interfaces: list[_Interface] = []
        self._section = b""
        """The options of the current section, encoded as in Remarks."""
        self._processes = Processes()
        self._number = 0

    def frames(self, buffer: bytes) -> Iterator[Frame]:
        """Yield a frame for each packet block. ``buffer``: the first bytes of the file.

        This loop runs once per frame, so it keeps its state in local variables and only calls the feed to refill
        ``buffer``. ``at`` is the offset of the current block in the buffer, and ``size`` is the buffer's length.
        """
        feed = self._feed
        at, size = 0, len(buffer)
        read_block_header = struct.Struct("<II").unpack_from
        read_packet_header = struct.Struct("<IIIII").unpack_from
        while True:
            # Read the block's type and length.
            if at + _SMALLEST_BLOCK > size:
                buffer = feed.more(buffer[at:], _SMALLEST_BLOCK)
                at, size = 0, len(buffer)
                if size < _SMALLEST_BLOCK:
                    if size or feed.failure:
                        raise feed.error(self._number)
                    return
            kind, total = read_block_header(buffer, at)

            # A section's type reads the same in both byte orders, but its length has to be read again.
            if kind == _SECTION:
                if at + _SECTION_HEADER > size:
                    buffer = feed.more(buffer[at:], _SECTION_HEADER)
                    at, size = 0, len(buffer)
                    if size < _SECTION_HEADER:
                        raise feed.error(self._number)
                self._begin_section(buffer[at + 8 : at + 16])
                read_block_header = struct.Struct(self._order + "II").unpack_from
                read_packet_header = struct.Struct(self._order + "IIIII").unpack_from
                kind, total = read_block_header(buffer, at)

            # Get the block into the buffer, or just the start of it if it is huge.
            total += -total % 4  # some writers leave the padding out of the length
            if not _SMALLEST_BLOCK <= total <= LARGEST_BLOCK:
                raise self._damaged()
            kept = total if total < _KEPT else _KEPT
            if at + kept > size:
                buffer = feed.more(buffer[at:], kept)
                at, size = 0, len(buffer)
                if size < kept:
                    raise feed.error(self._number)
            end = at + total
            if kept == total and buffer[end - 4 : end] != buffer[at + 4 : at + 8]:  # the two lengths must match
                raise self._damaged()

            if kind == _PACKET:
                room = total - _PACKET_OVERHEAD
                if room < 0:
                    raise self._damaged()
                index, high, low, captured, length = read_packet_header(buffer, at + 8)
                yield self._frame(buffer, at + _PACKET_DATA_AT, index, high << 32 | low, captured, room, length)
            else:
                frame = self._read_other_block(kind, buffer[at : at + kept], total)
                if frame:
                    yield frame

            at = end
            if at > size:  # skip the rest of a huge block
                if not feed.skip(at - size):
                    raise feed.error(self._number)
                buffer, at, size = b"", 0, 0

    def _begin_section(self, start: bytes) -> None:
        """Start a section of the pcapng file. ``start``: the magic number for its byte order, and its version."""
        if start[:4] not in _ORDERS:
            raise self._damaged()
        self._order = _ORDERS[start[:4]]
        version = struct.unpack_from(self._order + "HH", start, 4)
        if version not in _VERSIONS:
            what = "switches to unknown pcapng version {}.{}".format(*version)
            raise self._feed.error(self._number, what)
        self._interfaces = []
        self._processes = Processes()

    def _read_other_block(self, kind: int, block: bytes, total: int) -> Frame | None:
        """Read any block but an enhanced packet. Return a frame if it is one of the older kinds of packet block.

        ``total``: the block's full size. ``block`` is shorter if the block is huge.
        """
        order = self._order
        if total < _MIN_BLOCK_SIZES.get(kind, 0):
            raise self._damaged()
        if kind == _SIMPLE_PACKET:
            return self._simple_packet(block, total)
        if kind == _OLD_PACKET:
            index, _, high, low, captured, length = struct.unpack_from(order + "HHIIII", block, 8)
            room = total - _PACKET_OVERHEAD
            return self._frame(block, _PACKET_DATA_AT, index, high << 32 | low, captured, room, length)

        if kind == _INTERFACE:
            self._interfaces.append(_interface(block, order, self._section))
            self._feed.linktype = self._interfaces[0].linktype
        elif kind == _SECTION:
            self._section = _little_endian_options(block[24:-4], order)
        elif kind == _SECRETS:  # we don't use them, but we reject the same files as Wireshark
            (secrets_size,) = struct.unpack_from(order + "I", block, 12)
            if secrets_size > total - _MIN_BLOCK_SIZES[_SECRETS]:
                raise self._damaged()
        elif self._is_process_block(kind, block, total):
            has_room = total <= _MAX_PROCESS_SIZE and len(self._processes.blocks) < MAX_PROCESSES
            if kind == _COPYABLE_BLOCK and has_room:
                self._processes.blocks.append(_little_endian_process(block[8:-4], order))
        elif kind in _NUMBERED_BLOCKS:
            self._number += 1
        return None

    def _simple_packet(self, block: bytes, total: int) -> Frame:
        """Return the frame in a simple packet block, which has no timestamp and always uses the first interface."""
        (length,) = struct.unpack_from(self._order + "I", block, 8)
        snap_length = self._interfaces[0].snap_length if self._interfaces else 0
        captured = min(length, snap_length) if snap_length else length
        room = total - _SIMPLE_OVERHEAD
        if room - captured > _MAX_PADDING:  # this type of block can't have options
            raise self._damaged()
        return self._frame(block, _SIMPLE_DATA_AT, 0, None, captured, room, length)

    def _is_process_block(self, kind: int, block: bytes, total: int) -> bool:
        if kind not in _CUSTOM_BLOCKS or total < _MIN_PROCESS_SIZE:
            return False
        return block[8:16] == struct.pack(self._order + "II", *_PROCESS_SIGNATURE)

    def _damaged(self) -> CaptureError:
        return self._feed.error(self._number, "is damaged")

    def _frame(
        self, block: bytes, at: int, index: int, ticks: int | None, captured: int, room: int, length: int
    ) -> Frame:
        """Return the frame for a packet block. ``index``: the interface that captured it.

        ``at``: the offset of the packet in ``block``. ``captured``: its size there. ``length``: its size on the wire.
        ``room``: the space for packet and options. ``ticks``: the timestamp in the interface's units, if there is one.
        """
        if captured > room:
            raise self._damaged()
        try:
            linktype, _, decimals, shift, offset, remarks = self._interfaces[index]
        except IndexError:
            what = f"has a packet from undeclared interface {index}"
            raise self._feed.error(self._number, what) from None
        self._number += 1
        if ticks is None:
            time = 0
        elif shift:
            time = (ticks * 10**decimals >> shift) + offset
        else:
            time = ticks + offset
        data = block[at : at + min(captured, LARGEST_FRAME)]
        values = (self._number, time, decimals, linktype, data, length, index, 0)
        if room - captured > _MAX_PADDING:
            options_at = at + (captured + 3) // 4 * 4
            options = _little_endian_options(block[options_at : at + room], self._order, _PACKET_NUMBERS)
            remarks = remarks._replace(packet=options)
        if remarks is _NO_REMARKS and not self._processes.blocks:
            return _new(Frame, values)
        frame = _new(RemarkedFrame, values)
        frame.remarks, frame.processes = remarks, self._processes
        return frame


_NO_REMARKS = Remarks(b"", b"", b"")
_new = tuple.__new__
"""Creates a NamedTuple in half the time that calling its class takes."""


_CUSTOM_BLOCKS = frozenset({0x0BAD, 0x40000BAD})
_COPYABLE_BLOCK = 0x0BAD
"""The type of custom blocks that programs may copy to another file."""
_NUMBERED_BLOCKS = _CUSTOM_BLOCKS | {_JOURNAL, 0x204, 0x216, 0x221}
"""Blocks without a packet that Wireshark numbers as frames: custom blocks, systemd journal entries, Sysdig events."""
_PROCESS_SIGNATURE = (32622, 3)
"""The owner and type of the custom blocks in which Wireshark 5 describes processes. They don't count as frames."""
_MIN_PROCESS_SIZE = 28
MAX_PROCESSES, _MAX_PROCESS_SIZE = 1 << 14, 1 << 13
"""How many process blocks we keep per section, and how large each may be. Together, they limit the memory used."""


def _little_endian_process(body: bytes, order: str) -> bytes:
    """Return a block about a process in little-endian form. ``order``: the byte order of ``body``, ``<`` or ``>``."""
    if order == "<":
        return body
    return (
        struct.pack("<IIII", *struct.unpack_from(">IIII", body)) + _little_endian_options(body[16:], order) + bytes(4)
    )


def _interface(block: bytes, order: str, section: bytes) -> _Interface:
    linktype, snap_length = struct.unpack_from(order + "HxxI", block, 8)
    resolution = 6  # the default is microseconds
    offset = 0
    for code, value in _options(block[16:-4], order):
        if code == _RESOLUTION and len(value) == 1:
            resolution = value[0]
        elif code == _OFFSET and len(value) == 8:
            (offset,) = struct.unpack(order + "q", value)
    options = _little_endian_options(block[16:-4], order, _INTERFACE_NUMBERS, without=(_RESOLUTION, _OFFSET))
    remarks = Remarks(b"", options, section) if options or section else _NO_REMARKS
    if resolution & 0x80:  # a power of two, which we convert to nanoseconds
        return _Interface(linktype, snap_length, 9, resolution & 0x7F, offset * 10**9, remarks)
    return _Interface(linktype, snap_length, resolution, 0, offset * 10**resolution, remarks)


def _little_endian_options(
    data: bytes, order: str, numbers: Container[int] = (), without: Container[int] = ()
) -> bytes:
    """Re-encode options as little-endian, without the end marker. ``order``: their byte order, ``<`` or ``>``.

    ``numbers``: the codes of the options whose value is a number. ``without``: the codes to leave out.
    """
    out = b""
    for code, value in _options(data, order):
        if code in without:
            continue
        if order == ">":
            if code in numbers:
                value = value[::-1]
            elif code in _CUSTOM:
                value = value[:4][::-1] + value[4:]
            elif code == _PROCESS_OF_PACKET and numbers is _PACKET_NUMBERS:
                value = value[:4][::-1] + value[4:][::-1]
        out += struct.pack("<HH", code, len(value)) + value + bytes(-len(value) % 4)
    return out


def _options(data: bytes, order: str) -> Iterator[tuple[int, bytes]]:
    """Yield the code and the value of each option of a block. ``order``: the byte order, ``<`` or ``>``."""
    at = 0
    while at + 4 <= len(data):
        code, size = struct.unpack_from(order + "HH", data, at)
        if code == _END:
            return
        yield code, data[at + 4 : at + 4 + size]
        at += 4 + (size + 3) // 4 * 4
