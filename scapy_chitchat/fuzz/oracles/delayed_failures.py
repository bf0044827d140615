# SPDX-License-Identifier: GPL-2.0-or-later
"""Waits for an application to react to simulated members, which may take until one of its timers fires.

Campaigns and replays both use these functions, so that a finding is judged the same way each time.
"""

import time
from collections.abc import Callable
from itertools import count
from typing import NamedTuple

from scapy_chitchat.fuzz.failures.catalogue import KEEPS_MUCH, SPINS
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.oracles.costs import KEPT
from scapy_chitchat.fuzz.strategies.heartbeats import ends_lives
from scapy_chitchat.fuzz.strategies.pause import Pause, steps_of
from scapy_chitchat.fuzz.strategies.registry import CaseMessages
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import POLL

SLOWEST = 10.5
"""Seconds that an application may need to react to a step: a timer of 10 s, and a margin."""

LONGEST_DYING = 4.0
"""The maximum number of seconds that we allow the failure detector for noticing that a member has died."""

LONGEST_JOINING = 1.5
"""The same for any other step, such as a member joining."""

LONGEST_ROUND = 5.0
"""The maximum number of seconds to wait for a gossip round."""

PROBE_INTERVAL = 0.25
"""Seconds between two probes while a campaign waits. A shorter interval measures the lag better, but adds load."""

CHECK_INTERVAL = 1.0
"""Seconds between two runs of the user's check. Each run starts a process, but rarer runs notice a failure later."""

BUSY = 0.4
"""A node counts as busy while it uses at least this fraction of a core."""

SAMPLE = 0.1
"""The number of seconds over which that is measured."""

SAMPLES_PER_HEARTBEAT = 3
"""While a node is busy, heartbeats are sent only before every third sample, so that the work of reading them can't keep
it busy. A failure detector tolerates gaps of eight times the usual interval, so the members stay live."""

WORK = 2.0
"""How many seconds a node may stay busy after the last message before we report that it is spinning."""

WORK_EACH = 0.02
"""The additional seconds allowed per member."""

KEPT_EACH = 256 * 1024
"""How many bytes of memory an application may keep per member, for example for a connection."""


class Round(NamedTuple):
    """How the wait for a gossip round has ended."""

    has_happened: bool
    failure: Failure | None = None


def await_round(target: Target, patience: float | None = None, meanwhile: Callable[[], None] = lambda: None) -> Round:
    """Wait for the node's next gossip round, or until it fails. ``meanwhile`` is called repeatedly.

    A node increments its heartbeat once per round, and once per message that it receives. So a round has happened when
    the heartbeat has increased by more than our own messages account for.
    """
    deadline = time.monotonic() + LONGEST_ROUND
    while time.monotonic() < deadline:
        before = _heartbeat_without_pulse(target)
        if failure := await_failure(target, POLL, patience):
            return Round(has_happened=False, failure=failure)
        if _heartbeat_without_pulse(target) != before + 1:  # the 1 is for the probe that we have just sent
            return Round(has_happened=True)
        meanwhile()
    return Round(has_happened=False)


def _heartbeat_without_pulse(target: Target) -> int:
    """Return the node's heartbeat, less the increments caused by our simulated members' heartbeat messages."""
    return target.prober.heartbeat - target.pulse.heartbeat


def await_failure(target: Target, seconds: float, patience: float | None = None) -> Failure | None:
    """Wait for ``seconds``, or until the node crashes. Then probe it, and return the failure if there is one."""
    target.waiter.sleep(seconds)
    return target.failure(patience)


def longer(seconds: float, *, after_death: bool = False) -> float:
    """Stretch a wait that was long enough once, so that it is long enough for the slowest application."""
    detection_time = min(seconds, LONGEST_DYING if after_death else LONGEST_JOINING)
    return max(seconds, SLOWEST + detection_time)


def with_longer_pauses(messages: CaseMessages) -> CaseMessages:
    """Return the case with its pauses stretched, so that even the slowest application sees every step."""
    slow: list[bytes] = []
    for step, seconds in steps_of(messages):
        slow += step
        if seconds:
            stretched = longer(seconds, after_death=ends_lives(step))
            slow.append(Pause(round(1000 * stretched)))
    return tuple(slow)


class CostWatch:
    """Finds out whether members make an application spin or keep memory. Create it before they join."""

    def __init__(self, target: Target, members: int) -> None:
        self._target = target
        self._allowed_seconds = WORK + WORK_EACH * members
        self._allowed_memory = self._memory() + KEPT + KEPT_EACH * members

    def _memory(self) -> int:
        process = self._target.launcher.process
        if process is None or not self._target.launcher.shows_costs:
            return 0
        usage = process.usage()
        return usage.memory if usage else 0

    def failure(self) -> Failure | None:
        """Wait for the node to become idle. Return a failure if it crashes, stays busy, or keeps too much memory."""
        target = self._target
        deadline = time.monotonic() + self._allowed_seconds
        if not target.launcher.shows_costs:
            return None
        for sample in count():
            cpu_before = target.launcher.cpu_seconds()
            if sample % SAMPLES_PER_HEARTBEAT == 0:
                target.pulse.beat()
            time.sleep(SAMPLE)
            if target.launcher.has_crashed():
                return target.failure()
            if not self._is_busy(cpu_before):
                return self._memory_failure()
            if time.monotonic() > deadline:
                break
        return SPINS

    def _is_busy(self, cpu_before: float) -> bool:
        target = self._target
        # On a loaded machine, a spinning node gets little CPU time, but it is always waiting for more.
        wants_cpu = target.launcher.process is not None and target.launcher.process.wants_cpu()
        cpu_used = target.launcher.cpu_seconds() - cpu_before
        return cpu_used >= BUSY * SAMPLE or wants_cpu

    def _memory_failure(self) -> Failure | None:
        if self._memory() <= self._allowed_memory:
            return None
        self._target.waiter.sleep(1.0)  # give the node time to free it
        return KEEPS_MUCH if self._memory() > self._allowed_memory else None
