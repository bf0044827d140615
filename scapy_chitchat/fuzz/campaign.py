# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends cases to a target in batches, and reduces those that make it fail.

A batch has cases of one strategy, and after it the target is asked whether it is alive. So a failure shows which
strategy caused it, and a strategy that only repeats a known failure is used less often. Batches shrink while the target
answers slowly, so that it is not mistaken for a dead one. A target that the fuzzer started is restarted regularly,
because cases leave data in the node.

In a run that is limited by time, reducing gets a fixed share of it. While starts have taken more time than cases, the
target is only restarted if it has failed, and the strategies that made it fail wait.

The strategy ``keys`` has tests of its own instead of batches (key_search.py). They come first.
"""

from __future__ import annotations

import math
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from scapy_chitchat.fuzz.batches import BatchQueue, CaseBatch, shares_of
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.draw import Context, Draw
from scapy_chitchat.fuzz.finding import RESTART, CampaignFinding, folder_name, remove_finding, write_finding
from scapy_chitchat.fuzz.key_search import Hit, KeySearch
from scapy_chitchat.fuzz.known import Known
from scapy_chitchat.fuzz.pause import pause_seconds
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.registry import KEYS, STRATEGIES, Case, CaseMessages
from scapy_chitchat.fuzz.target import Failure, Target, is_reachable
from scapy_chitchat.fuzz.trial import QUICK_SECONDS, Trial, narrow_finding
from scapy_chitchat.fuzz.variation import with_captured

FRESH_AFTER = 5000
"""Number of cases after which a target that the fuzzer started is restarted."""

HEAVY = 16 * 1024
"""Size of an answer in bytes above which the target holds so much that it is restarted."""

QUICK, SLOW = 0.02, 0.2
"""Seconds for a batch and its probe. Below the first number the next batches grow, above the second they shrink."""

LONG_PAUSES = 0.1
"""Seconds of pauses above which a strategy is used less often. Pauses would take a fifth of the time otherwise."""

STALLED = 0.5
"""Seconds for a batch above which its strategy is used far less often: it has sent a decompression bomb."""

LARGEST_BATCH = 128
"""The most cases between two probes. A batch doubles while the target is quick."""

MOST_ATTEMPTS = 4
"""Number of batches with the same failure that are reduced as long as none gives a reproducible case."""

LEAST_NARROWING = 3.0
"""Seconds that one finding gets at least, as long as so much of the time for reducing is left."""

NARROWING_SHARE = 1 / 3
"""Share of a run's time for reducing cases, and share of the rest of it that one finding gets."""

FREE_START_SECONDS = 1.0
"""Seconds by which starts may exceed the time for cases before restarts are avoided."""

LEAST_WEIGHT = 25
"""The lowest weight of a strategy. At the start it is 100 times its share."""


UNTRIED_SHARE = 25
"""Percentage of batches for single cases until each has had its turn: reducing what they find takes seconds."""

QUICK_WAIT = 0.3
"""Seconds up to which a finding of ``keys`` may take to show, so that a run that is limited by time tries it again."""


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
    reducing: float = 0.0
    """The part of ``narrowing`` for reducing and confirming cases, with the starts that this takes."""

    @property
    def starting(self) -> float:
        """Seconds for restarting the target between cases."""
        return max(self.narrowing - self.reducing, 0.0)

    @property
    def sending(self) -> float:
        """Seconds in which cases ran."""
        return self.seconds - self.narrowing

    @property
    def seconds(self) -> float:
        """Seconds since the target was first ready for cases."""
        return time.monotonic() - self.started

    @property
    def rate(self) -> float:
        """Cases per second, without the time for reducing cases and starting targets."""
        return self.cases / max(self.sending, 0.001)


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
        self._names = tuple(dict.fromkeys(plan.strategies or STRATEGIES))
        names = [name for name in self._names if name != KEYS]
        self._weights = {name: STRATEGIES[name].share * 100 for name in names}
        self.keys: KeySearch | None = None
        """The search of the strategy ``keys``, once it has begun."""
        if explorer and "variation" in names:
            self._weights["variation"] *= explorer.varied
        self._chooser = Draw(plan.seed, Context())
        self._batch_sizes = dict.fromkeys(names, 1)
        self._times_chosen: Counter[str] = Counter()
        self._fatal: Counter[str] = Counter()
        """The number of batches after which the target was down, by strategy."""
        self._needs_start = False
        self._end = math.inf
        """The seconds after which ``run`` sends no more cases."""
        self._history: list[bytes] = []
        self._cases_since_start = 0
        self._next_send = 0.0

    def run(self) -> None:
        """Send cases until the plan is done, or until the first finding if the plan says so. Raises TargetDownError."""
        self.progress.doing, self.target.while_starting = "starting the node", self._watch
        self._start_target()
        self.progress.started, self.progress.narrowing = time.monotonic(), 0.0
        self._end = math.inf if self.plan.seconds is None else self.plan.seconds
        if is_reachable(self.target.address):
            self._warn("other machines reach the target: let it listen at 127.0.0.1 only")
        self.target.context = with_captured(self.target.context, self._captured)
        if self._explorer:
            self._explorer.prepare(self._start_target)
        count = self.plan.cases
        if KEYS in self._names:
            most = count if count is None or not self._weights else count // 2
            start = partial(self._start_target, checks_state=False)
            self.keys = KeySearch(self.target, start, self.plan.seed, most, is_alone=not self._weights)
            self._test_keys()
        if self._weights and count != self.progress.cases and not self._has_enough():
            self._run_batches()
        if not self.progress.cases:
            why = ", because all named other machines: see --allow-remote" if self.progress.kept_back else ""
            raise TargetDownError(f"no case was sent{why}")

    def _run_batches(self) -> None:
        """Send batches until the plan is done. At least one is sent, however short the time is."""
        maker = (self.plan.seed, self.target.context.captured, self.target.allow_remote)
        count = sys.maxsize if self.plan.cases is None else self.plan.cases - self.progress.cases
        with closing(BatchQueue(maker, self._choose, self._context_for, shares_of(count, [*self._weights]))) as queue:
            while not (self.progress.cases and (self._is_over() or self._has_enough())):
                batch = queue.take()
                self.progress.kept_back += batch.kept_back
                if self._should_refresh(batch):
                    self._start_target()
                self._run_batch(batch)
                self._watch()
                if self.plan.cases is None:
                    self._test_keys()

    def _should_refresh(self, batch: CaseBatch) -> bool:
        """Return True if the target is restarted before this batch: data of earlier cases could prevent a failure."""
        if not (self.target.command and self._cases_since_start) or self._saves_starts():
            return False
        is_worn = self._needs_start or self._cases_since_start >= FRESH_AFTER or self.target.answer_size > HEAVY
        return is_worn or batch.is_single_case

    def _saves_starts(self) -> bool:
        """Return True if restarts are to be avoided, because with one more they would outweigh the cases."""
        if self.plan.cases is not None or not self.target.command:
            return False
        return self.progress.starting + self.target.start_seconds > self.progress.sending + FREE_START_SECONDS

    def run_cases(self, cases: Iterable[Case]) -> None:
        """Send the given cases to the running target one after the other. Raises TargetDownError."""
        for case in cases:
            if not self.target.may_send(case.messages):
                self.progress.kept_back += 1
                continue
            self._run_batch(CaseBatch(case.strategy, case.number, (case.messages,), self.target.context))
            self._watch()
            if self._has_enough():
                return

    def _has_enough(self) -> bool:
        return self.plan.stop_on_first and any(finding.fails for finding in self.progress.findings)

    def _is_over(self) -> bool:
        is_time_up = self.progress.seconds >= self._end
        return is_time_up or (self.plan.cases is not None and self.progress.cases >= self.plan.cases)

    def _start_target(self, *, checks_state: bool = True) -> None:
        started = time.monotonic()
        self.target.start() if checks_state else self.target.start_unchecked()
        if self._explorer:
            self._explorer.coverage.begin()
        self._history.clear()
        self._cases_since_start, self._needs_start = 0, False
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
        seconds = time.monotonic() - started - pause_seconds(messages)
        self._resize_batches(batch.strategy, seconds, failure)
        progress.cases += len(batch.cases)
        progress.messages += len(messages)
        progress.by_strategy[batch.strategy] += len(batch.cases)
        self._cases_since_start += len(batch.cases)
        if pause_seconds(messages) > LONG_PAUSES or seconds > STALLED:
            self._lower_weight(batch, 0.25 if seconds > STALLED else 0.8)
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

    def _choose(self, names: Sequence[str]) -> tuple[str, int]:
        """Choose one of these strategies for the next batch. Return it, and the most cases for the batch."""
        untried = [name for name in names if self._times_chosen[name] < STRATEGIES[name].single_cases]
        if self._saves_starts():
            strategy = self._safe_strategy()
        elif untried and self._chooser.chance(UNTRIED_SHARE):
            strategy = self._chooser.pick(untried)
        else:
            strategy = self._chooser.weighted([(self._weights[name], name) for name in names])
        self._times_chosen[strategy] += 1
        return strategy, self._batch_sizes[strategy]

    def _safe_strategy(self) -> str:
        """Return a strategy that is unlikely to cost a restart: the more cases the target survived, the likelier."""
        names = [name for name in self._weights if not STRATEGIES[name].single_cases] or list(self._weights)
        fewest = min(self._fatal[name] for name in names)
        sent = self.progress.by_strategy
        return self._chooser.weighted([(1 + sent[name], name) for name in names if self._fatal[name] == fewest])

    def _context_for(self, strategy: str) -> Context:
        """Return the target's ids. If ``learns`` is set for the strategy, add the target's digest and the corpus."""
        context = replace(self.target.context, captured=())  # the BatchMaker has the capture already
        if not STRATEGIES[strategy].learns:
            return context
        return replace(context, held=tuple(self.target.view.generations.values()), corpus=tuple(self._corpus.cases))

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

    # --- the application's keys ---

    def _test_keys(self) -> None:
        """Run the tests of the strategy ``keys`` that are due, and leave a fresh target for the other strategies."""
        search, progress = self.keys, self.progress
        starts, hit = self.target.starts, None
        while search and not self._has_enough() and not (search.tested and progress.seconds >= self._end):
            if not (deviations := search.next_test(progress.seconds - progress.reducing)):
                break
            self._show(KEYS)
            tested, messages = search.tested, search.messages
            failed = search.test(deviations)
            progress.cases += search.tested - tested
            progress.by_strategy[KEYS] = search.tested
            progress.messages += search.messages - messages
            progress.failures += bool(failed)
            hit = failed or hit
            if hit and not (self.plan.stop_on_first and search.is_narrowing):  # the first finding shall name its cause
                self._handle_hit(hit)
                hit = None
            if failed and not self.target.command:
                self._start_target()
        if hit:
            self._handle_hit(hit)
        if self.target.command and self.target.starts > starts:
            self._restart_unless_late()

    def _handle_hit(self, hit: Hit) -> None:
        """Add a finding for a failed test of keys, unless an earlier one has a case with no more members."""
        earlier = self._finding_of(hit.failure.group)
        if earlier and (earlier.known or 0 < len(earlier.deviations) <= len(hit.deviations)):
            earlier.seen += 1
            return
        finding = self._new_finding(hit.failure, KEYS, 0, hit.messages, self.target.context, earlier)
        finding.waits, finding.deviations = hit.waits, hit.deviations
        finding.tries = finding.reproduced = int(bool(self.target.command))  # each test had a fresh target
        finding.unfinished = not finding.cause
        folder = self._save(finding, earlier)
        is_quick = hit.waits <= QUICK_WAIT and not finding.is_silence
        if finding.cause and finding.tries and not finding.known and (is_quick or self.plan.cases is not None):
            with self._reducing():
                narrow_finding(finding, self.target, tell=self._show, limit=self._reducing_limit(finding))
            finding.unfinished = False
            if not finding.tries:  # there was no time for another try
                finding.tries = finding.reproduced = 1
            write_finding(finding, folder)

    # --- failures ---

    def _handle_failure(self, failure: Failure, batch: CaseBatch) -> None:
        self.progress.failures += 1
        self._fatal[batch.strategy] += 1
        earlier = self._finding_of(failure.group)
        # another case is only reduced if none was reproducible until now
        is_settled = earlier and (earlier.confirmed or earlier.known or earlier.of_crate)
        if earlier and (is_settled or earlier.seen >= MOST_ATTEMPTS or not self.target.command):
            earlier.seen += 1
            self._lower_weight(batch, 0.5 if earlier.of_crate else 0.8)
        else:
            with self._reducing():
                self._add_finding(failure, batch, earlier, self.target.context)
        self._restart_unless_late()

    def _restart_unless_late(self) -> None:
        """Start a fresh target, except after the end of the plan's time, when it would get no case."""
        if not (self.target.command and self.progress.seconds >= self._end):
            self._start_target()

    @contextmanager
    def _reducing(self) -> Iterator[None]:
        """Count the time of the block as time for reducing."""
        started = time.monotonic()
        try:
            yield
        finally:
            seconds = time.monotonic() - started
            self.progress.narrowing += seconds
            self.progress.reducing += seconds

    def _lower_weight(self, batch: CaseBatch, factor: float) -> None:
        """Use the strategy of this batch less often, because it took long or repeated a known failure.

        Do nothing if the batch ``is_single_case``, because the strategy's other cases test something else.
        """
        weight = self._weights.get(batch.strategy)
        if weight and not batch.is_single_case:
            self._weights[batch.strategy] = max(int(weight * factor), LEAST_WEIGHT)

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
        starts = self.target.starts
        context = self.target.context  # each fresh target has another id
        lived = self.target.lived
        for failure in failures:
            if earlier := self._finding_of(failure.group):
                earlier.seen += 1
                continue
            if not self._is_irreproducible(failure.group):
                with self._reducing():
                    finding = self._add_finding(failure, batch, None, context)
                    if finding.confirmed or finding.known or self._is_kept(finding, lived):
                        continue
                self.progress.findings.remove(finding)
                remove_finding(finding)
            self.progress.suspicions[failure.group] += 1
        self._needs_start = True
        if self.target.starts > starts or not self._saves_starts():
            self._restart_unless_late()

    def _is_kept(self, finding: CampaignFinding, lived: float) -> bool:
        """Return True if a finding is kept, although its case did not fail in every try.

        Keep a restart, unless the target also restarts without a case. ``lived``: how long the target ran before
        it restarted. Keep other findings only if their case could not be tried, for lack of time or of fresh targets.
        """
        if finding.is_restart:
            # a node that restarts by itself does so again within twice as long as it lived
            return not Trial(self.target, finding).fails_alone(min(max(2 * lived, 1.0), 10.0))
        return not finding.tries

    def _add_finding(
        self, failure: Failure, batch: CaseBatch, earlier: CampaignFinding | None, context: Context
    ) -> CampaignFinding:
        """Write a finding to its folder, reduce its case, and write it again. Return the finding.

        ``earlier``: the finding that this one replaces. ``context``: the target's ids during the batch.
        """
        finding = self._new_finding(failure, batch.strategy, batch.first, batch.messages, context, earlier)
        folder = self._save(finding, earlier)
        if (self.target.command or finding.is_restart) and not finding.known:
            try:
                limit = self._reducing_limit(finding)
                is_minor = finding.section and not (self.plan.stop_on_first and finding.fails)
                seconds = min(self.plan.narrow_seconds, limit * 3 / 4, QUICK_SECONDS if is_minor else math.inf)
                narrow_finding(finding, self.target, tuple(self._history), seconds, self._show, limit)
            finally:
                finding.messages += failure.shown_by
                write_finding(finding, folder)
        return finding

    def _new_finding(
        self,
        failure: Failure,
        strategy: str,
        first_case: int,
        messages: CaseMessages,
        context: Context,
        earlier: CampaignFinding | None,
    ) -> CampaignFinding:
        return CampaignFinding(
            group=failure.group,
            symptom=failure.symptom,
            strategy=strategy,
            seed=self.plan.seed,
            first_case=first_case,
            to=self.target.address_text,
            spawn=self.target.command,
            cluster_id=context.cluster_id,
            receiver=context.receiver,
            members=context.members,
            nodes=1 + len(self.target.neighbours),
            messages=messages,
            seen=earlier.seen + 1 if earlier else 1,
            after_seconds=earlier.after_seconds if earlier else self.progress.seconds,
            stderr=failure.stderr,
            kind=failure.kind,
            by_design=failure.by_design,
            known=self.plan.known.has(failure.group),
            path=failure.path,
        )

    def _save(self, finding: CampaignFinding, earlier: CampaignFinding | None) -> Path:
        """List a finding, in place of the ``earlier`` one if there is one, and write it. Return its folder."""
        findings = self.progress.findings
        place = findings.index(earlier) if earlier else len(findings)
        findings[place : place + 1] = [finding]
        number = sum(each.section == finding.section for each in findings[: place + 1])
        folder = self.folder / folder_name(number, finding)
        write_finding(finding, folder)
        return folder

    def _reducing_limit(self, finding: CampaignFinding) -> float:
        """Return the most seconds for reducing and confirming a finding: no limit if no cases are lost by it."""
        plan, progress = self.plan, self.progress
        is_last = plan.stop_on_first and finding.fails
        if not self.target.command or (plan.seconds is None and (is_last or plan.cases is not None)):
            return math.inf
        if plan.seconds is None:
            total = plan.narrow_seconds + progress.seconds * NARROWING_SHARE
        elif is_last:
            return max(plan.seconds - progress.seconds, LEAST_NARROWING)
        else:
            total = max(plan.seconds * NARROWING_SHARE, LEAST_NARROWING)
        if finding.section:  # these are known of all nodes, and must leave time for new findings
            return min(total / 4 - progress.reducing, total / 16)
        left = total - progress.reducing
        return min(left, max(left * NARROWING_SHARE, LEAST_NARROWING, 1.5 * self.target.start_seconds))

    def _show(self, doing: str) -> None:
        self.progress.doing = doing
        self._watch()
