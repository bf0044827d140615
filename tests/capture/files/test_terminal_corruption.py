# SPDX-License-Identifier: GPL-2.0-or-later
"""Detecting a capture that went through a terminal, as with ``docker exec -t``, which turns each LF into CR LF."""

import pytest

from scapy_chitchat.capture import CaptureError
from scapy_chitchat.capture.files.recognition import THROUGH_TERMINAL
from tests.support import PCAPS
from tests.support.capture_files import START_SECONDS, pcap_bytes, pcap_header, pcap_record, section_block
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.small_captures import SlowPipe, frames_and_error, frames_in

PCAP, PCAPNG = UNUSUAL_CAPTURES / "vlan.pcap", UNUSUAL_CAPTURES / "ng-2sect-le-be.pcapng"
FRAME_WITH_LF = b"one\ntwo"
MAX_PLAUSIBLE_GAP = 10**7
"""Seconds between two records. A longer gap suggests that the second header is being read at the wrong offset."""


def through_terminal(data):
    return data.replace(b"\n", b"\r\n")


@pytest.mark.parametrize("path", [*sorted(PCAPS.glob("*.pcap")), PCAP, PCAPNG], ids=lambda path: path.name)
def test_capture_corrupted_by_a_terminal_raises_before_any_corrupt_frame(path):
    original = path.read_bytes()
    frames, error = frames_and_error(through_terminal(original))
    assert THROUGH_TERMINAL in str(error)
    assert frames == frames_in(original)[: len(frames)]


@pytest.mark.parametrize("path", [PCAP, PCAPNG], ids=["pcap", "pcapng"])
def test_terminal_corruption_is_reported_even_behind_a_banner(path):
    with pytest.raises(CaptureError, match=r"went through a terminal, .* leave out -t"):
        frames_in(through_terminal(b"Welcome\n\n" + path.read_bytes()))


def test_terminal_corruption_is_reported_for_a_pipe_that_delivers_single_bytes():
    capture = through_terminal(pcap_bytes([FRAME_WITH_LF] * 3))
    _, error = frames_and_error(SlowPipe(capture, chunk_size=1))
    assert THROUGH_TERMINAL in str(error)


@pytest.mark.parametrize(
    "next_record",
    [b"", pcap_record(b""), pcap_record(b"next", seconds=START_SECONDS + MAX_PLAUSIBLE_GAP, fraction=999_999)],
    ids=["no more records", "empty record", "latest plausible time"],
)
def test_terminal_is_blamed_if_removing_the_crs_makes_the_records_plausible(next_record):
    _, error = frames_and_error(through_terminal(pcap_header() + pcap_record(FRAME_WITH_LF) + next_record))
    assert THROUGH_TERMINAL in str(error)


@pytest.mark.parametrize(
    "next_record",
    [
        pytest.param(pcap_record(b"next", seconds=START_SECONDS + MAX_PLAUSIBLE_GAP + 1), id="months later"),
        pytest.param(pcap_record(b"next", fraction=1_000_000), id="a million microseconds"),
        pytest.param(pcap_record(b"next", original_length=3), id="more captured than sent"),
        pytest.param(pcap_record(b"next")[:5], id="half a header"),
    ],
)
def test_terminal_is_not_blamed_if_the_records_are_implausible_even_without_the_crs(next_record):
    _, error = frames_and_error(through_terminal(pcap_header() + pcap_record(FRAME_WITH_LF) + next_record))
    assert "cut off" in str(error)


def test_terminal_is_not_blamed_for_a_pcapng_header_in_the_middle_of_binary_data():
    _, error = frames_and_error(bytes(100) + through_terminal(section_block()))
    assert "not a pcap or pcapng capture" in str(error)


@pytest.mark.parametrize(
    "frames",
    [[b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"] * 3, [b"\r\n"], [b"", b"\r\n" * 9, b"a"]],
    ids=["HTTP", "only CR LF", "after an empty frame"],
)
def test_crlf_in_frames_is_not_mistaken_for_terminal_corruption(frames):
    assert [frame.data for frame in frames_in(pcap_bytes(frames, step=1))] == frames
