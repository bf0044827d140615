# SPDX-License-Identifier: GPL-2.0-or-later
"""Follows the life of one generation: when it showed signs of life, and what happened in between.

Every digest repeats the highest heartbeat that its sender knows for each node. So we can tell that a generation is
running even if none of its own messages are captured: its heartbeat keeps increasing in someone's digests.

When the heartbeat stops for a while and then continues, the new value tells us why. Suppose that a node gossips once a
second, and we hear nothing for 20 seconds after its heartbeat 500. If its next digest has:

- 520 or more, it kept running its rounds. It was cut off, or the capture missed it.
- 501, it did nothing in the meantime. It *stalled*, perhaps because its process was suspended.
- 2, it restarted without changing its generation_id. restarts.py tells this apart from a late message.

Once the heartbeat has stood still for more than a few rounds, we call that period a *pause*, whatever its cause. A
pause that is worth reporting is also recorded as an ``Absence``. That is the case if it is long enough for the node to
count as gone, or if it turns out to be a stall of a few seconds. Every restart is an absence as well.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from scapy_chitchat.cluster.nodes.liveness_rules import ROUNDS_UNTIL_SILENT, absence_threshold, pause_threshold
from scapy_chitchat.cluster.nodes.restarts import OwnHeartbeat, RestartDetector
from scapy_chitchat.cluster.nodes.stated_versions import StatedVersions
from scapy_chitchat.cluster.traffic.digests import Numbers
from scapy_chitchat.cluster.traffic.inbox import Inbox
from scapy_chitchat.util.units import SECOND

_MIN_STALL = 3 * SECOND
"""The shortest stall that is recorded as an absence. A lower limit would report harmless hiccups, and a higher one
would hide real freezes."""
_STALL_FACTOR = 2
"""A node has stalled if its heartbeat increased less than once per this many gossip intervals. A running node manages
at least once per interval, so 1 would leave no margin. A higher value would miss short stalls."""


class Absence(NamedTuple):
    """A period without any sign of life from a generation, after which it came back."""

    since: int
    until: int
    has_stalled: bool = False
    """Whether the next heartbeat proves that the node did nothing meanwhile. If not, it may have been cut off."""
    has_restarted: bool = False
    """Whether the node started again with the same generation_id."""


class _Pause(NamedTuple):
    """A period in which a heartbeat didn't increase in any digest, and the value at which it was stuck."""

    since: int
    until: int
    heartbeat: int


@dataclass(slots=True, eq=False)
class Life:
    """The signs of life of a generation, and what is known about its identity."""

    first_seen: int
    """When it first appeared in any message. Other nodes also list dead nodes, so this isn't a sign of life."""
    last_rise: int
    """When the heartbeat last increased in any digest."""
    active_since: int
    """Since when the heartbeat has been increasing without a pause of several rounds."""
    versions: StatedVersions
    last_spoke: int | None = None
    """When the generation itself last sent a digest."""
    last_frame: int | None = None
    """The frame of that digest."""
    inbox: Inbox | None = None
    """The inbox of the address from which it last sent a digest."""
    heartbeat: int = 0
    """The highest heartbeat seen in any digest."""
    stale_heartbeat: int = 0
    """A heartbeat from an earlier run with the same generation_id that other nodes still repeat, or 0.
    ``Owners.distrust_heartbeat`` sets it."""
    lives_since: int = 0
    """When it first showed a sign of life, or came back after being replaced. This is 0 if it has never shown one."""

    # Periods without a sign of life
    absences: list[Absence] = field(default_factory=list)
    """The long outages, stalls and restarts, which a diagnosis reports."""
    past_pauses: list[tuple[int, int]] = field(default_factory=list)
    """The start and end of each pause, except for those of a second or less."""
    stalled: tuple[int, int] = (0, 0)
    """The start and end of the last stall."""
    pause: _Pause | None = None
    """The last pause, kept until the generation's own next digest shows whether it was a stall."""
    _is_declared_dead: bool = False
    """Whether an observer has declared it dead, and we are waiting for its next heartbeat to show if it stalled."""

    # Restarts with the same generation_id
    restarts: RestartDetector = field(default_factory=RestartDetector)
    starts: int = 1
    """How many times it has started. This is more than 1 if the node reuses its generation_id."""

    # Competition for its node_id and address
    replaced_at: int = 0
    """When another generation took over its node_id, or 0 if none has."""
    rivals: dict[int, None] = field(default_factory=dict)
    """The generations that compete with it for its node_id or address (see owners.py). Used as an ordered set."""

    @classmethod
    def first_named(cls, now: int) -> Life:
        """Return the life of a generation that has just appeared in a message for the first time."""
        return cls(first_seen=now, last_rise=now, active_since=now, versions=StatedVersions(now))

    @property
    def is_running(self) -> bool:
        """Whether it has shown a sign of life, and hasn't been replaced since."""
        return bool(self.lives_since) and not self.replaced_at

    @property
    def last_seen(self) -> int:
        """When it last sent a digest or, if it never has, when it first appeared."""
        return self.first_seen if self.last_spoke is None else self.last_spoke

    # --- its own digests ---

    def first_spoke(self, heartbeat: int, now: int) -> None:
        """Record the generation's first digest since its last start."""
        self.restarts.first_digest = OwnHeartbeat(now, heartbeat)

    def spoke(self, now: int, frame: int | None) -> None:
        """Record that the generation itself has sent a digest."""
        self.last_spoke, self.last_frame = now, frame

    def take_routine_heartbeat(self, heartbeat: int, inbox: Inbox, now: int) -> bool:
        """Record a heartbeat that the generation sent from the address of ``inbox``, if it is routine.

        This is the fast path, which handles nearly all heartbeats. It returns False for one that might end a pause or
        settle who owns a node_id. The caller must then pass that one to ``heartbeat_rose``.
        """
        self.inbox = inbox
        if heartbeat <= self.heartbeat:
            return True
        may_end_pause = now - self.last_rise >= SECOND
        may_change_owner = not self.lives_since or self.replaced_at or self.rivals
        if may_end_pause or may_change_owner:
            return False
        self.heartbeat, self.last_rise = heartbeat, now
        return True

    def stated_numbers(self, before: Numbers | None, stated: Numbers, now: int) -> list[str]:
        """Record the generation's entry in its own digest, and return a description of each contradiction in it.

        ``before`` is its entry in its previous digest, if there was one. Don't call this for a late digest.
        A generation's max_version and last_gc_version never decrease, so it is a contradiction if one of them does.
        """
        self.restarts.undecided = None  # the heartbeat has continued, so any lower one came in a late message
        heartbeat, gc_version, version = stated
        heartbeat_before, gc_version_before, version_before = before or (0, 0, 0)
        if version > version_before:
            self.versions.owner_stated(version, now)
        contradictions = []
        # The Syns of one round share a heartbeat and may arrive out of order, so only compare across heartbeats.
        if heartbeat > heartbeat_before:
            frame = self.last_frame
            if gc_version < gc_version_before:
                contradictions.append(f"its last_gc_version was {gc_version_before} (frame {frame}), now {gc_version}")
            if version < version_before:
                contradictions.append(f"its max_version was {version_before} (frame {frame}), now {version}")
        is_conclusive = self.starts == 1 and heartbeat == self.heartbeat
        false_claim = self.versions.check_claim(version, now, is_conclusive)
        if false_claim:
            contradictions.append(false_claim)
        return contradictions

    # --- its heartbeat ---

    def other_claimed(self, stated: Numbers, frame: int | None, now: int) -> bool:
        """Record another node's digest entry for this generation. Return whether it is a new sign of life."""
        heartbeat, _, version = stated
        self.versions.other_claimed(version, frame, now)
        if not self.heartbeat:
            self.heartbeat = heartbeat  # the first one isn't a sign of life, since the node may be long dead
        return heartbeat > self.heartbeat and heartbeat != self.stale_heartbeat

    def heartbeat_rose(self, heartbeat: int, now: int, interval: int, capture_resumed: int) -> None:
        """Record a new highest heartbeat. ``capture_resumed`` is the end of the cluster's last idle period."""
        quiet_for = now - self.last_rise
        is_long = quiet_for > pause_threshold(interval)
        capture_kept_running = capture_resumed <= self.last_rise
        if not self.lives_since or (is_long and capture_kept_running):
            self.active_since = now

        # Unlike is_long, this has no minimum of a second, and is never true while the interval is unknown.
        has_missed_rounds = interval > 0 and quiet_for > ROUNDS_UNTIL_SILENT * interval
        if self.lives_since and has_missed_rounds:
            self.pause = _Pause(self.last_rise, now, self.heartbeat)
            if is_long:
                self.past_pauses.append((self.last_rise, now))
        elif not self.pause:
            self._is_declared_dead = False  # there is no pause, so no stall can explain the observer's verdict

        if interval and quiet_for >= absence_threshold(interval):
            self.absences.append(Absence(self.last_rise, now))
        self.heartbeat, self.last_rise = heartbeat, now

    def heartbeat_fell(self, heartbeat: int, heartbeat_before: int, stated_at: int, now: int) -> bool:
        """Handle an own heartbeat that is lower than ``heartbeat_before``, which was sent at ``stated_at``.

        Return True if the node has restarted. Return False if the message is late, or we can't tell yet.
        """
        has_restarted = self.restarts.detect(heartbeat, heartbeat_before, stated_at, now)
        if has_restarted:
            self._record_restart(heartbeat, stated_at, now)
        return has_restarted

    def _record_restart(self, heartbeat: int, silent_since: int, now: int) -> None:
        self.starts += 1
        self.versions.restarted()
        self.pause = None
        self.absences.append(Absence(silent_since, now, has_restarted=True))
        self.heartbeat, self.last_rise = heartbeat, now

    # --- its pauses ---

    def declared_dead(self) -> None:
        """Record that an observer considers the generation dead, although nothing proves yet that it is silent."""
        self._is_declared_dead = True

    def spoke_after_pause(self, interval: int) -> Absence | None:
        """Decide whether the last pause was a stall, and record it if so.

        The stall is only returned if an observer declared the node dead, so that the caller can report the cause.

        Only the generation's own digest can prove a stall. After an outage, the heartbeat that others have for it may
        be as old as the outage.
        """
        assert self.pause is not None
        since, until, heartbeat_before = self.pause
        was_declared_dead = self._is_declared_dead
        self.pause = None
        self._is_declared_dead = False
        increase = self.heartbeat - heartbeat_before
        kept_running = _STALL_FACTOR * increase * interval >= until - since
        if kept_running:
            return None
        stall = self._record_stall(since, until)
        return stall if was_declared_dead else None

    def _record_stall(self, since: int, until: int) -> Absence:
        self.stalled = since, until
        self.active_since = until
        stall = Absence(since, until, has_stalled=True)
        if until - since >= _MIN_STALL:
            if self.absences and self.absences[-1].since == since:
                self.absences.pop()  # heartbeat_rose recorded the same period, before we knew its cause
            self.absences.append(stall)
        return stall

    def forget_absences(self, before: int) -> None:
        """Forget the absences and pauses that ended before this time."""
        self.absences = [absence for absence in self.absences if absence.until >= before]
        self.past_pauses = [(since, until) for since, until in self.past_pauses if until >= before]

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
        """Record that it no longer competes with ``rival``."""
        self.rivals.pop(rival, None)
