# SPDX-License-Identifier: GPL-2.0-or-later
"""Sends a finding's case to a running node, and waits to see whether the node fails.

An ordinary case is sent in one go (``Delivery``). A case with simulated members tests the application rather than
chitchat, and is played one step at a time (``MemberDelivery``). Both end with a wait, because some failures only appear
when one of the node's timers fires.
"""

import time
from typing import NamedTuple

from scapy_chitchat.fuzz.failures.failure import COST_KINDS, Failure
from scapy_chitchat.fuzz.findings.finding import CampaignFinding
from scapy_chitchat.fuzz.oracles import delayed_failures
from scapy_chitchat.fuzz.oracles.delayed_failures import CostWatch, await_failure
from scapy_chitchat.fuzz.strategies.heartbeats import ends_lives
from scapy_chitchat.fuzz.strategies.pause import steps_of
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import LONG_WAIT

PROBE_INTERVAL = 1.0
"""Seconds between probes during the wait after a case. A hang or a failing check isn't noticed any sooner."""


class Observation(NamedTuple):
    """What happened after a case was sent."""

    failure: Failure | None
    delay: float
    """Seconds from the end of the case until the node failed, or until we stopped waiting."""


class Delivery:
    """Sends an ordinary case, and watches the node for as long as the caller asks."""

    def __init__(
        self, target: Target, finding: CampaignFinding, patience: float | None, probe_interval: float = PROBE_INTERVAL
    ) -> None:
        self._target = target
        self._finding = finding
        self._patience = patience
        self._probe_interval = probe_interval

    def run(self, messages: CaseMessages, final_wait: float) -> Observation:
        """Send the messages, and wait up to ``final_wait`` seconds for a failure."""
        failure = self._send(messages)
        sent_at = time.monotonic()
        if failure is None:
            failure = self._wait_at_end(final_wait, self._first_probe_interval(messages))
        return Observation(failure, time.monotonic() - sent_at)

    def _wait_at_end(self, seconds: float, first_interval: float) -> Failure | None:
        """Wait for a failure. Probe now and then, because a hang doesn't show by itself."""
        deadline = time.monotonic() + seconds
        interval = first_interval
        while (remaining := deadline - time.monotonic()) > interval:
            # Don't use _wait here: a request from MemberDelivery might trigger a different bug first.
            failure = await_failure(self._target, interval, self._patience) or self._run_health_check()
            if failure:
                return failure
            interval = self._probe_interval
            if remaining - interval > LONG_WAIT:  # short sleeps don't notice the deadline
                self._target.waiter.require_time()

        failure = self._wait(max(remaining, 0.0)) if seconds else None
        return failure or self._run_health_check()

    def _run_health_check(self) -> Failure | None:
        """Run the user's ``--check`` command, if that is how the finding's failure shows."""
        if self._finding.kind != "check":
            return None
        return self._target.classifier.check_failure()

    # --- the steps that MemberDelivery overrides ---

    def _send(self, messages: CaseMessages) -> Failure | None:
        """Send a case, and return the failure if the node has already failed by the end of it."""
        self._target.send(messages, self._patience)
        return self._target.failure(self._patience)

    def _wait(self, seconds: float) -> Failure | None:
        """Wait, and then return the failure if the node has failed."""
        return await_failure(self._target, seconds, self._patience)

    def _first_probe_interval(self, messages: CaseMessages) -> float:
        return self._probe_interval


class MemberDelivery(Delivery):
    """Plays a case with simulated members the way a campaign does, keeping them alive during every wait."""

    def run(self, messages: CaseMessages, final_wait: float) -> Observation:
        """Play the case and wait. If the finding is about CPU or memory use, measure that too."""
        costs = CostWatch(self._target, len(self._finding.deviations))
        failure, delay = super().run(messages, final_wait)
        if failure is None and self._finding.kind in COST_KINDS:
            failure = costs.failure()
        return Observation(failure, delay)

    def _send(self, messages: CaseMessages) -> Failure | None:
        for step, pause in steps_of(messages):
            self._target.play(step)
            if failure := self._wait(pause):
                return failure
        return None

    def _wait(self, seconds: float) -> Failure | None:
        """Wait, and then send the application a request, because some bugs only show when it handles one."""
        failure = super()._wait(seconds)
        if failure is None and seconds:
            return self._target.classifier.request_failure()
        return failure

    def _first_probe_interval(self, messages: CaseMessages) -> float:
        if self._finding.kind == "check" and ends_lives(messages):  # it may not pass until the members are dead
            return delayed_failures.LONGEST_DYING
        return self._probe_interval
