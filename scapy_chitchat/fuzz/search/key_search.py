# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the deviations of strategies/keys.py that make an application fail, with few gossip rounds and few restarts.

It tests hundreds of members at once (member_player.py), as key_schedule.py chooses them. If that passes, it takes the
next ones. If it fails, culprits.py finds the member that is to blame.

tests/fuzz/search/test_culprits.py runs all this against model applications under a virtual clock.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress

import scapy_chitchat.fuzz.oracles.delayed_failures as waiting
from scapy_chitchat.fuzz.search.culprits import QUICK_PACE, CulpritSearch
from scapy_chitchat.fuzz.search.finding_store import Findings
from scapy_chitchat.fuzz.search.key_schedule import Schedule, Stage
from scapy_chitchat.fuzz.search.member_player import NewKeysError, Player, Test
from scapy_chitchat.fuzz.search.members import LifeStep, lives_of
from scapy_chitchat.fuzz.strategies.draw import Context, Draw
from scapy_chitchat.fuzz.strategies.keys import PLAIN, Deviation
from scapy_chitchat.fuzz.targets.target import Target
from scapy_chitchat.fuzz.targets.waiter import TimeUpError

MOST_WITHOUT_RESTART = 200
"""The most deviations for a node that the fuzzer cannot restart: it keeps all members."""

DRAWN = 500
"""How many deviations with random values are added at a time."""


class KeySearch:
    """Runs the tests of the strategy ``keys``, and adds what they find to ``findings``."""

    def __init__(
        self, target: Target, start: Callable[[], None], findings: Findings, most: int | None, *, is_patient: bool
    ) -> None:
        """``start``: starts a fresh target. ``most``: the number of deviations. ``is_patient``: run slow tests, too."""
        self.player = Player(target, start, self._take_keys)
        self.real = self.player.real
        self.is_patient = is_patient
        stages = [*Stage] if is_patient else [Stage.JOINING, Stage.QUICK]
        room = min(math.inf if most is None else most, math.inf if target.command else MOST_WITHOUT_RESTART)
        self.schedule = Schedule(stages if target.command else stages[-1:], room)
        self._target = target
        self._draw = Draw(findings.plan.seed, Context())
        self._culprit_search = CulpritSearch(target, self.player, self.schedule, findings)
        self.schedule.add([PLAIN])
        self.player.begin()

    @property
    def tested_keys(self) -> list[str]:
        """The real keys of which a deviation was sent."""
        return list(dict.fromkeys(each.key for each in self.schedule.sent if each.key))

    @property
    def unvaried(self) -> list[str]:
        """The real keys, and the parts of their values, of which none was."""
        varied = {each.key + part for each in self.schedule.sent for part in ("", each.part)}
        return [each for each in self.real.seen_parts if each not in varied]

    def _take_keys(self, deviations: list[Deviation], has_changed: bool) -> None:
        """Plan the deviations from new keys. If the node has only now got them, repeat the earlier tests."""
        if has_changed and self._target.command:
            self._culprit_search.keys_changed()
            self.schedule.repeat()
        self.schedule.add([*deviations, *lives_of(self._target.context.receiver, self.real.values)])

    def step(self, end: float, last_end: float, *, goes_on: bool) -> bool:
        """Run the next test until ``end``, and explain its failure until ``last_end``. Return False if there is none.

        Both are times of the monotonic clock. ``goes_on``: also test what was put off, and random values.
        """
        planned = self.schedule.next_test(self.player.most_members, goes_on=goes_on and self.is_patient)
        if planned is None and goes_on and self.real.values:
            self.schedule.add(self.real.drawn(self._draw) for _ in range(DRAWN))
            planned = self.schedule.next_test(self.player.most_members, goes_on=False)
        last_step = self._culprit_search.last_step
        if planned is None or last_step < 0:
            return False
        stage, deviations = planned
        if stage is Stage.QUICK and not self.player.is_start_quick:
            # each step of a bisection costs a start, so the few unusual lives are tested apart
            deviations = [each for each in deviations if each.life] or deviations
        last = LifeStep.JOIN if stage is Stage.JOINING else LifeStep(last_step)
        pace = {Stage.JOINING: 0.0, Stage.QUICK: QUICK_PACE, Stage.SLOW: waiting.SLOWEST}[stage]
        test = Test(deviations, last, pace, needs_fresh_node=stage is Stage.SLOW)
        self.player.learns_keys = True
        with suppress(TimeUpError, NewKeysError):
            with self._target.waiter.until(end if self.schedule.sent else math.inf):
                self.schedule.sent.update(dict.fromkeys(deviations))
                failed = self._culprit_search.play(test)
            if failed is None:
                self.schedule.advance(deviations, stage)
            elif self._target.command:
                self.player.learns_keys = False
                with self._target.waiter.until(last_end):
                    self._culprit_search.explain(failed)
            else:
                self.schedule.drop(deviations)
                self._target.start()
        return True
