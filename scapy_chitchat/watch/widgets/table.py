# SPDX-License-Identifier: GPL-2.0-or-later
"""A table that can be sorted, filtered and searched.

Textual's DataTable would have to be refilled for each snapshot, and drawing holds the GIL, which takes time from the
engine. So this table lays out only its visible lines, and asks Textual to redraw just the ones that have changed.
"""

import re
from collections.abc import Sequence
from functools import cache
from itertools import zip_longest

from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style
from textual.binding import Binding
from textual.events import Click
from textual.geometry import Region, clamp
from textual.message import Message
from textual.strip import Strip
from textual.widget import Widget

from scapy_chitchat.util.text import counted, one_line
from scapy_chitchat.watch.rows import Table, TableRow
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.widgets import table_lines
from scapy_chitchat.watch.widgets.columns import GAP, Page, pages
from scapy_chitchat.watch.widgets.table_lines import Line

HEADER_HEIGHT = 2
"""The caption and the headings."""
_WHEEL_ROWS = 3


class RowView(Widget, can_focus=True):
    """A table with a cursor, which follows its row when the rows change.

    The exception is a cursor at the end where new rows appear. It stays there, so that the user keeps seeing them.
    """

    ALLOW_SELECT = False
    DEFAULT_CSS = "RowView { height: 1fr; }"
    BINDINGS = [
        Binding("j,down", "by(1)"),
        Binding("k,up", "by(-1)"),
        Binding("g,home", "first"),
        Binding("G,end", "last"),
        Binding("ctrl+f,pagedown,ctrl+d", "page(1)"),
        Binding("ctrl+b,pageup,ctrl+u", "page(-1)"),
        Binding("less_than_sign", "sideways(-1)"),
        Binding("greater_than_sign", "sideways(1)"),
    ]

    class Moved(Message):
        """Tells the screen that the cursor is on another row."""

    def __init__(self, table: Table) -> None:
        super().__init__(id=table.name)
        self.table = table
        self.sorted_by: int | None = None
        """The index of the sort column, or None for the default order."""
        self.descending = False
        self.filter = ""
        """Only rows that contain this text are shown."""
        self.search = ""
        self.rows: Sequence[TableRow] = []
        self.shown: list[TableRow] = []
        """The rows that pass the filter, sorted."""
        self.cursor = 0
        """The index of the row under the cursor."""
        self._title = table.name.capitalize()
        self._note = ""
        self._when_empty = table.when_empty
        self._top = 0
        """The index of the first visible row."""
        self._widths = self._measure()
        self._page_number = 0
        self._lines: list[Line] = []

    # --- rows ---

    def show(self, rows: Sequence[TableRow], title: str, note: str = "", when_empty: str = "") -> None:
        """Replace the rows. ``title`` and ``note`` go into the caption, and have to be printable."""
        self._title, self._note = title, note
        self._when_empty = when_empty or self.table.when_empty
        if rows == self.rows:
            self._redraw()
        else:
            self.rows = rows
            self._arrange()

    @property
    def current(self) -> TableRow | None:
        """The row under the cursor, or None if no row is shown."""
        return self.shown[self.cursor] if self.shown else None

    @property
    def visible_rows(self) -> int:
        """The number of rows that there is room for."""
        return max(self.size.height - HEADER_HEIGHT, 1)

    def _arrange(self) -> None:
        """Filter and sort the rows, and put the cursor back where it belongs."""
        old_row = self.current
        was_on_last_row = self.cursor >= len(self.shown) - 1
        pattern = _pattern(self.filter)
        self.shown = [row for row in self.rows if pattern.search(row.text)] if self.filter else list(self.rows)
        if (column := self.sorted_by) is not None:
            self.shown.sort(key=lambda row: row.cells[column].sort_key, reverse=self.descending)
        self._widths = self._measure()

        if self.table.grows_downwards and was_on_last_row:
            cursor = len(self.shown)
        elif old_row is None or (self.cursor == 0 and not self.table.grows_downwards):
            cursor = 0
        else:
            cursor = self.index_of(old_row)
        self._place_cursor(cursor, old_row)

    def index_of(self, wanted: TableRow | None) -> int:
        """Return where a row is now. If it is no longer shown, return where the cursor is."""
        return next((index for index, row in enumerate(self.shown) if wanted and row.key == wanted.key), self.cursor)

    def _measure(self) -> list[int]:
        widths = [len(column.heading) for column in self.table.columns]
        for index, cells in enumerate(zip(*(row.cells for row in self.shown), strict=True)):
            widths[index] = max(widths[index], *(cell_len(cell.text) for cell in cells))
        return widths

    def move(self, index: int) -> None:
        """Move the cursor to the row with this index, or to the nearest one."""
        self._place_cursor(index, self.current)

    def _place_cursor(self, index: int, old_row: TableRow | None) -> None:
        self.cursor = clamp(index, 0, max(len(self.shown) - 1, 0))
        self._redraw()
        if (self.current and self.current.key) != (old_row and old_row.key):
            self.post_message(self.Moved())

    # --- sorting, filtering and searching ---

    def sort(self, column: int | None, *, descending: bool = False) -> None:
        """Sort by a column and bring it into view. None restores the default order."""
        self.sorted_by, self.descending = column, descending
        self._arrange()
        numbers = [number for number, page in enumerate(self._pages()) if _has_column(page, column or 0)]
        if column is None or self._page_number not in numbers:
            self._page_number = numbers[0]
        self._redraw()

    def set_filter(self, text: str) -> None:
        """Only show the rows that contain a text. An empty one shows them all."""
        self.filter = text
        self._arrange()

    def find(self, start: int, step: int) -> bool:
        """Move to the first match of ``search`` after (1) or before (-1) the row ``start``. Return False if none."""
        pattern = _pattern(self.search)
        for distance in range(1, len(self.shown) + 1):
            index = (start + step * distance) % len(self.shown)
            if pattern.search(self.shown[index].text):
                self.move(index)
                return True
        self.move(start)
        return False

    # --- drawing ---

    def _pages(self) -> list[Page]:
        return pages(self._widths, self.size.width)

    def _redraw(self) -> None:
        """Scroll to the cursor, and redraw the lines that have changed."""
        last_top = max(len(self.shown) - self.visible_rows, 0)
        self._top = min(clamp(self._top, self.cursor - self.visible_rows + 1, self.cursor), last_top)
        all_pages = self._pages()
        self._page_number = clamp(self._page_number, 0, len(all_pages) - 1)

        old_lines, self._lines = self._lines, self._visible_lines(all_pages)
        for y, (old, new) in enumerate(zip_longest(old_lines, self._lines)):
            if old != new:
                self.refresh(Region(0, y, self.size.width, 1))

    def _visible_lines(self, all_pages: list[Page]) -> list[Line]:
        page = all_pages[self._page_number]
        position = self._position(all_pages)
        lines = [
            table_lines.caption(self._title, self._notes(), position, self.size.width, has_focus=self.has_focus),
            table_lines.headings(self.table.columns, page, self.sorted_by, is_descending=self.descending),
        ]
        for index in range(self._top, min(self._top + self.visible_rows, len(self.shown))):
            lines.append(self._row_line(index, page))
        if not self.shown:
            text = "Nothing matches the filter. Press Esc to clear it." if self.rows else self._when_empty
            lines.append([(text, colors.DIM)])
        return lines

    def _notes(self) -> list[str]:
        notes = []
        if self.filter:
            notes.append(f"filter: {one_line(self.filter)} ({len(self.shown):,} of {len(self.rows):,})")
        if self.search:
            pattern = _pattern(self.search)
            matches = sum(1 for row in self.shown if pattern.search(row.text))
            notes.append(f"search: {one_line(self.search)} ({counted(matches, 'row')})")
        return [*notes, self._note] if self._note else notes

    def _position(self, all_pages: list[Page]) -> str:
        """Say in which directions the table continues, such as ``↓ 12 rows  more columns >``."""
        parts = []
        if self._top:
            parts.append(f"↑ {counted(self._top, 'row')}")
        if (below := len(self.shown) - self._top - self.visible_rows) > 0:
            parts.append(f"↓ {counted(below, 'row')}")
        if self._page_number > 0:
            parts.append("< back")
        if self._page_number < len(all_pages) - 1:
            parts.append("more columns >")
        return "  ".join(parts)

    def _row_line(self, index: int, page: Page) -> Line:
        row = self.shown[index]
        line = table_lines.row_line(row, self.table.columns, page)
        if index == self.cursor and self.has_focus:
            line = table_lines.as_bar(line, colors.badge(row.style or colors.BLUE), self.size.width)
        elif index == self.cursor and (self.table.has_selection or self.search):
            line = table_lines.as_bar(line, f"{row.style} on {colors.BAR}", self.size.width)
        return table_lines.with_matches(line, _pattern(self.search)) if self.search else line

    def render_line(self, y: int) -> Strip:
        """Render line ``y`` of the widget for Textual."""
        line = self._lines[y] if y < len(self._lines) else []
        strip = Strip([Segment(text, _full_style(style)) for text, style in line])
        return strip.crop_extend(0, self.size.width, _full_style(""))

    def on_resize(self) -> None:
        """Fit the lines to the new size."""
        self._redraw()

    def watch_has_focus(self, has_focus: bool) -> None:
        """Show or hide the cursor."""
        super().watch_has_focus(has_focus)
        self._redraw()

    # --- keys and the mouse ---

    def action_by(self, rows: int) -> None:
        """Move the cursor down by a number of rows, or up if the number is negative."""
        self.move(self.cursor + rows)

    def action_first(self) -> None:
        """Go to the first row."""
        self.move(0)

    def action_last(self) -> None:
        """Go to the last row."""
        self.move(len(self.shown))

    def action_page(self, direction: int) -> None:
        """Move the cursor down (1) or up (-1) by a screenful."""
        self.action_by(direction * max(self.visible_rows - 1, 1))

    def action_sideways(self, direction: int) -> None:
        """Show the next columns to the right (1) or to the left (-1)."""
        self._page_number += direction
        self._redraw()

    def on_mouse_scroll_down(self) -> None:
        """Move the cursor down."""
        self.action_by(_WHEEL_ROWS)

    def on_mouse_scroll_up(self) -> None:
        """Move the cursor up."""
        self.action_by(-_WHEEL_ROWS)

    def on_click(self, event: Click) -> None:
        """Sort by the heading that was clicked, or move the cursor to the row. A double click opens the row."""
        if event.y >= HEADER_HEIGHT:
            self.move(self._top + event.y - HEADER_HEIGHT)
            if event.chain == 2:
                self.app.simulate_key("enter")
        elif event.y == HEADER_HEIGHT - 1:
            column = _column_at(self._pages()[self._page_number], event.x)
            self.sort(column, descending=column == self.sorted_by and not self.descending)


def _pattern(text: str) -> re.Pattern[str]:
    return re.compile(re.escape(text), re.IGNORECASE)


def _has_column(page: Page, column: int) -> bool:
    return any(slot.column == column for slot in page)


def _column_at(page: Page, x: int) -> int:
    for slot in page:
        x -= slot.width + GAP
        if x < 0:
            return slot.column
    return page[-1].column


@cache
def _full_style(style: str) -> Style:
    return Style(color=colors.TEXT, bgcolor=colors.BACKGROUND) + Style.parse(style)
