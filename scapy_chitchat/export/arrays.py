# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes columns of Arrow from what Python gathers quickly: arrays of numbers, and rows that are kept once."""

from __future__ import annotations

from array import array
from collections.abc import Hashable, Sequence

import pyarrow as pa
import pyarrow.compute as pc

from scapy_chitchat.export.schema import TABLES, VERSION, Kind

_TYPES: dict[Kind, pa.DataType] = {
    "u64": pa.uint64(),
    "f64": pa.float64(),
    "time": pa.timestamp("ns", tz="UTC"),
    "flag": pa.bool_(),
    "text": pa.dictionary(pa.int32(), pa.string()),
    "texts": pa.list_(pa.string()),
    "lists": pa.list_(pa.list_(pa.string())),
}

_METADATA = {"scapy-chitchat.tables": str(VERSION)}

SCHEMAS = {
    table: pa.schema([(column.name, _TYPES[column.kind]) for column in columns], metadata=_METADATA)
    for table, columns in TABLES.items()
}
"""The schema of each table."""

_NUMBERS = {"i": pa.int32(), "q": pa.int64(), "Q": pa.uint64()}


def numbers(values: array[int]) -> pa.Array:
    """Return an array of numbers as a column of Arrow. Do not change the array afterwards: the column uses it."""
    return pa.Array.from_buffers(_NUMBERS[values.typecode], len(values), [None, pa.py_buffer(values)])


NO_TIME = -(2**63)
"""Stands for a time that no table can hold."""

TIMES = range(NO_TIME + 1, 2**63)
"""The times that a table can hold, up to the year 2262, in nanoseconds since the epoch."""


def times(nanoseconds: array[int]) -> pa.Array:
    """Return times, in nanoseconds since 1970, as a column of Arrow. NO_TIME, for a time after 2262, becomes null."""
    column = numbers(nanoseconds)
    if NO_TIME in nanoseconds:
        column = pc.if_else(pc.equal(column, NO_TIME), None, column)
    return column.cast(_TYPES["time"])


def column(values: Sequence[object], kind: Kind) -> pa.Array:
    """Return values as a column of Arrow. ``kind``: the name of their type in the tables, such as "text"."""
    if kind == "text":
        return pa.array(values, pa.string()).dictionary_encode()
    if kind == "time":
        values = [value if isinstance(value, int) and value in TIMES else None for value in values]
    return pa.array(values, _TYPES[kind])


class DistinctRows(dict[Hashable, int]):
    """The rows of a table, each of which is stored only once.

    ``self[row]`` returns the index of a row, and stores the row first if it is new. To add a row to the table, append
    its index to ``numbers``.
    """

    def __init__(self, kinds: dict[str, Kind]) -> None:
        """``kinds``: a dict with the name of each column and the type of its values, such as "text" or "u64"."""
        super().__init__()
        self._kinds = kinds
        self.numbers = array("i")

    def __missing__(self, row: Hashable) -> int:
        number = self[row] = len(self)
        return number

    def columns(self) -> dict[str, pa.Array]:
        """Return the columns of the table by their names."""
        rows = numbers(self.numbers)
        return {
            name: column(values, kind).take(rows)
            for (name, kind), values in zip(self._kinds.items(), zip(*self, strict=True), strict=True)
        }
