# SPDX-License-Identifier: GPL-2.0-or-later
"""Finds the members that make a test fail. ``fails`` tests some of them; all together are known to fail."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Sequence
from typing import TypeVar

from scapy_chitchat.fuzz.findings.finding import MOST_CULPRITS

Member = TypeVar("Member")


def first_culprit(
    suspects: list[Member], fails: Callable[[list[Member]], bool], part_size: Callable[[list[Member]], int]
) -> Member:
    """Return the member that is left if one alone is to blame. That is a guess: it may not have been tested alone."""
    while len(suspects) > 1:
        size = part_size(suspects)
        suspects = suspects[:size] if fails(suspects[:size]) else suspects[size:]
    return suspects[0]


def fewest(suspects: Sequence[Member], fails: Callable[[list[Member]], bool]) -> list[Member]:
    """Return the earliest members that have failed together in the last test, or none if it takes too many."""
    needed: list[Member] = []
    while suspects and len(needed) < MOST_CULPRITS:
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
