# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides what the strategy ``keys`` does next, and when it has to leave the rest of the time to the others.

1. **Find.** Each key and each kind of life gets its likeliest deviations.
2. **Confirm.** Each finding is tried once on a fresh node.
3. **Explain.** Each failure gets its cause. ``fuzz minimize`` does what is left.
4. Go on with less likely deviations, and with longer waits. A further failure starts at 1 again.

After the first minute, explaining comes first: a finding without a cause is of little use, and a cause confirms it.

The first tests wait for application timers of up to 5 s, and later ones for up to 10 s. A key counts as tested once a
live member has had a faulty version of it for one whole wait. When a real value changes shape, as from ``loading`` to
``ready``, its key is tested again, for up to ``MAX_SHAPES`` shapes.
"""

from __future__ import annotations

import math
from contextlib import suppress

from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.search.key_search import CHEAP_TEST_SECONDS, KeySearch, Task
from scapy_chitchat.fuzz.search.member_player import NewKeysError
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import TimeUpError

SHARE, FAILING_SHARE, KEYLESS_SHARE = 3 / 5, 9 / 10, 1 / 5
"""The most of the time that an application gets: usually, once it has failed, and if its node has no keys."""

FOR_OTHERS = 3.0
"""The seconds, after a start, in which all other strategies can send a case."""

FIRST_MINUTE = 60.0
"""Finding comes first for so many seconds. Afterwards, explaining does."""

QUICK_TEST = 3.0
"""Seconds of a failed test, with the start, up to which its cause costs little more than confirming it."""


class Scheduler:
    """Spends the next ``seconds`` of a campaign. ``is_alone``: no other strategy needs a share of them."""

    def __init__(
        self, search: KeySearch, target: Target, findings: Findings, seconds: float, *, is_alone: bool
    ) -> None:
        self._search = search
        self._target = target
        self._findings = findings
        self._start = findings.progress.seconds
        self._seconds = seconds
        self._is_alone = is_alone

    @property
    def share(self) -> float:
        """The share of the time that the application gets, by what is known so far."""
        if self._is_alone or self._findings.is_enough():
            return 1.0
        if any(each.deviations for each in self._findings.progress.findings):
            reserve = (self._target.starter.start_seconds + FOR_OTHERS) / max(self._seconds, FOR_OTHERS)
            return max(SHARE, min(FAILING_SHARE, 1 - reserve))
        return SHARE if self._search.real.values else KEYLESS_SHARE

    def step(self, *, goes_on: bool) -> bool:
        """Run the next task. Return False if none is left, or no time. ``goes_on``: as in ``continue_task``."""
        progress = self._findings.progress
        end = self._start + self.share * self._seconds
        if progress.seconds >= end and self._search.schedule.sent:
            return False
        task = self._next_task(goes_on=goes_on)
        if task is None:
            return False
        # the shortest run still sends a test, and a run without an end interrupts none
        deadline = (
            progress.started + max(end, progress.seconds + CHEAP_TEST_SECONDS)
            if self._findings.plan.seconds
            else math.inf
        )
        with suppress(TimeUpError, NewKeysError), self._target.waiter.until(deadline):
            task()
        return True

    def _next_task(self, *, goes_on: bool) -> Task | None:
        search, findings = self._search, self._findings
        if findings.is_enough():
            is_explained = any(each.fails and each.cause for each in findings.progress.findings)
            return None if is_explained else search.confirm_task() or search.explain_task()
        if cheap := search.explain_task(CHEAP_TEST_SECONDS):
            return search.confirm_task() or cheap
        is_first_minute = findings.progress.seconds - self._start < FIRST_MINUTE
        urgent = None if is_first_minute else search.explain_task(only_new=True)
        task = urgent or search.find_task() or search.explain_task(QUICK_TEST, only_new=True) or search.confirm_task()
        return task or search.explain_task() or search.continue_task(goes_on=goes_on)
