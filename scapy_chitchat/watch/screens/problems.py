# SPDX-License-Identifier: GPL-2.0-or-later
"""The screen with all of a cluster's problems, including past ones."""

from collections.abc import Iterator
from textwrap import wrap

from rich.text import Text
from textual.app import ComposeResult

from scapy_chitchat.analysis.formatting.events import when
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.util.text import one_line
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.backend.verdict import Level
from scapy_chitchat.watch.screens import status
from scapy_chitchat.watch.screens.base import TableScreen
from scapy_chitchat.watch.screens.key_bar import Hint
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.widgets.table import HEADER_HEIGHT
from scapy_chitchat.watch.widgets.text_pane import TextPane


class Problems(TableScreen):
    """Lists the problems, and below them the advice and the evidence for the selected one."""

    TABLES = (rows.PROBLEMS,)

    def __init__(self) -> None:
        super().__init__()
        self.details = TextPane("Details")

    def compose_body(self) -> ComposeResult:
        """Yield the list and the details."""
        yield self.active
        yield self.details

    def show_contents(self, cluster: ClusterView) -> None:
        """Update the list, which gets up to half of the screen, and the details."""
        table, clock = self.active, self.watch_app.clock
        count = len(cluster.problems)
        table.show(rows.problems(cluster.problems, clock, self.names), f"Problems ({count:,})")
        table.styles.height = max(min(HEADER_HEIGHT + count, self.body_height // 2), HEADER_HEIGHT + 1)

        selected_key = table.current.key if table.current else None
        selected = [problem for problem in cluster.problems if rows.key_of(problem) == selected_key]
        paragraphs = [*_describe(problem, clock, self.size.width) for problem in selected]
        self.details.show(Text("\n\n").join([*paragraphs, *self._about_the_capture(cluster)]))

    def clear_contents(self) -> None:
        """Empty the list and the details."""
        super().clear_contents()
        self.details.show(Text())

    def _about_the_capture(self, cluster: ClusterView) -> Iterator[Text]:
        """Yield in full what the other screens truncate or leave out."""
        verdict = cluster.verdict
        explanation = "" if verdict.level is Level.RECOVERED else verdict.explanation  # that one points to this screen
        snapshot = self.watch_app.snapshot
        notes = explanation, verdict.caveats, *status.capture_notices(snapshot), *snapshot.corrections
        if lines := list(filter(None, notes)):
            yield _section("About the capture", lines, colors.DIM)

    def hints(self) -> list[Hint]:
        """Return the hints for going back and for scrolling the details."""
        return [*super().hints(), Hint("tab", "list" if self.details.has_focus else "scroll details")]

    def on_row_view_moved(self) -> None:
        """Show the details of the problem under the cursor, from the top."""
        self.details.scroll_home(animate=False)
        self.refresh_rows()

    def action_open(self) -> None:
        """Move to the details, so that the user can scroll through them."""
        self.details.focus()


def _describe(problem: Problem, clock: Clock, width: int) -> Iterator[Text]:
    description = (one_line(problem.text), colors.BY_SEVERITY[problem.severity] if problem.severity != "note" else "")
    yield Text.assemble(description, (f" ({when(problem, clock)})", colors.DIM))
    if problem.check:
        yield _section("What to do", [problem.check])
    if problem.evidence:
        yield _section("Evidence", [*_bullet(item, width) for item in problem.evidence])


def _bullet(text: str, width: int) -> list[str]:
    room = max(width - 1, 20)  # the scroll bar takes one column
    return wrap(text, room, initial_indent="• ", subsequent_indent="  ", break_on_hyphens=False)


def _section(heading: str, lines: list[str], style: str = "") -> Text:
    return Text.assemble((f"{heading}\n", "bold"), ("\n".join(map(one_line, lines)), style))
