# SPDX-License-Identifier: GPL-2.0-or-later
"""Corrects captures that fit in memory, without skipping any messages.

Captures are merged by their own timestamps, so if a clock is far ahead, its messages reach ``Sightings`` after their
turn. A stream has to skip them. Here we can keep them and sort by corrected time. That alone isn't enough, because a
late message is too far from its copy in another capture to be recognized, so we correct the sorted sightings again,
until the clocks agree.
"""

from collections import deque
from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import NamedTuple, override

from msgspec import structs

from scapy_chitchat.capture import CapturedMessage, Counters
from scapy_chitchat.sightings.clocks import ClockChange, Clocks
from scapy_chitchat.sightings.copies import Copies
from scapy_chitchat.sightings.endpoints import Sighting
from scapy_chitchat.sightings.ordering import Releaser
from scapy_chitchat.sightings.reorder_buffer import Sightings
from scapy_chitchat.util.units import SECOND

_MAX_EXTRA_PASSES = 4
"""One is usually enough, but sorting can bring together captures whose clocks couldn't be compared before."""
_TIME = attrgetter("nanoseconds")


class Corrected(NamedTuple):
    """The messages that were sent, in order, and a line for each capture error that was corrected."""

    messages: deque[CapturedMessage]
    corrections: list[str]


def correct_all(messages: deque[CapturedMessage], captures: Sequence[str], counters: Counters) -> Corrected:
    """Correct the captured ``messages`` as ``Sightings`` does, but keep late ones. This empties the deque."""
    first = latest = _Pass(captures)
    sent = first.run(messages)
    first.allow_for_clocks(counters)
    if first.is_final():
        return Corrected(sent, first.corrections())

    for _ in range(_MAX_EXTRA_PASSES):
        retimed = latest.take_retimed()
        latest = _Pass(captures)
        sent = latest.run(retimed)
        if latest.is_final():
            break
    # The first pass has seen the original clocks, and the latest has found the most copies.
    corrections = [*first.clock_corrections(), *latest.other_corrections()]
    return Corrected(deque(sorted(sent, key=_TIME)), corrections)


class _Recorder(Releaser):
    """Records every sighting with its corrected time, even the copies."""

    def __init__(self, clocks: Clocks, copies: Copies, released: list[Sighting]) -> None:
        super().__init__(clocks, copies)
        self._released = released

    @override
    def release(self, sighting: Sighting, sent_at: int, output: list[CapturedMessage]) -> None:
        self._released.append(structs.replace(sighting, message=_undecoded(sighting.message)))
        super().release(sighting, sent_at, output)


class _Pass(Sightings):
    """One pass over all sightings, in which late messages are released out of order."""

    def __init__(self, captures: Sequence[str]) -> None:
        super().__init__(captures)
        self._clocks.keeps_late = True
        self._released: list[Sighting] = []
        """The input for another pass, which a single file never needs."""
        if not self._has_one_file:
            self._releaser = _Recorder(self._clocks, self._copies, self._released)

    def run(self, messages: deque[CapturedMessage]) -> deque[CapturedMessage]:
        """Consume ``messages``, and return the corrected ones. Whatever was decoded is dropped, because it's large."""
        sent: deque[CapturedMessage] = deque()
        while messages:
            sent += map(_undecoded, self.take(messages.popleft()))
        sent += map(_undecoded, self.finish())
        return sent

    @override
    def _rebuild(self, clock_changes: Mapping[int, ClockChange]) -> None:
        # An offset may be found after a capture's first sightings were released. They need it too, or the next pass
        # would get them mixed up with later ones. A small change is only drift, which doesn't apply to the past.
        large_changes = {capture: change for capture, change in clock_changes.items() if abs(change.by) > SECOND}
        if large_changes:
            for sighting in self._released:
                change = large_changes.get(sighting.capture)
                if change and sighting.message.nanoseconds >= change.since:
                    sighting.time -= change.by
        super()._rebuild(clock_changes)

    def take_retimed(self) -> deque[CapturedMessage]:
        """Remove and return the messages of all sightings, in order and with their corrected times."""
        retimed = sorted(map(_retimed, self._released), key=_TIME)
        self._released.clear()
        return deque(retimed)

    def is_final(self) -> bool:
        """Return True if the clocks were close enough for all messages to arrive in time."""
        return self._has_one_file or (self._clocks.spread() <= SECOND and not self.losses())

    def clock_corrections(self) -> list[str]:
        """Return the ``corrections`` that are about clocks."""
        return list(self._clocks.corrections())

    def other_corrections(self) -> list[str]:
        """Return the ``corrections`` that are about addresses and copies."""
        about_clocks = self.clock_corrections()
        return [line for line in self.corrections() if line not in about_clocks]


def _retimed(sighting: Sighting) -> CapturedMessage:
    datagram = sighting.message.datagram
    datagram = datagram._replace(time=sighting.time * 10**datagram.decimals // SECOND)
    return CapturedMessage(datagram, sighting.message.limit)


def _undecoded(message: CapturedMessage) -> CapturedMessage:
    return CapturedMessage(message.datagram, message.limit)
