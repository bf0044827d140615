# SPDX-License-Identifier: GPL-2.0-or-later
"""Fits tables and lines to the width of a terminal. Output to a file or a pipe is never changed.

Rich fits a table by folding its cells, which splits node IDs over several lines. We keep each row on one line instead,
and let the table say, with a ``Fit``, which columns may be hidden and which may be truncated. If the remaining columns
are still too wide, the leftmost ones become *group headings*, each printed once above its rows::

    node       key        value  version          node
    indexer-0  readiness  READY        7    ->      key        value
    indexer-0  zone       north        2          indexer-0
                                                    readiness  READY
                                                    zone       north

Here ``version`` was optional. A line below the table says what was left out, and how to see it.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from typing import TYPE_CHECKING, TypeAlias

from scapy_chitchat.cli.common import console, counted

if TYPE_CHECKING:
    from rich.console import Console
    from rich.table import Table

Row: TypeAlias = dict[str, str]
"""The cells of a row, keyed by column title."""

SHORTEST_TEXT = 16
"""A column is never truncated below this width."""

COMFORTABLE_WIDTH = 40
"""An optional column is only shown if that leaves this much room for each column that can be truncated."""

PAGER = "| more" if sys.platform == "win32" else "| less -S"
"""What the user can append to a command to see its output at full width."""

PIPE = "| more" if sys.platform == "win32" else "| cat"
"""The alternative to PAGER for commands that run until Ctrl-C, whose output a pager would hold back."""

_COLOUR_CODE = re.compile(r"\x1b\[\d+m")


@dataclass(frozen=True)
class Fit:
    """How a table may shrink in a narrow terminal. Columns that aren't listed here are always shown in full."""

    optional: Sequence[str] = ()
    """The titles of the columns that may be hidden, the most important first."""
    cut_end: Sequence[str] = ()
    """The titles of the columns whose cells may be truncated at the end."""
    cut_middle: Sequence[str] = ()
    """The titles of the columns whose cells are truncated in the middle, because they often differ only at the end."""
    if_hidden: Mapping[str, Callable[[Row], Row]] = field(default_factory=dict)
    """Maps an optional column to a function that takes a row and returns the cells to replace if the column is hidden.

    Use this where hiding a column would mislead. Without its status, for example, a deleted key would look set.
    """


def print_fitted(out: Console, table: Table, fit: Fit = Fit()) -> None:
    """Print a table. If the terminal is too narrow for it, shrink it as far as ``fit`` allows.

    Names are never truncated, so a line may still be too long. The terminal then wraps it.
    """
    if out.file.isatty() and full_width(table, out) > out.width:
        _NarrowTable(out, table, fit).print()
    else:
        out.print(table)


def full_width(table: Table, out: Console) -> int:
    """Return the width that a table needs on ``out`` for every row to fit on one line."""
    return table.__rich_measure__(out, out.options.update(max_width=sys.maxsize)).maximum


class _NarrowTable:
    """A table with the columns and widths that fit a terminal."""

    def __init__(self, out: Console, table: Table, fit: Fit) -> None:
        self.out, self.table, self.fit = out, table, fit
        self.columns = {str(each.header).replace("_\n", "_").replace("\n", " "): each for each in table.columns}
        """The columns by their titles in one line."""
        cells = zip(*(map(str, column.cells) for column in table.columns), strict=True)
        self.rows = [dict(zip(self.columns, row, strict=True)) for row in cells]
        self.long = [title for title in self.columns if title in (*fit.cut_end, *fit.cut_middle)]
        self.hidden = [title for title in fit.optional if title in self.columns]
        self.heading: list[str] = []
        """The titles of the first columns, if their cells are a heading above the rows that share them."""
        for title in [title for title in self.columns if title not in self.hidden][:-1]:
            if title in self.long or self._room(self._widths(SHORTEST_TEXT)) >= 0:
                break
            self.heading.append(title)
        for title in self.hidden.copy():
            self.hidden.remove(title)
            if self._room(self._widths(COMFORTABLE_WIDTH)) < 0:
                self.hidden.append(title)

    def _shown_rows(self) -> list[Row]:
        """Return the rows, with the cells that speak for hidden columns."""
        rows = self.rows
        for title, replace in self.fit.if_hidden.items():
            if title in self.hidden:
                rows = [row | replace(row) for row in rows]
        return rows

    def _header(self, title: str) -> list[str]:
        return str(self.columns[title].header).split("\n")

    def _widths(self, longest: int) -> dict[str, int]:
        """Return the width of each column that is shown, if long texts are cut at ``longest``."""
        rows = self._shown_rows()
        widths = {
            title: max(map(_display_width, [*self._header(title), *(row[title] for row in rows)]))
            for title in self.columns
            if title not in (*self.hidden, *self.heading)
        }
        return {title: min(width, longest) if title in self.long else width for title, width in widths.items()}

    def _room(self, widths: Mapping[str, int]) -> int:
        """Return what is left of a line with one blank before each column; a negative number if it is too long."""
        indent = 2 if self.heading else 0
        return self.out.width - sum(widths.values()) - len(widths) - indent

    def _line(self, row: Row, widths: Mapping[str, int]) -> str:
        cells = []
        for title, width in widths.items():
            cell = cut(row[title], width, keep_end=title in self.fit.cut_middle)
            blanks = " " * (width - _display_width(cell))
            cells.append(blanks + cell if self.columns[title].justify == "right" else cell + blanks)
        gap = "  " if self._room(widths) >= len(widths) else " "
        return f"{'   ' if self.heading else ' '}{gap.join(cells)}"

    def print(self) -> None:
        """Print the table, and below it what was given up."""
        whole, widths = self._widths(sys.maxsize), self._widths(max(self.out.width, SHORTEST_TEXT))
        while self._room(widths) < 0 and (wide := [each for each in self.long if widths.get(each, 0) > SHORTEST_TEXT]):
            widths[max(wide, key=widths.__getitem__)] -= 1
        self.out.print(self.table.title, style="italic", end="\n\n")
        if self.heading:
            self.out.print(f" {', '.join(self.heading)}", style="bold")
        height = max(len(self._header(title)) for title in widths)
        for number in range(-height, 0):
            line = self._line({title: ([""] * height + self._header(title))[number] for title in widths}, widths)
            self.out.print(line.rstrip(), style="bold", soft_wrap=True)
        lines = [" " + ("-" if self.out.options.ascii_only else "─") * (min(len(line), self.out.width) - 1)]
        for heading, rows in groupby(self._shown_rows(), lambda row: "  ".join(row[each] for each in self.heading)):
            lines += [f" {heading}"] if self.heading else []
            lines += [self._line(row, widths).rstrip() for row in rows]
        self.out.print("\n".join(lines), end="\n\n", soft_wrap=True)
        losses = []
        if self.hidden:
            losses.append(f"{counted(len(self.hidden), 'column is', 'columns are')} hidden")
        if widths != whole:
            losses.append("text is truncated")
        if losses or max(map(_display_width, lines)) > self.out.width:
            what = " and ".join(losses).capitalize() if losses else "Rows are wrapped"
            redirection = "2>&1 " if self.out.stderr else ""
            self.out.print(f"{what}. For the full table, add {redirection}{PAGER}", style="dim", end="\n\n")


def _display_width(text: str) -> int:
    """Return how many terminal cells ``text`` takes up. Many Asian characters take two."""
    if text.isascii():
        return len(text)
    from rich.cells import cell_len

    return cell_len(text)


def cut(text: str, width: int, *, keep_end: bool = False) -> str:
    """Truncate ``text`` to ``width``, replacing its end with "…", or its middle if ``keep_end`` is set."""
    if _display_width(text) <= width:
        return text
    from rich.cells import set_cell_size

    mark = "…" if (sys.stdout.encoding or "").lower().startswith("utf") else "..."
    end = width // 3 if keep_end else 0
    return f"{set_cell_size(text, width - end - len(mark))}{mark}{set_cell_size(text[::-1], end)[::-1]}"


def terminal_width() -> int:
    """Return the width of the terminal, or 0 if standard output is a file or a pipe."""
    return console().width if sys.stdout.isatty() else 0


def wrapped(line: str, width: int, indent: int) -> str:
    """Return a line broken at blanks to fit ``width`` columns, and with ``indent`` blanks after each break.

    Words stay whole, and the codes of colours take no room. With a ``width`` of 0 the line is not broken.
    """
    if not width or (len(line) <= width and line.isascii()):
        return line
    parts, used = [], 0
    for blanks, word in re.findall(r"( *)([^ ]+|$)", line):
        size = _display_width(_COLOUR_CODE.sub("", word))
        if word and used > indent and used + len(blanks) + size > width:
            parts.append(f"\n{' ' * indent}{word}")
            used = indent + size
        elif word:
            parts.append(blanks + word)
            used += len(blanks) + size
    return "".join(parts)
