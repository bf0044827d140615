# SPDX-License-Identifier: GPL-2.0-or-later
"""Watches the node after each step of a test, and decides whether the step made it fail.

An application doesn't see a step as soon as its messages arrive, so there are three phases:

1. **Wait for chitchat.** A node only updates its live members once per gossip round. After a death, its failure
   detector also has to time out first.
2. **Wait for the application,** for as long as the test says, and keep probing whether the node is still up.
3. **Look for quieter failures:** excessive CPU or memory use, a panic that the node survived, or a failing user check.

The watcher also estimates how long a replay has to pause at this point. A replay can't watch for gossip rounds, so it
has to allow for the worst case.
"""

import time
from collections.abc import Sequence
from typing import NamedTuple

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.failures.catalogue import RESTARTED
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.search.key_learner import KeyLearner
from scapy_chitchat.fuzz.search.life_cycle import seconds_until_dead
from scapy_chitchat.fuzz.search.member_tests import NewKeysError, Test
from scapy_chitchat.fuzz.strategies.keys import MadeUpMember
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import LONG_WAIT, TimeUpError

REPEAT_PATIENCE = 1.0
"""Once we have seen a hang or a failing check outlast the full patience, further ones only have to last this many
seconds. A lower value speeds up bisection, but risks mistaking a busy node for a failed one."""

SLOWEST_ANSWER_MARGIN = 4
"""That shorter patience is at least this many times the node's slowest answer so far, to protect slow nodes."""

LISTENER_WAIT_FRACTION = 1 / 50
"""Even a test without a wait gives key listeners this fraction of the node's startup time, because an application
that starts slowly tends to react slowly."""

MIN_LISTENER_WAIT = 0.01
"""The lower limit for that time, in seconds. Without it, we could probe a quick node before its listener has run."""

MAX_LISTENER_WAIT = 0.3
"""The upper limit for that time, in seconds, so that a very slow start doesn't slow down every step as well."""

REPLAY_ROUND_MARGIN = 1.2
"""A replay allows this many times the longest gossip round that we have seen. Less makes replays unreliable."""

REPLAY_STEP_MARGIN = 0.15
"""Seconds that a replay adds to each step on top of that. More makes every replay slower."""


class StepResult(NamedTuple):
    """What happened after a step."""

    failure: Failure | None
    lag: float
    """How many seconds into the application's wait the failure appeared."""
    replay_seconds: float
    """How long a replay should pause after this step."""


class StepWatcher:
    """Watches the node after each step. Its methods raise TimeUpError and NewKeysError to interrupt a test."""

    def __init__(self, target: Target, learner: KeyLearner) -> None:
        self._target = target
        self._learner = learner
        self.longest_round = 0.1
        """The longest that we have had to wait for a gossip round, in seconds."""
        self.live_members = 0
        """How many members the node has held with three heartbeats for a round, which makes them live."""
        self.failure_kinds_seen: set[str] = set()
        """The kinds of failure that have ended a test. These get less patience when they happen again."""

    def watch(
        self, step: LifeStep, test: Test, members: Sequence[MadeUpMember], costs: waiting.CostWatch, lived: float
    ) -> StepResult:
        """Watch the node after a step's messages were sent. ``lived``: the seconds since the members joined."""
        if step is LifeStep.CHECK:
            return StepResult(self._run_user_check(step, test), lag=0.0, replay_seconds=0.0)

        # If the test goes on after JOIN, the wait after LIVE covers both steps.
        is_full_step = step > LifeStep.JOIN or step is test.last_step
        wait = self._listener_wait
        if is_full_step:
            wait = max(test.wait_after(step), wait)

        started = time.monotonic()
        lag = 0.0
        try:
            failure, chitchat_seconds = self._await_chitchat(step, members, lived)
            if not failure:
                failure, lag = self._await_application(wait, step, test)
        except TimeUpError:
            # Take one last look, so that we don't lose a failure that has already happened.
            failure = self._target.failure() or self._run_user_check(step, test)
            if not failure:
                raise
            return StepResult(failure, lag=wait, replay_seconds=time.monotonic() - started + wait)

        if is_full_step and not failure:
            failure = self._find_hidden_failure(costs, test) or self._run_user_check(step, test)
        return StepResult(failure, lag, replay_seconds=chitchat_seconds + wait + REPLAY_STEP_MARGIN)

    @property
    def _listener_wait(self) -> float:
        seconds = LISTENER_WAIT_FRACTION * self._target.starter.start_seconds
        return min(max(MIN_LISTENER_WAIT, seconds), MAX_LISTENER_WAIT)

    def _await_chitchat(
        self, step: LifeStep, members: Sequence[MadeUpMember], lived: float
    ) -> tuple[Failure | None, float]:
        """Wait until the node's live members reflect a step. Return any failure, and how long a replay should allow."""
        if step is LifeStep.JOIN:
            return None, 0.0  # nobody is live yet

        dying_seconds = 0.0
        if step in (LifeStep.DEATH, LifeStep.LAST_DEATH):
            dying_seconds = seconds_until_dead(len(members), lived)
        failure = waiting.await_failure(self._target, dying_seconds, self._patience("silence"))

        round_started = time.monotonic()
        if not failure:
            failure = waiting.await_round(self._target, self._patience("silence")).failure
        has_hung = failure is not None and failure.kind == "silence"
        if not has_hung:  # a hang would look like a very long round
            self.longest_round = max(self.longest_round, time.monotonic() - round_started)

        if step is LifeStep.LIVE:
            self._count_live(members)
        return failure, dying_seconds + REPLAY_ROUND_MARGIN * self.longest_round

    def _count_live(self, members: Sequence[MadeUpMember]) -> None:
        digest = self._target.prober.view.generations
        for member in members:
            entry = digest.get(member.id)
            if entry is not None and entry.heartbeat >= 3:
                self.live_members += 1

    def _await_application(self, seconds: float, step: LifeStep, test: Test) -> tuple[Failure | None, float]:
        """Give the application time to react. Return any failure, and how many seconds had passed by then."""
        target = self._target
        started = time.monotonic()
        last_check = started
        while (remaining := started + seconds - time.monotonic()) > 0:
            target.waiter.sleep(min(remaining, waiting.PROBE_INTERVAL))
            lag = time.monotonic() - started

            if failure := target.failure(self._patience("silence")):
                return failure, lag

            # Near the end of the wait, skip the check: ``watch`` is about to run it anyway.
            is_check_due = time.monotonic() >= last_check + waiting.CHECK_INTERVAL
            if is_check_due and remaining > waiting.CHECK_INTERVAL:
                if failure := self._run_user_check(step, test):
                    return failure, lag
                last_check = time.monotonic()

            if test.keys is None:
                has_late_keys = self._learner.learn()
                if has_late_keys and target.launcher.command:
                    raise NewKeysError
            if lag > LONG_WAIT:
                target.waiter.require_time()
        return None, seconds

    def _find_hidden_failure(self, costs: waiting.CostWatch, test: Test) -> Failure | None:
        """Return the failure of a node that still answers, if there is one."""
        target = self._target
        if not target.launcher.command:
            # We can't see the process of a node that we didn't start, but we can tell if its supervisor restarted it.
            restarts = target.verdicts(lambda group: group == RESTARTED.group)
            return restarts[0] if restarts else None
        failure = costs.failure() if test.checks.costs else None
        return failure or target.classifier.seen_panic()

    def _run_user_check(self, step: LifeStep, test: Test) -> Failure | None:
        classifier = self._target.classifier
        if not self._target.launcher.check or step is LifeStep.JOIN:
            return None
        if test.checks.while_live:
            return classifier.check_failure(self._patience("check"))
        if step is LifeStep.CHECK:
            return classifier.check_failure()
        # The check's own result means nothing while members are live, but its request could still crash the node.
        return classifier.request_failure()

    def _patience(self, kind: str) -> float:
        """Return how many seconds a failure of this kind has to last before it counts.

        A shorter patience can't cause a false finding, because a replay always uses the full one.
        """
        target = self._target
        can_replay = bool(target.launcher.command)
        if kind not in self.failure_kinds_seen or not can_replay:
            return target.prober.patience
        return repeat_patience(target)


def repeat_patience(target: Target) -> float:
    """Return how many seconds a hang or a failing check has to last, once one has outlasted the full patience."""
    shortened = max(REPEAT_PATIENCE, SLOWEST_ANSWER_MARGIN * target.classifier.slowest)
    return min(shortened, target.prober.patience)
