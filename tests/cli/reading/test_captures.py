# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for progress reporting and pipe detection in ``Sources``, which opens a command's captures."""

from scapy_chitchat.cli.reading.captures import Sources
from tests.support.capture_files import write_datagrams
from tests.support.captures import THREE_NODES_PCAP


def sources_of(path):
    return Sources([str(path)], as_given=False)


def test_bytes_read_ends_at_the_file_size():
    sources = sources_of(THREE_NODES_PCAP)
    assert len(list(sources.frames())) == 564
    assert sources._bytes_read == THREE_NODES_PCAP.stat().st_size


def test_progress_is_reported_about_every_1000_frames(tmp_path):
    datagrams = [bytes(1000)] * 2100  # large enough that the file isn't read in a single block
    sources = sources_of(write_datagrams(tmp_path / "a.pcap", datagrams))
    positions = []
    sources.show_progress = positions.append
    assert len(list(sources.frames())) == 2100
    assert len(positions) == 2
    assert 0 < positions[0] < positions[1]


def test_has_pipes_is_true_for_stdin_but_not_for_a_file():
    assert sources_of("-").has_pipes
    assert not sources_of(THREE_NODES_PCAP).has_pipes
