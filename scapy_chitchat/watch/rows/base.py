# SPDX-License-Identifier: GPL-2.0-or-later
"""What a table is made of: columns, rows and cells."""

from math import inf
from typing import NamedTuple

from scapy_chitchat.util.text import natural_order, one_line
from scapy_chitchat.util.times import Clock


class TableColumn(NamedTuple):
    """A column of a table. Numbers are aligned to the right."""

    heading: str
    is_number: bool = False


class Table(NamedTuple):
    """The parts of a table that never change."""

    name: str
    columns: tuple[TableColumn, ...]
    when_empty: str
    """What to show instead of rows."""
    has_selection: bool = False
    """Whether the row under the cursor still matters while the focus is elsewhere."""
    grows_downwards: bool = False
    """Whether new rows appear at the bottom."""


class Cell(NamedTuple):
    """A cell of a table."""

    text: str
    value: float = 0
    """What to sort by. Cells with the same value are sorted by their text."""
    style: str = ""
    """Replaces the style of the row."""

    @property
    def sort_key(self) -> tuple[float, tuple[str | int, ...]]:
        """The key by which a table sorts this cell's column."""
        return self.value, natural_order(self.text)


class TableRow(NamedTuple):
    """A row of a table."""

    key: tuple[object, ...]
    """Identifies what the row is about, even when its cells change."""
    cells: tuple[Cell, ...]
    style: str = ""
    unshortened: str = ""
    """The full form of whatever the cells have shortened, so that a search finds that too."""

    @property
    def plain(self) -> tuple[str, ...]:
        """The text of each cell."""
        return tuple(cell.text for cell in self.cells)

    @property
    def text(self) -> str:
        """The whole text of the row, for searches."""
        return "  ".join((*self.plain, self.unshortened))


def row(key: tuple[object, ...], *cells: Cell | str, style: str = "", unshortened: str = "") -> TableRow:
    """Return a row. Any control characters that are left in its strings are escaped."""
    return TableRow(
        key, tuple(Cell(one_line(cell)) if isinstance(cell, str) else cell for cell in cells), style, unshortened
    )


_UNKNOWN = Cell("-", -inf)


def number_cell(number: float | None, number_format: str = ",") -> Cell:
    """Return the cell for a number, which is None if it is unknown."""
    return _UNKNOWN if number is None else Cell(format(number, number_format), number)


def time_cell(nanoseconds: int | None, clock: Clock) -> Cell:
    """Return the cell for a time, which is None if it is unknown."""
    return _UNKNOWN if nanoseconds is None else Cell(clock.text(nanoseconds), nanoseconds)


def frame_cell(frame: int | None) -> Cell:
    """Return the cell for the number of a frame, if there is one."""
    return _UNKNOWN if frame is None else Cell(f"#{frame}", frame)
