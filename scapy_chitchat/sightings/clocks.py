# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out how far the clocks of several captures differ, and when one was set during its capture."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Collection, Iterator, Sequence
from statistics import median
from typing import TYPE_CHECKING, NamedTuple

from scapy_chitchat.net.text import one_line

if TYPE_CHECKING:
    from scapy_chitchat.sightings.endpoints import Direction

MILLISECOND = 10**6
"""Nanoseconds."""
SECOND = 1000 * MILLISECOND
"""Nanoseconds."""

SLIGHT = MILLISECOND // 20
"""The smallest difference of clocks that is corrected."""
SET = 50 * MILLISECOND
"""The largest drift of a clock between two comparisons. A clock that moved further was set."""
MOST_COMPARED = 50_000
"""The number of statements, the latest ones, that are compared."""
REPORTED = MILLISECOND // 10
"""The smallest difference of clocks that is reported."""


class Statement(NamedTuple):
    """A Syn or SynAck in one of several captures, with the heartbeat that it states for its sender."""

    capture: int
    time: int
    """The time by the clock of that capture."""
    direction: Direction
    heartbeat: int
    answered: int
    """The heartbeat in the Syn that a SynAck answers; 0 for a Syn."""


class ClockChange(NamedTuple):
    """A change in a clock's correction: from the time ``since`` on, subtract ``by`` more nanoseconds than before."""

    by: int
    since: int = 0


class Difference(NamedTuple):
    """The nanoseconds by which a pair's second clock is ahead of the first one (negative: behind), and since when."""

    ahead: float
    since: dict[int, int]
    """If one of the clocks was set: the time from which on the difference holds, by the clock of each capture."""


class Clocks:
    """Compares the clocks of several captures, and keeps the corrections for them."""

    def __init__(self, captures: Sequence[str]) -> None:
        """Begin without corrections. ``captures``: the names of the captures, for texts about corrected clocks."""
        self._captures = captures
        self.ahead: dict[int, int] = {}
        """The nanoseconds by which the clock of each capture is ahead of the first one's."""
        self.statements: deque[Statement] = deque(maxlen=MOST_COMPARED)
        """The statements since the last comparison."""
        self._most_ahead: dict[int, int] = {}
        self._least_ahead: dict[int, int] = {}
        self._steps: list[str] = []

    def compare(self) -> dict[int, ClockChange]:
        """Compare the clocks of the captures. Return how the corrections change, by the index of the capture."""
        by_pair = differences(self.statements)
        self.statements.clear()
        moved: dict[int, ClockChange] = {}
        apart = {pair: difference.ahead for pair, difference in by_pair.items()}
        for capture, ahead in ahead_of_first(apart, self.ahead).items():
            by = ahead - self.ahead.get(capture, 0)
            if abs(by) >= SLIGHT:
                since = max((difference.since.get(capture, 0) for difference in by_pair.values()), default=0)
                moved[capture] = ClockChange(by, since)
                self.ahead[capture] = ahead
                self._most_ahead[capture] = max(ahead, self._most_ahead.get(capture, ahead))
                self._least_ahead[capture] = min(ahead, self._least_ahead.get(capture, ahead))
        return moved

    def spread(self) -> int:
        """Return the nanoseconds between the clock that is most ahead and the clock that is most behind."""
        ahead = (0, *self.ahead.values())
        return max(ahead) - min(ahead)

    def set_during_capture(self, capture: int, by: int, frame: int) -> None:
        """Correct a capture's clock for ``frame`` and all later frames.

        ``by``: the nanoseconds by which the clock was set ahead just before this frame; negative: set back.
        """
        self.ahead[capture] = self.ahead.get(capture, 0) + by
        if len(self._steps) < 100:
            self._steps.append(f"{self._name(capture)}: clock set {_difference_text(by)} at frame {frame}, corrected")

    def out_of_order(self, capture: int, by: int, frame: int) -> None:
        """Report that frame ``frame`` is ``by`` nanoseconds older than those before it, as after ``mergecap -a``."""
        if len(self._steps) < 100:
            older = f"frame {frame} is {by / SECOND:,.1f} s older than those before it"
            self._steps.append(f"{self._name(capture)}: {older}: put the file in order with reordercap")

    def corrections(self) -> Iterator[str]:
        """Yield a line of text for each clock that was corrected, and for each frame that was out of order."""
        for capture, most in sorted(self._most_ahead.items()):
            least = self._least_ahead[capture]
            if max(abs(most), abs(least)) < REPORTED:
                continue
            shown = _difference_text(most)
            if most - least >= REPORTED and _difference_text(least) != shown:
                shown = f"{_difference_text(least)} to {shown}"
            yield f"{self._name(capture)}: clock {shown}, corrected"
        yield from self._steps

    def _name(self, capture: int) -> str:
        return one_line(self._captures[capture]) if capture < len(self._captures) else f"capture {capture + 1}"


def _difference_text(nanoseconds: int) -> str:
    size = abs(nanoseconds)
    text = f"{size / SECOND:,.1f} s" if size >= SECOND else f"{size / MILLISECOND:.1f} ms"
    return f"{text} {'behind' if nanoseconds < 0 else 'ahead'}"


def differences(statements: Collection[Statement]) -> dict[tuple[int, int], Difference]:
    """Return, for each pair of captures with common nodes, how far the second clock is ahead of the first.

    A SynAck is sent only once. If two captures have it, its times differ by the difference of the clocks and by the
    time that it travelled. The mean of both directions removes the travel time. If no SynAck is in both captures, Syns
    in one are compared with their answers in the other.
    """
    seen: dict[tuple[Direction, int], dict[int, int]] = defaultdict(dict)
    for statement in statements:
        seen[statement.direction, statement.heartbeat].setdefault(statement.capture, statement.time)
    common: dict[tuple[int, int], list[tuple[int, int, Direction]]] = defaultdict(list)
    answers: dict[tuple[int, int], list[int]] = defaultdict(list)
    for _, _, direction, heartbeat, answered in statements:
        if not answered:
            continue
        times = seen.pop((direction, heartbeat), {})
        asked = seen.get((direction.back, answered), {})
        for one, time in times.items():
            for other, other_time in times.items():
                if one < other:
                    common[one, other].append((time, other_time, direction))
            for other, other_time in asked.items():
                if one != other:
                    answers[other, one].append(time - other_time)
    found = {pair: _difference(pair, in_both) for pair, in_both in common.items()}
    for (one, other), later in answers.items():
        if one < other and (one, other) not in found and (other, one) in answers:
            found[one, other] = Difference((min(later) - min(answers[other, one])) / 2, {})
    return found


def _difference(pair: tuple[int, int], in_both: list[tuple[int, int, Direction]]) -> Difference:
    """Return how far the second clock of a pair of captures is ahead of the first.

    ``in_both``: for each datagram in both captures, its time in the first, its time in the second, and its Direction.
    """
    start = _first_after_step([other - time for time, other, _ in in_both])
    by_direction: dict[Direction, list[int]] = defaultdict(list)
    for time, other, direction in in_both[start:]:
        by_direction[direction].append(other - time)
    medians = [median(delays) for delays in by_direction.values()]
    # the clock was set between the last datagram before the step and the first one after it
    around = zip(pair, in_both[start - 1][:2], in_both[start][:2], strict=True)
    since = {capture: (before + after) // 2 for capture, before, after in around} if start else {}
    return Difference((min(medians) + max(medians)) / 2, since)


def _first_after_step(apart: Sequence[int]) -> int:
    """Return the index of the first datagram after one of two clocks was set; 0 if no clock was set.

    ``apart``: for each datagram, the difference between its times by the two clocks, in nanoseconds.
    """
    size = max(apart) - min(apart)
    if size < SET:
        return 0
    step = next(index for index, difference in enumerate(apart) if abs(difference - apart[0]) > size / 2)
    sides = apart[:step], apart[step:]
    # slow datagrams make single differences larger, but not all of them from one on
    return 0 if any(max(side) - min(side) > size / 4 for side in sides) else step


def ahead_of_first(by_pair: dict[tuple[int, int], float], known: dict[int, int]) -> dict[int, int]:
    """Return by how many nanoseconds the clock of each capture is ahead of the first capture's clock.

    ``by_pair``: how far the second clock of a pair of captures is ahead of the first. ``known``: the earlier result. It
    is kept for captures that are in no pair.
    """
    ahead: dict[int, int] = {}
    pairs = {**by_pair, **{(other, one): -apart for (one, other), apart in by_pair.items()}}
    while pairs:
        tied = {other: ahead[one] + round(apart) for (one, other), apart in pairs.items() if one in ahead}
        if not tied:
            first = min(one for one, _ in pairs)
            tied = {first: known.get(first, 0)}
        ahead = {**tied, **ahead}
        pairs = {pair: apart for pair, apart in pairs.items() if pair[1] not in ahead}
    return {**known, **ahead}
