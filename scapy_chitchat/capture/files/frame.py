# SPDX-License-Identifier: GPL-2.0-or-later
"""The frame, which is what capture files and live captures consist of."""

from typing import NamedTuple

ETHERNET, RAW_IP = 1, 101
"""The link types for frames that start with an Ethernet header, and for bare IP packets."""
LARGEST_FRAME = 1 << 20
"""Frames are truncated to this many bytes, which is more than any frame with a datagram needs."""


class Frame(NamedTuple):
    """A captured frame: its bytes, their link type, the time, and the number in the capture."""

    number: int
    """The number in the capture, from 1, as in Wireshark."""
    time: int
    """The time since 1970, in units of 10 to the power of ``-decimals`` seconds; 0 if the capture has none."""
    decimals: int
    linktype: int
    data: bytes
    length: int
    """The number of bytes on the wire: more than in ``data`` if the capture's snap length cut the frame."""
    interface: int = 0
    """The number of the interface in the capture, from 0; always 0 if the format has none."""
    capture: int = 0
    """The number of the capture, from 0, if several are read together."""

    @property
    def nanoseconds(self) -> int:
        """The time in nanoseconds since 1970."""
        return int(self.time * 10**9 // 10**self.decimals)


class Remarks(NamedTuple):
    """What a capture says about a frame. Options are encoded as in a little-endian pcapng, without an end marker."""

    packet: bytes
    """Options of the packet, such as comments."""
    interface: bytes
    """Options of the interface, such as its name, except for the timestamp resolution and offset."""
    section: bytes
    """Options of the section, such as the name of the program that captured."""
    time_offset: int = 0
    """The interface's timestamps count from this many seconds after 1970. ``Frame.time`` already includes it."""
    has_big_endian_header: bool = False
    """Whether the link-layer header is one of those in host_order.py, and the file is big-endian."""


class Processes:
    """Descriptions of processes on the capturing host, which Wireshark 5 and macOS write into pcapng captures."""

    def __init__(self) -> None:
        self.blocks: list[bytes] = []
        """The contents of the blocks that describe them, encoded as in a little-endian file."""
        self.apple_blocks: list[bytes] = []
        """The same for Apple's blocks, which packets refer to by index. One that we couldn't keep is empty."""


class RemarkedFrame(Frame):
    """A frame that has remarks or process descriptions. These are ignored when frames are compared."""

    remarks: Remarks
    processes: Processes | None = None
    """None, unless the frame comes from a pcapng file."""
