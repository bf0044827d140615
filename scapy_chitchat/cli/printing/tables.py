# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds and prints tables with Rich."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from scapy_chitchat.cli.printing.terminal_width import Fit, Row, full_width, print_fitted
from scapy_chitchat.util.text import short_names

if TYPE_CHECKING:
    from rich.console import Console
    from rich.table import Table


def _status_in_value(row: Row) -> Row:
    """Return the value of a key with its status before it, unless that is the usual one."""
    return {} if row["status"] == "Set" else {"value": f"({row['status']}) {row['value']}"}


KEYS_FIT = Fit(
    optional=("status", "version", "since", "generation_id"),
    cut_end=("value",),
    cut_middle=("key",),
    if_hidden={"status": _status_in_value},
)
"""What a table of keys and values gives up in a narrow terminal."""


WIDEST = 1000
"""The longest line of a table that does not go to a terminal."""

SHORTEST_NAME = 12
"""The length below which names are not shortened to keep the lines of a table within WIDEST."""


def print_table(
    out: Console, title: str, words: list[str], numbers: list[str], rows: list[list[str]], fit: Fit = Fit()
) -> None:
    """Print a table. ``words``: the titles of the columns with text. ``numbers``: those of the columns with numbers.

    ``fit``: what the table gives up in a narrow terminal. If lines in a file or a pipe would be longer than WIDEST, the
    first column shows all texts of a row, one below the other. Columns with text that are empty in all rows are left
    out.
    """
    used = [column for column in range(len(words)) if not column or any(row[column] for row in rows)]
    rows = [[*(row[column] for column in used), *row[len(words) :]] for row in rows]
    words = [words[column] for column in used]
    numbers = _in_lines(numbers)
    shown = table(title, words, numbers, rows)
    if _missing_width(shown, out):
        stacked = []
        for row in rows:
            others = zip(words[1:], row[1:], strict=False)
            lines = [row[0], *(f"  {name}: {cell}" for name, cell in others if cell)]
            stacked.append(["\n".join(lines), *row[len(words) :]])
        shown = table(title, words[:1], numbers, stacked, pad=0)
    print_fitted(out, shown, fit)


def print_lines(
    out: Console, title: str, words: list[str], numbers: list[str], rows: list[list[str]], fit: Fit = Fit()
) -> None:
    """Print a table with one line for each row. The arguments are those of ``print_table``.

    If lines in a file or a pipe would be longer than WIDEST, names in the first column are shortened.
    """
    numbers = _in_lines(numbers)
    shown = table(title, words, numbers, rows)
    if _missing_width(shown, out):
        missing = _missing_width(table(title, words, numbers, rows, pad=0), out)
        longest = max((len(row[0]) for row in rows), default=0)
        names = short_names([row[0] for row in rows], max(SHORTEST_NAME, longest - missing))
        shown = table(title, words, numbers, [[names[row[0]], *row[1:]] for row in rows], pad=0)
    print_fitted(out, shown, fit)


def _in_lines(titles: list[str]) -> list[str]:
    """Break the titles of columns with numbers into short lines, because these columns are narrow."""
    return [title.replace("_version", "_\nversion").replace(" ", "\n") for title in titles]


def _missing_width(shown: Table, out: Console) -> int:
    """Return how many characters the table ``shown`` is too wide for a file or a pipe; 0 if ``out`` is a terminal.

    First raise the width of ``out`` so that the table fits, but at most to WIDEST.
    """
    if out.file.isatty():
        return 0
    width = full_width(shown, out)
    if not out.is_terminal:
        out.width = max(out.width, min(width, WIDEST))
    return max(0, width - out.width)


def table(title: str, words: Sequence[str], numbers: Sequence[str], rows: list[list[str]], pad: int = 1) -> Table:
    """Return a table for Rich, with ``pad`` blanks at both sides of each column.

    ``words``: the titles of the columns with text. ``numbers``: those of the columns with numbers. ``rows``: the cells,
    first those with text.
    """
    from rich import box
    from rich.table import Table
    from rich.text import Text

    new = Table(title=Text(title), title_justify="left", box=box.SIMPLE_HEAD, padding=(0, pad))
    for name in words:
        new.add_column(Text(name), overflow="fold")
    for name in numbers:
        new.add_column(Text(name), justify="right")
    for row in rows:
        new.add_row(*map(Text, row))  # in a plain str, Rich would replace :fire: and [red]
    return new
