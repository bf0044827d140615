# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs one test of the ``keys`` strategy: it *plays* fake members to the node, one life cycle step at a time.

For each step up to the test's last one, the Player sends the messages from life_cycle.py, and then has step_watcher.py
wait for the node's reaction. It stops at the first failure. Along the way it records the messages, with pauses in place
of the waits, so that a failed test can be replayed.

Members can't be removed from a node, so each test normally gets a fresh one. If the node is slow to start, we reuse it
until it fails or its digest is full, unless the test insists on a fresh node.
"""

import time
from collections.abc import Callable

from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.oracles.delayed_failures import PROBE_INTERVAL, CostWatch, await_failure
from scapy_chitchat.fuzz.search.bisection import QUICK_START
from scapy_chitchat.fuzz.search.key_learner import KeyLearner
from scapy_chitchat.fuzz.search.life_cycle import generations_of, seconds_until_dead, step_messages
from scapy_chitchat.fuzz.search.member_tests import AGE_TOLERANCE, FailedTest, NewKeysError, Test
from scapy_chitchat.fuzz.search.members import MemberFactory
from scapy_chitchat.fuzz.search.step_watcher import StepWatcher
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.keys import MadeUpMember
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.strategies.messages import entry
from scapy_chitchat.fuzz.strategies.pause import Pause
from scapy_chitchat.fuzz.targets.readiness import LONGEST_START
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.records.identity import ChitchatId
from scapy_chitchat.wire.protocol import MAX_U64

MAX_DIGEST_BYTES = 44_000
"""How much of the node's digest our members may fill. More members per test means fewer tests, but the digest has to
fit in one datagram, with room left for the node's keys."""

MAX_KEY_BYTES = 2**21
"""The limit for the keys of all members in one test. More means fewer tests, but more data for the node to handle."""

DIGEST_ENTRY_OVERHEAD = 50
"""The approximate size of a digest entry in bytes, not counting the node_id."""

KEY_VALUE_OVERHEAD = 14
"""The size of an encoded key-value pair in bytes, not counting the key and the value."""

SPARE_MEMBERS = 20
"""Extra room in the digest for the members that get added to a full test: plain ones, and second generations."""


class Player:
    """Runs tests against the target. ``start`` is called to start a fresh node.

    ``on_own_failure`` is called if a node fails while we are watching it without any members.
    """

    def __init__(
        self,
        target: Target,
        start: Callable[[], None],
        learner: KeyLearner,
        on_own_failure: Callable[[Failure], None] = lambda failure: None,
    ) -> None:
        self._on_own_failure = on_own_failure
        self._target = target
        self._start = start
        self._learner = learner
        self._watcher = StepWatcher(target, learner)
        self.real = learner.real

        # Totals for the whole campaign.
        self.messages = 0
        self.members = 0
        self.tested: dict[Deviation, None] = {}
        """An ordered set of the deviations that a live member has shown to the application for a whole wait."""

        self._forget_members()
        self._is_node_spent = False
        """True if the last test failed or was interrupted, which leaves the node in an unknown state."""

    def _forget_members(self) -> None:
        """Reset what we know about the running node, because it is a fresh one."""
        self._factory = MemberFactory(self._target.prober.context.receiver, self._target.prober.view.generations)
        self._ids_in_node: list[ChitchatId] = []
        self._deviations_in_node: list[Deviation] = []
        self._start_number = self._target.starter.starts

    # --- sizes and times ---

    @property
    def live_members(self) -> int:
        """How many of our members have become live."""
        return self._watcher.live_members

    @property
    def max_members(self) -> int:
        """The most members that fit in one test."""
        key_bytes = sum(len(key) + len(value) + KEY_VALUE_OVERHEAD for key, value in self.real.values.items())
        return min(self._digest_capacity, MAX_KEY_BYTES // (key_bytes + 1))

    @property
    def _digest_capacity(self) -> int:
        name = self._target.prober.context.receiver.node_id[:100]  # members are named after the node
        return MAX_DIGEST_BYTES // (DIGEST_ENTRY_OVERHEAD + len(name.encode()))

    @property
    def is_start_quick(self) -> bool:
        """True if the node starts so quickly that every test can have a fresh one."""
        return self._target.starter.start_seconds < QUICK_START

    def estimate_seconds(self, last_step: LifeStep, wait: float) -> float:
        """Return roughly how long a passing test takes, including the time to start a fresh node."""
        final_step = LifeStep.LAST_DEATH if self._target.launcher.check else LifeStep.RETURN
        last_step = min(last_step, final_step)
        waiting_seconds = int(last_step) * (self._watcher.longest_round + wait)  # one wait per step after JOIN

        deaths = [step for step in (LifeStep.DEATH, LifeStep.LAST_DEATH) if step <= last_step]
        lifetime = (LifeStep.DEATH - LifeStep.LIVE) * wait
        dying_seconds = len(deaths) * seconds_until_dead(self.max_members, lifetime)
        return self._target.starter.start_seconds + waiting_seconds + dying_seconds

    # --- running a test ---

    def play(self, test: Test) -> FailedTest | None:
        """Run a test, and return how the node failed, if it did. Raises TimeUpError and NewKeysError."""
        has_new_keys = self._prepare_node(test)
        if has_new_keys and test.keys is None:
            raise NewKeysError
        prober = self._target.prober
        node_keys = prober.own_keys()
        keys = self._real_keys_for(test)
        members = self._factory.members(*self._learner.adapt_to_node(node_keys, keys, test.deviations))
        self._ids_in_node += generations_of(members)
        self.members += len(members)

        # Our probes claim to know all about these members. Otherwise, the node would send their keys in every answer.
        prober.probe_digest = [entry(member_id, 0, 0, MAX_U64) for member_id in self._ids_in_node]
        self._is_node_spent = True  # in case the test is interrupted
        try:
            failed = self._play_steps(test, members, node_keys)
        finally:
            prober.probe_digest = ()
        self._deviations_in_node += test.deviations

        if failed is None:
            self._is_node_spent = False
            return None
        self._watcher.failure_kinds_seen.add(failed.failure.kind)
        return failed._replace(test=failed.test._replace(keys=keys))

    def _real_keys_for(self, test: Test) -> dict[str, str]:
        """Return the real keys for a test's members, without any that have been omitted since it was planned."""
        keys = self.real.values if test.keys is None else test.keys
        return {key: value for key, value in keys.items() if key in self.real.values}

    def _play_steps(self, test: Test, members: list[MadeUpMember], node_keys: dict[str, str]) -> FailedTest | None:
        started = time.monotonic()
        node_age = self._age_for_replay()
        costs = CostWatch(self._target, len(members))
        recording: list[bytes] = []
        pending_pause = 0.0  # how long a replay has to wait after the messages recorded so far

        for step in self._steps_of(test):
            messages = step_messages(step, members)
            if messages:
                if step > LifeStep.LIVE:  # a replay sends JOIN and LIVE back to back
                    recording.append(Pause(round(pending_pause * 1000)))
                recording += messages
                pending_pause = 0.0
                self.messages += len(messages)
                self._target.play(messages)
            elif step is not test.last_step:
                continue

            result = self._watcher.watch(step, test, members, costs, lived=time.monotonic() - started)
            pending_pause += result.replay_seconds
            if result.failure:
                return FailedTest(
                    failure=result.failure,
                    test=test._replace(last_step=step, min_age=node_age),
                    members=members,
                    messages=tuple(recording),
                    final_wait=pending_pause,
                    seconds=time.monotonic() - started,
                    lag=result.lag,
                    earlier=list(self._deviations_in_node),
                    context=self._target.prober.context,
                    node_keys=node_keys,
                )
            for deviation in test.deviations:
                if deviation.first_step <= step:
                    self.tested[deviation] = None
        return None

    def _steps_of(self, test: Test) -> list[LifeStep]:
        last_step = test.last_step
        if not self._target.launcher.check:
            last_step = min(last_step, LifeStep.RETURN)  # the remaining steps only exist for the user's check
        return [step for step in LifeStep if step <= last_step]

    def _age_for_replay(self) -> float:
        """Return how old a node has to be to repeat a test that begins now, or 0 if this node has only just started."""
        if self._target.age <= self._target.starter.ready_age + AGE_TOLERANCE:
            return 0.0
        return min(self._target.age, LONGEST_START)

    # --- the node ---

    def await_late_keys(self, age: float) -> bool:
        """Learn the keys that an undisturbed node sets in its first ``age`` seconds. Raises TimeUpError.

        Return True if we had to watch a node for that, and it is still running.
        """
        if self._learner.oldest_age >= age:
            return False
        self._prepare_node(Test((), LifeStep.JOIN, wait=0.0, needs_fresh_node=True))
        self._is_node_spent = True
        return self._watch_idle_node(lambda: self._learner.oldest_age >= age)

    def _watch_idle_node(self, is_done: Callable[[], bool]) -> bool:
        """Learn the keys of a node without members. Return False if it fails before we are done."""
        while not is_done():
            if failure := await_failure(self._target, PROBE_INTERVAL):
                self._on_own_failure(failure)
                return False
            self._learner.learn(is_idle=True)
            self._target.waiter.require_time()
        return True

    def _prepare_node(self, test: Test) -> bool:
        """Restart the node if the test needs that, and wait until it is old enough. Return True if it has new keys."""
        target, learner = self._target, self._learner
        target.waiter.require_time()
        repeats_before = learner.repeats
        if target.launcher.command and self._needs_restart(test):
            self._restart()
            if learner.needs_settling:
                learner.learn(is_idle=True)
                is_running = self._watch_idle_node(lambda: target.age >= learner.settling_age)
                learner.settled()
                if not is_running:
                    self._restart()
        if test.min_age > target.age:
            await_failure(target, test.min_age - target.age)
        return learner.repeats > repeats_before

    def _restart(self) -> None:
        self._start()
        self._learner.node_restarted()
        self._forget_members()
        self._is_node_spent = False

    def _needs_restart(self, test: Test) -> bool:
        if self._is_node_spent:
            return True
        if self._target.starter.starts != self._start_number:
            return True  # this node was started for something else, such as a replay, so we don't know what it holds
        if len(self._ids_in_node) + len(test.deviations) > self._digest_capacity + SPARE_MEMBERS:
            return True
        if not self._ids_in_node:
            return False
        return self.is_start_quick or test.needs_fresh_node
