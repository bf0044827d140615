# SPDX-License-Identifier: GPL-2.0-or-later
"""The table of events."""

from __future__ import annotations

from collections.abc import Sequence

from scapy_chitchat.analysis.event_log import Entry
from scapy_chitchat.analysis.formatting.events import STYLES, together
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.cluster import Event
from scapy_chitchat.util.text import one_line, printable, without_middle
from scapy_chitchat.watch import colors
from scapy_chitchat.watch.names import Names
from scapy_chitchat.watch.recent_events import is_readiness_change, is_routine
from scapy_chitchat.watch.rows.base import Column, Row, Table, frame_cell, row, time_cell

EVENTS = Table(
    "events",
    (Column("time", is_number=True), Column("what happened"), Column("frame", is_number=True), Column("event")),
    when_empty="Nothing has happened yet.",
)

_LONGEST_KEY = 24
"""The maximum length of a key on an 80-column terminal. A wider terminal gives all its extra columns to the key."""


class EventRows:
    """Makes rows from entries of the event log. A row is reused for as long as its entry is shown."""

    def __init__(self) -> None:
        self._rows: dict[int, tuple[Entry, Row]] = {}
        """The rows from the last call, by the entry's ``id()``. Keeping the entry stops its id from being reused."""
        self._made_for: tuple[int, Names] | None = None

    def rows(self, entries: Sequence[Entry], clock: Clock, width: int, names: Names) -> list[Row]:
        """Return a row per entry, the latest first, for a terminal with ``width`` columns."""
        previous = self._rows if self._made_for == (width, names) else {}
        self._made_for = width, names
        self._rows = {
            id(entry): previous.get(id(entry)) or (entry, _event_row(entry, clock, width, names))
            for entry in reversed(entries)
        }
        return [row for _, row in self._rows.values()]


def _event_row(entry: Entry, clock: Clock, width: int, names: Names) -> Row:
    event = entry.events[-1]
    sentence = together(entry.events)
    text = sentence
    if event.event in ("unanswered", "not-read"):  # these identify the other node by its address
        text = _with_node_names(text, entry, names)
    text = names.within(text)
    if isinstance(event.key, str):
        key = printable(event.key)
        text = text.replace(key, without_middle(key, _LONGEST_KEY + max(0, width - 80)))
    if entry.times > len(entry.events):
        text = f"{entry.times:,} times: {text} (until {clock.text(entry.until)})"
    return row(
        (is_routine(event), entry.number),  # each log numbers its own entries
        time_cell(event.time, clock),
        text,
        frame_cell(event.frame),
        event.event,
        style=_style(event),
        unshortened=one_line(sentence),
    )


def _style(event: Event) -> str:
    if is_readiness_change(event):
        return colors.GREEN if str(event.value).lower() == "ready" else colors.AMBER
    if is_routine(event):
        return colors.DIM
    return colors.BY_NAME.get(STYLES.get(event.event, ""), "")


def _with_node_names(text: str, entry: Entry, names: Names) -> str:
    addresses = {end for event in entry.events for end in (event.to, event.source) if isinstance(end, str)}
    for address in sorted(addresses, key=len, reverse=True):  # one address may contain another
        text = text.replace(printable(address), names.at(address))
    return text
