# SPDX-License-Identifier: GPL-2.0-or-later
"""Converts the captures that a program passes in to sources. Packets and messages become frames; files stay files."""

import struct
from collections.abc import Iterable, Iterator, Sized
from dataclasses import dataclass
from itertools import chain, groupby, islice
from math import inf
from os import PathLike
from typing import Any

lazy from scapy.config import conf
lazy from scapy.packet import Packet

from scapy_chitchat.capture.datagrams import DatagramFrame
from scapy_chitchat.capture.files.frame import ETHERNET, RAW_IP, Frame
from scapy_chitchat.capture.files.sources import Deadline, FramesInMemory, GeneratorSource, Source, TimeIsUp
from scapy_chitchat.capture.headers.link_types import ip_offset
from scapy_chitchat.capture.in_memory.generators import GeneratedFrames, before_deadline
from scapy_chitchat.capture.in_memory.packet_frames import capture_time, packet_frames
from scapy_chitchat.wire.edits.frame_lengths import is_layer

type Captures = str | PathLike[str] | Iterable[Any]
"""A path, Scapy packets, messages from ``read_messages``, or a list of these."""

UNKNOWN_LINK = -1
"""The link type of a frame whose real one isn't known. The reader skips such a frame and counts it as unreadable."""

MAX_OPEN_GENERATORS = 64
"""Each unfinished generator may hold a file open, so any beyond this number are read to their end right away."""


@dataclass(frozen=True)
class Streaming:
    """Requests that generators be read lazily, instead of being exhausted before anything else happens."""

    deadline: float | Deadline = inf
    """When reading a generator raises TimeIsUp, by the clock of ``time.perf_counter``."""
    keep: bool = False
    """Whether to remember the frames for another pass."""


def as_sources(argument: str, value: Source | Captures, *, streaming: Streaming | None = None) -> list[Source]:
    """Return a source for each capture in ``value``. Raises TypeError or ValueError, which name the ``argument``."""
    return list(_SourceFinder(argument, by_capture=False, allows_open_files=True).sources(value, streaming))


def named_sources(
    argument: str, value: Captures, *, by_capture: bool = False, streaming: Streaming | None = None
) -> list[Source]:
    """Like ``as_sources``, but for a CaptureSet, which needs at least one capture and doesn't accept open files.

    ``by_capture``: divide messages by the captures that they came from, whose clocks may differ.
    """
    finder = _SourceFinder(argument, by_capture=by_capture, allows_open_files=False)
    sources = list(finder.sources(value, streaming))
    if not sources:
        raise ValueError(f"{argument} is empty: give at least one file, folder or packet")
    return sources


class _SourceFinder:
    """Walks through one argument. Each path, open file and unbroken run of packets and messages is a capture."""

    def __init__(self, argument: str, *, by_capture: bool, allows_open_files: bool) -> None:
        self._argument = argument
        self._by_capture = by_capture
        self._allows_open_files = allows_open_files
        self._captures = 0
        self._open_generators = 0

    def sources(self, value: Any, streaming: Streaming | None = None) -> Iterator[Source]:
        """Yield a source for each capture in ``value``."""
        if _is_item(value):
            yield from self._in_memory([value])
        elif isinstance(value, (str, PathLike)) or hasattr(value, "read"):
            yield self._file(value)
        elif not isinstance(value, Iterable) or isinstance(value, (bytes, bytearray)):
            raise TypeError(f"{self._argument} must be paths, packets or captured messages, not {type(value).__name__}")
        elif isinstance(value, Sized):
            yield from self._in_collection(value, streaming)
        elif streaming and self._open_generators < MAX_OPEN_GENERATORS:
            yield from self._in_generator(iter(value), streaming)
        else:
            yield from self._in_collection(value)

    def _file(self, file: Source) -> Source:
        if not (self._allows_open_files or isinstance(file, (str, PathLike))):
            raise TypeError(f"{self._argument} cannot be an open file: pass its path, or the result of read_messages")
        self._captures += 1
        return file

    def _in_collection(self, values: Iterable[Any], streaming: Streaming | None = None) -> Iterator[Source]:
        for are_items, run in groupby(values, _is_item):
            if are_items:
                yield from self._in_memory(run)
            else:
                for value in run:
                    yield from self.sources(value, streaming)

    def _in_memory(self, items: Iterable[Any]) -> Iterator[Source]:
        captures: dict[int, list[Frame]] = {}
        for frame in _frames(self._argument, items):
            origin = frame.datagram.capture if self._by_capture and isinstance(frame, DatagramFrame) else 0
            captures.setdefault(origin, []).append(frame)
        for origin in sorted(captures):
            yield FramesInMemory(self._next_name(), captures[origin])

    def _in_generator(self, generator: Iterator[Any], streaming: Streaming) -> Iterator[Source]:
        """Yield the sources in a generator. Its first item shows whether it yields packets or whole captures."""
        timed = before_deadline(generator, streaming.deadline)
        try:
            first = list(islice(timed, 1))
        except TimeIsUp:
            # The source is empty, but reading it has to report that the time ran out.
            yield self._generator_source(before_deadline((), streaming.deadline), (), streaming)
            return
        if first and _is_item(first[0]):
            yield self._generator_source(chain(first, timed), generator, streaming)
        else:  # captures are merged by time, so we need all of them before we can start
            yield from self._in_collection(chain(first, generator))

    def _generator_source(self, values: Iterator[Any], rest: Iterable[Any], streaming: Streaming) -> GeneratorSource:
        """Return the source for the packets and messages at the start of ``values``.

        ``rest``: the generator behind ``values``, without the deadline.
        """

        def leading_items() -> Iterator[Any]:
            for value in values:
                if not _is_item(value):
                    source.later_captures = list(self._in_collection(chain([value], rest)))
                    return
                yield value

        frames = GeneratedFrames(_frames(self._argument, leading_items()), keep=streaming.keep)
        source = GeneratorSource(self._next_name(), frames, can_be_read_again=streaming.keep)
        self._open_generators += 1
        return source

    def _next_name(self) -> str:
        self._captures += 1
        return "<packets>" if self._captures == 1 else f"<packets {self._captures}>"


def _is_item(value: object) -> bool:
    """Return True for a Packet, a CapturedMessage, or a request with its response as ``sr`` returns them.

    This doesn't use isinstance, because a program that only has messages shouldn't have to import Scapy.
    """
    return any(hasattr(type(value), name) for name in ("fields_desc", "datagram")) or _is_exchange(value)


def _is_exchange(value: object) -> bool:
    return type(value).__name__ == "QueryAnswer"


def _frames(argument: str, items: Iterable[Any]) -> Iterator[Frame]:
    """Yield the frames for the packets and messages of one capture. Raises ValueError, which names the packet."""
    count = 0
    usual_link = ETHERNET
    for position, item in enumerate(items, 1):
        if hasattr(type(item), "datagram"):
            count += 1
            yield DatagramFrame.of(item.datagram, is_message=True)
            continue
        try:
            for packet, seconds in _with_times(item):
                linktype = _link_type(packet, usual_link)
                if linktype != UNKNOWN_LINK:
                    usual_link = linktype
                for frame in packet_frames(packet, linktype, count + 1, seconds):
                    count += 1
                    yield frame
        except ValueError as error:
            error.args = (f"{argument}: packet {position}: {error}",)
            raise


def _with_times(item: Any) -> list[tuple[Packet, Any]]:
    """Return the packets in an item, each with its time in seconds since 1970."""
    if _is_exchange(item):
        request, response = item
        return [(request, request.sent_time or capture_time(request)), (response, capture_time(response))]
    return [(item, capture_time(item))]


def _link_type(packet: Packet, usual_link: int) -> int:
    """Return the link type for a packet's frame. ``usual_link``: that of the frames before it. Raises ValueError."""
    linktype = link_type_of(type(packet))
    if linktype != UNKNOWN_LINK:
        return linktype
    if not is_layer(type(packet), "Raw"):
        raise ValueError(f"it starts with {type(packet).__name__}, but needs a link layer or IP() / UDP() first")
    return _link_type_of_raw(bytes(packet), usual_link)


def _link_type_of_raw(data: bytes, usual_link: int) -> int:
    """Return the link type for a frame that Scapy couldn't dissect.

    ``wrpcap`` writes it with the link type of the other frames. If it makes no sense that way, it has to be counted as
    unreadable, and not pass for a frame of some other protocol.
    """
    try:
        offset = ip_offset(usual_link, data)
        has_ip_packet = offset is not None and data[offset] >> 4 in (4, 6)  # raw IP has no other sign than its version
    except KeyError:
        return UNKNOWN_LINK
    except IndexError, struct.error:  # the reader counts this as a frame with truncated headers
        return usual_link
    return usual_link if has_ip_packet else UNKNOWN_LINK


def link_type_of(layer: type[Packet]) -> int:
    """Return the link type of packets that begin with this layer, or UNKNOWN_LINK if there is none."""
    return RAW_IP if is_layer(layer, "IP", "IPv6") else conf.l2types.layer2num.get(layer, UNKNOWN_LINK)
