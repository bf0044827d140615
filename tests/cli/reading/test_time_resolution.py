# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for pcapng files whose timestamps are more precise than the nanoseconds that the engine uses."""

import pytest

from scapy_chitchat.capture import CaptureFile
from tests.support.capture_files import interface_block, packet_block, section_block
from tests.support.commands import json_output_of

IF_TSRESOL = 9
"""The pcapng option that says how many decimal places an interface's timestamps have."""


def copy_with_resolution(capture, folder, *, decimals):
    """Copy a capture, putting its frames a millisecond apart. They start in 1970 so that picoseconds fit in 64 bits."""
    with CaptureFile(capture) as file:
        frames = list(file)
    blocks = [section_block(), interface_block(options=[(IF_TSRESOL, bytes([decimals]))], linktype=frames[0].linktype)]
    ticks_per_millisecond = 10 ** (decimals - 3)
    for milliseconds, frame in enumerate(frames, start=1000):
        blocks.append(packet_block(data=frame.data, ticks=milliseconds * ticks_per_millisecond))
    path = folder / f"{decimals}-decimals.pcapng"
    path.write_bytes(b"".join(blocks))
    return path


@pytest.mark.parametrize("command", ["timeline", "state"])
def test_picoseconds_give_the_same_results_as_nanoseconds(command, short_capture, tmp_path):
    expected = json_output_of(command, copy_with_resolution(short_capture, tmp_path, decimals=9))
    assert expected != []
    assert json_output_of(command, copy_with_resolution(short_capture, tmp_path, decimals=12)) == expected
