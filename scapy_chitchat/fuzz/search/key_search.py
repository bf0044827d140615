# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the deviations of strategies/keys.py that make an application fail, with few gossip rounds and few restarts.

This module offers the steps of the example in __init__.py as tasks, and scheduler.py decides which one runs.

tests/support/model_applications.py runs all this against model applications under a virtual clock.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Sequence
from functools import partial

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.search.culprits import CulpritSearch
from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.search.key_learner import KeyLearner
from scapy_chitchat.fuzz.search.key_schedule import Schedule, Stage
from scapy_chitchat.fuzz.search.member_player import Player
from scapy_chitchat.fuzz.search.member_tests import LAG_MARGIN, QUICK_WAIT, TIMER_WAIT, Checks, Test
from scapy_chitchat.fuzz.search.members import life_deviations
from scapy_chitchat.fuzz.search.open_failures import KeyField, OpenFailure, OpenFailures, field_of, fields_of
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.draw import Context, Draw
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.targets.target import Target

MAX_WITHOUT_RESTART = 200
"""The most deviations for a node that the fuzzer cannot restart: it keeps all members."""

RANDOM_DEVIATIONS = 500
"""How many deviations with random values are added at a time."""

CHEAP_TEST_SECONDS = 0.5
"""Seconds of a failed test, with the start, up to which a whole search costs less than one life of members."""

HALVING_TESTS = 2
"""The tests until half of a failure's fields are through: the halving, and then their own."""

PROOF_TESTS = 2
"""The tests of an explanation besides its bisection and its long control."""

Task = Callable[[], None]
"""A piece of work. It may raise TimeUpError and NewKeysError."""


class KeySearch:
    """Runs the tests of the strategy ``keys``, and adds what they find to ``findings``."""

    def __init__(
        self,
        target: Target,
        start: Callable[[], None],
        findings: Findings,
        most: int | None,
        *,
        is_patient: bool,
        captured: Sequence[bytes] = (),
    ) -> None:
        """``start``: starts a fresh target. ``most``: the number of deviations. ``is_patient``: run slow tests, too.

        ``captured``: real messages, whose keys the members get in addition to the node's own.
        """
        learner = KeyLearner(target, captured, self._take_keys)
        self.player = Player(target, start, learner)
        self.real = self.player.real
        self.is_patient = is_patient
        self._is_timed = most is None
        wanted = {
            Stage.JOINING: self.player.is_start_quick,  # the members fill the node, so that it needs a restart
            Stage.QUICK: True,
            Stage.TIMER: self._is_timed,
            Stage.SLOW: is_patient,
        }
        stages = [stage for stage in Stage if wanted[stage]]
        room = min(math.inf if most is None else most, math.inf if target.launcher.command else MAX_WITHOUT_RESTART)
        self.schedule = Schedule(stages if target.launcher.command else stages[-1:], room)
        self._target = target
        self._findings = findings
        self._failures = OpenFailures()
        self._explained: set[KeyField] = set()
        self._draw = Draw(findings.plan.seed, Context())
        self._culprit_search = CulpritSearch(target, self.player, self.schedule, findings)
        self.schedule.add([PLAIN])
        learner.begin(is_start_quick=self.player.is_start_quick)

    @property
    def tested_keys(self) -> list[str]:
        """The real keys of which the application had time to read a deviation."""
        return list(dict.fromkeys(each.key for each in self._read if each.key))

    @property
    def checks(self) -> Checks:
        """What has counted as a failure."""
        return self._culprit_search.checks

    @property
    def _read(self) -> list[Deviation]:
        # if a failure has only one field left, the application has read that, though maybe not each part of it
        failing = [Deviation(each.fields[0][0]) for each in self._failures.open if len(each.fields) == 1]
        return [*self.player.tested, *self._culprit_search.culprits, *failing]

    @property
    def unvaried(self) -> list[str]:
        """The real keys, and the parts of their values, of which it had time to read none."""
        varied = {each.key + part for each in self._read for part in ("", each.part)}
        return [each for each in self.real.seen_parts if each not in varied]

    def _take_keys(self, deviations: list[Deviation], has_changed: bool) -> None:
        """Plan the deviations from new keys. If the node has only now got them, repeat the earlier tests."""
        if self._target.launcher.command:
            has_withdrawn = bool(deviations) and self._culprit_search.withdraw_plain_verdicts()
            if has_changed or has_withdrawn:
                self.schedule.repeat()
        self.schedule.add([*deviations, *life_deviations(self._target.prober.context.receiver, self.real.values)])

    @property
    def seconds_left(self) -> float:
        """About how long the planned tests and the open searches would still take, if no further bug shows."""
        player, seconds = self.player, 0.0
        for stage in (Stage.QUICK, Stage.TIMER, Stage.SLOW):
            tests = math.ceil(self.schedule.waiting_for(stage) / player.max_members)
            seconds += tests * player.estimate_seconds(self._culprit_search.last_step or LifeStep.JOIN, _wait_of(stage))
        for failure in self._failures.open:
            control = player.estimate_seconds(failure.failed.test.last_step, waiting.SLOWEST)
            seconds += control + (PROOF_TESTS + len(failure.suspects).bit_length()) * self._seconds_of(failure)
        return seconds

    # --- the tasks; None if there is none of a kind ---

    def find_task(self) -> Task | None:
        """Return the test that gets the most fields a second through their likeliest deviations, unread keys first."""
        read = set(map(field_of, self.player.tested))

        def worth(fields: Collection[KeyField], seconds: float) -> tuple[bool, float]:
            return any(key and (key, field) not in read for key, field in fields), len(fields) / seconds

        tasks: list[tuple[tuple[bool, float], Task]] = [
            (worth(failure.fields, HALVING_TESTS * self._seconds_of(failure)), partial(self._halve, failure))
            for failure in self._failures.open
            if len(failure.fields) > 1
        ]
        if planned := self._next_test(goes_on=False):
            stage, test = planned
            new = set(fields_of(each for each in test.deviations if each.rank < 2)) - self._explained
            if stage is Stage.JOINING:
                return partial(self._run, stage, test)
            if stage is Stage.QUICK and new:
                # a test that finds something ends halfway, on average
                seconds = max(self.player.estimate_seconds(test.last_step, test.wait), CHEAP_TEST_SECONDS) / 2
                tasks.append((worth(new, seconds), partial(self._run, stage, test)))
        return max(tasks, key=lambda each: each[0])[1] if tasks else None

    def confirm_task(self) -> Task | None:
        """Return the first try of a finding on a fresh node, the quickest first."""
        untried = [each for each in self._findings.progress.findings if each.deviations and not each.tries]
        if not (untried and self._target.launcher.command):
            return None
        quickest = min(untried, key=lambda each: (each.known, Trial(self._target, each).seconds))
        return partial(self._findings.confirm, quickest)

    def explain_task(self, longest: float = math.inf, *, only_new: bool = False) -> Task | None:
        """Return the search for a cause whose tests take at most ``longest`` seconds, the quickest first.

        Failures like one that has its cause come last; ``only_new`` leaves them out.
        """
        quick = [each for each in self._failures.open if self._seconds_of(each) <= longest]
        new = [each for each in quick if not self._findings.in_group(each.failed.failure.group, with_cause=True)]
        chosen = new if new or only_new else quick
        return partial(self._explain, min(chosen, key=self._seconds_of)) if chosen else None

    def continue_task(self, *, keep_going: bool) -> Task | None:
        """Return any other planned test. ``goes_on``: also test what was put off, and random values."""
        planned = self._next_test(goes_on=keep_going and self.is_patient)
        if planned is None and keep_going and self.real.values:
            self.schedule.add(self.real.drawn(self._draw) for _ in range(RANDOM_DEVIATIONS))
            planned = self._next_test(goes_on=False)
        return partial(self._run, *planned) if planned else None

    # --- their work ---

    def _seconds_of(self, failure: OpenFailure) -> float:
        test = failure.failed.test
        return max(
            0.01,
            min(
                self._target.starter.start_seconds + failure.failed.seconds,
                self.player.estimate_seconds(test.last_step, test.wait),
            ),
        )

    @property
    def _first_wait(self) -> float:
        """The wait of a deviation's first life: for a usual timer, until failures show a quicker application."""
        if not (self._is_timed and self.real.values):
            return QUICK_WAIT
        search = self._culprit_search
        return max(QUICK_WAIT, search.usual_wait) if search.lags else _wait_of(Stage.TIMER)

    def _next_test(self, *, goes_on: bool) -> tuple[Stage, Test] | None:
        held, last_step = self._failures.held_fields(), self._culprit_search.last_step
        planned = self.schedule.next_test(
            self.player.max_members, lambda each: field_of(each) in held, include_deferred=goes_on
        )
        if planned is None or last_step is None:
            return None
        stage, deviations = planned
        last = LifeStep.JOIN if stage is Stage.JOINING else last_step
        wait = self._first_wait if stage is Stage.QUICK else _wait_of(stage)
        return stage, Test(deviations, last, wait, needs_fresh_node=stage is Stage.SLOW)

    def _run(self, stage: Stage, test: Test) -> None:
        self.schedule.sent.update(dict.fromkeys(test.deviations))
        if failed := self._culprit_search.play(test):
            if self._target.launcher.command:
                self._failures.add(failed)
            else:
                self.schedule.drop(test.deviations)
                self._target.start()
        elif stage is Stage.SLOW and not self._is_timed:
            self.schedule.drop(self.schedule.sent)  # counted cases wait only once, with the likeliest deviations
        else:
            is_slower = stage is Stage.QUICK and test.wait >= _wait_of(Stage.TIMER)
            self.schedule.advance(test.deviations, Stage.TIMER if is_slower else stage)

    def _halve(self, failure: OpenFailure) -> None:
        first, second = failure.halves()
        test = failure.failed.test
        wait = max(
            self._first_wait if test.last_step > LifeStep.JOIN else 0.0, min(LAG_MARGIN * failure.failed.lag, test.wait)
        )
        if failed := self._culprit_search.play(Test(first.suspects, test.last_step, wait)):
            self._failures.close(failure)  # if this is another failure, the first one will show again
            self._failures.add(failed)
        else:
            failure.fields = second.fields

    def _explain(self, failure: OpenFailure) -> None:
        culprits_before = len(self._culprit_search.culprits)
        with self._findings.reducing():
            self._culprit_search.explain(failure.failed, failure.suspects)
        is_explained = self._findings.in_group(failure.failed.failure.group, with_cause=True)
        if not is_explained and len(self._culprit_search.culprits) > culprits_before:
            return  # the search has met another bug, so this one stays open
        if len(failure.fields) == 1:
            self._explained.update(failure.fields)
        self._failures.close(failure)


def _wait_of(stage: Stage) -> float:
    waits = {Stage.JOINING: 0.0, Stage.QUICK: QUICK_WAIT, Stage.TIMER: min(TIMER_WAIT, waiting.SLOWEST)}
    return waits.get(stage, waiting.SLOWEST)
