# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers for tests that read small captures, or single frames, from memory."""

import io

from scapy.layers.inet import IP, UDP, fragment
from scapy.packet import Packet, Raw

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureError, CaptureFile, Counters, Datagram, DatagramReader, Frame, Source, notes
from tests.support.capture_files import ETHERNET
from tests.support.packets import LARGE_SYN


def ip_fragments(ident: int = 7, payload: bytes = LARGE_SYN) -> list[bytes]:
    """Return the IPv4 fragments of a datagram, in order. Each but the last carries 1,400 bytes."""
    packet = IP(src="10.0.0.1", dst="10.0.0.2", id=ident) / UDP(sport=7280, dport=7281) / Raw(payload)
    return list(map(bytes, fragment(packet, 1400)))


def read_capture_bytes(data: bytes, **options: object) -> tuple[list[bytes], Counters]:
    """Return the bytes of each message in a capture, and the counters. ``options`` are for ``read_messages``."""
    counters = Counters()
    messages = read_messages(io.BytesIO(data), counters=counters, **options)
    return [message.data for message in messages], counters


def frames_in(capture: bytes) -> list[Frame]:
    return list(CaptureFile(io.BytesIO(capture)))


def frames_and_error(source: bytes | Source) -> tuple[list[Frame], CaptureError | None]:
    """Return the frames that can be read from a capture, and the error that ended it early, if any."""
    frames = []
    try:
        for frame in CaptureFile(io.BytesIO(source) if isinstance(source, bytes) else source):
            frames.append(frame)
    except CaptureError as error:
        return frames, error
    return frames, None


def read_frame(
    frame: Packet | bytes, linktype: int = ETHERNET, *, truncate_by: int = 0
) -> tuple[Datagram | None, list[str]]:
    """Return the UDP datagram in a frame, if there is one, and the notes that the user would see.

    ``truncate_by``: how many bytes a snap length removes from the end of the frame.
    """
    data = bytes(frame)
    captured = data[: len(data) - truncate_by]
    reader = DatagramReader()
    datagram = reader.read(Frame(number=1, time=0, decimals=6, linktype=linktype, data=captured, length=len(data)))
    return datagram, list(notes(reader.counters))


class SlowPipe:
    """A stream that delivers at most ``chunk_size`` bytes per read, as a pipe may."""

    def __init__(self, data: bytes, chunk_size: int) -> None:
        self._stream = io.BytesIO(data)
        self._chunk_size = chunk_size

    def read(self, size: int) -> bytes:
        return self._stream.read(min(size, self._chunk_size))

    read1 = read

    def tell(self) -> int:
        return self._stream.tell()


class FailingStream(io.BytesIO):
    """A stream that raises an I/O error when it reaches the end of its bytes."""

    def read1(self, size: int = -1) -> bytes:
        data = super().read1(size)
        if not data:
            raise OSError("Input/output error")
        return data
