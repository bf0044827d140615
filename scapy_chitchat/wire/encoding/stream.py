# SPDX-License-Identifier: GPL-2.0-or-later
"""Compresses and decompresses blocks with the same two zstd calls as a chitchat node.

A node compresses with ``ZSTD_compress2`` into a buffer as long as the block. If that fails, the block stays as it is.
zstd needs spare room in the buffer, so the sizes alone do not show whether it fails. A node decompresses with
``ZSTD_decompressDCtx`` into 65,535 bytes. Other zstd functions treat unusual frames differently.

The cffi bindings of python-zstandard have both calls. They come with libzstd 1.6.0, and a node has either that or
1.5.7, depending on its lock file. Both write the same bytes, but 1.5.7 reads a few more crafted blocks (see
``decompress_leniently``).

Each thread has its own contexts and output buffer, because the calls release the interpreter lock.
"""

import re
import threading
from typing import Any

import zstandard.backend_cffi as zstd

from scapy_chitchat.util.shell import install_command
from scapy_chitchat.wire.encoding import legacy_zstd
from scapy_chitchat.wire.encoding.legacy_zstd import LegacyFrame
from scapy_chitchat.wire.protocol import BLOCK_SIZE, MAX_BLOCK_OUTPUT, ZSTD_LEVEL, BlockType

ffi: Any = zstd.ffi  # type: ignore[attr-defined]
lib: Any = zstd.lib  # type: ignore[attr-defined]


class UnpackError(ValueError):
    """A block cannot be decompressed; the message says why."""


class UnpackerMissing(UnpackError):
    """We have no decoder for a block that a node might accept. If there is one to install, the message says so."""


class _Contexts(threading.local):
    def __init__(self) -> None:
        self.output: Any = ffi.new("char[]", MAX_BLOCK_OUTPUT)
        self.view: Any = ffi.buffer(self.output)
        self.reader: Any = ffi.gc(lib.ZSTD_createDCtx(), lib.ZSTD_freeDCtx)
        self.writer: Any = ffi.gc(lib.ZSTD_createCCtx(), lib.ZSTD_freeCCtx)
        lib.ZSTD_CCtx_setParameter(self.writer, lib.ZSTD_c_compressionLevel, ZSTD_LEVEL)


_contexts = _Contexts()
_read = lib.ZSTD_decompressDCtx
_write = lib.ZSTD_compress2


def decompress_block(data: bytes) -> bytes:
    """Return the decompressed data of a block: up to 65,535 bytes.

    Raises UnpackError if a node would fail too, and its subclass UnpackerMissing if we can't tell.
    """
    contexts = _contexts
    size = _read(contexts.reader, contexts.output, MAX_BLOCK_OUTPUT, data, len(data))
    if size > MAX_BLOCK_OUTPUT:  # libzstd's error codes are the highest values of size_t
        if legacy_zstd.MAGIC.search(data):
            return _decompress_frame_by_frame(data)
        raise _unpack_error(size)
    return contexts.view[:size]  # type: ignore[no-any-return]


def _unpack_error(code: int) -> UnpackError:
    return UnpackError(ffi.string(lib.ZSTD_getErrorName(code)).decode())


DISPUTED_ERROR = "Data corruption detected"
"""libzstd's error for the blocks that its releases disagree about."""

_WINDOW_AT = 5
"""The offset of a frame's window size, which follows the magic number and the descriptor (RFC 8878, 3.1.1.1)."""
_SINGLE_SEGMENT = 0x20
"""The descriptor's flag for a frame that has no window size."""
_WIDE_WINDOW = 0x38
"""The code for a window of 128 KiB, which no zstd block can exceed."""


def decompress_leniently(data: bytes) -> bytes:
    """Like ``decompress_block``, but also read what only a node with libzstd 1.5.7 can read.

    Unlike 1.5.7, our libzstd rejects a zstd block that is larger than its frame's window, so we try again with wider
    windows. That also reads a few blocks that every node rejects, so don't use it to decide whether a message is valid.
    """
    try:
        return decompress_block(data)
    except UnpackError as error:
        if DISPUTED_ERROR not in str(error):
            raise
    try:
        return decompress_block(b"".join(_with_wide_window(frame) for frame, _ in _split_frames(data)))
    except UnpackerMissing:
        raise
    except UnpackError:  # the frames that we have changed can't prove that the real ones are invalid
        raise UnpackError(DISPUTED_ERROR) from None


def _with_wide_window(frame: bytes) -> bytes:
    if not frame.startswith(zstd.FRAME_HEADER):  # a skippable or legacy frame
        return frame
    if frame[_WINDOW_AT - 1] & _SINGLE_SEGMENT:
        return frame
    widened = bytearray(frame)
    widened[_WINDOW_AT] = max(frame[_WINDOW_AT], _WIDE_WINDOW)
    return bytes(widened)


def frame_size(data: bytes) -> int | None:
    """Return the size of the zstd frame at the start of ``data``, or None if it is malformed or incomplete."""
    size: int = lib.ZSTD_findFrameCompressedSize(data, len(data))
    return size if size <= len(data) else None


def _decompress_frame_by_frame(data: bytes) -> bytes:
    """Decompress a block that may have legacy frames, which nodes can read but the libzstd of zstandard can't."""
    contexts = _contexts
    output = b""
    unreadable: UnpackerMissing | None = None
    for frame, legacy in _split_frames(data):
        room = MAX_BLOCK_OUTPUT - len(output)
        if legacy:
            try:
                output += _decompress_legacy(legacy, room)
            except UnpackerMissing as error:
                unreadable = unreadable or error  # keep going, because a later frame may show that the block is invalid
            continue
        size = _read(contexts.reader, contexts.output, room, frame, len(frame))
        if size > room:
            raise _unpack_error(size)
        output += contexts.view[:size]
    if unreadable:
        raise unreadable
    return output


def _split_frames(data: bytes) -> list[tuple[bytes, LegacyFrame | None]]:
    """Return the bytes of each frame, and its layout if it is a legacy one. Raises UnpackError if a node would fail."""
    frames = []
    start = 0
    while start < len(data):
        try:
            legacy = legacy_zstd.legacy_frame_at(data, start)
        except ValueError as error:
            raise UnpackError(str(error)) from None
        size = legacy.end - start if legacy else lib.ZSTD_findFrameCompressedSize(data[start:], len(data) - start)
        if size > len(data):
            raise _unpack_error(size)
        frames.append((data[start : start + size], legacy))
        start += size
    return frames


def _decompress_legacy(frame: LegacyFrame, room: int) -> bytes:
    """Decompress a legacy frame into at most ``room`` bytes with the optional cramjam. Raises UnpackError."""
    what = f"this is a legacy zstd frame (version 0.{frame.version})"
    unsupported = UnpackerMissing(f"{what} that scapy-chitchat cannot decompress, although a node might")
    if frame.version not in legacy_zstd.STREAMING_HEADERS:
        raise unsupported
    try:
        import cramjam
    except ImportError:
        raise UnpackerMissing(f"{what}: run {install_command('cramjam')} to read it") from None

    output = bytearray(room)
    try:
        size = cramjam.zstd.decompress_into(frame.for_streaming(), output)
    except cramjam.DecompressionError as error:
        # If cramjam is linked to a libzstd without this format, it fails even for an empty frame.
        try:
            cramjam.zstd.decompress(frame._replace(blocks=()).for_streaming())
        except cramjam.DecompressionError:
            raise unsupported from None
        raise UnpackError(str(error)) from None
    return bytes(output[:size])


def compress_block(data: bytes) -> tuple[BlockType, bytes]:
    """Return type and data of a block as a node writes it: uncompressed if zstd needs a buffer longer than ``data``."""
    contexts = _contexts
    size = _write(contexts.writer, contexts.output, len(data), data, len(data))
    if size > len(data):
        return BlockType.Uncompressed, data
    return BlockType.Compressed, contexts.view[:size]


def frame_start(size: int, packed: int) -> bytes:
    """Return the headers at the start of data that a node compressed from ``size`` to ``packed`` bytes (RFC 8878)."""
    # The frame header is a descriptor byte followed by the content size. A two-byte size counts from 256.
    header = b"\x20%c" % size if size < 256 else b"\x60" + (size - 256).to_bytes(2, "little")
    block_size = max(packed - len(header) - 7, 0)  # without the magic number (4 bytes) and the block header (3)
    block_header = block_size << 3 | 0b101  # the frame's last block, compressed
    return b"\x28\xb5\x2f\xfd" + header + block_header.to_bytes(3, "little")


_FRAME = re.compile(rb"\xb5\x2f\xfd(?:\x20(.)|\x60(..))?", re.DOTALL)


def unpacked_size(data: bytes) -> int:
    """Return an upper bound on the decompressed size of a datagram's blocks, without decompressing them."""
    total = 0
    for one_byte_size, two_byte_size in _FRAME.findall(data):
        if one_byte_size:
            total += one_byte_size[0]
        elif two_byte_size:
            total += 256 + int.from_bytes(two_byte_size, "little")
        else:
            total += MAX_BLOCK_OUTPUT  # the frame doesn't state its size the way a node would
    return total


def split_stream(stream: bytes) -> list[tuple[BlockType, bytes]]:
    """Return the type and the data of each block that a node would make of a stream, except the closing block."""
    if 0 < len(stream) <= BLOCK_SIZE:  # nearly always
        return [compress_block(stream)]
    return [compress_block(stream[start : start + BLOCK_SIZE]) for start in range(0, len(stream), BLOCK_SIZE)]


def block_bytes(kind: int, data: bytes = b"") -> bytes:
    """Return the bytes of one block, given its type and its data. The last block of a stream has no data."""
    if kind == BlockType.NoMoreBlocks:
        return b"\0"
    return b"%c" % kind + len(data).to_bytes(2, "little") + data


def stream_bytes(stream: bytes) -> bytes:
    """Return the bytes of all blocks that a node would make of a stream of items, including the closing block."""
    return b"".join([*(block_bytes(*block) for block in split_stream(stream)), b"\0"])
