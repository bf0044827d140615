# SPDX-License-Identifier: GPL-2.0-or-later
"""Decompresses gzip, zstd, xz, lz4 and bzip2 captures, which are recognized by their first bytes.

Memory use is bounded whatever the file contains: each decompressor either stops at a given output size, or is fed its
input in small pieces.
"""

import bz2
import lzma
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import zstandard
lazy from lz4.frame import LZ4FrameDecompressor  # few captures need it, and not every system has it

PIECE = 1 << 18
"""The output size in bytes at which a decompressor pauses, if it is able to."""
ZSTD_PIECE = 256
"""How many bytes we feed zstd at a time. It can't pause, and 4 bytes may decompress to 128 KiB."""
MAX_MEMORY = 1 << 27
"""The largest window or dictionary in bytes: the same limit as in the zstd program."""
OVER_LIMIT = f"needs more memory to decompress than the limit of {MAX_MEMORY >> 20} MiB (decompress it yourself first)"


class Damaged(Exception):
    """Compressed data cannot be read. The message, such as "is cut off", completes the sentence "the capture …"."""


class _Gzip:
    """A gzip decompressor with the interface of ``bz2.BZ2Decompressor``."""

    eof, needs_input, unused_data = False, True, b""

    def __init__(self) -> None:
        self._engine = zlib.decompressobj(31)  # the largest window (15), with a gzip header (16)

    def decompress(self, data: bytes, max_length: int) -> bytes:
        out = self._engine.decompress(self._engine.unconsumed_tail + data, max_length)
        self.eof, self.unused_data = self._engine.eof, self._engine.unused_data
        self.needs_input = not self._engine.unconsumed_tail and len(out) < max_length
        return out


class _Zstd:
    """A zstd decompressor with the interface of ``bz2.BZ2Decompressor``. It may return more than ``max_length``."""

    eof, needs_input, unused_data = False, True, b""

    def __init__(self) -> None:
        self._engine = zstandard.ZstdDecompressor(max_window_size=MAX_MEMORY).decompressobj()
        self._waiting, self._at = b"", 0

    def decompress(self, data: bytes, max_length: int) -> bytes:
        if data:
            self._waiting, self._at = self._waiting[self._at :] + data, 0
        end = self._at + ZSTD_PIECE
        out = self._engine.decompress(self._waiting[self._at : end])
        self._at, self.needs_input = end, end >= len(self._waiting)
        if self._engine.eof:
            self.eof, self.unused_data = True, self._engine.unused_data + self._waiting[end:]
        return out


def _lz4() -> Any:
    return LZ4FrameDecompressor()


_SKIPPABLE = [bytes([first]) + b"\x2a\x4d\x18" for first in range(0x50, 0x60)]
"""The magic numbers of the metadata frames that zstd and lz4 share (RFC 8878, 3.1.2). pzstd starts a file with one."""

DECOMPRESSORS: dict[bytes, Callable[[], Any]] = {
    b"\x1f\x8b": _Gzip,
    b"\x28\xb5\x2f\xfd": _Zstd,
    b"\xfd7zXZ\0": partial(lzma.LZMADecompressor, lzma.FORMAT_XZ, memlimit=MAX_MEMORY),
    b"\x04\x22\x4d\x18": _lz4,
    b"BZh": bz2.BZ2Decompressor,
    **dict.fromkeys(_SKIPPABLE, _Zstd),
}
"""For each magic number, a function that creates an object like ``bz2.BZ2Decompressor``."""
_LONGEST_MAGIC = max(map(len, DECOMPRESSORS))

_ERRORS = (zlib.error, lzma.LZMAError, zstandard.ZstdError, OSError, EOFError, RuntimeError, ValueError, MemoryError)


def magic_of(start: bytes) -> bytes:
    """Return the magic number of a compressed file, or ``b""`` for others. ``start``: the first bytes of the file."""
    return next((magic for magic in DECOMPRESSORS if start.startswith(magic)), b"")


def decompressed(
    magic: bytes,
    start: bytes,
    more: Callable[[], bytes],
    captures: tuple[bytes, ...] = (),
    on_trailing_bytes: Callable[[], None] = lambda: None,
) -> Iterator[bytes]:
    """Yield the decompressed bytes of a file in pieces. Several compressed streams in a row are read as one.

    ``magic``: the result of ``magic_of``. ``start``: the bytes that were read already. ``more``: returns the next ones,
    or ``b""`` at the end. ``captures``: the magic numbers of uncompressed captures.

    Raises Damaged if the file is cut off or damaged, and ImportError if lz4 is not installed.
    """
    data = start
    while magic:
        decompressor = DECOMPRESSORS[magic]()
        while not decompressor.eof:
            if not data and decompressor.needs_input:
                data = more()
                if not data:
                    raise Damaged("is cut off")
            try:
                piece = decompressor.decompress(data, max_length=PIECE)
            except _ERRORS as error:
                # Neither zstd nor xz has an exception class for this.
                is_over_limit = "too much memory" in str(error) or "Memory usage limit" in str(error)
                raise Damaged(OVER_LIMIT if is_over_limit else "is damaged") from None
            data = b""
            if piece:
                yield piece
        # Read enough to see whether another stream follows. xz and gzip allow zeros as padding before it.
        data = (decompressor.unused_data or b"").lstrip(b"\0")
        while len(data) < _LONGEST_MAGIC and (chunk := more()):
            data = (data + chunk).lstrip(b"\0")
        last_magic, magic = magic, magic_of(data)
    # Trailing bytes, such as a message from ssh, are harmless unless more of the capture is behind them.
    while 0 < len(data) < PIECE and (chunk := more()):
        data += chunk
    if DECOMPRESSORS.get(last_magic) is _Gzip:
        last_magic += b"\x08"  # its only compression method, because two bytes often occur by chance
    if any(marker in data for marker in (last_magic, *captures)):
        raise Damaged("is damaged")
    if data:
        on_trailing_bytes()
