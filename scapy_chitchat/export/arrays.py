# SPDX-License-Identifier: GPL-2.0-or-later
"""Builds Arrow columns from the two things that Python can collect quickly: number arrays and deduplicated rows."""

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


def wrap_numbers(values: array[int]) -> pa.Array:
    """Wrap an array of numbers as an Arrow column. They share memory, so don't change the array afterwards."""
    return pa.Array.from_buffers(_NUMBERS[values.typecode], len(values), [None, pa.py_buffer(values)])


NO_TIME = -(2**63)
"""The placeholder for a time that is outside ``TIMES``."""

TIMES = range(NO_TIME + 1, 2**63)
"""The times that a table can hold, up to the year 2262, in nanoseconds since the epoch."""


def times(nanoseconds: array[int]) -> pa.Array:
    """Return times, in nanoseconds since 1970, as an Arrow column. NO_TIME becomes null."""
    column = wrap_numbers(nanoseconds)
    if NO_TIME in nanoseconds:
        column = pc.if_else(pc.equal(column, NO_TIME), None, column)
    return column.cast(_TYPES["time"])


def column(values: Sequence[object], kind: Kind) -> pa.Array:
    """Return values as an Arrow column. ``kind`` is their type in the schema, such as "text"."""
    if kind == "text":
        # Arrow's own dictionary_encode would first copy a long name for every row that has it.
        distinct = [value for value in dict.fromkeys(values) if value is not None]
        index_of = {value: index for index, value in enumerate(distinct)}
        indices = pa.array(list(map(index_of.get, values)), pa.int32())
        return pa.DictionaryArray.from_arrays(indices, pa.array(distinct, pa.string()))
    if kind == "time":
        values = [value if isinstance(value, int) and value in TIMES else None for value in values]
    return pa.array(values, _TYPES[kind])


class DistinctRows:
    """A table that stores each distinct row only once.

    The table itself is ``indices``, which has an index into the distinct rows for each of its rows. After appending
    the rows a, b and a, the distinct rows are a and b, and ``indices`` is [0, 1, 0].
    """

    def __init__(self, kinds: dict[str, Kind]) -> None:
        """``kinds``: a dict with the name of each column and the type of its values, such as "text" or "u64"."""
        self._kinds = kinds
        self._distinct: dict[Hashable, int] = {}
        self.indices = array("i")

    def intern(self, row: Hashable) -> int:
        """Store a row if it is new, and return its index. It isn't in the table until that is added to ``indices``."""
        return self._distinct.setdefault(row, len(self._distinct))

    def append(self, row: Hashable) -> None:
        """Add a row to the end of the table."""
        self.indices.append(self.intern(row))

    def columns(self) -> dict[str, pa.Array]:
        """Return the columns of the table by their names."""
        indices = wrap_numbers(self.indices)
        distinct_columns = zip(*self._distinct, strict=True)
        return {
            name: column(values, kind).take(indices)
            for (name, kind), values in zip(self._kinds.items(), distinct_columns, strict=True)
        }
