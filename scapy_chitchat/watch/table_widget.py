# SPDX-License-Identifier: GPL-2.0-or-later
"""A table that can be sorted, filtered and searched.

It only redraws visible lines that have changed, because drawing holds the GIL and so takes time from the engine.
Textual calls ``render_line`` for each line that we ask it to refresh, and expects a ``Strip``: one rendered line.
"""

from __future__ import annotations

from collections.abc import Sequence

from rich.cells import cell_len, set_cell_size
from rich.segment import Segment
from rich.style import Style
from rich.text import Text
from textual.binding import Binding
from textual.events import Click, Resize
from textual.geometry import Region, Size
from textual.message import Message
from textual.scroll_view import ScrollView
from textual.strip import Strip

from scapy_chitchat.watch.rows import Row

GAP = 2
"""The number of spaces after each column."""
MAX_STRIPS = 1000
"""The cache of rendered rows is cleared when it grows beyond this size."""


def _key_of(row: Row | None) -> tuple[object, ...] | None:
    return None if row is None else row.key


class RowView(ScrollView, can_focus=True):
    """A table with a cursor, which follows its row when new rows push it down.

    The exception is a cursor on the first line. It stays there, so that the user keeps seeing the newest rows.
    """

    DEFAULT_CSS = """
    RowView { background: $surface; color: $foreground; }
    RowView > .rows--head { background: $panel; color: $foreground; text-style: bold; }
    RowView:focus > .rows--head { background: $primary-darken-2; color: $text; }
    RowView > .rows--cursor { background: $panel; }
    RowView:focus > .rows--cursor { background: $primary; color: $text; }
    """
    COMPONENT_CLASSES = {"rows--head", "rows--cursor"}
    BINDINGS = [
        Binding("j,down", "by(1)", "down", show=False),
        Binding("k,up", "by(-1)", "up", show=False),
        Binding("g,home", "to(0)", "first", show=False),
        Binding("G,end", "to(1)", "last", show=False),
        Binding("ctrl+f,pagedown,ctrl+d", "page(1)", "page down", show=False),
        Binding("ctrl+b,pageup,ctrl+u", "page(-1)", "page up", show=False),
        Binding("enter", "select", "open", show=False),
        Binding("left", "app.skip(-5)", "5 s back", show=False),
        Binding("right", "app.skip(5)", "5 s forward", show=False),
        Binding("shift+left", "app.skip(-30)", "30 s back", show=False),
        Binding("shift+right", "app.skip(30)", "30 s forward", show=False),
        Binding("less_than_sign", "scroll(-1)", "to the left", show=False),
        Binding("greater_than_sign", "scroll(1)", "to the right", show=False),
    ]

    class Selected(Message):
        """Tells the screen that the user opened the row under the cursor."""

    class Moved(Message):
        """Tells the screen that the cursor is on another row."""

    def __init__(self, columns: Sequence[str], *, id: str) -> None:
        super().__init__(id=id)
        self.headings = [name.split("\n") for name in columns]
        """The heading of each column, split into lines."""
        self.header_height = max(map(len, self.headings))
        """The height of the header, in lines."""
        self.sorted_by: int | None = None
        """The index of the sort column, or None for the default order."""
        self.descending = False
        self.filter = ""
        """Only rows that contain this text are shown."""
        self.search_text = ""
        self.drawn = 0
        """How many lines have been redrawn because they changed."""
        self.shown: list[Row] = []
        """The rows that pass the filter, sorted."""
        self.cursor = 0
        """The number of the row under the cursor."""
        self._heading_widths = [max(map(cell_len, lines)) for lines in self.headings]
        self._widths = self._heading_widths
        self._strips: dict[int, tuple[Row, Strip]] = {}
        """Rendered rows, by the row's ``id()``. Most rows only move, so they don't need to be rendered again."""
        self._strips_valid_for: tuple[object, ...] = ()
        """The column widths, scroll position, width and style that ``_strips`` is valid for."""
        self._style: Style | None = None
        """The cached row style. Textual takes as long to look it up as to draw a row."""

    # --- rows ---

    def show(self, rows: Sequence[Row]) -> None:
        """Show the rows that pass the filter, in the chosen order. Draw only lines that have changed."""
        text = self.filter.casefold()
        shown = [row for row in rows if text in row.text.casefold()] if text else list(rows)
        if self.sorted_by is not None:
            column = self.sorted_by
            shown.sort(key=lambda row: row.order[column], reverse=self.descending)
        old_lines = self._line_summaries()
        old_row = self.current
        self.shown = shown
        self.cursor = self._find_cursor(old_row)
        self._fit_to_rows()
        self._draw_changed(old_lines)
        if _key_of(self.current) != _key_of(old_row):
            self.post_message(self.Moved())

    def _fit_to_rows(self) -> None:
        """Adjust the column widths and the scrollable area to the rows that are shown."""
        widths = list(self._heading_widths)
        columns = zip(*(row.plain for row in self.shown), strict=True)
        for index, cells in enumerate(columns):
            widths[index] = max(widths[index], *map(cell_len, cells))
        if widths != self._widths:
            self._widths = widths
            self.refresh()
        size = Size(sum(widths) + GAP * len(widths), len(self.shown) + self.header_height)
        if size != self.virtual_size:
            self.virtual_size = size

    @property
    def current(self) -> Row | None:
        """Return the row under the cursor; None if no row is shown."""
        return self.shown[self.cursor] if self.cursor < len(self.shown) else None

    def _nearest_row(self, number: int) -> int:
        """Limit a row number to the rows that are shown. Return 0 if there are none."""
        last = len(self.shown) - 1
        return max(0, min(number, last))

    def _find_cursor(self, old_row: Row | None) -> int:
        """Return where the cursor belongs now that the rows have changed. It was on ``old_row`` before."""
        nearest = self._nearest_row(self.cursor)
        if old_row is None or self.cursor == 0:
            return nearest
        return next((number for number, row in enumerate(self.shown) if row.key == old_row.key), nearest)

    # --- drawing ---

    def _line_summaries(self) -> list[tuple[object, ...]]:
        """Return a comparable summary of each visible line: whether it has the cursor, and its text and colours."""
        top = round(self.scroll_y)
        lines = []
        for number in range(top, top + max(self.size.height - self.header_height, 0)):
            cells = self.shown[number].cells if number < len(self.shown) else ()
            lines.append((number == self.cursor, *((cell.plain, cell.style) for cell in cells)))
        return lines

    def _draw_changed(self, old_lines: list[tuple[object, ...]]) -> None:
        """Draw the lines that have changed since ``_line_summaries`` returned ``old_lines``."""
        old_and_new = zip(old_lines, self._line_summaries(), strict=False)
        for line, (old, new) in enumerate(old_and_new, start=self.header_height):
            if old != new:
                self.drawn += 1
                self.refresh(Region(0, line, max(self.size.width, self.virtual_size.width), 1))

    def on_resize(self, event: Resize) -> None:
        """Keep the cursor visible when the size of the table changes."""
        self._scroll_to_cursor()

    def notify_style_update(self) -> None:
        """Forget the style of rows, because the theme may have changed."""
        super().notify_style_update()
        self._style = None

    def render_line(self, y: int) -> Strip:
        """Render line ``y`` of the widget for Textual. The first lines are the header."""
        if y < self.header_height:
            return self._header_strip(y)
        number = round(self.scroll_y) + y - self.header_height
        if number >= len(self.shown):
            return Strip.blank(self.size.width, self.rich_style)
        row = self.shown[number]
        if number == self.cursor:
            # Drop the row's colours while the table has the focus, because red is hard to read on that cursor.
            cells = tuple(map(Text, row.plain)) if self.has_focus else row.cells
            return self._strip(cells, self.get_component_rich_style("rows--cursor"))
        return self._cached_strip(row)

    def _header_strip(self, y: int) -> Strip:
        """Render one line of the header. Shorter headings are aligned at the bottom."""
        from_bottom = self.header_height - y
        cells = [lines[-from_bottom] if len(lines) >= from_bottom else "" for lines in self.headings]
        return self._strip(tuple(map(Text, cells)), self.get_component_rich_style("rows--head"))

    def _cached_strip(self, row: Row) -> Strip:
        if not self._style:
            self._style = self.rich_style
        style = self._style
        valid_for = (tuple(self._widths), round(self.scroll_x), self.size.width, style)
        if valid_for != self._strips_valid_for or len(self._strips) > MAX_STRIPS:
            self._strips_valid_for = valid_for
            self._strips = {}
        if id(row) not in self._strips:
            self._strips[id(row)] = row, self._strip(row.cells, style)  # keep the row, so that its id isn't reused
        _, strip = self._strips[id(row)]
        return strip

    def _strip(self, cells: tuple[Text, ...], style: Style) -> Strip:
        """Render a row in the given style, cropped to the part that is on the screen."""
        segments = [
            Segment(set_cell_size(cell.plain, width + GAP), style + Style.parse(str(cell.style)))
            for cell, width in zip(cells, self._widths, strict=True)
        ]
        left = round(self.scroll_x)
        return Strip(segments).crop_extend(left, left + self.size.width, style)

    # --- keys ---

    def move(self, number: int) -> None:
        """Move the cursor to the row with this number, or to the nearest one."""
        old_lines = self._line_summaries()
        old_cursor = self.cursor
        self.cursor = self._nearest_row(number)
        self._draw_changed(old_lines)
        self._scroll_to_cursor()
        if self.cursor != old_cursor:
            self.post_message(self.Moved())

    def _scroll_to_cursor(self) -> None:
        """Scroll until the cursor is visible."""
        height = max(self.size.height - self.header_height, 1)
        top = round(self.scroll_y)
        min_top = self.cursor - height + 1  # with the cursor on the last visible line
        wanted = min(max(top, min_top), self.cursor)
        if wanted != top:
            self.scroll_to(y=wanted, animate=False, force=True, immediate=True)

    def action_by(self, rows: int) -> None:
        """Move the cursor down by a number of rows, or up if the number is negative."""
        self.move(self.cursor + rows)

    def action_to(self, end: int) -> None:
        """Go to the first row (0) or the last one (1)."""
        self.move(end * len(self.shown))

    def action_page(self, pages: int) -> None:
        """Move the cursor down by a number of pages, or up if the number is negative."""
        self.move(self.cursor + pages * max(self.size.height - self.header_height - 1, 1))

    def action_scroll(self, direction: int) -> None:
        """Scroll right (1) or left (-1) by half a screen."""
        self.scroll_to(x=self.scroll_x + direction * self.size.width // 2, animate=False, force=True, immediate=True)

    def action_select(self) -> None:
        """Open the row under the cursor."""
        self.post_message(self.Selected())

    def on_click(self, event: Click) -> None:
        """Move the cursor; a double click opens the row."""
        line = event.y - self.gutter.top - self.header_height
        if line >= 0:
            self.move(round(self.scroll_y) + line)
            if event.chain == 2:
                self.action_select()
