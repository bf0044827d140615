# SPDX-License-Identifier: GPL-2.0-or-later
"""Waits for an application to react to simulated members, which may take until one of its timers fires.

Campaigns and replays both use these functions, so that a finding is judged the same way each time.
"""

from __future__ import annotations

import time
from itertools import count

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

LONGEST_DYING, LONGEST_JOINING = 4.0, 1.5
"""The most seconds of a pause that the failure detector needs for a death, and for any other step."""

LONGEST_ROUND = 5.0
"""The most seconds to wait for a round."""

BUSY, SAMPLE = 0.4, 0.1
"""The share of a core from which a node is busy, and the seconds over which that is measured."""

SAMPLES_PER_HEARTBEAT = 3
"""While a node is busy, heartbeats are sent only before every third sample, so that the work of reading them can't keep
it busy. A failure detector tolerates gaps of eight times the usual interval, so the members stay live."""

WORK, WORK_EACH = 2.0, 0.02
"""Seconds for which a node may stay busy after the last message, and the additional time for each member."""

KEPT_EACH = 256 * 1024
"""Bytes of memory that an application may keep for each member, such as for a connection."""


def await_round(target: Target, patience: float | None = None) -> Failure | None:
    """Wait for the node's next round. Each message raises its heartbeat by one, and a round by one more."""
    until = time.monotonic() + LONGEST_ROUND
    failure, rise = None, 1
    while failure is None and rise == 1 and time.monotonic() < until:
        before = target.heartbeat - target.pulse.heartbeat
        target.waiter.sleep(POLL)
        failure = target.failure(patience)
        rise = target.heartbeat - target.pulse.heartbeat - before
    return failure


def await_failure(target: Target, seconds: float, patience: float | None = None) -> Failure | None:
    """Wait for ``seconds``, or until the node crashes. Then probe it, and return the failure if there is one."""
    target.waiter.sleep(seconds)
    return target.failure(patience)


def longer(seconds: float, *, after_death: bool = False) -> float:
    """Return a wait that is enough for the slowest application, in place of one that was enough once."""
    return max(seconds, SLOWEST + min(seconds, LONGEST_DYING if after_death else LONGEST_JOINING))


def with_longer_pauses(messages: CaseMessages) -> CaseMessages:
    """Return the case with its pauses stretched, so that even the slowest application sees every step."""
    slow: list[bytes] = []
    for step, seconds in steps_of(messages):
        slow += step
        if seconds:
            slow.append(Pause(round(1000 * longer(seconds, after_death=ends_lives(step)))))
    return tuple(slow)


class CostWatch:
    """Finds out whether members make an application spin or keep memory. Create it before they join."""

    def __init__(self, target: Target, members: int) -> None:
        self._target = target
        self._work = WORK + WORK_EACH * members
        self._allowed = self._memory() + KEPT + KEPT_EACH * members

    def _memory(self) -> int:
        usage = self._target.process.usage() if self._target.process and self._target.shows_costs else None
        return usage.memory if usage else 0

    def failure(self) -> Failure | None:
        """Wait while the application computes. Return how it has failed, also if it computes on or keeps memory."""
        target, until = self._target, time.monotonic() + self._work
        if not target.shows_costs:
            return None
        for sample in count():
            before = target.cpu_seconds()
            if sample % SAMPLES_PER_HEARTBEAT == 0:
                target.pulse.beat()
            time.sleep(SAMPLE)
            if target.launcher.has_crashed():
                return target.failure()
            # on a busy machine, a node that spins gets less CPU time, but it always waits for more
            is_waiting = target.process is not None and target.process.wants_cpu()
            if target.cpu_seconds() - before < BUSY * SAMPLE and not is_waiting:
                break
            if time.monotonic() > until:
                return SPINS
        if self._memory() > self._allowed:
            target.waiter.sleep(1.0)
            if self._memory() > self._allowed:
                return KEEPS_MUCH
        return None
