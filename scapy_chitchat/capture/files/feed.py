# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads the bytes of a capture from a file, a URL, standard input or an open stream.

Reading never waits for more bytes than it needs, so messages from a live capture are shown as they arrive. A failed
read looks like the end of the source. The parser then calls ``Feed.error``, which adds the reason and the last frame.
"""

import io
import os
import sys
import time
from collections.abc import Callable
from functools import partial
from math import inf
from typing import IO

from scapy_chitchat.capture.files.compression import OVER_LIMIT, Damaged, decompressed, magic_of
from scapy_chitchat.capture.files.pipes import PipeReader
from scapy_chitchat.capture.files.recognition import (
    PCAP_MAGICS,
    PCAPNG_MAGIC,
    SIGNATURE_SIZE,
    capture_offset,
    ends_like_text,
    text_length,
    why_not_a_capture,
)
from scapy_chitchat.capture.files.remote import RemoteFile, is_remote
from scapy_chitchat.capture.files.runs import Runs
from scapy_chitchat.capture.files.sources import (
    CaptureError,
    CutOff,
    Deadline,
    EmptyFile,
    FramesInMemory,
    Source,
    TimeIsUp,
    is_pipe,
    name_of,
    time_left,
)
from scapy_chitchat.util.shell import install_command

CHUNK = 1 << 18
"""How many bytes are read at a time."""
MAX_COMPRESSION_LAYERS = 4
"""How many layers of compression we unpack, as in a gzip file inside a gzip file."""
MAX_TEXT = 1 << 20
"""How many bytes of text may precede a capture. The limit saves us from reading all of a large log file."""
_SAMPLE_SIZE = 4096
"""How many bytes we look at to say what a file is if it isn't a capture."""
_MAX_TEXT_SECONDS = 2.0
"""A pipe that keeps delivering text for this long isn't showing a banner. More likely, tcpdump was run without -w."""
_MAX_WAIT = 60.0
"""The longest single wait for a pipe, in seconds. A deadline may be further away than system calls accept."""


class Feed:
    """Reads the bytes of a capture from a file, a URL, standard input or an open stream, decompressed if needed.

    Raises CaptureError if the source cannot be opened, or isn't a capture.
    """

    def __init__(
        self, source: Source, before_waiting: Callable[[], None] | None = None, deadline: float | Deadline = inf
    ) -> None:
        """Open the source, and read up to the start of the capture. The arguments are those of CaptureFile."""
        self.name = name_of(source)
        self.linktype: int | None = None
        """The link type of the first interface, once the reader of the format has found it."""
        self.runs = Runs()
        """Tells the pcap or pcapng reader when it may skip records. Replace this before the first frame is read."""
        self._is_pipe = is_pipe(source)
        self._before_waiting = before_waiting if self._is_pipe else None
        self.size: int | None = None
        """The size of the file on disk, before any decompression. None if the source isn't a regular file."""
        self.failure = ""
        """Why reading ended early, such as "is damaged". Empty if it didn't."""
        self.has_trailing_bytes = False
        """True once reading has ended at bytes that follow the compressed data."""
        self._opened: IO[bytes] | None = None
        self._surplus = b""
        """The bytes that ``skip`` read beyond what it had to skip."""
        self._deadline = deadline
        can_time_out = self._is_pipe and sys.platform != "win32"
        has_deadline = can_time_out and time_left(self._deadline) < inf
        stream = self._open(source, waits_for_writer=not has_deadline)
        # Without read1() we can't read ahead: the stream may be a pipe, and read() waits for the full size.
        self._reads_ahead = hasattr(stream, "read1")
        self._read = getattr(stream, "read1", stream.read)
        self.pipe: PipeReader | None = None
        """None unless the source is a pipe that we can wait for with a timeout."""
        descriptor = _descriptor_of(stream) if can_time_out else None
        if descriptor is not None:
            self.pipe = PipeReader(descriptor, self._read)
            self._read = partial(self._read_in_time, self.pipe)
        self.start = b""
        """The first bytes of the capture."""
        if isinstance(source, FramesInMemory):
            return
        try:
            self.start = self._find_capture()
        except CaptureError:
            self.close()
            raise

    def _read_in_time(self, pipe: PipeReader, size: int) -> bytes:
        """Return the next bytes of a pipe, or raise TimeIsUp."""
        while (left := time_left(self._deadline)) > 0:
            timeout = None if left == inf else min(left, _MAX_WAIT)
            data = pipe.read(size, timeout)
            if data is not None:
                return data
        self.close()
        raise TimeIsUp

    def _open(self, source: Source, *, waits_for_writer: bool) -> IO[bytes] | RemoteFile:
        if isinstance(source, FramesInMemory):
            return io.BytesIO()
        if source == "-":
            return sys.stdin.buffer
        if not isinstance(source, (str, os.PathLike)):
            return source
        try:
            if is_remote(source):
                return RemoteFile(str(source))
            self._opened = open(source, "rb", opener=None if waits_for_writer else _open_at_once)  # noqa: SIM115
            self.size = os.fstat(self._opened.fileno()).st_size if self._opened.seekable() else None
        except OSError as error:
            raise CaptureError(f"{self.name}: {error.strerror or error}") from None
        return self._opened

    def _find_capture(self) -> bytes:
        """Skip any text, undo any compression, and return the first bytes of the capture. Raises CaptureError.

        This is the only place that decides whether something is a capture.
        """
        for layers in range(MAX_COMPRESSION_LAYERS + 1):
            try:
                start = self._skip_text(is_compressed=layers > 0)
            except ImportError:
                raise CaptureError(
                    f"{self.name}: the capture is compressed with lz4: run {install_command('lz4')} to read it, "
                    "or unpack it with lz4 -d"
                ) from None
            magic = magic_of(start)
            if not magic:
                return start
            more = partial(self._read, CHUNK)
            pieces = decompressed(magic, start, more, (*PCAP_MAGICS, PCAPNG_MAGIC), self._note_trailing_bytes)
            self._read = lambda _size, pieces=pieces: next(pieces, b"")  # the default binds this layer's iterator
            self._reads_ahead = True
        raise CaptureError(f"{self.name}: the file has more than {MAX_COMPRESSION_LAYERS} layers of compression")

    def _note_trailing_bytes(self) -> None:
        self.has_trailing_bytes = True

    def _skip_text(self, *, is_compressed: bool) -> bytes:
        """Return the first bytes of the capture or the compressed data that follows any text. Raises CaptureError."""
        start = self.more(b"", SIGNATURE_SIZE)
        if start.startswith(PCAP_MAGICS) or magic_of(start):
            return start

        data = bytearray(start)
        give_up_at = time.monotonic() + _MAX_TEXT_SECONDS if self._is_pipe else inf
        searched = 0  # the bytes before this offset are text, and no signature starts among them
        while True:
            recent = bytes(data[searched:])
            offset = capture_offset(recent)
            if offset is not None and ends_like_text(bytes(data[: searched + offset])):
                return recent[offset:]
            text_end = searched + text_length(recent)
            is_past_text = len(data) >= text_end + SIGNATURE_SIZE
            is_endless_text = text_end > MAX_TEXT or (text_end > _SAMPLE_SIZE and time.monotonic() > give_up_at)
            if is_past_text or is_endless_text:
                break
            chunk = self.more(b"", SIGNATURE_SIZE)
            if not chunk:
                break
            searched = max(text_end - SIGNATURE_SIZE, 0)
            data += chunk

        if data.startswith(PCAPNG_MAGIC) and text_end < len(data):
            return bytes(data)  # its header is damaged or cut off, which the parser will report
        raise self._not_a_capture(self.more(bytes(data), _SAMPLE_SIZE), is_compressed=is_compressed)

    def _not_a_capture(self, start: bytes, *, is_compressed: bool) -> CaptureError:
        if start:
            return CaptureError(f"{self.name}: {why_not_a_capture(start, is_compressed=is_compressed)}")
        if self.failure == OVER_LIMIT:
            return CaptureError(f"{self.name}: the file {OVER_LIMIT}")
        line = f"{self.name}: not a pcap or pcapng capture"
        if self.size == 0 or (is_compressed and not self.failure and not self.has_trailing_bytes):
            return EmptyFile(f"{line}: the file is empty")
        if self.failure:
            return CaptureError(f"{line}: the {'compressed file' if is_compressed else 'file'} {self.failure}")
        return CaptureError(line)

    def more(self, rest: bytes, needed: int) -> bytes:
        """Return ``rest`` followed by new bytes, at least ``needed`` in total. Fewer means the source has ended."""
        if self._surplus:
            rest, self._surplus = rest + self._surplus, b""
        parts = [rest]
        have = len(rest)
        if self._before_waiting and have < needed:
            self._before_waiting()
        try:
            while have < needed:
                missing = needed - have
                chunk = self._read(max(CHUNK, missing) if self._reads_ahead else missing)
                if not chunk:
                    break
                parts.append(chunk)
                have += len(chunk)
        except Damaged as error:
            self.failure = str(error)
        except OSError:
            self.failure = "cannot be read"
        return b"".join(parts)

    def skip(self, count: int) -> bool:
        """Skip ``count`` bytes of the source. Return False if it ends before that."""
        while count > 0:
            chunk = self.more(b"", min(count, CHUNK))
            if not chunk:
                return False
            self._surplus = chunk[count:]
            count -= len(chunk)
        return True

    def error(self, number: int, what: str = "") -> CaptureError:
        """Return the error for a capture that ends after frame ``number``. ``what``: why, such as "is damaged"."""
        if self.failure or what:
            return CaptureError(f"{self.name}: the capture {self.failure or what} after frame {number}")
        return CutOff(f"{self.name}: the capture is cut off after frame {number}")

    def position(self) -> int:
        """Return how many bytes of the capture file have been read, for a progress bar."""
        return self._opened.tell() if self._opened and self.size else 0

    def close(self) -> None:
        """Close the capture file, unless the caller opened it."""
        if self._opened:
            self._opened.close()


def _descriptor_of(stream: object) -> int | None:
    """Return the descriptor that shows when a stream has bytes to read, or None if it has no such descriptor."""
    if not isinstance(stream, (io.BufferedReader, io.FileIO)):
        return None
    try:
        return stream.fileno()
    except OSError, AttributeError:  # a buffer around something else, such as a member of a tar archive
        return None


def _open_at_once(path: str, flags: int) -> int:
    """Return the descriptor of a named pipe, even if no writer has opened it yet."""
    descriptor = os.open(path, flags | os.O_NONBLOCK)
    os.set_blocking(descriptor, True)
    return descriptor
