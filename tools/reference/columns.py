# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates docs/reference/columns.md, which lists the columns that ``export`` writes, from export/schema.py."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import get_args

from scapy_chitchat.export.schema import TABLES, Column, Kind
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
    "events": """This table has one row per [event](json.md#kinds-of-events). If a description starts with a list of
        event kinds, the column is null for the other kinds.""",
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
        yield _table(column for column in columns if column not in shared or name == "events")


def _table(columns: Iterable[Column]) -> str:
    rows = ((code(column.name), column.kind, column.meaning) for column in columns)
    return table(("column", "type", "meaning"), rows)
