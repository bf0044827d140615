# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the *control* for a failed test: the same test with only plain members, and at least as much time.

If the control passes, the failure really depends on a deviation. If it fails too, no deviation is to blame, and we have
a bigger problem: ``Tester.run`` adds plain members to every test, so this failure would end all later tests and hide
every other bug. ``handle_failure`` works out what is going on, and how to steer around it:

    What we find                                      What we do
    ------------------------------------------------  ---------------------------------------------------------
    The node has since set keys that our members      They weren't plain after all. Treat each difference as a
    didn't have.                                      deviation, and search for the culprit among those.
    The node uses too much CPU or memory even         Withdraw the finding, and stop measuring.
    without any members.
    One real key is enough to make the node fail.     Report that key, and omit it from all later members.
    Any plain member, or a pair, makes it fail.       Report that, and end later tests before the failing step.
    The node fails even without members.              Blame no member, and end later tests early too.

For example, if an application panics whenever a member dies, the control fails at the DEATH step. The finding's cause
becomes "a member joins with the same keys as a real one, and dies", and later tests stop after the CHANGE step.
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.failures.failure import COST_KINDS
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, fails_alone
from scapy_chitchat.fuzz.findings.idle_control import FailsAloneError, age_at_failure
from scapy_chitchat.fuzz.findings.timing import find_failing_timing
from scapy_chitchat.fuzz.search.bisection import first_culprit
from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.search.key_schedule import Schedule
from scapy_chitchat.fuzz.search.member_player import Player
from scapy_chitchat.fuzz.search.member_tests import TIMER_WAIT, FailedTest, Test
from scapy_chitchat.fuzz.search.tester import PLAIN_PAIR, Tester
from scapy_chitchat.fuzz.strategies.deviations import DIES_FIRST, KEYLESS, LATE, PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.targets.readiness import LONGEST_START
from scapy_chitchat.fuzz.targets.target import Target

CONTROL_LAG_FACTOR = 10
"""A control waits this many times as long as the failure took to appear. That costs time, but a control that stops too
early passes by mistake, and an innocent member gets the blame."""

CONTROL_WAIT_UNIT = 0.8
"""A control's wait is rounded up to a multiple of this many seconds. A larger unit makes each control slower, but lets
it cover more of the later failures."""

LATE_KEYS_FRACTION = 1 / 3
"""The fraction of a short campaign that we may spend waiting for late keys before we blame plain members. Waiting less
leaves more time for testing, but risks blaming members that were just missing a key."""


class Lead(NamedTuple):
    """A new failure that turned up while we were looking into a failed control, and the members that may cause it."""

    failed: FailedTest
    suspects: Sequence[Deviation]


class Controls:
    """Runs controls, and deals with the ones that fail."""

    def __init__(self, target: Target, player: Player, tester: Tester, schedule: Schedule, findings: Findings) -> None:
        self._target = target
        self._player = player
        self._tester = tester
        self._schedule = schedule
        self._findings = findings

        self.last_safe_step: LifeStep | None = LifeStep.CHECK
        """The last step that plain members survive, and so the last one worth testing. None if even joining fails."""
        self._limiting_groups: set[str] = set()
        """The groups of the failures that have lowered ``last_safe_step``."""
        self._passed_controls: list[Test] = []

    # --- running a control ---

    def run(self, failed: FailedTest) -> FailedTest | None:
        """Run the control for a failed test. If it fails too, return that failure, which needs ``handle_failure``."""
        control = self._control_for(failed)
        control_failure = self._tester.run(control)
        if control_failure is None:
            self._passed_controls.append(control)
        else:
            self._passed_controls.clear()  # plain members can fail after all, so earlier passes are no longer evidence
        return control_failure

    def _control_for(self, failed: FailedTest) -> Test:
        """Return a thorough control on a fresh node, or just a quick one if a thorough one has already passed."""
        members = [LATE]  # the Tester adds two more plain members
        if any(member.companion and member.companion.deviation == DIES_FIRST for member in failed.members):
            members.append(DIES_FIRST)  # outliving a member may be fatal without any reference to it
        quick_test = failed.test._replace(deviations=members)

        wait = _control_wait(failed)
        last_step = failed.test.last_step
        if wait <= CONTROL_WAIT_UNIT and self.last_safe_step is not None:
            # Extra steps are cheap at this wait, and let the control cover later failures at those steps as well.
            last_step = max(last_step, min(LifeStep.CHANGE, self.last_safe_step))
        thorough_test = quick_test._replace(last_step=last_step, wait=wait, needs_fresh_node=True)
        timings = self._tester.death_timings
        if failed.test.wait < TIMER_WAIT and timings.is_only_after_death(failed.failure.group):
            # culprits.py has ruled out a late reaction to an earlier step, so the members only have to be seen alive.
            # A timer has fired twice during the failed test, so it also fires during two waits of half that length.
            live_wait = min(max(failed.test.wait, failed.seconds / 2), waiting.SLOWEST)
            death_wait = max(CONTROL_LAG_FACTOR * timings.longest_lag(failed.failure.group), TIMER_WAIT)
            thorough_test = thorough_test._replace(wait=live_wait, death_wait=min(death_wait, waiting.SLOWEST))

        # There is no need to repeat a thorough control. We can't skip the control altogether, though: a real value,
        # such as a lease, may have expired since then, and would now make plain members fail.
        if any(passed.covers(thorough_test) for passed in self._passed_controls):
            return quick_test
        return thorough_test

    # --- when a control fails ---

    def handle_failure(self, failed_control: FailedTest) -> Lead | None:
        """Work out why a control failed, and keep that from ending every later test. See the table above.

        If the members turn out not to have been plain, this may return a lead, which the caller should bisect.
        """
        finding = self._tester.make_finding(failed_control)
        age = age_at_failure(self._target, finding, self._target.prober.patience)
        if self.outdated_keys(failed_control):
            return self._test_outdated_keys(failed_control)
        self._findings.retract_causes(finding.group)  # they relied on plain members passing

        # The members may be missing a key that the node only sets later, so watch an idle node for a while.
        is_idle_node_running = self._player.await_late_keys(self._seconds_for_late_keys)
        if self.outdated_keys(failed_control):
            return self._test_outdated_keys(failed_control)

        # The members were plain, as far as we can tell. Does the failure need them at all?
        is_cost_failure = finding.kind in COST_KINDS  # the idle node's CPU and memory use weren't being measured
        self._findings.run_idle_control(finding, age, use_running_node=is_idle_node_running and not is_cost_failure)
        self._findings.record_own_failures(finding)

        if not fails_alone(finding):
            self._handle_fatal_members(failed_control)
        elif is_cost_failure:
            self._tester.stop_measuring_costs()
            self._findings.withdraw(self._findings.in_group(finding.group) or finding)
        else:
            self._stop_before(failed_control)
        return None

    def _handle_fatal_members(self, failed_control: FailedTest) -> None:
        """Report that plain members make the node fail. Avoid the key that does it, or else the whole step."""
        explained = self._blame_plain_members(failed_control)
        if explained is None:
            self._stop_before(failed_control)
            return

        # If the failure needed a node with some uptime, have the Starter wait that long whenever it starts a node.
        self._target.starter.startup.least_age = explained.startup.least_age
        fatal_key = self._blame_single_key(failed_control, explained)
        if fatal_key is None:
            self._stop_before(failed_control)
        else:
            self._omit_key(fatal_key)

    # --- were the members really plain? ---

    def outdated_keys(self, failed: FailedTest) -> list[Deviation]:
        """Return how the plain members of any failed test deviate from the real keys that we know now."""
        return self._player.real.outdated_in(failed.test.keys or {})

    @property
    def _seconds_for_late_keys(self) -> float:
        """How long a node has to run before we assume that it has set all of its keys."""
        campaign_seconds = self._findings.plan.seconds or math.inf
        return min(LONGEST_START, LATE_KEYS_FRACTION * campaign_seconds)

    def _test_outdated_keys(self, failed_control: FailedTest) -> Lead | None:
        """Give each outdated key its own member, whose other keys are up to date. Return a lead if they fail."""
        outdated = self.outdated_keys(failed_control)
        latest_keys = dict(self._player.real.values)
        new_failure = self._tester.run(failed_control.test._replace(deviations=outdated, keys=latest_keys))
        if new_failure is None:
            return None
        return Lead(new_failure, outdated)

    # --- what does it take to make the node fail? ---

    def _blame_plain_members(self, failed_control: FailedTest) -> CampaignFinding | None:
        """Find the fewest plain members that reproduce the failure. Save and return that finding, if there is one."""
        make_finding = self._tester.make_finding
        # Start with the member that arrived at the failing step. LATE only joins at CHANGE.
        candidates = (LATE, PLAIN) if failed_control.test.last_step is LifeStep.CHANGE else (PLAIN, LATE)
        for member in candidates:
            if finding := self._save_if_reproducible(make_finding(failed_control, [member])):
                return finding

        # Before claiming that it takes two members, rule out that one is enough but needs more time.
        with_one_member = make_finding(failed_control, [PLAIN])
        try:
            slower_finding = find_failing_timing(self._target, with_one_member)
        except FailsAloneError:
            self._findings.record_own_failures(with_one_member)
            return None
        if slower_finding:
            return self._save_if_reproducible(slower_finding)
        return self._save_if_reproducible(make_finding(failed_control, PLAIN_PAIR))

    def _blame_single_key(self, failed_control: FailedTest, explained: CampaignFinding) -> str | None:
        """Try to narrow a plain member down to one of its keys. If that works, save the cause and return the key.

        We give each real key a member that has no other keys, and bisect those members. The tests use ``run_exactly``,
        because the plain members that ``run`` adds would fail every time.
        """
        if len(explained.deviations) != 1:
            return None  # it takes two members
        if len(self._player.real.values) <= 1:
            return None  # there is nothing to narrow down

        control = failed_control.test
        group = failed_control.failure.group
        real_keys = control.keys or {}
        one_key_members = [KEYLESS._replace(key=key, value=value) for key, value in real_keys.items()]
        if self._tester.run_exactly(control._replace(deviations=[KEYLESS], wait=waiting.SLOWEST)):
            return None  # any member will do, even one without keys

        latest_failure = failed_control

        def fails(deviations: list[Deviation]) -> bool:
            nonlocal latest_failure
            new_failure = self._tester.run_exactly(control._replace(deviations=deviations))
            if new_failure is None or new_failure.failure.group != group:
                return False
            latest_failure = new_failure
            return True

        if not fails(one_key_members):
            return None  # no key is enough on its own
        culprit = first_culprit(one_key_members, fails, failed_control.seconds, self._target.starter.start_seconds)
        if not self._save_if_reproducible(self._tester.make_finding(latest_failure, [culprit])):
            return None
        self._tester.record_culprits(group, [culprit])
        return culprit.key

    def _save_if_reproducible(self, finding: CampaignFinding) -> CampaignFinding | None:
        """Replay a finding on a fresh node. If that fails too, save the finding with its cause, and return it."""
        if not finding.messages or not self._findings.replay(finding):
            return None
        self._findings.save(finding, is_better=True)
        return finding

    # --- steering around the failure ---

    def _omit_key(self, key: str) -> None:
        """Leave a key out of all later members, and stop testing deviations of it."""
        omitted_keys = self._player.real.leave_out(key)
        scheduled = (*self._schedule.sent, *self._schedule.unfinished)
        self._schedule.drop([deviation for deviation in scheduled if deviation.key in omitted_keys])
        self._schedule.repeat()  # every result so far was obtained with that key present

    def _stop_before(self, failed_control: FailedTest) -> None:
        """End every later test before the step at which this control failed."""
        self._limiting_groups.add(failed_control.failure.group)
        self.last_safe_step = failed_control.test.last_step.previous

    def lift_limits(self) -> bool:
        """Forget which failures we blamed on plain members, because the real keys have changed since.

        Tests then go through all steps again, and every failing check counts. Return True if either had been limited.
        """
        had_limits = bool(self._limiting_groups) or not self._tester.checks.while_live
        for group in self._limiting_groups:
            self._findings.retract_causes(group)
        self._limiting_groups.clear()
        self.last_safe_step = LifeStep.CHECK
        self._tester.restore_check()
        return had_limits


def _control_wait(failed: FailedTest) -> float:
    """Return a wait that is long enough for the control of a failed test to be convincing."""
    if failed.test.last_step >= LifeStep.DEATH:
        return waiting.SLOWEST  # the failure may be a late reaction to any earlier step, so its lag tells us little
    needed = max(CONTROL_LAG_FACTOR * failed.lag, failed.test.wait)
    units = max(1, math.ceil(needed / CONTROL_WAIT_UNIT))
    return min(units * CONTROL_WAIT_UNIT, waiting.SLOWEST)
