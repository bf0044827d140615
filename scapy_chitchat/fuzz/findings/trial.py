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
from itertools import chain, groupby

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
"""How many times a case is tried to confirm it. More tries expose more flaky cases, but each one costs a restart."""

CONFIRM_SECONDS = 3.0
"""The time allowed for confirming a reduced case, even if less than this was allowed for reducing it."""

QUICK_SECONDS = 3.0
"""The time a campaign spends reducing a failure that the user can't fix: a crate bug, or one the protocol allows."""

VERSION_LEAD = 1000
"""How much to add to a case's versions, to get ahead of a node that keeps writing its own keys."""

LONGEST_WAIT = 1.5
"""How many seconds to wait for a delayed panic while reducing. Later ones are missed, but every passing try waits."""

DELAY_FACTOR = 6
"""Later tries wait this many times as long as a failure took to appear, because the delay varies between starts."""

MIN_WAIT = 0.1
"""Seconds added to such a wait. A failure that appears sooner than this counts as immediate."""

PROBE_INTERVAL = 2.0
"""Seconds between probes during the wait after a case. A hang or a failing check isn't noticed any sooner."""

NARROW_PATIENCE = 1.0
"""While reducing a hang, the seconds without an answer that count as a failure. Every failing try takes this long, so
it is shorter than the user's timeout. The result is confirmed with the full timeout."""

PANIC_PATIENCE = 0.4
"""The same for panics and exits. It can be shorter, because those are recognized from the process itself."""

MAX_BOMBS = 4
"""How many decompression bombs are tried individually as the cause of high memory or CPU use."""


class Trial:
    """Sends cases to fresh nodes, and checks whether they fail in the same way as ``finding``."""

    def __init__(self, target: Target, finding: CampaignFinding, deadline: float = math.inf) -> None:
        """``deadline``: the ``time.monotonic`` value by which the last node must have started."""
        self.target = target
        self.finding = finding
        self._deadline = deadline

        # Settings, which callers may change between tries.
        self.waits = finding.waits
        """Seconds to wait for a failure after the last message."""
        self.backtraces = target.launcher.backtraces
        """Whether the nodes should log backtraces."""
        self.is_started = False
        """True to use the running node instead of starting a fresh one."""

        # Results of the tries so far.
        self.tries = 0
        self.last_failing: CaseMessages = ()
        """The most recent case that reproduced the finding."""
        self.stderr = ""
        """The node's log from that try."""
        self.other_failures: list[Failure] = []
        """The failures that didn't match the finding."""
        self.waited = 0.0
        """How many seconds the last try waited after its last message."""
        self.took = 0.0
        """How many seconds the last try took, not counting the node's start."""

    @property
    def has_time(self) -> bool:
        """True if another target can be started before the deadline."""
        return time.monotonic() + self.target.starter.start_seconds < self._deadline

    @property
    def seconds(self) -> float:
        """Roughly how long one try of the finding's case takes if the node passes."""
        start = max(self.target.starter.start_seconds, self.finding.startup.least_age)
        return start + pause_seconds(self.finding.messages) + self.waits

    @property
    def _checks_state(self) -> bool:
        """Whether to use the oracles. They are off for ``keys`` findings, so the application never sees the witness."""
        return not (self.finding.deviations and self.target.launcher.command)

    def start(self) -> None:
        """Start a fresh node with this trial's settings. Raises TargetDownError."""
        target, startup = self.target, self.finding.startup
        saved_settings = target.launcher.backtraces, target.starter.startup
        target.launcher.backtraces = self.backtraces
        # Use a copy, because waiting for the application drops any late keys that never appear.
        target.starter.startup = Startup(dict(startup.late_keys), startup.least_age)
        try:
            if self._checks_state:
                target.start()
            else:
                target.start_unchecked()
        finally:
            target.launcher.backtraces, target.starter.startup = saved_settings

    def require_check(self) -> None:
        """Raise TargetDownError if this setup can't detect the finding's failure, which makes a pass meaningless."""
        if why := self._why_unchecked():
            raise TargetDownError(f"the finding could not be checked: {why}")

    def _why_unchecked(self) -> str:
        finding, target = self.finding, self.target
        needs_cluster = finding.kind not in FATAL_KINDS or finding.is_restart
        if not finding.messages:
            return "its case.pcapng contains no messages"
        if not target.prober.knows_cluster and (needs_cluster or target.prober.is_node):
            return "the node's cluster ID is unknown; specify it with --cluster-id"
        if finding.kind == "panic" and not target.launcher.command:
            return "the case was sent and the node still answers: look for a panic in its log, or use --spawn"
        if finding.kind == "check" and not target.launcher.check:
            return "it needs a --check command"
        if without_reason(finding.group) in groups_needing("neighbours") and not target.neighbours:
            return "it needs several nodes; use a --spawn command that contains {listen}, {node_id} and {seed}"
        if finding.kind in COST_KINDS and not target.launcher.shows_costs:
            return "memory and CPU time can only be measured on Linux, with --spawn, and not in a separate container"
        if finding.group in groups_needing("witness"):
            node_ids = {generation.node_id for generation in target.prober.view.generations}
            if WITNESS not in node_ids:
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
        self.stderr = failure.stderr
        self.last_failing = messages
        return True

    def fails_alone(self, seconds: float, tries: int = 1) -> bool:
        """Run a control: return True if the failure occurs within ``seconds`` even without messages, in any try."""
        self.waits = seconds
        return any(self.fails((), self.target.prober.patience) for _ in range(tries))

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
            # A candidate that can't be sent is simply skipped, but the finding's own case must not appear to pass.
            if is_stored_case and not self.last_failing:
                raise TargetDownError(
                    "the case was not sent because it contains other machines' addresses: see --allow-remote"
                )
            return None
        self.tries += 1
        started = time.monotonic()
        failure = self._send_and_observe(messages, patience)
        self.took = time.monotonic() - started
        return failure

    def _send_and_observe(self, messages: CaseMessages, patience: float | None) -> Failure | None:
        """Send a case to the running node, and return the first failure that shows up."""
        target, finding = self.target, self.finding
        costs = CostWatch(target, len(finding.deviations)) if finding.deviations else None
        failure = self._send(messages, patience)
        sent_at = time.monotonic()
        if failure is None:
            failure = self._wait_at_end(messages, patience)
        self.waited = time.monotonic() - sent_at

        if failure is None and costs and finding.kind in COST_KINDS:
            failure = costs.failure()
        if failure:
            return failure
        verdicts = target.verdicts(finding.is_like) if self._checks_state else []
        # The oracles send messages of their own, so the node may have panicked in the meantime.
        if panic := target.seen_panic():
            return panic
        return verdicts[0] if verdicts else None

    def _send(self, messages: CaseMessages, patience: float | None) -> Failure | None:
        """Send a case, and return the failure if the node has already failed by the end of it."""
        if not self.finding.deviations:
            self.target.send(messages, patience)
            return self.target.failure(patience)
        for step, seconds in steps_of(messages):
            self.target.play(step)
            if failure := self._wait_then_request(seconds, patience):
                return failure
        return None

    def _wait_at_end(self, messages: CaseMessages, patience: float | None) -> Failure | None:
        """Wait ``waits`` seconds for a failure. Probe now and then, because a hang doesn't show by itself."""
        deadline = time.monotonic() + self.waits
        interval = PROBE_INTERVAL
        if self.finding.deviations and ends_lives(messages):
            interval = waiting.LONGEST_DYING  # the user's check may not pass until the members are dead
        while True:
            remaining = max(deadline - time.monotonic(), 0.0)
            is_last_interval = remaining <= interval
            failure = None
            if not is_last_interval:  # no request yet, because it might trigger a different bug first
                failure = await_failure(self.target, interval, patience)
            elif self.waits:
                failure = self._wait_then_request(remaining, patience)
            if failure is None and self.finding.kind == "check":
                failure = self.target.classifier.check_failure()
            if failure or is_last_interval:
                return failure
            interval = PROBE_INTERVAL

    def _wait_then_request(self, seconds: float, patience: float | None) -> Failure | None:
        """Wait for a failure. For a ``keys`` finding, then send the application a request, as a campaign does."""
        failure = await_failure(self.target, seconds, patience)
        if failure is None and seconds and self.finding.deviations:
            return self.target.classifier.request_failure()
        return failure

    def _for_this_node(self, messages: CaseMessages) -> CaseMessages:
        """Adapt a stored case to the running node, whose identity and keys may change with every start."""
        finding, target = self.finding, self.target
        messages = readdress(messages, finding.context, target.prober.context)
        if finding.node_keys:
            translate = translator(finding.node_keys, target.prober.own_keys())
            messages = with_texts(messages, lambda key, value: (translate(key), translate(value)))
        if (
            finding.deviations and not target.launcher.command
        ):  # a node that we can't restart may still know these members
            messages = as_new_generations(messages, target.prober.view.generations, target.prober.context.receiver)
        return messages


# --- reducing and confirming ---


def narrow_finding(
    finding: CampaignFinding,
    target: Target,
    history: CaseMessages = (),
    seconds: float = 30.0,
    show: Callable[[str], None] = lambda activity: None,
    limit: float = math.inf,
) -> None:
    """Reduce a finding's case, and count how often the result fails. This updates ``finding`` in place.

    ``history``: all messages since the node started, in case the last batch isn't enough on its own. ``seconds``: the
    time for reducing. ``show``: called with progress messages. ``limit``: the seconds for everything, including the
    tries before and after reducing. If either time runs out, the finding is marked ``unfinished``.
    """
    trial = Trial(target, finding, time.monotonic() + limit)
    finding.unfinished = False
    try:
        cases = _Narrowing(trial, seconds, show).cases_to_confirm(history)
        _confirm(trial, cases, max(seconds, CONFIRM_SECONDS), show)
    except TimeUpError:
        _keep_unfinished(trial, history)


def confirm_finding(
    finding: CampaignFinding, target: Target, seconds: float, show: Callable[[str], None]
) -> list[Failure]:
    """Try a finding's case for up to ``seconds``, but at least once. Update its counts, and return other failures."""
    trial = Trial(target, finding)
    _confirm(trial, [finding.messages], seconds, show)
    return trial.other_failures


class _Narrowing:
    """The search for smaller cases that fail in the same way as the trial's finding."""

    def __init__(self, trial: Trial, seconds: float, show: Callable[[str], None]) -> None:
        self._trial = trial
        self._finding = trial.finding
        self._show = show
        self._deadline = time.monotonic() + seconds
        self._tries = 0

    def cases_to_confirm(self, history: CaseMessages) -> list[CaseMessages]:
        """Return the cases to confirm, smallest first. The larger ones are fallbacks in case that one is flaky."""
        finding = self._finding
        failing = self._reproduce(history)
        # Only panics get a second chance. Given enough time, a node may exit or hang for reasons of its own.
        if failing is None and finding.kind == "panic":
            failing = self._reproduce_delayed_panic(history)
        if failing is None:
            return [finding.messages]
        if finding.kind == "amplification":  # we already know the smallest messages that cause this
            return [*smaller_amplifiers(self._fails), failing]

        reducer = Reducer(failing, self._fails, self._check_time, writes=finding.kind not in FATAL_KINDS)
        try:
            reducer.reduce()
        finally:
            finding.messages = reducer.messages
        return list(dict.fromkeys(reversed(reducer.steps)))

    def _reproduce(self, history: CaseMessages) -> CaseMessages | None:
        """Return the first candidate that makes a fresh node fail, or None."""
        for case in filter(None, _candidates(self._finding, history)):
            if not self._fails(case):
                continue
            # A busy node's state changes by itself, so a failure that an oracle reports has to occur twice.
            if self._finding.kind in FATAL_KINDS or self._fails(case):
                return case
        return None

    def _reproduce_delayed_panic(self, history: CaseMessages) -> CaseMessages | None:
        """Look for a failing case again, this time with a wait after it. Record how long later tries should wait."""
        trial, finding = self._trial, self._finding
        trial.waits = LONGEST_WAIT
        for case in filter(None, (finding.messages, history)):
            if self._fails(case):
                finding.waits = trial.waits = min(_with_margin(trial.waited), LONGEST_WAIT)
                return case
        finding.waits = trial.waits = 0.0
        return None

    def _fails(self, messages: CaseMessages) -> bool:
        self._tries += 1
        self._show(f"reducing, try {self._tries}: {self._finding.title}")
        return self._trial.fails(messages, self._patience)

    @property
    def _patience(self) -> float:
        if self._finding.kind not in FATAL_KINDS or self._finding.is_restart:
            return self._trial.target.prober.patience  # the oracles need an answer, and a busy node answers late
        return NARROW_PATIENCE if self._finding.is_silence else PANIC_PATIENCE

    def _check_time(self) -> bool:
        """Return True if there is time left. If there isn't, mark the finding as unfinished."""
        self._finding.unfinished = time.monotonic() >= self._deadline
        return not self._finding.unfinished


def _candidates(finding: CampaignFinding, history: CaseMessages) -> Iterator[CaseMessages]:
    """Yield the cases that might reproduce a finding, roughly cheapest first. Some may be empty."""
    if finding.kind in COST_KINDS:  # the cause is usually a single decompression bomb
        bombs = tuple(filter(is_bomb, finding.messages))
        for bomb in sorted(bombs, key=len, reverse=True)[:MAX_BOMBS]:
            yield (bomb,)
        yield bombs
    yield finding.messages
    yield finding.messages  # a second chance, because not every failure occurs on every start
    if finding.kind not in FATAL_KINDS:
        yield raise_numbers(finding.messages, VERSION_LEAD)
    yield history


def _with_margin(delay: float) -> float:
    """Return how long to wait for a failure that once took ``delay`` seconds to appear."""
    return delay * DELAY_FACTOR + MIN_WAIT


def _confirm(trial: Trial, cases: Sequence[CaseMessages], seconds: float, show: Callable[[str], None]) -> None:
    """Give the finding the first case that fails in every try, or else the last case, along with its counts."""
    finding = trial.finding
    deadline = time.monotonic() + seconds
    trial.backtraces = True  # the log of these tries is saved with the finding
    for messages in cases:
        finding.messages = messages
        _count_failures(trial, deadline, show, has_fallback=messages is not cases[-1])
        if finding.confirmed:
            break

    # An exit proves nothing about the case if the node also exits when it is left alone.
    needs_control = finding.confirmed and finding.kind == "exit" and not finding.deviations
    if needs_control and trial.fails_alone(trial.took, FIRM_TRIES):
        finding.reproduced = 0
    if trial.stderr:
        finding.stderr = trial.stderr


def _count_failures(trial: Trial, deadline: float, show: Callable[[str], None], *, has_fallback: bool) -> None:
    """Try the finding's case at least once, and update its counts. With a fallback, stop at the first pass."""
    finding = trial.finding
    finding.tries = finding.reproduced = 0
    while finding.tries < FIRM_TRIES:
        show(f"confirming: {finding.title}")
        if trial.fails(finding.messages, trial.target.prober.patience):
            finding.reproduced += 1
        finding.tries += 1
        if has_fallback and not finding.confirmed:
            return
        if time.monotonic() > deadline or not trial.has_time:
            return


def _keep_unfinished(trial: Trial, history: CaseMessages) -> None:
    """Record what the trial had established when time ran out, so that ``fuzz minimize`` can continue from there."""
    finding = trial.finding
    finding.unfinished = True
    finding.stderr = trial.stderr or finding.stderr
    if finding.tries:  # it was already being confirmed
        return
    if trial.last_failing:
        finding.messages = trial.last_failing
        if not finding.is_silence:  # NARROW_PATIENCE is too short to prove a hang
            finding.tries = finding.reproduced = 1
    else:
        finding.messages = history or finding.messages  # the last batch may not be enough on its own
        finding.tries = min(trial.tries, 1)


# --- giving a slow application enough time ---


def with_members(finding: CampaignFinding, node_ids: Collection[str]) -> CampaignFinding:
    """Return a copy of a ``keys`` finding that only has the given members. Their messages keep their timing."""
    messages = only_members(finding.messages, set(node_ids))
    runs = [tuple(run) for _, run in groupby(messages, key=lambda message: isinstance(message, Pause))]

    # A capture can't store a pause at its start or end, so those become waits before and after the case.
    leading_pause = pause_seconds(runs[0]) if runs else 0.0
    trailing_pause = pause_seconds(runs[-1]) if runs else 0.0
    if leading_pause:
        runs = runs[1:]
    if trailing_pause:
        runs = runs[:-1]
    return structs.replace(
        finding,
        deviations={node_id: finding.deviations[node_id] for node_id in node_ids},
        messages=tuple(chain.from_iterable(runs)),
        waits=finding.waits + trailing_pause,
        startup=Startup(finding.startup.late_keys, finding.startup.least_age + leading_pause),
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
    """Run the patient trials. Return a copy of the finding with the timing that made it fail, or None if all passed.

    ``others``: a list to which unrelated failures are added. ``is_started``: a fresh node is already running.
    """
    for number, trial in enumerate(patient_trials(target, finding)):
        trial.is_started = is_started and number == 0
        if trial.fails(trial.finding.messages, target.prober.patience):
            waits = finding.waits
            if trial.waited > MIN_WAIT:  # store enough to cover the delay, but no more than this trial allowed
                needed = max(finding.waits, _with_margin(trial.waited))
                waits = min(trial.waits, needed)
            return structs.replace(trial.finding, waits=waits, stderr=trial.stderr)
        if others is not None:
            others += trial.other_failures
    return None
