# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests reading captures in parts, as a distributed export does. That must give the same messages as a single pass.

Each part starts from the ``CapturePlace`` at which the previous one ended, which includes incomplete IP fragments.
"""

import pickle
from typing import NamedTuple

import pytest

from scapy_chitchat.capture import Counters, DatagramReader, read_messages
from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.export.distributed.capture_parts import CapturePart, CapturePlace, Captures
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.rotated import split_capture

FRAGMENTED_PCAP = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"


class PartsResult(NamedTuple):
    messages: list[bytes]
    """The JSON of each message."""
    messages_per_part: list[int]
    end: CapturePlace


def read_in_parts(files, *, as_given=False, dedup=False):
    start_times = () if as_given else tuple(map(first_time, files))
    captures = Captures(tuple(map(str, files)), start_times, dedup=dedup, stream_limit=STREAM_LIMIT)
    place = CapturePlace(DatagramReader(drop_duplicates=dedup))
    messages, messages_per_part = [], []
    while not place.is_end:
        part = CapturePart(captures, place)
        part_messages = [message.as_json() for message in part]
        messages += part_messages
        messages_per_part.append(len(part_messages))
        place = pickle.loads(pickle.dumps(part.place))  # the next part could be read by another process
    return PartsResult(messages, messages_per_part, place)


def read_in_one_pass(files, **options):
    return [message.as_json() for message in read_messages(files, **options)]


@pytest.mark.parametrize("as_given", [False, True], ids=["in order of time", "as given"])
def test_rotated_files_are_read_as_one_part_each_without_losing_messages(tmp_path, as_given):
    files = split_capture(FRAGMENTED_PCAP, tmp_path, 5)
    result = read_in_parts(files, as_given=as_given)
    assert len(result.messages_per_part) == len(files)
    assert 0 not in result.messages_per_part

    counters = Counters()
    assert result.messages == read_in_one_pass(files, counters=counters)
    assert result.end.reader.counters == counters
    assert result.end.messages == len(read_in_one_pass(FRAGMENTED_PCAP))
    assert counters.reassembled > 5


def test_reading_each_file_separately_would_lose_fragmented_messages(tmp_path):
    """This shows that the files in the other tests really do end in the middle of a datagram."""
    files = split_capture(FRAGMENTED_PCAP, tmp_path, 5)
    assert sum(len(read_in_one_pass(file)) for file in files) < len(read_in_one_pass(FRAGMENTED_PCAP))


@pytest.mark.parametrize("dedup", [False, True], ids=["with duplicates", "dedup"])
def test_overlapping_captures_give_the_same_messages_in_parts_as_in_one_pass(tmp_path, dedup):
    """Three hosts captured the same traffic, but rotated their files at different times."""
    files = [file for count in (3, 4, 7) for file in split_capture(FRAGMENTED_PCAP, tmp_path / str(count), count)]
    result = read_in_parts(files, dedup=dedup)
    assert 3 <= len(result.messages_per_part) <= 7

    counters = Counters()
    assert result.messages == read_in_one_pass(files, drop_duplicates=dedup, counters=counters)
    assert result.end.reader.counters == counters
    if dedup:
        assert counters.duplicates > 0


def test_unreadable_file_is_reported_and_the_next_one_is_read(tmp_path):
    truncated, missing = tmp_path / "truncated.pcap", tmp_path / "missing.pcap"
    truncated.write_bytes(THREE_NODES_PCAP.read_bytes()[:50_000])
    result = read_in_parts([truncated, missing, FRAGMENTED_PCAP])

    readable = result.messages_per_part[0]
    assert result.end.troubles == [
        f"{truncated}: the capture is cut off after frame {readable}",
        f"{missing}: No such file or directory",
    ]
    assert result.messages[readable:] == read_in_one_pass(FRAGMENTED_PCAP)
