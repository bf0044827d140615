# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizing a capture behind text, and advice for files that aren't captures."""

import bz2
import gzip
import io
import lzma
import shutil
import subprocess

import lz4.frame
import pytest
import zstandard

from scapy_chitchat.capture import CaptureError, CaptureFile
from scapy_chitchat.capture.files import sources
from tests.support.captures import UNUSUAL_CAPTURES

PCAP = (UNUSUAL_CAPTURES / "vlan.pcap").read_bytes()
PCAPNG = (UNUSUAL_CAPTURES / "ng-2sect-le-be.pcapng").read_bytes()

BANNERS = {
    "blank line": b"Welcome to build-7\n\nAuthorized use only.\n",
    "only a line break": b"\n",
    "tabs and colours": b"\x1b[1;31m\tWARNING\x1b[0m\a\x0c\r\n",
    "UTF-8 with a byte-order mark": "\ufeffZugriff nur für Befugte ╔══╗\n".encode(),
    "Latin-1": "Accès réservé\n".encode("latin-1"),
    "no final line break": b"Password: ",
    "line breaks that spell pcapng's magic number": b"\n\r\r\nWelcome\r\r\n\r\r\n",
    "bzip2's magic number in a word": b"host BZh9\n",
    "longer than one read": b"Authorized use only.\n" * 20_000,
}


class SlowStream:
    """A pipe that delivers a few bytes at a time."""

    def __init__(self, data, piece_size):
        self._stream = io.BytesIO(data)
        self._piece_size = piece_size

    def read(self, size):
        return self._stream.read(min(size, self._piece_size))

    read1 = read

    def tell(self):
        return self._stream.tell()


def frames_in(data):
    return list(CaptureFile(io.BytesIO(data)))


@pytest.mark.parametrize("capture", [PCAP, PCAPNG], ids=["pcap", "pcapng"])
@pytest.mark.parametrize("banner", BANNERS)
def test_text_before_a_capture_is_skipped(banner, capture):
    assert frames_in(BANNERS[banner] + capture) == frames_in(capture)


@pytest.mark.parametrize(
    "compress",
    [gzip.compress, zstandard.compress, lzma.compress, lz4.frame.compress, bz2.compress],
    ids=["gzip", "zstd", "xz", "lz4", "bzip2"],
)
def test_text_is_skipped_both_outside_and_inside_compression(compress):
    assert frames_in(b"Welcome\n\n" + compress(b"tcpdump: listening\n" + PCAP)) == frames_in(PCAP)


@pytest.mark.parametrize("capture", [PCAP, PCAPNG], ids=["pcap", "pcapng"])
def test_capture_behind_text_is_found_wherever_a_pipe_splits_its_header(capture):
    for banner_length in range(1, 30):
        pipe = SlowStream(b"x" * banner_length + capture, piece_size=5)
        assert list(CaptureFile(pipe)) == frames_in(capture), banner_length


def test_banner_does_not_make_a_live_pipe_wait_for_more_than_the_header():
    pipe = SlowStream(b"Welcome\n" + PCAP + bytes(5000), piece_size=1)
    CaptureFile(pipe)
    assert pipe.tell() < 50


@pytest.mark.parametrize("junk", [b"text\0", b"\xe2\xb9:d\xee"], ids=["control character", "invalid UTF-8"])
def test_binary_data_before_a_capture_is_not_skipped(junk):
    with pytest.raises(CaptureError, match="not a pcap or pcapng capture"):
        frames_in(junk + PCAP)


def test_large_text_file_is_not_read_to_its_end():
    log = SlowStream(b"a line in a log\n" * 500_000, piece_size=1 << 16)
    with pytest.raises(CaptureError, match="this is text"):
        CaptureFile(log)
    assert log.tell() < 2 * sources.MAX_TEXT


def test_pipe_that_keeps_printing_text_is_refused_early(monkeypatch):
    monkeypatch.setattr(sources, "_MAX_TEXT_SECONDS", -1)  # the time is already up
    pipe = SlowStream(b"12:00:01 IP 10.0.0.1.7280 > 10.0.0.2.7280: UDP\n" * 10_000, piece_size=100)
    with pytest.raises(CaptureError, match="this is text"):
        CaptureFile(pipe)
    assert pipe.tell() < 5000


@pytest.mark.parametrize("capture", [PCAP, PCAPNG], ids=["pcap", "pcapng"])
def test_terminal_corruption_is_reported_even_behind_a_banner(capture):
    with pytest.raises(CaptureError, match="went through a terminal"):
        frames_in((b"Welcome\n\n" + capture).replace(b"\n", b"\r\n"))


def test_utf16_text_is_not_called_a_corrupted_capture():
    with pytest.raises(CaptureError, match="this is text"):
        frames_in("My notes\r\n".encode("utf-16"))


@pytest.mark.parametrize(
    "data",
    [bytes(range(256)), b"\x7fELF\2\1\1\0" * 9, b"Welcome\nsnoop\0\0\0\0\0\0\2"],
    ids=["binary", "program", "snoop behind a banner"],
)
def test_editcap_is_not_recommended_for_a_file_that_it_cannot_read(data):
    with pytest.raises(CaptureError) as raised:
        frames_in(data)
    assert "editcap" not in str(raised.value)


@pytest.mark.skipif(not shutil.which("editcap"), reason="needs editcap")
@pytest.mark.parametrize("file_format", ["snoop", "netmon1", "netmon2", "ngwsniffer_2_0", "ngsniffer", "visual"])
def test_editcap_converts_the_files_that_it_is_recommended_for(file_format, tmp_path):
    foreign, converted = tmp_path / "foreign", tmp_path / "converted"
    subprocess.run(["editcap", "-F", file_format, UNUSUAL_CAPTURES / "vlan.pcap", foreign], check=True)
    with pytest.raises(CaptureError, match="editcap"):
        CaptureFile(foreign)
    subprocess.run(["editcap", foreign, converted], check=True)
    assert [frame.data for frame in CaptureFile(converted)] == [frame.data for frame in frames_in(PCAP)]
