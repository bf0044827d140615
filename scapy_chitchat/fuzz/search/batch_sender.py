# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends the cases against chitchat itself in batches, and turns failures into findings.

A batch has cases of one strategy, and after it the target is asked whether it is alive. So a failure shows which
strategy caused it, and a strategy that only repeats a known failure is used less often. Batches shrink while the target
answers slowly, so that it is not mistaken for a dead one. A target that the fuzzer started is restarted regularly,
because cases leave data in the node.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.failures.catalogue import RESTARTED
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, write_finding
from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.search.batches import BatchQueue, CaseBatch, divide_cases
from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.strategies.draw import Context, Draw
from scapy_chitchat.fuzz.strategies.pause import count_messages, pause_seconds
from scapy_chitchat.fuzz.strategies.registry import STRATEGIES
from scapy_chitchat.fuzz.targets.target import Target

FRESH_AFTER = 5000
"""Number of cases after which a target that the fuzzer started is restarted."""

HEAVY = 16 * 1024
"""Size of an answer in bytes above which the target holds so much that it is restarted."""

FREE_START = 0.5
"""Seconds up to which a start does not count. A slower target runs at least as long as it took to start."""

QUICK, SLOW = 0.02, 0.2
"""Seconds for a batch and its probe. Below the first number the next batches grow, above the second they shrink."""

LONG_PAUSES = 0.1
"""Seconds of pauses above which a strategy is used less often. Pauses would take a fifth of the time otherwise."""

STALLED = 0.5
"""Seconds for a batch above which its strategy is used far less often: it has sent a decompression bomb."""

LARGEST_BATCH = 128
"""The most cases between two probes. A batch doubles while the target is quick."""

MAX_ATTEMPTS = 4
"""Number of batches with the same failure that are reduced as long as none gives a reproducible case."""

MIN_WEIGHT = 25
"""The lowest weight of a strategy. At the start it is 100 times its share."""

UNTRIED_SHARE = 25
"""Percentage of batches for single cases until each has had its turn: reducing what they find takes seconds."""

CHECK_EVERY = 1.0
"""Seconds between two runs of the user's check."""


class BatchSender:
    """Sends batches of the strategies ``names`` to a target. ``start``: starts a fresh target."""

    def __init__(
        self,
        target: Target,
        start: Callable[[], None],
        findings: Findings,
        names: Sequence[str],
        corpus: Corpus,
        explorer: Explorer | None,
    ) -> None:
        self._target = target
        self._start = start
        self._findings = findings
        self._plan, self._progress = findings.plan, findings.progress
        self._corpus = corpus
        self._explorer = explorer
        self._weights = {name: STRATEGIES[name].share * 100 for name in names}
        if explorer and "variation" in names:
            self._weights["variation"] *= explorer.varied
        self._chooser = Draw(self._plan.seed, Context())
        self._batch_sizes = dict.fromkeys(names, 1)
        self._times_chosen: Counter[str] = Counter()
        self._history: list[bytes] = []
        self._cases_since_start = 0
        self._is_damaged = False
        """True if an oracle has found a fault in the present node."""
        self._next_send = self._next_check = 0.0

    def queue(self, cases: int) -> BatchQueue:
        """Return the queue that makes so many cases. Close it after use."""
        maker = (self._plan.seed, self._target.prober.context.captured, self._target.prober.allow_remote)
        return BatchQueue(maker, self._choose, self._context_for, divide_cases(cases, [*self._weights]))

    def restart(self) -> None:
        """Start a fresh target, and forget what the last one got."""
        self._start()
        self._history.clear()
        self._cases_since_start, self._is_damaged = 0, False

    def refresh_for(self, batch: CaseBatch) -> None:
        """Restart the target before this batch if data of earlier cases could prevent a failure."""
        target = self._target
        is_worn = self._is_damaged or self._cases_since_start >= FRESH_AFTER or target.prober.view.size > HEAVY
        if (
            target.launcher.command
            and self._cases_since_start
            and (is_worn or batch.is_single_case)
            and self._has_paid_off()
        ):
            self.restart()

    def _has_paid_off(self) -> bool:
        """Return True if the target has run long enough for the time of its start, or if time does not count."""
        target = self._target
        return self._plan.cases is not None or target.starter.start_seconds <= max(
            FREE_START, target.starter.age - target.starter.ready_age
        )

    # --- batches ---

    def send(self, batch: CaseBatch) -> None:
        """Send a batch, ask whether the target has failed, and leave a working one."""
        progress, target = self._progress, self._target
        batch = batch.addressed_to(target.prober.context)  # the target may have been restarted since
        messages = batch.messages
        self._keep_to_the_rate(len(messages))
        progress.doing = batch.strategy
        if target.launcher.command:  # only needed to reduce cases, which takes fresh targets
            self._history += messages
        started = time.monotonic()
        target.send(messages)
        failure = target.failure()
        seconds = time.monotonic() - started - pause_seconds(messages)
        self._resize_batches(batch.strategy, seconds, failure)
        progress.cases += len(batch.cases)
        progress.messages += count_messages(messages)
        progress.by_strategy[batch.strategy] += len(batch.cases)
        self._cases_since_start += len(batch.cases)
        if pause_seconds(messages) > LONG_PAUSES or seconds > STALLED:
            self._lower_weight(batch, 0.25 if seconds > STALLED else 0.8)
        asked = time.monotonic()
        verdicts = [] if failure else target.verdicts(self._is_wanted)
        failure = failure or target.seen_panic()  # the oracles' questions may have caused one
        if not (failure or verdicts) and asked >= self._next_check:
            failure = self.check_failure()
        progress.judging += time.monotonic() - asked
        if failure:
            self.take_failure(failure, batch)
        elif verdicts:
            self._take_verdicts(verdicts, batch)
        elif self._explorer and self._explorer.has_new_code():
            self._history += self._explorer.keep(batch.cases, self.restart)

    def check_failure(self) -> Failure | None:
        """Run the user's check, unless a reported fault in the node's state would explain its failure."""
        failure = None if self._is_damaged else self._target.classifier.check_failure()
        self._next_check = time.monotonic() + CHECK_EVERY
        return failure

    def _choose(self, names: Sequence[str]) -> tuple[str, int]:
        """Choose one of these strategies for the next batch. Return it, and the most cases for the batch."""
        untried = [name for name in names if self._times_chosen[name] < STRATEGIES[name].single_cases]
        if unused := [name for name in names if not self._times_chosen[name]]:
            strategy = min(unused, key=lambda name: STRATEGIES[name].single_cases)  # traps cost restarts
        elif untried and self._chooser.chance(UNTRIED_SHARE):
            strategy = self._chooser.pick(untried)
        else:
            strategy = self._chooser.weighted([(self._weights[name], name) for name in names])
        self._times_chosen[strategy] += 1
        return strategy, self._batch_sizes[strategy]

    def _context_for(self, strategy: str) -> Context:
        """Return the target's ids. If ``learns`` is set for the strategy, add the target's digest and the corpus."""
        context = replace(self._target.prober.context, captured=())  # the BatchMaker has the capture already
        if not STRATEGIES[strategy].learns:
            return context
        return replace(
            context, held=tuple(self._target.prober.view.generations.values()), corpus=tuple(self._corpus.cases)
        )

    def _keep_to_the_rate(self, messages: int) -> None:
        now = time.monotonic()
        if self._next_send > now:
            time.sleep(self._next_send - now)
        self._next_send = max(self._next_send, now) + messages / self._plan.rate

    def _resize_batches(self, strategy: str, batch_seconds: float, failure: Failure | None) -> None:
        """Double the next batches of a strategy after a quick one, and halve them after a slow one or a failure."""
        size = self._batch_sizes.get(strategy, 1)
        if failure or batch_seconds > SLOW:  # the messages after a failure are lost
            self._batch_sizes[strategy] = max(size // 2, 1)
        elif batch_seconds < QUICK:
            self._batch_sizes[strategy] = min(size * 2, LARGEST_BATCH)

    def _lower_weight(self, batch: CaseBatch, factor: float) -> None:
        """Use the strategy of this batch less often, because it took long or repeated a known failure.

        Do nothing if the batch ``is_single_case``, because the strategy's other cases test something else.
        """
        weight = self._weights.get(batch.strategy)
        if weight and not batch.is_single_case:
            self._weights[batch.strategy] = max(int(weight * factor), MIN_WEIGHT)

    # --- failures ---

    def take_failure(self, failure: Failure, batch: CaseBatch) -> None:
        """Add a finding for a failure after this batch, or count an earlier one. Then start a fresh target."""
        self._progress.failures += 1
        earlier = self._findings.for_failure(failure)
        # another case is only reduced if none was reproducible until now
        is_settled = earlier and (earlier.confirmed or earlier.deviations or earlier.known or earlier.of_crate)
        if earlier and (is_settled or earlier.seen >= MAX_ATTEMPTS or not self._target.launcher.command):
            earlier.seen += 1
            self._lower_weight(batch, 0.5 if earlier.of_crate else 0.8)
        else:
            self._add_finding(failure, batch, self._target.prober.context)
        self._restart_unless_late()

    def _restart_unless_late(self) -> None:
        """Start a fresh target, except after the end of the plan's time, when it would get no case."""
        if not (self._target.launcher.command and self._plan.seconds and self._progress.seconds >= self._plan.seconds):
            self.restart()

    def _is_wanted(self, group: str) -> bool:
        """Return True if oracles should look for failures of this group.

        They always look for restarts, and for everything if the user's check may fail because of it. They look for
        another group until it has a finding, or MAX_ATTEMPTS failures that no fresh target repeated.
        """
        if group == RESTARTED.group or self._target.launcher.check:
            return True
        return not (self._findings.in_group(group) or self._progress.suspicions[group] >= MAX_ATTEMPTS)

    def _take_verdicts(self, failures: Sequence[Failure], batch: CaseBatch) -> None:
        """Add a finding for each failure that fresh targets repeat. Count the other failures as suspicions."""
        target, suspicions = self._target, self._progress.suspicions
        starts, lived = target.starter.starts, target.lived
        context = target.prober.context  # each fresh target has another id
        for failure in failures:
            if earlier := self._findings.for_failure(failure):
                earlier.seen += 1
                continue
            if suspicions[failure.group] < MAX_ATTEMPTS:
                finding = self._add_finding(failure, batch, context)
                if finding.confirmed or finding.known or self._is_kept(finding, lived):
                    continue
                self._findings.withdraw(finding)
            suspicions[failure.group] += 1
        self._is_damaged |= not (target.launcher.check and all(failure.by_design for failure in failures))
        if target.starter.starts > starts or (self._is_damaged and self._has_paid_off()):
            self._restart_unless_late()

    def _is_kept(self, finding: CampaignFinding, lived: float) -> bool:
        """Return True if a finding is kept, although its case did not fail in every try.

        Keep a restart, unless the target also restarts without a case. ``lived``: how long the target ran before
        it restarted. Keep other findings only if their case could not be tried, for lack of time or of fresh targets.
        """
        if not finding.is_restart:
            return not finding.tries
        with self._findings.reducing():
            # a node that restarts by itself does so again within twice as long as it lived
            return not Trial(self._target, finding).fails_alone(min(max(2 * lived, 1.0), 10.0))

    def _add_finding(self, failure: Failure, batch: CaseBatch, context: Context) -> CampaignFinding:
        """Write a finding, reduce its case, and write it again. ``context``: the target's ids during the batch."""
        finding = self._findings.new(failure, batch.strategy, batch.first, batch.messages, context)
        self._findings.save(finding)
        if (self._target.launcher.command or finding.is_restart) and not finding.known:
            try:
                self._findings.reduce(finding, tuple(self._history))
            finally:
                finding.messages += failure.shown_by
                write_finding(finding, Path(finding.folder))
        return finding
