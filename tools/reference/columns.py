# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/columns.md, which lists the columns that ``export`` writes, from export/schema.py."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import get_args

from scapy_chitchat.export.schema import TABLES, Column, Kind
from tools.reference.json_keys import EVENTS
from tools.reference.markdown import check_keys, code, paragraph, table

PARQUET_TYPES = {
    "u64": "unsigned 64-bit integer",
    "f64": "double",
    "time": "timestamp in nanoseconds, UTC",
    "flag": "boolean that is either true or null",
    "text": "string, dictionary-encoded",
    "texts": "list of strings",
    "lists": "list of lists of strings",
}
"""How Parquet stores each type."""

INTRODUCTIONS = {
    "messages": "This table has one row per message.",
    "digest_entries": "This table has one row per digest entry.",
    "operations": """This table has one row per delta operation. If a description starts with the name of an operation,
        the column is null for the other operations.""",
    "findings": "This table has one row per [decoder finding](findings.md).",
    "events": "This table has one row per [event](json.md#kinds-of-events). Every event has these columns:",
}
"""The opening paragraph of each table's section."""


def page() -> Iterator[str]:
    check_keys("columns.py, PARQUET_TYPES", PARQUET_TYPES, get_args(Kind))
    check_keys("columns.py, INTRODUCTIONS", INTRODUCTIONS, TABLES)
    yield "# Columns of the exported tables"
    yield paragraph(
        """This page lists the columns of the tables that [`scapy-chitchat export`](../export.md) writes. They are the
        same in Parquet, JSON Lines and CSV, and have the same names as the [JSON keys](json.md) of `read` and
        `timeline`. Each column has one of these types:"""
    )
    yield table(("type", "in Parquet"), PARQUET_TYPES.items())
    message_tables = [columns for name, columns in TABLES.items() if name != "events"]
    shared = [column for column in message_tables[0] if all(column in columns for columns in message_tables)]
    yield "## All tables except events"
    yield "These columns identify the message that a row came from. Frame numbers restart at 1 in each capture file."
    yield _table(shared)
    for name, columns in TABLES.items():
        yield f"## {name}"
        yield paragraph(INTRODUCTIONS[name])
        if name == "events":
            yield from _event_tables(columns)
        else:
            yield _table(column for column in columns if column not in shared)


def _event_tables(columns: Sequence[Column]) -> Iterator[str]:
    """Yield the columns that every event has, and then the types of the others, which json.md already describes."""
    optional = {key for kind in EVENTS.values() for key in kind.keys.split()}
    yield _table(column for column in columns if column.name not in optional)
    yield paragraph(
        """The other columns mean the same as the [keys of `timeline --json`](json.md#timeline), and are null for the
        kinds of event that don't have them. `TO` is a keyword in SQL, so quote that name in your queries."""
    )
    names_by_type = defaultdict(list)
    for column in columns:
        if column.name in optional:
            names_by_type[column.kind].append(column.name)
    yield table(("columns", "type"), ((code(*names), kind) for kind, names in names_by_type.items()))


def _table(columns: Iterable[Column]) -> str:
    rows = ((code(column.name), column.kind, column.meaning) for column in columns)
    return table(("column", "type", "meaning"), rows)
