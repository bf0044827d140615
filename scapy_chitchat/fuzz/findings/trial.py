# SPDX-License-Identifier: GPL-2.0-or-later
"""Replays a finding's case on fresh nodes, to confirm it, to reduce it, or to check that its bug is fixed.

One *try* starts a node, sends it some messages, waits, and looks for a failure. A ``Trial`` runs the tries for one
finding. The rest of the module builds on that:

- ``narrow_finding`` finds messages that reproduce the failure, reduces them, and confirms the result. For example, a
  batch panics at state.rs:237. It does so again on a fresh node, the Reducer shrinks it to a single message, and that
  message panics in five more tries. The finding now reads "reproduced 5 of 5".
- ``confirm_finding`` only does the counting at the end.
- ``patient_trials`` and ``failing_form`` wait long enough for a slow application, so that a pass means something.

A finding with ``deviations`` comes from the ``keys`` strategy, and tests the application rather than chitchat. Its case
simulates cluster members, which have to be kept alive with heartbeats while we wait.

Throughout, ``patience`` is how many seconds a node may go without answering a probe before that counts as a failure.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import groupby

from msgspec import structs

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.failures.catalogue import groups_needing
from scapy_chitchat.fuzz.failures.failure import COST_KINDS, FATAL_KINDS, Failure
from scapy_chitchat.fuzz.failures.titles import without_reason
from scapy_chitchat.fuzz.findings.amplifiers import smaller_amplifiers
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.findings.reducer import Reducer, is_bomb
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch, await_failure, longer, with_longer_pauses
from scapy_chitchat.fuzz.oracles.witness import NODE_ID as WITNESS
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.strategies.heartbeats import ends_lives
from scapy_chitchat.fuzz.strategies.pause import Pause, pause_seconds, steps_of
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.strategies.variation import (
    as_new_generations,
    only_members,
    raise_numbers,
    readdress,
    with_texts,
)
from scapy_chitchat.fuzz.targets.readiness import Startup, translator
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import TimeUpError

FIRM_TRIES = 5
"""The number of tries for a finding. A case is reproducible if it fails in all of them."""

CONFIRM_SECONDS = 3.0
"""Seconds for which the reduced case is tried again at least, even if the time is up."""

QUICK_SECONDS = 3.0
"""Seconds in which a campaign reduces a case that shows a failure of the crate, or what the protocol allows."""

VERSION_LEAD = 1000
"""How far to raise the versions of a case if the target may have written more since the case was made."""

LONGEST_WAIT, MIN_WAIT, DELAY_FACTOR = 1.5, 0.1, 6
"""Seconds to wait for a target that does not fail at once: somewhat more than six times its delay."""

PROBE_INTERVAL = 2.0
"""Seconds between two probes during the wait after a case."""

NARROW_PATIENCE, PANIC_PATIENCE = 1.0, 0.4
"""Seconds without an answer after which a fresh target has failed: less for panics and exits, which show at once."""


def narrow_finding(
    finding: CampaignFinding,
    target: Target,
    history: CaseMessages = (),
    seconds: float = 30.0,
    show: Callable[[str], None] = lambda doing: None,
    limit: float = math.inf,
) -> None:
    """Reduce the case of a finding on fresh targets, and count how often the reduced case fails.

    ``history``: all messages since the target was started, in case the last batch alone is not enough. ``seconds``: the
    time for reducing. ``show``: called with a text about what is being done. ``limit``: the seconds for everything,
    including the tries before and after reducing. If either time runs out, the finding is ``unfinished``.
    """
    trial = Trial(target, finding, time.monotonic() + limit)
    finding.unfinished = False
    try:
        _narrow(trial, history, seconds, show)
    except TimeUpError:
        finding.unfinished = True
        if not finding.tries and trial.last_failing:
            finding.messages = trial.last_failing
            if not finding.is_silence:  # a silence while reducing is too short to count
                finding.tries = finding.reproduced = 1
        elif not finding.tries:  # the last batch alone may not be enough
            finding.messages, finding.tries = history or finding.messages, min(trial.tries, 1)
        finding.stderr = trial.stderr or finding.stderr


def confirm_finding(
    finding: CampaignFinding, target: Target, seconds: float, show: Callable[[str], None]
) -> list[Failure]:
    """Try a case on fresh targets: once, and again for up to ``seconds``. Count its failure, and return any others."""
    trial = Trial(target, finding)
    _confirm(trial, [finding.messages], seconds, show)
    return trial.other_failures


def _narrow(trial: Trial, history: CaseMessages, seconds: float, show: Callable[[str], None]) -> None:
    finding, target = trial.finding, trial.target
    patience = target.patience  # a busy target answers late
    if finding.kind in FATAL_KINDS and not finding.is_restart:
        patience = NARROW_PATIENCE if finding.is_silence else PANIC_PATIENCE
    tries = 0
    until = time.monotonic() + seconds

    def has_time() -> bool:
        finding.unfinished = time.monotonic() >= until
        return not finding.unfinished

    def fails(messages: CaseMessages) -> bool:
        nonlocal tries
        tries += 1
        show(f"reducing, try {tries}: {finding.title}")
        return trial.fails(messages, patience)

    candidates = filter(None, _candidates(finding, history))
    # a busy node changes by itself, so what an oracle found has to occur twice
    start = next((case for case in candidates if fails(case) and (finding.kind in FATAL_KINDS or fails(case))), None)
    if start is None and finding.kind == "panic":  # a node may end or fall silent without a case, if one waits for long
        trial.waits = LONGEST_WAIT
        start = next((case for case in (finding.messages, history) if case and fails(case)), None)
        finding.waits = trial.waits = min(trial.waited * DELAY_FACTOR + MIN_WAIT, LONGEST_WAIT) if start else 0.0
    steps = [finding.messages]
    if start is not None and finding.kind == "amplification":  # the smallest known messages show the same
        steps = [*smaller_amplifiers(fails), start]
    elif start is not None:
        reducer = Reducer(start, fails, has_time, writes=finding.kind not in FATAL_KINDS)
        try:
            reducer.reduce()
        finally:
            finding.messages = reducer.messages
        steps = list(dict.fromkeys(reversed(reducer.steps)))
    _confirm(trial, steps, max(seconds, CONFIRM_SECONDS), show)


def with_members(finding: CampaignFinding, node_ids: Collection[str]) -> CampaignFinding:
    """Return a finding of the strategy ``keys`` with only some members. Their messages keep their times."""
    messages = only_members(finding.messages, set(node_ids))
    runs = [tuple(run) for _, run in groupby(messages, key=lambda each: isinstance(each, Pause))]
    # a capture cannot store a pause at its start or end
    before, after = (pause_seconds(runs[end]) if runs else 0.0 for end in (0, -1))
    return structs.replace(
        finding,
        deviations={name: finding.deviations[name] for name in node_ids},
        messages=tuple(each for run in runs[bool(before) : len(runs) - bool(after)] for each in run),
        waits=finding.waits + after,
        startup=Startup(finding.startup.late_keys, finding.startup.least_age + before),
    )


def patient_trials(target: Target, finding: CampaignFinding) -> Iterator[Trial]:
    """Yield the trials that a node has to pass before the finding counts as fixed.

    The first keeps the case's timing, and only waits longer at the end. A ``keys`` finding gets a second one, in which
    the node has been running for longer, and every pause is long enough for the application's timers to fire.
    """
    if finding.deviations or finding.kind in (*FATAL_KINDS, "check"):
        finding = structs.replace(finding, waits=longer(finding.waits, after_death=ends_lives(finding.messages)))
    yield Trial(target, finding)
    if finding.deviations:
        older = Startup(finding.startup.late_keys, max(finding.startup.least_age, waiting.SLOWEST))
        yield Trial(target, structs.replace(finding, messages=with_longer_pauses(finding.messages), startup=older))


def require_reproduced(finding: CampaignFinding) -> None:
    """Raise TargetDownError if the case has never failed on a fresh node, because then a pass proves nothing."""
    if not finding.reproduced:
        raise TargetDownError(
            "this case has never failed on a fresh node, so a pass doesn't prove that the bug is fixed; "
            f"run this against the unfixed build first: {finding.minimize_command}"
        )


def failing_form(
    target: Target, finding: CampaignFinding, others: list[Failure] | None = None, *, is_started: bool = False
) -> CampaignFinding | None:
    """Return a finding with the times at which it has just failed in a patient trial, or None.

    ``others``: gets the failures that were not like the finding. ``is_started``: the running node is a fresh one.
    """
    for number, trial in enumerate(patient_trials(target, finding)):
        trial.is_started = is_started and number == 0
        if trial.fails(trial.finding.messages, target.patience):
            waits = min(trial.waits, max(finding.waits, trial.waited * DELAY_FACTOR + MIN_WAIT))
            waits = waits if trial.waited > MIN_WAIT else finding.waits
            return structs.replace(trial.finding, waits=waits, stderr=trial.stderr)
        if others is not None:
            others += trial.other_failures
    return None


def _confirm(trial: Trial, cases: Sequence[CaseMessages], seconds: float, show: Callable[[str], None]) -> None:
    """Try each case several times, until one fails every time. The finding gets this case, or else the last one.

    ``seconds``: the time for all tries together. ``show``: called with a text about what is being done.
    """
    finding = trial.finding
    until = time.monotonic() + seconds
    trial.backtraces = True
    for messages in cases:
        finding.messages, finding.tries, finding.reproduced = messages, 0, 0
        for _ in range(FIRM_TRIES):
            if finding.tries and (time.monotonic() > until or not trial.has_time):
                break  # each try may take seconds, and the time is up
            show(f"confirming: {finding.title}")
            finding.reproduced += trial.fails(messages, trial.target.patience)
            finding.tries += 1
            if not finding.confirmed and messages is not cases[-1]:
                break  # a larger case may fail every time
        if finding.confirmed:
            break
    if (
        finding.confirmed
        and finding.kind == "exit"
        and not finding.deviations
        and trial.fails_alone(trial.took, FIRM_TRIES)
    ):
        finding.reproduced = 0
    if trial.stderr:
        finding.stderr = trial.stderr


def _candidates(finding: CampaignFinding, history: CaseMessages) -> Iterator[CaseMessages]:
    """Yield cases to try on fresh targets, one after the other. The first one that fails is then reduced."""
    if finding.kind in COST_KINDS:  # most have a single cause: a large message that is_bomb when it is unpacked
        growing = tuple(filter(is_bomb, finding.messages))
        yield from ((message,) for message in sorted(growing, key=len, reverse=True)[:4])
        yield growing
    yield finding.messages
    yield finding.messages
    if finding.kind not in FATAL_KINDS:  # a target that writes all the time may already be ahead of the case's versions
        yield raise_numbers(finding.messages, VERSION_LEAD)
    yield history


class Trial:
    """Sends cases to fresh nodes, and checks whether they fail in the same way as ``finding``."""

    def __init__(self, target: Target, finding: CampaignFinding, deadline: float = math.inf) -> None:
        """``deadline``: the value of ``time.monotonic`` by which the last start must be over."""
        self._deadline = deadline
        self.tries = 0
        """The number of cases that were sent."""
        self.last_failing: CaseMessages = ()
        """The last case that made a target fail as the finding did."""
        self.other_failures: list[Failure] = []
        """The failures of tries that were not like the finding."""
        self.target = target
        self.finding = finding
        self.stderr = ""
        """Standard error of the last target that failed."""
        self.waits = finding.waits
        """Seconds to wait for a failure after the messages."""
        self.waited = 0.0
        """Seconds after which the last target failed by itself."""
        self.took = 0.0
        """Seconds of the last try, without the start."""
        self.backtraces = target.backtraces
        """True to let the targets of the next tries log backtraces."""
        self.is_started = False
        """True to give the case to the running node, instead of a fresh one."""

    @property
    def has_time(self) -> bool:
        """True if another target can be started before the deadline."""
        return time.monotonic() + self.target.start_seconds < self._deadline

    @property
    def seconds(self) -> float:
        """Roughly how long one try of the finding's case takes if the node passes."""
        start = max(self.target.start_seconds, self.finding.startup.least_age)
        return start + pause_seconds(self.finding.messages) + self.waits

    @property
    def _checks_state(self) -> bool:
        """Whether to use the oracles. They are off for ``keys`` findings, so the application never sees the witness."""
        return not (self.finding.deviations and self.target.command)

    def start(self) -> None:
        """Start a fresh target. Raises TargetDownError."""
        target, startup = self.target, self.finding.startup
        usual = target.backtraces, target.startup
        target.backtraces, target.startup = self.backtraces, Startup(dict(startup.late_keys), startup.least_age)
        try:
            if self._checks_state:
                target.start()
            else:
                target.start_unchecked()
        finally:
            target.backtraces, target.startup = usual

    def require_check(self) -> None:
        """Raise TargetDownError if this setup can't detect the finding's failure, which makes a pass meaningless."""
        if why := self._why_unchecked():
            raise TargetDownError(f"the finding could not be checked: {why}")

    def _why_unchecked(self) -> str:
        finding, target = self.finding, self.target
        needs_cluster = finding.kind not in FATAL_KINDS or finding.is_restart
        if not finding.messages:
            return "its case.pcapng contains no messages"
        if not target.knows_cluster and (needs_cluster or target.is_node):
            return "the node's cluster ID is unknown; specify it with --cluster-id"
        if finding.kind == "panic" and not target.command:
            return "the case was sent and the node still answers: look for a panic in its log, or use --spawn"
        if finding.kind == "check" and not target.check:
            return "it needs a --check command"
        if without_reason(finding.group) in groups_needing("neighbours") and not target.neighbours:
            return "it needs several nodes; use a --spawn command that contains {listen}, {node_id} and {seed}"
        if finding.kind in COST_KINDS and not target.shows_costs:
            return "memory and CPU time can only be measured on Linux, with --spawn, and not in a separate container"
        if finding.group in groups_needing("witness") and all(
            each.node_id != WITNESS for each in target.view.generations
        ):
            return "the node did not accept the simulated member that is used to check its state"
        return ""

    def fails(self, messages: CaseMessages, patience: float) -> bool:
        """Run one try, and return True if the node fails in the same way as the finding."""
        failure = self.failure(messages, patience)
        if failure is None:
            return False
        if not self.finding.is_like(failure.group):
            self.other_failures.append(failure)
            return False
        self.stderr, self.last_failing = failure.stderr, messages
        return True

    def fails_alone(self, seconds: float, tries: int = 1) -> bool:
        """Run a control: return True if the failure occurs within ``seconds`` even without messages, in any try."""
        self.waits = seconds
        return any(self.fails((), self.target.patience) for _ in range(tries))

    def failure(self, messages: CaseMessages, patience: float | None = None) -> Failure | None:
        """Run one try, and return how the node failed, or None. Raises TimeUpError and TargetDownError."""
        if not self.has_time:
            raise TimeUpError
        self.target.waiter.require_time()
        if not self.is_started:
            self.start()
        is_stored_case = messages is self.finding.messages
        messages = self._for_this_node(messages)
        if not self.target.may_send(messages):
            if is_stored_case and not self.last_failing:
                raise TargetDownError(
                    "the case was not sent because it contains other machines' addresses: see --allow-remote"
                )
            return None
        self.tries += 1
        started = time.monotonic()
        target, finding = self.target, self.finding
        costs = CostWatch(target, len(finding.deviations)) if finding.deviations else None
        failure = self._send(messages, patience)
        sent = time.monotonic()
        failure = failure or self._wait_at_end(messages, patience)
        self.waited = time.monotonic() - sent
        if failure is None and costs and finding.kind in COST_KINDS:
            failure = costs.failure()
        verdicts = [] if failure or not self._checks_state else target.verdicts(finding.is_like)
        failure = failure or target.seen_panic() or next(iter(verdicts), None)
        self.took = time.monotonic() - started
        return failure

    def _send(self, messages: CaseMessages, patience: float | None) -> Failure | None:
        """Send a case, and return how the target has failed by its last message."""
        if not self.finding.deviations:
            self.target.send(messages, patience)
            return self.target.failure(patience)
        for step, seconds in steps_of(messages):
            self.target.play(step)
            if failure := self._wait(seconds, patience):
                return failure
        return None

    def _wait_at_end(self, messages: CaseMessages, patience: float | None) -> Failure | None:
        """Wait for a failure after the case, and look every few seconds: a hang or a failing check shows no earlier."""
        until = time.monotonic() + self.waits
        # a check may need the members to be dead
        seconds = waiting.LONGEST_DYING if self.finding.deviations and ends_lives(messages) else PROBE_INTERVAL
        while True:
            left = max(until - time.monotonic(), 0.0)
            if left > seconds:  # an early request might meet another bug first
                failure = await_failure(self.target, seconds, patience)
            else:
                failure = self._wait(left, patience) if self.waits else None
            if failure is None and self.finding.kind == "check":
                failure = self.target.classifier.check_failure()
            if failure or left <= seconds:
                return failure
            seconds = PROBE_INTERVAL

    def _wait(self, seconds: float, patience: float | None) -> Failure | None:
        """Give the target time to fail. As in a campaign, the user's check then makes a request to the application."""
        failure = await_failure(self.target, seconds, patience)
        if failure is None and seconds and self.finding.deviations:
            return self.target.classifier.request_failure()
        return failure

    def _for_this_node(self, messages: CaseMessages) -> CaseMessages:
        """Adapt a stored case to the running node, whose identity and keys may change with every start."""
        finding, target = self.finding, self.target
        messages = readdress(messages, finding.context, target.context)
        if finding.node_keys:
            renewed = translator(finding.node_keys, target.prober.own_keys())
            messages = with_texts(messages, lambda key, value: (renewed(key), renewed(value)))
        if finding.deviations and not target.command:
            messages = as_new_generations(messages, target.view.generations, target.context.receiver)
        return messages
