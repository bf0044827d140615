# SPDX-License-Identifier: GPL-2.0-or-later
"""``CaptureSet``, through which every command reads its captures: errors, repeated passes, progress and advice.

Each test runs in a folder that contains good.pcap, cut.pcap (which ends inside its second frame) and empty.pcap.
"""

import io
import sys
import time
from pathlib import Path

import pytest

from scapy_chitchat.capture import CaptureError, CaptureSet, Counters, DatagramReader, Frame
from scapy_chitchat.capture.files.sources import CutOff, GeneratorSource
from tests.support.capture_files import RAW_IP, START_SECONDS, pcap_bytes, timed_pcap_bytes
from tests.support.encapsulations import IPV4_PACKET

GOOD_CAPTURE = pcap_bytes([b"one", b"two"])
UNSUPPORTED_LINK_TYPE = 189


@pytest.fixture(autouse=True)
def sample_files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("good.pcap").write_bytes(GOOD_CAPTURE)
    Path("cut.pcap").write_bytes(pcap_bytes([b"complete", b"incomplete"])[:-1])
    Path("empty.pcap").touch()


@pytest.fixture
def capture_on_stdin(monkeypatch):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(GOOD_CAPTURE)))


def data_of(frames):
    return [frame.data for frame in frames]


def generator_source(*, can_be_read_again=False, later_captures=()):
    """Return what ``read_messages`` makes of a generator that yields one packet, and then some paths."""
    frames = [Frame(number=1, time=0, decimals=6, linktype=RAW_IP, data=b"generated", length=9)]
    source = GeneratorSource("packets", frames, can_be_read_again=can_be_read_again)
    source.later_captures = list(later_captures)
    return source


# --- errors ---


def test_frames_raises_the_first_error_if_there_is_no_report_function():
    with pytest.raises(CutOff, match=r"cut\.pcap"):
        list(CaptureSet(["cut.pcap", "good.pcap"]).frames())


def test_frames_reports_an_error_and_still_reads_the_other_captures():
    errors = []
    captures = CaptureSet(["cut.pcap", "good.pcap"], as_given=True, report=errors.append)
    assert data_of(captures.frames()) == [b"complete", b"one", b"two"]
    assert errors == ["cut.pcap: the capture is cut off after frame 1"]
    assert captures.failed


def test_second_pass_yields_the_same_frames_without_repeating_the_error():
    errors = []
    captures = CaptureSet(["cut.pcap", "good.pcap"])
    first_pass = list(captures.frames(report=errors.append))
    assert list(captures.frames(report=errors.append)) == first_pass
    assert len(errors) == 1


def test_cut_off_file_that_is_still_being_captured_is_not_an_error():
    Path("live.pcap").write_bytes(pcap_bytes([b"complete", b"cut off"], seconds=int(time.time()))[:-1])
    captures = CaptureSet(["live.pcap"])
    with open("live.pcap", "ab"):
        assert data_of(captures.frames()) == [b"complete"]
    assert not captures.failed


@pytest.mark.parametrize(
    ("capture", "failed"),
    [
        pytest.param(pcap_bytes([IPV4_PACKET], UNSUPPORTED_LINK_TYPE), True, id="only unsupported"),
        pytest.param(pcap_bytes([IPV4_PACKET], UNSUPPORTED_LINK_TYPE) + pcap_bytes([IPV4_PACKET]), False, id="mixed"),
        pytest.param(pcap_bytes([], UNSUPPORTED_LINK_TYPE), False, id="no frames"),
    ],
)
def test_failed_is_set_if_no_frame_of_a_capture_has_a_supported_link_type(capture, failed):
    Path("a.pcap").write_bytes(capture)
    captures = CaptureSet(["a.pcap"])
    reader = DatagramReader(captures.counters)
    for frame in captures.frames():
        reader.read(frame)
    assert captures.failed == failed


def test_check_passes_if_any_capture_can_be_opened():
    captures = CaptureSet(["missing.pcap", "good.pcap"])
    captures.check()
    assert not captures.failed


def test_check_reports_all_errors_but_the_last_and_raises_that_one():
    errors = []
    with pytest.raises(CaptureError, match=r"empty\.pcap"):
        CaptureSet(["missing.pcap", "empty.pcap"], report=errors.append).check()
    (error,) = errors
    assert "missing.pcap" in error


def test_check_each_raises_for_a_missing_capture_but_not_for_an_empty_one():
    with pytest.raises(CaptureError, match=r"missing\.pcap"):
        CaptureSet(["good.pcap", "empty.pcap", "missing.pcap"]).check_each()


# --- pipes and generators ---


@pytest.mark.usefixtures("capture_on_stdin")
def test_check_and_check_each_do_not_consume_a_pipe():
    captures = CaptureSet(["-"])
    captures.check()
    captures.check_each()
    assert data_of(captures.frames()) == [b"one", b"two"]


@pytest.mark.usefixtures("capture_on_stdin")
def test_second_pass_over_a_pipe_raises_capture_error():
    captures = CaptureSet(["-"])
    list(captures.frames())
    with pytest.raises(CaptureError, match="standard input: a pipe cannot be read twice"):
        list(captures.frames())


@pytest.mark.usefixtures("capture_on_stdin")
def test_before_waiting_attribute_is_called_before_a_pipe_is_read():
    positions = []
    captures = CaptureSet(["-"])
    captures.before_waiting = lambda: positions.append(sys.stdin.buffer.tell())
    list(captures.frames())
    assert set(positions) == {0, len(GOOD_CAPTURE)}


@pytest.mark.parametrize(
    ("sources", "expected"),
    [
        pytest.param([generator_source(can_be_read_again=True), "good.pcap"], True, id="generator that keeps frames"),
        pytest.param([generator_source(can_be_read_again=False)], False, id="generator that doesn't"),
        pytest.param([generator_source(can_be_read_again=True), "-"], False, id="standard input too"),
        pytest.param(["good.pcap"], False, id="no pipes"),
    ],
)
def test_has_only_repeatable_pipes_is_true_if_every_pipe_keeps_its_frames(sources, expected):
    assert CaptureSet(sources).has_only_repeatable_pipes == expected


def test_paths_that_a_generator_yields_after_its_packets_are_read_last():
    frames = list(CaptureSet([generator_source(later_captures=["good.pcap"])]).frames())
    assert [(frame.capture, frame.data) for frame in frames] == [(0, b"generated"), (1, b"one"), (1, b"two")]


# --- progress ---


def test_has_ended_is_true_once_all_frames_of_a_capture_have_been_yielded():
    Path("later.pcap").write_bytes(pcap_bytes([b"later"], seconds=START_SECONDS + 1))
    captures = CaptureSet(["good.pcap", "later.pcap"])
    first_has_ended = {frame.data: captures.has_ended(0) for frame in captures.frames()}
    assert first_has_ended == {b"one": False, b"two": False, b"later": True}


@pytest.mark.usefixtures("capture_on_stdin")
def test_show_progress_gets_the_bytes_read_from_files_every_1000_frames():
    large_capture = pcap_bytes([b"x"] * 1000)
    Path("large.pcap").write_bytes(large_capture)
    positions = []
    captures = CaptureSet(["good.pcap", "-", "large.pcap"], as_given=True)
    captures.show_progress = positions.append
    list(captures.frames())
    assert positions == [len(GOOD_CAPTURE) + len(large_capture)]


def test_keep_period_leaves_out_files_without_frames_in_the_period():
    Path("later.pcap").write_bytes(timed_pcap_bytes([(100, b"later")]))
    captures = CaptureSet(["good.pcap", "later.pcap"])
    captures.keep_period(START_SECONDS + 50, START_SECONDS + 150)
    assert data_of(captures.frames()) == [b"later"]


# --- advice if there are no messages ---


@pytest.mark.parametrize(
    ("counters", "ports", "expected"),
    [
        pytest.param(Counters(frames=2), [], "2 frames, but no UDP datagrams", id="no UDP"),
        pytest.param(Counters(frames=2), [7280], "2 frames, but no UDP datagrams", id="no UDP, with --port"),
        pytest.param(Counters(frames=2, unknown_inside={"GRE": 2}), [], "no readable UDP", id="unreadable tunnel"),
        pytest.param(Counters(datagrams=3, other=3), [], "specify its port with --port", id="other UDP"),
        pytest.param(Counters(datagrams=3), [7281, 7280], "port 7280, 7281 among 3 UDP", id="other UDP, with --port"),
    ],
)
def test_nothing_found_says_what_the_captures_contain_instead(counters, ports, expected):
    captures = CaptureSet(["good.pcap"])
    captures.counters = counters
    assert expected in captures.nothing_found(ports)


def test_nothing_found_prefers_the_counters_that_it_is_given():
    captures = CaptureSet(["good.pcap"])
    captures.counters.frames = 2
    assert "7 frames" in captures.nothing_found(counters=Counters(frames=7))
