# SPDX-License-Identifier: GPL-2.0-or-later
"""Follow the life of one generation: its heartbeat, its pauses and restarts, and the versions that are stated for it.

A generation's own heartbeat, max_version and last_gc_version never fall, and no other node has higher ones. All digests
in the capture repeat its heartbeat. If that rises in any of them, the generation is alive. If it hardly rises for long,
the node stalled.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.cluster.nodes.liveness_rules import ROUNDS_UNTIL_SILENT, longest_pause, longest_silence
from scapy_chitchat.cluster.traffic.digests import Numbers
from scapy_chitchat.cluster.traffic.inbox import Inbox
from scapy_chitchat.cluster.traffic.requests import LATEST

_MIN_PAUSE = 3 * SECOND
"""The shortest pause of a node that is remembered, if its heartbeat proves that it stalled."""
_STALL_FACTOR = 2
"""A node has stalled if more than so many gossip intervals have passed for each step of its heartbeat."""
_RESTART_SPEEDUP = 4
"""How many times faster than before a heartbeat may rise after a restart."""


class Absence(NamedTuple):
    """A time in which a generation gave no sign of life, or none reached the capture, and after which it went on."""

    since: int
    until: int
    has_stalled: bool = False
    """Whether the next heartbeat proves that the node did nothing in this time. Otherwise it may have been cut off."""
    has_restarted: bool = False
    """Whether the node started again with the same generation_id."""


class _Pause(NamedTuple):
    """A time in which a heartbeat did not rise in any digest, and the heartbeat before."""

    since: int
    until: int
    heartbeat: int


@dataclass(slots=True, eq=False)
class StatedVersions:
    """The max_versions that a generation has stated of itself, and those that other nodes claim it has."""

    first_seen: int
    own_since: int = 0
    """The time at which the generation first stated its present max_version."""
    early: int = 0
    """The highest max_version that any node stated for the generation in its first ten seconds in the capture."""
    claimed: int = 0
    """The highest max_version that other nodes have stated for the generation."""
    claimed_frame: int | None = None
    claimed_at: int = 0
    _is_claim_reported: bool = False

    def owner_stated(self, version: int, now: int) -> None:
        """Record that the generation has stated a higher max_version than before."""
        self.own_since = now
        self._note_early(version, now)

    def other_claimed(self, version: int, frame: int | None, now: int) -> None:
        """Record that another node has stated this max_version for the generation."""
        if version > self.claimed:
            self.claimed, self.claimed_frame, self.claimed_at = version, frame, now
            self._note_early(version, now)

    def _note_early(self, version: int, now: int) -> None:
        if now - self.first_seen < LATEST:
            self.early = max(self.early, version)

    def restarted(self) -> None:
        """Discard the claims, because the generation counts its versions from 0 again."""
        self.claimed = 0

    def check_claim(self, own_version: int, now: int, is_conclusive: bool) -> str | None:
        """Return the text of a contradiction, once, if others have long claimed more than ``own_version``.

        ``is_conclusive``: neither a late digest nor a restart can explain a low ``own_version``.
        """
        if self.claimed <= own_version:
            self._is_claim_reported = False
            return None
        if not is_conclusive or self._is_claim_reported or now - self.claimed_at <= LATEST:
            return None
        self._is_claim_reported = True
        claim = f"another node had its version {self.claimed} (frame {self.claimed_frame})"
        return f"{claim}, but it is only at {own_version}"


@dataclass(slots=True, eq=False)
class Life:
    """The signs of life of a generation, and what is known about its identity."""

    first_seen: int
    last_rise: int
    """The time at which the heartbeat last rose."""
    active_since: int
    """The time since which the heartbeat has risen without a pause of several rounds."""
    versions: StatedVersions
    last_spoke: int | None = None
    """The time of the last digest from the generation itself."""
    last_frame: int | None = None
    """The frame of that digest."""
    inbox: Inbox | None = None
    """The inbox at the address from which the generation spoke last."""
    heartbeat: int = 0
    """The highest heartbeat that any node has stated."""
    stale_heartbeat: int = 0
    """A heartbeat from an earlier run with the same generation_id, which other nodes still repeat; 0 if none."""
    lives_since: int = 0
    """The time of the first sign of life; 0 if there was none."""
    absences: list[Absence] = field(default_factory=list)
    silences: list[tuple[int, int]] = field(default_factory=list)
    """The start and the end of each time of over five rounds without a higher heartbeat, whatever the reason."""
    stalled: tuple[int, int] = (0, 0)
    """The beginning and the end of the last pause that the heartbeat proves."""
    pause: _Pause | None = None
    """The last pause, until the generation's own next digest shows whether it stalled."""
    first_statement: tuple[int, int] | None = None
    """The time and the heartbeat of the generation's first digest since its last start."""
    _low_statement: tuple[int, int] | None = None
    """The time and the heartbeat of a digest with a lower heartbeat than before, while its reason is open."""
    starts: int = 1
    """How often the generation has started. It is more than once if a node keeps its generation_id."""

    replaced_at: int = 0
    """The time at which another generation had taken its node_id; 0 if none has."""
    rivals: dict[int, None] = field(default_factory=dict)
    """The generations with the same node_id or address, while it is open who has it: a set that keeps its order."""

    _is_doubted: bool = False
    """Whether others consider the generation dead, and only its next heartbeat can prove that it was silent."""

    @classmethod
    def first_named(cls, now: int) -> Life:
        """Return the life of a generation that a message names for the first time."""
        return cls(first_seen=now, last_rise=now, active_since=now, versions=StatedVersions(now))

    @property
    def last_seen(self) -> int:
        """The time of the generation's last digest, or else the time at which it was first named."""
        return self.first_seen if self.last_spoke is None else self.last_spoke

    # --- its own digests ---

    def first_spoke(self, heartbeat: int, now: int) -> None:
        """Record the generation's first digest since its last start."""
        self.first_statement = now, heartbeat

    def spoke(self, now: int, frame: int | None) -> None:
        """Record that the generation itself has sent a digest, in the frame with the number ``frame``."""
        self.last_spoke, self.last_frame = now, frame

    def stated_heartbeat(self, heartbeat: int, inbox: Inbox, now: int) -> bool:
        """Record a heartbeat that the generation sent from the address of ``inbox``. Return whether it is routine.

        Nearly all are. Any other may end a pause or decide who has a node_id: pass it to ``heartbeat_rose``.
        """
        self.inbox = inbox
        if heartbeat <= self.heartbeat:
            return True
        if not self.lives_since or now - self.last_rise >= SECOND or self.replaced_at or self.rivals:
            return False
        self.heartbeat, self.last_rise = heartbeat, now
        return True

    def stated_numbers(self, before: Numbers | None, stated: Numbers, now: int) -> list[str]:
        """Record the generation's own entry in a digest that is not late. Return the texts of its contradictions.

        ``before`` is the entry in its previous digest, if there was one.
        """
        self._low_statement = None
        heartbeat, gc_version, version = stated
        heartbeat_before, gc_version_before, version_before = before or (0, 0, 0)
        if version > version_before:
            self.versions.owner_stated(version, now)
        found = []
        if heartbeat > heartbeat_before:  # the Syns of a round have the same heartbeat, and may be out of order
            if gc_version < gc_version_before:
                found.append(f"its last_gc_version was {gc_version_before} (frame {self.last_frame}), now {gc_version}")
            if version < version_before:
                found.append(f"its max_version was {version_before} (frame {self.last_frame}), now {version}")
        is_conclusive = self.starts == 1 and heartbeat == self.heartbeat
        if contradiction := self.versions.check_claim(version, now, is_conclusive):
            found.append(contradiction)
        return found

    # --- its heartbeat ---

    def other_claimed(self, stated: Numbers, frame: int | None, now: int) -> bool:
        """Record the numbers that another node has for the generation. Return whether they show a risen heartbeat."""
        heartbeat, _, version = stated
        self.versions.other_claimed(version, frame, now)
        if not self.heartbeat:
            self.heartbeat = heartbeat  # the first one is no sign of life: the node may be long dead
        return heartbeat > self.heartbeat and heartbeat != self.stale_heartbeat

    def heartbeat_rose(self, heartbeat: int, now: int, interval: int, capture_resumed: int) -> None:
        """Record a new highest heartbeat. ``capture_resumed`` is the end of the cluster's last idle period."""
        gap = now - self.last_rise
        is_captured = capture_resumed <= self.last_rise  # it was not the capture that stopped
        if (gap > longest_pause(interval) and is_captured) or not self.lives_since:
            self.active_since = now
        if self.lives_since and gap > ROUNDS_UNTIL_SILENT * interval > 0:
            self.pause = _Pause(self.last_rise, now, self.heartbeat)
            if gap > longest_pause(interval):
                self.silences.append((self.last_rise, now))
        elif not self.pause:
            self._is_doubted = False
        if interval and gap >= longest_silence(interval):
            self.absences.append(Absence(self.last_rise, now))
        self.heartbeat, self.last_rise = heartbeat, now

    def heartbeat_fell(self, heartbeat: int, heartbeat_before: int, stated_at: int, now: int) -> bool:
        """Record an own heartbeat below the one from the time ``stated_at``. Return whether it shows a restart.

        It does if the message would be more than ten seconds late, or if the heartbeat goes on rising from the lower
        one, and if a new start can have risen so far. Otherwise the message is late.
        """
        since, first = self.first_statement or (now, heartbeat_before)
        rise = heartbeat_before - first
        delay = now - since
        if rise > 0:
            uptime, silence = stated_at - since, now - stated_at
            if heartbeat * uptime > _RESTART_SPEEDUP * rise * (silence + SECOND):
                return False
            delay = silence + (heartbeat_before - heartbeat) * uptime // rise
        if delay <= LATEST:
            low_since, low_heartbeat = self._low_statement or (now, heartbeat)
            if heartbeat <= low_heartbeat or now - low_since < SECOND:
                self._low_statement = low_since, low_heartbeat
                return False
        self.starts += 1
        self.versions.restarted()
        self._low_statement = self.pause = None
        self.absences.append(Absence(stated_at, now, has_restarted=True))
        self.heartbeat, self.last_rise = heartbeat, now
        return True

    # --- its pauses ---

    def doubted(self) -> None:
        """Record that an observer considers the generation dead, although nothing proves yet that it is silent."""
        self._is_doubted = True

    def spoke_after_pause(self, interval: int) -> Absence | None:
        """Decide whether the generation stalled in its last pause. Return the stall if it was doubted meanwhile.

        Only its own digest proves a stall. What others state of it after an outage may be as old as the outage.
        """
        assert self.pause is not None
        since, until, heartbeat_before = self.pause
        was_doubted = self._is_doubted
        self.pause, self._is_doubted = None, False
        if _STALL_FACTOR * (self.heartbeat - heartbeat_before) * interval >= until - since:
            return None
        self.stalled = since, until
        self.active_since = until
        stall = Absence(since, until, has_stalled=True)
        if until - since >= _MIN_PAUSE:
            if self.absences and self.absences[-1].since == since:
                self.absences.pop()
            self.absences.append(stall)
        return stall if was_doubted else None

    def forget_absences(self, before: int) -> None:
        """Forget the absences and silences that ended before this time."""
        self.absences = [absence for absence in self.absences if absence.until >= before]
        self.silences = [(since, until) for since, until in self.silences if until >= before]

    # --- its node_id and address ---

    def came_alive(self, now: int) -> None:
        """Record the generation's first sign of life, or the first one since it was replaced."""
        self.lives_since, self.replaced_at = now, 0

    def replaced(self, now: int) -> None:
        """Record that another generation has taken its node_id."""
        self.replaced_at = now

    def rival_appeared(self, rival: int) -> None:
        """Record that another generation claims the same node_id or address."""
        self.rivals[rival] = None

    def rivalry_ended(self, rival: int) -> None:
        """Record that it is decided which of the two generations has the node_id or address."""
        self.rivals.pop(rival, None)
