# SPDX-License-Identifier: GPL-2.0-or-later
"""Describes a test of the ``keys`` strategy, and how it failed. member_player.py runs it.

The most important setting of a test is its *wait*: how long the application gets to react after each step. A passing
test has to sit through all of its waits, so we use the shortest one that is likely to work. There are three sizes:

    QUICK_WAIT                  0.3 s    for an application that reacts as soon as its members change
    TIMER_WAIT                  3.2 s    for one that polls its members every few seconds
    delayed_failures.SLOWEST   10.5 s    for the slowest one that we support
"""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from scapy_chitchat.fuzz.failures.failure import Failure
from scapy_chitchat.fuzz.strategies.deviations import Deviation
from scapy_chitchat.fuzz.strategies.draw import Context
from scapy_chitchat.fuzz.strategies.keys import MadeUpMember
from scapy_chitchat.fuzz.strategies.life_kinds import LifeStep
from scapy_chitchat.fuzz.strategies.registry import CaseMessages

QUICK_WAIT = 0.3
"""The wait for an application that reacts at once. If it is too short, a failure is blamed on the next step."""

TIMER_WAIT = 3.2
"""The wait for an application that polls its members. It catches timers of up to 5 s even though it is shorter,
because what a step changes stays visible during the next one. Making it longer slows down most tests."""

TIMER_WAIT_AFTER_LIVE = 5.2
"""Replaces TIMER_WAIT after the LIVE step, so that a 5 s timer fires before the next step changes any keys."""

SHORT_TIMER_WAIT = 1.2
"""Allows for a timer that fires every second. It's also the shortest wait after DEATH when we repeat a failure at that
step: we don't know exactly when a node considers the members dead, so a lag of 0 doesn't rule out a timer."""

LAG_MARGIN = 2
"""To reproduce a failure, wait this many times as long as it took to appear. On average a timer is half over when a
step is sent, so a lower factor would often miss it. A higher one slows down every test that passes."""

AGE_TOLERANCE = 1.0
"""Nodes whose ages differ by up to this many seconds count as equally old, since probing alone can take that long."""


def death_wait_for(failed_step: LifeStep) -> float:
    """Return the ``death_wait`` for a quick test that repeats a failure at this step."""
    return SHORT_TIMER_WAIT if failed_step is LifeStep.DEATH else 0.0


class NewKeysError(Exception):
    """The node has just set new keys, which the members of the running test don't have. The test must be redone."""


class Checks(NamedTuple):
    """Which optional symptoms count as a failure. A crash or a hang always counts."""

    costs: bool = True
    """Whether excessive CPU or memory use counts. False if the node shows it even without members."""
    while_live: bool = True
    """Whether the user's check has to pass while members are live. False if requests get routed to them."""


class Test(NamedTuple):
    """A set of members that go through their life cycle together."""

    deviations: Sequence[Deviation]
    """One for each member."""
    last_step: LifeStep
    wait: float
    """Seconds that the application gets to react after each step."""
    min_age: float = 0.0
    """How many seconds the node must have been running before the test begins."""
    needs_fresh_node: bool = False
    """True if the node must not know any members from earlier tests, even if it is slow to restart."""
    checks: Checks = Checks()
    keys: Mapping[str, str] | None = None
    """The real keys to give the members. None means the latest ones, and that new keys interrupt the test."""
    death_wait: float = 0.0
    """Replaces ``wait`` from the DEATH step on, if it is longer."""

    def wait_after(self, step: LifeStep) -> float:
        """Return how many seconds the application gets after a particular step."""
        if step is LifeStep.LIVE and self.wait >= TIMER_WAIT:
            return max(self.wait, TIMER_WAIT_AFTER_LIVE)
        if step >= LifeStep.DEATH:
            return max(self.wait, self.death_wait)
        return self.wait

    def covers(self, other: Test) -> bool:
        """Return True if this test gives a bug at least as good a chance to appear as the other one does."""
        is_as_long = self.last_step >= other.last_step and self.wait >= other.wait
        is_as_long_after_death = self.wait_after(LifeStep.DEATH) >= other.wait_after(LifeStep.DEATH)
        is_as_old = self.min_age >= other.min_age - AGE_TOLERANCE
        return is_as_long and is_as_long_after_death and is_as_old and self.keys == other.keys


class FailedTest(NamedTuple):
    """A test in which the node failed, with everything that we need to reproduce it."""

    failure: Failure
    test: Test
    """The test as it actually ran: ``last_step`` is the step that failed, and the age and keys are filled in."""
    members: list[MadeUpMember]
    """The member for each of the test's deviations."""
    messages: CaseMessages
    final_wait: float
    """How many seconds a replay should wait after the last message."""
    seconds: float
    """The time from the first message to the failure."""
    lag: float
    """How many seconds into the last step's wait the failure appeared."""
    earlier: list[Deviation]
    """The members that earlier tests had left in the node."""
    context: Context
    node_keys: dict[str, str]
    """The node's own keys when the test began."""
