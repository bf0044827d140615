# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the deviations of keys.py that make an application fail, with few gossip rounds.

A listener sees a key at once, but a watcher of live nodes sees it only after the node's next round, which is usually a
second away. So one test sends hundreds of members to a fresh node, and only a test that fails is repeated with half of
them, until one *culprit* is left. Each deviation passes through the stages, from the quick to the slow.

The first failure of a test hides all others. Deviations like a culprit would mostly show its bug again, so they are
tested last.
"""

from __future__ import annotations

import math
import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from scapy_chitchat.fuzz.draw import Context, Draw
from scapy_chitchat.fuzz.finding import RESTART
from scapy_chitchat.fuzz.keys import Deviation, RealKeys, keys_in, member_ids, script
from scapy_chitchat.fuzz.messages import entry
from scapy_chitchat.fuzz.pause import Pause
from scapy_chitchat.fuzz.registry import CaseMessages
from scapy_chitchat.fuzz.target import OBSERVER, Failure, Target
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

AT_ONCE, ROUND, TIMER = range(3)
"""The stages: the node gets no time, its next round, or also time for a timer with which it polls its members."""

WAITS = (0.01, 0.06, 2.1)
"""Seconds that the application gets in each stage, after the round if there is one."""

LONGEST_ROUND, POLL = 5.0, 0.02
"""The most seconds to wait for a round, and the seconds between two probes meanwhile."""

DIGEST_BYTES, KEY_BYTES = 44_000, 2**21
"""The most bytes that the members of one test take in a digest, and with their keys."""

MOST_WITHOUT_RESTART = 200
"""The most deviations for a node that the fuzzer cannot restart: it keeps all members."""

DRAWN = 500
"""How many deviations with random values are added at a time."""

REPEATED = 7
"""How much later a deviation is tested if a culprit had the same fault in the same part."""

SHARE, FRUITFUL_SHARE = 1 / 7, 4 / 5
"""Share of a campaign's time for these tests, which mostly wait, and their share once the target has failed in one."""

COUNTED_COST, FRUITFUL_COST = 4.0, 12.0
"""From these costs on, a test is left out if cases are counted, and gets only the smaller share of the time."""


class Hit(NamedTuple):
    """A test that has failed."""

    failure: Failure
    messages: CaseMessages
    waits: float
    """Seconds that the node may need to fail after the messages."""
    deviations: dict[str, str]
    """What each member does, by its node_id."""


class KeySearch:
    """Chooses and runs the tests of the strategy ``keys``."""

    def __init__(
        self, target: Target, start: Callable[[], None], seed: int, most: int | None = None, *, is_alone: bool = False
    ) -> None:
        """``start``: starts a fresh target. ``is_alone``: True if no other strategy needs time.

        ``most``: the number of deviations to test, the likeliest ones first; None if the time limits the campaign.
        """
        self.real = RealKeys()
        self.messages = 0
        self._target = target
        self._start = start
        self._draw = Draw(seed, Context())
        self._is_counted, self._is_alone = most is not None, is_alone
        self._left = min(math.inf if most is None else most, math.inf if target.command else MOST_WITHOUT_RESTART)
        self._seconds = self._due = 0.0
        """The time that the tests have taken, and the campaign's time at which the next one is due."""
        self._has_waited = self._has_failed = False
        self._first_stage = AT_ONCE if target.command else ROUND
        self._captured = list(keys_in(target.context.captured))
        self._stages: dict[Deviation, int] = {}
        """The next stage of each deviation that is not finished."""
        self._suspects: list[Deviation] = []
        """Deviations of one stage, among which a culprit is."""
        self._unexplained: dict[str, tuple[int, list[Deviation]]] = {}
        """For each group of failures: stage and deviations of its smallest test; none once it has a culprit."""
        self._culprits: Counter[object] = Counter()
        self._sent: set[Deviation] = set()
        self._round_seconds = 0.0
        self._members = [member for member in target.view.generations if not _is_forged(member)]
        self._ids = member_ids([target.context.receiver, *target.view.generations])
        self._add([Deviation()])
        self._learn()

    def _add(self, deviations: Iterable[Deviation]) -> None:
        for deviation in sorted(deviations, key=lambda each: (each.rank, each.is_later)):
            if self._left > 0 and deviation not in self._sent and deviation not in self._stages:
                self._stages[deviation] = self._first_stage
                self._left -= 1

    @property
    def tested(self) -> int:
        """The number of deviations that were sent."""
        return len(self._sent)

    def _learn(self) -> None:
        """Add the deviations from keys that real members have set by now. The capture has the last word on values."""
        view, context = self._target.view, self._target.context
        members = (context.receiver, *(member for member in context.members if not _is_forged(member)), *self._members)
        ops = [op for member in members for op in view.keys(member).values()]
        self._add(self.real.learn([*ops, *self._captured]))
        self._captured = [op for op in {op.key: op for op in self._captured}.values() if op.key in self.real.values]

    # --- what comes next ---

    @property
    def is_narrowing(self) -> bool:
        """True if a test has failed, and its culprit is not known yet."""
        return bool(self._suspects)

    def next_test(self, seconds: float) -> list[Deviation]:
        """Return the deviations to test now, after ``seconds`` of the campaign; none if it is the others' turn."""
        if seconds < self._due:
            return []
        deviations = self._best()
        if not deviations and (self._is_alone or not self._is_counted):
            self._add(self.real.drawn(self._draw) for _ in range(DRAWN))
            deviations = self._best()
        if not deviations:
            self._due = math.inf
        elif self._has_waited and not (self._is_counted or self._is_alone):
            is_fruitful = self._has_failed and self._cost(deviations[0]) < FRUITFUL_COST
            needed = self._seconds_for(deviations)
            self._due = (self._seconds + needed) / (FRUITFUL_SHARE if is_fruitful else SHARE) - needed
        return deviations if seconds >= self._due else []

    def _cost(self, deviation: Deviation) -> float:
        """Return about how many seconds the next test of a deviation takes, and a multiple if it is like a culprit."""
        stage = self._stages[deviation]
        key, kind = _likenesses(deviation, stage)
        seconds = (0.2, 1, 4)[stage] * (2 if deviation.is_later and stage > AT_ONCE else 1)
        return seconds * (1 + 2 * self._culprits[key]) * (REPEATED if self._culprits[kind] else 1)

    def _best(self) -> list[Deviation]:
        """Return the likelier part of the suspects, or else the deviations with the lowest cost."""
        if self._suspects:
            likeliest = [each for each in self._suspects if each.rank == self._suspects[0].rank]
            return likeliest if likeliest != self._suspects else likeliest[: (len(likeliest) + 1) // 2]
        costs = {
            each: (self._cost(each), stage, each.is_later and stage > AT_ONCE)
            for each, stage in self._stages.items()
            if not self._is_counted or each not in self._sent or self._cost(each) < COUNTED_COST
        }
        best = min(costs.values(), default=None)
        chosen = sorted((each for each, cost in costs.items() if cost == best), key=lambda each: each.rank)
        in_digest = 50 + len(self._target.context.receiver.node_id[:100].encode())
        with_keys = 1 + sum(len(key) + len(value) + 14 for key, value in self.real.values.items())
        return chosen[: min(DIGEST_BYTES // in_digest, KEY_BYTES // with_keys)]

    def _seconds_for(self, deviations: Sequence[Deviation]) -> float:
        """Return about how long a test of these deviations takes."""
        stage = self._stages[deviations[0]]
        wait = WAITS[stage] + (self._round_seconds or 1.0) * (stage > AT_ONCE)
        return self._target.start_seconds + wait * (1 + deviations[0].is_later)

    # --- a test ---

    def test(self, deviations: list[Deviation]) -> Hit | None:
        """Send members with these deviations to a fresh target, if one can be started. Return how it failed."""
        stage, started = self._stages[deviations[0]], time.monotonic()
        if self._target.command:
            self._start()
            self._ids = member_ids([self._target.context.receiver, *self._target.view.generations])
        self._sent.update(deviations)
        try:
            hit = self._play(deviations, stage)
        finally:
            self._target.probe_digest = ()
        self._seconds += time.monotonic() - started
        self._has_failed |= hit is not None
        if hit is None:
            self._pass(deviations, stage)
        elif len(deviations) > 1 and self._target.command:
            self._suspects = deviations
            if len(deviations) < len(self._unexplained.setdefault(hit.failure.group, (stage, deviations))[1]):
                self._unexplained[hit.failure.group] = stage, deviations
        else:
            self._blame(deviations, stage)
            self._unexplained[hit.failure.group] = stage, []
            self._suspects = self._next_suspects()
        return hit

    def _next_suspects(self) -> list[Deviation]:
        """Return what is left of the smallest test whose failure has no culprit yet. It need not be repeated."""
        left = (
            [each for each in tested if self._stages.get(each) == stage] for stage, tested in self._unexplained.values()
        )
        return min(filter(None, left), key=len, default=[])

    def _pass(self, deviations: list[Deviation], stage: int) -> None:
        self._suspects = self._suspects[len(deviations) :]
        for deviation in deviations:
            if stage < TIMER and self._target.command:
                self._stages[deviation] += 1
            else:
                del self._stages[deviation]
        self._learn()

    def _blame(self, culprits: list[Deviation], stage: int) -> None:
        if culprits == [Deviation()]:  # then any member fails in this stage
            self._stages = {each: next_stage for each, next_stage in self._stages.items() if next_stage < stage}
        for culprit in culprits:
            self._stages.pop(culprit, None)
            self._culprits.update(_likenesses(culprit, stage))

    def _play(self, deviations: Sequence[Deviation], stage: int) -> Hit | None:
        target = self._target
        # in another order each time, so that a test shows another culprit's failure first
        members = dict(zip(self._ids, sorted(deviations, key=lambda _: self._draw.bits(32)), strict=False))
        joining, heartbeats, changes = script(self.real.values, members)
        target.probe_digest = [entry(member, 0, 0, MAX_U64) for member in members]
        sent: list[bytes] = []
        waits = 0.0
        for step in filter(None, (joining + heartbeats * (stage > AT_ONCE), changes)):
            sent += [Pause(round(waits * 1000))] * bool(sent)
            sent += step
            self.messages += len(step)
            target.send(step)
            failure = target.failure() or self._wait(stage)
            waits = 5 * WAITS[AT_ONCE] + WAITS[stage] + 1.2 * self._round_seconds * (stage > AT_ONCE)
            if failure:
                return Hit(failure, tuple(sent), waits, {each.node_id: str(members[each]) for each in members})
        return None

    def _wait(self, stage: int) -> Failure | None:
        """Give the application the time of a stage, and longer while it computes. Return how it failed, if it did."""
        target = self._target
        failure = self._await_round() if stage > AT_ONCE else None
        until = time.monotonic() + WAITS[stage]
        used = target.cpu_seconds()
        while failure is None and time.monotonic() < until + LONGEST_ROUND:
            time.sleep(min(WAITS[stage], 3 * POLL))
            failure, before, used = target.seen_panic(), used, target.cpu_seconds()
            if time.monotonic() >= until and used - before < 2 * POLL:
                break
        failure = failure or target.failure()
        if failure is None and not target.command:  # a supervisor may have hidden a crash
            return next(iter(target.verdicts(lambda group: group == RESTART)), None)
        return failure

    def _await_round(self) -> Failure | None:
        """Wait for the node's next round. Each probe raises its heartbeat by one, and a round by one more."""
        target, started = self._target, time.monotonic()
        self._has_waited = True
        failure, rise = None, 1
        while failure is None and rise == 1 and time.monotonic() < started + LONGEST_ROUND:
            before = target.heartbeat
            time.sleep(POLL)
            failure = target.failure()
            rise = target.heartbeat - before
        if failure is None or failure.kind != "silence":  # noticing a silence takes seconds
            self._round_seconds = max(self._round_seconds, time.monotonic() - started)
        return failure


def _likenesses(deviation: Deviation, stage: int) -> tuple[object, object]:
    """Return what a deviation shares with others of its key, and with those that also have its fault."""
    key = (stage > AT_ONCE, deviation.key)
    return key, (*key, deviation.part, deviation.fault)


def _is_forged(member: ChitchatId) -> bool:
    """Return True if a member is one of the fuzzer's, maybe of an earlier campaign."""
    return member.node_id == OBSERVER or member.gossip_advertise_addr.startswith(("127.66.", "127.67."))
