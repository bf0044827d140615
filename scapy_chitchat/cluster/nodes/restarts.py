# SPDX-License-Identifier: GPL-2.0-or-later
"""Tells a restart from a late message, when a generation's own heartbeat goes backwards.

A node that restarts without changing its generation_id counts its heartbeat from the beginning again. But a datagram
that was delayed also has a lower heartbeat than the one before it.

To decide, we use the rate at which the heartbeat has grown so far. Suppose that it grows by 5 per second, and that the
node sent heartbeat 500 two seconds ago. If its next digest has:

- 490, the message is late. A restarted node couldn't have counted that far in two seconds.
- 3, the node has restarted. It last had that heartbeat about 100 seconds ago, and no datagram takes so long.

If the node is so young that both explanations fit, we wait and see whether it keeps counting from the low value.
"""

from dataclasses import dataclass
from typing import NamedTuple

from scapy_chitchat.cluster.traffic.requests import MAX_DATAGRAM_DELAY
from scapy_chitchat.util.units import SECOND

_RESTART_SPEEDUP = 4
"""How many times faster than before we believe that a heartbeat can increase after a restart. If this is too low,
restarts are mistaken for late messages, and if it is too high, late messages are mistaken for restarts."""


class OwnHeartbeat(NamedTuple):
    """The heartbeat that a generation reported for itself at some time."""

    time: int
    heartbeat: int


@dataclass(slots=True, eq=False)
class RestartDetector:
    """Watches one generation for restarts."""

    first_digest: OwnHeartbeat | None = None
    """The generation's first digest since it last started."""
    undecided: OwnHeartbeat | None = None
    """A digest whose heartbeat went backwards, kept until we know whether it was late or followed a restart."""

    def detect(self, heartbeat: int, heartbeat_before: int, stated_at: int, now: int) -> bool:
        """Return whether the fall from ``heartbeat_before``, which was sent at ``stated_at``, proves a restart."""
        delay = self._delay_if_late(heartbeat, heartbeat_before, stated_at, now)
        if delay is None:
            return False

        if delay <= MAX_DATAGRAM_DELAY:
            # The message could be late. It's only a restart if the heartbeat keeps counting up from the low value.
            low = self.undecided or OwnHeartbeat(now, heartbeat)
            keeps_counting = heartbeat > low.heartbeat and now - low.time >= SECOND
            if not keeps_counting:
                self.undecided = low
                return False

        self.undecided = None
        return True

    def _delay_if_late(self, heartbeat: int, heartbeat_before: int, stated_at: int, now: int) -> int | None:
        """Estimate how late a message with a lower heartbeat would have to be, if the node hasn't restarted.

        Return None if it must be late, because a restarted node couldn't have reached this heartbeat yet.
        """
        first = self.first_digest or OwnHeartbeat(now, heartbeat_before)
        increase = heartbeat_before - first.heartbeat
        if increase <= 0:
            return now - first.time  # we don't know the rate yet

        # The rate is increase / uptime. We multiply by uptime instead of dividing, because it can be 0.
        uptime = stated_at - first.time
        quiet_for = now - stated_at
        time_to_count_up = quiet_for + SECOND
        is_too_high_for_restart = heartbeat * uptime > _RESTART_SPEEDUP * increase * time_to_count_up
        if is_too_high_for_restart:
            return None
        time_between_heartbeats = (heartbeat_before - heartbeat) * uptime // increase
        return quiet_for + time_between_heartbeats
