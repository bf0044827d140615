# SPDX-License-Identifier: GPL-2.0-or-later
"""What is no capture, or was one, is refused at once and named; what only looks like it is read."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import sys
import tarfile
from collections.abc import Callable, Iterator
from pathlib import Path

import lz4.frame
import pytest
import zstandard

from scapy_chitchat.capture import CaptureError, CaptureFile, Frame
from tests.support import PCAPS
from tests.support.capture_files import ETHERNET, pcap_bytes
from tests.support.captures import UNUSUAL_CAPTURES

SOUND = [*sorted(PCAPS.glob("*.pcap")), *sorted(UNUSUAL_CAPTURES.glob("*-le*.pcapng")), UNUSUAL_CAPTURES / "vlan.pcap"]


@pytest.mark.parametrize("path", SOUND, ids=lambda path: path.name)
def test_a_capture_that_went_through_a_terminal_is_named(path: Path) -> None:
    data = path.read_bytes()
    whole = list(CaptureFile(path))
    found: list[Frame] = []
    with pytest.raises(CaptureError, match=r"this capture went through a terminal, .* leave out -t"):
        found += CaptureFile(io.BytesIO(data.replace(b"\n", b"\r\n")))
    assert found == whole[: len(found)], "no frame is given that a terminal changed"


@pytest.mark.parametrize("frames", [[b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"] * 3, [b"\r\n"], [b"", b"\r\n" * 9, b"a"]])
def test_frames_of_text_did_not_go_through_a_terminal(frames: list[bytes]) -> None:
    assert [each.data for each in CaptureFile(io.BytesIO(pcap_bytes(frames, ETHERNET, step=1)))] == frames


def test_a_live_capture_is_shown_as_it_comes() -> None:
    """Frames with a line feed, too: nobody waits for the next frame to be sure that no terminal is in the way."""
    frames = [b"one", b"t\nwo", b"three"]
    data = pcap_bytes(frames, ETHERNET, step=1)
    asked = 0

    def parts() -> Iterator[bytes]:
        nonlocal asked
        at = 24
        yield data[:at]
        for frame in frames:
            asked += 1
            yield data[at : at + 16 + len(frame)]
            at += 16 + len(frame)

    class Pipe:
        def __init__(self) -> None:
            self._parts = parts()

        def read1(self, size: int) -> bytes:
            return next(self._parts, b"")

        read = read1

    for number, _ in enumerate(CaptureFile(Pipe()), 1):
        assert asked == number


PACKINGS: list[Callable[[bytes], bytes]] = [
    bytes,
    gzip.compress,
    zstandard.compress,
    lzma.compress,
    lz4.frame.compress,
    bz2.compress,
]


@pytest.mark.parametrize("pack", PACKINGS, ids=["plain", "gzip", "zstd", "xz", "lz4", "bzip2"])
@pytest.mark.parametrize(
    "start",
    [b"", pcap_bytes([], ETHERNET), pcap_bytes([b"one", b""], ETHERNET, step=1)],
    ids=["nothing", "a header", "two frames"],
)
def test_zeros_are_refused_before_they_are_unpacked(pack: Callable[[bytes], bytes], start: bytes) -> None:
    packed = io.BytesIO(pack(start + bytes(8 << 20)))
    found: list[Frame] = []
    with pytest.raises(CaptureError, match=r"not a pcap or pcapng capture|contains only zeros after frame"):
        found.extend(CaptureFile(packed))
    assert len(found) == (2 if b"one" in start else 0)


@pytest.mark.parametrize("pack", PACKINGS[1:], ids=["gzip", "zstd", "xz", "lz4", "bzip2"])
def test_a_damaged_compressed_file_is_not_called_cut_off(pack: Callable[[bytes], bytes]) -> None:
    damaged = io.BytesIO(pack(pcap_bytes([b"one"], ETHERNET))[:6] + b"\xff" * 100)
    with pytest.raises(CaptureError, match=r"not a pcap or pcapng capture: the compressed file is damaged$"):
        CaptureFile(damaged)


def test_captures_that_were_joined_byte_by_byte_are_read_one_behind_the_other() -> None:
    joined = pcap_bytes([b"one", b"two"], ETHERNET, step=1) + pcap_bytes([b"three"], ETHERNET, nanoseconds=True)
    frames = list(CaptureFile(io.BytesIO(joined)))
    assert [(each.number, each.data, each.decimals) for each in frames] == [
        (1, b"one", 6),
        (2, b"two", 6),
        (3, b"three", 9),
    ]


def test_without_lz4_one_sentence_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    packed = io.BytesIO(lz4.frame.compress(pcap_bytes([b"one"], ETHERNET)))
    monkeypatch.setitem(sys.modules, "lz4.frame", None)
    with pytest.raises(CaptureError, match=r"the capture is compressed with lz4: run .*pip install .*lz4 to read it$"):
        CaptureFile(packed)


@pytest.mark.parametrize("path", SOUND, ids=lambda path: path.name)
def test_lines_of_text_before_a_capture_are_passed_over(path: Path) -> None:
    said = b"dropped privs to tcpdump\ntcpdump: listening on eth0, link-type EN10MB\n"
    assert list(CaptureFile(io.BytesIO(said + path.read_bytes()))) == list(CaptureFile(path))


def _tar() -> bytes:
    """An archive with one capture."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as archive:
        archive.add(PCAPS / "v0-bad-cluster.pcap", "capture.pcap")
    return out.getvalue()


@pytest.mark.parametrize(
    ("data", "why"),
    [
        ("╘├▓í\x02".encode("utf-16"), "PowerShell"),
        (pcap_bytes([b"one"], ETHERNET).decode("utf-8", "replace").encode(), "PowerShell"),
        (b"12:00:01.123456 IP 10.0.0.1.7280 > 10.0.0.2.7280: UDP, length 60\n", "this is text; use -w"),
        (b'[{"_index": "packets-2026-11-25"}]\n', "this is text; use -w"),
        (_tar(), "this is an archive, so unpack it first"),
        (gzip.compress(_tar()), "this is an archive, so unpack it first"),
        (b"PK\x03\x04\x14\0\0\0", "this is an archive, so unpack it first"),
        (b"snoop\0\0\0\0\0\0\2", "convert it with editcap"),
    ],
    ids=["utf-16", "utf-8", "tcpdump's text", "json", "tar", "tar.gz", "zip", "snoop"],
)
def test_what_is_no_capture_is_named(data: bytes, why: str) -> None:
    with pytest.raises(CaptureError, match=why):
        CaptureFile(io.BytesIO(data))
