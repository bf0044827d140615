# SPDX-License-Identifier: GPL-2.0-or-later
"""The steps of a distributed export. Any process that can see the folder can run one, and it is safe to repeat.

A step's file names depend only on its part number, and the last thing it writes is the note saying that it is done. So
an interrupted step doesn't count as done, and running it again overwrites the same files.
"""

import pickle
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from threading import Lock

import msgspec

from scapy_chitchat.capture import DatagramReader
from scapy_chitchat.cluster import Cluster, Settings
from scapy_chitchat.export.columns import Columns
from scapy_chitchat.export.distributed import notes
from scapy_chitchat.export.distributed.capture_parts import CapturePart, CapturePlace, Captures
from scapy_chitchat.export.distributed.store import Store
from scapy_chitchat.export.exporting import EventFinder
from scapy_chitchat.export.writer import Writer
from scapy_chitchat.util.outputs.privacy import FOR_OWNER

_ONE_AT_A_TIME = Lock()
"""A Dask worker may have several threads, but the message caches aren't thread-safe."""

TableSizes = dict[str, tuple[int, int]]
"""The number of files and of rows, by table."""


@dataclass(frozen=True)
class Work:
    """The input and output of a shared export: the captures, the tables, and their folder and format.

    Its repr identifies an unfinished export (plan.py), so don't rename or reorder its fields, or those of its parts.
    """

    captures: Captures
    folder: str
    kind: str
    """The file format, given as its extension."""
    tables: tuple[str, ...]
    settings: Settings
    permissions: int = field(default=FOR_OWNER, repr=False)
    """The permissions of new files. They may change before an export is resumed."""

    @property
    def tables_of_messages(self) -> tuple[str, ...]:
        """The names of all tables to write, except events."""
        return tuple(table for table in self.tables if table != "events")


def place_before(work: Work, number: int) -> CapturePlace:
    """Return where part ``number`` of the captures begins. Raises FileNotFoundError if ``walk`` has not found it."""
    if not number:
        return CapturePlace(DatagramReader(drop_duplicates=work.captures.dedup))
    return Store(work.folder).read_pickle(notes.path(notes.PLACE, number), CapturePlace)


class CapturesChanged(Exception):
    """The captures changed during the export, or can no longer be read. The error message is one line."""


def _check(work: Work, part: CapturePart, number: int) -> None:
    """Raise CapturesChanged if a part of the captures has changed since ``walk`` read it.

    ``part``: the part as it was read now, to its end. ``number``: its index, from 0.
    """
    expected = place_before(work, number + 1)
    place = part.place
    if (expected.messages, expected.troubles) != (place.messages, place.troubles):
        new_errors = (error for error in place.troubles if error not in expected.troubles)
        raise CapturesChanged(next(new_errors, "the captures changed during the export"))


def walk(work: Work, number: int) -> None:
    """Read part ``number`` of the captures, and save what the next part needs: its beginning, and known clusters."""
    with _ONE_AT_A_TIME:
        part = CapturePart(work.captures, place_before(work, number))
        cluster_finder = part.place.cluster_finder
        for message in part:
            cluster_finder.cluster_of(message)  # called for its side effect: it learns which cluster each address is in
        store = Store(work.folder, work.permissions)
        store.write(notes.path(notes.PLACE, number + 1), pickle.dumps(part.place))
        store.write(notes.path(notes.WALK, number), b"")


def export_messages(work: Work, number: int) -> None:
    """Write the tables for part ``number`` of the captures, except the table of events."""
    with _ONE_AT_A_TIME, _writer(work, number, notes.ROWS) as writer:
        part = CapturePart(work.captures, place_before(work, number))
        place = part.place
        columns = Columns(work.tables_of_messages)
        for message in part:
            columns.add(place.messages, message, place.cluster_finder.cluster_of(message))
            if columns.is_full:
                writer.take(columns)
        _check(work, part, number)
        writer.take(columns)


def export_events(work: Work, number: int) -> None:
    """Write the events in part ``number`` of the captures. The engine keeps its state from the part before."""
    store = Store(work.folder, work.permissions)
    with suppress(FileNotFoundError):
        store.read(notes.path(notes.EVENTS, number))
        return  # a worker died just after finishing this step, and may already have deleted the engine it started with
    with _ONE_AT_A_TIME, _writer(work, number, notes.EVENTS) as writer:
        if number == 0:
            finder = EventFinder(Cluster(work.settings), work.captures.files)
        else:
            finder = store.read_pickle(notes.path(notes.ENGINE, number), EventFinder)
        part = CapturePart(work.captures, place_before(work, number))
        columns = Columns(("events",))
        for message in part:
            for event in finder.take(message):
                columns.event(event)
            if columns.is_full:
                writer.take(columns)
        _check(work, part, number)
        if part.place.is_end:
            for event in finder.finish():
                columns.event(event)
            store.write(notes.path(notes.CORRECTIONS), msgspec.json.encode(finder.corrections()))
        else:
            store.write(notes.path(notes.ENGINE, number + 1), pickle.dumps(finder))
        writer.take(columns)
    if number:
        store.remove(notes.path(notes.ENGINE, number))


@contextmanager
def _writer(work: Work, number: int, note_kind: str) -> Iterator[Writer]:
    """Open a writer for part ``number``. After the ``with`` block, leave the note that says the step is done."""
    store = Store(work.folder, work.permissions)
    with local_writer(store, work.kind, notes.name(note_kind, number)) as writer:
        yield writer
    sizes: TableSizes = {table: (files, writer.rows[table]) for table, files in writer.files.items()}
    store.write(notes.path(note_kind, number), msgspec.json.encode(sizes))


@contextmanager
def local_writer(store: Store, kind: str, name: str = "part") -> Iterator[Writer]:
    """Open a writer for a temporary folder. After the ``with`` block, copy its files to the shared folder.

    ``kind``: the format of the files, such as parquet. ``name``: the beginning of their names.
    """
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        with Writer(folder, kind, name) as writer:
            yield writer
        for path in sorted(Path(folder).rglob(f"*.{kind}")):
            store.put(path, path.relative_to(folder).as_posix())
