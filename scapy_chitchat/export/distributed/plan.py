# SPDX-License-Identifier: GPL-2.0-or-later
"""Schedules the steps of a distributed export.

The captures are split into numbered parts (capture_parts.py), and each part goes through three steps (tasks.py)::

    walk 0 ----> walk 1 ----> walk 2         in order: finds where each part ends, and learns the clusters
      |            |            |
      +- rows 0    +- rows 1    +- rows 2    in parallel: writes every table except events
      |            |            |
    events 0 --> events 1 --> events 2       in order, because the engine is handed from part to part

Steps communicate only through small files in the output folder, called *notes*. A finished step leaves one, such as
``_parts/rows-000002``, so an interrupted export resumes by skipping the steps that already have theirs. The ``work``
note identifies the export with three lines: the format version, the options, and a hash of our source code.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from hashlib import sha256
from importlib import resources
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from scapy_chitchat.export.distributed.capture_parts import CapturePlace
from scapy_chitchat.export.distributed.store import Store
from scapy_chitchat.export.distributed.tasks import (
    CORRECTIONS,
    NOTES,
    TableSizes,
    Work,
    export_events,
    export_messages,
    local_writer,
    place_before,
    walk,
)
from scapy_chitchat.util.file_formats import Format
from scapy_chitchat.util.output_files import UNFINISHED

ACTIONS = (export_events, walk, export_messages)
"""The function for each kind of step, in order of priority. The ones that other steps wait for come first."""

_EVENTS, _WALK, _MESSAGES = range(3)
_NOTES = ("events", "walk", "rows")
"""The name of the note that each of the ACTIONS leaves when it is done."""
# "place" and "engine" notes hold the pickled state that a part starts from. Half-written notes start with "_".
_ANY_NOTE = rf"(work|{CORRECTIONS}|({'|'.join(_NOTES)}|place|engine)-\d{{6,}})"
_NOTE_NAME = re.compile(rf"{_ANY_NOTE}|_{_ANY_NOTE}-\w+{re.escape(UNFINISHED)}")


class Step(NamedTuple):
    """One action on one part. Steps sort by priority."""

    action: int
    """An index into ACTIONS."""
    part: int


POLL_AFTER = 5
"""Check the number of workers again after this many seconds, even if no step has finished."""

FORMAT = Format("scapy-chitchat.unfinished-export", 3)
"""The format of the notes."""
_FIRST_KEPT = 2
"""The oldest format whose message tables can be reused."""


def source_hash() -> str:
    """Return a hash of this package's source. An export that was started with a different hash is only partly reused.

    Its pickles are deleted unread, so pickled classes may move and change. Only ``repr(Work)`` must stay the same.
    """
    package = Path(str(resources.files("scapy_chitchat")))
    files = sorted(package.rglob("*.py"))
    return sha256(b"".join(path.read_bytes() for path in files)).hexdigest()


class NotOurs(Exception):
    """The output folder contains something other than this export. The error message is one line."""


class ExportOutcome(NamedTuple):
    """The result of an export: how many messages were read, and how many files and rows were written."""

    place: CapturePlace
    """The reading position at the end of the captures, which has the message count and any read errors."""
    files: Counter[str]
    rows: Counter[str]
    """The numbers of files and of rows, by table."""
    corrections: list[str]
    """One line for each flaw in the captures that was corrected to find events, such as a wrong clock."""


class InlineExecutor(Executor):
    """Runs each step in the calling thread, so that Ctrl-C interrupts it."""

    def submit(self, step: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Future[Any]:
        """Do a step now, and return a future that has its result."""
        done: Future[Any] = Future()
        done.set_result(step(*args, **kwargs))
        return done


class ExportPlan:
    """Runs the steps of a distributed export in the right order, or resumes an interrupted one."""

    def __init__(self, work: Work, *, anew: bool = False, on_deleting: Callable[[], None] = lambda: None) -> None:
        """Start or resume an export.

        With ``anew``, first delete the tables of any export in the folder, calling ``on_deleting`` before each file.
        Otherwise, raise NotOurs if the folder holds anything but this unfinished export, and NewerFormat if a newer
        version of this package started it.
        """
        self._work = work
        self._store = Store(work.folder)
        options = f"{work!r}{work.captures.unwrap or ''}"
        identity = f"{FORMAT}\n{options}\n{source_hash()}"
        saved = "" if anew else self._saved_identity()
        format_line, _, other_lines = saved.partition("\n")
        saved_options, _, _ = other_lines.partition("\n")
        version = FORMAT.version_in(format_line) or 0

        self.is_carried_over = version >= _FIRST_KEPT and saved_options == options and saved != identity
        """True if another version of this package started this export. Only its message tables are kept."""
        is_older_format = version < FORMAT.version and repr(work.captures.files) in saved
        self.is_started_over = is_older_format and not self.is_carried_over
        """True if an earlier version started this export, and none of it can be kept."""

        if anew or self.is_started_over:
            self._store.clear(on_deleting=on_deleting)
            self._remove_notes()
        elif self.is_carried_over:
            self._store.clear(["events"])  # they can't be continued without the other version's pickled engine
            self._remove_notes(keep_rows=True)
        elif saved and saved != identity:
            raise NotOurs("the folder holds an unfinished export with different captures or options")
        elif not saved and self._store.names(""):
            raise NotOurs("the folder is not empty")
        self._store.write(f"{NOTES}/work", identity.encode())
        self._notes = self._store.names(NOTES)
        """The notes left by an earlier, interrupted run."""
        self._walked = 0
        """The number of parts whose end is known."""
        self._with_events = 0
        """The number of parts whose events are written."""

    def _saved_identity(self) -> str:
        """Return the ``work`` note of the unfinished export in the folder, or "" if there is none."""
        try:
            return self._store.read(f"{NOTES}/work").decode()
        except FileNotFoundError:
            return ""

    def run(self, executor: Executor, capacity: Callable[[], int]) -> ExportOutcome:
        """Run all steps of the export on ``executor``. ``capacity`` returns how many it can take at once."""
        ready = [Step(_WALK, 0)]
        running: dict[Future[None], Step] = {}
        while ready or running:
            max_running = capacity()
            while ready and len(running) < max_running:
                step = min(ready)
                ready.remove(step)
                if f"{_NOTES[step.action]}-{step.part:06}" in self._notes:
                    ready += self._complete(step)
                else:
                    running[executor.submit(ACTIONS[step.action], self._work, step.part)] = step
            if running:
                for future in wait(running, POLL_AFTER, FIRST_COMPLETED).done:
                    future.result()  # raises the step's exception, if any
                    ready += self._complete(running.pop(future))
        return self._finish()

    def _complete(self, step: Step) -> Iterator[Step]:
        """Record that a step is done, and yield the steps that were waiting for it."""
        # A part's events need both its walk and the previous part's events. Whichever finishes last starts them.
        if step.action == _WALK:
            self._walked += 1
            if self._work.tables_of_messages:
                yield Step(_MESSAGES, step.part)
            if "events" in self._work.tables and self._with_events == step.part:
                yield Step(_EVENTS, step.part)
            if not place_before(self._work, step.part + 1).is_end:
                yield Step(_WALK, step.part + 1)
        elif step.action == _EVENTS:
            self._with_events += 1
            if self._with_events < self._walked:
                yield Step(_EVENTS, step.part + 1)

    def _finish(self) -> ExportOutcome:
        """Return the result of the export, and delete the notes that its steps have left."""
        files: Counter[str] = Counter()
        rows: Counter[str] = Counter()
        for name in self._store.names(NOTES):
            if name.startswith(("events-", "rows-")) and _NOTE_NAME.fullmatch(name):
                sizes = msgspec.json.decode(self._store.read(f"{NOTES}/{name}"), type=TableSizes)
                for table, (file_count, row_count) in sizes.items():
                    files[table] += file_count
                    rows[table] += row_count
        corrections: list[str] = []
        if "events" in self._work.tables:
            corrections = msgspec.json.decode(self._store.read(f"{NOTES}/{CORRECTIONS}"), type=list[str])
        place = place_before(self._work, self._walked)
        if place.messages:
            with local_writer(self._store, self._work.kind) as writer:
                writer.fill([table for table in self._work.tables if not files[table]])
            files += writer.files
        self._remove_notes()
        return ExportOutcome(place, files, rows, corrections)

    def _remove_notes(self, *, keep_rows: bool = False) -> None:
        """Delete the notes, but no other files in their folder. ``keep_rows``: keep those for the message tables."""
        for name in filter(_NOTE_NAME.fullmatch, self._store.names(NOTES)):
            if not (keep_rows and name.startswith("rows-")):
                self._store.remove(f"{NOTES}/{name}")
        self._store.remove_if_empty(NOTES)
