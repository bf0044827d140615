# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the members that make a test fail. ``fails`` tests some of them; all together are known to fail."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Sequence
from typing import TypeVar

from scapy_chitchat.fuzz.findings.finding import MAX_CULPRITS

Member = TypeVar("Member")

QUICK_START = 1.0
"""Seconds up to which a start costs less than a doubt about which member made the node fail."""


def first_culprit(
    suspects: list[Member],
    fails: Callable[[list[Member]], bool],
    test_seconds: float,
    start_seconds: float,
    odds: Callable[[Member], object] = lambda member: 0,
) -> Member:
    """Return the member that is left if one alone is to blame. That is a guess: it may not have been tested alone.

    A node that starts slowly gets one part of the suspects after the other, until it fails. A part that passes then
    costs ``test_seconds``, and one that fails a start, too, so the parts are smaller than half by that ratio. The
    likeliest suspects come first, and a part has only members with the same ``odds``.
    """
    restart = 0.0 if start_seconds < QUICK_START else start_seconds
    share = test_seconds / (test_seconds + test_seconds + restart) if restart else 1 / 2
    while len(suspects) > 1:
        alike = sum(odds(each) == odds(suspects[0]) for each in suspects)
        size = max(1, min(round(share * len(suspects)), alike))
        suspects = suspects[:size] if fails(suspects[:size]) else suspects[size:]
    return suspects[0]


def joint_culprits(suspects: Sequence[Member], fails: Callable[[list[Member]], bool]) -> list[Member]:
    """Return the earliest members that have failed together in the last test, or none if it takes too many."""
    needed: list[Member] = []
    while suspects and len(needed) < MAX_CULPRITS:
        last = _end_of_failing_start(suspects, needed, fails)
        needed, suspects = [suspects[last], *needed], suspects[:last]
        if fails(needed):
            return needed
    return []


def _end_of_failing_start(
    suspects: Sequence[Member], needed: list[Member], fails: Callable[[list[Member]], bool]
) -> int:
    """Return the place of the first suspect that fails together with those before it and the ``needed`` members."""
    return bisect_left(range(len(suspects) - 1), True, key=lambda place: fails([*suspects[: place + 1], *needed]))
