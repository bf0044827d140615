# SPDX-License-Identifier: GPL-2.0-or-later
"""Frames in pcapng files are numbered as in Wireshark."""

from __future__ import annotations

import io
import struct

import pytest

from scapy_chitchat.capture import CaptureFile
from tests.support.encapsulations import IPV4_FRAME


def block(kind: int, body: bytes) -> bytes:
    padded = body + bytes(-len(body) % 4)
    size = struct.pack("<I", len(padded) + 12)
    return struct.pack("<I", kind) + size + padded + size


@pytest.mark.parametrize(
    ("kind", "counts"),
    [(9, True), (0x204, True), (0xBAD, True), (0x40000BAD, True), (4, False), (5, False), (10, False), (0x7777, False)],
)
def test_frames_are_numbered_as_wireshark_numbers_them(kind: int, counts: bool) -> None:
    """Measured with tshark 4.0 and 4.4: some blocks that are no packets are frames to it."""
    packet = block(6, struct.pack("<IIIII", 0, 0, 1000, len(IPV4_FRAME), len(IPV4_FRAME)) + bytes(IPV4_FRAME))
    start = block(0x0A0D0D0A, struct.pack("<IHHq", 0x1A2B3C4D, 1, 0, -1)) + block(1, struct.pack("<HHI", 1, 0, 0))
    data = io.BytesIO(start + packet + block(kind, bytes(32)) + packet)
    assert [each.number for each in CaptureFile(data)] == [1, 3 if counts else 2]
