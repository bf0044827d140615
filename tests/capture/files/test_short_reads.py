# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading a capture from a pipe, which delivers it in pieces of any size and may make us wait for each."""

import gzip
import io

import pytest

from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.files import pcap, pcapng
from tests.support.capture_files import (
    interface_block,
    packet_block,
    pcap_bytes,
    pcap_header,
    pcap_record,
    pcapng_block,
    section_block,
)
from tests.support.small_captures import SlowPipe

FRAME_LIMIT = 64
FRAMES = [bytes([size % 256]) * size for size in (7, 90, 300, FRAME_LIMIT, 301, 5)]
UNKNOWN_BLOCK = 0x7777


@pytest.fixture
def small_frame_limit(monkeypatch):
    """Lower the size at which frames are truncated, so that a small capture makes the readers skip bytes."""
    monkeypatch.setattr(pcap, "LARGEST_FRAME", FRAME_LIMIT)
    monkeypatch.setattr(pcapng, "LARGEST_FRAME", FRAME_LIMIT)
    monkeypatch.setattr(pcapng, "_MAX_READ_SIZE", 2 * FRAME_LIMIT)


def pcapng_bytes(frames):
    """Return a pcapng file in which each packet is followed by a block that has to be skipped."""
    blocks = [packet_block(data=data, ticks=1) + pcapng_block("<", UNKNOWN_BLOCK, data) for data in frames]
    return section_block() + interface_block() + b"".join(blocks)


class ScriptedPipe:
    """A pipe that delivers one of the given pieces per read, and counts the reads."""

    def __init__(self, pieces):
        self._pieces = iter(pieces)
        self.reads = 0

    def read1(self, size):
        self.reads += 1
        return next(self._pieces, b"")

    read = read1


class UnbufferedPipe:
    """A stream without ``read1``. On a real pipe, its ``read`` would block until it had all the bytes."""

    def __init__(self, data):
        stream = io.BytesIO(data)
        self.read, self.tell = stream.read, stream.tell


@pytest.mark.usefixtures("small_frame_limit")
@pytest.mark.parametrize("build", [pcap_bytes, pcapng_bytes], ids=["pcap", "pcapng"])
@pytest.mark.parametrize("compress", [bytes, gzip.compress], ids=["plain", "gzip"])
def test_frames_are_the_same_whatever_size_a_pipe_delivers(build, compress):
    data = compress(build(FRAMES))
    expected = list(CaptureFile(io.BytesIO(data)))
    assert [frame.data for frame in expected] == [frame[:FRAME_LIMIT] for frame in FRAMES]
    for chunk_size in range(1, len(data) + 1):
        assert list(CaptureFile(SlowPipe(data, chunk_size))) == expected, chunk_size


LIVE_CAPTURES = {
    # A line feed might be a terminal's doing, and an empty frame might start a run of zeros. Neither needs a wait.
    "pcap": [pcap_header(), pcap_record(b"one"), pcap_record(b"t\nwo"), pcap_record(b"", original_length=60)],
    "pcapng": [section_block() + interface_block(), *[packet_block(data=b"one", ticks=1)] * 3],
}
"""The header of each capture, followed by three frames."""


@pytest.mark.parametrize("pieces", LIVE_CAPTURES.values(), ids=LIVE_CAPTURES)
def test_frame_from_a_pipe_is_yielded_before_the_next_is_read(pieces):
    pipe = ScriptedPipe(pieces)
    reads_so_far = [pipe.reads for _frame in CaptureFile(pipe)]
    assert reads_so_far == [2, 3, 4]


@pytest.mark.parametrize("pieces", LIVE_CAPTURES.values(), ids=LIVE_CAPTURES)
def test_before_waiting_is_called_once_before_each_read_of_a_pipe(pieces):
    pipe = ScriptedPipe(pieces)
    reads_before_each_call = []
    list(CaptureFile(pipe, before_waiting=lambda: reads_before_each_call.append(pipe.reads)))
    assert reads_before_each_call == list(range(pipe.reads))


def test_stream_without_read1_is_not_read_beyond_the_current_frame():
    pipe = UnbufferedPipe(pcap_bytes([b"one", b"two"]))
    next(iter(CaptureFile(pipe)))
    assert pipe.tell() == len(pcap_bytes([b"one"]))
