# SPDX-License-Identifier: GPL-2.0-or-later
"""Frames in pcapng files are numbered as in Wireshark."""

from __future__ import annotations

import io

import pytest

from scapy_chitchat.capture import CaptureFile
from tests.support.capture_files import interface_block, packet_block, pcapng_block, section_block
from tests.support.encapsulations import IPV4_FRAME


@pytest.mark.parametrize(
    ("kind", "counts"),
    [(9, True), (0x204, True), (0xBAD, True), (0x40000BAD, True), (4, False), (5, False), (10, False), (0x7777, False)],
)
def test_blocks_without_a_packet_take_frame_numbers_as_in_wireshark(kind: int, counts: bool) -> None:
    """Measured with tshark 4.0 and 4.4: some blocks that are no packets are frames to it."""
    packet = packet_block(data=bytes(IPV4_FRAME), ticks=1000)
    start = section_block() + interface_block()
    data = io.BytesIO(start + packet + pcapng_block("<", kind, bytes(32)) + packet)
    assert [each.number for each in CaptureFile(data)] == [1, 3 if counts else 2]
