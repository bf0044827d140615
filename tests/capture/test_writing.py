# SPDX-License-Identifier: GPL-2.0-or-later
"""Writing pcapng files with ``CaptureWriter``: packets and datagrams, replacing a file, and write errors.

test_copying_frames.py tests frames that come from another capture.
"""

import errno
import io
import struct

import pytest
from scapy.layers.inet import IP

from scapy_chitchat import read_messages
from scapy_chitchat.capture import Frame
from scapy_chitchat.capture.files.pcapng_options import read_options
from scapy_chitchat.capture.writing import CaptureWriter, WriteError
from scapy_chitchat.net.packets import Endpoints
from tests.support.capture_files import ETHERNET, INTERFACE_BLOCK, PACKET_BLOCK, block_bodies, pcap_bytes
from tests.support.packets import SYN
from tests.support.small_captures import frames_in
from tests.support.systems import needs_linux

STATISTICS_BLOCK = 5
COMMENT, IF_NAME, ISB_IFDROP = 1, 2, 5
OLD_CONTENTS = b"an earlier capture"


@pytest.fixture
def path(tmp_path):
    return tmp_path / "out.pcapng"


def data_in(path):
    return [frame.data for frame in frames_in(path.read_bytes())]


class ClosedPipe(io.BytesIO):
    def write(self, data):
        raise BrokenPipeError(errno.EPIPE, "Broken pipe")


# --- contents ---


def test_write_stores_the_packet_with_its_time_link_type_and_comment(path):
    with CaptureWriter(path, ETHERNET) as writer:
        writer.write(b"packet", nanoseconds=1234, comment="why")
    (frame,) = frames_in(path.read_bytes())
    assert frame == Frame(number=1, time=1234, decimals=9, linktype=ETHERNET, data=b"packet", length=6)
    assert list(read_options(frame.remarks.packet, "<")) == [(COMMENT, b"why")]


@pytest.mark.parametrize(("nanoseconds", "stored"), [(-1, 0), (2**64, 2**64 - 1)], ids=["before 1970", "too late"])
def test_time_is_clamped_to_what_pcapng_can_hold(path, nanoseconds, stored):
    with CaptureWriter(path) as writer:
        writer.write(b"packet", nanoseconds)
    (frame,) = frames_in(path.read_bytes())
    assert frame.nanoseconds == stored


@pytest.mark.parametrize(
    "ends",
    [("10.0.0.1:7281", "10.0.0.2"), Endpoints("10.0.0.1", 7281, "10.0.0.2", 7280)],
    ids=["strings, with the default port", "Endpoints"],
)
def test_datagram_can_be_read_back_as_a_message(path, ends):
    with CaptureWriter(path) as writer:
        writer.datagram(ends, SYN, nanoseconds=1)
    (message,) = read_messages(path)
    assert (message.source, message.destination, message.data) == ("10.0.0.1:7281", "10.0.0.2:7280", SYN)


def test_each_datagram_has_its_frame_number_as_its_ip_identification(path):
    """Otherwise, a reader would take repeated messages for one that was captured twice."""
    with CaptureWriter(path) as writer:
        for _ in range(3):
            writer.datagram(("10.0.0.1", "10.0.0.2"), SYN, nanoseconds=1)
    assert [IP(packet).id for packet in data_in(path)] == [1, 2, 3]


def test_same_frame_given_twice_in_a_row_is_written_once(path):
    first, second = frames_in(pcap_bytes([b"one", b"two"]))
    with CaptureWriter(path) as writer:
        for frame in (first, first, second):
            writer.frame(frame)
    assert data_in(path) == [b"one", b"two"]


def test_packets_and_size_count_the_packet_blocks(path):
    with CaptureWriter(path) as writer:
        writer.write(b"one", nanoseconds=1)
        writer.write(b"three", nanoseconds=2, comment="why")
    block_overhead = 12
    assert writer.packets == 2
    assert writer.size == sum(len(body) + block_overhead for body in block_bodies(path.read_bytes(), PACKET_BLOCK))


def test_name_interfaces_describes_each_interface_in_order(path):
    with CaptureWriter(path) as writer:
        writer.begin()
        writer.name_interfaces(ETHERNET, ["eth0", "eth1"])
    interfaces = block_bodies(path.read_bytes(), INTERFACE_BLOCK)
    assert [dict(read_options(body[8:], "<"))[IF_NAME] for body in interfaces] == [b"eth0", b"eth1"]


def test_statistics_records_the_drop_count_in_the_time_unit_of_the_first_interface(path):
    (frame_with_microseconds,) = frames_in(pcap_bytes([b"one"]))
    with CaptureWriter(path) as writer:
        writer.frame(frame_with_microseconds)
        writer.statistics(dropped=7, nanoseconds=5000)
    (body,) = block_bodies(path.read_bytes(), STATISTICS_BLOCK)
    interface, ticks_high, ticks_low = struct.unpack_from("<III", body)
    assert (interface, ticks_high, ticks_low) == (0, 0, 5)
    assert dict(read_options(body[12:], "<"))[ISB_IFDROP] == struct.pack("<Q", 7)


def test_statistics_writes_nothing_before_there_is_an_interface(path):
    with CaptureWriter(path) as writer:
        writer.statistics(dropped=7, nanoseconds=5000)
    assert block_bodies(path.read_bytes(), STATISTICS_BLOCK) == []


# --- the file ---


def test_new_file_without_packets_is_a_valid_empty_capture(path):
    CaptureWriter(path).close()
    assert data_in(path) == []


def test_existing_file_is_left_unchanged_if_nothing_is_written(path):
    path.write_bytes(OLD_CONTENTS)
    with CaptureWriter(path) as writer:
        writer.flush()
    assert path.read_bytes() == OLD_CONTENTS


def test_existing_file_is_replaced_by_the_first_packet(path):
    path.write_bytes(pcap_bytes([b"old"]))
    with CaptureWriter(path) as writer:
        writer.write(b"new", nanoseconds=1)
    assert data_in(path) == [b"new"]


def test_flush_makes_the_packets_readable_before_the_file_is_closed(path):
    with CaptureWriter(path) as writer:
        writer.write(b"one", nanoseconds=1)
        writer.flush()
        assert data_in(path) == [b"one"]


def test_empty_starts_a_new_capture_in_the_same_file(path):
    with CaptureWriter(path) as writer:
        writer.write(b"old", nanoseconds=1)
        writer.empty()
        writer.write(b"new", nanoseconds=2)
    assert data_in(path) == [b"new"]
    assert writer.packets == 1


def test_callers_stream_is_left_open():
    stream = io.BytesIO()
    CaptureWriter(stream).close()
    assert frames_in(stream.getvalue()) == []


# --- errors ---


@needs_linux("/dev/full")
def test_full_disk_raises_one_write_error_that_names_the_file():
    writer = CaptureWriter("/dev/full")
    with pytest.raises(WriteError, match=r"^/dev/full: No space left"):
        writer.flush()
    writer.close()  # it fails again, but a second error would hide the first


@needs_linux("/dev/full")
def test_close_raises_write_error_if_buffered_packets_cannot_be_written():
    writer = CaptureWriter("/dev/full")
    writer.write(b"packet", nanoseconds=1)
    with pytest.raises(WriteError):
        writer.close()


def test_closed_pipe_raises_a_write_error_that_is_also_a_broken_pipe_error():
    with pytest.raises(WriteError) as raised:
        CaptureWriter(ClosedPipe()).write(b"packet", nanoseconds=1)
    assert isinstance(raised.value, BrokenPipeError)
