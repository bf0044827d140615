# SPDX-License-Identifier: GPL-2.0-or-later
"""Collects the rows of one partition (one cluster and hour), table by table.

A message can have hundreds of rows, and most of them look like rows we have already seen. So instead of building a
Python object per row, each table stores its distinct rows once (``DistinctRows``) and appends only their indices to an
array. Arrow expands the indices into full columns at the end.

For example, the first digest that lists nodes a, b and c stores three rows, and caches the indices [0, 1, 2] under the
digest's *layout*: which nodes it lists, in which order. Each later digest with that layout only appends [0, 1, 2] and
its own heartbeats and versions. Delta sections are cached in the same way, by their bytes.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from operator import attrgetter
from typing import TYPE_CHECKING

import pyarrow as pa
import pyarrow.compute as pc
from msgspec import UNSET

from scapy_chitchat.export.arrays import NO_TIME, SCHEMAS, TIMES, DistinctRows, column, numbers, times
from scapy_chitchat.export.schema import TABLES, Kind
from scapy_chitchat.net.addresses import join_address
from scapy_chitchat.records.outlines import NUMBERS, Digest, operations

if TYPE_CHECKING:
    from scapy_chitchat.capture import Datagram
    from scapy_chitchat.cluster import Event
    from scapy_chitchat.records.base import JsonObject
    from scapy_chitchat.records.checks import Finding


def _kinds(table: str, first_name: str, last_name: str) -> dict[str, Kind]:
    """Return the names and types of a table's columns, from ``first_name`` to ``last_name`` inclusive."""
    names = [column.name for column in TABLES[table]]
    columns = TABLES[table][names.index(first_name) : names.index(last_name) + 1]
    return {column.name: column.kind for column in columns}


_CONTENTS = {**_kinds("messages", "cluster_id", "cluster_id"), **_kinds("messages", "version", "error_detail")}
_RUN = _kinds("digest_entries", "node_id", "gossip_advertise_addr")
_OPERATION = _kinds("operations", "op", "max_version")
_FINDING = _kinds("findings", "code", "detail")

_OF_MESSAGE = [column.name for column in TABLES["findings"] if column in TABLES["messages"]]
"""The columns that other tables copy from the messages table, such as time and source."""

NO_ERROR: tuple[object, ...] = (None,) * 5
"""The five error columns (error to error_detail) of a valid message."""


@dataclass
class GatheredSize:
    """How much is waiting to be written: the number of rows, and roughly the size of their distinct strings."""

    rows: int = 0
    bytes: int = 0


class MessageRows:
    """Collects the rows of the messages table, one per message."""

    def __init__(self) -> None:
        self._numbers = array("Q")
        self._frames = array("Q")
        self._times = array("q")
        self._lengths = array("Q")
        self._ends = DistinctRows({"source": "text", "destination": "text", "tunnel": "texts"})
        self._known_ends: dict[tuple[object, ...], int] = {}
        """The number of a row in ``_ends``, by the fields of a datagram."""
        self._contents = DistinctRows(_CONTENTS)

    def __len__(self) -> int:
        return len(self._numbers)

    def add(self, number: int, datagram: Datagram, time: int, contents: tuple[object, ...]) -> int:
        """Add the row of the message in ``datagram``, and return the row's index.

        ``number``: the number of the message in this export, from 1. ``time``: in nanoseconds since 1970. ``contents``:
        the values of eight columns: cluster_id, version, type, and the five from error to error_detail.
        """
        # One unpacking is faster than seven attribute lookups, and this runs for every message.
        frame, _, _, source, source_port, destination, port, data, _, tunnel, _, _, _, _ = datagram
        row = len(self._numbers)
        self._numbers.append(number)
        self._frames.append(frame)
        self._times.append(time if time in TIMES else NO_TIME)
        self._lengths.append(len(data))
        fields = (source, source_port, destination, port, tunnel)
        ends = self._known_ends.get(fields)
        if ends is None:
            texts = join_address(source, source_port), join_address(destination, port), tunnel or None
            ends = self._known_ends[fields] = self._ends[texts]
        self._ends.numbers.append(ends)
        self._contents.numbers.append(self._contents[contents])
        return row

    def columns(self) -> dict[str, pa.Array]:
        """Return all columns of the messages table, by name."""
        return {
            "message": numbers(self._numbers),
            "frame": numbers(self._frames),
            "time": times(self._times),
            "length": numbers(self._lengths),
            **self._ends.columns(),
            **self._contents.columns(),
        }


class _ListRows:
    """The base for tables that have any number of rows per message.

    ``message_index`` is always the message's row in the messages table, as returned by ``MessageRows.add``.
    """

    def __init__(self, size: GatheredSize, kinds: dict[str, Kind]) -> None:
        self.size = size
        self.rows = DistinctRows(kinds)
        self._messages = array("i")
        """The ``message_index`` of each message that has rows in this table."""
        self._starts = array("i")
        """For each of those messages, the position of its first row in this table."""

    def __len__(self) -> int:
        return len(self.rows.numbers)

    def add_rows(self, message_index: int, rows: Iterable[int]) -> None:
        """Take these rows (indices in ``self.rows``) into the table, about message ``message_index`` of its table."""
        start = len(self)
        self.rows.numbers.extend(rows)
        if count := len(self) - start:
            self._messages.append(message_index)
            self._starts.append(start)
            self.size.rows += count

    def columns(self, message_columns: dict[str, pa.Array]) -> dict[str, pa.Array]:
        """Return all columns by name. Some are copied from ``message_columns``, those of the table of messages."""
        ends = numbers(array("i", [*self._starts[1:], len(self)]))
        parents, starts = (  # the message of each row, and the first row of this message
            pc.run_end_decode(pa.RunEndEncodedArray.from_arrays(ends, numbers(values)))
            for values in (self._messages, self._starts)
        )
        positions = pc.subtract(numbers(array("i", range(len(self)))), starts).cast(pa.uint64())
        of_message = {name: message_columns[name].take(parents) for name in _OF_MESSAGE}
        return {**of_message, "position": positions, **self.rows.columns()}


class EntryRows(_ListRows):
    """Collects the rows of the digest_entries table, one per node in a message's digest."""

    def __init__(self, size: GatheredSize) -> None:
        super().__init__(size, _RUN)
        self._layouts: dict[object, array[int]] = {}
        """The indices of the runs in a digest, by its layout."""
        self._numbers = tuple(array("Q") for _ in NUMBERS)

    def add(self, message_index: int, digest: Digest) -> None:
        """Add the digest of the message in row ``message_index`` of the messages table."""
        layout, values = digest
        runs = self._layouts.get(layout)
        if runs is None:
            runs = self._layouts[layout] = array("i", map(self.rows.__getitem__, layout.heads))
            self.size.bytes += sum(len(head.node_id) for head in layout.heads)
        self.add_rows(message_index, runs)
        for places, gathered in zip(layout.slices, self._numbers, strict=True):
            gathered.extend(values[places])

    def add_values(self, message_index: int, entries: Sequence[JsonObject]) -> None:
        """Add the digest of the message in row ``message_index`` of the messages table. ``entries``: JSON objects."""
        self.add_rows(message_index, [self.rows[tuple(map(entry.get, _RUN))] for entry in entries])
        self.size.bytes += sum(len(entry["node_id"]) for entry in entries)
        for name, gathered in zip(NUMBERS, self._numbers, strict=True):
            gathered.extend(entry[name] for entry in entries)

    def columns(self, message_columns: dict[str, pa.Array]) -> dict[str, pa.Array]:
        """Return all columns by name. Some are copied from ``message_columns``, those of the table of messages."""
        return {**super().columns(message_columns), **dict(zip(NUMBERS, map(numbers, self._numbers), strict=True))}


class OperationRows(_ListRows):
    """Collects the rows of the operations table, one per operation in a message's delta."""

    def __init__(self, size: GatheredSize) -> None:
        super().__init__(size, _OPERATION)
        self._sections: dict[tuple[bytes, int], tuple[object, array[int]]] = {}
        """A section's generation and row indices, by its bytes and protocol version."""

    def find(self, delta: Iterable[bytes], protocol: int) -> list[array[int]]:
        """Return the indices in ``self.rows`` of a delta's operations, an array for each section. Store new operations.

        ``delta``: the bytes of each section. Raises ValueError if nodes refuse the delta.
        """
        sections = [self._sections.get((piece, protocol)) or self._read(piece, protocol) for piece in delta]
        if len(sections) > 1 and len({run for run, _ in sections}) < len(sections):
            raise ValueError("a run has two sections")
        return [numbers for _, numbers in sections]

    def _read(self, piece: bytes, protocol: int) -> tuple[object, array[int]]:
        items = [item.as_dict() for item in operations(piece, protocol)]
        run = items[0]["node_id"], items[0]["generation_id"], items[0]["gossip_advertise_addr"]
        section = self._sections[piece, protocol] = run, array("i", self._numbers_of(items))
        return section

    def _numbers_of(self, items: Iterable[JsonObject]) -> Iterator[int]:
        """Store a row for each operation, and yield its index in ``self.rows``.

        ``items``: a dict for each operation, with the names of the table's columns as keys.
        """
        address = None  # in a section, only the Node operation has it; in the table, all operations do
        for item in items:
            address = item.get("gossip_advertise_addr", address)
            self.size.bytes += len(item.get("key", "")) + len(item.get("value", ""))
            yield self.rows[tuple(map({**item, "gossip_advertise_addr": address}.get, _OPERATION))]

    def add_values(self, message_index: int, delta: Sequence[JsonObject]) -> None:
        """Add the delta of the message in row ``message_index`` of the messages table. ``delta``: JSON objects."""
        self.add_rows(message_index, self._numbers_of(delta))


class FindingRows(_ListRows):
    """Collects the rows of the findings table, one per error, warning or note about a message."""

    def add(self, message_index: int, findings: Sequence[Finding]) -> None:
        """Add the findings about the message in row ``message_index`` of the messages table."""
        self.size.bytes += sum(len(finding.detail) for finding in findings)
        self.add_rows(
            message_index,
            [
                self.rows[each.code, each.severity, each.offset, each.stream, each.text, each.detail or None]
                for each in findings
            ],
        )


# Each column is the Event attribute of the same name, except that ``observer`` is split into two columns.
_OBSERVER = _kinds("events", "observer", "observer_generation_id")
_EVENT = {column.name: column.kind for column in TABLES["events"] if column.name not in _OBSERVER}
_event_values = attrgetter(*_EVENT)


class EventColumns:
    """Collects the rows of the events table, one per event."""

    def __init__(self) -> None:
        self._rows: list[tuple[object, ...]] = []

    def add(self, event: Event) -> None:
        """Add the row of an event."""
        observer = event.observer
        run = (observer.node_id, observer.generation_id) if observer else (None, None)
        self._rows.append((*run, *_event_values(event)))

    def __len__(self) -> int:
        return len(self._rows)

    def columns(self) -> dict[str, pa.Array]:
        """Return all columns of the table of events, by their names."""
        kinds = {**_OBSERVER, **_EVENT}
        return {
            name: column([None if value is UNSET else value for value in values], kind)
            for (name, kind), values in zip(kinds.items(), zip(*self._rows, strict=True), strict=True)
        }


class PartRows:
    """Collects the rows of all tables for one partition."""

    def __init__(self, size: GatheredSize) -> None:
        self.messages = MessageRows()
        self.entries = EntryRows(size)
        self.operations = OperationRows(size)
        self.findings = FindingRows(size, _FINDING)
        self.events = EventColumns()

    def batches(self) -> Iterator[tuple[str, pa.RecordBatch]]:
        """Yield the name and the rows of each table that has rows.

        Don't add rows to this object afterwards, because the batches share its memory.
        """
        if self.events:
            yield "events", _batch("events", self.events.columns())
        if not self.messages:
            return
        messages = self.messages.columns()
        yield "messages", _batch("messages", messages)
        lists = {"digest_entries": self.entries, "operations": self.operations, "findings": self.findings}
        for table, rows in lists.items():
            if rows:
                yield table, _batch(table, rows.columns(messages))


def _batch(table: str, columns: dict[str, pa.Array]) -> pa.RecordBatch:
    schema = SCHEMAS[table]
    return pa.RecordBatch.from_arrays([columns[name] for name in schema.names], schema=schema)
