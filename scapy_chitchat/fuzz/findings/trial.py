# SPDX-License-Identifier: GPL-2.0-or-later
"""Replays a finding's case on fresh nodes, to see whether they fail in the same way.

One *try* starts a node, adapts the case to it, sends the case (see delivery.py), and looks for a failure. A ``Trial``
runs the tries for one finding:

    trial = Trial(target, finding)
    trial.fails(finding.messages, patience=5.0)  # True if the bug is still there

``patience`` is how many seconds a node may go without answering a probe before that counts as a failure.

A try that passes may just have been too quick for the application's timers. So before we say that a bug is fixed, we
run the slower ``patient_trials`` at the end of this module.
"""

from __future__ import annotations

import math
import time
from collections.abc import Collection, Iterator
from itertools import chain, groupby

from msgspec import structs

from scapy_chitchat.fuzz.failures.catalogue import groups_needing
from scapy_chitchat.fuzz.failures.failure import COST_KINDS, FATAL_KINDS, Failure
from scapy_chitchat.fuzz.failures.titles import without_reason
from scapy_chitchat.fuzz.findings.delivery import Delivery, MemberDelivery
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, has_simulated_members
from scapy_chitchat.fuzz.oracles import delayed_failures
from scapy_chitchat.fuzz.oracles.delayed_failures import longer, with_longer_pauses
from scapy_chitchat.fuzz.oracles.witness import NODE_ID as WITNESS
from scapy_chitchat.fuzz.process import TargetDownError
from scapy_chitchat.fuzz.strategies.heartbeats import ends_lives
from scapy_chitchat.fuzz.strategies.pause import Pause, pause_seconds
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.strategies.variation import as_new_generations, only_members, readdress, with_texts
from scapy_chitchat.fuzz.targets.readiness import Startup, translator
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import TimeUpError

FIRM_TRIES = 5
"""How many times a case is tried to confirm it. More tries expose more flaky cases, but each one costs a restart."""

DELAY_FACTOR = 6
"""Later tries wait this many times as long as a failure took to appear, because the delay varies between starts."""

MIN_WAIT = 0.1
"""Seconds added to such a wait. A failure that appears sooner than this counts as immediate."""


class Trial:
    """Sends cases to fresh nodes, and checks whether they fail in the same way as ``finding``."""

    def __init__(self, target: Target, finding: CampaignFinding, deadline: float = math.inf) -> None:
        """``deadline``: the ``time.monotonic`` value by which the last node must have started."""
        self.target = target
        self.finding = finding
        self._deadline = deadline

        # Settings, which callers may change between tries.
        self.final_wait = finding.waits
        """Seconds to wait for a failure after the last message. A stored finding calls this ``waits``."""
        self.backtraces = target.launcher.backtraces
        """Whether the nodes should log backtraces."""
        self.is_started = False
        """True to use the running node instead of a fresh one. A caller that tries again has to reset it first."""

        # Results of the tries so far.
        self.has_sent_case = False
        self.last_failing: CaseMessages = ()
        """The most recent case that reproduced the finding."""
        self.stderr = ""
        """The node's log from that try."""
        self.other_failures: list[Failure] = []
        """The failures that didn't match the finding."""
        self.last_delay = 0.0
        """How many seconds the last try waited after its last message."""
        self.last_duration = 0.0
        """How many seconds the last try took, not counting the node's start."""

    @property
    def has_time(self) -> bool:
        """True if another target can be started before the deadline."""
        return time.monotonic() + self.target.starter.start_seconds < self._deadline

    @property
    def seconds(self) -> float:
        """Roughly how long one try of the finding's case takes if the node passes."""
        start = max(self.target.starter.start_seconds, self.finding.startup.least_age)
        return start + pause_seconds(self.finding.messages) + self.final_wait

    @property
    def _uses_oracles(self) -> bool:
        """False for a finding with simulated members, so that the application never sees the oracles' witness.

        The exception is a node that we can't restart. A campaign keeps the oracles on for such a node too.
        """
        if not self.target.launcher.command:
            return True
        return not has_simulated_members(self.finding)

    def start(self) -> None:
        """Start a fresh node with this trial's settings. Raises TargetDownError."""
        target, startup = self.target, self.finding.startup
        saved_settings = target.launcher.backtraces, target.starter.startup
        target.launcher.backtraces = self.backtraces
        # Use a copy, because waiting for the application drops any late keys that never appear.
        target.starter.startup = Startup(dict(startup.late_keys), startup.least_age)
        try:
            if self._uses_oracles:
                target.start()
            else:
                target.start_unchecked()
        finally:
            target.launcher.backtraces, target.starter.startup = saved_settings

    def require_detectable(self) -> None:
        """Raise TargetDownError if this setup can't detect the finding's failure, which makes a pass meaningless."""
        if why := self._why_undetectable():
            raise TargetDownError(f"the finding could not be checked: {why}")

    def _why_undetectable(self) -> str:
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
        return self._run_and_compare(messages, patience, self.final_wait)

    def fails_alone(self, seconds: float, tries: int = 1) -> bool:
        """Run a control: return True if the failure occurs within ``seconds`` even without messages, in any try."""
        return any(self._run_and_compare((), self.target.prober.patience, seconds) for _ in range(tries))

    def try_stored_case(self) -> Failure | None:
        """Run one try of the finding's own case, and return any failure, even one that doesn't match the finding."""
        return self._run(self.finding.messages, None, self.final_wait)

    def _run_and_compare(self, messages: CaseMessages, patience: float, final_wait: float) -> bool:
        """Run one try, record its failure, and return True if that matches the finding."""
        failure = self._run(messages, patience, final_wait)
        if failure is None:
            return False
        if not self.finding.is_like(failure.group):
            self.other_failures.append(failure)
            return False
        self.stderr = failure.stderr
        self.last_failing = messages
        return True

    def _run(self, messages: CaseMessages, patience: float | None, final_wait: float) -> Failure | None:
        """Run one try, and return how the node failed, or None. Raises TimeUpError and TargetDownError.

        If ``patience`` is None, the target's own patience applies.
        """
        if not self.has_time:
            raise TimeUpError
        self.target.waiter.require_time()
        if not self.is_started:
            self.start()

        adapted = self._for_this_node(messages)
        if not self.target.may_send(adapted):
            # A candidate that can't be sent is simply skipped, but the finding's own case must not appear to pass,
            # unless an earlier try has already shown that the bug is still there.
            is_stored_case = messages is self.finding.messages
            has_reproduced = bool(self.last_failing)
            if is_stored_case and not has_reproduced:
                raise TargetDownError(
                    "the case was not sent because it contains other machines' addresses: see --allow-remote"
                )
            return None

        self.has_sent_case = True
        started = time.monotonic()
        delivery_class = MemberDelivery if has_simulated_members(self.finding) else Delivery
        failure, self.last_delay = delivery_class(self.target, self.finding, patience).run(adapted, final_wait)
        if failure is None:
            failure = self._check_state()
        self.last_duration = time.monotonic() - started
        return failure

    def _check_state(self) -> Failure | None:
        """Look for a failure in a node that still answers."""
        verdicts = self.target.verdicts(self.finding.is_like) if self._uses_oracles else []
        # The oracles send messages of their own, so the node may have panicked in the meantime.
        if panic := self.target.seen_panic():
            return panic
        return verdicts[0] if verdicts else None

    def _for_this_node(self, messages: CaseMessages) -> CaseMessages:
        """Adapt a stored case to the running node, whose identity and keys may change with every start."""
        finding, target = self.finding, self.target
        messages = readdress(messages, finding.context, target.prober.context)
        if finding.node_keys:
            translate = translator(finding.node_keys, target.prober.own_keys())
            messages = with_texts(messages, lambda key, value: (translate(key), translate(value)))
        # A node that we can't restart may still know these members from an earlier try.
        if has_simulated_members(finding) and not target.launcher.command:
            messages = as_new_generations(messages, target.prober.view.generations, target.prober.context.receiver)
        return messages


def with_members(finding: CampaignFinding, node_ids: Collection[str]) -> CampaignFinding:
    """Return a copy of a finding with only some of its simulated members. Their messages keep their timing."""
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


# --- giving a slow application enough time ---


def with_margin(delay: float) -> float:
    """Return how long to wait for a failure that once took ``delay`` seconds to appear."""
    return delay * DELAY_FACTOR + MIN_WAIT


def patient_trials(target: Target, finding: CampaignFinding) -> Iterator[Trial]:
    """Yield the trials that a node has to pass before the finding counts as fixed.

    The first keeps the case's timing, and only waits longer at the end. A finding with simulated members gets a second
    one, in which the node has been running for longer, and every pause is long enough for any timer to fire.
    """
    may_fail_late = has_simulated_members(finding) or finding.kind in (*FATAL_KINDS, "check")
    if may_fail_late:
        finding = structs.replace(finding, waits=longer(finding.waits, after_death=ends_lives(finding.messages)))
    yield Trial(target, finding)
    if has_simulated_members(finding):
        min_age = max(finding.startup.least_age, delayed_failures.SLOWEST)
        startup = Startup(finding.startup.late_keys, min_age)
        yield Trial(target, structs.replace(finding, messages=with_longer_pauses(finding.messages), startup=startup))


def require_reproduced(finding: CampaignFinding) -> None:
    """Raise TargetDownError if the case has never failed on a fresh node, because then a pass proves nothing."""
    if not finding.reproduced:
        raise TargetDownError(
            "this case has never failed on a fresh node, so a pass doesn't prove that the bug is fixed; "
            f"run this against the unfixed build first: {finding.minimize_command}"
        )


def with_failing_timing(
    target: Target, finding: CampaignFinding, others: list[Failure] | None = None, *, is_started: bool = False
) -> CampaignFinding | None:
    """Run the patient trials. Return a copy of the finding with the timing that made it fail, or None if all passed.

    ``others``: a list to which unrelated failures are added. ``is_started``: a fresh node is already running.
    """
    for number, trial in enumerate(patient_trials(target, finding)):
        trial.is_started = is_started and number == 0
        if trial.fails(trial.finding.messages, target.prober.patience):
            final_wait = _final_wait_to_store(trial, finding.waits)
            return structs.replace(trial.finding, waits=final_wait, stderr=trial.stderr)
        if others is not None:
            others += trial.other_failures
    return None


def _final_wait_to_store(trial: Trial, original_wait: float) -> float:
    """Return a wait that covers the failure which a patient trial has just seen, without slowing every later try."""
    was_delayed = trial.last_delay > MIN_WAIT
    if not was_delayed:
        return original_wait
    needed = max(original_wait, with_margin(trial.last_delay))
    return min(trial.final_wait, needed)
