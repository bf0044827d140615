# SPDX-License-Identifier: GPL-2.0-or-later
"""Adjusts the timing of a finding's case, so that a slow application has enough time to fail.

A try that passes may just have been too quick for the application's timers. So before we say that a bug is fixed, we
run the slower ``patient_trials``. If one of them fails, ``find_failing_timing`` returns the timing that it took.
"""

from collections.abc import Collection, Iterator
from itertools import chain, groupby

from msgspec import structs

from scapy_chitchat.fuzz.failures.failure import FATAL_KINDS, Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding, has_simulated_members
from scapy_chitchat.fuzz.findings.trial import Trial
from scapy_chitchat.fuzz.oracles import delayed_failures
from scapy_chitchat.fuzz.oracles.delayed_failures import longer, with_longer_pauses
from scapy_chitchat.fuzz.strategies.deviations import companion_in
from scapy_chitchat.fuzz.strategies.heartbeats import ends_lives
from scapy_chitchat.fuzz.strategies.pause import Pause, pause_seconds
from scapy_chitchat.fuzz.strategies.variation import only_members
from scapy_chitchat.fuzz.targets.readiness import Startup
from scapy_chitchat.fuzz.targets.target import Target

DELAY_FACTOR = 6
"""Later tries wait this many times as long as a failure took to appear, because the delay varies between starts."""

MIN_WAIT = 0.1
"""Seconds added to such a wait. A failure that appears sooner than this counts as immediate."""


def wait_with_margin(delay: float) -> float:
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


def find_failing_timing(
    target: Target, finding: CampaignFinding, others: list[Failure] | None = None, *, use_running_node: bool = False
) -> CampaignFinding | None:
    """Run the patient trials. Return a copy of the finding with the timing that made it fail, or None if all passed.

    ``others``: a list to which unrelated failures are added. ``use_running_node``: a fresh node is already running.
    """
    for number, trial in enumerate(patient_trials(target, finding)):
        if trial.stored_case_fails(use_running_node=use_running_node and number == 0):
            final_wait = _final_wait_to_store(trial, finding.waits)
            return structs.replace(trial.finding, waits=final_wait, stderr=trial.results.stderr)
        if others is not None:
            others += trial.results.other_failures
    return None


def _final_wait_to_store(trial: Trial, original_wait: float) -> float:
    """Return a wait that covers the failure which a patient trial has just seen, without slowing every later try."""
    was_delayed = trial.results.last_delay > MIN_WAIT
    if not was_delayed:
        return original_wait
    needed = max(original_wait, wait_with_margin(trial.results.last_delay))
    return min(trial.final_wait, needed)


def with_members(finding: CampaignFinding, node_ids: Collection[str]) -> CampaignFinding:
    """Return a copy of a finding with only some of its simulated members. Their messages keep their timing."""
    companions = (companion_in(finding.deviations[node_id]) for node_id in node_ids)
    messages = only_members(finding.messages, {*node_ids, *filter(None, companions)})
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
