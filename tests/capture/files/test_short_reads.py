# SPDX-License-Identifier: GPL-2.0-or-later
"""A capture comes in pieces of any size, from a pipe or a packed file: the frames are the same."""

from __future__ import annotations

import gzip
import io
from collections.abc import Callable

import pytest

from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.files import pcap, pcapng
from tests.support.capture_files import (
    ETHERNET,
    interface_block,
    packet_block,
    pcap_header,
    pcap_record,
    pcapng_block,
    section_block,
)


class Pipe:
    """Gives at most so many bytes at a time."""

    def __init__(self, data: bytes, most: int) -> None:
        self._file = io.BytesIO(data)
        self._most = most

    def read1(self, size: int) -> bytes:
        return self._file.read(min(size, self._most))

    read = read1


LENGTHS = (7, 90, 300, 64, 301, 5)
"""Of frames: some are longer than what is kept of one, and the rest is skipped."""


def pcap_capture() -> bytes:
    records = (pcap_record(bytes([size & 255]) * size, seconds=1, fraction=size) for size in LENGTHS)
    return pcap_header(ETHERNET) + b"".join(records)


def pcapng_capture() -> bytes:
    out = section_block() + interface_block()
    for size in LENGTHS:
        out += packet_block(data=bytes([size & 255]) * size, ticks=size)
        out += pcapng_block("<", 0x7777, bytes(size))
    return out


@pytest.mark.parametrize("made", [pcap_capture, pcapng_capture])
def test_frames_are_the_same_whatever_size_a_pipe_delivers(
    made: Callable[[], bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pcap, "LARGEST_FRAME", 64)
    monkeypatch.setattr(pcapng, "LARGEST_FRAME", 64)
    monkeypatch.setattr(pcapng, "_MAX_READ_SIZE", 128)
    data = made()
    whole = list(CaptureFile(io.BytesIO(data)))
    assert [len(each.data) for each in whole] == [min(size, 64) for size in LENGTHS]
    for most in range(1, len(data) + 1):
        assert list(CaptureFile(Pipe(data, most))) == whole, most
    packed = gzip.compress(data)
    for most in range(1, len(packed) + 1):
        assert list(CaptureFile(Pipe(packed, most))) == whole, most
