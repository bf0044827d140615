# SPDX-License-Identifier: GPL-2.0-or-later
"""Compares the max_version that a generation reports for itself with what other nodes say about it.

Only the generation itself writes its keys, so nobody can have a higher max_version for it than it has itself. If
another node does, we report a contradiction.

The same numbers tell an old value from a change. A node that joins is sent every value, however long ago it was set.
"""

from dataclasses import dataclass, field

from scapy_chitchat.cluster.traffic.requests import MAX_DATAGRAM_DELAY
from scapy_chitchat.util.units import SECOND

_OLD_AFTER = 5 * SECOND
"""A new value is normally sent in the same handshake as the first digest that lists its version."""
_YOUNG_HEARTBEAT = 100
"""A node reaches this heartbeat in its first 10 to 25 rounds. Until then, none of its values can be very old."""


@dataclass(slots=True, eq=False)
class StatedVersions:
    """The max_versions that a generation has reported for itself, and those that other nodes claim it has."""

    first_seen: int
    own_since: int = 0
    """When the generation first reported its current max_version."""
    early: int = 0
    """The highest max_version seen in its first ten seconds in the capture. Higher ones were written since then."""
    claimed: int = 0
    """The highest max_version that other nodes have stated for the generation."""
    claimed_frame: int | None = None
    claimed_at: int = 0
    _is_claim_reported: bool = False
    _increases: list[tuple[int, int]] = field(default_factory=list)
    """The first max_version that anyone stated, and the latest increases, each with its time."""

    def owner_stated(self, version: int, now: int) -> None:
        """Record that the generation has stated a higher max_version than before."""
        self.own_since = now
        self._note_version(version, now)

    def other_claimed(self, version: int, frame: int | None, now: int) -> None:
        """Record that another node has stated this max_version for the generation."""
        if version > self.claimed:
            self.claimed = version
            self.claimed_frame = frame
            self.claimed_at = now
            self._note_version(version, now)

    def _note_version(self, version: int, now: int) -> None:
        if now - self.first_seen < MAX_DATAGRAM_DELAY:
            self.early = max(self.early, version)
        increases = self._increases
        if not increases or version > increases[-1][0]:
            increases.append((version, now))
            while len(increases) > 2 and now - increases[2][1] > _OLD_AFTER:
                del increases[1]

    def old_since(self, version: int, heartbeat: int, now: int) -> int | None:
        """Return a time by which a version already existed, or None if it may be new. ``heartbeat`` is the owner's."""
        for listed, time in self._increases:
            if listed >= version:
                predates_first_sight = time == self.first_seen and heartbeat > _YOUNG_HEARTBEAT
                return time if predates_first_sight or now - time > _OLD_AFTER else None
        return None

    def restarted(self) -> None:
        """Discard the claims, because the generation counts its versions from 0 again."""
        self.claimed = 0

    def check_claim(self, own_version: int, now: int, is_conclusive: bool) -> str | None:
        """Describe the contradiction if others have long claimed more than ``own_version``. Each is only returned once.

        ``is_conclusive`` is False if a late digest or a restart could explain the low ``own_version``.
        """
        if self.claimed <= own_version:
            self._is_claim_reported = False
            return None
        if self._is_claim_reported or not is_conclusive:
            return None
        if now - self.claimed_at <= MAX_DATAGRAM_DELAY:
            return None  # the generation's digest may be older than the claim
        self._is_claim_reported = True
        claim = f"another node had its version {self.claimed} (frame {self.claimed_frame})"
        return f"{claim}, but it is only at {own_version}"
