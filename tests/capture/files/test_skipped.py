# SPDX-License-Identifier: GPL-2.0-or-later
"""``skipped_notes``, which tells the user in a few lines which files in a folder weren't read."""

import pytest

from scapy_chitchat.capture.files.skipped import SkippedFile, is_named_like_a_capture, skipped_notes


def notes_for(*paths):
    return skipped_notes([SkippedFile(path, reason="the reason; the advice") for path in paths])


def text_files(count):
    return [f"{number}.txt" for number in range(count)]


@pytest.mark.parametrize("path", ["a.pcap", "a.pcapng07", "a.cap.gz", "A.PCAP", "https://host/a.pcap?raw=1"])
def test_is_named_like_a_capture_accepts_counters_compression_and_queries(path):
    assert is_named_like_a_capture(path)


@pytest.mark.parametrize("path", ["a.txt", "a.pcap.txt", "pcap"])
def test_is_named_like_a_capture_rejects_other_extensions(path):
    assert not is_named_like_a_capture(path)


def test_three_skipped_files_get_a_line_each_with_captures_and_folders_first():
    assert notes_for("notes.txt", "older/", "b.pcap") == [
        "skipped b.pcap: the reason; the advice",
        "skipped older/: the reason",  # only a file that was meant as a capture gets advice
        "skipped notes.txt: the reason",
    ]


@pytest.mark.parametrize(
    ("count", "names"),
    [
        (4, "0.txt, 1.txt, 2.txt, 3.txt"),
        (5, "0.txt, 1.txt, 2.txt, 3.txt, 4.txt"),
        (6, "0.txt, 1.txt, 2.txt, 3.txt, 4.txt and 1 more"),
    ],
)
def test_more_than_three_skipped_files_share_one_line_with_at_most_five_names(count, names):
    (line,) = notes_for(*text_files(count))
    assert line.startswith(f"skipped {count} files")
    assert line.endswith(names)


def test_broken_capture_keeps_its_own_line_among_many_skipped_files():
    capture_line, others_line = notes_for(*text_files(200), "z.pcap.gz")
    assert "z.pcap.gz" in capture_line
    assert "200 other files" in others_line
    assert "195 more" in others_line


def test_only_three_of_many_broken_captures_get_their_own_line():
    *capture_lines, others_line = notes_for(*(f"b.pcap{number}" for number in range(50)))
    assert len(capture_lines) == 3
    assert "47 other files" in others_line
