# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends cases to a target in batches, and reduces those that make it fail.

A batch has cases of one strategy, and after it the target is asked whether it is alive. So a failure shows which
strategy caused it, and a strategy that only repeats a known failure is used less often. Batches shrink while the target
answers slowly, so that it is not mistaken for a dead one. A target that the fuzzer started is restarted regularly,
because cases leave data in the node.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from pathlib import Path

from scapy_chitchat.fuzz.batches import BatchQueue, CaseBatch
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.draw import Context, Draw
from scapy_chitchat.fuzz.finding import RESTART, CampaignFinding, folder_name, remove_finding, write_finding
from scapy_chitchat.fuzz.known import Known
from scapy_chitchat.fuzz.pause import pause_seconds
from scapy_chitchat.fuzz.registry import STRATEGIES, Case
from scapy_chitchat.fuzz.target import Failure, Target, is_reachable
from scapy_chitchat.fuzz.trial import Trial, narrow_finding
from scapy_chitchat.fuzz.variation import with_captured

FRESH_AFTER = 5000
"""Number of cases after which a target that the fuzzer started is restarted."""

HEAVY = 16 * 1024
"""Size of an answer in bytes above which the target holds so much that it is restarted."""

QUICK, SLOW = 0.02, 0.2
"""Seconds for a batch and its probe. Below the first number the next batches grow, above the second they shrink."""

LONG_PAUSES = 0.1
"""Seconds of pauses above which a strategy is used less often. Pauses would take a fifth of the time otherwise."""

LARGEST_BATCH = 128
"""The most cases between two probes. A batch doubles while the target is quick."""

MOST_ATTEMPTS = 4
"""Number of batches with the same failure that are reduced as long as none gives a reproducible case."""

LEAST_NARROWING = 3.0
"""Seconds to reduce a case at least, even if the time is up."""

NARROWING_SHARE = 1 / 6
"""Share of the remaining time that reducing one case may take."""

LEAST_WEIGHT = 60
"""The lowest weight of a strategy. At the start it is 100 times its share."""


UNTRIED_SHARE = 25
"""Percentage of batches for single cases until each has had its turn: reducing what they find takes seconds."""


@dataclass(frozen=True)
class Plan:
    """The options of a campaign: which cases it sends, how many, how fast and for how long."""

    seed: int = 1
    strategies: tuple[str, ...] = ()
    cases: int | None = None
    seconds: float | None = None
    rate: float = 20_000.0
    """The most messages per second."""
    stop_on_first: bool = False
    narrow_seconds: float = 60.0
    """The longest time to reduce one case."""
    known: Known = field(default_factory=Known)
    """Findings that are only counted: they are neither reduced nor a reason to stop."""


@dataclass
class CampaignProgress:
    """The work and the findings of a campaign so far."""

    cases: int = 0
    messages: int = 0
    kept_back: int = 0
    """Number of cases that were not sent, because they contain addresses of other machines."""
    failures: int = 0
    by_strategy: Counter[str] = field(default_factory=Counter)
    findings: list[CampaignFinding] = field(default_factory=list)
    suspicions: Counter[str] = field(default_factory=Counter)
    """Failures that oracles found and no fresh target repeated: the number of times by group."""
    doing: str = ""
    started: float = field(default_factory=time.monotonic)
    narrowing: float = 0.0
    """Seconds for reducing cases and starting targets, in which no cases ran."""

    judging: float = 0.0
    """Seconds for asking oracles, while cases ran."""

    @property
    def seconds(self) -> float:
        """Seconds since the start of the campaign."""
        return time.monotonic() - self.started

    @property
    def rate(self) -> float:
        """Cases per second, without the time for reducing cases and starting targets."""
        return self.cases / max(self.seconds - self.narrowing, 0.001)


class Campaign:
    """Sends cases to a target as a plan says, and collects the findings."""

    def __init__(
        self,
        target: Target,
        plan: Plan,
        folder: Path,
        watch: Callable[[], None] = lambda: None,
        captured: Sequence[bytes] = (),
        corpus: Corpus | None = None,
        explorer: Explorer | None = None,
        warn: Callable[[str], None] = lambda text: None,
    ) -> None:
        """``folder``: gets a folder for each finding. ``watch``: called often, without arguments, to show ``progress``.

        ``captured`` and ``corpus``: real messages and earlier cases, for the strategies that change them.
        ``explorer``: keeps the cases that reach new code. ``warn``: called with a text to show at once.
        """
        self.target = target
        target.backtraces = False  # a finding is tried again, this time with a backtrace
        self.plan = plan
        self.folder = folder
        self.progress = CampaignProgress()
        self._watch = watch
        self._warn = warn
        self._captured = captured
        self._corpus = corpus or Corpus()
        self._explorer = explorer
        names = plan.strategies or tuple(STRATEGIES)
        self._weights = {name: STRATEGIES[name].share * 100 for name in names}
        if explorer and "variation" in names:
            self._weights["variation"] *= explorer.varied
        self._chooser = Draw(plan.seed, Context())
        self._batch_sizes = dict.fromkeys(names, 1)
        self._times_chosen: Counter[str] = Counter()
        self._history: list[bytes] = []
        self._cases_since_start = 0
        self._next_send = 0.0

    def run(self) -> None:
        """Send cases until the plan is done, or until the first finding if the plan says so. Raises TargetDownError."""
        self._start_target()
        if is_reachable(self.target.address):
            self._warn("other machines reach the target: let it listen at 127.0.0.1 only")
        self.target.context = with_captured(self.target.context, self._captured)
        if self._explorer:
            self._explorer.prepare(self._start_target)
        maker = (self.plan.seed, self.target.context.captured, self.target.allow_remote)
        with closing(BatchQueue(maker, self._choose, self._context_for, self.plan.cases)) as queue:
            while not (self._is_over() or self._has_enough()):
                batch = queue.take()
                self.progress.kept_back += batch.kept_back
                if self.target.command and self._cases_since_start and batch.is_single_case:
                    self._start_target()  # data of earlier cases could prevent the failure
                self._run_batch(batch)
                if self.target.command and (self._cases_since_start >= FRESH_AFTER or self.target.answer_size > HEAVY):
                    self._start_target()
                self._watch()

    def run_cases(self, cases: Iterable[Case]) -> None:
        """Send the given cases to the running target one after the other. Raises TargetDownError."""
        for case in cases:
            if not self.target.may_hear(case.messages):
                self.progress.kept_back += 1
                continue
            self._run_batch(CaseBatch(case.strategy, case.number, (case.messages,), self.target.context))
            self._watch()
            if self._has_enough():
                return

    def _has_enough(self) -> bool:
        return self.plan.stop_on_first and any(finding.fails for finding in self.progress.findings)

    def _is_over(self) -> bool:
        is_time_up = self.plan.seconds is not None and self.progress.seconds >= self.plan.seconds
        return is_time_up or (self.plan.cases is not None and self.progress.cases >= self.plan.cases)

    def _start_target(self) -> None:
        started = time.monotonic()
        self.target.start()
        if self._explorer:
            self._explorer.coverage.begin()
        self._history.clear()
        self._cases_since_start = 0
        self.progress.narrowing += time.monotonic() - started

    # --- batches ---

    def _run_batch(self, batch: CaseBatch) -> None:
        progress = self.progress
        batch = batch.addressed_to(self.target.context)  # the target may have been restarted since
        messages = batch.messages
        self._keep_to_the_rate(len(messages))
        progress.doing = batch.strategy
        if self.target.command:  # only needed to reduce cases, which takes fresh targets
            self._history += messages
        started = time.monotonic()
        self.target.send(messages)
        failure = self.target.failure()
        self._resize_batches(batch.strategy, time.monotonic() - started - pause_seconds(messages), failure)
        progress.cases += len(batch.cases)
        progress.messages += len(messages)
        progress.by_strategy[batch.strategy] += len(batch.cases)
        self._cases_since_start += len(batch.cases)
        if pause_seconds(messages) > LONG_PAUSES:
            self._lower_weight(batch)
        asked = time.monotonic()
        verdicts = [] if failure else self.target.verdicts(self._is_wanted)
        progress.judging += time.monotonic() - asked
        failure = failure or self.target.seen_panic()  # the oracles' questions may have caused one
        if failure:
            self._handle_failure(failure, batch)
        elif verdicts:
            self._handle_oracle_failures(verdicts, batch)
        elif self._explorer and self._explorer.has_new_code():
            self._history += self._explorer.keep(batch.cases, self._start_target)

    def _choose(self) -> tuple[str, int]:
        """Choose the strategy of the next batch. Return its name, and the largest number of cases for the batch."""
        untried = [name for name in self._weights if self._times_chosen[name] < STRATEGIES[name].single_cases]
        if untried and self._chooser.chance(UNTRIED_SHARE):
            strategy = self._chooser.pick(untried)
        else:
            strategy = self._chooser.weighted([(weight, name) for name, weight in self._weights.items()])
        self._times_chosen[strategy] += 1
        return strategy, self._batch_sizes[strategy]

    def _context_for(self, strategy: str) -> Context:
        """Return the target's ids. If ``learns`` is set for the strategy, add the target's digest and the corpus."""
        context = replace(self.target.context, captured=())  # the BatchMaker has the capture already
        if not STRATEGIES[strategy].learns:
            return context
        return replace(context, held=tuple(self.target.view.runs.values()), corpus=tuple(self._corpus.cases))

    def _keep_to_the_rate(self, messages: int) -> None:
        now = time.monotonic()
        if self._next_send > now:
            time.sleep(self._next_send - now)
        self._next_send = max(self._next_send, now) + messages / self.plan.rate

    def _resize_batches(self, strategy: str, batch_seconds: float, failure: Failure | None) -> None:
        """Double the next batches of a strategy after a quick one, and halve them after a slow one or a failure."""
        size = self._batch_sizes.get(strategy, 1)
        if failure or batch_seconds > SLOW:  # the messages after a failure are lost
            self._batch_sizes[strategy] = max(size // 2, 1)
        elif batch_seconds < QUICK:
            self._batch_sizes[strategy] = min(size * 2, LARGEST_BATCH)

    # --- failures ---

    def _handle_failure(self, failure: Failure, batch: CaseBatch) -> None:
        self.progress.failures += 1
        started = time.monotonic()
        earlier = self._finding_of(failure.group)
        # another case is only reduced if none was reproducible until now
        if earlier and (earlier.confirmed or earlier.known or earlier.seen >= MOST_ATTEMPTS or not self.target.command):
            earlier.seen += 1
            self._lower_weight(batch)
        else:
            self._add_finding(failure, batch, earlier, self.target.context)
        self.progress.narrowing += time.monotonic() - started
        self._start_target()

    def _lower_weight(self, batch: CaseBatch) -> None:
        """Use the strategy of this batch less often, because it had long pauses or repeated a known failure.

        Do nothing if the batch ``is_single_case``, because the strategy's other cases test something else.
        """
        weight = self._weights.get(batch.strategy)
        if weight and not batch.is_single_case:
            self._weights[batch.strategy] = max(weight * 8 // 10, LEAST_WEIGHT)

    def _is_wanted(self, group: str) -> bool:
        """Return True if oracles should look for failures of this group.

        They always look for restarts. They look for another group until it has a finding, or MOST_ATTEMPTS failures
        that no fresh target repeated.
        """
        return group == RESTART or not (self._finding_of(group) or self._is_irreproducible(group))

    def _finding_of(self, group: str) -> CampaignFinding | None:
        """Return the finding of this group of failures, or None if there is none yet."""
        return next((finding for finding in self.progress.findings if finding.group == group), None)

    def _is_irreproducible(self, group: str) -> bool:
        return self.progress.suspicions[group] >= MOST_ATTEMPTS

    def _handle_oracle_failures(self, failures: Sequence[Failure], batch: CaseBatch) -> None:
        """Add a finding for each failure that fresh targets repeat. Count the other failures as suspicions."""
        started = time.monotonic()
        context = self.target.context  # each fresh target has another id
        lived = self.target.lived
        for failure in failures:
            if earlier := self._finding_of(failure.group):
                earlier.seen += 1
                continue
            has_time = self.plan.seconds is None or self.progress.seconds < self.plan.seconds
            if (has_time or failure.group == RESTART) and not self._is_irreproducible(failure.group):
                finding = self._add_finding(failure, batch, None, context)
                if finding.confirmed or finding.known or self._is_kept(finding, lived):
                    continue
                self.progress.findings.remove(finding)
                remove_finding(finding)
            self.progress.suspicions[failure.group] += 1
        self.progress.narrowing += time.monotonic() - started
        self._start_target()

    def _is_kept(self, finding: CampaignFinding, run_seconds: float) -> bool:
        """Return True if a finding is kept, although its case did not fail in every try.

        Keep a restart, unless the target also restarts without a case. ``run_seconds``: how long the target ran before
        it restarted. Keep other findings only if the fuzzer cannot start fresh targets to try the case.
        """
        if finding.is_restart:
            # a node that restarts by itself does so again within twice as long as it lived
            return not Trial(self.target, finding).fails_alone(min(max(2 * run_seconds, 1.0), 10.0))
        return not self.target.command  # without fresh targets the case cannot be tried

    def _add_finding(
        self, failure: Failure, batch: CaseBatch, earlier: CampaignFinding | None, context: Context
    ) -> CampaignFinding:
        """Write a finding to its folder, reduce its case, and write it again. Return the finding.

        ``earlier``: the finding that this one replaces. ``context``: the target's ids during the batch.
        """
        findings = self.progress.findings
        finding = CampaignFinding(
            group=failure.group,
            symptom=failure.symptom,
            strategy=batch.strategy,
            seed=self.plan.seed,
            first_case=batch.first,
            to=self.target.address_text,
            spawn=self.target.command,
            cluster_id=context.cluster_id,
            receiver=context.receiver,
            members=context.members,
            nodes=1 + len(self.target.neighbours),
            messages=batch.messages,
            seen=earlier.seen + 1 if earlier else 1,
            after_seconds=earlier.after_seconds if earlier else self.progress.seconds,
            stderr=failure.stderr,
            kind=failure.kind,
            by_design=failure.by_design,
            known=self.plan.known.has(failure.group),
        )
        place = findings.index(earlier) if earlier else len(findings)
        findings[place : place + 1] = [finding]
        folder = self.folder / folder_name(place + 1, failure.group)
        write_finding(finding, folder)
        if (self.target.command or finding.is_restart) and not finding.known:
            try:
                narrow_finding(finding, self.target, tuple(self._history), self._narrow_seconds(), self._show)
            finally:
                finding.messages += failure.shown_by
                write_finding(finding, folder)
        return finding

    def _narrow_seconds(self) -> float:
        """Return the seconds for reducing the next case: fewer and fewer towards the end of the plan."""
        plan = self.plan
        if plan.seconds is None:
            return plan.narrow_seconds
        share = (plan.seconds - self.progress.seconds) * NARROWING_SHARE
        return min(plan.narrow_seconds, max(share, LEAST_NARROWING))

    def _show(self, doing: str) -> None:
        self.progress.doing = doing
        self._watch()
