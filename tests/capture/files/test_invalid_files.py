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

VALID_CAPTURES = [
    *sorted(PCAPS.glob("*.pcap")),
    *sorted(UNUSUAL_CAPTURES.glob("*-le*.pcapng")),
    UNUSUAL_CAPTURES / "vlan.pcap",
]


@pytest.mark.parametrize("path", VALID_CAPTURES, ids=lambda path: path.name)
def test_capture_corrupted_by_a_terminal_raises_before_any_corrupt_frame(path: Path) -> None:
    data = path.read_bytes()
    whole = list(CaptureFile(path))
    found: list[Frame] = []
    with pytest.raises(CaptureError, match=r"this capture went through a terminal, .* leave out -t"):
        found += CaptureFile(io.BytesIO(data.replace(b"\n", b"\r\n")))
    assert found == whole[: len(found)], "no frame is given that a terminal changed"


@pytest.mark.parametrize("frames", [[b"GET / HTTP/1.1\r\nHost: a\r\n\r\n"] * 3, [b"\r\n"], [b"", b"\r\n" * 9, b"a"]])
def test_crlf_in_frames_is_not_mistaken_for_terminal_corruption(frames: list[bytes]) -> None:
    assert [each.data for each in CaptureFile(io.BytesIO(pcap_bytes(frames, ETHERNET, step=1)))] == frames


def test_frame_from_a_pipe_is_yielded_before_the_next_is_read() -> None:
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


COMPRESSORS: list[Callable[[bytes], bytes]] = [
    bytes,
    gzip.compress,
    zstandard.compress,
    lzma.compress,
    lz4.frame.compress,
    bz2.compress,
]


@pytest.mark.parametrize("pack", COMPRESSORS, ids=["plain", "gzip", "zstd", "xz", "lz4", "bzip2"])
@pytest.mark.parametrize(
    "start",
    [b"", pcap_bytes([], ETHERNET), pcap_bytes([b"one", b""], ETHERNET, step=1)],
    ids=["nothing", "a header", "two frames"],
)
def test_long_run_of_zeros_raises_capture_error(pack: Callable[[bytes], bytes], start: bytes) -> None:
    packed = io.BytesIO(pack(start + bytes(8 << 20)))
    found: list[Frame] = []
    with pytest.raises(CaptureError, match=r"not a pcap or pcapng capture|contains only zeros after frame"):
        found.extend(CaptureFile(packed))
    assert len(found) == (2 if b"one" in start else 0)


@pytest.mark.parametrize("pack", COMPRESSORS[1:], ids=["gzip", "zstd", "xz", "lz4", "bzip2"])
def test_corrupt_compressed_file_is_reported_as_damaged(pack: Callable[[bytes], bytes]) -> None:
    damaged = io.BytesIO(pack(pcap_bytes([b"one"], ETHERNET))[:6] + b"\xff" * 100)
    with pytest.raises(CaptureError, match=r"not a pcap or pcapng capture: the compressed file is damaged$"):
        CaptureFile(damaged)


def test_concatenated_pcap_files_are_read_as_one() -> None:
    joined = pcap_bytes([b"one", b"two"], ETHERNET, step=1) + pcap_bytes([b"three"], ETHERNET, nanoseconds=True)
    frames = list(CaptureFile(io.BytesIO(joined)))
    assert [(each.number, each.data, each.decimals) for each in frames] == [
        (1, b"one", 6),
        (2, b"two", 6),
        (3, b"three", 9),
    ]


def test_lz4_capture_without_the_lz4_package_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    packed = io.BytesIO(lz4.frame.compress(pcap_bytes([b"one"], ETHERNET)))
    monkeypatch.setitem(sys.modules, "lz4.frame", None)
    with pytest.raises(CaptureError, match=r"the capture is compressed with lz4: run .*pip install .*lz4 to read it$"):
        CaptureFile(packed)


@pytest.mark.parametrize("path", VALID_CAPTURES, ids=lambda path: path.name)
def test_tcpdump_messages_before_a_capture_are_skipped(path: Path) -> None:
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
def test_error_says_what_a_file_is_if_it_is_not_a_capture(data: bytes, why: str) -> None:
    with pytest.raises(CaptureError, match=why):
        CaptureFile(io.BytesIO(data))
