# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds the table rows for a snapshot: problems, members, events, keys and messages.

Anybody can put text into a message. So all of it goes through ``printable``, and is wrapped in Rich's ``Text`` so that
markup in it has no effect.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from textwrap import wrap
from typing import NamedTuple

from rich.text import Text

from scapy_chitchat.analysis.event_log import Entry
from scapy_chitchat.analysis.formatting.events import STYLES, together, when
from scapy_chitchat.analysis.formatting.nodes import ViewsInWords, key_count, start_text
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.analysis.formatting.views import WHY_BEHIND
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.cluster import ClusterState, NodeState, Step
from scapy_chitchat.diagnosis import SEVERITIES, Problem, Severity
from scapy_chitchat.net.addresses import as_in_packets
from scapy_chitchat.records.classes import Ack, Syn, SynAck
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.util.text import counted, printable, short_names, without_middle
from scapy_chitchat.wire.protocol import DeletionStatus, MessageType

COLUMNS = {
    "members": (  # in the same order as the cells in _member; the stars only keep the formatter from adding lines
        *("node", "considered\nalive by", "versions\nbehind", "state", "phi", "max\nversion", "keys"),
        *("heartbeats\nper second", "considered\ndead by", "who is\nbehind", "generation", "address"),
    ),
    "events": ("time", "frame", "what happened", "event"),
    "all-problems": ("severity", "when", "kind", "what is wrong"),
    "keys": ("version", "since", "status", "key", "value"),
    "propagation": ("version", "value", "node", "after", ""),
    "peers": ("node", "messages", *MessageType.__members__, "bytes", "last"),
    "messages": ("time", "frame", "", "content"),
}
"""The columns of each table. The most important come first, because a narrow terminal cuts off the rest."""

SHORT_NAME = 20
"""The maximum length of a node name on an 80-column terminal."""


class Row(NamedTuple):
    """A row of a table."""

    key: tuple[object, ...]
    """Identifies what the row is about, even when its cells change."""
    cells: tuple[Text, ...]
    order: tuple[str | float, ...]
    """A sort key for each cell: the table can be sorted by any column."""
    name: str = ""
    """The node's full name, so that searches find it even if the cell shows a short one."""

    @property
    def plain(self) -> tuple[str, ...]:
        """Return the text of the row's cells, without colours."""
        return tuple(cell.plain for cell in self.cells)

    @property
    def text(self) -> str:
        """Return the whole text of the row, for searches."""
        return "  ".join((*self.plain, self.name))


def row(
    key: tuple[object, ...], *values: object, style: str = "", order: tuple[str | float, ...] = (), name: str = ""
) -> Row:
    """Return a row with one cell per value, coloured with ``style``. The other parameters are the fields of ``Row``.

    A value that is already a ``Text`` is used as it is. Without ``order``, each cell sorts by its text.
    """
    cells = tuple(_cell(value, style) for value in values)
    if not order:
        order = tuple(cell.plain for cell in cells)
    return Row(key, cells, order, name)


def _cell(value: object, style: str) -> Text:
    return value if isinstance(value, Text) else Text(printable(value), style, no_wrap=True)


# --- long names ---

ShortNames = Mapping[str, str]
"""Maps long node names to short ones. Names that are already short are left out."""


def short_names_for(state: ClusterState, width: int) -> ShortNames:
    """Return short names for the nodes of a cluster, on a terminal with ``width`` columns."""
    names = {printable(node.node_id) for node in state.nodes}
    max_length = max(SHORT_NAME, min(width // 4, 2 * SHORT_NAME))
    short = short_names(names, max_length)
    # ``shorten`` replaces names in this order, and one name may be a prefix of another.
    longest_first = sorted(short, key=len, reverse=True)
    return {name: short[name] for name in longest_first if short[name] != name}


def shorten(text: str, names: ShortNames) -> str:
    """Replace the full node names in ``text`` with short ones."""
    for name, short in names.items():
        text = text.replace(name, short)
    return text


# --- problems ---

SEVERITY_STYLES: dict[Severity, str] = {"problem": "bold red", "warning": "yellow", "note": "dim"}
"""The colour of a problem, and of the nodes that it affects."""


_SEVERITY_WIDTH = 9  # the longest severity, and two spaces
_MIN_WRAP_WIDTH = 20  # leaves some room after the severity, even in a tiny terminal


def key_of(problem: Problem) -> tuple[object, ...]:
    """Return the key that identifies the row of a problem."""
    return "problem", problem.cluster_id, problem.kind, problem.since, *problem.nodes


def problems(found: Iterable[Problem], clock: Clock, names: ShortNames) -> list[Row]:
    """Return a row for each problem in ``found``. ``names``: short names for nodes with long ones."""
    rows = []
    for problem in found:
        text = shorten(problem.text, names)
        cells = problem.severity, when(problem, clock), problem.kind, f"{text} {problem.check}".rstrip()
        order = SEVERITIES.index(problem.severity), problem.since, problem.kind, text
        rows.append(row(key_of(problem), *cells, style=SEVERITY_STYLES[problem.severity], order=order))
    return rows


def first_lines(caveats: str, current: Sequence[Problem], width: int, max_lines: int, names: ShortNames) -> Text:
    """Return the text above the tables: the ``caveats``, such as missing traffic, and the ``current`` problems.

    The worst problem is always shown in full, even if that takes more than ``max_lines``.
    """
    lines = [Text(line, "dim") for line in wrap(caveats, width, break_on_hyphens=False)]
    for index, problem in enumerate(current):
        text = f"{problem.severity:<{_SEVERITY_WIDTH}}{shorten(problem.text, names)}"
        indent = " " * _SEVERITY_WIDTH
        wrapped = wrap(text, max(width, _MIN_WRAP_WIDTH), subsequent_indent=indent, break_on_hyphens=False)
        remaining = len(current) - index
        needed = len(wrapped)
        if remaining > 1:
            needed += 1  # leave room to say how many more there are
        if index > 0 and len(lines) + needed > max_lines:
            lines.append(Text(f"{remaining:,} more: press p to see all problems"))
            break
        lines += [Text(line, SEVERITY_STYLES[problem.severity]) for line in wrapped]
    return Text("\n").join(lines)


# --- members ---


def members(state: ClusterState, current: Iterable[Problem], names: ShortNames) -> list[Row]:
    """Return a row per generation: nodes with problems (worst first), then healthy ones, then earlier generations.

    ``current``: the current problems, worst first.
    """
    affecting: dict[str, list[Problem]] = {}
    for problem in current:
        for node_id in problem.affected:
            affecting.setdefault(node_id, []).append(problem)
    ranks = {node_id: rank for rank, node_id in enumerate(affecting)}
    healthy_rank = len(ranks)

    def rank_of(node: NodeState) -> int:
        if node.run == "earlier":
            return healthy_rank + 1
        return ranks.get(node.node_id, healthy_rank)

    views = ViewsInWords(state)
    return [_member(node, affecting.get(node.node_id, []), views, names) for node in sorted(state.nodes, key=rank_of)]


def _member(node: NodeState, problems: list[Problem], views: ViewsInWords, names: ShortNames) -> Row:
    """Return the row for a generation. ``problems``: its node's current problems, worst first."""
    condition, style = _state_and_style(node, problems)
    alive_by, dead_by = views.alive(node)
    lag, who_is_behind = views.lag(node)
    phi = views.phi(node)
    keys = key_count(node)
    rate = node.heartbeat_rate
    name = printable(node.node_id)
    generation = start_text(node.generation_id)
    # The cell and the sort key for each column in COLUMNS["members"].
    columns: list[tuple[Text | str, str | float]] = [
        (Text(names.get(name, name), style, no_wrap=True), node.node_id),
        (alive_by, alive_by),
        (lag, _number(lag)),
        (condition, condition),
        (phi, _number(phi)),
        (f"{node.max_version:,}", node.max_version),
        (keys, _number(keys.rstrip("+"))),
        ("-" if rate is None else f"{rate:.1f}", rate or 0.0),
        (Text(shorten(dead_by, names), style, no_wrap=True), dead_by),
        (Text(shorten(who_is_behind, names), style, no_wrap=True), who_is_behind),
        (generation, generation),
        (node.gossip_advertise_addr, node.gossip_advertise_addr),
    ]
    cells, order = zip(*columns, strict=True)
    return row(id_of(node), *cells, style=style, order=order, name=name)


def _state_and_style(node: NodeState, problems: list[Problem]) -> tuple[str, str]:
    """Return the text for a member's "state" column, and the colour of its row."""
    if node.run == "earlier":
        return "earlier generation", "dim"
    conditions: list[str] = list(dict.fromkeys(problem.kind for problem in problems))
    if node.last_spoke is None:
        conditions.append("not captured")
    style = SEVERITY_STYLES[problems[0].severity] if problems else ""
    return ", ".join(conditions), style


def _number(text: str) -> float:
    """Turn a formatted number back into a sort key. "-" (unknown) sorts below all real values."""
    return -1.0 if text == "-" else float(text.replace(",", ""))


# --- events ---

LONGEST_KEY = 24
"""The maximum length of a key on an 80-column terminal. A wider terminal gives all its extra columns to the key."""


class EventRows:
    """Makes table rows from entries of the event log. Rows are reused while their entries stay in the log."""

    def __init__(self) -> None:
        self._rows: dict[int, tuple[Entry, Row]] = {}
        """The rows from the last call, by the entry's ``id()``. Keeping the entry stops its id from being reused."""
        self._made_for: tuple[object, ...] = ()
        """The width and the node names that those rows were made with. If they change, the rows are stale."""

    def rows(
        self, entries: Iterable[Entry], clock: Clock, width: int, names: ShortNames, nodes_by_address: Mapping[str, str]
    ) -> list[Row]:
        """Return a row for each entry of the event log, the latest first, for a terminal with ``width`` columns."""
        made_for = width, names, nodes_by_address
        if made_for != self._made_for:
            self._made_for = made_for
            self._rows = {}
        previous = self._rows
        self._rows = {}
        for entry in entries:
            cached = previous.get(id(entry))
            if cached is None:
                cached = entry, _event_row(entry, clock, width, names, nodes_by_address)
            self._rows[id(entry)] = cached
        return [row for _, row in reversed(self._rows.values())]


def _event_row(entry: Entry, clock: Clock, width: int, names: ShortNames, nodes_by_address: Mapping[str, str]) -> Row:
    event = entry.events[-1]
    style = STYLES.get(event.event, "")
    text = together(entry.events)
    if event.event in ("unanswered", "not-read"):  # these identify the other node by address, so show its name instead
        text = _with_node_names(text, entry, nodes_by_address)
    text = shorten(text, names)
    if isinstance(event.key, str):
        key = printable(event.key)
        max_length = LONGEST_KEY + max(0, width - 80)
        text = text.replace(key, without_middle(key, max_length))
    if entry.times > len(entry.events):
        text = f"{entry.times:,} times: {text} (until {clock.text(entry.until)})"
    frame = "" if event.frame is None else f"#{event.frame}"
    cells = clock.text(event.time), frame, Text(text, style), event.event
    return row(("event", entry.number), *cells, style=style, order=(event.time, event.frame or 0, text, event.event))


def _with_node_names(text: str, entry: Entry, nodes_by_address: Mapping[str, str]) -> str:
    """Replace the addresses of an entry's senders and receivers in ``text`` with the names of their nodes."""
    addresses = {end for event in entry.events for end in (event.to, event.source) if isinstance(end, str)}
    node_names = {printable(address): printable(nodes_by_address.get(address, address)) for address in addresses}
    return shorten(text, node_names)


# --- keys ---


def keys(node: NodeState, clock: Clock) -> list[Row]:
    """Return a row per key of a node. A "?" after the version means that the capture may have missed a newer value."""
    rows = []
    for key, value in sorted(node.key_values.items()):
        since = "-" if value.since is None else clock.text(value.since)
        version = f"{value.version:,}{'' if value.certain else '?'}"
        style = "dim" if DeletionStatus[value.status].is_collectable else ""
        order = (value.version, value.since or 0, value.status, key, value.value)
        rows.append(row(("key", key), version, since, value.status, key, value.value, style=style, order=order))
    return rows


_LONGEST_BAR = 30


def propagation(steps: Iterable[Step], owner: ChitchatId, key: str, clock: Clock, names: ShortNames) -> list[Row]:
    """Return rows that show when each observer received the versions of one key, the latest version first.

    ``steps``: the versions of all keys, with their arrival times. ``owner``: the generation that the key belongs to.
    """
    rows: list[Row] = []
    versions = [step for step in steps if step.subject == owner and step.key == key]
    for step in reversed(versions):
        delays = [rung.time - step.owner_time for rung in step.rungs if rung.time is not None]
        longest = max([*delays, 1])  # at least 1, because we divide by it
        name = names.get(owner.node_id, owner.node_id)
        cells = f"{step.version:,}", step.value, name, clock.text(step.owner_time), "changed it"
        rows.append(row((step.version, ""), *cells, style="bold"))
        for rung in step.rungs:
            name = names.get(rung.observer.node_id, rung.observer.node_id)
            row_key = (step.version, *rung.observer)
            if rung.time is None:
                rows.append(row(row_key, "", "", name, "behind", WHY_BEHIND[rung.why], style="yellow"))
            else:
                delay = rung.time - step.owner_time
                bar = "─" * (delay * _LONGEST_BAR // longest) + "●"
                rows.append(row(row_key, "", "", name, f"{delay / 1e9:.3f} s", bar))
    return rows


# --- messages ---


def peers(
    recent: Iterable[CapturedMessage], address: str, clock: Clock, names_by_address: Mapping[str, str]
) -> list[Row]:
    """Return a row for each peer of ``address``: how many of the ``recent`` messages they exchanged, by type."""
    counts: dict[str, Counter[str]] = {}
    last: dict[str, int] = {}
    for message in recent:
        if address in (message.source, message.destination):
            peer = message.destination if message.source == address else message.source
            count = counts.setdefault(peer, Counter())
            count["messages"] += 1
            count["bytes"] += message.wire_length
            count[message._kind] += 1
            last[peer] = message.datagram.nanoseconds
    rows = []
    number_columns = COLUMNS["peers"][1:-1]  # all but "node" and "last"; their headings are the counters' keys
    for name, peer in sorted((names_by_address.get(peer, peer), peer) for peer in counts):
        numbers = [counts[peer][column] for column in number_columns]
        cells = (name, *(f"{number:,}" for number in numbers), clock.text(last[peer]))
        rows.append(row(("peer", peer), *cells, order=(name, *numbers, last[peer])))
    return rows


def nodes_by_address(state: ClusterState) -> dict[str, str]:
    """Return the node_id at each address. If several generations have used an address, prefer the current one."""
    ordered = sorted(state.nodes, key=lambda node: node.run == "current")  # current ones come last, so they win
    return {as_in_packets(node.gossip_advertise_addr): node.node_id for node in ordered}


_ARROW_LENGTH = 36
_MESSAGE_STYLES = {"Syn": "bold", "BadCluster": "red", "refused": "red"}  # bold marks the start of each handshake


def messages(recent: Iterable[CapturedMessage], left: str, right: str, clock: Clock) -> list[Row]:
    """Return a row with an arrow for each recent message between the addresses ``left`` and ``right``."""
    rows = []
    for message in recent:
        if {message.source, message.destination} != {left, right}:
            continue
        kind = message._kind
        line = f" {kind} ".center(_ARROW_LENGTH - 2, "─")
        arrow = f"{line}─▶" if message.source == left else f"◀─{line}"
        style = _MESSAGE_STYLES.get(kind, "")
        time = clock.text(message.datagram.nanoseconds)
        key = ("message", message.frame, message.datagram.time, kind)
        rows.append(row(key, time, f"#{message.frame}", arrow, _contents(message), style=style))
    return rows


def _contents(message: CapturedMessage) -> str:
    """Return a summary of a message, such as ``900 B, digest of 3 nodes, empty delta`` or ``12 B, bad-tag``."""
    parts = [f"{message.wire_length:,} B"]
    record = message.message
    if isinstance(record, Syn | SynAck):
        parts.append(f"digest of {counted(len(record.digest), 'node')}")
    if isinstance(record, SynAck | Ack):
        parts.append(f"delta of {counted(len(record.delta), 'operation')}" if record.delta else "empty delta")
    if message.error:
        parts.append(message.error.code)
    elif record is None:
        parts.append(message.findings[0].code)
    return ", ".join(parts)
