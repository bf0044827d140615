# SPDX-License-Identifier: GPL-2.0-or-later
"""Plays the lives of members to a node that has finished starting, and watches after each step whether it fails.

A test goes through the steps of members.py up to its ``last`` one. In each step:

1. Send the messages of all members for that step.
2. Wait until the node's failure detector has noticed: for its next gossip round, and before that for a death.
3. Give the application the seconds of the test's ``wait``, and then ask whether the node has failed.
4. Run the user's check.

Each test gets a fresh node. Only a node that starts slowly is used until it fails or is full, if the test allows that.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from scapy_chitchat.fuzz.failures.catalogue import RESTARTED
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch, await_failure, await_round
from scapy_chitchat.fuzz.search.bisection import QUICK_START
from scapy_chitchat.fuzz.search.key_learner import KeyLearner
from scapy_chitchat.fuzz.search.life_cycle import generations_of, seconds_until_dead, step_messages
from scapy_chitchat.fuzz.search.members import MemberFactory
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.draw import Context
from scapy_chitchat.fuzz.strategies.keys import MadeUpMember
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.strategies.messages import entry
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.targets.readiness import LONGEST_START
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import LONG_WAIT, TimeUpError
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

DIGEST_BYTES, KEY_BYTES = 44_000, 2**21
"""The most bytes that members take in the node's digest, and that the members of one test take with their keys."""

TIMER_WAIT, TIMER_JOINING = 3.2, 5.2
"""Seconds for an application with a usual timer: after each step, and after members have become live. That is enough
for a timer of 5 s, because what the later steps change stays visible during the next one."""

REPEAT_PATIENCE = 1.0
"""Seconds after which a silence or a failing check counts, once one has lasted for the whole patience."""

LOOK_EVERY, CHECK_EVERY = 0.25, 1.0
"""Seconds between two probes, and between two runs of the user's check, while the application has its time."""

ENTRY_BYTES, KEY_VALUE_BYTES = 50, 14
"""Bytes of a digest entry besides the node's name, and of a key-value besides its texts."""

SPARE_MEMBERS = 20
"""Room in the digest for those who are added to a full test: plain members, and second generations."""

LAG_MARGIN = 2
"""How many times its lag a failure gets to occur again. On average, a timer is half over when a step is sent."""

ANSWER_MARGIN = 4
"""How many times as long as the slowest answer so far a repeated silence has to last."""

ROUND_MARGIN, STEP_MARGIN = 1.2, 0.15
"""A stored case cannot watch the node's rounds, so it waits longer: times a round, and seconds for each step."""

LISTENER_SHARE, LISTENER_LEAST, LISTENER_MOST = 1 / 50, 0.01, 0.3
"""A listener gets this share of a start's time, within these seconds: what starts slowly tends to react slowly."""

SAME_AGE = 1.0
"""Seconds by which the ages of two nodes differ from probing alone."""


class NewKeysError(Exception):
    """The node has only now got some of its keys, so the members of the present test lack them."""


class Checks(NamedTuple):
    """What counts as a failure, besides a crash or a silence."""

    costs: bool = True
    """False if the node spins or grows even without members."""
    while_live: bool = True
    """False if the user's check fails whenever members live, as it does if requests are routed to them."""


class Test(NamedTuple):
    """Members that are played together, how far and how fast."""

    deviations: Sequence[Deviation]
    last_step: LifeStep
    wait: float
    """Seconds that the application gets after each step."""
    min_age: float = 0.0
    """How long the node has to have run before."""
    needs_fresh_node: bool = False
    """True if no member of an earlier test may be in the node, even if a start is slow."""
    checks: Checks = Checks()
    keys: Mapping[str, str] | None = None
    """The real keys of its members. None: the latest ones, and the node is watched for new keys meanwhile."""

    def wait_after(self, step: LifeStep) -> float:
        """Return the seconds that the application gets after a step."""
        return max(self.wait, TIMER_JOINING) if step is LifeStep.LIVE and self.wait >= TIMER_WAIT else self.wait

    def covers(self, other: Test) -> bool:
        """Return True if this test gives a bug at least the chances that the other does."""
        is_as_long = self.last_step >= other.last_step and self.wait >= other.wait
        return is_as_long and self.min_age >= other.min_age - SAME_AGE and self.keys == other.keys


class FailedTest(NamedTuple):
    """A test in which the node has failed."""

    failure: Failure
    test: Test
    """The test up to the step after which the node failed, with the node's age and the real keys of that time."""
    members: list[MadeUpMember]
    messages: CaseMessages
    final_wait: float
    """Seconds that the node had to fail after the messages."""
    seconds: float
    """The time from the first message to the failure."""
    lag: float
    """The part of the last step's wait that had passed."""
    earlier: list[Deviation]
    """The members of earlier tests that the node held."""
    context: Context
    node_keys: dict[str, str]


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
        self.tested: dict[Deviation, None] = {}
        """The deviations that a live member has shown for the whole wait of a test."""
        self._kinds_seen: set[str] = set()
        self._target = target
        self._start = start
        self._factory = MemberFactory(target.prober.context.receiver, target.prober.view.generations)
        self._held: list[ChitchatId] = []
        self._played: list[Deviation] = []
        """The members that the present node has got."""
        self._start_number = target.starter.starts
        self._is_spent = False
        """True if the last test has failed or was interrupted."""
        self._longest_round = 0.1

    @property
    def max_members(self) -> int:
        """The most members of one test."""
        with_keys = 1 + sum(len(key) + len(value) + KEY_VALUE_BYTES for key, value in self.real.values.items())
        return min(self._room_in_digest, KEY_BYTES // with_keys)

    @property
    def _room_in_digest(self) -> int:
        return DIGEST_BYTES // (ENTRY_BYTES + len(self._target.prober.context.receiver.node_id[:100].encode()))

    @property
    def is_start_quick(self) -> bool:
        """True if a fresh node costs little time."""
        return self._target.starter.start_seconds < QUICK_START

    def estimate_seconds(self, last: LifeStep, wait: float) -> float:
        """Return about how long a test up to a step takes on a fresh node, if it passes."""
        steps = min(last, LifeStep.LAST_DEATH if self._target.launcher.check else LifeStep.RETURN)
        deaths = (steps >= LifeStep.DEATH) + (steps >= LifeStep.LAST_DEATH)
        dying = seconds_until_dead(self.max_members, lived=(LifeStep.DEATH - LifeStep.LIVE) * wait)
        return self._target.starter.start_seconds + steps * (self._longest_round + wait) + deaths * dying

    def await_late_keys(self, age: float) -> bool:
        """Learn the keys that an undisturbed node sets in its first ``age`` seconds. Raises TimeUpError.

        Return True if a node was watched for that, and is still running.
        """
        if self._learner.oldest_age >= age:
            return False
        target = self._target
        self._prepare(Test((), LifeStep.JOIN, 0.0, needs_fresh_node=True))
        self._is_spent = True
        while self._learner.oldest_age < age:
            if await_failure(target, LOOK_EVERY):
                return False
            self._learner.learn()
            target.waiter.require_time()
        return True

    # --- a test ---

    def play(self, test: Test) -> FailedTest | None:
        """Play the members of a test. Return how the node failed, if it did. Raises TimeUpError and NewKeysError."""
        self._prepare(test)
        target, node_keys = self._target, self._target.prober.own_keys()
        wanted = self.real.values if test.keys is None else test.keys
        keys = {key: value for key, value in wanted.items() if key in self.real.values}  # one may be left out by now
        members = self._factory.members(*self._learner.adapt_to_node(node_keys, keys, test.deviations))
        self._held += generations_of(members)
        self.members += len(members)
        target.prober.probe_digest = [entry(member, 0, 0, MAX_U64) for member in self._held]
        self._is_spent = True
        try:
            failed = self._play_steps(test, members, node_keys)
        finally:
            target.prober.probe_digest = ()
        self._is_spent = failed is not None
        if failed:
            self._kinds_seen.add(failed.failure.kind)
            failed = failed._replace(test=failed.test._replace(keys=keys))
        self._played += test.deviations
        return failed

    def _prepare(self, test: Test) -> None:
        """Start a fresh node unless the present one can take the test, and wait until it is old enough."""
        target = self._target
        target.waiter.require_time()
        is_full = len(self._held) + len(test.deviations) > self._room_in_digest + SPARE_MEMBERS
        is_worth_a_start = bool(self._held) and (self.is_start_quick or test.needs_fresh_node)
        if target.launcher.command and (
            self._is_spent or is_full or is_worth_a_start or target.starter.starts != self._start_number
        ):
            self._start()
            self._learner.node_restarted()
            self._factory = MemberFactory(target.prober.context.receiver, target.prober.view.generations)
            self._held, self._played, self._start_number = [], [], target.starter.starts
        if test.min_age > target.starter.age:
            await_failure(target, test.min_age - target.starter.age)

    def _play_steps(self, test: Test, members: list[MadeUpMember], node_keys: dict[str, str]) -> FailedTest | None:
        target, started = self._target, time.monotonic()
        age = (
            min(target.starter.age, LONGEST_START) if target.starter.age > target.starter.ready_age + SAME_AGE else 0.0
        )
        costs = CostWatch(target, len(members))
        sent: list[bytes] = []
        waits = 0.0
        for step in LifeStep:
            if step > test.last_step or (step >= LifeStep.LAST_DEATH and not target.launcher.check):
                break
            if messages := step_messages(step, members):
                sent += [Pause(round(waits * 1000)), *messages] if step > LifeStep.LIVE else messages
                waits = 0.0
                self.messages += len(messages)
                target.play(messages)
            elif step is not test.last_step:
                continue
            failure, lag, needed = self._watch_step(step, test, members, costs, time.monotonic() - started)
            waits += needed
            if failure:
                return FailedTest(
                    failure=failure,
                    test=test._replace(last_step=step, min_age=age),
                    members=members,
                    messages=tuple(sent),
                    final_wait=waits,
                    seconds=time.monotonic() - started,
                    lag=lag,
                    earlier=[*self._played],
                    context=target.prober.context,
                    node_keys=node_keys,
                )
            self.tested.update((each, None) for each in test.deviations if each.first_step <= step)
        return None

    def _watch_step(
        self, step: LifeStep, test: Test, members: list[MadeUpMember], costs: CostWatch, lived: float
    ) -> tuple[Failure | None, float, float]:
        """Return the node's failure after a step, its lag, and the seconds that a repeat of the step has to wait."""
        if step is LifeStep.CHECK:
            return self._check_failure(step, test), 0.0, 0.0
        is_judged = step > LifeStep.JOIN or step is test.last_step
        wait, started = max(test.wait_after(step) if is_judged else 0.0, self._at_once), time.monotonic()
        try:
            failure, for_detector = self._await_detector(step, members, lived)
            failure, lag = (failure, 0.0) if failure else self._await_application(wait, step, test)
        except TimeUpError:
            if failure := self._target.failure() or self._check_failure(step, test):
                return failure, wait, time.monotonic() - started + wait
            raise
        if is_judged:
            failure = failure or self._hidden_failure(costs, test) or self._check_failure(step, test)
        return failure, lag, for_detector + wait + STEP_MARGIN

    def _check_failure(self, step: LifeStep, test: Test) -> Failure | None:
        classifier = self._target.classifier
        if not self._target.launcher.check or step is LifeStep.JOIN:
            return None
        if test.checks.while_live:
            return classifier.check_failure(self._patience("check"))
        return classifier.check_failure() if step is LifeStep.CHECK else classifier.request_failure()

    def _patience(self, kind: str) -> float:
        """Return how long a failure of this kind has to last. Each try of a finding has the whole patience again."""
        target = self._target
        short = max(REPEAT_PATIENCE, ANSWER_MARGIN * target.classifier.slowest)
        is_repeat = kind in self._kinds_seen and target.launcher.command
        return min(short, target.prober.patience) if is_repeat else target.prober.patience

    @property
    def _at_once(self) -> float:
        """Seconds that a listener gets. An application that starts slowly gets longer."""
        return min(max(LISTENER_LEAST, LISTENER_SHARE * self._target.starter.start_seconds), LISTENER_MOST)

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
            held = (target.prober.view.generations.get(member.id) for member in members)
            self.live_members += sum(each is not None and each.heartbeat > 2 for each in held)
        return failure, dying + ROUND_MARGIN * self._longest_round

    def _await_application(self, seconds: float, step: LifeStep, test: Test) -> tuple[Failure | None, float]:
        """Give the application so many seconds. Return its failure, and the seconds until then."""
        target, started = self._target, time.monotonic()
        checked = started
        while (left := started + seconds - time.monotonic()) > 0:
            target.waiter.sleep(min(left, LOOK_EVERY))
            lag = time.monotonic() - started
            if failure := target.failure(self._patience("silence")):
                return failure, lag
            if time.monotonic() >= checked + CHECK_EVERY and left > CHECK_EVERY:
                if failure := self._check_failure(step, test):
                    return failure, lag
                checked = time.monotonic()
            if test.keys is None and self._learner.learn() and target.launcher.command:
                raise NewKeysError
            if lag > LONG_WAIT:
                target.waiter.require_time()
        return None, seconds

    def _hidden_failure(self, costs: CostWatch, test: Test) -> Failure | None:
        """Return how a node has failed that still answers: it computes on, keeps memory, or was restarted."""
        target = self._target
        if not target.launcher.command:
            return next(iter(target.verdicts(lambda group: group == RESTARTED.group)), None)
        return (costs.failure() if test.checks.costs else None) or target.seen_panic()
