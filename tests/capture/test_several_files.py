# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading several capture files as one."""

from __future__ import annotations

import zlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureError, CaptureFile, expand
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.files.reader import Source, in_time
from scapy_chitchat.capture.writing import CaptureWriter
from tests.support import PCAPS
from tests.support.capture_files import START_SECONDS, timed_pcap_bytes
from tests.support.packets import LARGE_SYN
from tests.support.small_captures import ip_fragments


@pytest.mark.parametrize("name", ["v0-three-nodes.pcap", "v0-large-fragmented.pcap.gz"])
def test_read_messages_merges_captures_by_time(tmp_path: Path, name: str) -> None:
    """A real capture, each frame in one of three files as if by chance, and in each file a ring's next behind half."""
    with CaptureFile(PCAPS / name) as opened:
        frames = list(opened)
    half = len(frames) // 2
    parts: dict[str, list[Frame]] = {}
    for place, frame in enumerate(frames):
        parts.setdefault(f"{zlib.crc32(frame.data) % 3} {place > half}.pcapng", []).append(frame)
    for file, inside in parts.items():
        with CaptureWriter(tmp_path / file) as writer:
            for frame in inside:
                writer.frame(frame)
    files = expand([str(tmp_path)])
    assert len(files) == 6
    whole = [(each.time_text, each.data) for each in read_messages(PCAPS / name)]
    assert [(each.time_text, each.data) for each in read_messages(files)] == whole
    assert [(each.time_text, each.data) for each in read_messages(files, as_given=True)] != whole


def test_in_time_opens_consecutive_files_one_at_a_time(tmp_path: Path) -> None:
    for number in range(20):
        (tmp_path / f"{number:02}.pcap").write_bytes(timed_pcap_bytes([(number, b"a"), (number + 0.5, b"b")]))
    now: list[str] = []
    most = 0

    def read(source: Source) -> Iterator[Frame]:
        now.append(str(source))
        with CaptureFile(source) as opened:
            yield from opened
        now.remove(str(source))

    for _ in in_time(reversed(expand([str(tmp_path)])), read):
        most = max(most, len(now))
    assert (most, now) == (1, [])


def test_fragments_in_two_files_are_reassembled(tmp_path: Path) -> None:
    parts = ip_fragments()
    (tmp_path / "a.pcap").write_bytes(timed_pcap_bytes([(1.0, each) for each in parts[4:]]))
    (tmp_path / "b.pcap").write_bytes(timed_pcap_bytes([(0.0, each) for each in parts[:4]]))
    (tmp_path / "notes.txt").write_text("no capture")
    files = expand([str(tmp_path)])
    assert [Path(each).name for each in files] == ["a.pcap", "b.pcap"]
    assert [(each.data, each.time_text) for each in read_messages(files)] == [
        (LARGE_SYN, f"{START_SECONDS + 1}.000000")
    ]
    assert [each.time_text for each in read_messages(files, as_given=True)] == [f"{START_SECONDS}.000000"]
    assert expand([str(tmp_path / "*.pcap")]) == files


@pytest.mark.parametrize(("name", "said"), [("", "no captures in this folder"), ("*.pcap", "no file matches")])
def test_expand_raises_if_a_folder_or_pattern_has_no_captures(tmp_path: Path, name: str, said: str) -> None:
    with pytest.raises(CaptureError, match=said):
        expand([str(tmp_path / name)])
