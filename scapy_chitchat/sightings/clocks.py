# SPDX-License-Identifier: GPL-2.0-or-later
"""Find out how far the clocks of several captures differ, and when one was set during its capture."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from math import inf
from statistics import median
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from scapy_chitchat.capture.files.rotated import series_of
from scapy_chitchat.util.text import counted, one_line

if TYPE_CHECKING:
    from scapy_chitchat.sightings.endpoints import Direction

MILLISECOND = 10**6
"""Nanoseconds."""
SECOND = 1000 * MILLISECOND
"""Nanoseconds."""

TOLERANCE = MILLISECOND // 20
"""The smallest difference of clocks that is corrected."""
MAX_DRIFT = 50 * MILLISECOND
"""The largest drift of a clock between two comparisons. A clock that moved further was set."""
MAX_HANDSHAKES = 25_000
"""The number of exchanges, the latest ones, that a capture whose clock is far ahead can still be compared with."""
_ENOUGH = 20
"""The number of datagrams in two captures that are compared even if all have the same direction."""
MIN_REPORTED = MILLISECOND // 10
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


class _SharedDatagram(msgspec.Struct):
    """A datagram that both captures of a pair have, with its time by the clock of each."""

    in_first: int
    in_second: int
    direction: Direction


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
    """Compares the clocks of several captures, and keeps the corrections for them.

    If two captures have a Syn or SynAck, its times differ by the difference of the clocks and by the time that it
    travelled. The mean of both directions removes the travel time. If none is in both captures, Syns in one are
    compared with their answers in the other.
    """

    def __init__(self, captures: Sequence[str]) -> None:
        """Begin without corrections. ``captures``: the names of the captures, for texts about corrected clocks."""
        self._captures = captures
        self.ahead: dict[int, int] = {}
        """The nanoseconds by which the clock of each capture is ahead of the first one's."""
        self.compared: set[int] = set()
        """The captures whose clocks were compared with another."""
        self.released: dict[int, int] = {}
        """For each capture with released messages: how many had begun by then. Later ones adapt to earlier ones."""
        self._newest: dict[object, int] = {}
        """The capture that began last, of each series of rotated files."""
        self._inherited: dict[int, int] = {}
        self.too_late: Counter[int] = Counter()
        """The number of messages of each capture that were skipped, because later ones had been released."""
        self._exchanges: dict[tuple[Direction, int], list[Statement]] = {}
        """The statements by the direction and the heartbeat of the Syn."""
        self._older: dict[tuple[Direction, int], list[Statement]] = {}
        self._in_both: dict[tuple[int, int], list[_SharedDatagram]] = {}
        self._answers: dict[tuple[int, int], int] = {}
        """The least time from a Syn in one capture to its answer in another."""
        self._most_ahead: dict[int, int] = {}
        self._least_ahead: dict[int, int] = {}
        self._steps: list[str] = []

    def begin(self, capture: int) -> None:
        """Note that a capture begins. A rotated file probably has the clock of the one before."""
        series = series_of(self._captures[capture]) if capture < len(self._captures) else capture
        if ahead := self.ahead.get(self._newest.get(series, capture)):
            self.ahead[capture] = self._inherited[capture] = ahead
        self._newest[series] = capture

    def add(self, statement: Statement) -> None:
        """Note a Syn or SynAck, and how its time differs from those of the same exchange in other captures."""
        direction, heartbeat, answered = statement.direction, statement.heartbeat, statement.answered
        key = (direction.back, answered) if answered else (direction, heartbeat)
        if len(self._exchanges) >= MAX_HANDSHAKES:
            self._older, self._exchanges = self._exchanges, {}
        exchange = self._exchanges.get(key) or self._older.get(key) or self._exchanges.setdefault(key, [])
        for other in (each for each in exchange if each.capture != statement.capture):
            if bool(other.answered) != bool(answered):
                syn, answer = (other, statement) if answered else (statement, other)
                pair = syn.capture, answer.capture
                self._answers[pair] = min(answer.time - syn.time, self._answers.get(pair, answer.time - syn.time))
            elif other.heartbeat == heartbeat:
                one, two = (other, statement) if other.capture < statement.capture else (statement, other)
                in_both = self._in_both.setdefault((one.capture, two.capture), [])
                in_both.append(_SharedDatagram(one.time, two.time, direction))
        if len(exchange) < _ENOUGH:
            exchange.append(statement)

    def _differences(self) -> dict[tuple[int, int], Difference]:
        """Return, for each pair of captures with new common exchanges, how far the second clock is ahead."""
        found = {}
        for (one, other), later in self._answers.items():
            if one < other and (other, one) in self._answers and (one, other) not in self._in_both:
                found[one, other] = Difference((later - self._answers[other, one]) / 2, {})
        self._answers.clear()
        for pair, in_both in self._in_both.items():
            known = self.ahead.get(pair[1], 0) - self.ahead.get(pair[0], 0) if self.compared.issuperset(pair) else None
            if in_both and (difference := _difference(pair, in_both, known)):
                found[pair] = difference
                in_both.clear()
        return found

    def compare(self) -> dict[int, ClockChange]:
        """Compare the clocks of the captures. Return how the corrections change, by the index of the capture."""
        by_pair = self._differences()
        moved: dict[int, ClockChange] = {}
        apart = {pair: difference.ahead for pair, difference in by_pair.items()}
        for capture, ahead in ahead_of_first(apart, self.ahead, self.released).items():
            by = ahead - self.ahead.get(capture, 0)
            if abs(by) >= TOLERANCE:
                since = max((difference.since.get(capture, 0) for difference in by_pair.values()), default=0)
                moved[capture] = ClockChange(by, since)
                self.ahead[capture] = ahead
                self._most_ahead[capture] = max(ahead, self._most_ahead.get(capture, ahead))
                self._least_ahead[capture] = min(ahead, self._least_ahead.get(capture, ahead))
        self.compared.update(*by_pair)
        return moved

    def spread(self) -> int:
        """Return the nanoseconds between the clock that is most ahead and the clock that is most behind."""
        ahead = (0, *self.ahead.values())
        return max(ahead) - min(ahead)

    def correct_jump(self, capture: int, by: int, frame: int) -> None:
        """Correct a capture's clock for ``frame`` and all later frames.

        ``by``: the nanoseconds by which the clock was set ahead just before this frame; negative: set back.
        """
        self.ahead[capture] = self.ahead.get(capture, 0) + by
        if len(self._steps) < 100:
            jump = f"{'back' if by < 0 else 'forward'} {_size_text(by)}"
            self._steps.append(f"{self._name(capture)}: the clock jumped {jump} at frame {frame} (corrected)")

    def out_of_order(self, capture: int, by: int, frame: int) -> None:
        """Report that frame ``frame`` is ``by`` nanoseconds older than those before it, as after ``mergecap -a``."""
        if len(self._steps) < 100:
            older = f"frame {frame} is {by / SECOND:,.1f} s older than the frames before it"
            self._steps.append(f"{self._name(capture)}: {older}; sort the file with reordercap")

    def corrections(self) -> Iterator[str]:
        """Yield a line of text for each clock that was corrected, and for each frame that was out of order."""
        for capture, most in sorted(self._most_ahead.items()):
            least = self._least_ahead[capture]
            before = self._inherited.get(capture)
            if max(abs(each - (before or 0)) for each in (most, least)) < (MAX_DRIFT if before else MIN_REPORTED):
                continue
            shown = _difference_text(most)
            if most - least >= MIN_REPORTED and _difference_text(least) != shown:
                shown = f"between {_difference_text(least)} and {shown}"
            line = f"{self._name(capture)}: the clock is {shown} (corrected)"
            if capture in self.too_late:
                skipped = counted(self.too_late[capture], "message")
                line += f"; {skipped} at the start had to be skipped, so shift its timestamps with editcap -t"
            yield line
        yield from self._steps

    def _name(self, capture: int) -> str:
        return one_line(self._captures[capture]) if capture < len(self._captures) else f"capture {capture + 1}"


def _size_text(nanoseconds: int) -> str:
    size = abs(nanoseconds)
    return f"{size / SECOND:,.1f} s" if size >= SECOND else f"{size / MILLISECOND:.1f} ms"


def _difference_text(nanoseconds: int) -> str:
    return f"{_size_text(nanoseconds)} {'behind' if nanoseconds < 0 else 'ahead'}"


def _difference(pair: tuple[int, int], in_both: list[_SharedDatagram], known: int | None) -> Difference | None:
    """Return how far the second clock of a pair of captures is ahead of the first; None if more datagrams are needed.

    ``in_both``: the datagrams that both captures have.
    ``known``: the earlier result. On a slow link, it holds as long as no datagram arrives before it was sent.
    """
    start = _first_after_step([each.in_second - each.in_first for each in in_both])
    by_direction: dict[Direction, list[int]] = defaultdict(list)
    for each in in_both[start:]:
        by_direction[each.direction].append(each.in_second - each.in_first)
    if known is not None and len(in_both) < _ENOUGH and not any(each.back in by_direction for each in by_direction):
        return None
    least, *_, most = sorted([median(delays) for delays in by_direction.values()] * 2)
    if known is not None and most - least > MAX_DRIFT and least - TOLERANCE <= known <= most + TOLERANCE:
        return Difference(known, {})
    # the clock was set between the last datagram before the step and the first one after it
    before, after = in_both[start - 1], in_both[start]
    times = (before.in_first + after.in_first) // 2, (before.in_second + after.in_second) // 2
    since = dict(zip(pair, times, strict=True)) if start else {}
    return Difference((least + most) / 2, since)


def _first_after_step(apart: Sequence[int]) -> int:
    """Return the index of the first datagram after one of two clocks was set; 0 if no clock was set.

    ``apart``: for each datagram, the difference between its times by the two clocks, in nanoseconds.
    """
    size = max(apart) - min(apart)
    step = next((index for index, difference in enumerate(apart) if abs(difference - apart[0]) > size / 2), 0)
    if size < MAX_DRIFT or not step:
        return 0
    sides = apart[:step], apart[step:]
    # slow datagrams make single differences larger, but not all of them from one on
    return 0 if any(max(side) - min(side) > size / 4 for side in sides) else step


def ahead_of_first(
    by_pair: dict[tuple[int, int], float], known: dict[int, int], ranks: dict[int, int]
) -> dict[int, int]:
    """Return by how many nanoseconds the clock of each capture is ahead of the first capture's clock.

    ``by_pair``: how far the second clock of a pair of captures is ahead of the first. ``known``: the earlier result. It
    is kept for captures that are in no pair, and for the one with the lowest of the ``ranks`` among those that are.
    """
    ahead: dict[int, int] = {}
    pairs = {**by_pair, **{(other, one): -apart for (one, other), apart in by_pair.items()}}
    while pairs:
        tied = {other: ahead[one] + round(apart) for (one, other), apart in pairs.items() if one in ahead}
        if not tied:
            _, first = min((ranks.get(one, inf), one) for one, _ in pairs)
            tied = {first: known.get(first, 0)}
        ahead = {**tied, **ahead}
        pairs = {pair: apart for pair, apart in pairs.items() if pair[1] not in ahead}
    return {**known, **ahead}
