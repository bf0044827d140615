# SPDX-License-Identifier: GPL-2.0-or-later
"""Helpers for the reference pages: Markdown formatting, and a check that everything in the code is documented."""

import re
from collections.abc import Iterable, Sequence
from textwrap import fill

LINE_WIDTH = 120


class OutOfStepError(Exception):
    """The descriptions in tools/reference no longer match the code. The message says what to update."""


def check_keys(location: str, documented: Iterable[str], in_code: Iterable[str]) -> None:
    """Raise OutOfStepError if the documented names differ from those in the code. ``location`` is the table to fix."""
    documented, in_code = set(documented), set(in_code)
    missing, obsolete = sorted(in_code - documented), sorted(documented - in_code)
    if missing or obsolete:
        raise OutOfStepError(f"tools/reference/{location}: add texts for {missing}, remove {obsolete}")


def _escape(text: str) -> str:
    """Join text into one line, and escape ``*`` and ``<`` outside code spans so that they aren't read as markup."""
    parts = " ".join(text.split()).split("`")
    parts[::2] = [re.sub(r"[*<]", r"\\\g<0>", part) for part in parts[::2]]  # the odd parts are code spans
    return "`".join(parts)


def wrap(text: str, indent: str = "") -> str:
    """Wrap text at whitespace only. ``indent`` is added to every line but the first."""
    return fill(text, LINE_WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def paragraph(text: str) -> str:
    """Return text as an escaped and wrapped Markdown paragraph."""
    return wrap(_escape(text))


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table with the given column headings."""
    separator = "|---" * len(headings) + "|"
    return "\n".join([_table_row(headings), separator, *map(_table_row, rows)])


def code(*names: object) -> str:
    """Return the names as code, separated by commas."""
    return ", ".join(f"`{name}`" for name in names)


def _table_row(cells: Sequence[str]) -> str:
    escaped = [_escape(cell).replace("|", r"\|") for cell in cells]
    return f"| {' | '.join(escaped)} |"
