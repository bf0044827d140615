# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides which stages a campaign's deviations go through, and how long the tests in each stage wait.

    Stage      Used if                      Wait after each step
    ---------  ---------------------------  ----------------------------------------------------------
    JOINING    the node starts quickly      none
    QUICK      always                       QUICK_WAIT, or up to TIMER_WAIT if there is no case limit
    TIMER      the run has no case limit    TIMER_WAIT
    PER_FIELD  no limit, and quick starts   SHORT_TIMER_WAIT
    SLOW       the campaign is patient      SLOWEST
    LEADING    the run has no case limit    SHORT_TIMER_WAIT

If we can't restart the node, we only use QUICK, TIMER or SLOW. Such a node keeps every member that it has
ever seen, so each deviation gets just one test, the most thorough one.
"""

import math
from collections.abc import Sequence

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.search.key_schedule import Schedule, Stage
from scapy_chitchat.fuzz.search.member_player import Player
from scapy_chitchat.fuzz.search.member_tests import QUICK_WAIT, SHORT_TIMER_WAIT, TIMER_WAIT
from scapy_chitchat.fuzz.search.tester import Tester
from scapy_chitchat.fuzz.strategies.deviations import Deviation

MAX_WITHOUT_RESTART = 200
"""The most deviations for a node that we can't restart. More would test it better, but it keeps every member."""


class StagePolicy:
    """Creates the ``schedule`` according to the table above, and advances the deviations that pass a test.

    ``max_deviations`` is None if the run has no case limit.
    """

    def __init__(
        self, player: Player, tester: Tester, max_deviations: int | None, *, is_patient: bool, can_restart: bool
    ) -> None:
        self._player = player
        self._tester = tester
        self._has_case_limit = max_deviations is not None

        stages = []
        if player.is_start_quick:  # this stage fills the node with members, so it costs an extra restart
            stages.append(Stage.JOINING)
        stages.append(Stage.QUICK)
        if not self._has_case_limit:
            stages.append(Stage.TIMER)
        if is_patient:
            stages.append(Stage.SLOW)
        if can_restart and not self._has_case_limit:
            stages.append(Stage.LEADING)
            if player.is_start_quick:
                stages.append(Stage.PER_FIELD)
        stages.sort()

        limit = math.inf if max_deviations is None else max_deviations
        if not can_restart:
            stages = stages[-1:]
            limit = min(limit, MAX_WITHOUT_RESTART)
        self.schedule = Schedule(stages, limit)

    def wait_for(self, stage: Stage) -> float:
        """Return the wait for the next test in a stage. Only QUICK adapts to the application."""
        is_adaptive = stage is Stage.QUICK and not self._has_case_limit and bool(self._player.real.values)
        if not is_adaptive:
            return standard_wait(stage)
        if not self._tester.lags:
            return standard_wait(Stage.TIMER)  # assume a timer until a failure shows that the application is quicker
        return max(QUICK_WAIT, self._tester.usual_wait)

    def record_pass(self, stage: Stage, deviations: Sequence[Deviation], wait: float) -> None:
        """Move the deviations of a test that has passed on to their next stage."""
        if stage is Stage.SLOW and self._has_case_limit:
            self.schedule.drop(self.schedule.sent)  # a run with a case limit only gets one slow test
        elif stage is Stage.QUICK and wait >= standard_wait(Stage.TIMER):
            self.schedule.advance(deviations, passed=Stage.TIMER)  # it waited long enough to count for both
        else:
            self.schedule.advance(deviations, passed=stage)


def standard_wait(stage: Stage) -> float:
    """Return a stage's wait without adapting it to the application."""
    waits = {
        Stage.JOINING: 0.0,
        Stage.QUICK: QUICK_WAIT,
        Stage.TIMER: min(TIMER_WAIT, waiting.SLOWEST),
        Stage.PER_FIELD: SHORT_TIMER_WAIT,
        Stage.SLOW: waiting.SLOWEST,
        Stage.LEADING: SHORT_TIMER_WAIT,
    }
    return waits[stage]
