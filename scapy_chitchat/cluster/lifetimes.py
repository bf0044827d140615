# SPDX-License-Identifier: GPL-2.0-or-later
"""Follow the lives of generations: whether they live, what they state, and who has a node_id or an address now.

A generation's own heartbeat, max_version and last_gc_version never fall, and no other node has higher ones. All digests
in the capture repeat its heartbeat. If that rises in any of them, the generation is alive. If it hardly rises for long,
the node stalled.

Two generations may claim the same node_id or address. The one whose heartbeat rises has it. If both heartbeats rise,
there are two live nodes.
"""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from scapy_chitchat.cluster.addresses import why_unreachable
from scapy_chitchat.cluster.exchanges import LATEST
from scapy_chitchat.cluster.idle import IdlePeriods
from scapy_chitchat.cluster.inbox import Inbox
from scapy_chitchat.cluster.liveness_rules import ROUNDS_UNTIL_SILENT, longest_pause, longest_silence
from scapy_chitchat.cluster.replicas import Numbers, Places
from scapy_chitchat.cluster.troubles import Emit
from scapy_chitchat.cluster.units import SECOND
from scapy_chitchat.records.identity import ChitchatId

_LEAST_PAUSE = 3 * SECOND
"""The shortest pause of a node that is remembered, if its heartbeat proves that it stalled."""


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
class Life:
    """The signs of life of a generation, and what is known about its identity."""

    first_seen: int
    last_seen: int
    last_rise: int
    """The time at which the heartbeat last rose."""
    active_since: int
    """The time since which the heartbeat has risen without a pause of several rounds."""
    last_spoke: int | None = None
    """The time of the last digest from the generation itself."""
    last_frame: int | None = None
    """The frame of that digest."""
    inbox: Inbox | None = None
    """The inbox at the address from which the generation spoke last."""
    heartbeat: int = 0
    """The highest heartbeat that any node has stated."""
    lives_since: int = 0
    """The time of the first sign of life; 0 if there was none."""
    absences: list[Absence] = field(default_factory=list)
    was_captured: bool = False
    """Whether the capture had the traffic of the generation, when its ``Observer`` was forgotten."""
    stalled: tuple[int, int] = (0, 0)
    """The beginning and the end of the last pause that the heartbeat proves."""
    pause: _Pause | None = None
    """The last pause, until the generation's own next digest shows whether it stalled."""
    first_statement: tuple[int, int] | None = None
    """The time and the heartbeat of the generation's first digest since its last start."""
    low_statement: tuple[int, int] | None = None
    """The time and the heartbeat of a digest with a lower heartbeat than before, while its reason is open."""
    starts: int = 1
    """How often the generation has started. It is more than once if a node keeps its generation_id."""

    replaced_at: int = 0
    """The time at which another generation had taken its node_id; 0 if none has."""
    rivals: list[int] = field(default_factory=list)
    """The generations with the same node_id or address, while it is open who has it."""

    version_since: int = 0
    """The time at which the generation first stated its present max_version."""
    early_version: int = 0
    """The highest max_version that any node stated for the generation in its first ten seconds in the capture."""
    turned_ready: int = 0
    """When its key ``readiness`` changed to READY from a value that was set before the capture; 0 if it did not."""
    claimed_version: int = 0
    """The highest max_version that other nodes have stated for the generation."""
    claimed_frame: int | None = None
    claimed_at: int = 0
    is_claim_reported: bool = False
    """Whether an event has reported that others claim a higher max_version than the generation has."""

    is_doubted: bool = False
    """Whether others consider the generation dead, and only its next heartbeat can prove that it was silent."""
    reported_silence: int = 0
    """The beginning of the last silence that an event has reported."""

    def note_version(self, version: int, now: int) -> None:
        """Record that some node has stated this max_version for the generation."""
        if now - self.first_seen < LATEST:
            self.early_version = max(self.early_version, version)

    def speak(self, now: int, frame: int | None) -> None:
        """Record that the generation itself has sent a digest, in the frame with the number ``frame``."""
        self.last_spoke = self.last_seen = now
        self.last_frame = frame


class Owners:
    """The generations of one cluster, and which of them has each node_id and each address now."""

    def __init__(self, ids: list[ChitchatId], emit: Emit) -> None:
        self._ids = ids
        self._emit = emit
        self.lives: dict[int, Life] = {}
        self._owner_of: dict[str, int] = {}
        """The generation that has a node_id, or an address. Addresses begin with a space here."""
        self._last_named: Places | None = None
        """The generations that the last digest named."""
        self._active: set[int] = set()
        """All generations whose heartbeat rose recently, and maybe some others."""
        self.idle = IdlePeriods()

    def add_generations(self, named: Places, now: int) -> None:
        """Add the generations that no digest has named before. ``named`` are all generations of the last digest."""
        if named is self._last_named or named.keys() <= self.lives.keys():
            self._last_named = named
            return
        self._last_named = named
        for generation in [generation for generation in named if generation not in self.lives]:
            self.lives[generation] = Life(now, now, now, now)
            self._emit("joined", generation)
            for name in self._names_of(generation):
                self._owner_of.setdefault(name, generation)
            if why := why_unreachable(self._ids[generation]):
                self._emit("odd-address", generation, addresses=[self._ids[generation].gossip_advertise_addr], why=why)

    def _names_of(self, generation: int) -> tuple[str, str]:
        """Return the two names that only one living generation may have, such as ``("node-1", " 10.0.0.1:7280")``.

        The space distinguishes an address from a node_id.
        """
        node_id, _, address = self._ids[generation]
        return node_id, f" {address}"

    def forget(self, generations: set[int]) -> None:
        """Forget generations that are gone from the cluster, and which node_ids and addresses they had."""
        self._last_named = None
        for generation in generations:
            del self.lives[generation]
        self._owner_of = {name: each for name, each in self._owner_of.items() if each not in generations}

    def live(self, interval: int) -> dict[int, Life]:
        """Return the generations that are not replaced, and whose heartbeats rose about as late as any other."""
        lives = {generation: self.lives[generation] for generation in sorted(self._active) if generation in self.lives}
        since = max((life.last_rise for life in lives.values()), default=0) - longest_silence(interval)
        # the next heartbeat adds a generation again
        self._active = {generation for generation, life in lives.items() if life.last_rise > since}
        return {each: life for each, life in lives.items() if life.last_rise > since and not life.replaced_at}

    def current(self) -> set[int]:
        """Return the current generations: for each node_id those that live, or else the youngest."""
        by_name: defaultdict[str, list[int]] = defaultdict(list)
        for generation in self.lives:
            by_name[self._ids[generation].node_id].append(generation)
        found: set[int] = set()
        for generations in by_name.values():
            living = [each for each in generations if self.lives[each].lives_since and not self.lives[each].replaced_at]
            found.update(living or [max(reversed(generations), key=lambda each: self._ids[each].generation_id)])
        return found

    # --- signs of life ---

    def take_own_heartbeat(self, generation: int, heartbeat: int, inbox: Inbox, now: int, interval: int) -> None:
        """Record the heartbeat that a generation states of itself. ``inbox`` has the messages to the generation."""
        life = self.lives[generation]
        life.inbox = inbox
        if heartbeat > life.heartbeat:
            if life.lives_since and now - life.last_rise < SECOND and not (life.replaced_at or life.rivals):
                life.heartbeat, life.last_rise = heartbeat, now  # as nearly always
            else:
                self._raise_heartbeat(generation, life, heartbeat, now, interval, is_own=True)
        if life.pause:
            self._judge_pause(generation, life, life.pause, interval)

    def _judge_pause(self, generation: int, life: Life, pause: _Pause, interval: int) -> None:
        """Decide whether a generation that has just sent a digest stalled in its last ``pause``.

        Only its own digest proves that. What others state of it after an outage may be as old as the outage.
        """
        length, was_doubted = pause.until - pause.since, life.is_doubted
        life.pause, life.is_doubted = None, False
        if 2 * (life.heartbeat - pause.heartbeat) * interval >= length:
            return
        life.stalled, life.active_since = (pause.since, pause.until), pause.until
        if was_doubted:
            self._emit_silence(generation, "subject", pause.since, pause.until)
        if length >= _LEAST_PAUSE:
            if life.absences and life.absences[-1].since == pause.since:
                life.absences.pop()
            life.absences.append(Absence(pause.since, pause.until, has_stalled=True))

    def take_claim(self, subject: int, stated: Numbers, frame: int | None, now: int, interval: int) -> None:
        """Record the numbers that another node has ``stated`` for a subject, in the frame with the number ``frame``."""
        life = self.lives[subject]
        heartbeat, _, version = stated
        if version > life.claimed_version:
            life.claimed_version, life.claimed_frame, life.claimed_at = version, frame, now
            life.note_version(version, now)
        if heartbeat > life.heartbeat:
            if life.heartbeat:
                self._raise_heartbeat(subject, life, heartbeat, now, interval, is_own=False)
            else:
                life.heartbeat = heartbeat

    def _raise_heartbeat(
        self, generation: int, life: Life, heartbeat: int, now: int, interval: int, *, is_own: bool
    ) -> None:
        """Record a new highest heartbeat, which proves that the generation lives. ``is_own``: it is the sender."""
        gap, patience = now - life.last_rise, longest_pause(interval)
        is_captured = self.idle.resumed <= life.last_rise  # it was not the capture that stopped
        if (gap > patience and is_captured) or not life.lives_since:
            life.active_since = now
        if life.lives_since and gap > ROUNDS_UNTIL_SILENT * interval > 0:
            life.pause = _Pause(life.last_rise, now, life.heartbeat)
        elif not life.pause:
            life.is_doubted = False
        if interval and gap >= longest_silence(interval):
            life.absences.append(Absence(life.last_rise, now))
        self._active.add(generation)
        life.heartbeat, life.last_rise = heartbeat, now
        if life.replaced_at and not is_own and now - life.replaced_at < patience:
            return
        if life.replaced_at or not life.lives_since:
            life.lives_since, life.replaced_at = now, 0
            for name in self._names_of(generation):
                other = self._owner_of.setdefault(name, generation)
                if other != generation and other not in life.rivals:
                    life.rivals.append(other)
                    self.lives[other].rivals.append(generation)
        if life.rivals:
            self._settle_rivalry(generation, life, now, patience, is_own=is_own)

    def report_silence(self, subject: int, silence: int, observer: int, pause: int, now: int) -> None:
        """Report a silence of the observer or the subject that explains why the observer considers the subject dead.

        ``pause`` is how long the observer stalled before its verdict, and ``silence`` how long the subject has
        given no sign of life. Each is 0 if nothing proves it. If both are proven, only the pause is reported.
        """
        if pause:
            self._emit_silence(observer, "observer", now - pause, now)
        elif silence:
            self._emit_silence(subject, "subject", now - silence, now)
        else:
            self.lives[subject].is_doubted = True

    def _emit_silence(self, generation: int, who: str, since: int, now: int) -> None:
        if self.lives[generation].reported_silence != since:
            self.lives[generation].reported_silence = since
            self._emit("silent", generation, seconds=(now - since) / SECOND, silent=who)

    # --- two generations with one node_id or address ---

    def _settle_rivalry(self, generation: int, life: Life, now: int, patience: int, *, is_own: bool) -> None:
        """Decide which of several generations with the same node_id or address has it now, if heartbeats prove it.

        ``generation`` has just proved that it lives. Another generation is gone if its heartbeat has not risen for
        ``patience`` nanoseconds, or if ``generation`` itself (``is_own``) has its node_id and speaks from its address.
        """
        for other in list(life.rivals):
            rival = self.lives.get(other)
            if rival is not None:
                has_its_name = self._ids[other].node_id == self._ids[generation].node_id
                is_successor = is_own and has_its_name and rival.inbox is life.inbox
                if is_successor or now - max(rival.last_rise, self.idle.resumed) > patience:
                    self._replace(other, rival, generation, life, now)
                elif min(life.last_rise, rival.last_rise) - max(life.lives_since, rival.lives_since) > patience:
                    is_later = life.first_seen >= rival.first_seen
                    self._report_both(*((generation, other) if is_later else (other, generation)))
                else:
                    continue
                if generation in rival.rivals:
                    rival.rivals.remove(generation)
            life.rivals.remove(other)

    def _replace(self, gone: int, gone_life: Life, generation: int, life: Life, now: int) -> None:
        """Give a live generation the node_id or address of one that is gone. Report this if the live one is younger."""
        for name in self._names_of(generation):
            if self._owner_of.get(name) == gone:
                self._owner_of[name] = generation
        before, after = self._ids[gone], self._ids[generation]
        is_younger = life.first_seen > gone_life.first_seen
        if before.node_id == after.node_id:
            gone_life.replaced_at = now
            if is_younger:
                silence = (now - gone_life.last_rise) / SECOND
                self._emit("restarted", generation, earlier_generation_id=before.generation_id, seconds=silence)
        elif is_younger:
            addresses = [after.gossip_advertise_addr]
            self._emit("address-taken", generation, earlier_node_id=before.node_id, addresses=addresses)

    def _report_both(self, generation: int, earlier: int) -> None:
        """Report that ``generation`` and an ``earlier`` one both live, and have the same node_id or address."""
        one, two = self._ids[generation], self._ids[earlier]
        if one.node_id == two.node_id:
            addresses = [two.gossip_advertise_addr, one.gossip_advertise_addr]
            self._emit("same-name", generation, earlier_generation_id=two.generation_id, addresses=addresses)
        else:
            why = f"{two.node_id} advertises it, too"
            self._emit(
                "odd-address", generation, addresses=[one.gossip_advertise_addr], earlier_node_id=two.node_id, why=why
            )

    # --- the numbers that a generation states of itself ---

    def has_restarted(self, generation: int, heartbeat: int, heartbeat_before: int, stated_at: int, now: int) -> bool:
        """Return whether a generation whose heartbeat fell has restarted. Otherwise its message is late.

        It has restarted if the message would be more than ten seconds late, or if the heartbeat goes on rising from the
        lower one, and if a new start can have risen so far. ``stated_at`` is the time of ``heartbeat_before``.
        """
        life = self.lives[generation]
        since, first = life.first_statement or (now, heartbeat_before)
        rise = heartbeat_before - first
        delay = now - since
        if rise > 0:
            if heartbeat * (stated_at - since) > 4 * rise * (now - stated_at + SECOND):
                return False
            delay = now - stated_at + (heartbeat_before - heartbeat) * (stated_at - since) // rise
        if delay <= LATEST:
            low_since, low_heartbeat = life.low_statement or (now, heartbeat)
            if heartbeat <= low_heartbeat or now - low_since < SECOND:
                life.low_statement = low_since, low_heartbeat
                return False
        life.starts += 1
        life.claimed_version = 0
        life.low_statement = life.pause = None
        life.absences.append(Absence(stated_at, now, has_restarted=True))
        self._active.add(generation)
        life.heartbeat, life.last_rise = heartbeat, now
        silence = (now - stated_at) / SECOND
        self._emit("restarted", generation, earlier_generation_id=self._ids[generation].generation_id, seconds=silence)
        return True

    def check_own_numbers(self, generation: int, before: Numbers | None, stated: Numbers, now: int) -> None:
        """Report contradictions: a generation's numbers fell from ``before`` to ``stated``, or others were higher."""
        life = self.lives[generation]
        life.low_statement = None
        heartbeat, *versions = stated
        heartbeat_before, *versions_before = before or stated
        if heartbeat > heartbeat_before:  # the Syns of a round have the same heartbeat, and may be out of order
            for name, old, new in zip(("last_gc_version", "max_version"), versions_before, versions, strict=True):
                if new < old:
                    what = f"its {name} was {old} (frame {life.last_frame}), now {new}"
                    self._emit("contradiction", generation, what=what)
        _, _, version = stated
        if life.claimed_version <= version:
            life.is_claim_reported = False
            return
        is_certain = life.starts == 1 and heartbeat == life.heartbeat and now - life.claimed_at > LATEST
        if is_certain and not life.is_claim_reported:
            life.is_claim_reported = True
            claim = f"another node had its version {life.claimed_version} (frame {life.claimed_frame})"
            self._emit("contradiction", generation, what=f"{claim}, itself is at {version}")
