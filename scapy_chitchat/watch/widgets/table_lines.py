# SPDX-License-Identifier: GPL-2.0-or-later
"""Lays out the lines of a table: its caption, its headings and its rows."""

import re
from collections.abc import Iterator, Sequence

from rich.cells import cell_len, set_cell_size

from scapy_chitchat.watch.rows import TableColumn, TableRow
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.widgets.columns import GAP, Page, Slot

Line = list[tuple[str, str]]
"""Pieces of text, each with a Rich style. Comparing two of these is much cheaper than drawing one."""

_MATCH_STYLE = "bold not reverse #000000 on #ffff87"


def caption(title: str, notes: Sequence[str], position: str, width: int, *, has_focus: bool) -> Line:
    """Return a rule with the table's title. ``notes`` follow that, and ``position`` is at the right end."""
    rule = colors.ACCENT if has_focus else colors.DIM
    right = f" {position} ─" if position else ""
    room = max(width - cell_len(right) - len("─  "), 0)
    title = _truncated(title, room)
    remarks = _truncated("".join(f" · {note}" for note in notes), room - cell_len(title))
    filler = "─" * (room - cell_len(title) - cell_len(remarks))
    return [("─ ", rule), (title, f"bold {rule}"), (remarks, colors.TEXT), (f" {filler}{right}", rule)]


def headings(columns: Sequence[TableColumn], page: Page, sorted_by: int | None, *, is_descending: bool) -> Line:
    """Return the line with the names of the columns. The one that the table is sorted by has an arrow."""
    line = []
    for slot in page:
        column = columns[slot.column]
        text = _truncated(column.heading.upper(), slot.width)
        padding = " " * (slot.width - len(text))
        mark, style = " ", "bold"
        if slot.column == sorted_by:
            mark, style = "▼" if is_descending else "▲", f"bold {colors.ACCENT}"
        text = f"{padding}{text}{mark}" if column.is_number else f"{text}{mark}{padding}"
        line.append((text + " " * (GAP - 1), style))
    return line


def row_line(row: TableRow, columns: Sequence[TableColumn], page: Page) -> Line:
    """Return the cells of a row that are on a page."""
    line = []
    for slot in page:
        cell = row.cells[slot.column]
        text = _part(cell.text, slot)
        padding = " " * (slot.width - cell_len(text))
        text = padding + text if columns[slot.column].is_number else text + padding
        line.append((text + " " * GAP, cell.style or row.style))
    return line


def as_bar(line: Line, style: str, width: int) -> Line:
    """Return a line in a single style that runs across the whole table, for the cursor."""
    return [(set_cell_size("".join(text for text, _ in line), width), style)]


def with_matches(line: Line, pattern: re.Pattern[str]) -> Line:
    """Highlight the matches of a search in a line."""
    return [*_split_at_matches(text, style, pattern) for text, style in line]


def _split_at_matches(text: str, style: str, pattern: re.Pattern[str]) -> Iterator[tuple[str, str]]:
    end = 0
    for match in pattern.finditer(text):
        yield text[end : match.start()], style
        yield match[0], _MATCH_STYLE
        end = match.end()
    yield text[end:], style


def _part(text: str, slot: Slot) -> str:
    if slot.skipped:
        hidden = set_cell_size(text, slot.skipped + 1)  # one more, to make room for "…"
        rest = text[len(hidden) :]
        text = f"…{rest}" if rest else ""
    return _truncated(text, slot.width)


def _truncated(text: str, width: int) -> str:
    if cell_len(text) <= width:
        return text
    return f"{set_cell_size(text, width - 1)}…" if width > 0 else ""
