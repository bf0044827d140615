# SPDX-License-Identifier: GPL-2.0-or-later
"""The screens: the overview of a cluster, its problems, a node's keys, its peers, and the messages with one of them.

The app calls ``refresh_rows`` on the top screen to show a new snapshot. A screen only decides what goes where: rows.py
builds the rows, and table_widget.py draws them. Textual finds some methods by name: a key binding such as "sort" calls
``action_sort``, and a message such as ``RowView.Moved`` calls ``on_row_view_moved``.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

from rich.text import Text
from textual.app import ComposeResult
from textual.binding import Binding
from textual.screen import Screen
from textual.widgets import Input, Static

from scapy_chitchat.analysis.formatting.nodes import key_count, start_text
from scapy_chitchat.cluster import ClusterState, NodeState
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.records.identity import ChitchatId, id_of
from scapy_chitchat.util.text import counted, printable
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.rows import Row
from scapy_chitchat.watch.snapshot import Snapshot
from scapy_chitchat.watch.table_widget import RowView

if TYPE_CHECKING:
    from scapy_chitchat.watch.app import WatchApp

PROMPTS = {
    "search": "search",
    "filter": "only show rows containing this text (leave empty to show all)",
    "time": "seconds from the start, such as 12.5",
    "save": "file to write the frames to, such as seen.pcapng",
}
"""The placeholder text of the input line, for each thing that it can ask for."""


class TextLine(Static):
    """A widget with text. It is hidden while it has none, and drawn only when the text changes."""

    def __init__(self, id: str) -> None:
        super().__init__(id=id)
        self._shown = Text()
        self.display = False

    def show(self, text: Text) -> None:
        """Replace the text, and draw it if it has changed."""
        if self._shown != text or self._shown.style != text.style:
            self._shown = text
            self.display = bool(text)
            self.update(text)


class TableScreen(Screen[None]):
    """The base of most screens: a title, tables, a status line, and an input line that is hidden until it is needed."""

    TABLES: tuple[str, ...] = ()
    """The names of the tables, from top to bottom."""
    BINDINGS = [
        Binding("slash", "ask('search')", "search"),
        Binding("n", "next(1)", "next"),
        Binding("N", "next(-1)", "previous"),
        Binding("f", "ask('filter')", "filter"),
        Binding("s", "sort", "sort"),
        Binding("S", "reverse", "reverse the order"),
        Binding("t", "ask('time')", "to a time"),
        Binding("w", "ask('save')", "save"),
    ]

    def __init__(self) -> None:
        super().__init__()
        self.question = ""
        """The key in PROMPTS of what the input line asks for; empty if the line is closed."""
        self.short_names: rows.ShortNames = {}
        self.nodes_by_address: dict[str, str] = {}
        self._prompt = Input(id="line", classes="hidden")
        self._title = TextLine("title")
        self._status = TextLine("status")
        self._problems_line = TextLine("problems")
        """Above the tables. Only the overview uses it."""
        self._evidence_line = TextLine("evidence")
        """Below the tables. Only the problems screen uses it."""
        self.tables = {name: RowView(rows.COLUMNS[name], id=name) for name in self.TABLES}

    def compose(self) -> ComposeResult:
        """Yield the widgets of the screen from top to bottom."""
        yield self._title
        yield self._problems_line
        yield from self.tables.values()
        yield self._evidence_line
        yield self._status
        yield self._prompt

    @property
    def watch_app(self) -> WatchApp:
        """Return the application as a WatchApp, so that type checkers know its attributes."""
        return cast("WatchApp", self.app)

    def on_screen_resume(self) -> None:
        """Show the current snapshot when the screen comes to the top."""
        self.refresh_rows()

    @property
    def active(self) -> RowView:
        """Return the focused table. While the input line has the focus, this is the first table."""
        focused = self.focused
        return focused if isinstance(focused, RowView) else next(iter(self.tables.values()))

    def refresh_rows(self) -> None:
        """Show the latest snapshot in the title, the tables and the status line."""
        app, state = self.watch_app, self.watch_app.state
        self.short_names = rows.short_names_for(state, self.size.width) if state else {}
        self.nodes_by_address = rows.nodes_by_address(state) if state else {}
        self._title.show(self._title_text(app.snapshot, state))
        self._status.show(app.status())
        if state is not None:
            self._show_contents(app.snapshot, state)

    def _title_text(self, snapshot: Snapshot, state: ClusterState | None) -> Text:
        """Return the title of the screen. ``state``: the cluster that is shown; None if there is none yet."""
        raise NotImplementedError

    def _show_contents(self, snapshot: Snapshot, state: ClusterState) -> None:
        """Update everything between the title and the status line."""
        raise NotImplementedError

    def short_names_by_address(self) -> dict[str, str]:
        """Return the names of the cluster's nodes by address. Long names are shortened."""
        return {address: self.short_names.get(name, name) for address, name in self.nodes_by_address.items()}

    # --- keys ---

    def action_sort(self) -> None:
        """Sort the focused table by its next column. After the last one, restore the usual order."""
        table = self.active
        column = 0 if table.sorted_by is None else table.sorted_by + 1
        if column < len(table.headings):
            table.sorted_by = column
            name = " ".join(table.headings[column]) or "type"  # the column of message arrows has no heading
            self.watch_app.say(f"sorted by {name}")
        else:
            table.sorted_by = None
            self.watch_app.say("back to the default order")

    def action_reverse(self) -> None:
        """Reverse the sort direction of the focused table. If it isn't sorted yet, sort it by its first column."""
        self.active.descending = not self.active.descending
        self.active.sorted_by = self.active.sorted_by or 0
        self.refresh_rows()

    def action_next(self, step: int) -> None:
        """Go to the next (1) or previous (-1) row with the searched text."""
        table = self.active
        text = table.search_text.casefold()
        count = len(table.shown)
        for distance in range(1, count + 1):
            number = (table.cursor + step * distance) % count
            if text and text in table.shown[number].text.casefold():
                table.move(number)
                return
        self.watch_app.say(f"not found: {printable(table.search_text)}")

    def filter_rows(self, text: str) -> None:
        """Only show the rows of the ``active`` table that contain ``text``. An empty string shows all rows."""
        self.active.filter = text
        self.watch_app.say(f"only rows with {printable(text)}; Esc clears the filter" if text else "")

    def action_ask(self, question: str) -> None:
        """Open the input line. ``question``: what it asks for, a key of PROMPTS."""
        self.question = question
        self._prompt.value = ""
        self._prompt.placeholder = PROMPTS[question]
        self._prompt.remove_class("hidden")
        self._prompt.focus()

    def close_line(self) -> None:
        """Close the input line."""
        self.question = ""
        self._prompt.add_class("hidden")
        self.active.focus()

    def on_input_submitted(self, event: Input.Submitted) -> None:
        """Close the input line. Then search, filter, go to a time or save frames, depending on what it asked for."""
        question, text = self.question, event.value
        self.close_line()
        if question == "search" and text:
            self.active.search_text = text
            self.action_next(1)
        elif question == "filter":
            self.filter_rows(text)
        elif question == "time":
            self.watch_app.go_to(text)
        elif question == "save":
            self.watch_app.save(text)


# How the overview divides the screen's height, in lines.
_TITLE_AND_STATUS_HEIGHT = 2
_MIN_TABLE_HEIGHT = 4  # including the heading
_MIN_PROBLEMS_HEIGHT = 3
_PROBLEMS_SHARE = 1 / 4  # they may take up this much of a taller screen
_EVENTS_SHARE = 1 / 6  # they get at least this much of a taller screen


class Overview(TableScreen):
    """The first screen: the current problems, the members and the events of a cluster."""

    TABLES = ("members", "events")

    def _title_text(self, snapshot: Snapshot, state: ClusterState | None) -> Text:
        if state is None:
            return Text("no cluster yet: no Syn has been seen")
        number = [other.cluster_id for other in snapshot.states].index(state.cluster_id) + 1
        more = f" ({number} of {len(snapshot.states)}, c for the next)" if len(snapshot.states) > 1 else ""
        members = sum(node.run == "current" for node in state.nodes)
        name = printable(state.cluster_id) if state.cluster_id is not None else "(unknown ID)"
        healthy = _health_suffix(snapshot, state)
        size = f"{counted(members, 'member')}, {counted(state.messages, 'message')}"
        return Text(f"cluster {name}{more}: {size}{healthy}", no_wrap=True)

    def _show_contents(self, snapshot: Snapshot, state: ClusterState) -> None:
        problems = _current_problems(snapshot, state)
        width, height = self.size
        max_lines = max(_MIN_PROBLEMS_HEIGHT, int(height * _PROBLEMS_SHARE))
        caveats = _caveats(snapshot, state, problems)
        problems_text = rows.first_lines(caveats, problems, width, max_lines, self.short_names)
        self._problems_line.show(problems_text)

        self.tables["members"].show(rows.members(state, problems, self.short_names))
        entries = [entry for entry in snapshot.events if entry.events[0].cluster_id == state.cluster_id]
        app = self.watch_app
        event_rows = app.event_rows.rows(entries, app.clock, width, self.short_names, self.nodes_by_address)
        self.tables["events"].show(event_rows)

        problems_height = len(problems_text.plain.splitlines())
        self.tables["members"].styles.max_height = _max_members_height(height, problems_height)

    def on_row_view_selected(self) -> None:
        """Show the keys of the member under the cursor."""
        if self.active.current and isinstance(self.active.current.key, ChitchatId):
            self.app.push_screen(OneNode(self.active.current.key))


def _max_members_height(screen_height: int, problems_height: int) -> int:
    """Return the height that the title, the status line, the problems and a few events leave for the members."""
    events_height = max(_MIN_TABLE_HEIGHT, int(screen_height * _EVENTS_SHARE))
    remaining = screen_height - _TITLE_AND_STATUS_HEIGHT - problems_height - events_height
    return max(remaining, _MIN_TABLE_HEIGHT)


def _caveats(snapshot: Snapshot, state: ClusterState, problems: list[Problem]) -> str:
    """Return the sentences about what the capture doesn't show, given the cluster's current ``problems``."""
    missing_traffic = snapshot.lacking.get(state.cluster_id, "")
    if any(problem.severity != "note" for problem in problems):
        return missing_traffic
    # The cluster looks healthy, so also say what we can't vouch for, as the all-clear of ``diagnose`` does.
    unknown_readiness = snapshot.caveats.get(state.cluster_id, "")
    return f"{missing_traffic} {unknown_readiness}".strip()


def _health_suffix(snapshot: Snapshot, state: ClusterState) -> str:
    """Return the end of the overview's title, which says so if the cluster has no problems."""
    if _current_problems(snapshot, state):
        return ""
    if any(problem.cluster_id == state.cluster_id and problem.severity != "note" for problem in snapshot.problems):
        return ", no problems now (p shows past ones)"
    return ", no problems"


def _current_problems(snapshot: Snapshot, state: ClusterState) -> list[Problem]:
    return [
        problem for problem in snapshot.problems if problem.cluster_id == state.cluster_id and problem.until is None
    ]


class Problems(TableScreen):
    """The screen with all the cluster's problems, including past ones, and the evidence for the selected one."""

    TABLES = ("all-problems",)

    def _title_text(self, snapshot: Snapshot, state: ClusterState | None) -> Text:
        return Text("all problems so far, worst first", no_wrap=True)

    def _show_contents(self, snapshot: Snapshot, state: ClusterState) -> None:
        problems = [problem for problem in snapshot.problems if problem.cluster_id == state.cluster_id]
        self.tables["all-problems"].show(rows.problems(problems, self.watch_app.clock, self.short_names))
        self.on_row_view_moved()  # the table has its rows now, and the evidence may have changed

    def on_row_view_moved(self) -> None:
        """Show the evidence for the problem under the cursor."""
        current = self.tables["all-problems"].current
        problems = self.watch_app.snapshot.problems
        lines: list[str] = []
        for problem in problems:
            if current and rows.key_of(problem) == current.key:
                lines += [problem.text, *problem.evidence]
        self._evidence_line.show(Text("\n".join(lines)))


class OneNode(TableScreen):
    """The screen of one generation of a node: its keys, and how the key under the cursor spread to other nodes."""

    TABLES = ("keys", "propagation")

    def __init__(self, generation: ChitchatId) -> None:
        super().__init__()
        self.generation = generation

    def _node(self, state: ClusterState | None) -> NodeState | None:
        if state is None:
            return None
        return next((node for node in state.nodes if id_of(node) == self.generation), None)

    def _title_text(self, snapshot: Snapshot, state: ClusterState | None) -> Text:
        node = self._node(state)
        name = rows.shorten(printable(self.generation.node_id), self.short_names)
        title = f"{name}, started {start_text(self.generation.generation_id)}"
        if node is None:
            return Text(f"{title}: not in the cluster at this time", no_wrap=True)
        more = "" if node.complete else "; others may be missing from the capture"
        keys = key_count(node)
        noun = "key" if keys == "1" else "keys"
        return Text(f"{title}: {keys} {noun} at version {node.max_version:,}{more}", no_wrap=True)

    def _show_contents(self, snapshot: Snapshot, state: ClusterState) -> None:
        node = self._node(state)
        self.tables["keys"].show(rows.keys(node, self.watch_app.clock) if node else [])
        self.tables["propagation"].show(self._propagation())

    def _propagation(self) -> list[Row]:
        """Return the rows that show how the key under the cursor spread."""
        app = self.watch_app
        current = self.tables["keys"].current
        if current is None:
            return []
        _, key = current.key  # as built by rows.keys
        steps = [step for step in app.snapshot.steps if step.cluster_id == app.cluster_id]
        return rows.propagation(steps, self.generation, str(key), app.clock, self.short_names)

    def on_row_view_moved(self) -> None:
        """Show how the key under the cursor spread."""
        self.tables["propagation"].show(self._propagation())


class PeerScreen(TableScreen):
    """The screen with the nodes that recently exchanged messages with one node."""

    TABLES = ("peers",)

    def __init__(self, generation: ChitchatId) -> None:
        super().__init__()
        self.generation = generation

    def _title_text(self, snapshot: Snapshot, state: ClusterState | None) -> Text:
        name = rows.shorten(printable(self.generation.node_id), self.short_names)
        return Text(f"messages to and from {name}, by peer: press Enter to see them", no_wrap=True)

    def _show_contents(self, snapshot: Snapshot, state: ClusterState) -> None:
        address, clock = self.generation.gossip_advertise_addr, self.watch_app.clock
        self.tables["peers"].show(rows.peers(snapshot.recent, address, clock, self.short_names_by_address()))

    def on_row_view_selected(self) -> None:
        """Show the messages between the node and the peer under the cursor."""
        if self.active.current is not None:
            _, peer = self.active.current.key  # as built by rows.peers
            self.app.push_screen(PeerMessages(self.generation.gossip_advertise_addr, str(peer)))


class PeerMessages(TableScreen):
    """The screen with the messages between two addresses, as arrows to the left and to the right."""

    TABLES = ("messages",)

    def __init__(self, left: str, right: str) -> None:
        super().__init__()
        self.left, self.right = left, right

    def _title_text(self, snapshot: Snapshot, state: ClusterState | None) -> Text:
        names = self.short_names_by_address()
        left, right = (printable(names.get(address, address)) for address in (self.left, self.right))
        return Text(f"{left} ({self.left})  ◀───▶  {right} ({self.right})", no_wrap=True)

    def _show_contents(self, snapshot: Snapshot, state: ClusterState) -> None:
        self.tables["messages"].show(rows.messages(snapshot.recent, self.left, self.right, self.watch_app.clock))


_HELP = """\
j k, arrows   down, up                Enter   open the selected node or peer
g G           first, last row         l       list the node's messages by peer
PgUp PgDn     page up, page down      Esc q   go back; q also quits
< >           scroll left, right      tab     switch to the other table
/ n N         search, next, previous  f       filter the rows
s S           sort by next column,    c       next cluster
              reverse the order       w       save the frames so far
space         pause, resume           p       all problems, past and present
?             this page

Files only:   left and right skip 5 s back and forward (30 s with shift);
              t jumps to a time in seconds from the start, e to the end.
Live traffic: space only pauses the display, so no messages are missed.

considered alive by   how many of the observers consider the node alive
versions behind       the most versions that any one observer is missing
state                 the node's problems, or:
                      not captured: no messages from this node were captured
                      earlier generation: the node has since restarted
keys                  8+ means at least 8; others may not have been captured
"""


class Help(Screen[None]):
    """The screen that explains the keys and the columns."""

    def compose(self) -> ComposeResult:
        """Yield the widget with the help text."""
        yield Static(Text(_HELP), id="help")
