# SPDX-License-Identifier: GPL-2.0-or-later
"""Progress reports and pipe detection in ``Sources``."""

from __future__ import annotations

import os
from pathlib import Path

from scapy_chitchat.capture import Counters
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.reading.captures import Sources
from tests.support.captures import THREE_NODES_PCAP


def test_bytes_read_ends_at_the_file_size() -> None:
    sources = Sources([str(THREE_NODES_PCAP)], Counters(), as_given=False, silent=True)
    assert sum(1 for _ in sources.frames()) > 10
    assert sources._bytes_read == os.path.getsize(str(THREE_NODES_PCAP))


def test_progress_is_reported_about_every_1000_frames(tmp_path: Path) -> None:
    reached: list[int] = []
    frames = list(Sources([str(THREE_NODES_PCAP)], Counters(), as_given=False, silent=True).frames())
    with CaptureWriter(str(tmp_path / "a.pcap"), 1) as written:
        for number in range(2100):
            written.frame(frames[number % len(frames)])
    sources = Sources([str(tmp_path / "a.pcap")], Counters(), as_given=False, silent=True)
    sources.show_progress = reached.append
    assert sum(1 for _ in sources.frames()) == 2100
    assert len(reached) == 2
    assert 0 < reached[0] < reached[1]


def test_has_pipes_is_true_for_stdin_but_not_for_a_file() -> None:
    assert [
        Sources([path], Counters(), as_given=False, silent=True).has_pipes is False
        for path in (str(THREE_NODES_PCAP), "-")
    ] == [
        True,
        False,
    ]
