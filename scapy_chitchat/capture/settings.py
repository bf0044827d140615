# SPDX-License-Identifier: GPL-2.0-or-later
"""How messages are found in frames: the settings that all commands and functions that read captures share."""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from itertools import repeat

from scapy_chitchat.capture.counters import Counters
from scapy_chitchat.capture.datagrams import Datagram, DatagramReader
from scapy_chitchat.capture.files.frame import Frame
from scapy_chitchat.capture.messages import CapturedMessage, MessageFilter, Unwrap, read_datagrams
from scapy_chitchat.util.arguments import check_number, port_set
from scapy_chitchat.wire.protocol import MAX_DATAGRAM, STREAM_LIMIT


@dataclass(frozen=True)
class ReadingSettings:
    """Says how messages are found in frames. The fields mean the same as the arguments of ``read_messages``."""

    ports: Collection[int] = ()
    drop_duplicates: bool = False
    unwrap: Unwrap | None = None
    skip_bytes: int = 0
    limit: int = STREAM_LIMIT

    def check(self) -> None:
        """Raise TypeError or ValueError, naming the field, if a value is invalid."""
        for port in port_set(self.ports):
            check_number("ports", port, 1, 65535, whole=True)
        check_number("skip_bytes", self.skip_bytes, 0, MAX_DATAGRAM, whole=True)
        if self.unwrap is not None and not callable(self.unwrap):
            raise TypeError(f"unwrap must be a function, not {self.unwrap!r}")
        if self.unwrap and self.skip_bytes:
            raise ValueError("choose one of skip_bytes and unwrap")

    def message_filter(self) -> MessageFilter:
        """Return the filter that selects the datagrams with a message."""
        return MessageFilter(self.ports, unwrap=self.unwrap, skip_bytes=self.skip_bytes)

    def messages(
        self, frames: Iterable[Frame], counters: Counters, *, keep_frames: bool = False
    ) -> Iterator[CapturedMessage]:
        """Yield the messages in ``frames``, and add to ``counters`` what was read and lost.

        ``keep_frames``: each message keeps its frames, to write them to a file.
        """
        datagrams = self.datagrams(frames, counters, keep_frames=keep_frames)
        return map(CapturedMessage, datagrams, repeat(self.limit))

    def datagrams(
        self, frames: Iterable[Frame], counters: Counters, *, keep_frames: bool = False
    ) -> Iterator[Datagram]:
        """Yield the datagrams in ``frames`` that have a message. The arguments are those of ``messages``."""
        reader = DatagramReader(counters, drop_duplicates=self.drop_duplicates, keep_frames=keep_frames)
        return read_datagrams(frames, reader, self.message_filter())
