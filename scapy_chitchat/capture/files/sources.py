# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the captures on a command line, and reads their bytes from files, URLs, standard input or open streams.

Reading never waits for more bytes than it needs, so messages from a live capture are shown as they arrive. A failed
read looks like the end of the source. The parser then calls ``Feed.error``, which adds the reason and the last frame.
"""

from __future__ import annotations

import glob
import io
import os
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from itertools import chain
from math import inf
from typing import IO, TypeAlias

from scapy_chitchat.capture.files.compression import Damaged, decompressed, magic_of
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.files.pipes import PipeReader
from scapy_chitchat.capture.files.remote import RemoteFile, is_remote, remote_files
from scapy_chitchat.util.shell import install_command

Source: TypeAlias = "str | os.PathLike[str] | IO[bytes]"
"""A path, ``-`` for standard input, or an open binary stream."""

CHUNK = 1 << 18
"""How many bytes are read at a time."""
MAX_COMPRESSION_LAYERS = 4
"""How many layers of compression we unpack, as in a gzip file inside a gzip file."""
LONGEST_MAGIC = 6
"""How many of the first bytes show the format of a file."""
_MAX_WAIT = 60.0
"""The longest single wait for a pipe, in seconds. A deadline may be further away than system calls accept."""


class CaptureError(Exception):
    """Raised when all or part of a capture can't be read. The one-line error message includes the file name."""


class CutOff(CaptureError):
    """A capture is empty or ends in the middle of a frame, which is normal if it is still being written."""


class TimeIsUp(BaseException):
    """The deadline for reading a pipe or a generator has passed.

    Like KeyboardInterrupt, it isn't an Exception, because it has to get past the error handling in a user's generator.
    """


_outer_deadline = ContextVar("outer_deadline", default=inf)


@contextmanager
def pipe_deadline(deadline: float) -> Iterator[None]:
    """Set a deadline for all pipes that are read within the block, such as by ``read_messages`` inside a generator."""
    token = _outer_deadline.set(min(deadline, _outer_deadline.get()))
    try:
        yield
    finally:
        _outer_deadline.reset(token)


class FramesInMemory(str):
    """A capture that isn't a file. It subclasses str, with its name as the value, so that it can go where paths go."""

    frames: Iterable[Frame]


class GeneratorSource(FramesInMemory):
    """A capture whose frames come from a generator while it is being read. It counts as a pipe."""

    can_be_read_again: bool
    later_captures: list[Source]
    """The paths and lists that the generator yielded after its packets. They are known once its frames have ended."""


THROUGH_TERMINAL = "this capture went through a terminal, which corrupted it; leave out -t (docker exec, kubectl exec)"
"""The error for a capture in which each LF was replaced by CR LF."""


def name_of(source: Source) -> str:
    """Return the name of a source for messages to the user."""
    return "standard input" if source == "-" else str(getattr(source, "name", source))


def is_pipe(source: Source) -> bool:
    """Return True if a source may be live: standard input, an open stream, a generator, or a pipe with a path."""
    if source == "-" or isinstance(source, GeneratorSource) or not isinstance(source, (str, os.PathLike)):
        return True
    return os.path.exists(source) and not (os.path.isfile(source) or os.path.isdir(source))


class Feed:
    """Reads the bytes of a file, a URL, standard input or an open stream, decompressed if needed.

    Raises CaptureError if the source cannot be opened.
    """

    def __init__(self, source: Source, before_waiting: Callable[[], None] | None = None, deadline: float = inf) -> None:
        """Open the source, and read its first bytes. The arguments are those of CaptureFile."""
        self.name = name_of(source)
        self.linktype: int | None = None
        """The link type of the first interface, once the reader of the format has found it."""
        self._before_waiting = before_waiting if before_waiting and is_pipe(source) else None
        self.size: int | None = None
        """The size of the file on disk, before any decompression. None if the source isn't a regular file."""
        self.failure = ""
        """Why reading ended early, such as "is damaged". Empty if it didn't."""
        self._opened: IO[bytes] | None = None
        self._surplus = b""
        """The bytes that ``skip`` read beyond what it had to skip."""
        self._deadline = deadline
        can_time_out = is_pipe(source) and sys.platform != "win32"
        has_deadline = can_time_out and self._time_left() < inf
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
        self.start = self.more(b"", LONGEST_MAGIC)
        """The first bytes, decompressed."""
        self._decompress()

    def _time_left(self) -> float:
        return min(self._deadline, _outer_deadline.get()) - time.perf_counter()

    def _read_in_time(self, pipe: PipeReader, size: int) -> bytes:
        """Return the next bytes of a pipe, or raise TimeIsUp."""
        while (left := self._time_left()) > 0:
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

    def _decompress(self) -> None:
        """Add a decompressor for each layer of compression that the first bytes reveal."""
        for _ in range(MAX_COMPRESSION_LAYERS):
            magic = magic_of(self.start)
            if not magic:
                return
            pieces = decompressed(magic, self.start, partial(self._read, CHUNK))
            self._read = lambda _size, pieces=pieces: next(pieces, b"")  # the default binds this layer's iterator
            self._reads_ahead = True
            try:
                self.start = self.more(b"", LONGEST_MAGIC)
            except ImportError:
                self.close()
                raise CaptureError(
                    f"{self.name}: the capture is compressed with lz4: run {install_command('lz4')} to read it"
                ) from None
        if magic_of(self.start):
            self.close()
            raise CaptureError(f"{self.name}: the file has more than {MAX_COMPRESSION_LAYERS} layers of compression")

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
    except (OSError, AttributeError):  # a buffer around something else, such as a member of a tar archive
        return None


def _open_at_once(path: str, flags: int) -> int:
    """Return the descriptor of a named pipe, even if no writer has opened it yet."""
    descriptor = os.open(path, flags | os.O_NONBLOCK)
    os.set_blocking(descriptor, True)
    return descriptor


def expand(names: Iterable[str]) -> list[str]:
    """Expand file names, folders, URLs and patterns such as ``*.pcap`` into a list of captures, as the commands do.

    Raises CaptureError if a folder contains no captures, or if a pattern matches nothing.
    """
    found: list[str] = []
    for name in names:
        if not name:
            raise CaptureError("the capture's file name is empty: check for an unset shell variable")
        missing = "no file matches"
        if is_remote(name):
            try:
                new = remote_files(name)
            except OSError as error:
                raise CaptureError(f"{name}: {error}") from None
        elif name != "-" and os.path.isdir(name):
            new = _captures_in(name)
            missing = "no captures in this folder"
        elif glob.has_magic(name) and not os.path.lexists(name):
            matched = sorted(glob.glob(name, recursive=True))
            inside = (_captures_in(path) if os.path.isdir(path) else [path] for path in matched)
            new = list(dict.fromkeys(chain.from_iterable(inside)))  # ** matches a folder and its files
        else:
            new = [name]
        if not new:
            raise CaptureError(f"{name}: {missing}")
        found += new
    return found


CAPTURE_MAGICS = tuple(
    bytes.fromhex(magic)
    for magic in ("d4c3b2a1", "a1b2c3d4", "4d3cb2a1", "a1b23c4d", "34cdb2a1", "a1b2cd34", "0a0d0d0a")
)
"""The first bytes of captures: pcap in both byte orders with micro- and nanoseconds, modified pcap, pcapng."""


def _captures_in(folder: str) -> list[str]:
    inside = sorted(os.path.join(folder, file) for file in os.listdir(folder) if not file.startswith("."))
    return list(filter(is_capture, inside))


def is_capture(path: str) -> bool:
    """Return True if ``path`` is a regular file that starts like a capture, after decompression if necessary."""
    if not os.path.isfile(path):
        return False
    try:
        feed = Feed(path)
    except CaptureError:
        return False
    feed.close()
    return feed.start.startswith(CAPTURE_MAGICS)
