# SPDX-License-Identifier: GPL-2.0-or-later
"""Measures what messages cost the node in peak memory, retained memory and CPU time.

This needs Linux, and a node that the fuzzer started. A node handles one message at a time and then frees its memory, so
the peak is that of the worst single message since the last check.
"""

import time
from collections.abc import Iterator

from scapy_chitchat.fuzz.failures.catalogue import KEEPS_MUCH, SLOW, TAKES_GIGABYTE, TAKES_MUCH
from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.procfs import Usage
from scapy_chitchat.fuzz.targets.target import Target, Wanted

# The first four limits are quoted in the failures' groups, which --known files match on, so they can't change.

PEAK = 64 * 2**20
"""How many bytes of memory the node may use temporarily to handle a message."""

GREAT_PEAK = 2**30
"""Above this many bytes, the failure is TAKES_GIGABYTE instead of TAKES_MUCH."""

KEPT = 64 * 2**20
"""How many bytes the node may still use a second after the messages, in addition to its baseline."""

WORK = 0.5
"""How many seconds of CPU time a few messages may take."""

WORK_EACH = 0.001
"""The additional CPU time allowed per message, so that a large batch of cheap ones isn't reported."""

KEPT_FOR_STATE = 100
"""The additional memory allowed per byte of the node's answer to a probe, which is its state in compressed form."""


class Costs:
    """Finds messages that take too much of the target's memory or CPU time."""

    def __init__(self) -> None:
        self._start = self._before = Usage(0, 0, 0.0)

    def begin(self, target: Target) -> None:
        """Remember how much memory and CPU time the target has used until now."""
        if target.launcher.process:
            target.launcher.process.forget_peak()
            self._start = self._before = target.launcher.process.usage() or self._start

    def check(self, target: Target, wanted: Wanted) -> Iterator[Failure]:
        """Yield a failure if the messages since the last check took too much memory or CPU time."""
        if target.launcher.process is None:
            return
        now = target.launcher.process.usage()
        if now is None:
            return
        before, self._before = self._before, now
        growth = now.peak - before.memory
        if growth > GREAT_PEAK:
            yield TAKES_GIGABYTE
        elif growth > PEAK:
            yield TAKES_MUCH
        if growth > 2**20:  # otherwise the next check would see the same peak
            target.launcher.process.forget_peak()
        if now.seconds - before.seconds > WORK + WORK_EACH * len(target.recent):
            yield SLOW
        allowed = self._start.memory + KEPT + KEPT_FOR_STATE * target.prober.view.size
        if now.memory > allowed and wanted(KEEPS_MUCH.group):
            time.sleep(1.0)  # give the node time to free it
            later = target.launcher.process.usage()
            if later and later.memory > allowed:
                yield KEEPS_MUCH
