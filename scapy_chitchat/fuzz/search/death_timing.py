# SPDX-License-Identifier: GPL-2.0-or-later
"""Works out from the timing of several failed tests whether a bug is a prompt reaction to the members' death.

One failure after the DEATH step says little. It may be a late reaction to any earlier step, and ruling that out takes a
test and a control with the longest waits, which is most of a one-minute run. But the search has usually seen the same
failure several times by then. If it came 10 s into a test in which the members died after 10 s, and 2 s into one in
which they died after 2 s, it follows their death.
"""

from collections import defaultdict
from typing import NamedTuple

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.search.member_tests import LAG_MARGIN, TIMER_WAIT, FailedTest
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep

MIN_FAILURES = 3
"""How many failures it takes before we trust their lags. With fewer, a slow application may just have been lucky."""


class _Timing(NamedTuple):
    step: LifeStep
    wait: float
    seconds: float
    lag: float


class DeathTimings:
    """Remembers when each group of failures has appeared in the tests so far."""

    def __init__(self) -> None:
        self._by_group: defaultdict[str, list[_Timing]] = defaultdict(list)

    def record(self, failed: FailedTest) -> None:
        """Add a failed test."""
        timing = _Timing(failed.test.last_step, failed.test.wait, failed.seconds, failed.lag)
        self._by_group[failed.failure.group].append(timing)

    def follows_death(self, group: str) -> bool:
        """Return True if a failure has waited for the members to die both in a slow test and in a much quicker one."""
        timings = self._after_death(group)
        slow_seconds = [timing.seconds for timing in timings if timing.wait >= TIMER_WAIT]
        return any(LAG_MARGIN * timing.seconds <= max(slow_seconds, default=0.0) for timing in timings)

    def longest_lag(self, group: str) -> float:
        """Return how long a failure takes to appear after a death, or the longest wait if we can't tell yet."""
        timings = self._after_death(group)
        if len(timings) < MIN_FAILURES:
            return waiting.SLOWEST
        return max(timing.lag for timing in timings)

    def is_only_after_death(self, group: str) -> bool:
        """Return True if a failure has never appeared before the DEATH step, nor as late as the user's final check."""
        return bool(self._after_death(group))

    def _after_death(self, group: str) -> list[_Timing]:
        """Return the timings of a group, or none if it has ever failed at a step other than DEATH and RETURN."""
        timings = self._by_group[group]
        if all(timing.step in (LifeStep.DEATH, LifeStep.RETURN) for timing in timings):
            return timings
        return []
