# SPDX-License-Identifier: GPL-2.0-or-later
"""Recognizing a capture behind text, such as an SSH banner, and the advice for files that aren't captures."""

import gzip
import io
import shutil
import subprocess
import tarfile

import pytest

from scapy_chitchat.capture import CaptureError, CaptureFile
from scapy_chitchat.capture.files import feed
from tests.support.captures import UNUSUAL_CAPTURES
from tests.support.small_captures import SlowPipe, frames_in

PCAP_PATH = UNUSUAL_CAPTURES / "vlan.pcap"
PCAP = PCAP_PATH.read_bytes()
PCAPNG = (UNUSUAL_CAPTURES / "ng-2sect-le-be.pcapng").read_bytes()
SNOOP_HEADER = b"snoop\0\0\0\0\0\0\2"

both_formats = pytest.mark.parametrize("capture", [PCAP, PCAPNG], ids=["pcap", "pcapng"])

BANNERS = {
    "tcpdump's messages": b"dropped privs to tcpdump\ntcpdump: listening on eth0, link-type EN10MB\n",
    "blank line": b"Welcome to build-7\n\nAuthorized use only.\n",
    "only a line break": b"\n",
    "tabs and colours": b"\x1b[1;31m\tWARNING\x1b[0m\a\x0c\r\n",
    "UTF-8 with a byte-order mark": "\ufeffZugriff nur für Befugte ╔══╗\n".encode(),
    "Latin-1": "Accès réservé\n".encode("latin-1"),
    "no final line break": b"Password: ",
    "line breaks that spell pcapng's magic number": b"\n\r\r\nWelcome\r\r\n\r\r\n",
    "bzip2's magic number in a word": b"host BZh9\n",
    "longest allowed": b"x" * feed.MAX_TEXT,
}


@pytest.fixture
def text_timeout_expired(monkeypatch):
    """Pretend that a pipe has already been delivering text for too long."""
    monkeypatch.setattr(feed, "_MAX_TEXT_SECONDS", -1)


def tar_archive():
    output = io.BytesIO()
    with tarfile.open(fileobj=output, mode="w") as archive:
        archive.add(PCAP_PATH, "capture.pcap")
    return output.getvalue()


@both_formats
@pytest.mark.parametrize("banner", BANNERS)
def test_text_before_a_capture_is_skipped(banner, capture, tmp_path):
    path = tmp_path / "capture"
    path.write_bytes(BANNERS[banner] + capture)
    with CaptureFile(path) as file:
        assert list(file) == frames_in(capture)


@both_formats
def test_capture_behind_text_is_found_wherever_a_pipe_splits_its_header(capture):
    for banner_length in range(1, 30):
        pipe = SlowPipe(b"x" * banner_length + capture, chunk_size=5)
        assert list(CaptureFile(pipe)) == frames_in(capture), banner_length


def test_banner_does_not_make_a_live_pipe_wait_for_more_than_the_header():
    pipe = SlowPipe(b"Welcome\n" + PCAP, chunk_size=1)
    CaptureFile(pipe)
    assert pipe.tell() < 50  # the banner and the header take 32 bytes, and we search 12 bytes at a time


@pytest.mark.parametrize("junk", [b"text\0", b"\xe2\xb9:d\xee"], ids=["control character", "invalid UTF-8"])
def test_binary_data_before_a_capture_is_not_skipped(junk):
    with pytest.raises(CaptureError, match="not a pcap or pcapng capture"):
        frames_in(junk + PCAP)


def test_large_text_file_is_not_read_to_its_end():
    log = io.BytesIO(b"x" * 4 * feed.MAX_TEXT)
    with pytest.raises(CaptureError, match="this is text"):
        CaptureFile(log)
    assert log.tell() < 2 * feed.MAX_TEXT


@pytest.mark.usefixtures("text_timeout_expired")
def test_pipe_that_keeps_printing_text_is_rejected_after_about_4_kib():
    pipe = SlowPipe(b"12:00:01 IP 10.0.0.1.7280 > 10.0.0.2.7280: UDP\n" * 10_000, chunk_size=100)
    with pytest.raises(CaptureError, match="this is text"):
        CaptureFile(pipe)
    assert pipe.tell() < 5000


@pytest.mark.usefixtures("text_timeout_expired")
def test_banner_of_up_to_4_kib_is_skipped_however_long_it_takes():
    pipe = SlowPipe(b"x" * 4096 + PCAP, chunk_size=64)
    assert list(CaptureFile(pipe)) == frames_in(PCAP)


@pytest.mark.parametrize(
    ("data", "advice"),
    [
        pytest.param(PCAP.decode("cp437").encode("utf-16"), "PowerShell", id="pcap saved as UTF-16"),
        pytest.param(PCAP.decode("utf-8", "replace").encode(), "PowerShell", id="pcap saved as UTF-8"),
        pytest.param(b"12:00:01 IP 10.0.0.1.7280 > 10.0.0.2.7280: UDP\n", "this is text; use -w", id="tcpdump's text"),
        pytest.param(b'[{"_index": "packets-2026-11-25"}]\n', "this is text", id="tshark's JSON"),
        pytest.param("My notes\r\n".encode("utf-16"), "this is text", id="UTF-16 text"),
        pytest.param(b"\n\r\r\nMy notes", "this is text", id="text that starts with pcapng's magic number"),
        pytest.param(tar_archive(), "this is an archive, so unpack it", id="tar"),
        pytest.param(gzip.compress(tar_archive()), "this is an archive", id="tar.gz"),
        pytest.param(b"PK\x03\x04\x14\0\0\0", "this is an archive", id="zip"),
        pytest.param(SNOOP_HEADER, "so convert it with editcap", id="snoop"),
        pytest.param(gzip.compress(SNOOP_HEADER), "so decompress it, and convert it", id="snoop.gz"),
    ],
)
def test_error_says_what_a_file_is_if_it_is_not_a_capture(data, advice):
    with pytest.raises(CaptureError, match=advice):
        CaptureFile(io.BytesIO(data))


@pytest.mark.parametrize(
    "data",
    [bytes(range(256)), b"\x7fELF\2\1\1\0" * 9, b"Welcome\n" + SNOOP_HEADER],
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
    subprocess.run(["editcap", "-F", file_format, PCAP_PATH, foreign], check=True)
    with pytest.raises(CaptureError, match="editcap"):
        CaptureFile(foreign)
    subprocess.run(["editcap", foreign, converted], check=True)
    assert [frame.data for frame in frames_in(converted.read_bytes())] == [frame.data for frame in frames_in(PCAP)]
