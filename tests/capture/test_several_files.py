# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading several capture files as one, merged by the times of their frames."""

import io
import zlib
from collections import defaultdict
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile, expand
from scapy_chitchat.capture.files import reader
from scapy_chitchat.capture.files.reader import merged
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support import PCAPS
from tests.support.capture_files import START_SECONDS, timed_pcap_bytes
from tests.support.packets import LARGE_SYN
from tests.support.small_captures import frames_in, ip_fragments


@pytest.fixture(autouse=True)
def in_tmp_path(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def capture(name, *, times):
    """Write a capture with a frame such as b"a.pcap@3" at each of these times, and return its name."""
    Path(name).write_bytes(timed_pcap_bytes([(time, f"{name}@{time}".encode()) for time in times]))
    return name


def in_time(sources, read, *, as_given=False):
    return reader.in_time(dict(enumerate(sources)), read, as_given=as_given)


def read_frames(source):
    with CaptureFile(source) as file:
        yield from file


def merged_labels(*sources, **options):
    return [frame.data.decode() for frame in in_time(sources, read_frames, **options)]


def split_among_three_hosts(path):
    """Deal a capture's frames out to three hosts at random, and rotate each host's file halfway through."""
    frames = frames_in(path.read_bytes())
    frames_by_file = defaultdict(list)
    for index, frame in enumerate(frames):
        host = zlib.crc32(frame.data) % 3
        half = "early" if index <= len(frames) // 2 else "late"
        frames_by_file[f"host{host}-{half}.pcapng"].append(frame)
    for name, file_frames in frames_by_file.items():
        with CaptureWriter(name) as writer:
            for frame in file_frames:
                writer.frame(frame)


def times_and_contents(messages):
    return [(message.time_text, message.data) for message in messages]


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-large-fragmented.pcap.gz"])
def test_read_messages_merges_captures_by_time_unless_as_given_is_set(name):
    split_among_three_hosts(PCAPS / name)
    files = expand(["."])
    assert len(files) == 6
    original = times_and_contents(read_messages(PCAPS / name))
    assert times_and_contents(read_messages(files)) == original
    assert times_and_contents(read_messages(files, as_given=True)) != original


@pytest.mark.parametrize(("as_given", "completed_at"), [(False, 1), (True, 0)], ids=["by time", "as given"])
def test_fragments_in_two_files_are_reassembled(as_given, completed_at):
    fragments = ip_fragments()
    Path("late.pcap").write_bytes(timed_pcap_bytes([(1, fragment) for fragment in fragments[4:]]))
    Path("early.pcap").write_bytes(timed_pcap_bytes([(0, fragment) for fragment in fragments[:4]]))
    (message,) = read_messages(["late.pcap", "early.pcap"], as_given=as_given)
    assert message.data == LARGE_SYN
    assert message.time_text == f"{START_SECONDS + completed_at}.000000"


def test_in_time_interleaves_frames_and_numbers_their_captures():
    frames = list(in_time([capture("a", times=[2, 4]), capture("b", times=[1, 3, 5])], read_frames))
    assert [frame.data for frame in frames] == [b"b@1", b"a@2", b"b@3", b"a@4", b"b@5"]
    assert [frame.capture for frame in frames] == [1, 0, 1, 0, 1]


def test_in_time_skips_captures_without_frames():
    assert merged_labels(capture("a", times=[]), capture("b", times=[1]), capture("c", times=[])) == ["b@1"]


def test_in_time_reads_captures_one_after_another_if_any_is_an_open_stream():
    stream = io.BytesIO(timed_pcap_bytes([(1, b"stream@1")]))
    assert merged_labels(capture("a", times=[2]), stream) == ["a@2", "stream@1"]


def test_in_time_orders_simultaneous_frames_as_their_files_were_given():
    assert merged_labels(capture("b", times=[2]), capture("a", times=[1, 2])) == ["a@1", "b@2", "a@2"]


def test_in_time_orders_simultaneous_frames_of_a_ring_as_they_were_written():
    """With ``tcpdump -W``, the numbers wrap around, so the file with the lowest one may be the newest."""
    newest, older = capture("g.pcap0", times=[2, 3]), capture("g.pcap1", times=[1, 2])
    assert merged_labels(newest, older) == ["g.pcap1@1", "g.pcap1@2", "g.pcap0@2", "g.pcap0@3"]


def test_in_time_orders_simultaneous_frames_of_file_9_before_those_of_file_10():
    tenth, ninth = capture("g-10.pcap", times=[1]), capture("g-9.pcap", times=[1])
    assert merged_labels(tenth, ninth) == ["g-9.pcap@1", "g-10.pcap@1"]


def test_merged_without_ranks_orders_simultaneous_frames_by_capture_number():
    files = [capture("a", times=[2]), capture("b", times=[1, 2])]
    first_times = {0: START_SECONDS + 2, 1: START_SECONDS + 1}
    frames = merged(first_times, lambda number: read_frames(files[number]))
    assert [frame.data for frame in frames] == [b"b@1", b"a@2", b"b@2"]


def test_in_time_opens_consecutive_files_one_at_a_time():
    files = [capture(f"{number}.pcap", times=[number, number + 0.5]) for number in range(5)]
    open_files = []

    def tracking_read(source):
        open_files.append(source)
        yield from read_frames(source)
        open_files.remove(source)

    open_counts = {len(open_files) for _frame in in_time(reversed(files), tracking_read)}
    assert open_counts == {1}
    assert open_files == []
