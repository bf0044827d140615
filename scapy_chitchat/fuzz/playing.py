# SPDX-License-Identifier: GPL-2.0-or-later
"""Plays the lives of members to a node that has finished starting, and watches after each step whether it fails.

The node stays in use until it fails or is full. Only a node that starts quickly is also replaced when it holds members
whose lives were cut short, because these may make it fail during a later test.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

from scapy_chitchat.fuzz.draw import Context, Draw
from scapy_chitchat.fuzz.finding import RESTART
from scapy_chitchat.fuzz.keys import Deviation, MadeUpMember, RealKeys, keys_in
from scapy_chitchat.fuzz.members import Cast, LifeStep, generations_of, messages_of, seconds_until_dead
from scapy_chitchat.fuzz.messages import entry
from scapy_chitchat.fuzz.pause import Pause
from scapy_chitchat.fuzz.registry import CaseMessages
from scapy_chitchat.fuzz.startup import StartupWatch, translator
from scapy_chitchat.fuzz.target import OBSERVER, Failure, Target
from scapy_chitchat.fuzz.waiting import CostWatch, await_failure, await_round
from scapy_chitchat.records.classes import KeyValueOp
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

DIGEST_BYTES, KEY_BYTES = 44_000, 2**21
"""The most bytes that members take in the node's digest, and that the members of one test take with their keys."""

QUICK_START = 1.0
"""Seconds up to which a start costs less than a doubt about which member made the node fail."""

SETTLING = 6.0
"""The most seconds for which the first node is watched for further keys after its check has passed."""

AT_A_TIME = 25
"""The number of messages after which the node has to answer. Each may cost it an answer with all that it holds."""

AT_ONCE, POLLED = 0.01, 2.1
"""Seconds that a listener gets, and seconds for a timer with which an application polls its members."""

_WITH_ROUND = (
    LifeStep.LIVE,
    LifeStep.CHANGE,
    LifeStep.LATE_CHANGE,
    LifeStep.DEATH,
    LifeStep.RETURN,
    LifeStep.LAST_DEATH,
)
"""The steps that a watcher of live nodes sees only in the node's next round."""


class Test(NamedTuple):
    """Members that are played together, and how far."""

    deviations: Sequence[Deviation]
    last: LifeStep
    has_timer: bool = False
    """True to wait for a timer of the application."""
    least_seconds: float = 0.0
    """How long the application gets at least, from the first message on."""
    least_age: float = 0.0
    """How long the node has to have run before."""


class Hit(NamedTuple):
    """A test that has failed."""

    failure: Failure
    test: Test
    """The test up to the step after which the node failed, with the seconds that this took, and the node's age."""
    members: list[MadeUpMember]
    messages: CaseMessages
    waits: float
    """Seconds that the node may need to fail after the messages."""
    keys_age: float
    """The node's age when it was last sent keys."""
    earlier: list[Deviation]
    """The members of earlier tests that the node held, and whose lives were cut short."""
    context: Context
    node_keys: dict[str, str]


class Player:
    """Learns the real keys from a node, and plays members to it. ``start``: starts a fresh node."""

    def __init__(self, target: Target, start: Callable[[], None], seed: int) -> None:
        self.real = RealKeys()
        self.messages = 0
        self.members = 0
        """The number of members that were played."""
        self.live_members = 0
        """The number of them that the node held with three heartbeats for a round, which makes them live."""
        self.on_keys: Callable[[list[Deviation], bool], None] = lambda deviations, has_changed: None
        """Gets the deviations from new keys, and whether the node has only now got its keys."""
        self.checks_costs = True
        self.last_test_age = 0.0
        """The age of the node when the last test began."""
        self._target = target
        self._start = start
        self._draw = Draw(seed, Context())
        self._captured = list({op.key: op for op in keys_in(target.context.captured)}.values())
        self._others = [member for member in target.view.generations if not _is_forged(member)]
        self._first_keys = target._own_keys()
        """The node's keys with the ids that they had when they were first seen, which ``real`` has too."""
        self._watch = StartupWatch(target.startup, self._first_keys)
        self._cast = Cast(target.context.receiver, target.view.generations)
        self._held: list[ChitchatId] = []
        self._cut_short: list[Deviation] = []
        self._start_number = target.starts
        self._has_failed = False
        self._round_seconds = self._last_round = self._oldest = 0.0

    # --- the real keys ---

    def learn(self) -> None:
        """Learn the keys that real members have set by now. The node's own values count more than the capture's."""
        target = self._target
        own, self._oldest = target._own_keys(), max(self._oldest, target.age)
        has_changed = self._watch.see(own, target.age)
        as_first = translator(own, self._first_keys)
        own = {as_first(key): as_first(value) for key, value in own.items()}
        self._first_keys.update((key, own[key]) for key in list(own)[:1000] if key in self.real.values or has_changed)
        others = (member for member in (*target.context.members, *self._others) if not _is_forged(member))
        ops = [op for member in others if member != target.context.receiver for op in target.view.keys(member).values()]
        own_ops = [KeyValueOp(key, value, 1, "Set") for key, value in own.items()]
        captured, self._captured = [op for op in self._captured if op.key not in own], []
        self.on_keys(self.real.learn([*own_ops, *ops, *captured, *own_ops]), has_changed)

    def begin(self) -> None:
        """Learn the first keys. Watch a node that has started slowly a little longer, before members influence it."""
        target = self._target
        if target.check and not self.is_start_quick:
            self._watch.longest = target.ready_age + min(target.start_seconds, SETTLING)
            while self.watch(self._watch.longest):
                continue
        self.learn()

    def watch(self, age: float) -> bool:
        """Learn the node's keys again, a moment later. Return False if a node has been watched up to this ``age``."""
        if self._oldest >= age:
            return False
        if self._has_failed or self._target.starts != self._start_number:
            self._prepare(Test([], LifeStep.JOIN))
        if await_failure(self._target, 0.2):
            return False
        self.learn()
        return True

    @property
    def most_members(self) -> int:
        """The most members of one test."""
        in_digest = 50 + len(self._target.context.receiver.node_id[:100].encode())
        with_keys = 1 + sum(len(key) + len(value) + 14 for key, value in self.real.values.items())
        return min(DIGEST_BYTES // in_digest, KEY_BYTES // with_keys)

    @property
    def is_start_quick(self) -> bool:
        """True if a fresh node costs little time."""
        return self._target.start_seconds < QUICK_START

    # --- a test ---

    def play(self, test: Test) -> Hit | None:
        """Play the members of a test, on a fresh node if that is needed. Return how the node failed, if it did."""
        self._prepare(test)
        target, node_keys = self._target, self._target._own_keys()
        members = self._members_of(test, node_keys)
        self._held += generations_of(members)
        self.members += len(members)
        target.probe_digest = [entry(member, 0, 0, MAX_U64) for member in self._held]
        try:
            hit = self._play_steps(test, members, node_keys)
        finally:
            target.probe_digest = ()
        self._has_failed = hit is not None
        if test.last < LifeStep.TIMER or not test.has_timer:
            self._cut_short += test.deviations
        return hit

    def _prepare(self, test: Test) -> None:
        """Start a fresh node unless the present one can take the test, and wait until it is old enough."""
        target = self._target
        in_digest = 50 + len(target.context.receiver.node_id[:100].encode())
        is_full = (len(self._held) + len(test.deviations)) * in_digest > DIGEST_BYTES + 20 * in_digest
        is_doubtful = self.is_start_quick and bool(self._cut_short)
        was_used_otherwise = target.starts != self._start_number
        if target.command and (self._has_failed or is_full or is_doubtful or was_used_otherwise):
            self._start()
            self._cast = Cast(target.context.receiver, target.view.generations)
            self._held, self._cut_short, self._start_number, self._last_round = [], [], target.starts, 0.0
        if test.least_age > target.age:
            await_failure(target, test.least_age - target.age)

    def _members_of(self, test: Test, node_keys: dict[str, str]) -> list[MadeUpMember]:
        """Return the members of a test, with the ids in the keys of the present node."""
        renewed = translator(self._first_keys, node_keys)
        keys = {renewed(key): renewed(value) for key, value in self.real.values.items()}
        deviations = [
            each._replace(key=renewed(each.key), name=renewed(each.name), value=each.value and renewed(each.value))
            for each in test.deviations
        ]
        return self._cast.members(keys, deviations)

    def _play_steps(self, test: Test, members: list[MadeUpMember], node_keys: dict[str, str]) -> Hit | None:
        target, started = self._target, time.monotonic()
        age = keys_age = self.last_test_age = target.age
        costs = CostWatch(target, len(members))
        # in another order each time, so that a test shows another culprit's failure first
        shuffled = sorted(members, key=lambda _: self._draw.bits(32))
        sent: list[bytes] = []
        waits = planned = 0.0
        for step in LifeStep:
            messages = messages_of(step, shuffled) if step <= test.last else ()
            if not self._is_played(step, test, messages):
                continue
            if messages:
                sent += [Pause(round(waits * 1000))] if sent else []
                sent += messages
                waits = 0.0
                keys_age = keys_age if step in (LifeStep.LIVE, LifeStep.DEATH, LifeStep.LAST_DEATH) else target.age
                self.messages += len(messages)
                self._send(messages)
            seconds = self._seconds_for(step, len(members), time.monotonic() - started)
            failure = self._judge(step, seconds, costs, members)
            seconds += 0.05 + (1.2 * (self._round_seconds or 1.0) if step in _WITH_ROUND else 0.0)
            waits, planned = waits + seconds, planned + seconds
            self.learn()
            if failure:
                break
        else:
            step, left = test.last, started + test.least_seconds - time.monotonic()
            failure = await_failure(target, left) if left > 0 else None
            waits, planned = waits + max(left, 0.0), max(planned, test.least_seconds)
        if failure is None:
            return None
        failed = test._replace(last=step, least_seconds=min(time.monotonic() - started, planned), least_age=age)
        return Hit(
            failure, failed, members, tuple(sent), waits, keys_age, [*self._cut_short], target.context, node_keys
        )

    def _send(self, messages: CaseMessages) -> None:
        """Send messages, and wait until the node has read them."""
        for first in range(0, len(messages), AT_A_TIME):
            self._target.send(messages[first : first + AT_A_TIME])
            if len(messages) > AT_A_TIME and self._target.failure():
                return

    def _is_played(self, step: LifeStep, test: Test, messages: CaseMessages) -> bool:
        if step > test.last:
            return False
        if step is LifeStep.TIMER:
            return test.has_timer
        if step in (LifeStep.LAST_DEATH, LifeStep.CHECK) and not self._target.check:
            return False
        return bool(messages) or step in (LifeStep.SETTLE, LifeStep.CHECK)

    def _seconds_for(self, step: LifeStep, members: int, lived: float) -> float:
        """Return how long the application gets after a step, apart from a round. One that starts slowly gets longer."""
        if step in (LifeStep.TIMER, LifeStep.LATE_CHANGE):
            return POLLED
        if step in (LifeStep.DEATH, LifeStep.LAST_DEATH):
            return seconds_until_dead(members, lived)
        return min(max(AT_ONCE, self._target.start_seconds / 50), 0.3)

    def _judge(
        self, step: LifeStep, seconds: float, costs: CostWatch, members: Sequence[MadeUpMember]
    ) -> Failure | None:
        """Give the application the time of a step. Return how it has failed, if it has."""
        target = self._target
        if step is LifeStep.CHECK:
            return target._check_failure()
        failure = await_failure(target, seconds)
        if failure is None and step in _WITH_ROUND:
            failure = await_round(target)
            if failure is None:
                self._note_round()
            if step is LifeStep.LIVE:
                held = (target.view.generations.get(member.id) for member in members)
                self.live_members += sum(each is not None and each.heartbeat >= 3 for each in held)
        if failure is None and step is not LifeStep.JOIN:
            failure = (costs.failure() if self.checks_costs else None) or await_failure(target, AT_ONCE)
        if failure is None and not target.command:  # a supervisor may have hidden a crash
            return next(iter(target.verdicts(lambda group: group == RESTART)), None)
        return failure

    def _note_round(self) -> None:
        """Learn the gossip interval from a round that was seen just now: it is the shortest time between two."""
        now = time.monotonic()
        if self._last_round:
            self._round_seconds = min(now - self._last_round, self._round_seconds or 5.0)
        self._last_round = now


def _is_forged(member: ChitchatId) -> bool:
    """Return True if a member is one of the fuzzer's, maybe of an earlier campaign."""
    return member.node_id == OBSERVER or member.gossip_advertise_addr.startswith(("127.66.", "127.67."))
