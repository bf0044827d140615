# SPDX-License-Identifier: GPL-2.0-or-later
"""Reading real pipes: timeouts and deadlines, named pipes, and looking ahead for the end of a pipe."""

import os
import threading
import time
from types import SimpleNamespace

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile, CaptureSet
from scapy_chitchat.capture.files import feed, pipes
from scapy_chitchat.capture.files.pipes import PipeReader
from scapy_chitchat.capture.files.sources import TimeIsUp, is_pipe, pipe_deadline
from tests.support.capture_files import pcap_bytes
from tests.support.captures import THREE_NODES_PCAP
from tests.support.systems import needs_unix
from tests.support.waiting import TIMEOUT

pytestmark = needs_unix("way to wait for a pipe with a timeout")

CAPTURE = pcap_bytes([b"one", b"two"])
SHORT_WAIT = 0.02


class Pipe:
    """Both ends of a pipe, and a PipeReader for it."""

    def __init__(self):
        read_descriptor, write_descriptor = os.pipe()
        self.read_end = os.fdopen(read_descriptor, "rb")
        self.write_end = os.fdopen(write_descriptor, "wb", buffering=0)
        self.reader = PipeReader(read_descriptor, self.read_end.read1)

    def write_and_close(self, data):
        with self.write_end:
            self.write_end.write(data)


@pytest.fixture
def pipe():
    pipe = Pipe()
    with pipe.read_end, pipe.write_end:
        yield pipe


@pytest.fixture
def fifo(tmp_path):
    path = tmp_path / "fifo"
    os.mkfifo(path)
    return path


@pytest.fixture(autouse=True)
def no_read_ahead_timeout(monkeypatch):
    """A busy machine must not make ``find_end`` give up on a pipe that has ended."""
    monkeypatch.setattr(pipes, "READ_AHEAD_SECONDS", 10 * TIMEOUT)


def write_soon(fifo, data):
    """Open a named pipe and write to it from another thread, after the reader has had time to open it."""
    timer = threading.Timer(SHORT_WAIT, fifo.write_bytes, [data])
    timer.daemon = True
    timer.start()


def soon():
    return time.perf_counter() + SHORT_WAIT


# --- PipeReader ---


def test_read_returns_none_if_nothing_arrives_before_the_timeout(pipe):
    assert pipe.reader.read(10, timeout=0) is None


@pytest.mark.parametrize("timeout", [0, None])
def test_read_returns_the_available_bytes_without_waiting_for_the_full_size(pipe, timeout):
    pipe.write_end.write(b"abc")
    assert pipe.reader.read(10, timeout) == b"abc"


def test_find_end_is_true_for_a_closed_pipe_and_loses_no_bytes(pipe):
    pipe.write_and_close(b"abcdefgh")
    assert pipe.reader.find_end()
    assert [pipe.reader.read(3, timeout=0) for _ in range(4)] == [b"abc", b"def", b"gh", b""]


def test_find_end_is_false_while_the_writer_is_open_and_loses_no_bytes(pipe, monkeypatch):
    monkeypatch.setattr(pipes, "READ_AHEAD_SECONDS", SHORT_WAIT)
    pipe.write_end.write(b"abc")
    assert not pipe.reader.find_end()
    assert pipe.reader.read(3, timeout=0) == b"abc"
    assert pipe.reader.read(3, timeout=0) is None


def test_find_end_gives_up_once_it_has_buffered_max_read_ahead_bytes(pipe, monkeypatch):
    monkeypatch.setattr(pipes, "MAX_READ_AHEAD", 3)
    pipe.write_and_close(b"abc")
    assert not pipe.reader.find_end()


# --- CaptureFile and CaptureSet ---


def test_find_end_of_pipe_is_true_for_a_finished_pipe_and_loses_no_frames(pipe):
    pipe.write_and_close(CAPTURE)
    file = CaptureFile(pipe.read_end)
    assert file.find_end_of_pipe()
    assert [frame.data for frame in file] == [b"one", b"two"]


def test_find_end_of_pipe_is_false_while_the_writer_is_open(pipe, monkeypatch):
    monkeypatch.setattr(pipes, "READ_AHEAD_SECONDS", SHORT_WAIT)
    pipe.write_end.write(CAPTURE)
    assert not CaptureFile(pipe.read_end).find_end_of_pipe()


@pytest.mark.parametrize("has_ended", [False, True], ids=["writer is open", "writer has closed"])
def test_capture_set_only_finds_the_end_of_a_pipe_that_is_being_read(pipe, has_ended, monkeypatch):
    pipe.write_end.write(CAPTURE)
    if has_ended:
        pipe.write_end.close()
    else:
        monkeypatch.setattr(pipes, "READ_AHEAD_SECONDS", SHORT_WAIT)
    path = f"/dev/fd/{pipe.read_end.fileno()}"
    captures = CaptureSet([path])
    assert not captures.find_end_of_pipe(path)
    frames = captures.frames()
    next(frames)
    assert captures.find_end_of_pipe(path) == has_ended


def test_quiet_pipe_raises_time_is_up_at_the_deadline(pipe):
    with pytest.raises(TimeIsUp):
        CaptureFile(pipe.read_end, deadline=soon())


def test_pipe_deadline_applies_to_a_pipe_that_was_opened_earlier(pipe):
    pipe.write_end.write(CAPTURE)
    frames = iter(CaptureFile(pipe.read_end))
    assert [next(frames).data, next(frames).data] == [b"one", b"two"]
    with pipe_deadline(soon()), pytest.raises(TimeIsUp):
        next(frames)


def test_deadline_is_ignored_on_windows_where_select_only_takes_sockets(pipe, monkeypatch):
    monkeypatch.setattr(feed, "sys", SimpleNamespace(platform="win32"))
    pipe.write_and_close(CAPTURE)
    assert [frame.data for frame in CaptureFile(pipe.read_end, deadline=0)] == [b"one", b"two"]


def test_named_pipe_without_a_writer_raises_time_is_up_at_the_deadline(fifo):
    with pytest.raises(TimeIsUp):
        CaptureFile(fifo, deadline=soon())


def test_named_pipe_without_a_deadline_waits_for_its_writer(fifo):
    write_soon(fifo, CAPTURE)
    with CaptureFile(fifo) as file:
        assert [frame.data for frame in file] == [b"one", b"two"]


def test_named_pipe_counts_as_a_pipe_and_has_no_size_or_position(fifo):
    assert is_pipe(fifo)
    write_soon(fifo, CAPTURE)
    with CaptureFile(fifo) as file:
        assert file.feed.size is None
        assert file.feed.position() == 0


# --- read_messages ---


def test_read_messages_yields_a_message_while_the_writer_is_still_open(pipe):
    pipe.write_end.write(THREE_NODES_PCAP.read_bytes()[:600])
    with pipe_deadline(time.perf_counter() + TIMEOUT):
        assert next(read_messages(pipe.read_end)).frame == 1
