# SPDX-License-Identifier: GPL-2.0-or-later
"""What the screens with tables have in common: the title, the status line, and the keys that act on a table."""

from typing import cast

from rich.text import Text
from textual.app import ComposeResult
from textual.binding import Binding
from textual.events import DescendantFocus
from textual.widgets import Footer

from scapy_chitchat.util.text import one_line
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.rows import Table
from scapy_chitchat.watch.screens import header, status
from scapy_chitchat.watch.screens.host import ScreenHost
from scapy_chitchat.watch.screens.key_bar import Hint, KeyBarScreen
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames, names_for
from scapy_chitchat.watch.widgets.lines import TextLines, wrapped
from scapy_chitchat.watch.widgets.prompt import Prompt, Question
from scapy_chitchat.watch.widgets.table import RowView

_MAX_NOTICE_LINES = 2
_BARS_HEIGHT = 3
"""The title, the status line and the footer."""


class TableScreen(KeyBarScreen):
    """From top to bottom: a title, a summary, tables, notices about the capture, a status line and the main keys."""

    TABLES: tuple[Table, ...] = ()
    IS_FIRST = False
    """Whether q quits here, because there is no screen to go back to."""
    BINDINGS = [
        Binding("enter", "open"),
        Binding("slash", "search"),
        Binding("n", "next(1)"),
        Binding("N", "next(-1)"),
        Binding("f", "filter"),
        Binding("s", "sort"),
        Binding("S", "reverse"),
        Binding("left", "app.skip(-5)"),
        Binding("right", "app.skip(5)"),
        Binding("shift+left", "app.skip(-30)"),
        Binding("shift+right", "app.skip(30)"),
        Binding("e", "app.end"),
        Binding("t", "go_to"),
        Binding("w", "save"),
        Binding("space", "app.pause"),
        Binding("c", "app.cluster"),
        Binding("p", "app.problems"),
        Binding("l", "peers"),
    ]

    def __init__(self) -> None:
        super().__init__()
        self.tables = {table.name: RowView(table) for table in self.TABLES}
        self.active = next(iter(self.tables.values()))
        """The table that has the focus, or had it last."""
        self.names = NodeNames()
        self.summary = TextLines("summary")
        self._title = TextLines("title")
        self._notices = TextLines("notices")
        self._status = TextLines("status")
        self._prompt = Prompt()

    def compose(self) -> ComposeResult:
        """Yield the widgets from top to bottom."""
        yield self._title
        yield self.summary
        yield from self.compose_body()
        yield self._notices
        yield self._status
        yield self._prompt
        yield Footer()

    def compose_body(self) -> ComposeResult:
        """Yield the widgets between the summary and the notices."""
        yield from self.tables.values()

    @property
    def watch_app(self) -> ScreenHost:
        """The application, with a type that has our attributes."""
        return cast(ScreenHost, self.app)

    @property
    def body_height(self) -> int:
        """The number of lines that are left for the tables."""
        return self.size.height - _BARS_HEIGHT - len(self.summary.lines) - len(self._notices.lines)

    def on_screen_resume(self) -> None:
        """Show the current snapshot when the screen comes to the top."""
        self.refresh_rows()

    def on_resize(self) -> None:
        """Fit the text to the new size."""
        self.refresh_rows()

    def on_descendant_focus(self, event: DescendantFocus) -> None:
        """Remember which table the keys act on, since the prompt takes the focus away from it."""
        if isinstance(event.widget, RowView):
            self.active = event.widget
        self.refresh_rows()

    # --- showing a snapshot ---

    def refresh_rows(self) -> None:
        """Show the latest snapshot."""
        app, width = self.watch_app, self.size.width
        cluster = app.cluster
        self._title.show([self._title_text(cluster)])
        notices = "; ".join(status.capture_notices(app.snapshot))
        self._notices.show(wrapped(notices, colors.AMBER, width, _MAX_NOTICE_LINES))
        self._status.show([] if self._prompt.question else [app.status_line(width)])
        if cluster is None:
            self.clear_contents()
        else:
            self.names = names_for(cluster.state, app.snapshot.states, width)
            self.show_contents(cluster)
        self.show_hints(self._all_hints())

    def _title_text(self, cluster: ClusterView | None) -> Text:
        app, width = self.watch_app, self.size.width
        if cluster is None:
            return header.title_without_verdict("NO VERDICT", "No cluster has been seen.", width)
        if app.snapshot.seeking or app.is_input_stalled:
            badge = "SEEKING" if app.snapshot.seeking else "NO NEW DATA"
            reason = f"The screen still shows {app.clock.text(cluster.state.time)}."
            return header.title_without_verdict(badge, reason, width)
        return header.title(cluster, [other for other in app.snapshot.clusters if other is not cluster], width)

    def show_contents(self, cluster: ClusterView) -> None:
        """Update the summary and the tables."""
        raise NotImplementedError

    def clear_contents(self) -> None:
        """Empty the tables, and explain why no cluster is known at this time."""
        self.summary.show(wrapped(self.watch_app.snapshot.why_no_cluster, colors.TEXT, self.size.width, max_lines=3))
        for table in self.tables.values():
            table.show([], title=table.table.name.capitalize())

    def hints(self) -> list[Hint]:
        """Return the footer's first hints, for the keys that are special to this screen."""
        return [Hint("escape", "back")]

    def _all_hints(self) -> list[Hint]:
        if self._prompt.question:
            return [Hint("enter", "accept"), Hint("escape", "cancel")]
        app = self.watch_app
        hints = self.hints()
        if self.active.filter or self.active.search:
            hints = [Hint("escape", "clear"), *(hint for hint in hints if hint.key != "escape")]
        if len(app.snapshot.clusters) > 1:
            hints.append(Hint("c", "cluster", priority=1))
        hints.append(Hint("slash", "search", priority=2))
        if self.active.search:
            hints.append(Hint("n", "next"))
        hints += [Hint("f", "filter", priority=2), Hint("s", "sort", priority=2)]
        if not app.snapshot.ended:
            hints.append(Hint("space", "resume" if app.paused else "pause", priority=0 if app.paused else 3))
        if not app.live:
            hints += [
                Hint("left", "-5 s", priority=6),
                Hint("right", "+5 s", priority=6),
                Hint("t", "go to", priority=8),
            ]
        hints.append(Hint("w", "save", priority=7))
        return [*hints, Hint("q", "quit")] if self.IS_FIRST else hints

    # --- keys ---

    def back_out(self) -> bool:
        """Close the prompt, or else clear the active table's filter and search. Return False if there was neither."""
        if self._prompt.question:
            self._prompt.cancel()
            return True
        table = self.active
        if not table.filter and not table.search:
            return False
        table.search = ""
        self._set_filter(table, "")
        return True

    def action_open(self) -> None:
        """Open the row under the cursor, on the screens that have something to open."""

    def action_peers(self) -> None:
        """Show the peers of the selected node, on the screens that have one."""
        self.watch_app.say("To see a node's peers, select it in the table of members.")

    def action_sort(self) -> None:
        """Sort the active table by its next column. After the last one, restore the default order."""
        table = self.active
        column = 0 if table.sorted_by is None else table.sorted_by + 1
        self._sort(column if column < len(table.table.columns) else None, descending=False)

    def action_reverse(self) -> None:
        """Reverse the order of the active table. If it isn't sorted yet, sort it by its first column."""
        self._sort(self.active.sorted_by or 0, descending=not self.active.descending)

    def _sort(self, column: int | None, *, descending: bool) -> None:
        self.active.sort(column, descending=descending)
        if column is None:
            self.watch_app.say("Back to the default order.")
        else:
            heading = self.active.table.columns[column].heading.upper()
            self.watch_app.say(f"Sorted by {heading}. Press s for the next column, or S to reverse the order.")

    def action_filter(self) -> None:
        """Ask for a text, and hide the active table's rows that don't contain it."""
        table, before = self.active, self.active.filter

        def apply(text: str) -> None:
            self._set_filter(table, text)

        label = f"Filter {table.table.name}"
        self._ask(Question(label, "only show rows with this text", apply, apply, lambda: apply(before)))

    def _set_filter(self, table: RowView, text: str) -> None:
        table.set_filter(text)
        self.refresh_rows()

    def action_search(self) -> None:
        """Ask for a text, and move to the active table's next row that contains it."""
        table, start_row = self.active, self.active.current

        def preview(text: str) -> bool:
            table.search = text
            self.refresh_rows()  # a search also reveals hidden events
            start = table.index_of(start_row)
            table.move(start)
            return not text or table.find(start, step=1)

        def finish(text: str) -> None:
            if not preview(text):
                self._say_not_found(text)

        self._ask(Question(f"Search {table.table.name}", "text to find", finish, preview, lambda: finish("")))

    def action_next(self, step: int) -> None:
        """Go to the next (1) or previous (-1) match of the search."""
        table = self.active
        if not table.search:
            self.watch_app.say("Press / to start a search.")
        elif not table.find(table.cursor, step):
            self._say_not_found(table.search)

    def _say_not_found(self, text: str) -> None:
        self.watch_app.say(f"Not found in the {self.active.table.name}: {one_line(text)}")

    def action_go_to(self) -> None:
        """Ask for a time, and jump to it."""
        if self.watch_app.check_seekable():
            self._ask(Question("Go to", "time from the start, such as 12.5 or 10m", self.watch_app.go_to))

    def action_save(self) -> None:
        """Ask for a file name, and save the latest frames under it."""
        self._ask(Question("Save frames as", "a new file, such as seen.pcapng", self.watch_app.save))

    def _ask(self, question: Question) -> None:
        self._prompt.ask(question, then_focus=self.active)
        self.refresh_rows()
