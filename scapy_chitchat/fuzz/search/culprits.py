# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the culprit: the one or two members of the strategy ``keys`` that make an application fail.

A cause is named only with two proofs: the culprit's messages make a fresh node fail again, and then the control passes.
The control has plain members with the same real keys, and it gets more time. ``CulpritSearch`` takes these steps:

1. Save a failure at once, as a finding whose cause is unknown.
2. If the failure has a culprit already, put off more deviations like it, and stop.
3. Bisect the members, with the waits that the application seems to need.
4. Name the cause if both proofs hold. If the control fails, plain members are the cause, unless they turn out to be
   missing keys that the node sets late. To find out, watch an undisturbed node for up to ``LONGEST_START``. If a key
   appears later still, withdraw the cause and repeat the tests.
5. If the culprit does not fail alone, repeat 3 and 4 with longer waits. At last, two members may share the blame.

If the campaign had no time for that, stored_cases.py does it later.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Sequence
from functools import partial

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.failures.failure import COST_KINDS
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.trial import Trial, failing_form, with_members
from scapy_chitchat.fuzz.search.bisection import first_culprit, joint_culprits
from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.search.key_schedule import Schedule
from scapy_chitchat.fuzz.search.member_player import Player
from scapy_chitchat.fuzz.search.member_tests import LAG_MARGIN, QUICK_WAIT, TIMER_WAIT, Checks, FailedTest, Test
from scapy_chitchat.fuzz.strategies.deviations import KEYLESS, LATE, PLAIN, SECOND_PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.strategies.pause import pause_seconds
from scapy_chitchat.fuzz.strategies.registry import KEYS
from scapy_chitchat.fuzz.targets.readiness import LONGEST_START, Startup
from scapy_chitchat.fuzz.targets.target import Target

CONTROL_TIMES, CONTROL_WAIT = 10, 0.8
"""How many times as long as a failure took the control has to pass, and the unit in which its wait grows."""

START_SHARE = 1 / 3
"""The share of a start's time that is worth waiting after a step, if only one lag is known. A failure that comes later
is blamed on the next members, and that mistake costs several starts."""

LATE_KEYS_SHARE = 1 / 3
"""The share of a short run that may be spent waiting for late keys before plain members are blamed."""

CROWD = 50
"""The number of plain members among which a request is hardly ever routed to the real node."""

PLAIN_PAIR = (PLAIN, SECOND_PLAIN)
"""They are in every test, so that ``fuzz minimize`` has a control in the case of an unfinished finding."""


class CulpritSearch:
    """Keeps the evidence of all tests, and explains those that fail. It takes culprits out of the ``schedule``."""

    def __init__(self, target: Target, player: Player, schedule: Schedule, findings: Findings) -> None:
        self._target = target
        self._player = player
        self._schedule = schedule
        self._findings = findings
        self.last_step: LifeStep | None = LifeStep.CHECK
        """The last step that plain members pass; None if they pass none."""
        self.checks = Checks()
        """The checks that plain members pass."""
        self._passed: dict[Deviation, LifeStep] = {}
        """The last step of the last test that each deviation has passed."""
        self._controls: list[Test] = []
        """Those that have passed."""
        self._is_check_understood = False
        self._plain_groups: set[str] = set()
        """The groups of the failures that have lowered ``last_step``."""
        self.lags: list[float] = []
        """How long the application took to fail after its live members had changed."""
        self._culprits: defaultdict[str, list[Deviation]] = defaultdict(list)
        """By the group of their failure."""

    @property
    def culprits(self) -> list[Deviation]:
        """The deviations that are proven to make the application fail."""
        return [each for some in self._culprits.values() for each in some]

    @property
    def usual_wait(self) -> float:
        """The seconds after a step that the application seems to need, and more while few failures show that."""
        seen = LAG_MARGIN * max(self.lags, default=0.0)
        for_doubt = START_SHARE * self._target.starter.start_seconds / max(len(self.lags), 1)
        return min(max(seen, for_doubt), TIMER_WAIT, waiting.SLOWEST)

    def withdraw_plain_verdicts(self) -> bool:
        """Forget what plain members seemed to cause, because the real keys have changed. Return True if there was any.

        Tests then go through all steps again, and count every failing check.
        """
        had_verdicts = bool(self._plain_groups) or not self.checks.while_live
        for group in self._plain_groups:
            self._findings.retract_causes(group)
        self._plain_groups.clear()
        self.last_step = LifeStep.CHECK
        if not self.checks.while_live:
            self.checks = self.checks._replace(while_live=True)
            self._is_check_understood = False
        return had_verdicts

    def play(self, test: Test) -> FailedTest | None:
        """Play a test together with plain members, and save its failure."""
        deviations = list(dict.fromkeys([*PLAIN_PAIR, *test.deviations]))
        failed = self._play_alone(test._replace(deviations=deviations, checks=self.checks))
        if failed and failed.failure.kind == "check" and self._needs_real_members(failed):
            return self.play(test)
        if not failed:
            self._passed.update(dict.fromkeys(test.deviations, test.last_step))
        elif LifeStep.JOIN < failed.test.last_step < LifeStep.CHECK:
            self.lags.append(failed.lag)
        return failed

    def _play_alone(self, test: Test) -> FailedTest | None:
        failed = self._player.play(test)
        if failed:
            self._findings.progress.failures += 1
            self._findings.save(self._finding(failed), may_improve=not failed.earlier and PLAIN in test.deviations)
        return failed

    def _needs_real_members(self, failed: FailedTest) -> bool:
        """Return True if the user's check fails while plain members live, and passes after. Then stop counting that.

        Nothing listens at the addresses of played members, so it is no bug if a request that is routed to one fails.
        """
        has_passed_live = failed.test.last_step >= LifeStep.DEATH and failed.test.wait >= TIMER_WAIT
        if failed.test.last_step is LifeStep.CHECK or has_passed_live or self._is_check_understood:
            return False
        crowd = [PLAIN, *(SECOND_PLAIN._replace(turn=number) for number in range(min(len(failed.members), CROWD)))]
        lived = min(pause_seconds(failed.messages) + failed.final_wait, waiting.SLOWEST)
        lenient = self.checks._replace(while_live=False)
        live = Test(crowd, LifeStep.LIVE, lived, checks=self.checks, keys=failed.test.keys)
        again = self._play_alone(live)
        fails_live = again is not None and again.failure.kind == "check"
        is_harmless = fails_live and self._play_alone(live._replace(last_step=LifeStep.CHECK, checks=lenient)) is None
        self._is_check_understood, self.checks = True, lenient if is_harmless else self.checks
        if is_harmless and (finding := self._findings.in_group(failed.failure.group, with_cause=False)):
            self._findings.withdraw(finding)
        return is_harmless

    def explain(self, first: FailedTest, likely: Sequence[Deviation]) -> None:
        """Find the cause of a failure: steps 2 to 5 above. ``likely``: the members to bisect at first."""
        failed, members = first, first.test.deviations
        is_too_far = self.last_step is None or first.test.last_step > self.last_step
        if (is_too_far or self._outdated(first)) and self._findings.in_group(first.failure.group, with_cause=True):
            return  # plain members have failed in that way meanwhile, or the members will be tested with newer keys
        if any(self._schedule.defer_similar(culprit, likely) for culprit in self._culprits[first.failure.group]):
            return
        if LifeStep.DEATH <= first.test.last_step < LifeStep.CHECK and first.test.wait < waiting.SLOWEST:
            # the application may only have been slow to notice an earlier step
            wait = min(LAG_MARGIN * first.seconds, waiting.SLOWEST)
            failed = self.play(first.test._replace(last_step=LifeStep.CHANGE, wait=wait)) or first
        if self._bisect(failed, likely if failed is first else members):
            return
        suspects = [*self._suspects(first, members), *first.earlier][: self._player.max_members]
        last = self.last_step or LifeStep.JOIN
        slow = self.play(
            first.test._replace(deviations=suspects, last_step=last, wait=waiting.SLOWEST, needs_fresh_node=True)
        )
        if not (slow and (self._bisect(slow, suspects, is_retry=True) or self._bisect_slowly(slow))):
            self._schedule.drop(likely)

    # --- the control ---

    def _control_fails(self, failed: FailedTest) -> bool:
        """Run the control of a failed test, and report its failure instead if it has one.

        If a longer one has passed with the same keys, a short one shows whether a value has expired since.
        """
        last, needed = failed.test.last_step, max(CONTROL_TIMES * failed.lag, failed.test.wait)
        wait = min(CONTROL_WAIT * max(1, math.ceil(needed / CONTROL_WAIT)), waiting.SLOWEST)
        if last >= LifeStep.DEATH:
            wait = waiting.SLOWEST
        elif wait <= CONTROL_WAIT and self.last_step is not None:
            last = max(last, min(LifeStep.CHANGE, self.last_step))  # so that it serves for other failures, too
        control = failed.test._replace(deviations=[LATE], last_step=last, wait=wait, needs_fresh_node=True)
        if any(passed.covers(control) for passed in self._controls):
            control = failed.test._replace(deviations=[LATE])
        if plain := self.play(control):
            self._controls.clear()
            self._blame_plain(plain)
        else:
            self._controls.append(control)
        return plain is not None

    def _blame_plain(self, failed: FailedTest) -> None:
        """Report that plain members make the node fail, unless it fails without any. Go on without that step or key."""
        finding = self._finding(failed)
        has_watched = False
        if not self._outdated(failed):
            self._findings.retract_causes(finding.group)
            run_seconds = self._findings.plan.seconds or math.inf
            has_watched = self._player.await_late_keys(min(LONGEST_START, LATE_KEYS_SHARE * run_seconds))
        if outdated := self._outdated(failed):
            self._blame_outdated_keys(failed, outdated)
            return
        if self._fails_alone(finding, failed.seconds + 1, has_watched=has_watched):
            if finding.kind in COST_KINDS:
                self.checks = self.checks._replace(costs=False)
                self._findings.withdraw(self._findings.in_group(finding.group) or finding)
                return
        elif named := self._name_plain_cause(failed):
            self._target.starter.startup.least_age = named.startup.least_age
            if len(named.deviations) == 1 and len(self._player.real.values) > 1 and self._leave_out_key(failed):
                return
        self._plain_groups.add(finding.group)
        self.last_step = failed.test.last_step.previous

    def _fails_alone(self, finding: CampaignFinding, seconds: float, *, has_watched: bool) -> bool:
        """Return True if a node without members fails like the finding within ``seconds`` after it has started.

        ``has_watched``: the running node has never had members, so the time that it has survived counts.
        """
        trial, starter = Trial(self._target, finding), self._target.starter
        # memory and CPU time weren't measured while the node was watched
        if has_watched and finding.kind not in COST_KINDS:
            survived = starter.age - max(starter.ready_age, finding.startup.least_age)
            seconds = max(seconds - survived, QUICK_WAIT)
            trial.is_started = True
        return trial.fails_alone(seconds)

    def _outdated(self, failed: FailedTest) -> list[Deviation]:
        """Return how the plain members of a failed test deviate from the real keys that are known by now."""
        return self._player.real.outdated_in(failed.test.keys or {})

    def _blame_outdated_keys(self, failed: FailedTest, outdated: list[Deviation]) -> None:
        """Explain the failure of members that only seemed plain: test each way in which they differ from a real one."""
        latest = dict(self._player.real.values)
        if again := self.play(failed.test._replace(deviations=outdated, keys=latest)):
            self._bisect(again, outdated)

    def _name_plain_cause(self, failed: FailedTest) -> CampaignFinding | None:
        """Name one plain member as the cause, early or late. Name two only if one passes with all the time it needs."""
        for member in (LATE, PLAIN) if failed.test.last_step is LifeStep.CHANGE else (PLAIN, LATE):
            if named := self._name_cause(self._finding(failed, [member])):
                return named
        one = failing_form(self._target, self._finding(failed, [PLAIN]))
        return self._name_cause(one or self._finding(failed, PLAIN_PAIR))

    def _leave_out_key(self, failed: FailedTest) -> bool:
        """Find a real key that is enough for a failure of plain members. Go on without it: it would hide all else."""
        failures = [failed]

        def fails(deviations: list[Deviation]) -> bool:
            again = self._play_alone(failed.test._replace(deviations=deviations))
            if again and again.failure.group == failed.failure.group:
                failures.append(again)
            return failures[-1] is again

        alone = [KEYLESS._replace(key=key, value=value) for key, value in (failed.test.keys or {}).items()]
        control = failed.test._replace(deviations=[KEYLESS], wait=waiting.SLOWEST)
        if self._play_alone(control) or not fails(alone):
            return False
        culprit = first_culprit(alone, fails, failed.seconds, self._target.starter.start_seconds)
        if not self._name_cause(self._finding(failures[-1], [culprit])):
            return False
        self._culprits[failed.failure.group].append(culprit)
        left_out = self._player.real.leave_out(culprit.key)
        self._schedule.drop(
            [each for each in (*self._schedule.sent, *self._schedule.unfinished) if each.key in left_out]
        )
        self._schedule.repeat()
        return True

    # --- bisection ---

    def _bisect(self, failed: FailedTest, members: Sequence[Deviation], *, is_retry: bool = False) -> bool:
        """Look for a single culprit. Follow a part that fails in another way, too. Return True on success.

        ``is_retry``: wait for a timer in any case, and for the age that the node had. Mostly, neither matters.
        """
        failures = [failed]
        age = failed.test.min_age if is_retry else 0.0
        wait = partial(self._wait_for, failures, for_timer=is_retry or failed.test.wait > TIMER_WAIT)

        def fails(deviations: list[Deviation]) -> bool:
            again = self.play(Test(deviations, failures[-1].test.last_step, wait(), age, keys=failed.test.keys))
            if again:
                failures.append(again)
            return again is not None

        suspects = self._suspects(failed, members)
        if not suspects:
            return self._control_fails(failed)
        start = self._target.starter.start_seconds
        seconds = max(self._player.estimate_seconds(failed.test.last_step, wait()) - start, wait())
        culprit = first_culprit(suspects, fails, seconds, start, lambda each: self._odds(each, failed))
        last = failures[-1]
        last = last._replace(test=last.test._replace(min_age=age), lag=max(each.lag for each in failures))
        return self._blame(last, [culprit]) or self._control_fails(failed)

    def _wait_for(self, failures: Sequence[FailedTest], *, for_timer: bool) -> float:
        """Return the wait with which the last of these failures is likely to occur again."""
        step = failures[-1].test.last_step
        if for_timer:
            least = TIMER_WAIT
        elif step is LifeStep.JOIN and self._player.is_start_quick:
            least = 0.0  # a listener fails at once
        else:
            least = max(self.usual_wait, QUICK_WAIT if step > LifeStep.LIVE else 0.0)
        return min(max(least, LAG_MARGIN * max(each.lag for each in failures)), waiting.SLOWEST)

    def _bisect_slowly(self, failed: FailedTest) -> bool:
        """Look for one or two culprits, without any guess about the time that they need. Return True if that worked."""
        failures = [failed]

        def fails(deviations: list[Deviation]) -> bool:
            again = self.play(failed.test._replace(deviations=deviations))
            if again:
                failures.append(again)
            return again is not None

        culprits = joint_culprits([each for each in failed.test.deviations if each not in PLAIN_PAIR], fails)
        if len(culprits) == 1:  # it may need any other member
            return self._blame(failures[-1], culprits) or self._blame(failures[-1], [PLAIN, *culprits])
        return bool(culprits) and self._blame(failures[-1], culprits)

    def _suspects(self, failed: FailedTest, members: Sequence[Deviation]) -> list[Deviation]:
        """Return the members that are neither plain nor culprits, the likeliest to have caused a failure first."""
        cleared = {*PLAIN_PAIR, *self.culprits}
        return sorted((each for each in members if each not in cleared), key=lambda each: self._odds(each, failed))

    def _odds(self, suspect: Deviation, failed: FailedTest) -> tuple[bool, bool, bool, int]:
        """Return how unlikely it is that a member has caused a failure."""
        step = failed.test.last_step
        acts_then = bool(suspect.life) if step > LifeStep.CHANGE else suspect.is_later == (step is LifeStep.CHANGE)
        has_passed = failed.test.wait <= QUICK_WAIT and suspect in self._passed and self._passed[suspect] >= step
        return self._schedule.waits_for_fix(suspect), has_passed, not acts_then, suspect.rank

    # --- the cause ---

    def _blame(self, failed: FailedTest, culprits: Sequence[Deviation]) -> bool:
        """Name the cause unless the failure has one, and drop its culprits. Return False if unproven."""
        finding = self._finding(failed, culprits)
        earlier = self._findings.same_as(finding)
        if not (earlier and earlier.cause):
            if not (finding.messages and self._findings.replay(finding)):
                return False
            if self._control_fails(failed):  # it comes last, so that the next test can use its node
                return True
            self._findings.save(finding, is_better=True)
        self._culprits[failed.failure.group] += culprits
        self._schedule.drop(culprits)
        for culprit in culprits:
            self._schedule.defer_similar(culprit, [culprit])
        return True

    def _name_cause(self, finding: CampaignFinding) -> CampaignFinding | None:
        """Save and return a finding whose control has passed, if its case makes a fresh node fail again."""
        if not (finding.messages and self._findings.replay(finding)):
            return None
        self._findings.save(finding, is_better=True)
        return finding

    def _finding(self, failed: FailedTest, culprits: Sequence[Deviation] = ()) -> CampaignFinding:
        """Return the finding for a failed test. With ``culprits``, its case has only these members."""
        finding = self._findings.new(failed.failure, KEYS, 0, failed.messages, failed.context)
        dies = failed.test.last_step >= LifeStep.DEATH
        rewritten = [key for key in failed.test.keys or () if key in self._player.real.rewritten]
        finding.deviations = {
            member.id.node_id: member.described(dies=dies, rewritten=rewritten) for member in failed.members
        }
        finding.waits, finding.node_keys, finding.unfinished = failed.final_wait, failed.node_keys, not culprits
        startup = self._target.starter.startup
        finding.startup = Startup(dict(startup.late_keys), max(startup.least_age, failed.test.min_age))
        if not culprits:
            return finding
        members = dict(zip(failed.test.deviations, failed.members, strict=True))
        if not failed.failure.has_own_place:
            finding.subject = members[culprits[-1]].deviation.subject
        return with_members(finding, [members[each].id.node_id for each in culprits])
