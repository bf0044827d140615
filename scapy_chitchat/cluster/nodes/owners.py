# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps the generations of a cluster, and decides which of them currently owns each node_id and each address.

Two generations that claim the same node_id or address are *rivals*. Usually one has simply replaced the other. We can't
go by the generation_id, since applications are free to choose it, so we watch the heartbeats instead.

Say that node-1 appears as generation 100, and later as generation 200:

- If 200 sends from the address that 100 used, or 100's heartbeat has stopped, we report that node-1 ``restarted``.
- If both heartbeats keep increasing for several rounds, two running nodes have the ``same-name``.
- Until one of those happens, the two remain rivals, and we check again as 200's heartbeat increases.

When different node_ids share an address, the corresponding events are ``address-taken`` and ``odd-address``.
"""

from scapy_chitchat.cluster.base.emitter import Emit
from scapy_chitchat.cluster.base.grouping import grouped
from scapy_chitchat.cluster.nodes.idle_periods import IdlePeriods
from scapy_chitchat.cluster.nodes.life import Life
from scapy_chitchat.cluster.nodes.liveness_rules import absence_threshold, pause_threshold
from scapy_chitchat.cluster.traffic.addresses import why_unreachable
from scapy_chitchat.cluster.traffic.digests import Numbers, Places
from scapy_chitchat.cluster.traffic.inbox import Inbox
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.util.units import SECOND


class Owners:
    """The generations of one cluster, and which of them has each node_id and each address now."""

    def __init__(self, ids: list[ChitchatId], emit: Emit) -> None:
        self._ids = ids
        self._emit = emit
        self.lives: dict[int, Life] = {}
        self._owner_of: dict[str, int] = {}
        """The generation that owns each node_id and each address. See ``_names_of`` for the keys."""
        self._last_named: Places | None = None
        """The generations in the last digest. Most digests share this object, which makes for a quick comparison."""
        self._active: set[int] = set()
        """Every generation whose heartbeat increased recently, and possibly others. It saves scanning long-dead
        ones."""
        self._reported_silences: dict[int, int] = {}
        """The start of each generation's last reported silence, so that it is only reported once."""
        self.idle = IdlePeriods()

    def add_generations(self, named: Places, now: int) -> None:
        """Start tracking those of the ``named`` generations that we haven't seen before."""
        is_all_known = named is self._last_named or named.keys() <= self.lives.keys()
        self._last_named = named
        if is_all_known:
            return
        for generation in named:
            if generation not in self.lives:
                self._add_generation(generation, now)

    def _add_generation(self, generation: int, now: int) -> None:
        self.lives[generation] = Life.first_named(now)
        self._emit("joined", generation)
        for name in self._names_of(generation):
            self._owner_of.setdefault(name, generation)
        identity = self._ids[generation]
        why = why_unreachable(identity)
        if why:
            self._emit("odd-address", generation, addresses=[identity.gossip_advertise_addr], why=why)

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
            self._reported_silences.pop(generation, None)
        self._owner_of = {name: owner for name, owner in self._owner_of.items() if owner not in generations}

    def live(self, interval: int) -> dict[int, Life]:
        """Return the generations that haven't been replaced, and whose heartbeat increased recently.

        "Recently" is relative to the latest increase in the cluster, so nodes don't die just because the capture stops.
        """
        lives = {generation: self.lives[generation] for generation in sorted(self._active) if generation in self.lives}
        latest_rise = max((life.last_rise for life in lives.values()), default=0)
        cutoff = latest_rise - absence_threshold(interval)
        recent = {generation: life for generation, life in lives.items() if life.last_rise > cutoff}
        self._active = set(recent)
        return {generation: life for generation, life in recent.items() if not life.replaced_at}

    def current(self) -> set[int]:
        """Return the current generations of each node_id: those that are running, or else the newest one."""
        by_node_id = grouped(self.lives, lambda generation: self._ids[generation].node_id)
        current: set[int] = set()
        for generations in by_node_id.values():
            running = [generation for generation in generations if self.lives[generation].is_running]
            if running:
                current.update(running)
            else:
                # Reversed, so that the one that appeared last wins a tie.
                current.add(max(reversed(generations), key=lambda generation: self._ids[generation].generation_id))
        return current

    # --- signs of life ---

    def take_own_heartbeat(self, generation: int, heartbeat: int, inbox: Inbox, now: int, interval: int) -> None:
        """Record the heartbeat that a generation reports for itself. ``inbox`` belongs to the address it sent from."""
        life = self.lives[generation]
        is_routine = life.take_routine_heartbeat(heartbeat, inbox, now)
        if not is_routine:
            self._raise_heartbeat(generation, life, heartbeat, now, interval, is_own=True)
        if life.pause:
            stall = life.spoke_after_pause(interval)
            if stall:
                self._emit_silence(generation, "subject", stall.since, stall.until)

    def take_claim(self, subject: int, stated: Numbers, frame: int | None, now: int, interval: int) -> None:
        """Record the digest entry that another node has ``stated`` for a subject."""
        life = self.lives[subject]
        has_risen = life.other_claimed(stated, frame, now)
        if has_risen:
            heartbeat, _, _ = stated
            self._raise_heartbeat(subject, life, heartbeat, now, interval, is_own=False)

    def _raise_heartbeat(
        self, generation: int, life: Life, heartbeat: int, now: int, interval: int, *, is_own: bool
    ) -> None:
        """Record a new highest heartbeat. ``is_own`` is True if it came from the generation itself."""
        life.heartbeat_rose(heartbeat, now, interval, self.idle.resumed)
        self._active.add(generation)
        patience = pause_threshold(interval)
        if life.replaced_at and not is_own and now - life.replaced_at < patience:
            return  # the last heartbeats that it sent before it was replaced are still spreading
        if life.replaced_at or not life.lives_since:
            life.came_alive(now)
            self._claim_names(generation, life)
        if life.rivals:
            self._settle_rivalry(generation, life, now, patience, is_own=is_own)

    def _claim_names(self, generation: int, life: Life) -> None:
        """Give a generation its node_id and address. If either already has an owner, the two become rivals."""
        for name in self._names_of(generation):
            owner = self._owner_of.setdefault(name, generation)
            if owner != generation and owner not in life.rivals:
                life.rival_appeared(owner)
                self.lives[owner].rival_appeared(generation)

    def report_silence(self, subject: int, silence: int, observer: int, pause: int, now: int) -> None:
        """Report whose silence caused a "dead" verdict: the subject's, or the observer's own.

        A node that wakes up from a pause declares everyone else dead, so the observer's ``pause`` takes precedence over
        the subject's ``silence``. Each is a duration, or 0 if it isn't proven.
        """
        if pause:
            self._emit_silence(observer, "observer", now - pause, now)
        elif silence:
            self._emit_silence(subject, "subject", now - silence, now)
        else:
            self.lives[subject].declared_dead()

    def _emit_silence(self, generation: int, who: str, since: int, now: int) -> None:
        if self._reported_silences.get(generation, 0) != since:
            self._reported_silences[generation] = since
            self._emit("silent", generation, seconds=(now - since) / SECOND, silent=who)

    # --- two generations with one node_id or address ---

    def _settle_rivalry(self, generation: int, life: Life, now: int, patience: int, *, is_own: bool) -> None:
        """Try to resolve the rivalries of a generation that has just shown a sign of life.

        ``patience`` is how long a rival's heartbeat must have stopped, or kept increasing, before we draw a conclusion.
        """
        for rival in list(life.rivals):
            rival_life = self.lives.get(rival)
            if rival_life is None:  # it has been forgotten
                life.rivalry_ended(rival)
                continue

            has_same_node_id = self._ids[rival].node_id == self._ids[generation].node_id
            is_successor = is_own and has_same_node_id and rival_life.inbox is life.inbox
            rival_silence = now - max(rival_life.last_rise, self.idle.resumed)
            overlap = min(life.last_rise, rival_life.last_rise) - max(life.lives_since, rival_life.lives_since)
            if is_successor or rival_silence > patience:
                self._replace(rival, rival_life, generation, life, now)
            elif overlap <= patience:
                continue  # too early to tell
            elif life.first_seen >= rival_life.first_seen:
                self._report_both(generation, earlier=rival)
            else:
                self._report_both(rival, earlier=generation)
            rival_life.rivalry_ended(generation)
            life.rivalry_ended(rival)

    def _replace(self, gone: int, gone_life: Life, generation: int, life: Life, now: int) -> None:
        """Hand the node_id or address of a generation that is ``gone`` over to a running one."""
        for name in self._names_of(generation):
            if self._owner_of.get(name) == gone:
                self._owner_of[name] = generation
        before, after = self._ids[gone], self._ids[generation]
        is_younger = life.first_seen > gone_life.first_seen
        if before.node_id == after.node_id:
            gone_life.replaced(now)
            if is_younger:
                silence = (now - gone_life.last_rise) / SECOND
                self._emit("restarted", generation, earlier_generation_id=before.generation_id, seconds=silence)
        elif is_younger:
            addresses = [after.gossip_advertise_addr]
            self._emit("address-taken", generation, earlier_node_id=before.node_id, addresses=addresses)

    def _report_both(self, generation: int, earlier: int) -> None:
        """Report that ``generation`` and an ``earlier`` one are both running with the same node_id or address."""
        newer, older = self._ids[generation], self._ids[earlier]
        if newer.node_id == older.node_id:
            addresses = [older.gossip_advertise_addr, newer.gossip_advertise_addr]
            self._emit("same-name", generation, earlier_generation_id=older.generation_id, addresses=addresses)
        else:
            why = f"{older.node_id} advertises it, too"
            self._emit(
                "odd-address",
                generation,
                addresses=[newer.gossip_advertise_addr],
                earlier_node_id=older.node_id,
                why=why,
            )

    # --- the numbers that a generation states of itself ---

    def take_lower_heartbeat(self, generation: int, heartbeat: int, before: int, stated_at: int, now: int) -> bool:
        """Handle a heartbeat lower than the one ``before``, which the generation sent at ``stated_at``.

        Return True if the generation has restarted, and False if the message is just late.
        """
        has_restarted = self.lives[generation].heartbeat_fell(heartbeat, before, stated_at, now)
        if not has_restarted:
            return False
        self._active.add(generation)
        silence = (now - stated_at) / SECOND
        self._emit("restarted", generation, earlier_generation_id=self._ids[generation].generation_id, seconds=silence)
        return True

    def distrust_heartbeat(self, generation: int, stale: int, own: int, now: int, interval: int) -> None:
        """Record that peers keep a ``stale`` heartbeat from an earlier run, and that the generation is at ``own``."""
        life = self.lives[generation]
        life.stale_heartbeat = stale
        if life.heartbeat > own:
            # It has been running all along, so the time since the last increase wasn't a pause.
            life.last_rise, life.pause = now, None
            self._raise_heartbeat(generation, life, own, now, interval, is_own=True)

    def take_own_numbers(self, generation: int, before: Numbers | None, stated: Numbers, now: int) -> None:
        """Record that a generation's numbers went from ``before`` to ``stated``, and report what they contradict."""
        for what in self.lives[generation].stated_numbers(before, stated, now):
            self._emit("contradiction", generation, what=what)
