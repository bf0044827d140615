# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the deviations of keys.py that make an application fail, with few gossip rounds and few restarts.

One test plays hundreds of members (playing.py). Their joining is tested first, which takes no round, and then the
whole life of each. A test that fails begins a *hunt*: parts of its members are played
until one *culprit* is left. The culprit is named only if a *plain* member, which has just the real keys, passes.

The first failure of a test hides all others. Deviations like a culprit would mostly show its bug again, so they are
tested last, together with random values.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from scapy_chitchat.fuzz.collection import Findings
from scapy_chitchat.fuzz.draw import Context, Draw
from scapy_chitchat.fuzz.finding import CampaignFinding
from scapy_chitchat.fuzz.keys import PLAIN, Deviation
from scapy_chitchat.fuzz.members import LifeStep, lives_of
from scapy_chitchat.fuzz.playing import Hit, Player, Test
from scapy_chitchat.fuzz.registry import KEYS
from scapy_chitchat.fuzz.startup import Startup
from scapy_chitchat.fuzz.target import Target

JOINING, LIVES, WHOLE, SLOW = range(4)
"""The stages of the planned tests. SLOW changes keys only after a timer of the application has seen them."""

MOST_WITHOUT_RESTART = 200
"""The most deviations for a node that the fuzzer cannot restart: it keeps all members."""

DRAWN = 500
"""How many deviations with random values are added at a time."""

MOST_CULPRITS = 3
"""The number of culprits of one key after which its other deviations are no longer planned."""

LONGEST_AGE = 10.0
"""The most seconds that a node has to run before a test, if a failure needs an older node."""


@dataclass
class Hunt:
    """The search for the culprit of one failure."""

    hit: Hit
    """The smallest test that has failed in this way."""
    suspects: list[Deviation]
    first: Hit
    """The first test that has."""
    is_careful: bool = False
    """True in the second attempt, with whole lives and a node as old as the first."""
    is_certain: bool = True
    """False if the culprit may not be among the suspects."""


class KeySearch:
    """Chooses the tests of the strategy ``keys``, and adds what they find to ``findings``."""

    def __init__(self, target: Target, start: Callable[[], None], findings: Findings, most: int | None) -> None:
        """``start``: starts a fresh target. ``most``: the number of deviations; None if time limits the campaign."""
        self.player = Player(target, start, findings.plan.seed)
        self.real = self.player.real
        self.tested_keys: dict[str, None] = {}
        """The real keys of which a deviation was sent."""
        self._target = target
        self._findings = findings
        self._draw = Draw(findings.plan.seed, Context())
        self._has_timer = most is None
        self._left = min(math.inf if most is None else most, math.inf if target.command else MOST_WITHOUT_RESTART)
        self._stages: dict[Deviation, int] = {}
        """The next stage of each deviation that is not finished."""
        self._known: set[Deviation] = set()
        self._sent: set[Deviation] = set()
        self._blamed: set[Deviation] = set()
        self._culprits: Counter[object] = Counter()
        self._hunts: dict[str, Hunt] = {}
        """By the group of the failure."""
        self._unconfirmed: list[CampaignFinding] = []
        """Findings whose further tries take rounds. They wait until all keys without a culprit are tested."""
        self._plain_passed: dict[LifeStep, float] = {}
        """For each step, the highest age of a node at which a plain member joined that passed the step."""
        self._last_step = LifeStep.CHECK
        """The last step that a plain member can pass."""
        self._add([PLAIN])
        self.player.on_keys = self._take_keys
        self.player.begin()

    @property
    def tested(self) -> int:
        """The number of deviations that were sent."""
        return len(self._sent)

    @property
    def unfinished(self) -> int:
        """The number of planned deviations that have not been through all stages. Random ones are not planned."""
        return sum(
            self._is_planned(each) and stage < SLOW for each, stage in self._stages.items() if each.part != "drawn"
        )

    @property
    def is_narrowing(self) -> bool:
        """True if a test has failed, and its culprit is not known yet."""
        return bool(self._hunts)

    def _take_keys(self, deviations: list[Deviation], has_changed: bool) -> None:
        """Plan the deviations from new keys. If the node has only now got them, repeat the earlier tests."""
        if has_changed and self._target.command:
            self._plain_passed.clear()
            self._stages.update((each, self._first_stage(each)) for each in self._sent - self._blamed)
        self._add([*deviations, *lives_of(self._target.context.receiver, self.real.values)])

    def _add(self, deviations: Iterable[Deviation]) -> None:
        for deviation in sorted(deviations, key=lambda each: (each.rank, each.is_later)):
            identity = deviation._replace(value=None) if deviation.life == "node-address" else deviation
            if self._left > 0 and identity not in self._known:
                self._known.add(identity)
                self._stages[deviation] = self._first_stage(deviation) if self._target.command else WHOLE
                self._left -= 1

    def _first_stage(self, deviation: Deviation) -> int:
        """Return the stage in which a deviation begins. Unusual lives get a test of their own if a hunt is slow."""
        if deviation.life == "slow":
            return SLOW
        if deviation.life:
            return WHOLE if self.player.is_start_quick and not self._target.check else LIVES
        return WHOLE if deviation.is_later else JOINING

    # --- what comes next ---

    def step(self, *, goes_on: bool) -> bool:
        """Run the next test. Return False if there is none. ``goes_on``: also those beyond the planned ones."""
        if hunt := min(self._hunts.values(), key=lambda each: len(each.suspects), default=None):
            self._continue_hunt(hunt)
            return True
        if self._unconfirmed and all(self._culprits[each.key] or stage == SLOW for each, stage in self._stages.items()):
            self._findings.confirm(self._unconfirmed.pop(0))
            return True
        test = self._next_test(goes_on)
        if test is None and goes_on and self.real.values:
            self._add(self.real.drawn(self._draw) for _ in range(DRAWN))
            test = self._next_test(goes_on)
        if test is None:
            return False
        if hit := self._play(test):
            self._take_hit(hit)
        else:
            self._advance(test)
        return True

    def _next_test(self, goes_on: bool) -> Test | None:
        """Return a test of the deviations that are least like a culprit, and of these the ones in the first stage.

        After the first hunt, the few unusual lives go first: further hunts among keys might take all the time.
        """
        next_stage = LIVES if self._blamed else JOINING
        places = {
            each: (self._culprits[_fault(each)], self._culprits[each.key], stage != next_stage, stage)
            for each, stage in self._stages.items()
            if self._is_planned(each) or each not in self._sent or (goes_on and self._has_timer)
        }
        if not places:
            return None
        best = min(places.values())
        chosen = sorted((each for each, place in places.items() if place == best), key=lambda each: each.rank)
        *_, stage = best
        last = LifeStep.SETTLE if stage == JOINING else LifeStep.CHECK
        has_timer = stage >= WHOLE and (self._has_timer or not self._target.command)
        return Test(_with_plain(chosen[: self.player.most_members]), min(last, self._last_step), has_timer)

    def _is_planned(self, deviation: Deviation) -> bool:
        return not self._culprits[_fault(deviation)] and self._culprits[deviation.key] < MOST_CULPRITS

    def _advance(self, test: Test) -> None:
        """Move the deviations of a planned test that has passed to their next stage."""
        for deviation in test.deviations:
            stage = self._stages.get(deviation)
            if stage == JOINING:
                self._stages[deviation] = WHOLE
            elif stage is not None and (test.last > LifeStep.SETTLE or test.last == self._last_step):
                del self._stages[deviation]
                if deviation.is_later and not deviation.life and test.has_timer and self._target.command:
                    self._stages[deviation._replace(life="slow")] = SLOW

    def _play(self, test: Test) -> Hit | None:
        planned = [each for each in test.deviations if each in self._stages and each.life != "slow"]
        self._sent.update(planned)
        self.tested_keys.update((each.key, None) for each in planned if each.key)
        hit = self.player.play(test)
        if PLAIN in test.deviations:
            age = hit.test.least_age if hit else max(test.least_age, self.player.last_test_age)
            for step in LifeStep:
                if step < hit.test.last if hit else step <= test.last:
                    self._plain_passed[step] = max(age, self._plain_passed.get(step, 0.0))
        return hit

    # --- hunts ---

    def _take_hit(self, hit: Hit, hunt: Hunt | None = None) -> None:
        """Begin or narrow the hunt for a failure, or name its culprit. ``hunt``: the one whose test has failed."""
        group = hit.failure.group
        self._findings.progress.failures += 1
        if hunt and hunt.hit.failure.group != group:
            hunt = None
        suspects = [each for each in hit.test.deviations if each != PLAIN]
        if not self._target.command:
            self._findings.save(self._finding(hit))
            self._blame(hit.test.deviations)
            self._target.start()
        elif len(hit.test.deviations) == 1:
            self._hunts.pop(group, None)
            self._conclude(hit, hunt)
        elif hunt or group not in self._hunts or len(suspects) < len(self._hunts[group].suspects):
            is_careful = bool(hunt and hunt.is_careful)
            self._hunts[group] = Hunt(
                hit,
                _likeliest_first(suspects, hit),
                hunt.first if hunt else hit,
                is_careful,
                not hunt or hunt.is_certain,
            )
            # without the members of earlier tests, a smaller case may not fail
            is_worth_saving = not (hit.earlier and self._findings.has(group))
            if is_worth_saving and not self._findings.has(group, with_cause=True):
                self._findings.save(self._finding(hit))
        else:  # the other hunt comes first
            self._hunts[group].suspects = _likeliest_first(suspects, hit)

    def _continue_hunt(self, hunt: Hunt) -> None:
        part = hunt.suspects[: self._part_size(hunt)]
        failed = hunt.hit.test
        test = failed._replace(
            deviations=part if len(part) == 1 else _with_plain(part),
            least_seconds=failed.least_seconds if failed.last > LifeStep.SETTLE else 0.0,
            least_age=min(failed.least_age, LONGEST_AGE) if hunt.is_careful else 0.0,
        )
        if hit := self._play(test) if part else None:
            self._take_hit(hit, hunt)
            return
        hunt.suspects = hunt.suspects[len(part) :]
        if not hunt.suspects:
            del self._hunts[hunt.hit.failure.group]
            self._lose(hunt)

    def _part_size(self, hunt: Hunt) -> int:
        """Return how many suspects to play next: half of them, or fewer if a failure costs a slow restart."""
        suspects, test = hunt.suspects, hunt.hit.test
        restart = 0.0 if self.player.is_start_quick else self._target.start_seconds
        seconds = max(test.least_seconds if test.last > LifeStep.SETTLE else 0.0, restart / 30, 0.01)
        size = max(1, int(len(suspects) * seconds / (2 * seconds + restart)))
        likeliest = sum((each.rank, each.is_later) == (suspects[0].rank, suspects[0].is_later) for each in suspects)
        return min(size, likeliest)

    def _lose(self, hunt: Hunt) -> None:
        """Go on after no suspect has failed alone: once more and carefully, or else try the whole case again."""
        hit = hunt.hit
        if not hunt.is_certain:
            return
        if not hunt.is_careful:
            last = min(max(hit.test.last, LifeStep.TIMER), self._last_step)
            members = [each for each in dict.fromkeys([*hit.test.deviations, *hit.earlier]) if each not in self._blamed]
            careful = Test(members, last, True, hit.test.least_seconds, min(hit.test.least_age, LONGEST_AGE))
            if again := self._play(careful):
                hunt = Hunt(hit, [], hunt.first, is_careful=True)
                self._take_hit(again._replace(test=again.test._replace(has_timer=True)), hunt)
                return
        self._blame(
            [each for each in hit.test.deviations if each != PLAIN or len(hit.test.deviations) == 1], alike=False
        )
        if finding := self._findings.has(hit.failure.group, with_cause=False):
            self._findings.confirm(finding)

    def _conclude(self, hit: Hit, hunt: Hunt | None) -> None:
        """Report the failure of a single member, with the cause that the same test without its deviation proves."""
        (culprit,) = hit.test.deviations
        without = Test(
            [PLAIN], hit.test.last, hit.test.has_timer, hit.test.least_seconds, min(hit.keys_age, LONGEST_AGE)
        )
        is_plain_innocent = (
            culprit.life == "only-key" or self._plain_passed.get(without.last, -1.0) >= without.least_age - 0.5
        )
        if culprit != PLAIN and not is_plain_innocent:
            control = self._play(without)
            if control and control.failure.group == hit.failure.group:
                self._target.startup.least_age = max(self._target.startup.least_age, _needed_age(control, self._target))
                hit, culprit = control, PLAIN
            elif control:
                self._take_hit(control)
        if culprit == PLAIN:
            self._conclude_plain(hit)
            return
        finding = self._finding(hit)
        if hunt and hunt.is_careful:
            finding.startup.least_age = max(finding.startup.least_age, hit.test.least_age)
        can_wait = hit.waits > 1 and self.player.is_start_quick and not self._findings.plan.stop_on_first
        if self._findings.save(finding, is_settled=not can_wait) and can_wait:
            self._unconfirmed.append(finding)
        if hit.earlier and not finding.reproduced and finding.tries:
            self._findings.withdraw(finding)  # a member of an earlier test was to blame
            self._findings.save(self._finding(hunt.first if hunt else hit))
            self._lose(Hunt(hit, [], hunt.first if hunt else hit, is_careful=bool(hunt and hunt.is_careful)))
            return
        if culprit.life == "only-key":
            self._leave_out(culprit.key)
        else:
            self._blame([culprit])
        if finding.fails and self._findings.plan.stop_on_first:
            self._drop_hunts()

    def _drop_hunts(self) -> None:
        """Give up all hunts, and the findings for which they have no cause yet."""
        for group in self._hunts:
            if finding := self._findings.has(group, with_cause=False):
                self._findings.withdraw(finding)
        self._hunts.clear()

    def _conclude_plain(self, hit: Hit) -> None:
        """Report that a plain member makes the node fail, unless it fails without any. Then hunt for the key."""
        idle = self.player.play(hit.test._replace(deviations=[], least_age=min(hit.test.least_age, LONGEST_AGE)))
        fails_alone = idle is not None and idle.failure.group == hit.failure.group
        if fails_alone and hit.failure.kind in ("slow", "growth"):
            self.player.checks_costs = False
            if finding := self._findings.has(hit.failure.group, with_cause=False):
                self._findings.withdraw(finding)
            return
        self._findings.save(self._finding(hit._replace(members=[]) if fails_alone else hit), is_settled=True)
        if hit.test.last is LifeStep.JOIN:
            self._stages.clear()
            self._left = 0
        self._last_step = LifeStep(max(hit.test.last - 1, 0))
        self._hunts = {group: hunt for group, hunt in self._hunts.items() if hunt.hit.test.last < hit.test.last}
        if len(self.real.values) > 1 and not fails_alone:
            alone = [Deviation(key, value, life="only-key") for key, value in self.real.values.items()]
            self._hunts[hit.failure.group] = Hunt(hit, alone, hit, is_certain=False)

    def _blame(self, culprits: Iterable[Deviation], *, alike: bool = True) -> None:
        """Never play these deviations again. ``alike``: also put off the deviations that are like them."""
        culprits = set(culprits)
        self._blamed |= culprits
        for culprit in culprits:
            self._stages.pop(culprit, None)
            if alike:
                self._culprits.update((culprit.key, _fault(culprit)))
        keys = {culprit.key for culprit in culprits if alike}
        for hunt in self._hunts.values():
            left = [each for each in hunt.suspects if each not in culprits and each.key not in keys]
            hunt.suspects, hunt.is_certain = left, hunt.is_certain and len(left) == len(hunt.suspects)

    def _leave_out(self, key: str) -> None:
        """Go on without a real key that makes the node fail, and without those like it: they would hide all else."""
        left_out = self.real.leave_out(key)
        self._last_step, self._left = LifeStep.CHECK, self._left or (math.inf if self._has_timer else 0)
        self._blamed.update(each for each in self._known if each.key in left_out)
        self._stages = {
            each: self._first_stage(each) for each in self._known - self._blamed if each.life != "node-address"
        }

    def _finding(self, hit: Hit) -> CampaignFinding:
        finding = self._findings.new(hit.failure, KEYS, 0, hit.messages, hit.context)
        dies = hit.test.last >= LifeStep.DEATH
        finding.deviations = {member.id.node_id: member.deviation.described(dies=dies) for member in hit.members}
        finding.waits, finding.node_keys = hit.waits, hit.node_keys
        startup = self._target.startup
        finding.startup = Startup(dict(startup.late_keys), startup.least_age)
        finding.unfinished = len(hit.members) > 1
        if len(hit.members) == 1 and not hit.failure.has_own_place:
            finding.subject = hit.members[0].deviation.subject
        return finding


def _with_plain(deviations: Iterable[Deviation]) -> list[Deviation]:
    """Return the deviations with a plain member first, so that a smaller case of them can prove a cause."""
    listed = list(deviations)
    if any(each.life == "only-key" for each in listed):
        return listed
    return list(dict.fromkeys([PLAIN, *listed]))


def _fault(deviation: Deviation) -> object:
    """Return what a deviation shares with those that most likely meet the same bug."""
    return deviation.key, deviation.part, deviation.fault, deviation.life in ("", "slow") or deviation.life


def _likeliest_first(suspects: list[Deviation], hit: Hit) -> list[Deviation]:
    """Return the suspects that have deviated by the time of a failure, the likeliest ones first."""
    if hit.test.last < LifeStep.CHANGE:
        suspects = [each for each in suspects if not each.is_later] or suspects
    return sorted(suspects, key=lambda each: (each.is_later != (hit.test.last is LifeStep.CHANGE), each.rank))


def _needed_age(hit: Hit, target: Target) -> float:
    """Return the age of the node that a test has waited for; 0 if it was fresh anyway."""
    return hit.test.least_age if hit.test.least_age > target.ready_age + 0.5 else 0.0
