# SPDX-License-Identifier: GPL-2.0-or-later
"""Chooses how long the reorder buffer holds sightings back.

A longer *hold time* lets us correct more, but delays the output and takes memory. So it depends on how much is still
unknown::

    situation                                        hold time
    a live capture                                   HOLD_TIME
    a file has just begun (the warm-up)              unlimited, for the first WARM_UP
    a file hasn't begun, or its clock is unknown     WAIT_FOR_CAPTURES + 2 * spread
    several files                                    TRAVEL_TIME + 2 * (REVIEW_INTERVAL + spread)
    one file                                         HOLD_TIME

The *spread* is the largest offset between any two clocks. After a warm-up, a periodic *review* chooses among the last
three rows. A live source is expected to be a single capture. If a second one does appear, both are treated like files.
"""

from collections.abc import Collection

from scapy_chitchat.sightings.clocks import Clocks
from scapy_chitchat.sightings.rotation import RotatedFiles
from scapy_chitchat.util.units import MILLISECOND, SECOND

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
NEVER = 1 << 64
"""A time or duration that is never reached."""


class HoldPolicy:
    """Keeps the current hold time, and tells ``clocks`` whether there is more than one clock to compare."""

    def __init__(self, clocks: Clocks, files: RotatedFiles, *, is_live: bool) -> None:
        self._clocks = clocks
        self._files = files
        self._is_live = is_live
        self._comparison_deadline = 0
        """When to stop waiting for the newest capture's clock to be compared with another."""
        self.is_warming_up = not is_live
        self.hold_time = HOLD_TIME if is_live else NEVER
        self.next_review = NEVER
        """When the buffer should call ``review``."""

    def capture_began(self, now: int, *, is_first: bool) -> None:
        """Start a warm-up, because the first message of a capture has arrived. A single live capture needs none."""
        if is_first and self._is_live:
            return
        self.is_warming_up = True
        self.hold_time = NEVER
        self.next_review = now + WARM_UP
        if not is_first:
            self._clocks.is_comparing = True
            self._comparison_deadline = now + WAIT_FOR_CAPTURES + 2 * self._clocks.spread()

    def review(self, now: int, begun: Collection[int]) -> None:
        """End any warm-up, and choose the hold time. ``begun``: the indexes of the captures that have begun."""
        self.is_warming_up = False
        self.next_review = now + REVIEW_INTERVAL
        # Files are merged by their own timestamps, so two sightings of a datagram can reach us this far apart.
        spread = self._clocks.spread()
        if self._is_waiting(now, begun):
            self.hold_time = WAIT_FOR_CAPTURES + 2 * spread
        elif len(begun) > 1:
            self.hold_time = TRAVEL_TIME + 2 * (REVIEW_INTERVAL + spread)
            self._clocks.is_comparing = True
        else:  # with one file, there is nothing to review unless another begins
            self.hold_time = HOLD_TIME
            self._clocks.is_comparing = False
            self.next_review = NEVER

    def _is_waiting(self, now: int, begun: Collection[int]) -> bool:
        """Return whether we still expect another capture to begin, or a clock to be compared for the first time."""
        if self._files.expects_another_capture:
            return True
        all_compared = self._clocks.compared.issuperset(begun)
        return not all_compared and now <= self._comparison_deadline
