# SPDX-License-Identifier: GPL-2.0-or-later
"""Writes columns.md from the tables of ``export``."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import get_args

from scapy_chitchat.export.schema import TABLES, Column, Kind
from tools.reference.markdown import check_keys, code, paragraph, table

TYPES = {
    "u64": "unsigned integer of 64 bits",
    "f64": "double",
    "time": "timestamp in nanoseconds, UTC",
    "flag": "boolean that is either true or null",
    "text": "string, dictionary-encoded",
    "texts": "list of strings",
    "lists": "list of lists of strings",
}
"""How Parquet stores each type."""

ROWS = {
    "messages": "Each row is one message.",
    "digest_entries": "Each row is one entry of a digest.",
    "operations": "Each row is one operation of a delta.",
    "findings": "Each row is one [finding](findings.md) of the decoder.",
    "events": """Each row is one [event](json.md#kinds-of-events). If a meaning begins with kinds of events, only these
        events have a value in the column.""",
}
"""What a row of each table is."""


def page() -> Iterator[str]:
    check_keys("columns.py, TYPES", TYPES, get_args(Kind))
    check_keys("columns.py, ROWS", ROWS, TABLES)
    yield "# Columns of the exported tables"
    yield paragraph(
        """`scapy-chitchat export` writes these tables, with the same columns in Parquet, JSON Lines and CSV. The
        columns are named like the [JSON keys](json.md) of `read` and `timeline`."""
    )
    yield table(("type", "in Parquet"), TYPES.items())
    about_messages = [own for name, own in TABLES.items() if name != "events"]
    shared = [column for column in about_messages[0] if all(column in own for own in about_messages)]
    yield "## All tables except events"
    yield _table(shared)
    for name, own in TABLES.items():
        yield f"## {name}"
        yield paragraph(ROWS[name])
        yield _table(column for column in own if column not in shared or name == "events")


def _table(columns: Iterable[Column]) -> str:
    return table(("column", "type", "meaning"), ((code(each.name), each.kind, each.meaning) for each in columns))
