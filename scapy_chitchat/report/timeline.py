# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the data for the report's main chart, a state timeline with one row per member.

analysis/conditions decides what each member's condition was. This module only chooses the rows, and how each span
*looks*. A look is the name of a colour in page.css, and has an entry in the legend.
"""

from collections.abc import Iterator
from itertools import groupby
from typing import Literal, NamedTuple

import msgspec

from scapy_chitchat.analysis.conditions import MemberHistory, Members, Restart
from scapy_chitchat.analysis.conditions.status import Condition, Status
from scapy_chitchat.diagnosis.problem import duration
from scapy_chitchat.util.text import counted, natural_order, short, short_names
from scapy_chitchat.util.times import Clock, Place
from scapy_chitchat.util.units import SECOND

MAX_ROWS = 80
"""The maximum number of rows. Members in trouble are the last to be left out."""
MAX_BARS = 200
"""The maximum number of bars, and of restarts, in one row. The shortest harmless ones are left out first."""
_SHORT_NAME = 28
_TIME_TO_APPEAR = 5 * SECOND
"""How long the nodes that are already running may take to show up in a capture."""

Look = Literal[
    "healthy",
    "routine",
    "retired",
    "unknown",
    "harmless",
    "degraded",
    "not-ready",
    "stalled",
    "gone",
    "gone-warning",
    "cut-off",
    "majority",
    "side-a",
    "side-b",
    "side-c",
]

_MEANINGS: dict[Look, str] = {
    "gone": "no heartbeat",
    "gone-warning": "no heartbeat (a warning)",
    "stalled": "process frozen",
    "majority": "partition",
    "side-a": "partition",
    "side-b": "partition",
    "side-c": "partition",
    "cut-off": "out of contact",
    "not-ready": "running, but can't serve",
    "degraded": "running, with a fault",
    "harmless": "too brief to matter",
    "unknown": "the capture can't tell",
    "healthy": "",
    "routine": "routine",
    "retired": "no longer a member",
}
"""What the legend says about each look, in the order of its entries."""
_CONDITIONS = list(Condition)
_SIDE_LOOKS: tuple[Look, ...] = ("side-a", "side-b", "side-c")
_TROUBLE_LOOKS: dict[Condition, Look] = {
    Condition.GONE: "gone",
    Condition.STALLED: "stalled",
    Condition.CUT_OFF: "cut-off",
    Condition.NOT_READY: "not-ready",
}
_CALM_LOOKS: dict[Condition, Look] = {
    Condition.HEALTHY: "healthy",
    Condition.STARTING: "routine",
    Condition.RESTARTING: "routine",
    Condition.STOPPING: "routine",
    Condition.RETIRED: "retired",
    Condition.UNKNOWN: "unknown",
}


def look_of(status: Status) -> Look:
    """Return how to draw a status. Only trouble gets a strong colour."""
    if not status.is_trouble:
        return _CALM_LOOKS.get(status.condition, "harmless")
    if status.is_majority:
        return "majority"
    if status.side is not None:
        return _SIDE_LOOKS[status.side % len(_SIDE_LOOKS)]
    if status.condition is Condition.GONE and status.severity == "warning":
        return "gone-warning"
    return _TROUBLE_LOOKS.get(status.condition, "degraded")


class Bar(msgspec.Struct):
    """A period in which a member's status stayed the same."""

    since: Place
    until: Place
    length: str
    totals: dict[str, str]
    """How long each part of the label applied without a break, which may be for several bars."""
    look: Look
    label: str
    detail: str
    is_trouble: bool


class RestartMark(msgspec.Struct):
    """The start of a member's next generation."""

    time: Place
    is_trouble: bool


class Row(msgspec.Struct):
    """The history of one member."""

    name: str
    short_name: str
    """For where the name is too long."""
    bars: list[Bar]
    restarts: list[RestartMark]
    has_joined: bool
    """Whether it only appeared well after the start of the chart."""
    outcome: str
    """Its status at the end and its number of restarts, which go next to the row."""
    ends_in_trouble: bool


class LegendEntry(msgspec.Struct):
    """The labels that have one look, and what they have in common."""

    look: Look | Literal["restart", "bad-restart"]
    labels: str
    meaning: str


class Timeline(msgspec.Struct):
    """The chart of the members over time."""

    range: tuple[Place, Place]
    """The ends of the time axis, which the other time charts share."""
    rows: list[Row]
    legend: list[LegendEntry]
    left_out: int
    """The number of members without a row."""
    left_out_in_trouble: int
    """How many of those were in trouble at some point."""


class _Stretch(NamedTuple):
    """The part of a span that is within the chart."""

    since: int
    until: int
    status: Status


class _VisibleHistory(NamedTuple):
    """The part of a member's history that is within the chart."""

    node_id: str
    stretches: list[_Stretch]
    restarts: list[Restart]
    has_joined: bool
    final_status: Status

    @property
    def has_own_trouble(self) -> bool:
        """Whether it was ever in trouble, other than by being on the majority's side of a partition."""
        if any(restart.is_trouble for restart in self.restarts):
            return True
        return any(status.is_trouble and not status.is_majority for _, _, status in self.stretches)


def timeline(members: Members, start: int, end: int, clock: Clock) -> Timeline:
    """Return the chart of a cluster's members from ``start`` to ``end``, in nanoseconds since 1970."""
    histories = [_history(member, start, end) for member in members.by_name.values()]
    histories = sorted(filter(_is_worth_a_row, histories), key=_most_important_first)
    drawn = sorted(histories[:MAX_ROWS], key=_top_to_bottom)
    left_out = histories[MAX_ROWS:]
    names = [short(history.node_id) for history in drawn]
    short_forms = short_names(names, _SHORT_NAME)
    return Timeline(
        range=(clock.place(start), clock.place(end)),
        rows=[_row(history, name, short_forms[name], clock) for history, name in zip(drawn, names, strict=True)],
        legend=list(_legend(drawn, min_length=(end - start) // 500)),
        left_out=len(left_out),
        left_out_in_trouble=sum(history.has_own_trouble for history in left_out),
    )


def _history(member: MemberHistory, start: int, end: int) -> _VisibleHistory:
    stretches = []
    for since, until, status in member.history:
        stretch = _Stretch(max(since, start), end if until is None else min(until, end), status)
        if stretch.since < stretch.until:
            stretches.append(stretch)
    restarts = [restart for restart in member.restarts if start <= restart.time <= end]
    has_joined = member.history[0].since > start + _TIME_TO_APPEAR
    return _VisibleHistory(member.node_id, stretches, restarts, has_joined, member.status(end))


def _is_worth_a_row(history: _VisibleHistory) -> bool:
    """Return False for a node that retired before the chart begins, or only joins after it ends."""
    return any(status.condition is not Condition.RETIRED for _, _, status in history.stretches)


def _most_important_first(history: _VisibleHistory) -> tuple[object, ...]:
    is_uneventful = len(history.stretches) == 1 and not history.restarts
    return not history.has_own_trouble, history.final_status.rank, is_uneventful, natural_order(history.node_id)


def _top_to_bottom(history: _VisibleHistory) -> tuple[object, ...]:
    """Put the members with the worst trouble at the top, and group them by it, as on the sides of a partition."""
    trouble = [status for _, _, status in history.stretches if status.is_trouble and not status.is_majority]
    worst = min((_CONDITIONS.index(status.condition) for status in trouble), default=len(_CONDITIONS))
    first_label = trouble[0].label if trouble else ""
    return not history.has_own_trouble, worst, first_label, natural_order(history.node_id)


def _row(history: _VisibleHistory, name: str, short_name: str, clock: Clock) -> Row:
    totals = _totals(history.stretches)
    stretches = sorted(history.stretches, key=_most_telling_first)[:MAX_BARS]
    stretches.sort(key=lambda stretch: stretch.since)
    restarts = sorted(history.restarts, key=lambda restart: (not restart.is_trouble, -restart.time))[:MAX_BARS]

    outcome = history.final_status.reason
    if history.restarts:
        outcome += f" · {counted(len(history.restarts), 'restart')}"
    return Row(
        name=name,
        short_name=short_name,
        bars=[_bar(stretch, totals[stretch], clock) for stretch in stretches],
        restarts=[RestartMark(clock.place(restart.time), restart.is_trouble) for restart in sorted(restarts)],
        has_joined=history.has_joined,
        outcome=outcome,
        ends_in_trouble=history.final_status.is_trouble,
    )


def _most_telling_first(stretch: _Stretch) -> tuple[bool, int]:
    return not stretch.status.is_trouble, stretch.since - stretch.until


def _totals(stretches: list[_Stretch]) -> dict[_Stretch, dict[str, str]]:
    """Time each label separately, since a fault is split into several stretches if another one overlaps it."""
    totals = {stretch: dict.fromkeys((stretch.status.label, *stretch.status.also), "") for stretch in stretches}
    for label in set().union(*totals.values()):
        for applies, group in groupby(stretches, key=lambda stretch: label in totals[stretch]):
            run = list(group) if applies else []
            for stretch in run:
                totals[stretch][label] = _length(run[-1].until - run[0].since)
    return totals


def _bar(stretch: _Stretch, totals: dict[str, str], clock: Clock) -> Bar:
    since, until, status = stretch
    return Bar(
        since=clock.place(since),
        until=clock.place(until),
        length=_length(until - since),
        totals=totals,
        look=look_of(status),
        label=status.reason,
        detail=status.detail,
        is_trouble=status.is_trouble,
    )


def _length(nanoseconds: int) -> str:
    """Format a bar's length. Whole minutes would be too coarse next to an axis in seconds, until there are many."""
    minutes, seconds = divmod(round(nanoseconds / SECOND), 60)
    return f"{minutes} min {seconds} s" if 2 <= minutes < 10 else duration(nanoseconds)


def _legend(histories: list[_VisibleHistory], min_length: int) -> Iterator[LegendEntry]:
    """Yield an entry for each look and kind of restart in the chart. Calm bars under ``min_length`` are invisible."""
    stretches = [*history.stretches for history in histories]
    statuses = {status for since, until, status in stretches if status.is_trouble or until - since >= min_length}
    for look, meaning in _MEANINGS.items():
        labels = sorted({status.label for status in statuses if look_of(status) == look})
        if look == "healthy" and "live" in labels:
            meaning = "readiness unknown" if labels == ["live"] else "“live” if its readiness is unknown"
        if labels:
            yield LegendEntry(look, " / ".join(labels), meaning)

    restarts = [*history.restarts for history in histories]
    if any(restart.is_trouble for restart in restarts):
        yield LegendEntry("bad-restart", "restart", "slow or repeated")
    if not all(restart.is_trouble for restart in restarts):
        yield LegendEntry("restart", "restart", "routine")
