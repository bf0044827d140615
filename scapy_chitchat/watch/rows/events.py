# SPDX-License-Identifier: GPL-2.0-or-later
"""The table of events."""

import re
from collections.abc import Sequence
from typing import NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from scapy_chitchat.analysis.conditions.status import Condition
from scapy_chitchat.analysis.event_log import Entry
from scapy_chitchat.analysis.formatting.events import AFTERMATH, STYLES, is_old_value, together
from scapy_chitchat.cluster import Event
from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.util.text import EARLIER, one_line, printable, without_middle
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch.backend.recent_events import is_readiness_change, is_routine
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.rows.base import Cell, Table, TableColumn, TableRow, frame_cell, row, time_cell
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames

EVENTS = Table(
    "events",
    (
        TableColumn("seen at", is_number=True),
        TableColumn("event"),
        TableColumn("what happened"),
        TableColumn("nodes"),
        TableColumn("frame", is_number=True),
    ),
    when_empty="Nothing has happened yet.",
)
"""The lower table of the overview."""

_LONGEST_KEY = 24
"""The maximum length of a key on an 80-column terminal. A wider terminal gives all its extra columns to the key."""
_BEFORE_SENTENCE = len("+100.000  unanswered  ")
"""Roughly how many columns the time and the kind of an event take up."""
_LIST_OF_NODES = re.compile(r"(?:\[seen by )?[\d,]+ nodes(?: alive| dead)?(: )")


class _Former(NamedTuple):
    """A mark such as " (replaced)" for each generation that has restarted or retired."""

    by_generation: dict[tuple[str | None, int | None], str]
    """By node_id and generation_id."""
    by_address: dict[str, str]
    """Without the addresses that a member has taken over."""

    def mark_in(self, event: Event) -> str:
        """Return the mark of the generation whose exit explains an event, or "" if there is none."""
        if event.event == "unanswered":
            return self.by_address.get(str(event.to), "")
        if event.event in AFTERMATH:
            return self.by_generation.get((event.node_id, event.generation_id), "")
        return ""


class _Context(NamedTuple):
    """Everything besides its entry that a row depends on."""

    width: int
    names: NodeNames
    former: _Former


class EventRows:
    """Makes rows from entries of the event log. A row is reused for as long as its entry is shown."""

    def __init__(self) -> None:
        self._rows: dict[int, tuple[Entry, TableRow]] = {}
        """The rows from the last call, by the entry's ``id()``. Keeping the entry stops its id from being reused."""
        self._context: _Context | None = None

    def rows(
        self, entries: Sequence[Entry], cluster: ClusterView, clock: Clock, width: int, names: NodeNames
    ) -> list[TableRow]:
        """Return a row per entry, the latest first, for a terminal with ``width`` columns."""
        context = _Context(width, names, _former_generations(cluster))
        previous = self._rows if context == self._context else {}
        self._context = context
        self._rows = {
            id(entry): previous.get(id(entry)) or (entry, _event_row(entry, clock, context))
            for entry in reversed(entries)
        }
        return [row for _, row in self._rows.values()]


def _former_generations(cluster: ClusterView) -> _Former:
    former = _Former({}, {})
    addresses_in_use = set()
    for node in cluster.state.nodes:
        status, address = cluster.status_of(node), as_in_packets(node.gossip_advertise_addr)
        if status.condition is Condition.RETIRED:
            mark = EARLIER if node.run == "earlier" else f" ({status.label})"
            former.by_generation[node.node_id, node.generation_id] = former.by_address[address] = mark
        else:
            addresses_in_use.add(address)
    for address in addresses_in_use:
        former.by_address.pop(address, None)
    return former


def _event_row(entry: Entry, clock: Clock, context: _Context) -> TableRow:
    event = entry.events[0]
    sentence = together([_with_generation_marked(event, context) for event in entry.events])
    text = sentence
    if event.event in ("unanswered", "not-read"):  # these identify the other node by its address
        text = _with_node_names(text, entry, context.names)
    text = context.names.within(text)
    if isinstance(event.key, str):
        key = printable(event.key)
        text = text.replace(key, without_middle(key, _LONGEST_KEY + max(0, context.width - 80)))
    if entry.times > len(entry.events) and event.event != "changed":
        text = f"at least {entry.times:,} times: {text}"
    text, nodes = _split_off_nodes(text, room=context.width - _BEFORE_SENTENCE)
    if entry.times > 1 and event.event == "changed":
        text += f" ({entry.times:,} changes since {clock.text(entry.since)})"
    elif clock.text(entry.until) != clock.text(entry.since):
        text += f" (last at {clock.text(entry.until)})"

    kind, style = _kind_and_style(entry, context.former)
    row_key = is_routine(event), entry.number  # each log numbers its own entries
    cells = time_cell(entry.time, clock), kind, text, nodes, frame_cell(event.frame)
    return row(row_key, *cells, style=style, unshortened=one_line(sentence))


def _split_off_nodes(text: str, room: int) -> tuple[str, str]:
    """If a sentence is too long because it lists the nodes that it has counted, return that list separately."""
    match = _LIST_OF_NODES.search(text)
    if match is None or len(text) <= room:
        return text, ""
    sentence, nodes = text[: match.start(1)], text[match.end(1) :]
    if match[0].startswith("[") and nodes.endswith("]"):
        return f"{sentence}]", nodes.removesuffix("]")
    return sentence, nodes


def _kind_and_style(entry: Entry, former: _Former) -> tuple[Cell, str]:
    """Return the cell for an entry's kind, and the style of its row."""
    event = entry.events[-1]
    if is_old_value(event):
        return Cell("old value"), colors.DIM
    if is_readiness_change(event):
        return Cell("readiness"), colors.GREEN if str(event.value).lower() == "ready" else colors.AMBER
    if all(map(former.mark_in, entry.events)):
        return Cell(event.event), colors.DIM
    if event.event == "split" and event.until is not UNSET:
        return Cell("healed", style=colors.GREEN), ""
    color = colors.BY_NAME.get(STYLES.get(event.event, ""), "")
    return Cell(event.event, style=color), colors.DIM if is_routine(event) else ""


def _with_generation_marked(event: Event, context: _Context) -> Event:
    """Add a mark such as "(earlier)" to the name in an event that would otherwise make a member look dead."""
    mark = context.former.mark_in(event)
    if not mark:
        return event
    if event.event == "unanswered":
        return replace(event, to=f"{event.to}{mark}")
    return replace(event, node_id=f"{event.node_id}{mark}")


def _with_node_names(text: str, entry: Entry, names: NodeNames) -> str:
    addresses = {end for event in entry.events for end in (event.to, event.source) if isinstance(end, str)}
    for address in sorted(addresses, key=len, reverse=True):  # one address may contain another
        text = text.replace(printable(address), names.at(address))
    return text
