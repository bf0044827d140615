# SPDX-License-Identifier: GPL-2.0-or-later
"""Plays the lives of members to a node that has finished starting, and watches after each step whether it fails.

A test goes through the steps of members.py up to its ``last`` one. In each step:

1. Send the messages of all members for that step.
2. Wait until the node's failure detector has noticed: for its next gossip round, and before that for a death.
3. Give the application the seconds of the test's ``pace``, and then ask whether the node has failed.
4. Run the user's check.

Each test gets a fresh node. Only a node that starts slowly is used until it fails or is full, if the test allows that.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from typing import NamedTuple

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.failures.catalogue import RESTARTED
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch, await_failure, await_round
from scapy_chitchat.fuzz.search.key_learner import KeyLearner
from scapy_chitchat.fuzz.search.members import (
    Cast,
    LifeStep,
    first_step,
    generations_of,
    messages_of,
    seconds_until_dead,
)
from scapy_chitchat.fuzz.strategies.draw import Context
from scapy_chitchat.fuzz.strategies.keys import Deviation, MadeUpMember
from scapy_chitchat.fuzz.strategies.messages import entry
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.targets.readiness import LONGEST_START
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import TimeUpError
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

DIGEST_BYTES, KEY_BYTES = 44_000, 2**21
"""The most bytes that members take in the node's digest, and that the members of one test take with their keys."""

QUICK_START = 1.0
"""Seconds up to which a start costs less than a doubt about which member made the node fail."""

TIMER_PACE, TIMER_JOINING = 3.2, 5.2
"""Seconds for an application with a usual timer: after each step, and after members have become live. That is enough
for a timer of 5 s, because what the later steps change stays visible during the next one."""

REPEAT_PATIENCE = 1.0
"""Seconds after which a silence or a failing check counts, once one has lasted for the whole patience."""

LOOK_EVERY = 0.25
"""Seconds between two probes while the application has its time."""


class NewKeysError(Exception):
    """The node has only now got some of its keys, so the members of the present test lack them."""


class Test(NamedTuple):
    """Members that are played together, how far and how fast."""

    deviations: Sequence[Deviation]
    last: LifeStep
    pace: float
    """Seconds that the application gets after each step."""
    least_age: float = 0.0
    """How long the node has to have run before."""
    needs_fresh_node: bool = False
    """True if no member of an earlier test may be in the node, even if a start is slow."""

    def pace_after(self, step: LifeStep) -> float:
        """Return the seconds that the application gets after a step."""
        return max(self.pace, TIMER_JOINING) if step is LifeStep.LIVE and self.pace >= TIMER_PACE else self.pace

    def covers(self, other: Test) -> bool:
        """Return True if this test gives a bug at least the chances that the other does."""
        return self.last >= other.last and self.pace >= other.pace and self.least_age >= other.least_age - 1


class FailedTest(NamedTuple):
    """A test in which the node has failed."""

    failure: Failure
    test: Test
    """The test up to the step after which the node failed, with the age that the node had."""
    members: list[MadeUpMember]
    messages: CaseMessages
    waits: float
    """Seconds that the node had to fail after the messages."""
    seconds: float
    """The time from the first message to the failure."""
    lag: float
    """The part of the last step's pace that had passed."""
    earlier: list[Deviation]
    """The members of earlier tests that the node held."""
    context: Context
    node_keys: dict[str, str]

    @property
    def needed_pace(self) -> float:
        """The pace at which this failure is likely to occur again."""
        for_earlier_steps = self.test.pace if self.test.last > LifeStep.LIVE else 0.0
        return min(max(2 * self.lag, for_earlier_steps), waiting.SLOWEST)


class Player:
    """Plays members with the real keys to a node."""

    def __init__(self, target: Target, start: Callable[[], None], learner: KeyLearner) -> None:
        """``start``: starts a fresh node."""
        self._learner = learner
        self.real = learner.real
        self.messages = 0
        self.members = 0
        """The number of members that were played."""
        self.live_members = 0
        """The number of them that the node held with three heartbeats for a round, which makes them live."""
        self.read: dict[Deviation, None] = {}
        """The deviations that a live member has shown for the whole pace of a test."""
        self.checks_costs = True
        self.checks_live = True
        """False if the user's check fails whenever members live, as it does if requests are routed to them."""
        self._kinds_seen: set[str] = set()
        self.learns_keys = True
        """False while a failure is explained: its control and its bisection need the keys with which it occurred."""
        self._target = target
        self._start = start
        self._cast = Cast(target.context.receiver, target.view.generations)
        self._held: list[ChitchatId] = []
        self._played: list[Deviation] = []
        """The members that the present node has got."""
        self._start_number = target.starts
        self._is_spent = False
        """True if the last test has failed or was interrupted."""
        self._longest_round = 0.1

    @property
    def most_members(self) -> int:
        """The most members of one test."""
        with_keys = 1 + sum(len(key) + len(value) + 14 for key, value in self.real.values.items())
        return min(self._room_in_digest, KEY_BYTES // with_keys)

    @property
    def _room_in_digest(self) -> int:
        return DIGEST_BYTES // (50 + len(self._target.context.receiver.node_id[:100].encode()))

    @property
    def is_start_quick(self) -> bool:
        """True if a fresh node costs little time."""
        return self._target.start_seconds < QUICK_START

    def seconds_of(self, last: int, pace: float) -> float:
        """Return about how long a test up to a step takes on a fresh node, if it passes."""
        steps = min(last, LifeStep.LAST_DEATH if self._target.check else LifeStep.RETURN)
        deaths = (steps >= LifeStep.DEATH) + (steps >= LifeStep.LAST_DEATH)
        dying = seconds_until_dead(self.most_members, 2 * pace)
        return self._target.start_seconds + steps * (self._longest_round + pace) + deaths * dying

    # --- a test ---

    def play(self, test: Test) -> FailedTest | None:
        """Play the members of a test. Return how the node failed, if it did. Raises TimeUpError and NewKeysError."""
        self._prepare(test)
        target, node_keys = self._target, self._target.prober.own_keys()
        members = self._cast.members(*self._learner.for_node(node_keys, test.deviations))
        self._held += generations_of(members)
        self.members += len(members)
        target.probe_digest = [entry(member, 0, 0, MAX_U64) for member in self._held]
        self._is_spent = True
        try:
            failed = self._play_steps(test, members, node_keys)
        finally:
            target.probe_digest = ()
        self._is_spent = failed is not None
        if failed:
            self._kinds_seen.add(failed.failure.kind)
        self._played += test.deviations
        return failed

    def _prepare(self, test: Test) -> None:
        """Start a fresh node unless the present one can take the test, and wait until it is old enough."""
        target = self._target
        target.waiter.require_time()
        is_full = len(self._held) + len(test.deviations) > self._room_in_digest + 20
        is_worth_a_start = bool(self._held) and (self.is_start_quick or test.needs_fresh_node)
        if target.command and (self._is_spent or is_full or is_worth_a_start or target.starts != self._start_number):
            self._start()
            self._learner.node_restarted()
            self._cast = Cast(target.context.receiver, target.view.generations)
            self._held, self._played, self._start_number = [], [], target.starts
        if test.least_age > target.age:
            await_failure(target, test.least_age - target.age)

    def _play_steps(self, test: Test, members: list[MadeUpMember], node_keys: dict[str, str]) -> FailedTest | None:
        target, started = self._target, time.monotonic()
        age = min(target.age, LONGEST_START) if target.age > target.ready_age + 1 else 0.0
        costs = CostWatch(target, len(members))
        sent: list[bytes] = []
        waits = 0.0
        for step in LifeStep:
            if step > test.last or (step >= LifeStep.LAST_DEATH and not target.check):
                break
            if messages := messages_of(step, members):
                sent += [Pause(round(waits * 1000)), *messages] if step > LifeStep.LIVE else messages
                waits = 0.0
                self.messages += len(messages)
                target.play(messages)
            elif step is not test.last:
                continue
            failure, lag, needed = self._watch_step(step, test, members, costs, time.monotonic() - started)
            waits += needed
            if failure:
                so_far, seconds = test._replace(last=step, least_age=age), time.monotonic() - started
                case = members, tuple(sent), waits
                return FailedTest(failure, so_far, *case, seconds, lag, [*self._played], target.context, node_keys)
            self.read.update((each, None) for each in test.deviations if first_step(each) <= step)
        return None

    def _watch_step(
        self, step: LifeStep, test: Test, members: list[MadeUpMember], costs: CostWatch, lived: float
    ) -> tuple[Failure | None, float, float]:
        """Return the node's failure after a step, its lag, and the seconds that a repeat of the step has to wait."""
        if step is LifeStep.CHECK:
            return self._check_failure(step), 0.0, 0.0
        is_judged = step > LifeStep.JOIN or step is test.last
        pace, started = max(test.pace_after(step) if is_judged else 0.0, self._at_once), time.monotonic()
        try:
            failure, for_detector = self._await_detector(step, members, lived)
            failure, lag = (failure, 0.0) if failure else self._await_application(pace)
        except TimeUpError:
            if failure := self._target.failure() or self._check_failure(step):
                return failure, pace, time.monotonic() - started + pace
            raise
        if is_judged:
            failure = failure or self._hidden_failure(costs) or self._check_failure(step)
        return failure, lag, for_detector + pace + 0.15

    def _check_failure(self, step: LifeStep) -> Failure | None:
        classifier = self._target.classifier
        if not self._target.check or step is LifeStep.JOIN:
            return None
        if self.checks_live or step is LifeStep.CHECK:
            return classifier.check_failure(self._patience("check"))
        return classifier.request_failure()

    def _patience(self, kind: str) -> float:
        """Return how long a failure of this kind has to last. Each try of a finding has the whole patience again."""
        target = self._target
        short = max(REPEAT_PATIENCE, 4 * target.slowest)
        is_repeat = kind in self._kinds_seen and target.command and (kind != "check" or self.checks_live)
        return min(short, target.patience) if is_repeat else target.patience

    @property
    def _at_once(self) -> float:
        """Seconds that a listener gets. An application that starts slowly gets longer."""
        return min(max(0.01, self._target.start_seconds / 50), 0.3)

    def _await_detector(
        self, step: LifeStep, members: Sequence[MadeUpMember], lived: float
    ) -> tuple[Failure | None, float]:
        """Wait until the node's live members show a step. Return its failure, and the most seconds that this takes."""
        if step is LifeStep.JOIN:
            return None, 0.0
        target = self._target
        dying = seconds_until_dead(len(members), lived) if step in (LifeStep.DEATH, LifeStep.LAST_DEATH) else 0.0
        failure, started = await_failure(target, dying, self._patience("silence")), time.monotonic()
        failure = failure or await_round(target, self._patience("silence"))
        if not (failure and failure.kind == "silence"):
            self._longest_round = max(self._longest_round, time.monotonic() - started)
        if step is LifeStep.LIVE:
            held = (target.view.generations.get(member.id) for member in members)
            self.live_members += sum(each is not None and each.heartbeat > 2 for each in held)
        return failure, dying + 1.2 * self._longest_round

    def _await_application(self, seconds: float) -> tuple[Failure | None, float]:
        """Give the application so many seconds. Return its failure, and the seconds until then."""
        target, started = self._target, time.monotonic()
        while (left := started + seconds - time.monotonic()) > 0:
            target.waiter.sleep(min(left, LOOK_EVERY))
            lag = time.monotonic() - started
            if failure := target.failure(self._patience("silence")):
                return failure, lag
            if self.learns_keys and self._learner.learn() and target.command:
                raise NewKeysError
            if lag > 1:
                target.waiter.require_time()
        return None, seconds

    def _hidden_failure(self, costs: CostWatch) -> Failure | None:
        """Return how a node has failed that still answers: it computes on, keeps memory, or was restarted."""
        target = self._target
        if not target.command:
            return next(iter(target.verdicts(lambda group: group == RESTARTED.group)), None)
        return (costs.failure() if self.checks_costs else None) or target.seen_panic()
