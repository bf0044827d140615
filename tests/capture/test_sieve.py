# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the shortcuts for unrelated traffic, which must never change a result."""

import io
import random
from unittest.mock import patch

import pytest
from scapy.layers.inet import IP, UDP

from scapy_chitchat import Chitchat, read_messages
from scapy_chitchat.capture import CaptureSet, Counters, DatagramReader, Frame, MessageFilter, read_datagrams
from scapy_chitchat.capture.settings import ReadingSettings
from scapy_chitchat.capture.sieve import Sieve
from tests.support import capture_files as files
from tests.support import mixed_traffic
from tests.support.mixed_traffic import TCP, all_counts, framed, ipv4, ipv6, udp, write_mixed_captures
from tests.support.packets import SYN
from tests.support.small_captures import ip_fragments

OPTIONS = (*[{}] * 5, {"ports": [9001]}, {"skip_bytes": 9}, {"drop_duplicates": True})
GOSSIP = ipv4(mixed_traffic.UDP, udp(7280, 7280, SYN))
OTHERS = [ip(protocol, udp(40000, 53, bytes(30))) for ip in (ipv4, ipv6) for protocol in (TCP, mixed_traffic.UDP)]


def without_sieve():
    return patch.object(Sieve, "next_frame", lambda self, frames: next(iter(frames), None))


def history_of_read_messages(paths, options, as_given):
    """Return each message and error in order, with the counters at that moment, and then the final counters."""
    counters, history = Counters(), []

    def record(event):
        history.append((event, all_counts(counters)))

    arguments = {"counters": counters, "as_given": as_given, "on_error": lambda error: record(str(error)), **options}
    for message in read_messages(paths, **arguments):
        record(message.datagram)
    record("end")
    return history


def history_of_capture_set(paths, options, as_given):
    """The same for the way that the commands read."""
    history = []

    def record(event):
        history.append((event, captures.failed, all_counts(captures.counters)))

    captures = CaptureSet(paths, as_given=as_given, report=record)
    for datagram in ReadingSettings(**options).datagrams(captures.frames(), captures.counters, keep_frames=True):
        record(datagram)
    record("end")
    return history


def assert_same_without_sieve(folder, *captures):
    paths = [folder / f"{number}.pcap" for number in range(len(captures))]
    for path, capture in zip(paths, captures, strict=True):
        path.write_bytes(capture)
    fast = history_of_capture_set(paths, {}, False)
    with without_sieve():
        assert fast == history_of_capture_set(paths, {}, False)


def capture_of(file_format, packets, linktype=files.RAW_IP):
    """Return a capture of (seconds, frame) pairs."""
    if file_format == "pcap":
        return files.timed_pcap_bytes(packets, linktype)
    blocks = (files.packet_block(data=data, ticks=(files.START_SECONDS + time) * 10**6) for time, data in packets)
    return files.section_block() + files.interface_block(linktype=linktype) + b"".join(blocks)


@pytest.mark.parametrize("history_of", [history_of_read_messages, history_of_capture_set])
@pytest.mark.parametrize("seed", range(40))
def test_sieve_changes_no_message_error_or_counter(tmp_path, history_of, seed):
    rng = random.Random(f"{history_of.__name__} {seed}")
    arguments = write_mixed_captures(rng, tmp_path, 250), rng.choice(OPTIONS), rng.random() < 0.2
    with patch("scapy_chitchat.capture.files.feed.CHUNK", rng.choice((300, 5000, 10**6))):  # runs end with a buffer
        fast = history_of(*arguments)
        with without_sieve():
            general = history_of(*arguments)
    assert fast == general


@pytest.mark.parametrize("linktype", [files.ETHERNET, files.RAW_IP, mixed_traffic.COOKED, mixed_traffic.COOKED_2])
@pytest.mark.parametrize("file_format", ["pcap", "pcapng"])
def test_other_traffic_is_skipped_inside_the_file_reader(linktype, file_format):
    frames = [framed(packet, linktype) for packet in [*OTHERS * 100, GOSSIP]]
    capture = capture_of(file_format, enumerate(frames), linktype)
    with (
        patch.object(DatagramReader, "read", autospec=True, side_effect=DatagramReader.read) as read,
        patch.object(Sieve, "_count", autospec=True, side_effect=Sieve._count) as count,
    ):
        assert [message.frame for message in read_messages(io.BytesIO(capture))] == [401]
    assert read.call_count == 2
    assert count.call_count < 20


@pytest.mark.parametrize("file_format", ["pcap", "pcapng"])
def test_run_ends_where_another_capture_begins(tmp_path, file_format):
    others = capture_of(file_format, enumerate(OTHERS * 5))
    assert_same_without_sieve(tmp_path, others, capture_of(file_format, [(10, GOSSIP)]))


def test_dropped_frames_confirm_the_time_of_a_fragment(tmp_path):
    first, _, last = ip_fragments(payload=SYN + bytes(3000))
    packets = [(0, first), (0, OTHERS[0]), *[(600, packet) for packet in (*OTHERS, last)]]
    assert_same_without_sieve(tmp_path, capture_of("pcap", packets))


@pytest.mark.parametrize(
    "offset", [0, 4, 8, 20, 24, -4], ids=["type", "size", "interface", "captured", "length", "end"]
)
@pytest.mark.parametrize("value", [1, 255])
def test_damaged_block_in_a_run_is_handled_as_usual(tmp_path, offset, value):
    block = files.packet_block(data=OTHERS[0], ticks=1)
    damaged = bytearray(block)
    damaged[offset] = value
    assert_same_without_sieve(tmp_path, capture_of("pcapng", []) + block * 5 + damaged + block * 5)


def test_built_message_without_a_valid_header_is_found_among_other_traffic():
    built = IP(src="10.0.0.1", dst="10.0.0.2") / UDP(sport=40000, dport=40000) / Chitchat(magic=1) / bytes(30)
    assert len(list(read_messages([*map(IP, OTHERS[:2]), built]))) == 1


def test_endpoint_that_was_learned_before_reading_began_still_gives_hints():
    wanted, reader = MessageFilter(), DatagramReader()
    wanted.endpoints.add(("10.0.0.2", 9001))
    packets = [*OTHERS, ipv4(mixed_traffic.UDP, udp(40000, 9001, b"\xee" * 40))]
    frames = [Frame(number, 0, 6, files.RAW_IP, packet, len(packet)) for number, packet in enumerate(packets, 1)]
    assert list(read_datagrams(frames, reader, wanted)) == []
    assert reader.counters.strange == 1
