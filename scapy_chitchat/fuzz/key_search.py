# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the deviations of keys.py that make an application fail, with few gossip rounds and few restarts.

1. **Test** hundreds of members at once (playing.py), as schedule.py chooses them. If that passes, take the next ones.
2. Save a failure at once, as a finding whose cause is unknown.
3. Run the **control**: plain members, which have just the real keys, with more time. If it fails, they are the cause.
4. If the failure has a culprit already, put off more deviations like it, and go back to 1.
5. **Bisect** the members, at the pace that the failure seemed to need.
6. Name the cause if the control has passed, and the culprit's messages make a fresh node fail again.
7. If they do not, do 3, 5 and 6 once more at the slowest pace, where two members may share the blame.

tests/fuzz/test_models.py runs all this against model applications under a virtual clock.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress

import scapy_chitchat.fuzz.waiting as waiting
from scapy_chitchat.fuzz.bisection import fewest, first_culprit
from scapy_chitchat.fuzz.collection import Findings
from scapy_chitchat.fuzz.draw import Context, Draw
from scapy_chitchat.fuzz.failure import COST_KINDS
from scapy_chitchat.fuzz.finding import CampaignFinding
from scapy_chitchat.fuzz.keys import KEYLESS, LATE, PLAIN, SECOND, Deviation
from scapy_chitchat.fuzz.members import LifeStep, lives_of
from scapy_chitchat.fuzz.playing import FailedTest, NewKeysError, Player, Test
from scapy_chitchat.fuzz.registry import KEYS
from scapy_chitchat.fuzz.schedule import Schedule, Stage
from scapy_chitchat.fuzz.startup import Startup
from scapy_chitchat.fuzz.target import Target
from scapy_chitchat.fuzz.trial import Trial, failing_form, with_members
from scapy_chitchat.fuzz.waiter import TimeUpError

MOST_WITHOUT_RESTART = 200
"""The most deviations for a node that the fuzzer cannot restart: it keeps all members."""

DRAWN = 500
"""How many deviations with random values are added at a time."""

QUICK_PACE = 0.3
"""Seconds that the application gets after each step of a quick life."""

CONTROL_TIMES, CONTROL_PACE = 10, 0.8
"""How many times as long as a failure took the control has to pass, and the unit in which its pace grows."""

PLAIN_PAIR = (PLAIN, SECOND)
"""They are in every test, so that ``fuzz minimize`` has a control in the case of an unfinished finding."""


class KeySearch:
    """Runs the tests of the strategy ``keys``, and adds what they find to ``findings``."""

    def __init__(
        self, target: Target, start: Callable[[], None], findings: Findings, most: int | None, *, is_patient: bool
    ) -> None:
        """``start``: starts a fresh target. ``most``: the number of deviations. ``is_patient``: run slow tests, too."""
        self.player = Player(target, start, self._take_keys)
        self.real = self.player.real
        self.is_patient = is_patient
        stages = [*Stage] if is_patient else [Stage.JOINING, Stage.QUICK]
        room = min(math.inf if most is None else most, math.inf if target.command else MOST_WITHOUT_RESTART)
        self.schedule = Schedule(stages if target.command else stages[-1:], room)
        self._target = target
        self._findings = findings
        self._draw = Draw(findings.plan.seed, Context())
        self._last_step: int = LifeStep.CHECK
        """The last step that plain members pass; -1 if there is none."""
        self._passed: dict[Deviation, LifeStep] = {}
        """The last step of the last test that each deviation has passed."""
        self._controls: list[Test] = []
        """Those that have passed."""
        self._culprits: defaultdict[str, list[Deviation]] = defaultdict(list)
        """By the group of their failure."""
        self.schedule.add([PLAIN])
        self.player.begin()

    @property
    def tested_keys(self) -> list[str]:
        """The real keys of which a deviation was sent."""
        return list(dict.fromkeys(each.key for each in self.schedule.sent if each.key))

    @property
    def unvaried(self) -> list[str]:
        """The real keys, and the parts of their values, of which none was."""
        varied = {each.key + part for each in self.schedule.sent for part in ("", each.part)}
        return [each for each in self.real.seen_parts if each not in varied]

    def _take_keys(self, deviations: list[Deviation], has_changed: bool) -> None:
        """Plan the deviations from new keys. If the node has only now got them, repeat the earlier tests."""
        if has_changed and self._target.command:
            self._controls.clear()
            self.schedule.repeat()
        self.schedule.add([*deviations, *lives_of(self._target.context.receiver, self.real.values)])

    # --- the test ---

    def step(self, end: float, last_end: float, *, goes_on: bool) -> bool:
        """Run the next test until ``end``, and explain its failure until ``last_end``. Return False if there is none.

        Both are times of the monotonic clock. ``goes_on``: also test what was put off, and random values.
        """
        planned = self.schedule.next_test(self.player.most_members, goes_on=goes_on and self.is_patient)
        if planned is None and goes_on and self.real.values:
            self.schedule.add(self.real.drawn(self._draw) for _ in range(DRAWN))
            planned = self.schedule.next_test(self.player.most_members, goes_on=False)
        if planned is None or self._last_step < 0:
            return False
        stage, deviations = planned
        if stage is Stage.QUICK and not self.player.is_start_quick:
            # each step of a bisection costs a start, so the few unusual lives are tested apart
            deviations = [each for each in deviations if each.life] or deviations
        last = LifeStep.JOIN if stage is Stage.JOINING else LifeStep(self._last_step)
        pace = {Stage.JOINING: 0.0, Stage.QUICK: QUICK_PACE, Stage.SLOW: waiting.SLOWEST}[stage]
        self.player.learns_keys = True
        with suppress(TimeUpError, NewKeysError):
            with self._target.waiter.until(end if self.schedule.sent else math.inf):
                self.schedule.sent.update(dict.fromkeys(deviations))
                failed = self._play(Test(deviations, last, pace, needs_fresh_node=stage is Stage.SLOW))
            if failed is None:
                self.schedule.advance(deviations, stage)
            elif self._target.command:
                self.player.learns_keys = False
                with self._target.waiter.until(last_end):
                    self._explain(failed)
            else:
                self.schedule.drop(deviations)
                self._target.start()
        return True

    def _play(self, test: Test) -> FailedTest | None:
        """Play a test together with plain members, and save its failure."""
        failed = self.player.play(test._replace(deviations=list(dict.fromkeys([*PLAIN_PAIR, *test.deviations]))))
        if failed:
            self._findings.progress.failures += 1
            self._findings.save(self._finding(failed))
        else:
            self._passed.update(dict.fromkeys(test.deviations, test.last))
        return failed

    def _explain(self, first: FailedTest) -> None:
        """Find the cause of a failure: steps 3 to 7 above."""
        failed, members = first, first.test.deviations
        if LifeStep.DEATH <= first.test.last < LifeStep.CHECK and first.test.pace < waiting.SLOWEST:
            # the application may only have been slow to notice an earlier step
            pace = min(2 * first.seconds, waiting.SLOWEST)
            failed = self._play(first.test._replace(last=LifeStep.CHANGE, pace=pace)) or first
        if self._control_fails(failed):
            return
        if any(self.schedule.put_off(culprit, members) for culprit in self._culprits[failed.failure.group]):
            return
        if self._bisect(failed):
            return
        suspects = [*self._suspects(first, members), *first.earlier][: self.player.most_members]
        slow = self._play(Test(suspects, LifeStep(self._last_step), waiting.SLOWEST, first.test.least_age, True))
        if slow and (self._control_fails(slow) or self._bisect_slowly(slow)):
            return
        self.schedule.drop(members)
        if finding := self._findings.has((slow or first).failure.group, with_cause=False):
            self._findings.confirm(finding)

    # --- the control ---

    def _control_fails(self, failed: FailedTest) -> bool:
        """Run the control of a failed test, unless a longer one has passed. If it fails, report that instead."""
        pace = CONTROL_PACE * math.ceil(max(CONTROL_TIMES * failed.lag, failed.needed_pace, 0.1) / CONTROL_PACE)
        pace = waiting.SLOWEST if failed.test.last >= LifeStep.DEATH else min(pace, waiting.SLOWEST)
        # a quick control goes a little further, so that it serves for other failures, too
        last = max(failed.test.last, min(LifeStep.CHANGE, self._last_step) if pace <= CONTROL_PACE else 0)
        control = Test([LATE], LifeStep(last), pace, failed.test.least_age, needs_fresh_node=True)
        if any(passed.covers(control) for passed in self._controls):
            return False
        if plain := self._play(control):
            self._blame_plain(plain)
        else:
            self._controls.append(control)
        return plain is not None

    def _blame_plain(self, failed: FailedTest) -> None:
        """Report that plain members make the node fail, unless it fails without any. Go on without that step or key."""
        finding = self._finding(failed)
        self._findings.doubt(finding.group)
        if Trial(self._target, finding).fails_alone(failed.seconds + 1):
            if finding.kind in COST_KINDS:
                self.player.checks_costs = False
                self._findings.withdraw(self._findings.has(finding.group) or finding)
                return
        elif named := self._name_plain_cause(failed):
            self._target.startup.least_age = named.startup.least_age
            if len(named.deviations) == 1 and len(self.real.values) > 1 and self._leave_out_key(failed):
                return
        self._last_step = failed.test.last - 1

    def _name_plain_cause(self, failed: FailedTest) -> CampaignFinding | None:
        """Name one plain member as the cause, early or late. Name two only if one passes with all the time it needs."""
        for member in (LATE, PLAIN) if failed.test.last is LifeStep.CHANGE else (PLAIN, LATE):
            if named := self._name_cause(self._finding(failed, [member])):
                return named
        one = failing_form(self._target, self._finding(failed, [PLAIN]))
        return self._name_cause(one or self._finding(failed, PLAIN_PAIR))

    def _leave_out_key(self, failed: FailedTest) -> bool:
        """Find a real key that is enough for a failure of plain members. Go on without it: it would hide all else."""
        failures = [failed]

        def fails(deviations: list[Deviation]) -> bool:
            again = self.player.play(failed.test._replace(deviations=deviations))
            failures.extend([again] if again and again.failure.group == failed.failure.group else [])
            return failures[-1] is again

        alone = [Deviation(key, value, life="only-key") for key, value in self.real.values.items()]
        control = failed.test._replace(deviations=[KEYLESS], pace=waiting.SLOWEST)
        if self.player.play(control) or not fails(alone):
            return False
        culprit = first_culprit(alone, fails, lambda suspects: self._part_size(suspects, failed))
        if not self._name_cause(self._finding(failures[-1], [culprit])):
            return False
        left_out = self.real.leave_out(culprit.key)
        self.schedule.drop([each for each in (*self.schedule.sent, *self.schedule.unfinished) if each.key in left_out])
        self.schedule.repeat()
        return True

    # --- bisection ---

    def _bisect(self, failed: FailedTest) -> bool:
        """Look for a single culprit. Follow a part that fails in another way, too. Return True on success."""
        failures = [failed]

        def fails(deviations: list[Deviation]) -> bool:
            pace = max(each.needed_pace for each in failures)
            again = self._play(Test(deviations, failures[-1].test.last, pace))
            failures.extend([again] if again else [])
            return again is not None

        suspects = self._suspects(failed, failed.test.deviations)
        if not suspects:
            return False
        culprit = first_culprit(suspects, fails, lambda left: self._part_size(left, failures[-1]))
        if self._control_fails(failures[-1]._replace(lag=max(each.lag for each in failures))):
            return True
        return self._blame(failures[-1], [culprit])

    def _bisect_slowly(self, failed: FailedTest) -> bool:
        """Look for one or two culprits, without any guess about the time that they need. Return True if that worked."""
        failures = [failed]

        def fails(deviations: list[Deviation]) -> bool:
            again = self._play(failed.test._replace(deviations=deviations))
            failures.extend([again] if again else [])
            return again is not None

        culprits = fewest([each for each in failed.test.deviations if each not in PLAIN_PAIR], fails)
        if len(culprits) == 1:  # it may need any other member
            return self._blame(failures[-1], culprits) or self._blame(failures[-1], [PLAIN, *culprits])
        return bool(culprits) and self._blame(failures[-1], culprits)

    def _suspects(self, failed: FailedTest, members: Sequence[Deviation]) -> list[Deviation]:
        """Return the members that are not plain, the likeliest to have caused a failure first."""
        return sorted((each for each in members if each not in PLAIN_PAIR), key=lambda each: self._odds(each, failed))

    def _odds(self, suspect: Deviation, failed: FailedTest) -> tuple[bool, bool, int]:
        """Return how unlikely it is that a member has caused a failure."""
        step = failed.test.last
        acts_then = bool(suspect.life) if step > LifeStep.CHANGE else suspect.is_later == (step is LifeStep.CHANGE)
        has_passed = failed.test.pace <= QUICK_PACE and self._passed.get(suspect, -1) >= step
        return has_passed, not acts_then, suspect.rank

    def _part_size(self, suspects: list[Deviation], failed: FailedTest) -> int:
        """Return how many suspects to test next: half of them, or fewer if a failure costs a slow restart."""
        restart = 0.0 if self.player.is_start_quick else self._target.start_seconds
        seconds = max(failed.seconds if failed.test.last > LifeStep.JOIN else 0.0, restart / 30, 0.01)
        size = max(1, int(len(suspects) * seconds / (2 * seconds + restart)))
        best = self._odds(suspects[0], failed)
        return min(size, sum(self._odds(each, failed) == best for each in suspects))

    # --- the cause ---

    def _blame(self, failed: FailedTest, culprits: Sequence[Deviation]) -> bool:
        """Name the cause unless the failure has one, and drop its culprits. Return False if unproven."""
        finding = self._finding(failed, culprits)
        earlier = self._findings.same_as(finding)
        if not ((earlier and earlier.cause) or self._name_cause(finding)):
            return False
        self._culprits[failed.failure.group] += culprits
        self.schedule.drop(culprits)
        for culprit in culprits:
            self.schedule.put_off(culprit, [culprit])
        return True

    def _name_cause(self, finding: CampaignFinding) -> CampaignFinding | None:
        """Save and return a finding whose control has passed, if its case makes a fresh node fail again."""
        if not (finding.messages and self._findings.reproduces(finding)):
            return None
        self._findings.save(finding, is_better=True)
        return finding

    def _finding(self, failed: FailedTest, culprits: Sequence[Deviation] = ()) -> CampaignFinding:
        """Return the finding for a failed test. With ``culprits``, its case has only these members."""
        finding = self._findings.new(failed.failure, KEYS, 0, failed.messages, failed.context)
        dies = failed.test.last >= LifeStep.DEATH
        finding.deviations = {member.id.node_id: member.deviation.described(dies=dies) for member in failed.members}
        finding.waits, finding.node_keys, finding.unfinished = failed.waits, failed.node_keys, not culprits
        startup = self._target.startup
        finding.startup = Startup(dict(startup.late_keys), max(startup.least_age, failed.test.least_age))
        if not culprits:
            return finding
        members = dict(zip(failed.test.deviations, failed.members, strict=True))
        if not failed.failure.has_own_place:
            finding.subject = members[culprits[-1]].deviation.subject
        return with_members(finding, [members[each].id.node_id for each in culprits])
