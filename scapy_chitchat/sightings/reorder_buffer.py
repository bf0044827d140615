# SPDX-License-Identifier: GPL-2.0-or-later
"""Holds sightings back, sorted by time, until it is safe to release them.

A sighting is released once the newest one is more than the *hold time* ahead of it. A longer hold time lets us correct
more, so it depends on how much is still unknown::

    situation                                        hold time
    live capture                                     HOLD_TIME
    a file has just begun                            unlimited, for the first WARM_UP
    a file hasn't begun, or its clock is unknown     WAIT_FOR_CAPTURES + 2 * spread
    one file                                         HOLD_TIME
    several files                                    TRAVEL_TIME + 2 * (REVIEW_INTERVAL + spread)

The *spread* is the largest offset between any two clocks. A periodic *review* compares the clocks and chooses the hold
time. Whenever we learn something new about clocks or addresses, we also apply it to the sightings that are still held.
"""

from __future__ import annotations

from bisect import insort
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from operator import attrgetter

from scapy_chitchat.capture import CapturedMessage, CaptureError
from scapy_chitchat.sightings.addressing import NodeEndpoints, direction_key
from scapy_chitchat.sightings.clock_jumps import MAX_BACKWARD_STEP, MAX_FORWARD_STEP, JumpDetector
from scapy_chitchat.sightings.clocks import ClockChange, Clocks
from scapy_chitchat.sightings.copies import Copies
from scapy_chitchat.sightings.endpoints import SYN, SYN_ACK, Sighting
from scapy_chitchat.sightings.heartbeats import HeartbeatReader
from scapy_chitchat.sightings.ordering import Releaser
from scapy_chitchat.sightings.units import MILLISECOND, SECOND
from scapy_chitchat.util.text import counted
from scapy_chitchat.wire.headers import stated_type

HOLD_TIME = 20 * MILLISECOND
"""The normal hold time. A frame that is captured later than this stays out of order, but a longer time would delay all
live output."""
TRAVEL_TIME = 150 * MILLISECOND
"""How long we allow for a datagram to get from one capturing host to another."""
WARM_UP = 3 * SECOND
"""How much of a new file we read before releasing anything. It takes some traffic to discover copies, NAT and clock
offsets, and the first messages need those corrections too."""
WAIT_FOR_CAPTURES = 10 * SECOND
"""How long we wait for another file to begin. If its clock is further ahead than this, its first messages arrive too
late and are skipped. Waiting longer takes more memory."""
REVIEW_INTERVAL = SECOND
"""The time between reviews. More frequent ones would follow a drifting clock more closely, but from fewer samples."""
MAX_HELD = 20_000
"""Limits memory use: with more sightings than this, the oldest are released early."""
MAX_BYTES = 32 << 20
"""The same limit for the total size of the held messages."""
NEVER = 1 << 64
"""A time or duration that is never reached."""

_TYPES_WITH_DIGEST = (SYN, SYN_ACK)
_BY_TIME = attrgetter("time", "number")


class Sightings:
    """Cleans up a stream of captured messages: removes duplicates, restores the order and corrects the timestamps.

    ``captures``: the names of the captures, which ``corrections`` uses in its output. ``live``: only hold messages
    back for a few milliseconds. Otherwise the first messages are held for several seconds, to find out how many
    captures there are and how far apart their clocks are.

        sightings = Sightings(["eth0"], live=True)
        for captured in live:
            for message in sightings.take(captured):
                ...
    """

    def __init__(self, captures: Sequence[str] = (), *, live: bool = False) -> None:
        self._expected_captures = len(captures)
        # Without any names, there may turn out to be several captures.
        may_have_several = not live and len(captures) != 1

        self._endpoints = NodeEndpoints()
        self._heartbeats = HeartbeatReader(self._endpoints)
        self._clocks = Clocks(captures, is_comparing=may_have_several)
        self._jumps = JumpDetector(self._clocks)
        self._copies = Copies()
        self._releaser = Releaser(self._clocks, self._copies)

        self._held: deque[Sighting] = deque()
        """Sorted by time. A sighting that was released early stays in here until its turn comes."""
        self._held_bytes = 0
        self._sighting_count = 0
        self._newest_time = 0
        self._last_times: dict[int, int] = {}
        """The corrected time of the last message in each capture that has begun."""

        self._hold_time = HOLD_TIME if live else NEVER
        self._next_review = NEVER if live else 0
        self._comparison_deadline = 0
        """When to stop waiting for the newest capture's clock to be compared with another."""

    def __setstate__(self, state: dict[str, object]) -> None:
        """Restore a pickled instance, and refill ``Endpoint.held``, which isn't pickled."""
        self.__dict__.update(state)
        for sighting in self._unreleased():
            if sighting.heartbeat:
                sighting.direction.sender.hold(sighting)

    def take(self, message: CapturedMessage) -> list[CapturedMessage]:
        """Add the next captured message, and return any messages that are now ready, in the order they were sent."""
        sighting = self._new_sighting(message)
        if self._clocks.is_comparing and sighting.heartbeat:
            self._clocks.offsets.add(sighting)  # needs the uncorrected time
        self._correct_time(sighting)
        self._held_bytes += len(message.datagram.data)
        self._hold(sighting)

        if sighting.time >= self._next_review:
            self._review(sighting.time)
        elif self._heartbeats.found_alias and self._hold_time != NEVER:  # a warm-up ends with a review anyway
            self._rebuild({})

        until = self._newest_time - self._hold_time
        is_full = self._held_bytes > MAX_BYTES or len(self._held) > MAX_HELD
        if is_full or self._held[0].time < until:
            return self._release_until(until)
        return []

    def release(self, now: int) -> list[CapturedMessage]:
        """Return the messages that have been held long enough by ``now``, in nanoseconds since 1970.

        Call this when a live capture goes quiet. Otherwise the last messages wait for the next call to ``take``.
        """
        return self._release_until(now - self._hold_time)

    def finish(self) -> list[CapturedMessage]:
        """Return all the messages that are still being held back. Call this at the end of the captures."""
        clock_changes = self._clocks.compare()
        if clock_changes or self._heartbeats.found_alias:
            self._rebuild(clock_changes)
        return self._release_until(self._newest_time + 1)

    def copies(self) -> int:
        """Return how many captured messages were skipped because they are copies."""
        return self._copies.count

    def corrections(self) -> list[str]:
        """Return one line for each capture error that has been corrected so far, such as a wrong clock."""
        lines = [*self._clocks.corrections(), *self._endpoints.corrections()]
        if self._copies.count:
            lines.append(f"skipped {counted(self._copies.count, 'duplicate message')}")
        return lines

    # --- adding a sighting ---

    def _new_sighting(self, message: CapturedMessage) -> Sighting:
        """Return a sighting of the message, with its time not yet corrected."""
        datagram = message.datagram
        direction = self._endpoints.directions.get(direction_key(datagram))
        if direction is None:
            direction = self._endpoints.direction(datagram)

        kind = stated_type(datagram.data)
        heartbeat = answered_heartbeat = 0
        if kind == SYN and datagram.data == direction.sender.syn_data:
            # A node sends the same Syn to several peers, so we only need to parse it once.
            heartbeat = direction.sender.syn_heartbeat
        elif kind in _TYPES_WITH_DIGEST:
            heartbeat, answered_heartbeat = self._heartbeats.read(message, direction, len(self._held))

        self._sighting_count += 1
        number = self._sighting_count
        return Sighting(datagram.nanoseconds, number, message, direction, kind, heartbeat, answered_heartbeat)

    def _correct_time(self, sighting: Sighting) -> None:
        """Convert the time of a new sighting from its capture's clock to the common clock."""
        capture = sighting.message.datagram.capture
        previous_time = self._last_times.get(capture)
        if previous_time is None:
            self._clocks.begin(capture)
        if self._clocks.ahead:
            sighting.time -= self._clocks.ahead.get(capture, 0)

        if previous_time is None:
            self._start_warm_up(sighting.time)
        elif not -MAX_BACKWARD_STEP < sighting.time - previous_time < MAX_FORWARD_STEP:
            sighting.time = self._jumps.time_after_gap(sighting, previous_time)
            if self._clocks.ahead:
                self._releaser.has_corrections = True

        self._last_times[capture] = sighting.time
        if sighting.heartbeat:
            sender = sighting.direction.sender
            sender.heartbeat = sighting.heartbeat
            sender.heartbeat_at = sighting.time

    def _hold(self, sighting: Sighting) -> None:
        """Add a sighting to the buffer, and to its sender's list if it has a heartbeat."""
        sender = sighting.direction.sender
        heartbeat = sighting.heartbeat
        if sighting.kind == SYN and (heartbeat > sender.syn_heartbeat or not heartbeat):
            sender.start_round(sighting)

        if heartbeat:
            is_highest = not sender.held or sender.held[-1].heartbeat < heartbeat
            # A copy repeats a heartbeat, so with a clean capture we never pay for the search.
            if sighting.kind == SYN_ACK and (not is_highest or self._copies.exist):
                self._copies.learn(sighting, sender.held)
            if is_highest:
                sender.held.append(sighting)
            else:
                sender.hold(sighting)

        if sighting.time >= self._newest_time:
            self._newest_time = sighting.time
            self._held.append(sighting)
        else:
            insort(self._held, sighting, key=_BY_TIME)

    # --- choosing the hold time ---

    def _start_warm_up(self, now: int) -> None:
        """Hold everything back for a while, because a capture begins at ``now``."""
        is_first_capture = not self._last_times
        if is_first_capture:
            is_live = self._next_review == NEVER
            if not is_live:
                self._next_review = now + WARM_UP
            return
        self._next_review = now + WARM_UP
        self._hold_time = NEVER
        self._clocks.is_comparing = True
        self._comparison_deadline = now + WAIT_FOR_CAPTURES + 2 * self._clocks.spread()

    def _review(self, now: int) -> None:
        """Compare the clocks, and choose the hold time according to the table in the module's docstring."""
        clock_changes = self._clocks.compare()
        # Files are merged by their own timestamps, so two sightings of a datagram can reach us this far apart.
        spread = self._clocks.spread()
        all_begun = len(self._last_times) >= self._expected_captures
        all_compared = self._clocks.compared.issuperset(self._last_times)
        awaits_comparison = not all_compared and now <= self._comparison_deadline

        self._next_review = now + REVIEW_INTERVAL
        if not all_begun or awaits_comparison:
            self._hold_time = WAIT_FOR_CAPTURES + 2 * spread
        elif len(self._last_times) > 1:
            self._hold_time = TRAVEL_TIME + 2 * (REVIEW_INTERVAL + spread)
            self._clocks.is_comparing = True
        else:
            self._hold_time = HOLD_TIME
            self._clocks.is_comparing = False
            self._next_review = NEVER

        if clock_changes or self._heartbeats.found_alias:
            self._rebuild(clock_changes)

    # --- applying new corrections to held sightings ---

    def _rebuild(self, clock_changes: Mapping[int, ClockChange]) -> None:
        """Empty the buffer and add each sighting again, with its time and its endpoints brought up to date."""
        sightings = self._unreleased()
        self._held.clear()
        self._held_bytes = sum(len(sighting.message.datagram.data) for sighting in sightings)
        self._newest_time = 0
        for sighting in sightings:
            sighting.direction.sender.held.clear()
        self._releaser.released_early.clear()
        self._releaser.has_corrections = True
        self._heartbeats.found_alias = False

        for capture, change in clock_changes.items():
            if capture in self._last_times:
                self._last_times[capture] -= change.by
        for sighting in sightings:
            self._update(sighting, clock_changes)
            self._hold(sighting)

    def _update(self, sighting: Sighting, clock_changes: Mapping[int, ClockChange]) -> None:
        datagram = sighting.message.datagram
        change = clock_changes.get(datagram.capture)
        if change is not None and datagram.nanoseconds >= change.since:
            sighting.time -= change.by

        direction = self._endpoints.direction(datagram)
        if direction is not sighting.direction and sighting.kind in _TYPES_WITH_DIGEST:
            # With different endpoints, different entries of the digest apply.
            heartbeats = self._heartbeats.read(sighting.message, direction, len(self._held))
            sighting.heartbeat, sighting.answered_heartbeat = heartbeats
        sighting.direction = direction

    def _unreleased(self) -> list[Sighting]:
        released_early = self._releaser.released_early
        return [sighting for sighting in self._held if sighting.number not in released_early]

    # --- releasing ---

    def _release_until(self, until: int) -> list[CapturedMessage]:
        """Release the sightings from before ``until``, and as many more as it takes to get within the memory limits."""
        held = self._held
        released_early = self._releaser.released_early
        output: list[CapturedMessage] = []
        while held:
            is_full = self._held_bytes > MAX_BYTES or len(held) > MAX_HELD
            if held[0].time >= until and not is_full:
                break
            sighting = held.popleft()
            self._held_bytes -= len(sighting.message.datagram.data)
            if sighting.number in released_early:
                released_early.discard(sighting.number)
            else:
                self._releaser.release(sighting, sighting.time, output)
        return output


def sent_messages(sightings: Iterable[CapturedMessage]) -> Iterator[CapturedMessage]:
    """Yield captured messages in the order they were sent, without duplicates and with corrected timestamps.

    for message in sent_messages(read_messages(["host-a.pcap", "host-b.pcap"])):
        ...

    If a capture is truncated, the CaptureError is raised after the last message has been yielded.
    """
    buffer = Sightings()
    capture_error = None
    try:
        for sighting in sightings:
            yield from buffer.take(sighting)
    except CaptureError as error:
        capture_error = error
    yield from buffer.finish()
    if capture_error is not None:
        raise capture_error
