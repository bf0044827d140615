# SPDX-License-Identifier: GPL-2.0-or-later
"""Lets ``sniff`` read captures that Scapy's own reader can't open or gets wrong.

Scapy doesn't support zstd, xz, lz4, modified pcap or simple packet blocks, and it applies the interfaces of a pcapng
file's first section to all sections. This socket gives it the same frames that ``read_messages`` sees.
"""

from decimal import Decimal
from typing import Any

from scapy.config import conf
from scapy.packet import Packet, Raw
from scapy.sendrecv import debug
from scapy.supersocket import SuperSocket
from scapy.utils import EDecimal

from scapy_chitchat.capture import CaptureFile, Frame, Source


class CaptureSocket(SuperSocket):  # type: ignore[misc,no-any-unimported,unused-ignore]
    """A socket that lets ``sniff`` read captures that Scapy can't open, such as zstd files. ``source`` is a path or an
    open file.

        sniff(opened_socket=CaptureSocket("capture.pcapng.zst"), session=ChitchatSession)

    Raises CaptureError if the capture cannot be opened. If it is truncated or corrupt, ``sniff`` returns the packets
    up to the last complete frame, and logs the reason.
    """

    desc = "frames of a capture file"
    nonblocking_socket = True

    def __init__(self, source: Source) -> None:
        self.closed = True  # Scapy's __del__ calls close(), also if the next line raises
        self._capture = CaptureFile(source)
        self.closed = False
        self._frames = iter(self._capture)

    @staticmethod
    def select(sockets: list[SuperSocket], remain: float | None = None) -> list[SuperSocket]:
        """Return the sockets that ``sniff`` can read without waiting: all of them. ``remain`` is ignored."""
        return sockets

    def recv(self, x: int | None = None, **kwargs: Any) -> Packet | None:
        """Return the next frame as a packet. Raises EOFError after the last one. All arguments are ignored."""
        return self._dissect(*self._next_frame())

    def _next_frame(self) -> tuple[Frame, type[Packet]]:
        """Return the next frame and its first layer. Sessions call this through raw_frames.py, and dissect later."""
        frame = next(self._frames, None)
        if frame is None:
            raise EOFError
        return frame, conf.l2types.num2layer.get(frame.linktype, Raw)

    @staticmethod
    def _dissect(frame: Frame, layer: type[Packet]) -> Packet:
        seconds = EDecimal(Decimal(frame.time).scaleb(-frame.decimals))
        return dissected(layer, frame.data, time=seconds, wirelen=frame.length)

    def close(self) -> None:
        """Close the capture, unless the caller opened the file."""
        if not self.closed:
            self.closed = True
            self._capture.close()


def dissected(layer: type[Packet], data: bytes, **attributes: Any) -> Packet:
    """Return a frame as a packet with these attributes. Errors are handled as in Scapy's own sockets."""
    try:
        packet = layer(data)
    except Exception:
        if conf.debug_dissector:
            debug.crashed_on = (layer, data)
            raise
        packet = conf.raw_layer(data)
    for name, value in attributes.items():
        setattr(packet, name, value)
    return packet
