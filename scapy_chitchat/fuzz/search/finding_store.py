# SPDX-License-Identifier: GPL-2.0-or-later
"""The findings of a campaign: lists them, writes their folders, and gives them time for further tries."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from copy import copy
from pathlib import Path

from scapy_chitchat.fuzz.failures.failure import COST_KINDS, Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, folder_name, remove_finding, write_finding
from scapy_chitchat.fuzz.findings.trial import QUICK_SECONDS, confirm_finding, narrow_finding
from scapy_chitchat.fuzz.search.plan import CampaignProgress, Plan
from scapy_chitchat.fuzz.strategies.draw import Context
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES, CaseMessages
from scapy_chitchat.fuzz.targets.prober import PATIENCE
from scapy_chitchat.fuzz.targets.target import Target

NEW_SHARE, LISTED_SHARE = 1 / 3, 1 / 40
"""The share of the time that is left which a new finding gets, and one of the crate or allowed by the protocol."""

MIN_SECONDS = 3.0
"""Seconds that a new finding gets at least, as long as so many are left."""

HURRIED_SECONDS = 0.3
"""Seconds for repeating a proven case in a timed run. Only nodes that start and fail at once get a second try."""

REDUCING_SHARE = 3 / 4
"""The share of a finding's time for reducing it. The rest is for trying the result again."""

ONE_TRY = 1.5
"""The time of one try, in starts of the node. A new finding gets at least that."""


class Findings:
    """Keeps the findings in ``progress``, and each in a folder below ``folder``. ``show``: gets what is being done."""

    def __init__(
        self, target: Target, plan: Plan, progress: CampaignProgress, folder: Path, show: Callable[[str], None]
    ) -> None:
        self.plan = plan
        self.progress = progress
        self.end = math.inf
        """The campaign's time in seconds at which its present part ends."""
        self._target = target
        self._folder = folder
        self._show = show

    def new(
        self, failure: Failure, strategy: str, first_case: int, messages: CaseMessages, context: Context
    ) -> CampaignFinding:
        """Return the finding for a failure, without listing it. ``context``: the target's ids for the messages."""
        target = self._target
        return CampaignFinding(
            group=failure.group,
            symptom=failure.symptom,
            strategy=strategy,
            seed=self.plan.seed,
            first_case=first_case,
            to=target.launcher.address_text,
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
            known=self.is_known(failure),
            path=failure.path,
            check=target.launcher.check,
            release=failure.release,
            timeout=0.0 if target.prober.patience == PATIENCE else target.prober.patience,
        )

    def is_known(self, failure: Failure) -> bool:
        """Return True if the user has listed a failure as known."""
        return self.plan.known.has(failure.group, failure.symptom, failure.release)

    def for_failure(self, failure: Failure) -> CampaignFinding | None:
        """Return the finding for a failure, or None if there is none yet."""
        is_known = self.is_known(failure)
        return next(
            (each for each in self.progress.findings if (each.group, each.known) == (failure.group, is_known)), None
        )

    def in_group(self, group: str, *, with_cause: bool | None = None) -> CampaignFinding | None:
        """Return a finding of this group, or None. ``with_cause``: only one that has a cause, or one that has none."""
        found = (each for each in self.progress.findings if each.group == group)
        return next((each for each in found if with_cause in (None, bool(each.cause))), None)

    def same_as(self, finding: CampaignFinding) -> CampaignFinding | None:
        """Return the listed form of a finding, or None."""
        return next((each for each in self.progress.findings if finding.continues(each)), None)

    def save(self, finding: CampaignFinding, *, is_better: bool = False, may_improve: bool = True) -> None:
        """List a finding and write it. It replaces an earlier form if it ``is_better``, or ``may_improve`` and does."""
        findings, earlier = self.progress.findings, self.same_as(finding)
        if earlier and not (is_better or (may_improve and finding.improves(earlier))):
            earlier.seen += 1
            return
        if earlier:
            finding.seen, finding.after_seconds = earlier.seen + 1, earlier.after_seconds
        place = findings.index(earlier) if earlier else len(findings)
        findings[place : place + 1] = [finding]
        is_in_place = earlier and earlier.section == finding.section
        write_finding(finding, Path(earlier.folder) if earlier and is_in_place else self._new_folder(finding))

    def retract_causes(self, group: str) -> None:
        """Take back the causes in a group, because a control has failed in that way."""
        for finding in self.progress.findings:
            if finding.group == group and finding.cause:
                finding.unfinished, finding.subject = True, ""
                write_finding(finding, Path(finding.folder))

    def _new_folder(self, finding: CampaignFinding) -> Path:
        return self._folder / folder_name(
            sum(each.section == finding.section for each in self.progress.findings), finding
        )

    def withdraw(self, finding: CampaignFinding) -> None:
        """Remove a finding that further tries have not confirmed, with its folder. Later folders move up."""
        self.progress.findings.remove(finding)
        remove_finding(finding)
        of_section = [each for each in self.progress.findings if each.section == finding.section]
        for number, each in enumerate(of_section, 1):
            folder = self._folder / folder_name(number, each)
            if folder != Path(each.folder):
                before = copy(each)
                write_finding(each, folder)
                remove_finding(before)

    def reproduces(self, finding: CampaignFinding) -> bool:
        """Try a case on fresh nodes: once, or several times if that is quick. Return True if one has failed."""
        is_hurried = self.plan.seconds is not None and not self.plan.stop_on_first
        with self.reducing():
            seconds = 0.0 if finding.unfinished else HURRIED_SECONDS if is_hurried else QUICK_SECONDS
            others = confirm_finding(finding, self._target, seconds, self._show)
        for failure in others:
            other = self.new(failure, finding.strategy, finding.first_case, finding.messages, finding.context)
            other.deviations, other.node_keys, other.startup = finding.deviations, finding.node_keys, finding.startup
            other.waits, other.unfinished = finding.waits, True
            other.tries, other.reproduced = finding.tries, sum(each.group == failure.group for each in others)
            self.save(other, may_improve=False)
        return finding.reproduced > 0

    def confirm(self, finding: CampaignFinding) -> None:
        """Count how often the case of a listed finding fails. One of costs that no try repeats is a mere suspicion."""
        if self.reproduces(finding) or finding.kind not in COST_KINDS:
            write_finding(finding, Path(finding.folder))
        else:
            self.withdraw(finding)
            self.progress.suspicions[finding.group] += 1

    def reduce(self, finding: CampaignFinding, history: CaseMessages) -> None:
        """Reduce the case of a finding in its share of the time. ``history``: all messages since the node's start."""
        is_minor = bool(finding.section) and not (self.plan.stop_on_first and finding.fails)
        limit = self._limit(is_minor=is_minor)
        seconds = min(self.plan.narrow_seconds, limit * REDUCING_SHARE, QUICK_SECONDS if is_minor else math.inf)
        with self.reducing():
            narrow_finding(finding, self._target, history, seconds, self._show, limit)

    def _limit(self, *, is_minor: bool) -> float:
        """Return the most seconds for reducing and confirming a finding: no limit if no cases are lost by it."""
        left = self.end - self.progress.seconds
        if not self._target.launcher.command:
            return math.inf
        if is_minor:
            return left * LISTED_SHARE
        if self.plan.stop_on_first:
            return max(left, MIN_SECONDS)
        if len(self.progress.by_strategy) < len(self.plan.strategies or STRATEGIES):
            return left * NEW_SHARE  # some strategies still wait for their first case
        return min(left, max(left * NEW_SHARE, MIN_SECONDS, ONE_TRY * self._target.starter.start_seconds))

    @contextmanager
    def reducing(self) -> Iterator[None]:
        """Count the time of the block as time for reducing, also the starts and the other such blocks in it."""
        started, narrowing, reducing = time.monotonic(), self.progress.narrowing, self.progress.reducing
        try:
            yield
        finally:
            seconds = time.monotonic() - started
            self.progress.narrowing = narrowing + seconds
            self.progress.reducing = reducing + seconds

    def is_enough(self) -> bool:
        """Return True if the plan is to stop at the first finding, and there is one."""
        return self.plan.stop_on_first and any(finding.fails for finding in self.progress.findings)
