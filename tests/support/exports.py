# SPDX-License-Identifier: GPL-2.0-or-later
"""Tables read back as plain rows, and what they should hold, from the JSON of ``read`` and ``timeline``."""

from __future__ import annotations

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

_MESSAGE = [each.name for each in TABLES["findings"][:6]]
"""What each table says of the message that a row is from."""


def read_table(folder: Path, table: str) -> list[Row]:
    """The rows of a table without what is null; times are nanoseconds."""
    found: list[Row] = []
    for path in sorted(folder.glob(f"{table}/cluster=*/hour=*/*.parquet")):
        rows = pq.ParquetFile(path).read()
        for place, each in enumerate(rows.schema):
            if pa.types.is_timestamp(each.type):
                rows = rows.set_column(place, each.name, rows.column(place).cast(pa.int64()))
        found += [{name: value for name, value in row.items() if value is not None} for row in rows.to_pylist()]
    return found


def rows_by_message(rows: Iterable[Row]) -> dict[int, list[Row]]:
    """The rows of each message in their order, without what is said of the message."""
    found: defaultdict[int, list[Row]] = defaultdict(list)
    for row in sorted(rows, key=lambda row: (row["message"], row["position"])):
        assert row["position"] == len(found[row["message"]])
        found[row["message"]].append({name: row[name] for name in row if name not in (*_MESSAGE, "position")})
    return found


def parse_json_row(line: str | bytes) -> Row:
    """An object of JSON, its times in nanoseconds, without what is null."""
    values: Row = json.loads(line, parse_float=Decimal)
    for name in {"time", "since", "until"} & values.keys():
        values[name] = int(Decimal(values[name]).scaleb(9))
    plain = {name: float(value) if isinstance(value, Decimal) else value for name, value in values.items()}
    return {name: value for name, value in plain.items() if value is not None}


def message_row(said: Row) -> Row:
    """The row of a message, from its JSON; the cluster_id is that of a Syn."""
    row = {name: value for name, value in said.items() if name not in ("digest", "delta", "findings", "error")}
    for name, value in said.get("error", {}).items():
        row["error" if name == "code" else f"error_{name}"] = value
    return row


def operation_rows(delta: Iterable[Row]) -> list[Row]:
    """The rows of a delta, from its JSON: the address is that of the section."""
    address: Row = {}
    rows = []
    for each in delta:
        if each["op"] == "Node":
            address = {"gossip_advertise_addr": each["gossip_advertise_addr"]}
        rows.append({name: value for name, value in {**address, **each}.items() if value is not None})
    return rows


def read_tables(folder: Path) -> dict[str, list[Row]]:
    """All rows, in an order that does not hang on files."""
    return {table: sorted(read_table(folder, table), key=repr) for table in TABLES}
