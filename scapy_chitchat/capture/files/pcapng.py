# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the pcapng format (draft-ietf-opsawg-pcapng).

A file is a sequence of blocks. Each block has a type, its total length, a body, options, and the length again. A
section header block sets the byte order, interface blocks describe the interfaces, and each packet block refers to one
of those by index. Concatenating files gives several sections, each with its own byte order and interfaces.

Options are attached to the frames as *remarks*, so that they can be written out again. Frames are numbered as in
Wireshark, which also counts some blocks that don't contain a packet.
"""

import struct
from collections.abc import Iterator
from functools import lru_cache
from itertools import starmap
from math import inf
from typing import NamedTuple

from scapy_chitchat.capture.files.feed import Feed
from scapy_chitchat.capture.files.frame import LARGEST_FRAME, Frame, Processes, RemarkedFrame, Remarks
from scapy_chitchat.capture.files.host_order import TO_LITTLE_ENDIAN
from scapy_chitchat.capture.files.pcapng_options import (
    APPLE_PROCESS_OPTIONS,
    DROP_COUNT,
    INTERFACE_OPTIONS,
    PACKET_OPTIONS,
    SECTION_OPTIONS,
    TIME_OFFSET,
    TIME_RESOLUTION,
    copyable_options,
    encode_option,
    padded,
    read_options,
)
from scapy_chitchat.capture.files.runs import Record
from scapy_chitchat.capture.files.sources import CaptureError

LARGEST_BLOCK = 1 << 27
"""A block that claims to be larger than this many bytes means that the file is corrupt."""
_MAX_READ_SIZE = LARGEST_FRAME + 64
"""How many bytes of a block are read: the largest frame plus its headers. The rest is skipped."""

# Block types
SECTION = 0x0A0D0D0A
INTERFACE = 1
_OLD_PACKET = 2
_SIMPLE_PACKET = 3
STATISTICS = 5
PACKET = 6  # the "enhanced" packet block, which is what current programs write
_JOURNAL = 9
_SECRETS = 10
APPLE_PROCESS = 0x80000001

# Sizes and offsets in bytes, from the start of a block
_BODY_AT = 8
"""The body follows the block's type and length, which take four bytes each."""
_SECTION_OPTIONS_AT = 24
_INTERFACE_OPTIONS_AT = 16
_TRAILER_SIZE = 4
"""A block ends with its length again."""
_MIN_SECTION_SIZE = 28
_SMALLEST_BLOCK = 12
_PACKET_DATA_AT = 28
_PACKET_OVERHEAD = 32
"""The size of an enhanced or old packet block without its data and options."""
_SIMPLE_DATA_AT = 12
_SIMPLE_OVERHEAD = 16
_MAX_PADDING = 3
"""Blocks, packet data and options are all padded to a multiple of four bytes."""
_MIN_BLOCK_SIZES = {INTERFACE: 20, _SIMPLE_PACKET: 16, _OLD_PACKET: 32, _JOURNAL: 35, _SECRETS: 20}
_VERSIONS = {(1, 0), (1, 2)}
"""Some programs write 1.2, but the format is the same as 1.0."""
_BYTE_ORDERS = {b"\x4d\x3c\x2b\x1a": "<", b"\x1a\x2b\x3c\x4d": ">"}
_READ_PACKET_HEADERS = {order: struct.Struct(order + "7I").unpack_from for order in "<>"}
"""For each byte order, a function that reads a packet block up to its data."""

# Custom blocks, and others without a packet
_CUSTOM_BLOCKS = frozenset({0x0BAD, 0x40000BAD})
COPYABLE_BLOCK = 0x0BAD
"""The type of custom blocks that programs may copy to another file."""
_NUMBERED_BLOCKS = _CUSTOM_BLOCKS | {_JOURNAL, 0x204, 0x216, 0x221}
"""Blocks without a packet that Wireshark numbers as frames: custom blocks, systemd journal entries, Sysdig events."""
_PROCESS_SIGNATURE = (32622, 3)
"""The owner and type of the custom blocks in which Wireshark 5 describes processes. They don't count as frames."""
_MIN_PROCESS_SIZE = 28
_MIN_APPLE_PROCESS_SIZE = 16
_MAX_PROCESS_SIZE = 1 << 13
MAX_PROCESSES = 1 << 14
"""How many process blocks we keep per section. Together with ``_MAX_PROCESS_SIZE``, this limits the memory used."""
_MAX_INTERFACE_BYTES = 1 << 26
"""How much memory the interfaces of a section may take. A small compressed file can declare millions of them."""
_INTERFACE_OVERHEAD = 256
"""The estimated memory that an interface takes, on top of its block."""

_UNKNOWN_DROP_COUNT = 0xFFFF
END_OF_OPTIONS = bytes(4)
NO_REMARKS = Remarks(b"", b"", b"")
_new = tuple.__new__
"""Creates a NamedTuple faster than calling its class does."""


class _Interface(NamedTuple):
    linktype: int
    snap_length: int
    decimals: int
    shift: int
    """If not 0, timestamps count units of 2 ** -shift seconds, and we convert them to ``decimals``."""
    offset: int
    """A number to add to all times, in units of ``decimals``."""
    remarks: Remarks

    def time(self, ticks: int) -> int:
        """Convert a packet's timestamp to the time of its Frame."""
        return (ticks * 10**self.decimals >> self.shift if self.shift else ticks) + self.offset


def pcapng_frames(feed: Feed) -> Iterator[Frame]:
    """Yield the frames of a pcapng file, whose first bytes ``feed`` has already read.

    Raises CaptureError at once if the header is wrong, and while iterating if the file is cut off or damaged.
    """
    buffer = feed.more(feed.start, _MIN_SECTION_SIZE)
    if len(buffer) < _MIN_SECTION_SIZE or buffer[8:12] not in _BYTE_ORDERS:
        raise CaptureError(f"{feed.name}: not a pcap or pcapng capture")
    return _BlockReader(feed).frames(buffer)


class _BlockReader:
    """Reads a pcapng file block by block."""

    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._order = "<"
        self._interfaces: list[_Interface] = []
        self._interface_bytes = 0
        self._section = b""
        """The options of the current section, encoded as in Remarks."""
        self._processes = Processes()
        self._number = 0
        """The number of the last frame."""

    def frames(self, buffer: bytes) -> Iterator[Frame]:
        """Yield a frame for each packet block. ``buffer``: the first bytes of the file.

        This loop runs once per frame, so it keeps its state in local variables and only calls the feed to refill
        ``buffer``. ``at`` is the offset of the current block in the buffer. A refill moves that block to offset 0.
        """
        feed = self._feed
        runs = feed.runs
        at, buffered = 0, len(buffer)
        read_block_header = struct.Struct("<II").unpack_from
        read_packet_header = struct.Struct("<IIIII").unpack_from
        while True:
            # Read the block's type and length.
            if at + _SMALLEST_BLOCK > buffered:
                buffer = feed.more(buffer[at:], _SMALLEST_BLOCK)
                at, buffered = 0, len(buffer)
                if buffered < _SMALLEST_BLOCK:
                    if buffered or feed.failure:
                        raise feed.error(self._number)
                    return
            kind, block_size = read_block_header(buffer, at)

            # A section's type reads the same in both byte orders, but its length has to be read again.
            if kind == SECTION:
                if at + _MIN_SECTION_SIZE > buffered:
                    buffer = feed.more(buffer[at:], _MIN_SECTION_SIZE)
                    at, buffered = 0, len(buffer)
                    if buffered < _MIN_SECTION_SIZE:
                        raise feed.error(self._number)
                self._begin_section(buffer[at + 8 : at + 16])
                read_block_header = struct.Struct(self._order + "II").unpack_from
                read_packet_header = struct.Struct(self._order + "IIIII").unpack_from
                kind, block_size = read_block_header(buffer, at)

            # Get the block into the buffer, or just the start of it if it is huge.
            block_size += -block_size % 4  # some writers leave the padding out of the length
            if not _SMALLEST_BLOCK <= block_size <= LARGEST_BLOCK:
                raise self._damaged()
            read_size = block_size if block_size < _MAX_READ_SIZE else _MAX_READ_SIZE
            if at + read_size > buffered:
                buffer = feed.more(buffer[at:], read_size)
                at, buffered = 0, len(buffer)
                if buffered < read_size:
                    raise feed.error(self._number)
            end = at + block_size
            # The length at the end of the block must match the one at its start.
            if read_size == block_size and buffer[end - 4 : end] != buffer[at + 4 : at + 8]:
                raise self._damaged()

            if kind == PACKET:
                room = block_size - _PACKET_OVERHEAD
                if room < 0:
                    raise self._damaged()
                index, time_high, time_low, captured, length = read_packet_header(buffer, at + _BODY_AT)
                ticks = time_high << 32 | time_low
                yield self._frame(buffer, at + _PACKET_DATA_AT, index, ticks, captured, room, length)
            else:
                frame = self._read_other_block(kind, buffer[at : at + read_size], block_size)
                if frame:
                    yield frame

            at = end
            if at > buffered:  # skip the rest of a huge block
                if not feed.skip(at - buffered):
                    raise feed.error(self._number)
                buffer, at, buffered = b"", 0, 0
            if runs.skip:
                at, skipped = runs.skip(buffer, at, self._skippable_records(buffer, at, runs.until))
                self._number += skipped

    def _skippable_records(self, buffer: bytes, at: int, until: float) -> Iterator[Record]:
        """Yield the packet blocks from offset ``at`` on, while they are complete, valid and before ``until``."""
        read_headers = _READ_PACKET_HEADERS[self._order]
        buffered = len(buffer)
        interfaces = self._interfaces
        has_time_limit = until < inf
        while (start := at + _PACKET_DATA_AT) <= buffered:
            kind, block_size, index, time_high, time_low, captured, length = read_headers(buffer, at)
            end = at + block_size
            if kind != PACKET or block_size % 4 or not captured + _PACKET_OVERHEAD <= block_size <= LARGEST_FRAME:
                return
            if buffer[end - 4 : end] != buffer[at + 4 : at + 8] or end > buffered or index >= len(interfaces):
                return
            interface = interfaces[index]
            if has_time_limit and interface.time(time_high << 32 | time_low) / 10**interface.decimals >= until:
                return
            yield at, interface.linktype, start, start + captured, length
            at = end

    def _begin_section(self, start: bytes) -> None:
        """Start a section of the pcapng file. ``start``: the magic number for its byte order, and its version."""
        if start[:4] not in _BYTE_ORDERS:
            raise self._damaged()
        self._order = _BYTE_ORDERS[start[:4]]
        version = struct.unpack_from(self._order + "HH", start, 4)
        if version not in _VERSIONS:
            what = "switches to unknown pcapng version {}.{}".format(*version)
            raise self._feed.error(self._number, what)
        self._interfaces = []
        self._interface_bytes = 0
        self._processes = Processes()

    def _read_other_block(self, kind: int, block: bytes, block_size: int) -> Frame | None:
        """Read any block but an enhanced packet. Return a frame if it is one of the older kinds of packet block.

        ``block`` is shorter than ``block_size`` if the block is huge.
        """
        order = self._order
        if block_size < _MIN_BLOCK_SIZES.get(kind, 0):
            raise self._damaged()
        if kind == _SIMPLE_PACKET:
            return self._simple_packet(block, block_size)
        if kind == _OLD_PACKET:
            return self._old_packet(block, block_size)

        if kind == INTERFACE:
            self._add_interface(block)
        elif kind == SECTION:
            self._section = copyable_options(block[_SECTION_OPTIONS_AT:-_TRAILER_SIZE], order, SECTION_OPTIONS)
        elif kind == _SECRETS:  # we don't use them, but we reject the same files as Wireshark
            (secrets_size,) = struct.unpack_from(order + "I", block, 12)
            if secrets_size > block_size - _MIN_BLOCK_SIZES[_SECRETS]:
                raise self._damaged()
        elif self._is_process_block(kind, block, block_size):
            has_room = block_size <= _MAX_PROCESS_SIZE and len(self._processes.blocks) < MAX_PROCESSES
            if kind == COPYABLE_BLOCK and has_room:
                self._processes.blocks.append(_little_endian_process(block[_BODY_AT:-_TRAILER_SIZE], order))
        elif kind == APPLE_PROCESS:
            if len(self._processes.apple_blocks) < MAX_PROCESSES:
                self._processes.apple_blocks.append(_little_endian_apple_process(block, order))
        elif kind in _NUMBERED_BLOCKS:
            self._number += 1
        return None

    def _add_interface(self, block: bytes) -> None:
        self._interface_bytes += len(block) + _INTERFACE_OVERHEAD
        if self._interface_bytes > _MAX_INTERFACE_BYTES:
            raise self._feed.error(self._number, "has too many interfaces")
        self._interfaces.append(_interface(block, self._order, self._section))
        self._feed.linktype = self._interfaces[0].linktype

    def _old_packet(self, block: bytes, block_size: int) -> Frame:
        """Return the frame in an obsolete packet block. Its count of dropped packets becomes an option."""
        header = struct.unpack_from(self._order + "HHIIII", block, _BODY_AT)
        index, dropped, time_high, time_low, captured, length = header
        room = block_size - _PACKET_OVERHEAD
        frame = self._frame(block, _PACKET_DATA_AT, index, time_high << 32 | time_low, captured, room, length)
        if dropped == _UNKNOWN_DROP_COUNT:
            return frame
        remarks = frame.remarks if isinstance(frame, RemarkedFrame) else NO_REMARKS
        options = encode_option(DROP_COUNT, struct.pack("<Q", dropped)) + remarks.packet
        remarked = RemarkedFrame(*frame)
        remarked.remarks = remarks._replace(packet=copyable_options(options, "<", PACKET_OPTIONS))
        remarked.processes = self._processes
        return remarked

    def _simple_packet(self, block: bytes, block_size: int) -> Frame:
        """Return the frame in a simple packet block, which has no timestamp and always uses the first interface."""
        (length,) = struct.unpack_from(self._order + "I", block, _BODY_AT)
        snap_length = self._interfaces[0].snap_length if self._interfaces else 0
        captured = min(length, snap_length) if snap_length else length
        room = block_size - _SIMPLE_OVERHEAD
        if room - captured > _MAX_PADDING:  # this type of block can't have options
            raise self._damaged()
        return self._frame(block, _SIMPLE_DATA_AT, 0, None, captured, room, length)

    def _is_process_block(self, kind: int, block: bytes, block_size: int) -> bool:
        if kind not in _CUSTOM_BLOCKS or block_size < _MIN_PROCESS_SIZE:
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
            interface = self._interfaces[index]
        except IndexError:
            what = f"has a packet from undeclared interface {index}"
            raise self._feed.error(self._number, what) from None
        self._number += 1
        time = 0 if ticks is None else interface.time(ticks)
        remarks = interface.remarks
        data = block[at : at + min(captured, LARGEST_FRAME)]
        values = (self._number, time, interface.decimals, interface.linktype, data, length, index, 0)
        has_options = room - captured > _MAX_PADDING
        if has_options:
            options_at = at + padded(captured)
            options = _packet_options(block[options_at : at + room], self._order)
            remarks = remarks._replace(packet=options)
        if remarks is NO_REMARKS and not self._processes.blocks:
            return _new(Frame, values)
        frame = _new(RemarkedFrame, values)
        frame.remarks = remarks
        frame.processes = self._processes
        return frame


@lru_cache(maxsize=16)  # most packets only have flags, which say whether they were sent or received
def _packet_options(data: bytes, order: str) -> bytes:
    return copyable_options(data, order, PACKET_OPTIONS)


def _little_endian_apple_process(block: bytes, order: str) -> bytes:
    """Return the contents of one of Apple's process blocks in little-endian form, or nothing if its size is wrong."""
    if not _MIN_APPLE_PROCESS_SIZE <= len(block) <= _MAX_PROCESS_SIZE:
        return b""
    (process_id,) = struct.unpack_from(order + "I", block, _BODY_AT)
    options = copyable_options(block[_BODY_AT + 4 : -_TRAILER_SIZE], order, APPLE_PROCESS_OPTIONS)
    return struct.pack("<I", process_id) + options + END_OF_OPTIONS


def _little_endian_process(body: bytes, order: str) -> bytes:
    """Return a block about a process in little-endian form. ``order``: the byte order of ``body``, ``<`` or ``>``."""
    if order == "<":
        return body
    fixed_fields = struct.pack("<IIII", *struct.unpack_from(">IIII", body))
    options = starmap(encode_option, read_options(body[len(fixed_fields) :], order))
    return fixed_fields + b"".join(options) + END_OF_OPTIONS


def _interface(block: bytes, order: str, section: bytes) -> _Interface:
    """Read an interface block. ``section``: the options of its section, encoded as in Remarks."""
    linktype, snap_length = struct.unpack_from(order + "HxxI", block, _BODY_AT)
    option_bytes = block[_INTERFACE_OPTIONS_AT:-_TRAILER_SIZE]
    resolution = 6  # the default is microseconds
    offset = 0
    for code, value in reversed(list(read_options(option_bytes, order))):  # as in Wireshark, the first one wins
        if code == TIME_RESOLUTION and len(value) == 1:
            resolution = value[0]
        elif code == TIME_OFFSET and len(value) == 8:
            (offset,) = struct.unpack(order + "q", value)
    options = copyable_options(option_bytes, order, INTERFACE_OPTIONS)
    remarks = Remarks(b"", options, section, offset, order == ">" and linktype in TO_LITTLE_ENDIAN)
    if remarks == NO_REMARKS:
        remarks = NO_REMARKS  # ``_frame`` compares by identity, which is faster
    is_power_of_two = resolution & 0x80
    if is_power_of_two:  # we convert those to nanoseconds
        decimals, shift = 9, resolution & 0x7F
    else:
        decimals, shift = resolution, 0
    return _Interface(linktype, snap_length, decimals, shift, offset * 10**decimals, remarks)
