# SPDX-License-Identifier: GPL-2.0-or-later
"""Frames, as capture files and interfaces contain them."""

from __future__ import annotations

from typing import NamedTuple

ETHERNET, RAW_IP = 1, 101
"""Link types: of frames that begin with an Ethernet header, and of frames that are IP packets."""
LARGEST_FRAME = 1 << 20
"""How many bytes of a frame are kept at most: more than a frame with a datagram can have."""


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
    """Options of a pcapng capture that belong to a frame: little-endian, and without the marker that ends a list."""

    packet: bytes
    """Options of the packet, such as comments."""
    interface: bytes
    """Options of the interface, such as its name, without those about times."""
    section: bytes
    """Options of the section, such as the name of the program that captured."""


class Processes:
    """Descriptions of processes on the capturing host, which Wireshark 5 writes into pcapng captures."""

    def __init__(self) -> None:
        self.blocks: list[bytes] = []
        """The contents of the blocks that describe them, encoded as in a little-endian file."""


class RemarkedFrame(Frame):
    """A frame of a pcapng capture with options or descriptions of processes. It equals the same frame without them."""

    remarks: Remarks
    processes: Processes
