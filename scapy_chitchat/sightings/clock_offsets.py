# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures the offset between the clocks of two captures.

When two captures contain the same Syn or SynAck, the difference between its two timestamps is the clock offset plus or
minus the travel time, depending on its direction. If the difference is 41 ms from A to B and 39 ms from B to A, the
offset is the midpoint, 40 ms.

Two captures may have no datagram in common, for example if each only has its host's outgoing traffic. Then we use the
time from a Syn in one capture to its SynAck in the other. That is the response time plus or minus the offset, so the
same trick works.

A clock may also be set in the middle of a capture. The differences then *step* to a new level, and we only use the
datagrams after the step.

Everything here uses the captures' own, uncorrected timestamps.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from statistics import median
from typing import NamedTuple

from scapy_chitchat.sightings.endpoints import Direction, Sighting
from scapy_chitchat.util.units import MILLISECOND

TOLERANCE = MILLISECOND // 20
"""Smaller changes in an offset are ignored as noise. Each correction means sorting the whole buffer again."""
MAX_DRIFT = 50 * MILLISECOND
"""An offset that changes by this much between two comparisons isn't drifting: one of the clocks was set."""
MAX_HANDSHAKES = 25_000
"""How many recent handshakes we remember, at least. A capture whose clock is far ahead delivers its side of a handshake
much later, and can only be compared if we still have the other side."""
_MAX_SAMPLES_PER_HANDSHAKE = 20
"""Limits the work per message, since each sample is compared with all the others from its handshake."""
_MIN_ONE_WAY_DATAGRAMS = 20
"""Until we have this many datagrams, we wait for one in the opposite direction before revising an offset. A one-way
measurement is off by the travel time."""

CapturePair = tuple[int, int]
"""The indexes of two captures."""
_HandshakeKey = tuple[Direction, int]
"""The direction and the heartbeat of the Syn."""


class Offset(NamedTuple):
    """The result of comparing the clocks of a pair of captures."""

    ahead: float
    """How far the second clock is ahead of the first. It is negative if the second clock is behind."""
    since: dict[int, int]
    """If a clock was set, when that happened according to each of the two captures. Otherwise it is empty."""


class _Sample(NamedTuple):
    """A Syn or SynAck, as one capture recorded it."""

    capture: int
    time: int
    direction: Direction
    heartbeat: int
    is_answer: bool


class _SharedDatagram(NamedTuple):
    """A datagram that is in both captures of a pair."""

    time_in_first: int
    time_in_second: int
    direction: Direction


class OffsetMeter:
    """Collects Syns and SynAcks from all captures, and works out offsets from those of the same handshake."""

    def __init__(self) -> None:
        self._handshakes: dict[_HandshakeKey, list[_Sample]] = {}
        self._older_handshakes: dict[_HandshakeKey, list[_Sample]] = {}
        """The previous ``_handshakes``. Replacing a whole dict is a cheap way to expire old entries."""
        self._shared: dict[CapturePair, list[_SharedDatagram]] = {}
        """The shared datagrams that haven't been used yet. The lower index comes first in each pair."""
        self._response_times: dict[CapturePair, int] = {}
        """The shortest time from a Syn in the first capture to its SynAck in the second."""

    def add(self, sighting: Sighting) -> None:
        """Compare a Syn or SynAck with what the other captures have recorded of the same handshake."""
        capture = sighting.capture
        is_answer = sighting.answered_heartbeat != 0
        sample = _Sample(capture, sighting.time, sighting.direction, sighting.heartbeat, is_answer)
        if is_answer:
            handshake = self._handshake((sighting.direction.back, sighting.answered_heartbeat))
        else:
            handshake = self._handshake((sighting.direction, sighting.heartbeat))

        for other in handshake:
            if other.capture == capture:
                continue
            if is_answer and not other.is_answer:
                self._add_response(syn=other, syn_ack=sample)
            elif other.is_answer and not is_answer:
                self._add_response(syn=sample, syn_ack=other)
            elif other.heartbeat == sample.heartbeat:
                self._add_shared(other, sample)
        if len(handshake) < _MAX_SAMPLES_PER_HANDSHAKE:
            handshake.append(sample)

    def _handshake(self, key: _HandshakeKey) -> list[_Sample]:
        """Return the list of a handshake's samples, creating it if necessary."""
        if len(self._handshakes) >= MAX_HANDSHAKES:
            self._older_handshakes = self._handshakes
            self._handshakes = {}
        if key in self._older_handshakes:
            return self._older_handshakes[key]
        return self._handshakes.setdefault(key, [])

    def _add_response(self, syn: _Sample, syn_ack: _Sample) -> None:
        pair = syn.capture, syn_ack.capture
        response_time = syn_ack.time - syn.time
        shortest = self._response_times.get(pair, response_time)
        self._response_times[pair] = min(shortest, response_time)

    def _add_shared(self, first: _Sample, second: _Sample) -> None:
        if first.capture > second.capture:
            first, second = second, first
        shared = self._shared.setdefault((first.capture, second.capture), [])
        shared.append(_SharedDatagram(first.time, second.time, first.direction))

    def measure(self, known_ahead: Mapping[int, int]) -> dict[CapturePair, Offset]:
        """Return the offset for each pair of captures that has enough new data, and discard that data.

        ``known_ahead``: how far each clock is ahead, for the captures that have been compared before.
        """
        offsets = self._offsets_from_responses()
        self._response_times.clear()
        for pair, shared in self._shared.items():
            if not shared:
                continue
            first, second = pair
            previous = None
            if first in known_ahead and second in known_ahead:
                previous = known_ahead[second] - known_ahead[first]
            offset = _offset_from_shared(pair, shared, previous)
            if offset is not None:
                offsets[pair] = offset
                shared.clear()
        return offsets

    def _offsets_from_responses(self) -> dict[CapturePair, Offset]:
        """Return the offsets for the pairs that have never had a datagram in common."""
        offsets = {}
        for (first, second), forward in self._response_times.items():
            if first > second or (first, second) in self._shared:
                continue
            backward = self._response_times.get((second, first))
            if backward is not None:
                offsets[first, second] = Offset((forward - backward) / 2, since={})
        return offsets


def _offset_from_shared(pair: CapturePair, shared: list[_SharedDatagram], previous: int | None) -> Offset | None:
    """Return the offset that the shared datagrams show, or None to keep the ``previous`` one and wait for more."""
    differences = [datagram.time_in_second - datagram.time_in_first for datagram in shared]
    step = _first_after_step(differences)
    medians = _median_by_direction(shared[step:], differences[step:])
    # The travel time adds to the offset in one direction, and subtracts from it in the other.
    lowest = min(medians.values())
    highest = max(medians.values())

    if previous is not None:
        has_both_directions = any(direction.back in medians for direction in medians)
        if not has_both_directions and len(shared) < _MIN_ONE_WAY_DATAGRAMS:
            return None
        # On a slow link the midpoint is unreliable, because the delay may be all in one direction. So we keep the
        # previous offset, unless it would make datagrams arrive before they were sent.
        is_slow_link = highest - lowest > MAX_DRIFT
        if is_slow_link and lowest - TOLERANCE <= previous <= highest + TOLERANCE:
            return Offset(previous, since={})

    since = _time_of_step(pair, shared[step - 1], shared[step]) if step else {}
    return Offset((lowest + highest) / 2, since)


def _median_by_direction(shared: list[_SharedDatagram], differences: list[int]) -> dict[Direction, float]:
    """Return the median time difference in each direction. ``differences`` has one item per shared datagram."""
    by_direction: dict[Direction, list[int]] = defaultdict(list)
    for datagram, difference in zip(shared, differences, strict=True):
        by_direction[datagram.direction].append(difference)
    return {direction: median(values) for direction, values in by_direction.items()}


def _time_of_step(pair: CapturePair, before: _SharedDatagram, after: _SharedDatagram) -> dict[int, int]:
    """Estimate when a clock was set, according to each capture. All we know is that it was between these datagrams."""
    first, second = pair
    return {
        first: (before.time_in_first + after.time_in_first) // 2,
        second: (before.time_in_second + after.time_in_second) // 2,
    }


def _first_after_step(differences: Sequence[int]) -> int:
    """Return the index at which the time differences move to a new level because a clock was set, or 0 if they don't.

    In milliseconds, [0, 1, 500, 501] has a step at index 2. [0, 1, 500, 1] has only a slow datagram.
    """
    height = max(differences) - min(differences)
    if height < MAX_DRIFT:
        return 0
    for index, difference in enumerate(differences):
        is_nearer_other_level = abs(difference - differences[0]) > height / 2
        if is_nearer_other_level:
            is_step = _is_level(differences[:index], height) and _is_level(differences[index:], height)
            return index if is_step else 0
    return 0


def _is_level(differences: Sequence[int], step_height: int) -> bool:
    """Return whether the differences on one side of a step vary much less than the step itself."""
    return max(differences) - min(differences) <= step_height / 4
