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

_SECTION, _INTERFACE, _OLD_PACKET, _SIMPLE_PACKET, _PACKET, _SECRETS = 0x0A0D0D0A, 1, 2, 3, 6, 10
_SECTION_HEADER = 28
_SMALLEST_BLOCK = 12
_JOURNAL = 9
_MIN_BLOCK_SIZES = {_INTERFACE: 20, _SIMPLE_PACKET: 16, _OLD_PACKET: 32, _JOURNAL: 35, _SECRETS: 20}
"""The minimum size of each type of block."""
_VERSIONS = {(1, 0), (1, 2)}
"""Some programs write 1.2, but the format is the same as 1.0."""
_ORDERS = {b"\x4d\x3c\x2b\x1a": "<", b"\x1a\x2b\x3c\x4d": ">"}

_END, _RESOLUTION, _OFFSET = 0, 9, 14
"""Codes of options: the end of the list, and of an interface the resolution and the offset of its times."""
_PACKET_NUMBERS, _INTERFACE_NUMBERS = frozenset({2, 4, 5, 6}), frozenset({8, 10})
"""Options whose value is a number in the byte order of the section; others are text or single bytes."""
_PROCESS_OF_PACKET = 8
"""An option of a packet: the numbers of the process and of the thread, 32 bits each."""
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
        feed, at, size = self._feed, 0, len(buffer)
        read_block_header = struct.Struct("<II").unpack_from
        read_packet_header = struct.Struct("<IIIII").unpack_from
        while True:
            if at + _SMALLEST_BLOCK > size:
                buffer, at = feed.more(buffer[at:], _SMALLEST_BLOCK), 0
                size = len(buffer)
                if size < _SMALLEST_BLOCK:
                    if size or feed.failure:
                        raise feed.error(self._number)
                    return
            kind, total = read_block_header(buffer, at)
            if kind == _SECTION:
                if at + _SECTION_HEADER > size:
                    buffer, at = feed.more(buffer[at:], _SECTION_HEADER), 0
                    size = len(buffer)
                    if size < _SECTION_HEADER:
                        raise feed.error(self._number)
                self._begin_section(buffer[at + 8 : at + 16])
                read_block_header = struct.Struct(self._order + "II").unpack_from
                read_packet_header = struct.Struct(self._order + "IIIII").unpack_from
                kind, total = read_block_header(buffer, at)
            total += -total & 3  # some writers leave the padding out of the length
            if total < _KEPT:
                kept = total
            elif total <= LARGEST_BLOCK:
                kept = _KEPT
            else:
                raise feed.error(self._number, "is damaged")
            if at + kept > size:
                buffer, at = feed.more(buffer[at:], kept), 0
                size = len(buffer)
                if size < kept:
                    raise feed.error(self._number)
            end = at + total
            if total < _SMALLEST_BLOCK or (kept == total and buffer[end - 4 : end] != buffer[at + 4 : at + 8]):
                raise feed.error(self._number, "is damaged")
            if kind == _PACKET:
                if total < 32:
                    raise feed.error(self._number, "is damaged")
                index, high, low, captured, length = read_packet_header(buffer, at + 8)
                yield self._frame(buffer, at + 28, index, high << 32 | low, captured, total - 32, length)
            else:
                found = self._read_other_block(kind, buffer[at : at + kept], total)
                if found:
                    yield found
            at = end
            if at > size:
                if not feed.skip(at - size):
                    raise feed.error(self._number)
                buffer, at, size = b"", 0, 0

    def _begin_section(self, start: bytes) -> None:
        """Start a section of the pcapng file. ``start``: the magic number for its byte order, and its version."""
        if start[:4] not in _ORDERS:
            raise self._feed.error(self._number, "is damaged")
        self._order = _ORDERS[start[:4]]
        version = struct.unpack_from(self._order + "HH", start, 4)
        if version not in _VERSIONS:
            what = "switches to unknown pcapng version {}.{}".format(*version)
            raise self._feed.error(self._number, what)
        self._interfaces = []
        self._processes = Processes()

    def _read_other_block(self, kind: int, block: bytes, total: int) -> Frame | None:
        """Read a block that is no enhanced packet. Return its frame if it contains a packet of an older type, or None.

        ``total``: the size of the block, which may be more than ``block`` has.
        """
        order = self._order
        if total < _MIN_BLOCK_SIZES.get(kind, 0):
            raise self._feed.error(self._number, "is damaged")
        if kind == _INTERFACE:
            self._interfaces.append(_interface(block, order, self._section))
            self._feed.linktype = self._interfaces[0].linktype
        elif kind == _SECTION:
            self._section = _little_endian_options(block[24:-4], order)
        elif kind == _SIMPLE_PACKET:
            (length,) = struct.unpack_from(order + "I", block, 8)
            snap = self._interfaces[0].snap_length if self._interfaces else 0
            captured = min(length, snap or length)
            if total - 16 - captured > 3:  # nothing but padding can stand behind the packet
                raise self._feed.error(self._number, "is damaged")
            return self._frame(block, 12, 0, None, captured, total - 16, length)
        elif kind == _OLD_PACKET:
            index, _, high, low, captured, length = struct.unpack_from(order + "HHIIII", block, 8)
            return self._frame(block, 28, index, high << 32 | low, captured, total - 32, length)
        elif kind == _SECRETS and struct.unpack_from(order + "I", block, 12)[0] > total - 20:
            raise self._feed.error(self._number, "is damaged")
        elif (
            kind in _CUSTOM_BLOCKS
            and total >= _MIN_PROCESS_SIZE
            and block[8:16] == struct.pack(order + "II", *_PROCESS_ID)
        ):
            if kind == _COPYABLE_BLOCK and total <= _MAX_PROCESS_SIZE and len(self._processes.blocks) < MAX_PROCESSES:
                self._processes.blocks.append(_little_endian_process(block[8:-4], order))
        elif kind in _NUMBERED_BLOCKS:
            self._number += 1
        return None

    def _frame(
        self, block: bytes, at: int, index: int, ticks: int | None, captured: int, room: int, length: int
    ) -> Frame:
        """Return the frame for a packet block. ``index``: the interface that captured it.

        ``at``: the offset of the packet in ``block``. ``captured``: its size there. ``length``: its size on the wire.
        ``room``: the space for packet and options. ``ticks``: the timestamp in the interface's units, if there is one.
        """
        if captured > room:
            raise self._feed.error(self._number, "is damaged")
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
        if room - captured > 3:  # more than padding
            options = _little_endian_options(
                block[at + (captured + 3) // 4 * 4 : at + room], self._order, _PACKET_NUMBERS
            )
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
_PROCESS_ID, _MIN_PROCESS_SIZE = (32622, 3), 28
"""Owner and type of the custom blocks in which Wireshark 5 describes processes, and their smallest size.

Wireshark does not count these as frames.
"""
MAX_PROCESSES, _MAX_PROCESS_SIZE = 1 << 14, 1 << 13
"""How many processes of a section are kept at most, and the size of the largest block for one."""


def _little_endian_process(body: bytes, order: str) -> bytes:
    """Return a block about a process in little-endian form. ``order``: the byte order of ``body``, ``<`` or ``>``."""
    if order == "<":
        return body
    return (
        struct.pack("<IIII", *struct.unpack_from(">IIII", body)) + _little_endian_options(body[16:], order) + bytes(4)
    )


def _interface(block: bytes, order: str, section: bytes) -> _Interface:
    linktype, snap_length = struct.unpack_from(order + "HxxI", block, 8)
    resolution, offset = 6, 0
    for code, value in _options(block[16:-4], order):
        if code == _RESOLUTION and len(value) == 1:
            resolution = value[0]
        elif code == _OFFSET and len(value) == 8:
            (offset,) = struct.unpack(order + "q", value)
    options = _little_endian_options(block[16:-4], order, _INTERFACE_NUMBERS, without=(_RESOLUTION, _OFFSET))
    remarks = Remarks(b"", options, section) if options or section else _NO_REMARKS
    if resolution & 0x80:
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
                value = value[3::-1] + value[4:]
            elif code == _PROCESS_OF_PACKET and numbers is _PACKET_NUMBERS:
                value = value[3::-1] + value[:3:-1]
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
