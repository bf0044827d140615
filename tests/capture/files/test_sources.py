# SPDX-License-Identifier: GPL-2.0-or-later
"""Opening the kinds of source that a capture can come from: a path, standard input, a stream, or frames in memory.

test_pipes.py, test_remote.py and test_folders.py cover real pipes, URLs and folders.
"""

import io
import sys
from pathlib import Path

import pytest

from scapy_chitchat.capture import CaptureError, CaptureFile
from scapy_chitchat.capture.files.sources import (
    CutOff,
    FramesInMemory,
    GeneratorSource,
    is_pipe,
    name_of,
    path_of,
)
from tests.support.capture_files import pcap_bytes
from tests.support.small_captures import FailingStream

CAPTURE = pcap_bytes([b"one", b"two"])


@pytest.fixture(autouse=True)
def sample_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("a.pcap").write_bytes(CAPTURE)
    Path("notes.txt").write_text("not a capture")
    Path("empty.pcap").touch()
    Path("folder").mkdir()


def test_name_of_calls_a_dash_standard_input():
    assert name_of("-") == "standard input"
    assert name_of("a.pcap") == "a.pcap"


@pytest.mark.parametrize(
    ("source", "path"),
    [("a.pcap", "a.pcap"), (Path("a.pcap"), "a.pcap"), (io.BytesIO(), ""), (FramesInMemory("packets", []), "")],
    ids=["string", "Path", "stream", "frames in memory"],
)
def test_path_of_is_empty_unless_the_source_is_a_path(source, path):
    assert path_of(source) == path


@pytest.mark.parametrize(
    "source",
    ["-", io.BytesIO(), GeneratorSource("packets", [], can_be_read_again=False)],
    ids=["-", "stream", "generator"],
)
def test_is_pipe_is_true_for_a_source_that_may_be_live(source):
    assert is_pipe(source)


@pytest.mark.parametrize("path", ["a.pcap", "folder", "missing.pcap"])
def test_is_pipe_is_false_for_a_file_a_folder_or_a_missing_path(path):
    assert not is_pipe(path)


def test_dash_reads_standard_input(monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(CAPTURE)))
    assert [frame.data for frame in CaptureFile("-")] == [b"one", b"two"]


def test_closing_a_capture_file_leaves_the_callers_stream_open():
    stream = io.BytesIO(CAPTURE)
    CaptureFile(stream).close()
    assert not stream.closed


def test_regular_file_has_a_size_and_a_position_for_progress_bars():
    with CaptureFile("a.pcap") as file:
        list(file)
        assert file.feed.size == file.feed.position() == len(CAPTURE)


def test_regular_file_is_not_treated_as_a_pipe():
    calls = []
    with CaptureFile("a.pcap", before_waiting=lambda: calls.append("waiting"), deadline=0) as file:
        assert len(list(file)) == 2
        assert not file.find_end_of_pipe()
    assert calls == []


def test_missing_file_raises_capture_error_with_its_name():
    with pytest.raises(CaptureError, match=r"^missing\.pcap: No such file"):
        CaptureFile("missing.pcap")


def test_empty_file_raises_cut_off_because_it_may_be_about_to_be_written():
    with pytest.raises(CutOff, match="the file is empty"):
        CaptureFile("empty.pcap")


def test_read_error_at_the_start_is_reported_as_such():
    with pytest.raises(CaptureError, match="the file cannot be read"):
        CaptureFile(FailingStream())
