# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps a campaign's findings, both in its progress and on disk, and decides how much time each one may take.

A finding is saved as soon as the node fails, and is replaced whenever we get a better version of it, such as one with a
smaller case or a cause. Replaying and reducing a case takes time that could be spent looking for other bugs, so in a
run with a time limit, each finding only gets a share of the time that is left.
"""

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from copy import copy
from pathlib import Path

from msgspec.structs import replace

from scapy_chitchat.fuzz.failures.catalogue import RESTARTED
from scapy_chitchat.fuzz.failures.failure import COST_KINDS, FATAL_KINDS, Failure
from scapy_chitchat.fuzz.findings.finding import (
    CampaignFinding,
    fails_alone,
    folder_name,
    has_simulated_members,
    remove_finding,
    withdraw_blame,
    write_finding,
)
from scapy_chitchat.fuzz.findings.idle_control import FailsAloneError, IdleControl, OwnFailure, age_at_failure
from scapy_chitchat.fuzz.findings.known import accepts, accepts_failure
from scapy_chitchat.fuzz.findings.narrowing import QUICK_SECONDS, confirm_finding, narrow_finding
from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.search.plan import CampaignProgress, Plan
from scapy_chitchat.fuzz.strategies.draw import Context
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, CaseMessages
from scapy_chitchat.fuzz.targets.prober import PATIENCE
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import TimeUpError

NEW_FINDING_SHARE = 1 / 3
"""The share of the remaining time that a new finding gets. More gives smaller cases, but fewer other findings."""

MINOR_FINDING_SHARE = 1 / 40
"""The share for a bug in the crate, or for behavior that the protocol allows. Most runs find several of these, so a
larger share would use up the time on things that the user can't fix."""

MIN_FINDING_SECONDS = 3.0
"""The least time for a new finding, if that much is left. Otherwise, one near the end of a run couldn't be replayed."""

MIN_FINDING_STARTS = 1.5
"""The same minimum for a slow node, as a multiple of its startup time. It is roughly the time for one replay."""

REDUCING_SHARE = 3 / 4
"""The share of a finding's time that goes to reducing it. The rest is needed to confirm that the result still fails."""

HURRIED_REPLAY_SECONDS = 0.3
"""How long a timed run keeps repeating the replay of a culprit. More replays tell us how reliable the case is, but with
this limit, only a node that starts and fails almost instantly gets a second one."""

MAX_EXPLAINED_AGE = 15.0
"""If no case reproduces a crash, we check whether the node has it by itself, but only if it came within this many
seconds of the start. The check holds up the campaign for longer than that."""


class Findings:
    """Keeps the findings in ``progress``, and writes each one to a subfolder of ``folder``.

    ``show_status`` is called with a description of what is being done.
    """

    def __init__(
        self, target: Target, plan: Plan, progress: CampaignProgress, folder: Path, show_status: Callable[[str], None]
    ) -> None:
        self.plan = plan
        self.progress = progress
        self.end = math.inf
        """When the campaign's current period ends, in seconds since it began."""
        self._target = target
        self._folder = folder
        self._show_status = show_status

    def new(
        self, failure: Failure, strategy: str, first_case: int, messages: CaseMessages, context: Context
    ) -> CampaignFinding:
        """Return an unsaved finding for a failure. ``context``: the target's IDs when the messages were sent."""
        target = self._target
        finding = CampaignFinding(
            group=failure.group,
            symptom=failure.symptom,
            strategy=strategy,
            seed=self.plan.seed,
            first_case=first_case,
            to=target.address_text,
            spawn=target.launcher.command,
            cluster_id=context.cluster_id,
            receiver=context.receiver,
            members=context.members,
            nodes=1 + len(target.neighbours),
            messages=messages,
            after_seconds=self.progress.seconds,
            stderr=failure.stderr,
            kind=failure.kind,
            by_design=failure.by_design,
            known=accepts_failure(self.plan.known, failure, subject=""),
            path=failure.path,
            check=target.launcher.check,
            release=failure.release,
            timeout=0.0 if target.prober.patience == PATIENCE else target.prober.patience,
        )
        self._withdraw_if_own(finding)
        return finding

    # --- looking findings up ---

    def _is_listed(self, failure: Failure | CampaignFinding) -> bool:
        """Return True if the user has listed a failure as known, at least for some cause.

        A listed and an unlisted failure are never the same finding. ``finding.known`` can't tell us that, because it
        may change when we find the cause.
        """
        return self.plan.known.has(failure.group, failure.symptom, failure.release)

    def is_enough(self) -> bool:
        """Return True if the plan is to stop at the first finding, and there is one."""
        return self.plan.stop_on_first and any(finding.fails for finding in self.progress.findings)

    def for_failure(self, failure: Failure) -> CampaignFinding | None:
        """Return the finding for a failure, or None if there isn't one yet."""
        is_listed = self._is_listed(failure)
        for finding in self.progress.findings:
            if finding.group == failure.group and self._is_listed(finding) == is_listed:
                return finding
        return None

    def in_group(self, group: str, *, with_cause: bool | None = None) -> CampaignFinding | None:
        """Return the first finding in a group, if any. Set ``with_cause`` to require one with, or without, a cause."""
        for finding in self.progress.findings:
            if finding.group != group:
                continue
            if with_cause is None or with_cause == bool(finding.cause):
                return finding
        return None

    def same_as(self, finding: CampaignFinding) -> CampaignFinding | None:
        """Return the saved version of a finding, or None if there isn't one."""
        is_listed = self._is_listed(finding)
        for saved in self.progress.findings:
            if self._is_listed(saved) == is_listed and replace(finding, known=saved.known).continues(saved):
                return saved
        return None

    # --- saving and removing ---

    def save(self, finding: CampaignFinding, *, is_better: bool = False, may_improve: bool = True) -> None:
        """Add a finding, and write its folder.

        If there is already a version of it, keep the better one and count the repeat. ``is_better`` means that the new
        version always wins, and ``may_improve=False`` means that it doesn't get compared.
        """
        if has_simulated_members(finding):
            finding.known = accepts(self.plan.known, finding)  # when it was created, it didn't have a cause yet
        earlier = self.same_as(finding)
        if earlier is None:
            self._add(finding)
            return

        if may_improve and not is_better:
            is_better = finding.improves(earlier)
        if not is_better:
            earlier.seen += 1
            return

        finding.seen = earlier.seen + 1
        finding.after_seconds = earlier.after_seconds
        if earlier.section == finding.section:
            findings = self.progress.findings
            findings[findings.index(earlier)] = finding
            write_finding(finding, Path(earlier.folder))
        else:
            self._add(finding)
            self.withdraw(earlier)

    def _add(self, finding: CampaignFinding) -> None:
        """Put a finding at the end of its section of the report. The folders in each section are numbered from 1."""
        self.progress.findings.append(finding)
        number = len(self._in_section_of(finding))
        write_finding(finding, self._folder / folder_name(number, finding))

    def _in_section_of(self, finding: CampaignFinding) -> list[CampaignFinding]:
        return [other for other in self.progress.findings if other.section == finding.section]

    def retract_causes(self, group: str) -> None:
        """Mark the causes of all findings in a group as unknown again."""
        for finding in self.progress.findings:
            if finding.group == group and finding.cause:
                finding.unfinished = True
                finding.subject = ""
                write_finding(finding, Path(finding.folder))

    def withdraw(self, finding: CampaignFinding) -> None:
        """Remove a finding and its folder. Later folders are renumbered, so that they still match the summary."""
        self.progress.findings.remove(finding)
        remove_finding(finding)
        for number, other in enumerate(self._in_section_of(finding), 1):
            folder = self._folder / folder_name(number, other)
            if folder != Path(other.folder):
                at_old_folder = copy(other)  # write_finding updates ``folder``
                write_finding(other, folder)
                remove_finding(at_old_folder)

    # --- replaying and reducing ---

    def replay(self, finding: CampaignFinding) -> bool:
        """Send a finding's case to a fresh node, several times if that is quick. Return True if it has ever failed.

        This updates the finding's counts. If the node fails in a different way, that is saved as another finding.
        """
        if fails_alone(finding):
            return False
        with self.reducing():
            other_failures = confirm_finding(finding, self._target, self._replay_seconds(finding), self._show_status)
        for failure in other_failures:
            other = self.new(failure, finding.strategy, finding.first_case, finding.messages, finding.context)
            other.deviations = finding.deviations
            other.node_keys = finding.node_keys
            other.startup = finding.startup
            other.waits = finding.waits
            other.unfinished = True
            self.save(other, may_improve=False)  # it stays unconfirmed until it has had its own idle control
        self.record_own_failures(finding)
        return finding.reproduced > 0

    def _replay_seconds(self, finding: CampaignFinding) -> float:
        """Return how long to keep repeating a replay. It always runs at least once."""
        if finding.unfinished:
            return 0.0
        if self.plan.seconds is not None and not self.plan.stop_on_first:
            return HURRIED_REPLAY_SECONDS
        return QUICK_SECONDS

    def confirm(self, finding: CampaignFinding) -> None:
        """Replay a saved finding, and record the result."""
        has_failed_again = self.replay(finding)
        if finding.kind in COST_KINDS and not has_failed_again:
            # CPU and memory measurements are noisy, so one that we can't repeat only counts as a suspicion.
            self.withdraw(finding)
            self.progress.suspicions[finding.group] += 1
        else:
            write_finding(finding, Path(finding.folder))

    def reduce(self, finding: CampaignFinding, history: CaseMessages) -> None:
        """Reduce a finding's case within its share of the time. ``history``: all messages since the node started."""
        if fails_alone(finding):
            return
        ends_the_run = self.plan.stop_on_first and finding.fails
        is_minor = bool(finding.section) and not ends_the_run  # the main section has an empty name
        total_seconds = self._time_budget(is_minor=is_minor)
        reducing_seconds = min(self.plan.narrow_seconds, total_seconds * REDUCING_SHARE)
        if is_minor:
            reducing_seconds = min(reducing_seconds, QUICK_SECONDS)
        age = age_at_failure(self._target, finding, self._target.prober.patience)
        deadline = time.monotonic() + total_seconds
        with self.reducing():
            narrow_finding(finding, self._target, history, reducing_seconds, self._show_status, total_seconds)

        has_stopped_working = finding.kind in (*FATAL_KINDS, "check") and not finding.is_restart
        is_mystery = has_stopped_working and not finding.reproduced and not finding.section
        if is_mystery and age <= MAX_EXPLAINED_AGE:
            with suppress(TimeUpError):
                self.run_idle_control(finding, age, deadline)
        self.record_own_failures(finding)

    # --- failures that the node has by itself ---

    def run_idle_control(
        self, finding: CampaignFinding, age: float, deadline: float = math.inf, *, use_running_node: bool = False
    ) -> None:
        """Withdraw the blame if a failure that came at this age also happens to an idle node. Raises TimeUpError."""
        if fails_alone(finding):
            return
        self._show_status(f"leaving the node alone: {finding.title}")
        try:
            with self.reducing():
                Trial(self._target, finding, deadline).run_idle_control(age, use_running_node=use_running_node)
        except FailsAloneError as error:
            withdraw_blame(finding, error.failure.stderr)

    def save_own_failure(self, failure: Failure, strategy: str) -> None:
        """Report the failure of the running node, which hasn't been sent any case."""
        target = self._target
        age = age_at_failure(target, failure, target.prober.patience)
        IdleControl.of(target).own_failures[failure.group] = OwnFailure(failure, age)
        # A finding needs a case to be tried again. This one has only what the node did get: a probe, and time.
        finding = self.new(failure, strategy, 0, (target.prober.question(),), target.prober.context)
        finding.waits = age
        self.save(finding, may_improve=False)
        self.record_own_failures(finding)

    def record_own_failures(self, tried: CampaignFinding) -> None:
        """Report every crash that an idle control for ``tried`` has seen, and make sure that no finding blames one."""
        for failure, _ in IdleControl.of(self._target).own_failures.values():
            is_crash = failure.kind in FATAL_KINDS and failure.group != RESTARTED.group
            if is_crash and not self.in_group(failure.group):
                self.save(self.new(failure, tried.strategy, tried.first_case, tried.messages, tried.context))
        for finding in self.progress.findings:
            if not fails_alone(finding) and self._withdraw_if_own(finding):
                write_finding(finding, Path(finding.folder))
        self._withdraw_if_own(tried)  # it may not have been saved yet

    def _withdraw_if_own(self, finding: CampaignFinding) -> bool:
        """Withdraw the blame from a finding if an idle node has ever failed in the same way. Return True if so."""
        own = IdleControl.of(self._target).own_failures.get(finding.group)
        if own:
            withdraw_blame(finding, own.failure.stderr)
        return own is not None

    # --- time ---

    def _time_budget(self, *, is_minor: bool) -> float:
        """Return the most seconds for reducing and confirming a finding. It is infinite if the run has no deadline."""
        remaining = self.end - self.progress.seconds
        if is_minor:
            return remaining * MINOR_FINDING_SHARE
        # We don't know how long a supervisor takes to restart the node, so a share might not be enough for one try.
        if self.plan.stop_on_first or not self._target.launcher.command:
            return max(remaining, MIN_FINDING_SECONDS)

        share = remaining * NEW_FINDING_SHARE
        if len(self.progress.by_strategy) < len(self.plan.strategies or STRATEGIES):
            return share  # some strategies are still waiting to send their first case
        minimum = max(MIN_FINDING_SECONDS, MIN_FINDING_STARTS * self._target.starter.start_seconds)
        return min(remaining, max(share, minimum))

    @contextmanager
    def reducing(self) -> Iterator[None]:
        """Count the time spent in the block as time for reducing, rather than for sending cases."""
        started = time.monotonic()
        narrowing_before = self.progress.narrowing
        reducing_before = self.progress.reducing
        try:
            yield
        finally:
            # Restarts and nested blocks add to these totals too. Overwriting them avoids counting that time twice.
            seconds = time.monotonic() - started
            self.progress.narrowing = narrowing_before + seconds
            self.progress.reducing = reducing_before + seconds
