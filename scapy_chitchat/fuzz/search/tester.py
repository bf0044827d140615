# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs tests on behalf of the search, and keeps the evidence that they produce.

The Player only runs a test. The Tester also remembers which deviations passed and how quickly the application reacts,
and it saves every failure immediately, as a finding whose cause is unknown. That way, nothing is lost if the campaign
ends before culprits.py has found the cause.

It also filters out one false alarm. Nothing listens at a fake member's address, so if the application routes requests
to its members, the user's check fails whenever they are live. That isn't a bug. Once we have seen it happen with plain
members, the check only counts after all members have died.
"""

from collections import defaultdict
from collections.abc import Sequence

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.idle_control import IdleControl
from scapy_chitchat.fuzz.findings.timing import with_members
from scapy_chitchat.fuzz.search.death_timing import DeathTimings
from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.search.member_player import Player
from scapy_chitchat.fuzz.search.member_tests import LAG_MARGIN, TIMER_WAIT, Checks, FailedTest, Test
from scapy_chitchat.fuzz.strategies.deviations import PLAIN, SECOND_PLAIN, Deviation
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.strategies.pause import pause_seconds
from scapy_chitchat.fuzz.strategies.registry import KEYS
from scapy_chitchat.fuzz.targets.readiness import Startup
from scapy_chitchat.fuzz.targets.target import Target

PLAIN_PAIR = (PLAIN, SECOND_PLAIN)
"""``run`` adds these members to every test, so that ``fuzz minimize`` can build a control from the saved case."""

STARTUP_WAIT_FRACTION = 1 / 3
"""While we know little about the application's lag, wait this fraction of its startup time after each step. A failure
that comes after the wait is blamed on the wrong members, which costs several restarts. So the slower a restart is, the
more waiting it is worth to avoid that."""

MAX_CROWD = 50
"""The most plain members for investigating a false alarm. With too few, a request could still reach the real node."""


class Tester:
    """Runs tests, saves their failures in ``findings``, and learns from the results."""

    def __init__(self, target: Target, player: Player, findings: Findings) -> None:
        self._target = target
        self._player = player
        self._findings = findings

        self.checks = Checks()
        """The optional symptoms that still count as failures. One that shows without any deviation is turned off."""
        self._has_investigated_check = False

        self.lags: list[float] = []
        """For each failure that followed a change in the live members, the seconds that it took to appear."""
        self.death_timings = DeathTimings()
        self.culprits_by_group: defaultdict[str, list[Deviation]] = defaultdict(list)
        """The deviations that have been blamed for each group of failures."""
        self._passed_up_to: dict[Deviation, LifeStep] = {}
        """For each deviation, the final step of the most recent test that it passed."""

    # --- the evidence ---

    @property
    def culprits(self) -> list[Deviation]:
        """All deviations that have been blamed for a failure."""
        return [*culprits for culprits in self.culprits_by_group.values()]

    @property
    def usual_wait(self) -> float:
        """Our best guess at how many seconds the application needs after a step."""
        observed = LAG_MARGIN * max(self.lags, default=0.0)
        # The first lag or two may have been lucky, so keep a safety floor that drops as more of them come in.
        sample_count = max(len(self.lags), 1)
        safety_floor = STARTUP_WAIT_FRACTION * self._target.starter.start_seconds / sample_count
        return min(max(observed, safety_floor), TIMER_WAIT, waiting.SLOWEST)

    def has_passed(self, deviation: Deviation, step: LifeStep) -> bool:
        """Return True if the most recent test that a deviation passed included the given step."""
        return deviation in self._passed_up_to and self._passed_up_to[deviation] >= step

    def record_culprits(self, group: str, culprits: Sequence[Deviation]) -> None:
        """Remember that these deviations have been blamed for a group of failures."""
        self.culprits_by_group[group].extend(culprits)

    # --- running tests ---

    def run(self, test: Test) -> FailedTest | None:
        """Run a test with PLAIN_PAIR added, and learn from it. Save and return the failure, if there is one."""
        deviations = list(dict.fromkeys([*PLAIN_PAIR, *test.deviations]))
        failed = self.run_exactly(test._replace(deviations=deviations, checks=self.checks))
        if failed is None:
            self._passed_up_to.update(dict.fromkeys(test.deviations, test.last_step))
            return None

        if self._may_be_false_alarm(failed):
            self._investigate_check(failed)
            if not self.checks.while_live:
                return self.run(test)  # it was a false alarm, so try again with the relaxed check

        # Only these steps change the live members. Nobody is live yet at JOIN, and CHECK sends nothing.
        if LifeStep.JOIN < failed.test.last_step < LifeStep.CHECK:
            self.lags.append(failed.lag)
        return failed

    def run_exactly(self, test: Test) -> FailedTest | None:
        """Run a test just as it is given. Save and return the failure, if there is one."""
        failed = self._player.play(test)
        IdleControl.of(self._target).note_survival(self._target)
        if failed is None:
            return None
        self.death_timings.record(failed)
        # This case may only replace a saved one if ``fuzz minimize`` could work with it: it must not depend on members
        # that earlier tests left in the node, and it needs a plain member for the control.
        is_self_contained = not failed.earlier and PLAIN in test.deviations
        self._findings.save(self.make_finding(failed), may_improve=is_self_contained)
        return failed

    def stop_measuring_costs(self) -> None:
        """Stop counting high CPU or memory use as a failure."""
        self.checks = self.checks._replace(costs=False)

    # --- false alarms from the user's check ---

    def _may_be_false_alarm(self, failed: FailedTest) -> bool:
        """Return True if the user's check might have failed only because our members are fake."""
        if failed.failure.kind != "check" or self._has_investigated_check:
            return False
        if failed.test.last_step is LifeStep.CHECK:
            return False  # all members were dead by then
        passed_while_live = failed.test.last_step >= LifeStep.DEATH and failed.test.wait >= TIMER_WAIT
        return not passed_while_live

    def _investigate_check(self, failed: FailedTest) -> None:
        """Relax the user's check if it fails while plain members are live, but recovers once they are dead."""
        # Recreate the situation with plain members: as many, and live for as long. ``turn`` only keeps them distinct.
        crowd_size = min(len(failed.members), MAX_CROWD)
        crowd = [PLAIN, *(SECOND_PLAIN._replace(turn=number) for number in range(crowd_size))]
        live_seconds = min(pause_seconds(failed.messages) + failed.final_wait, waiting.SLOWEST)
        live_test = Test(crowd, LifeStep.LIVE, live_seconds, checks=self.checks, keys=failed.test.keys)
        relaxed_checks = self.checks._replace(while_live=False)

        is_false_alarm = False
        while_live = self.run_exactly(live_test)
        if while_live is not None and while_live.failure.kind == "check":
            after_death = self.run_exactly(live_test._replace(last_step=LifeStep.CHECK, checks=relaxed_checks))
            is_false_alarm = after_death is None
        self._has_investigated_check = True  # only now, so that we try again if the tests were interrupted

        if is_false_alarm:
            self.checks = relaxed_checks
            if finding := self._findings.in_group(failed.failure.group, with_cause=False):
                self._findings.withdraw(finding)

    def restore_check(self) -> None:
        """If the user's check was relaxed, make it count again while members are live."""
        if not self.checks.while_live:
            self.checks = self.checks._replace(while_live=True)
            self._has_investigated_check = False

    # --- findings ---

    def make_finding(self, failed: FailedTest, culprits: Sequence[Deviation] = ()) -> CampaignFinding:
        """Return an unsaved finding for a failed test. If ``culprits`` are given, keep only their messages."""
        finding = self._findings.new(
            failed.failure, strategy=KEYS, first_case=0, messages=failed.messages, context=failed.context
        )
        finding.deviations = self._describe_members(failed)
        finding.waits = failed.final_wait
        finding.node_keys = failed.node_keys
        finding.unfinished = not culprits  # an unfinished finding is reported as "cause unknown"

        # A replay has to wait until its node is as far along as this one was.
        startup = self._target.starter.startup
        finding.startup = Startup(dict(startup.late_keys), max(startup.least_age, failed.test.min_age))
        if not culprits:
            return finding

        member_for = dict(zip(failed.test.deviations, failed.members, strict=True))
        if not failed.failure.has_own_place:
            # Unrelated bugs can share this group (all hangs look alike), so tell them apart by their culprit.
            finding.subject = member_for[culprits[-1]].deviation.subject
        return with_members(finding, [member_for[culprit].id.node_id for culprit in culprits])

    def _describe_members(self, failed: FailedTest) -> dict[str, str]:
        """Return a description of each member in a failed test, by node_id."""
        have_died = failed.test.last_step >= LifeStep.DEATH
        rewritten = [key for key in failed.test.keys or () if key in self._player.real.rewritten]
        return {member.id.node_id: member.described(dies=have_died, rewritten=rewritten) for member in failed.members}
