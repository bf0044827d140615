# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides whether a jump in a capture's timestamps is real, or whether the host's clock was set.

Heartbeats tell the two apart. Suppose that the timestamps jump ahead by 600 s, and a node gossips once per second. If
the capture was only interrupted, the node's heartbeat has increased by at least 600 in the meantime. If it has
increased by 3, hardly any time has passed, so the clock was set.

When the timestamps jump back, a lower heartbeat means that the frames really are older, and any other heartbeat means
that the clock was set back.
"""

from scapy_chitchat.sightings.clocks import Clocks
from scapy_chitchat.sightings.endpoints import SYN, Sighting
from scapy_chitchat.util.units import MILLISECOND, SECOND

MAX_BACKWARD_STEP = 100 * MILLISECOND
"""A smaller step back between two frames is ordinary reordering. Anything from here on is examined as a jump."""
MAX_FORWARD_STEP = 3 * SECOND
"""A smaller step forward is an ordinary pause between gossip rounds. If a clock is set by less, we don't notice."""
MAX_UNDECIDED = 20
"""How many messages we wait for a usable heartbeat before accepting a jump as real. Their times are lost meanwhile."""


class JumpDetector:
    """Examines suspicious timestamps, and tells ``Clocks`` about each clock that was set."""

    def __init__(self, clocks: Clocks) -> None:
        self._clocks = clocks
        self._undecided = 0
        """The number of messages since a jump that had no heartbeat to compare."""

    def time_after_gap(self, sighting: Sighting, previous_time: int) -> int:
        """Return the true time of a sighting that is far from ``previous_time``, the last time in its capture."""
        sender = sighting.direction.sender
        if not sighting.heartbeat or not sender.heartbeat:
            return self._time_without_evidence(sighting, previous_time)
        self._undecided = 0

        datagram = sighting.message.datagram
        gap = sighting.time - previous_time
        if sighting.heartbeat < sender.heartbeat:
            if gap < -MAX_FORWARD_STEP:
                self._clocks.report_out_of_order(-gap, datagram)
            return sighting.time
        if gap > 0 and _could_be_real(sighting, gap):
            return sighting.time

        true_time = previous_time
        if sighting.kind == SYN:
            next_round = round(sender.last_round_at + sender.interval())
            true_time = max(previous_time, next_round)
        self._clocks.correct_jump(sighting.capture, sighting.time - true_time, datagram)
        return true_time

    def _time_without_evidence(self, sighting: Sighting, previous_time: int) -> int:
        """Choose a time when we don't have two heartbeats to compare. Usually, time stands still until we do."""
        is_new_node = sighting.heartbeat != 0
        if is_new_node and self._clocks.is_comparing and sighting.time > previous_time:
            # Moving it back could put it before the node's earlier messages in another capture, like a restart.
            return sighting.time
        self._undecided += 1
        if self._undecided > MAX_UNDECIDED:
            return sighting.time
        return previous_time


def _could_be_real(sighting: Sighting, gap: int) -> bool:
    """Return whether ``gap`` nanoseconds could really have passed just before this sighting."""
    sender = sighting.direction.sender
    interval = sender.interval()
    if not interval:
        return True
    # Each round adds at least one to the heartbeat. Half of the expected increase is enough for us.
    increase = sighting.heartbeat - sender.heartbeat
    if 2 * increase * interval > gap:
        return True
    # The increase is also small if another capture saw the sender a moment ago.
    return abs(sighting.time - sender.heartbeat_at) < MAX_FORWARD_STEP
