# SPDX-License-Identifier: GPL-2.0-or-later
"""Captures in parts: the same messages as in one go, each part by whatever process."""

from __future__ import annotations

import pickle
from pathlib import Path
from typing import NamedTuple

import pytest

from scapy_chitchat.capture import Counters, DatagramReader, read_messages
from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.export.distributed.capture_parts import CapturePart, CapturePlace, Captures
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.support import PCAPS
from tests.support.captures import THREE_NODES_PCAP
from tests.support.rotated import split_capture

MIXED = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"


class InParts(NamedTuple):
    """Messages that were read in parts."""

    messages: list[bytes]
    sizes: list[int]
    """How many there were in each part."""
    end: CapturePlace


def in_parts(files: list[Path], *, as_given: bool = False, dedup: bool = False) -> InParts:
    begins = () if as_given else tuple(map(first_time, files))
    captures = Captures(tuple(map(str, files)), begins, dedup=dedup, stream_limit=STREAM_LIMIT)
    place, messages, sizes = CapturePlace(DatagramReader(drop_duplicates=dedup)), [], []
    while not place.is_end:
        part = CapturePart(captures, place)
        found = [each.as_json() for each in part]
        messages += found
        sizes.append(len(found))
        place = pickle.loads(pickle.dumps(part.place))
    return InParts(messages, sizes, place)


def in_one_go(files: list[Path], *, as_given: bool = False, dedup: bool = False) -> tuple[list[bytes], Counters]:
    counters = Counters()
    messages = read_messages(files, as_given=as_given, drop_duplicates=dedup, counters=counters)
    return [each.as_json() for each in messages], counters


@pytest.mark.parametrize("as_given", [False, True])
def test_rotated_files_are_read_as_one_part_each_without_losing_messages(tmp_path: Path, as_given: bool) -> None:
    files = split_capture(MIXED, tmp_path, 5)
    messages, sizes, end = in_parts(files, as_given=as_given)
    assert len(sizes) == 5
    assert all(sizes)
    assert (messages, end.reader.counters) == in_one_go(files)
    assert end.messages == len(in_one_go([MIXED])[0])
    assert end.reader.counters.reassembled > 5


def test_reading_each_file_separately_would_lose_fragmented_messages(tmp_path: Path) -> None:
    """Without what is handed on they are lost: the files do end within datagrams."""
    files = split_capture(MIXED, tmp_path, 5)
    alone = sum(len(in_one_go([each])[0]) for each in files)
    assert alone < len(in_one_go([MIXED])[0])


def test_overlapping_captures_give_the_same_messages_in_parts_as_in_one_pass(tmp_path: Path) -> None:
    """The same cluster at three hosts: their files end at different moments, and each message is there three times."""
    files = [each for count in (3, 4, 7) for each in split_capture(MIXED, tmp_path / str(count), count)]
    for dedup in (False, True):
        messages, sizes, end = in_parts(files, dedup=dedup)
        assert 3 <= len(sizes) <= 7
        assert (messages, end.reader.counters) == in_one_go(files, dedup=dedup)
    assert end.reader.counters.duplicates


def test_unreadable_file_is_reported_and_the_next_one_is_read(tmp_path: Path) -> None:
    cut = tmp_path / "cut.pcap"
    cut.write_bytes(THREE_NODES_PCAP.read_bytes()[:50_000])
    messages, sizes, end = in_parts([cut, tmp_path / "missing.pcap", MIXED])
    assert end.troubles == [
        f"{cut}: the capture is cut off after frame {sizes[0]}",
        f"{tmp_path / 'missing.pcap'}: No such file or directory",
    ]
    assert messages[sizes[0] :] == in_one_go([MIXED])[0]
