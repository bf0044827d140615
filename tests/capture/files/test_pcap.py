# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading the pcap format: its variants and versions, and files that are truncated, damaged or concatenated."""

import gzip
import io
import struct

import pytest

from scapy_chitchat.capture import CaptureError, CaptureFile, Frame
from scapy_chitchat.capture.files.frame import LARGEST_FRAME
from scapy_chitchat.capture.files.pcap import LARGEST_RECORD
from scapy_chitchat.capture.files.sources import CutOff
from tests.support.capture_files import ETHERNET, RAW_IP, START_SECONDS, pcap_bytes, pcap_header, pcap_record
from tests.support.small_captures import FailingStream, frames_and_error, frames_in

both_read_loops = pytest.mark.parametrize("first_frame", [b"one", b"o\ne"], ids=["before any LF", "after an LF"])
"""The reader checks for terminal corruption until it has seen a line feed, and then switches to a faster loop."""


def record_header(first_length, second_length):
    """Return a record header. Since version 2.4, the captured length comes first, and the length on the wire second."""
    return struct.pack("<4I", START_SECONDS, 0, first_length, second_length)


@pytest.mark.parametrize("order", "<>", ids=["little-endian", "big-endian"])
@pytest.mark.parametrize("decimals", [6, 9], ids=["microseconds", "nanoseconds"])
def test_frame_has_the_time_and_lengths_of_its_record(order, decimals):
    header = pcap_header(ETHERNET, nanoseconds=decimals == 9, order=order)
    record = pcap_record(b"abc", seconds=5, fraction=7, original_length=60, order=order)
    assert frames_in(header + record) == [
        Frame(number=1, time=5 * 10**decimals + 7, decimals=decimals, linktype=ETHERNET, data=b"abc", length=60)
    ]


def test_header_without_records_has_a_link_type_but_no_frames():
    file = CaptureFile(io.BytesIO(pcap_header(ETHERNET)))
    assert file.feed.linktype == ETHERNET
    assert list(file) == []


@pytest.mark.parametrize("order", "<>", ids=["little-endian", "big-endian"])
@pytest.mark.parametrize("bit", [16, 25])
def test_link_type_with_a_reserved_bit_is_refused(order, bit):
    with pytest.raises(CaptureError, match="has reserved bits set"):
        CaptureFile(io.BytesIO(pcap_header(ETHERNET | 1 << bit, order=order)))


@pytest.mark.parametrize("bit", range(26, 32))
def test_link_type_may_describe_a_frame_check_sequence(bit):
    assert CaptureFile(io.BytesIO(pcap_header(ETHERNET | 1 << bit))).feed.linktype == ETHERNET


def test_incomplete_file_header_raises_capture_error():
    with pytest.raises(CaptureError, match="not a pcap or pcapng capture"):
        CaptureFile(io.BytesIO(pcap_header()[:-1]))


def test_pcap_version_1_raises_capture_error():
    with pytest.raises(CaptureError, match=r"unknown pcap version 1\.4"):
        CaptureFile(io.BytesIO(pcap_header(version=(1, 4))))


@pytest.mark.parametrize(
    ("minor_version", "lengths", "wire_length"),
    [
        pytest.param(4, (4, 9), 9, id="2.4"),
        pytest.param(4, (4, 3), 3, id="2.4 is never swapped"),
        pytest.param(3, (4, 9), 9, id="2.3 in the new order"),
        pytest.param(3, (9, 4), 9, id="2.3 in the old order"),
        pytest.param(2, (9, 4), 9, id="2.2"),
        pytest.param(2, (3, 4), 3, id="2.2 is always swapped"),
    ],
)
def test_swapped_lengths_in_old_pcap_versions_are_corrected(minor_version, lengths, wire_length):
    (frame,) = frames_in(pcap_header(version=(2, minor_version)) + record_header(*lengths) + b"data")
    assert (frame.data, frame.length) == (b"data", wire_length)


@both_read_loops
def test_file_that_ends_inside_a_record_raises_cut_off_after_the_complete_frames(first_frame):
    complete, last_record = pcap_bytes([first_frame]), pcap_record(b"two")
    for size in range(1, len(last_record)):
        frames, error = frames_and_error(complete + last_record[:size])
        assert [frame.data for frame in frames] == [first_frame], size
        assert isinstance(error, CutOff), size
        assert "after frame 1" in str(error)


def test_read_error_between_records_is_not_mistaken_for_the_end_of_the_file():
    _, error = frames_and_error(FailingStream(pcap_bytes([b"one"])))
    assert "cannot be read after frame 1" in str(error)


@both_read_loops
def test_empty_record_is_a_frame(first_frame):
    frames = [first_frame, b"", b"three", b""]
    assert [frame.data for frame in frames_in(pcap_bytes(frames))] == frames


@pytest.mark.parametrize("size", [LARGEST_FRAME, LARGEST_FRAME + 1, 2 * LARGEST_FRAME])
def test_frame_is_truncated_to_largest_frame_and_the_next_is_still_read(size):
    large, following = frames_in(pcap_bytes([b"x" * size, b"next"]))
    assert (len(large.data), large.length) == (LARGEST_FRAME, size)
    assert following.data == b"next"


def test_file_that_ends_in_the_skipped_part_of_a_huge_frame_raises_cut_off():
    with pytest.raises(CutOff, match="after frame 0"):
        frames_in(pcap_bytes([b"x" * 2 * LARGEST_FRAME])[:-1])


@pytest.mark.parametrize(("size", "problem"), [(LARGEST_RECORD, "is cut off"), (LARGEST_RECORD + 1, "is damaged")])
def test_record_counts_as_damage_if_it_claims_more_than_largest_record(size, problem):
    with pytest.raises(CaptureError, match=f"{problem} after frame 1"):
        frames_in(pcap_bytes([b"one"]) + record_header(size, size))


@pytest.mark.parametrize("frames", [[], [b"one", b""]], ids=["after the header", "after two frames"])
@pytest.mark.parametrize("compress", [bytes, gzip.compress], ids=["plain", "gzip"])
def test_long_run_of_zeros_raises_instead_of_yielding_empty_frames(frames, compress):
    """This is what a file looks like if its space was allocated, but the writer crashed before filling it."""
    frames_read, error = frames_and_error(compress(pcap_bytes(frames) + bytes(100_000)))
    assert [frame.data for frame in frames_read] == frames
    assert f"contains only zeros after frame {len(frames)}" in str(error)


def test_file_of_only_zeros_is_rejected_without_being_read_to_its_end():
    stream = io.BytesIO(bytes(4 * LARGEST_FRAME))
    with pytest.raises(CaptureError, match="not a pcap or pcapng capture"):
        CaptureFile(stream)
    assert stream.tell() < LARGEST_FRAME


def test_concatenated_pcap_files_are_read_as_one():
    first = pcap_bytes([b"one", b"two"], ETHERNET)
    second = pcap_bytes([b"three"], RAW_IP, nanoseconds=True, order=">")
    frames = frames_in(first + second)
    assert [(frame.number, frame.data, frame.linktype) for frame in frames] == [
        (1, b"one", ETHERNET),
        (2, b"two", ETHERNET),
        (3, b"three", RAW_IP),
    ]
    assert [frame.decimals for frame in frames] == [6, 6, 9]
    assert {frame.nanoseconds for frame in frames} == {START_SECONDS * 10**9}
