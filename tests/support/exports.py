# SPDX-License-Identifier: GPL-2.0-or-later
"""Reads exported tables back as dicts, and converts the JSON of ``read`` and ``timeline`` to the same form.

In that form, times are integer nanoseconds and null values are left out.
"""

import json
from collections import defaultdict
from collections.abc import Iterable
from decimal import Decimal
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq

from scapy_chitchat.export.schema import TABLES

Row = dict[str, Any]

_MESSAGE_COLUMNS = {column.name for column in TABLES["findings"][:6]}
"""The columns that identify the message in a row about a digest entry, an operation or a finding."""


def _without_nulls(row: Row) -> Row:
    return {name: value for name, value in row.items() if value is not None}


# --- tables ---


def read_table(folder: Path, table: str) -> list[Row]:
    """Return the rows of one table of a Parquet export, file by file."""
    rows: list[Row] = []
    for path in sorted(folder.glob(f"{table}/cluster=*/hour=*/*.parquet")):
        contents = pq.ParquetFile(path).read()
        columns = [_column_values(column) for column in contents.columns]
        names = contents.column_names
        rows += (_without_nulls(dict(zip(names, values, strict=True))) for values in zip(*columns, strict=True))
    return rows


def _column_values(column: pa.ChunkedArray) -> list[Any]:
    if pa.types.is_timestamp(column.type):
        column = column.cast(pa.int64())
    elif pa.types.is_dictionary(column.type):
        column = column.cast(pa.string())  # which is much faster to convert
    return column.to_pylist()


def read_tables(folder: Path) -> dict[str, list[Row]]:
    """Return the rows of every table, sorted so that it doesn't matter how they were divided into files."""
    return {table: sorted(read_table(folder, table), key=repr) for table in TABLES}


def without_frame_numbers(tables: dict[str, list[Row]]) -> dict[str, list[Row]]:
    """Prepare the result of ``read_tables`` for comparing a capture with its parts, whose frames each start at 1."""
    return {table: sorted(({**row, "frame": 0} for row in rows), key=repr) for table, rows in tables.items()}


def rows_by_message(rows: Iterable[Row]) -> dict[int, list[Row]]:
    """Group rows by message number, in their original order, and drop the columns that only say where they were."""
    groups: defaultdict[int, list[Row]] = defaultdict(list)
    for row in sorted(rows, key=lambda row: (row["message"], row["position"])):
        group = groups[row["message"]]
        assert row["position"] == len(group)
        group.append({name: row[name] for name in row.keys() - _MESSAGE_COLUMNS - {"position"}})
    return groups


# --- JSON ---


def parse_json_row(line: str | bytes) -> Row:
    """Parse the JSON of a message or an event, without rounding its times."""
    values: Row = json.loads(line, parse_float=Decimal)
    for name in {"time", "since", "until"} & values.keys():
        values[name] = int(Decimal(values[name]).scaleb(9))
    return _without_nulls(
        {name: float(value) if isinstance(value, Decimal) else value for name, value in values.items()}
    )


def message_row(message: Row) -> Row:
    """Return the row that the messages table should have for a message's parsed JSON."""
    row = {name: value for name, value in message.items() if name not in ("digest", "delta", "findings", "error")}
    for name, value in message.get("error", {}).items():
        row["error" if name == "code" else f"error_{name}"] = value
    return row


def operation_rows(delta: Iterable[Row]) -> list[Row]:
    """Return the rows that the operations table should have for a delta. Each gets its node's address."""
    address: Row = {}
    rows = []
    for operation in delta:
        if operation["op"] == "Node":
            address = {"gossip_advertise_addr": operation["gossip_advertise_addr"]}
        rows.append(_without_nulls({**address, **operation}))
    return rows
