# SPDX-License-Identifier: GPL-2.0-or-later
"""Joins rotated files back into one capture.

The rest of the package keeps a clock, a multiplicity and more for each capture, and takes identical datagrams in two
captures for copies. If every rotated file counted as a capture, the results would depend on where the files were cut.

A file *continues* an earlier one if their names suggest it, it begins where that one ends, and nothing shows that it is
from another host. Messages arrive merged by time, so we only find out that the earlier file has ended by seeing nothing
more from it. Until then, the messages wait in a queue.
"""

import os
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, replace

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.capture.files.series import is_named_as_next, likeness, ring_of, series_of
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.records.outlines import heartbeats
from scapy_chitchat.sightings.endpoints import SYN, SYN_ACK
from scapy_chitchat.sightings.heartbeats import digest_in
from scapy_chitchat.util.units import MILLISECOND, SECOND
from scapy_chitchat.wire.encoding.headers import stated_type

MAX_OVERLAP = 100 * MILLISECOND
"""Frames aren't always written in the order of their timestamps, so consecutive files may overlap by this much."""
MAX_GAP = 3 * SECOND
"""The longest silence at a cut, unless the names prove rotation. It may really be the offset between two clocks."""
LOOK_AHEAD = 12 * SECOND
"""A file that is silent for this long has ended. That is more than a round, even if the cluster gossips slowly."""
MAX_QUEUED = 2000
"""Limits memory use: in a busy capture, this many messages without one from a file also show that it has ended."""
_MIN_MESSAGES_FOR_HOST = 12
"""If this many messages all involve one node, they were captured on its host. Fewer could be a single gossip round."""

_NodeAddress = tuple[str, int]


@dataclass
class _Viewpoint:
    """Where some messages were captured, as far as their addresses show."""

    count: int = 0
    common_nodes: frozenset[_NodeAddress] = frozenset()
    """The nodes that sent or received every one of the messages."""

    def add(self, datagram: Datagram) -> None:
        if self.count and not self.common_nodes:
            return
        nodes = frozenset({(datagram.source, datagram.source_port), (datagram.destination, datagram.destination_port)})
        self.common_nodes = self.common_nodes & nodes if self.count else nodes
        self.count += 1

    def excludes(self, other: _Viewpoint) -> bool:
        """Return True if this is one node's host, and the other messages can't have been captured there."""
        is_one_host = bool(self.common_nodes) and self.count >= _MIN_MESSAGES_FOR_HOST
        return is_one_host and self.common_nodes.isdisjoint(other.common_nodes)


@dataclass
class _BegunFile:
    """A file whose first message has left the queue."""

    name: str
    ring: str
    series: tuple[str, str]
    capture: int
    """The index of the first file of its rotation, which stands for all of them."""
    first_time: int
    last_time: int
    viewpoint: _Viewpoint
    """It covers the earlier files of the rotation too."""
    last_with_digest: CapturedMessage | None = None
    successor: int | None = None
    """The index of the file that continues this one."""


class RotatedFiles:
    """Works out which capture each message belongs to. ``names``: the names of the files, if they are known."""

    def __init__(self, names: Sequence[str]) -> None:
        self._names = [os.fspath(name) for name in names]
        self._files: dict[int, _BegunFile] = {}
        self._open_ends: dict[int, _BegunFile] = {}
        """The files that have a name and no successor."""
        self._queue: deque[CapturedMessage] = deque()
        self._queued_until: dict[int, int] = {}
        """For each file with a message in the queue, the latest timestamp that it has had."""
        self._candidates: list[int] = []
        """The files that the first message in the queue may continue, likeliest first."""
        self._awaited = {ring_of(name): series_of(name) for name in self._names}
        """The rings that haven't begun and don't seem to continue any that has, each with its series."""
        self._rotating_series: set[tuple[str, str]] = set()
        self._last_time = 0
        self._is_merged_by_time = True
        """False once a file has begun in the past, as with ``--as-given``. We can't tell what continues what then."""

    @property
    def expects_another_capture(self) -> bool:
        """Whether a file is still to come that probably doesn't continue any of those that have begun."""
        return bool(self._awaited)

    def take(self, message: CapturedMessage) -> list[tuple[int, CapturedMessage]]:
        """Add the next message. Return those whose capture is now known, in the same order, each with its capture."""
        index = message.datagram.capture
        if index in self._files and not self._queue:
            return [self._pass_on(message)]
        self._queue.append(message)
        self._queued_until[index] = max(message.datagram.nanoseconds, self._queued_until.get(index, 0))
        return self._drain(is_finished=False)

    def finish(self) -> list[tuple[int, CapturedMessage]]:
        """Return the remaining messages, as ``take`` does."""
        return self._drain(is_finished=True)

    def _drain(self, *, is_finished: bool) -> list[tuple[int, CapturedMessage]]:
        ready: list[tuple[int, CapturedMessage]] = []
        while self._queue:
            message = self._queue[0]
            if message.datagram.capture not in self._files:
                self._candidates = self._remaining_candidates(message)
                if self._candidates and not is_finished and not self._has_looked_ahead():
                    return ready
                self._begin_file(message)
            ready.append(self._pass_on(self._queue.popleft()))
        self._queued_until.clear()
        return ready

    def _has_looked_ahead(self) -> bool:
        waited = self._queue[-1].datagram.nanoseconds - self._queue[0].datagram.nanoseconds
        return waited > LOOK_AHEAD or len(self._queue) > MAX_QUEUED

    def _pass_on(self, message: CapturedMessage) -> tuple[int, CapturedMessage]:
        datagram = message.datagram
        file = self._files[datagram.capture]
        file.last_time = self._last_time = datagram.nanoseconds
        file.viewpoint.add(datagram)
        if stated_type(datagram.data) in (SYN, SYN_ACK):
            file.last_with_digest = message
        if file.successor is not None and file.last_time > self._files[file.successor].first_time + MAX_OVERLAP:
            self._separate_from_successor(file, file.successor)
            self._open_ends[datagram.capture] = file
        return file.capture, message

    def _separate_from_successor(self, file: _BegunFile, successor: int) -> None:
        """Make the later files a capture of their own, because ``file`` hadn't ended, but had only been silent."""
        file.successor = None
        index: int | None = successor
        while index is not None:
            self._files[index].capture = successor
            index = self._files[index].successor

    # --- finding the file that a new one continues ---

    def _remaining_candidates(self, first: CapturedMessage) -> list[int]:
        """Return the files that may still turn out to be continued by the one that begins with this message."""
        start = first.datagram.nanoseconds
        candidates = self._candidates or self._possible_predecessors(first)
        return [index for index in candidates if self._queued_until.get(index, 0) <= start + MAX_OVERLAP]

    def _possible_predecessors(self, first: CapturedMessage) -> list[int]:
        name = self._name_of(first)
        start = first.datagram.nanoseconds
        if start < self._last_time - MAX_OVERLAP:
            self._is_merged_by_time = False
        if not name or not self._is_merged_by_time:
            return []
        ring, series = ring_of(name), series_of(name)
        found = {}
        for index, file in self._open_ends.items():
            gap = start - file.last_time
            if gap < -MAX_OVERLAP or (file.ring != ring and file.series != series):
                continue
            if gap <= MAX_GAP or is_named_as_next(file.name, name):
                found[index] = likeness(file.name, name)
        return sorted(found, key=found.__getitem__, reverse=True)

    def _begin_file(self, first: CapturedMessage) -> None:
        index, time, name = first.datagram.capture, first.datagram.nanoseconds, self._name_of(first)
        file = _BegunFile(name, ring_of(name), series_of(name), index, time, time, _Viewpoint())
        for candidate in self._candidates:
            earlier = self._files[candidate]
            if self._has_likelier_successor(earlier, file) or self._is_from_another_host(earlier, file, index):
                continue
            earlier.successor = index
            earlier.last_with_digest = None
            del self._open_ends[candidate]
            file.capture = earlier.capture
            file.viewpoint = replace(earlier.viewpoint)
            if earlier.ring != file.ring:
                self._stop_awaiting(file.series)
            break
        self._candidates = []
        self._files[index] = file
        if name:
            self._open_ends[index] = file
        self._awaited.pop(file.ring, None)

    def _stop_awaiting(self, series: tuple[str, str]) -> None:
        """Assume that the remaining files of a series are continuations too, now that we have seen it rotate."""
        if series not in self._rotating_series:
            self._rotating_series.add(series)
            self._awaited = {ring: other for ring, other in self._awaited.items() if other != series}

    def _has_likelier_successor(self, earlier: _BegunFile, new: _BegunFile) -> bool:
        """Return True if the queue has another new file whose name is a better match for ``earlier``."""
        if earlier.ring == new.ring:
            return False
        others = {self._name_of(message) for message in self._queue if message.datagram.capture not in self._files}
        return max(likeness(earlier.name, other) for other in others) > likeness(earlier.name, new.name)

    def _is_from_another_host(self, earlier: _BegunFile, new: _BegunFile, index: int) -> bool:
        if self._repeats_traffic(earlier, index):
            return True
        if is_named_as_next(earlier.name, new.name):
            return False  # a second node may simply have started on the host
        viewpoint = _Viewpoint()
        for message in self._queue:
            if message.datagram.capture == index:
                viewpoint.add(message.datagram)
        return earlier.viewpoint.excludes(viewpoint)

    def _repeats_traffic(self, earlier: _BegunFile, index: int) -> bool:
        """Return True if the heartbeats in a new file are older than those at the end of ``earlier``.

        In that case it's from another host, and only seems to begin later because that host's clock is ahead.
        """
        before = _heartbeats_in(earlier.last_with_digest)
        # The very first messages may be out of order, or be copies of those before the cut.
        start = self._queue[0].datagram.nanoseconds + MAX_OVERLAP
        for message in self._queue:
            if message.datagram.capture == index and message.datagram.nanoseconds > start:
                after = _heartbeats_in(message)
                changes = [after[generation] - before[generation] for generation in before.keys() & after.keys()]
                if changes:
                    return max(changes) <= 0 and min(changes) < 0
        return False

    def _name_of(self, message: CapturedMessage) -> str:
        index = message.datagram.capture
        names = self._names or message.file_names
        return names[index] if index < len(names) else ""


def _heartbeats_in(message: CapturedMessage | None) -> dict[ChitchatId, int]:
    if message is None:
        return {}
    digest = digest_in(message.datagram.data, message.limit)
    return {} if digest is None else heartbeats(digest)
