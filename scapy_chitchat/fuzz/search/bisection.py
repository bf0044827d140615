# SPDX-License-Identifier: GPL-2.0-or-later
"""Two ways to find the members that make a test fail.

Both are given suspects that are known to fail together, and a ``fails`` function that runs a test with some of them.
"""

from bisect import bisect_left
from collections.abc import Callable, Sequence

from scapy_chitchat.fuzz.findings.finding import MAX_CULPRITS

QUICK_START = 1.0
"""A node that starts in fewer seconds than this is restarted for every test. Reusing a node saves time, but leaves some
doubt about whether the members of an earlier test caused a failure."""


def first_culprit[Member](
    suspects: list[Member],
    fails: Callable[[list[Member]], bool],
    test_seconds: float,
    start_seconds: float,
    likelihood: Callable[[Member], object] = lambda member: 0,
) -> Member:
    """Return the culprit, assuming that there is only one. It may not have been tested alone, so it is just a guess.

    Put the likeliest ``suspects`` first. Those with the same ``likelihood`` as the first one are tested before the
    rest, and never together with them.
    """
    fraction = _split_fraction(test_seconds, start_seconds)
    while len(suspects) > 1:
        top_likelihood = likelihood(suspects[0])
        equally_likely = sum(likelihood(suspect) == top_likelihood for suspect in suspects)
        size = min(round(fraction * len(suspects)), equally_likely)
        size = max(1, size)
        tested, rest = suspects[:size], suspects[size:]
        suspects = tested if fails(tested) else rest
    return suspects[0]


def _split_fraction(test_seconds: float, start_seconds: float) -> float:
    """Return the fraction of the suspects to include in each test.

    A node that is slow to start is reused until it fails, so a failing test costs a restart and a passing one doesn't.
    It then pays to test fewer than half, so that most tests pass. With 1 s per test and 8 s per start, we test a tenth.
    """
    if start_seconds < QUICK_START:
        return 1 / 2
    return test_seconds / (2 * test_seconds + start_seconds)


def joint_culprits[Member](suspects: Sequence[Member], fails: Callable[[list[Member]], bool]) -> list[Member]:
    """Return up to MAX_CULPRITS members that have just failed together, or an empty list if it takes more.

    The last member of the shortest failing prefix must be needed, or a shorter prefix would have failed. We keep that
    member in all further tests, and search the members before it for the next one.
    """
    needed: list[Member] = []
    while suspects and len(needed) < MAX_CULPRITS:
        index = _end_of_shortest_failing_prefix(suspects, needed, fails)
        needed = [suspects[index], *needed]
        suspects = suspects[:index]
        if fails(needed):
            return needed
    return []


def _end_of_shortest_failing_prefix[Member](
    suspects: Sequence[Member], needed: list[Member], fails: Callable[[list[Member]], bool]
) -> int:
    """Return the index of the first suspect that fails together with those before it and the ``needed`` members."""

    def prefix_fails(index: int) -> bool:
        return fails([*suspects[: index + 1], *needed])

    # The full list is known to fail, so the last index needs no test. bisect_left returns it if all others pass.
    return bisect_left(range(len(suspects) - 1), True, key=prefix_fails)
