# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading the pcapng format: sections, timestamps, each kind of packet block, frame numbers, and damaged files.

tests/capture/test_copying_frames.py tests the options and process descriptions that are kept for writing.
"""

import io
import struct

import pytest

from scapy_chitchat.capture import CaptureError, CaptureFile, Frame
from scapy_chitchat.capture.files import pcapng
from scapy_chitchat.capture.files.frame import LARGEST_FRAME
from scapy_chitchat.capture.files.pcapng import LARGEST_BLOCK
from scapy_chitchat.capture.files.sources import CutOff
from tests.support.capture_files import (
    CUSTOM_BLOCK,
    DO_NOT_COPY_BLOCK,
    ETHERNET,
    INTERFACE_BLOCK,
    PACKET_BLOCK,
    RAW_IP,
    interface_block,
    obsolete_packet_block,
    packet_block,
    pcapng_block,
    section_block,
    simple_packet_block,
    wireshark_process_block,
)
from tests.support.small_captures import FailingStream, SlowPipe, frames_and_error, frames_in

# Block types
OBSOLETE_PACKET, SIMPLE_PACKET, NAME_RESOLUTION, STATISTICS, JOURNAL, SECRETS = 2, 3, 4, 5, 9, 10
SYSDIG_EVENT, UNKNOWN = 0x204, 0x7777
# Interface options
IF_TSRESOL, IF_TSOFFSET = 9, 14

HEADER = section_block() + interface_block()
PACKET = packet_block(data=b"packet", ticks=1)

both_byte_orders = pytest.mark.parametrize("order", "<>", ids=["little-endian", "big-endian"])


def block(block_type, body):
    return pcapng_block("<", block_type, body)


def patched(data, offset, replacement):
    return data[:offset] + replacement + data[offset + len(replacement) :]


def secrets_block(claimed_size, secrets):
    return block(SECRETS, b"KSLT" + struct.pack("<I", claimed_size) + secrets)


# --- sections and interfaces ---


def test_section_header_alone_is_a_capture_without_frames():
    assert frames_in(section_block()) == []


@pytest.mark.parametrize(
    "data",
    [section_block()[:-1], patched(section_block(), offset=8, replacement=b"\0\0\0\0")],
    ids=["incomplete", "wrong byte-order magic"],
)
def test_invalid_first_section_header_raises_when_the_file_is_opened(data):
    with pytest.raises(CaptureError, match=r"not a pcap or pcapng capture$"):
        CaptureFile(io.BytesIO(data))


def test_each_section_has_its_own_byte_order_and_interfaces():
    big_endian = section_block(">") + interface_block(">", linktype=RAW_IP) + packet_block(">", data=b"big", ticks=2)
    expected = [
        Frame(number=1, time=1, decimals=6, linktype=ETHERNET, data=b"packet", length=6),
        Frame(number=2, time=2, decimals=6, linktype=RAW_IP, data=b"big", length=3),
    ]
    assert frames_in(HEADER + PACKET + big_endian) == expected
    assert list(CaptureFile(SlowPipe(HEADER + PACKET + big_endian, chunk_size=1))) == expected


def test_later_section_with_an_unknown_version_raises_capture_error():
    version_2 = patched(section_block(), offset=12, replacement=b"\2")
    with pytest.raises(CaptureError, match=r"unknown pcapng version 2\.0 after frame 1"):
        frames_in(HEADER + PACKET + version_2)


def test_frame_has_the_link_type_of_its_interface_and_the_file_that_of_the_first():
    second_interface = interface_block(linktype=RAW_IP) + packet_block(data=b"packet", ticks=1, interface=1)
    file = CaptureFile(io.BytesIO(HEADER + second_interface))
    (frame,) = file
    assert (frame.interface, frame.linktype) == (1, RAW_IP)
    assert file.feed.linktype == ETHERNET


def test_packet_from_an_undeclared_interface_raises_capture_error():
    with pytest.raises(CaptureError, match="undeclared interface 1"):
        frames_in(HEADER + packet_block(data=b"packet", ticks=1, interface=1))


# --- timestamps ---


def nanoseconds_of(ticks, interface_options, order="<"):
    header = section_block(order) + interface_block(order, interface_options)
    (frame,) = frames_in(header + packet_block(order, data=b"packet", ticks=ticks))
    return frame.nanoseconds


@pytest.mark.parametrize(
    ("options", "nanoseconds_per_tick"),
    [
        pytest.param([], 1000, id="microseconds by default"),
        pytest.param([(IF_TSRESOL, b"\x09")], 1, id="nanoseconds"),
        pytest.param([(IF_TSRESOL, b"\x83")], 10**9 // 8, id="power of two"),
        pytest.param([(IF_TSRESOL, b"\x09"), (IF_TSRESOL, b"\x03")], 1, id="the first one wins"),
        pytest.param([(IF_TSRESOL, b"\x09\0")], 1000, id="invalid length is ignored"),
    ],
)
def test_if_tsresol_sets_the_unit_of_timestamps(options, nanoseconds_per_tick):
    assert nanoseconds_of(5, options) == 5 * nanoseconds_per_tick


@both_byte_orders
@pytest.mark.parametrize("resolution", [b"\x06", b"\x09", b"\x83"], ids=["microseconds", "nanoseconds", "eighths"])
def test_if_tsoffset_is_in_seconds_whatever_the_resolution(order, resolution):
    options = [(IF_TSRESOL, resolution), (IF_TSOFFSET, struct.pack(order + "q", 3600))]
    without_offset = nanoseconds_of(5, options[:1], order)
    assert nanoseconds_of(5, options, order) == without_offset + 3600 * 10**9


def test_if_tsoffset_with_an_invalid_length_is_ignored():
    assert nanoseconds_of(5, [(IF_TSOFFSET, struct.pack("<i", 3600))]) == 5000


# --- packet blocks ---


@pytest.mark.parametrize("data", [b"", b"1", b"12", b"123", b"1234"])
def test_padding_is_neither_data_nor_options_in_any_kind_of_packet_block(data):
    blocks = [
        packet_block(data=data, ticks=1),
        simple_packet_block(data=data),
        obsolete_packet_block(data=data, ticks=1, dropped=0xFFFF),  # this count means "unknown"
    ]
    frames = frames_in(HEADER + b"".join(blocks))
    assert [frame.data for frame in frames] == [data] * 3
    assert [type(frame) for frame in frames] == [Frame] * 3  # a frame with options would be a RemarkedFrame


def test_simple_packet_has_no_time_and_is_limited_by_the_snap_length():
    header = section_block() + interface_block(snap_length=5)
    (frame,) = frames_in(header + simple_packet_block(data=b"12345", original_length=60))
    assert (frame.time, frame.data, frame.length) == (0, b"12345", 60)


def test_block_length_may_leave_out_the_padding():
    unpadded_length = struct.pack("<I", len(PACKET) - 2)
    packet = patched(PACKET[:-4], offset=4, replacement=unpadded_length) + unpadded_length
    assert frames_in(HEADER + packet + PACKET) == frames_in(HEADER + PACKET + PACKET)


@pytest.mark.parametrize("size", [LARGEST_FRAME, 2 * LARGEST_FRAME])
def test_frame_is_truncated_to_largest_frame_and_the_next_is_still_read(size):
    large, following = frames_in(HEADER + packet_block(data=b"x" * size, ticks=1) + PACKET)
    assert (len(large.data), large.length) == (LARGEST_FRAME, size)
    assert following.data == b"packet"


# --- frame numbers, as in Wireshark ---


@pytest.mark.parametrize(
    "other_block",
    [
        pytest.param(block(JOURNAL, bytes(24)), id="journal entry"),
        pytest.param(block(SYSDIG_EVENT, bytes(32)), id="Sysdig event"),
        pytest.param(block(CUSTOM_BLOCK, bytes(32)), id="custom"),
        pytest.param(block(DO_NOT_COPY_BLOCK, bytes(32)), id="custom, do not copy"),
        pytest.param(block(CUSTOM_BLOCK, struct.pack("<4I", 32622, 4, 20, 1)), id="Wireshark's, but not a process"),
        pytest.param(block(CUSTOM_BLOCK, struct.pack("<3I", 32622, 3, 20)), id="too short for a process"),
    ],
)
def test_block_that_wireshark_shows_as_a_frame_takes_a_frame_number(other_block):
    assert [frame.number for frame in frames_in(HEADER + PACKET + other_block + PACKET)] == [1, 3]


@pytest.mark.parametrize(
    "other_block",
    [
        pytest.param(block(NAME_RESOLUTION, bytes(4)), id="name resolution"),
        pytest.param(block(STATISTICS, bytes(12)), id="statistics"),
        pytest.param(secrets_block(claimed_size=4, secrets=b"1234"), id="secrets"),
        pytest.param(block(UNKNOWN, b""), id="unknown and empty"),
    ],
)
def test_block_that_wireshark_hides_takes_no_frame_number(other_block):
    frames = frames_in(HEADER + other_block + PACKET + other_block + PACKET + other_block)
    assert [frame.number for frame in frames] == [1, 2]


@both_byte_orders
def test_wireshark_process_block_takes_no_frame_number(order):
    """Here we follow Wireshark 5, which writes these blocks. Earlier versions count them as custom blocks."""
    blocks = [interface_block(order), wireshark_process_block(order, 1234), packet_block(order, data=b"x", ticks=1)]
    (frame,) = frames_in(section_block(order) + b"".join(blocks))
    assert frame.number == 1


# --- truncated and damaged files ---


@pytest.mark.parametrize("last_block", [PACKET, section_block()], ids=["packet", "section header"])
def test_file_that_ends_inside_a_block_raises_cut_off_after_the_complete_frames(last_block):
    for size in range(1, len(last_block)):
        frames, error = frames_and_error(HEADER + PACKET + last_block[:size])
        assert len(frames) == 1, size
        assert isinstance(error, CutOff), size
        assert "after frame 1" in str(error)


def test_file_that_ends_in_the_skipped_part_of_a_huge_block_raises_cut_off():
    with pytest.raises(CutOff, match="after frame 1"):
        frames_in(HEADER + PACKET + block(UNKNOWN, bytes(2 * LARGEST_FRAME))[:-1])


def test_read_error_between_blocks_is_not_mistaken_for_the_end_of_the_file():
    _, error = frames_and_error(FailingStream(HEADER + PACKET))
    assert "cannot be read after frame 1" in str(error)


@pytest.mark.parametrize(
    "invalid_block",
    [
        pytest.param(PACKET[:-4] + bytes(4), id="lengths at start and end differ"),
        pytest.param(struct.pack("<3I", UNKNOWN, 8, 8), id="smaller than an empty block"),
        pytest.param(struct.pack("<3I", UNKNOWN, LARGEST_BLOCK + 4, 0), id="larger than LARGEST_BLOCK"),
        pytest.param(patched(section_block(), offset=8, replacement=bytes(4)), id="wrong byte-order magic"),
        pytest.param(block(PACKET_BLOCK, struct.pack("<5I", 0, 0, 0, 5, 5) + b"1234"), id="packet longer than block"),
        pytest.param(simple_packet_block(data=b"12345678", original_length=4), id="simple packet with extra bytes"),
        pytest.param(secrets_block(claimed_size=5, secrets=b"1234"), id="secrets longer than block"),
    ],
)
def test_inconsistent_block_is_reported_as_damage(invalid_block):
    with pytest.raises(CaptureError, match="is damaged after frame 1"):
        frames_in(HEADER + PACKET + invalid_block)


@pytest.mark.parametrize(
    ("block_type", "min_body_size"),
    [
        pytest.param(INTERFACE_BLOCK, 8, id="interface"),
        pytest.param(PACKET_BLOCK, 20, id="packet"),
        pytest.param(SIMPLE_PACKET, 4, id="simple packet"),
        pytest.param(OBSOLETE_PACKET, 20, id="obsolete packet"),
        pytest.param(JOURNAL, 24, id="journal entry"),
        pytest.param(SECRETS, 8, id="secrets"),
    ],
)
def test_block_too_short_for_its_fixed_fields_is_reported_as_damage(block_type, min_body_size):
    _, error = frames_and_error(HEADER + block(block_type, bytes(min_body_size)))
    assert error is None
    with pytest.raises(CaptureError, match="is damaged after frame 0"):
        frames_in(HEADER + block(block_type, bytes(min_body_size - 4)))


@pytest.mark.parametrize(
    ("options", "count"), [(None, 500), ([(1, b"comment" * 1000)], 20)], ids=["many", "with long options"]
)
def test_interfaces_that_would_fill_the_memory_are_an_error(monkeypatch, options, count):
    monkeypatch.setattr(pcapng, "_MAX_INTERFACE_BYTES", 100_000)
    section = HEADER + PACKET + interface_block(options=options) * (count // 2)
    assert len(frames_in(section * 3)) == 3
    frames, error = frames_and_error(section + interface_block(options=options) * count + PACKET)
    assert len(frames) == 1
    assert "has too many interfaces after frame 1" in str(error)
