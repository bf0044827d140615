# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a campaign, dividing its time between the application and chitchat itself.

The application goes first (search/key_search.py), for as long as search/scheduler.py allows. Once its planned tests are
done, the remaining time goes to chitchat (search/batch_sender.py). But if the user has accepted the crate's known bugs,
the application keeps its whole share, and spends it on random values.

A run without a limit repeats this every five minutes. A run with a fixed number of cases gives the application up to
half of them.
"""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack, closing
from functools import partial
from os import PathLike
from pathlib import Path

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.coverage.corpus import Corpus
from scapy_chitchat.fuzz.coverage.explorer import Explorer
from scapy_chitchat.fuzz.findings.known import CRATE
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.search.batch_sender import BatchSender
from scapy_chitchat.fuzz.search.batches import BatchQueue, CaseBatch
from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.search.key_search import KeySearch
from scapy_chitchat.fuzz.search.plan import CampaignProgress, Plan
from scapy_chitchat.fuzz.search.scheduler import Scheduler
from scapy_chitchat.fuzz.strategies.registry import KEYS, STRATEGIES, Case
from scapy_chitchat.fuzz.strategies.variation import on_loopback, with_captured
from scapy_chitchat.fuzz.targets.port import is_reachable
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.util.arguments import check_type

__all__ = ["Campaign", "CampaignProgress", "Plan"]

CYCLE = 300.0
"""In a run without a limit, how many seconds pass before it is the application's turn again."""


class Campaign:
    """Sends cases to a target according to a plan, and collects the findings."""

    def __init__(
        self,
        target: Target,
        plan: Plan,
        folder: str | Path,
        watch: Callable[[], None] = lambda: None,
        captured: Sequence[bytes] = (),
        corpus: Corpus | None = None,
        explorer: Explorer | None = None,
        warn: Callable[[str], None] = lambda text: None,
    ) -> None:
        """``folder``: where to save the findings, each in its own subfolder.

        ``watch``: called frequently with no arguments, so that you can display ``progress``. ``captured``: the bytes of
        captured messages, for the strategies that mutate real traffic. ``corpus``, ``explorer``: internal, used for
        coverage. ``warn``: called with each warning that should be shown immediately.

        Raises TypeError for an invalid argument.
        """
        check_type("target", target, Target, "the result of watched_target")
        check_type("plan", plan, Plan, "a Plan")
        check_type("folder", folder, (str, PathLike), "a path")
        check_type("watch", watch, Callable, "a function")
        check_type("warn", warn, Callable, "a function")
        check_type("captured", captured, Sequence, "a list of bytes")
        for message in captured:
            check_type("each item in captured", message, (bytes, bytearray), "bytes")
        check_type("corpus", corpus, Corpus | None, "a Corpus")
        self.target = target
        target.launcher.backtraces = False  # a finding is tried again, this time with a backtrace
        self.plan = plan
        self.folder = Path(folder)
        self.progress: CampaignProgress = CampaignProgress()
        self.keys: KeySearch | None = None
        """The search of the strategy ``keys``, once it has begun."""
        self.is_patient = False
        """True to wait for the application's timers even if the cases are counted or supplied by the caller."""
        self._scheduler: Scheduler | None = None
        self._watch = watch
        self._warn = warn
        self._captured = captured
        self._explorer = explorer
        self._names = tuple(dict.fromkeys(plan.strategies or STRATEGIES))
        self._crate_strategies = [name for name in self._names if name != KEYS]
        """The strategies that attack chitchat rather than the application."""
        self._findings = Findings(target, plan, self.progress, self.folder, self._show)
        self._sender = BatchSender(
            target, self._start, self._findings, self._crate_strategies, corpus or Corpus(), explorer
        )

    @property
    def untried(self) -> list[str]:
        """The strategies of the plan that have sent no case."""
        return [name for name in self._names if not self.progress.by_strategy.get(name)]

    @property
    def seconds_needed(self) -> int:
        """Roughly how long a run must be to finish the application's planned tests, or 0 if this one did."""
        if self.keys is None or self._scheduler is None:
            return 0
        seconds_left = self.keys.seconds_left
        if not seconds_left:
            return 0
        total = self.progress.seconds + seconds_left / self._scheduler.share
        return 10 * math.ceil(total / 10)

    def run(self) -> None:
        """Send cases until the plan is complete, or until the first finding if ``stop_on_first`` is set.

        Raises TargetDownError if the node can't be tested.
        """
        self._begin()
        self._run_periods()
        if self.progress.cases:
            return
        if self.progress.kept_back:
            raise TargetDownError(
                "no cases were sent because they all contain other machines' addresses: see --allow-remote"
            )
        raise TargetDownError("no cases were sent")

    def _run_periods(self) -> None:
        """Give the application and then chitchat their turn in each period, until the plan is complete."""
        plan, progress = self.plan, self.progress
        if plan.cases == 0:
            return
        with ExitStack() as cleanup:
            queue = None
            # Open the queue early, so that its worker process can start while the application is being tested. With a
            # fixed number of cases, that has to wait until we know how many are left.
            if self._crate_strategies and plan.cases is None:
                queue = cleanup.enter_context(closing(self._sender.queue(sys.maxsize)))
            while not self._is_done():
                end = progress.seconds + self._period()
                if KEYS in self._names:
                    self._test_application(end)
                if not self._crate_strategies:
                    # Only a run without a time limit continues, and only if the tests filled the whole period.
                    if plan.seconds or progress.seconds < end:
                        return
                elif not self._is_done():
                    if queue is None:
                        cases_left = sys.maxsize if plan.cases is None else plan.cases - progress.cases
                        queue = cleanup.enter_context(closing(self._sender.queue(cases_left)))
                    self._test_crate(queue, end)

    def run_cases(self, cases: Iterable[Case]) -> None:
        """Send the given cases to the running target one after the other. Raises TargetDownError."""
        __tracebackhide__ = True  # NodeUnderTest fails a test from inside ``cases``; pytest shouldn't print this frame
        batch = None
        for case in cases:
            if not self.target.may_send(case.messages):
                self.progress.kept_back += 1
                continue
            batch = CaseBatch(case.strategy, case.number, (case.messages,), self.target.prober.context)
            self._sender.send(batch)
            self._watch()
            if self._findings.is_enough():
                return
        self._check_after(batch)

    def _begin(self) -> None:
        """Start the target, and start the campaign's clock once it is ready."""
        target = self.target
        self.progress.doing = "starting the node"
        target.starter.while_starting = self._watch
        self._start(checks_state=KEYS not in self._names or not target.launcher.command)
        self.progress.preparing = self.progress.seconds
        self.progress.started = time.monotonic()
        self.progress.narrowing = 0.0
        if is_reachable(target.launcher.address):
            self._warn("other machines can reach the node: make it listen on 127.0.0.1 only")
        captured = (
            self._captured
            if target.prober.allow_remote
            else on_loopback(self._captured, str(target.launcher.address[0]))
        )
        target.prober.context = with_captured(target.prober.context, captured)
        if self._explorer:
            self._explorer.prepare(partial(self._start, checks_state=KEYS not in self._names))

    def _period(self) -> float:
        """Return the length of the next period, in seconds."""
        if self.plan.seconds is not None:
            return self.plan.seconds - self.progress.seconds
        return CYCLE if self.plan.cases is None else math.inf

    def _is_done(self) -> bool:
        """Return True if the plan is complete. However short the time, a campaign sends at least one case."""
        plan, progress = self.plan, self.progress
        if not progress.cases:
            return False
        if plan.seconds is not None and progress.seconds >= plan.seconds:
            return True
        if plan.cases is not None and progress.cases >= plan.cases:
            return True
        return self._findings.is_enough()

    def _new_key_search(self) -> KeySearch:
        max_cases = self.plan.cases
        if max_cases is not None and self._crate_strategies:
            max_cases //= 2
        start = partial(self._start, checks_state=False)
        is_patient = self.is_patient or max_cases is None
        return KeySearch(self.target, start, self._findings, max_cases, is_patient=is_patient, captured=self._captured)

    def _test_application(self, end: float) -> None:
        """Run the ``keys`` strategy for its share of the period. ``end``: when that ends, on the campaign's clock."""
        plan, progress = self.plan, self.progress
        if self.keys is None:
            self.keys = self._new_key_search()
        search = self.keys
        sent = search.schedule.sent
        is_alone = not self._crate_strategies
        accepts_crate_bugs = CRATE in plan.known.patterns
        use_whole_share = is_alone or (accepts_crate_bugs and plan.cases is None)
        self._scheduler = Scheduler(search, self.target, self._findings, end - progress.seconds, is_alone=is_alone)
        has_tested = True
        while has_tested:
            self._show(KEYS)
            cases_before, messages_before = len(sent), search.player.messages
            try:
                has_tested = self._scheduler.step(keep_going=use_whole_share)
            finally:  # an interrupted step still counts in the report
                new_cases = len(sent) - cases_before
                progress.cases += new_cases
                progress.messages += search.player.messages - messages_before
                progress.by_strategy += {KEYS: new_cases}

    def _test_crate(self, queue: BatchQueue, end: float) -> None:
        """Send batches until the plan is complete, or the campaign's clock reaches ``end``."""
        self._findings.end = end
        if self.keys and self.target.launcher.command:  # the application's tests ran without the oracles
            self._sender.restart()
        batch = None
        while not self._is_done():
            if self.progress.cases and self.progress.seconds >= end:
                break
            batch = queue.take()
            self.progress.kept_back += batch.kept_back
            self._sender.refresh_for(batch)
            self._sender.send(batch)
            self._watch()
        self._check_after(batch)

    def _check_after(self, batch: CaseBatch | None) -> None:
        """Wait for a late failure after the last batch, and run the user's check once more."""
        if not batch or self._findings.is_enough() or self.target.failure():
            return
        failure = None
        if self.is_patient:
            failure = waiting.await_failure(self.target, waiting.SLOWEST)
        if failure is None:
            failure = self._sender.check_failure()
        if failure:
            self._sender.take_failure(failure, batch)

    def _start(self, *, checks_state: bool = True) -> None:
        started = time.monotonic()
        if checks_state:
            self.target.start()
        else:
            self.target.start_unchecked()
        if self._explorer:
            self._explorer.coverage.begin()
        self.progress.narrowing += time.monotonic() - started

    def _show(self, doing: str) -> None:
        self.progress.doing = doing
        self._watch()
