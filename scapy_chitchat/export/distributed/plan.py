# SPDX-License-Identifier: GPL-2.0-or-later
"""Schedules the steps of a distributed export.

The captures are split into numbered parts (capture_parts.py), and each part goes through three steps (tasks.py)::

    walk 0 ----> walk 1 ----> walk 2         in order: finds where each part ends, and learns the clusters
      |            |            |
      +- rows 0    +- rows 1    +- rows 2    in parallel: writes every table except events
      |            |            |
    events 0 --> events 1 --> events 2       in order, because the engine is handed from part to part

Steps communicate only through files in the output folder, called *notes* (notes.py). A finished step leaves one,
such as ``_parts/rows-000002``, so an interrupted export resumes by skipping the steps that already have theirs.
``_how_to_start`` decides how much of an interrupted export can be reused.
"""

from collections import Counter
from collections.abc import Callable
from concurrent.futures import FIRST_COMPLETED, Executor, Future, wait
from enum import Enum, auto
from hashlib import sha256
from importlib import resources
from pathlib import Path
from typing import Any, NamedTuple

from scapy_chitchat.export.distributed import notes
from scapy_chitchat.export.distributed.capture_parts import CapturePart, CapturePlace
from scapy_chitchat.export.distributed.store import Store
from scapy_chitchat.export.distributed.tasks import (
    TableSizes,
    Work,
    export_events,
    export_messages,
    local_writer,
    place_before,
    walk,
)
from scapy_chitchat.export.folders import is_unfinished_file
from scapy_chitchat.util.file_formats import Format


class Action(NamedTuple):
    """A kind of step."""

    priority: int
    """Lower numbers run first. They go to the actions that other steps wait for."""
    function: Callable[[Work, int], None]
    note_kind: str
    """The note that the function leaves when it is done."""


_EVENTS = Action(0, export_events, notes.EVENTS)
_WALK = Action(1, walk, notes.WALK)
_ROWS = Action(2, export_messages, notes.ROWS)


class ExportStep(NamedTuple):
    """One action on one part."""

    action: Action
    part: int


POLL_AFTER = 5
"""Check the number of workers again after this many seconds, even if no step has finished."""

FORMAT = Format("scapy-chitchat.unfinished-export", 3)
"""The format of the notes."""
_OLDEST_REUSABLE_FORMAT = 2
"""The oldest format whose message tables can be reused."""


def source_hash() -> str:
    """Return a hash of this package's source. An export started with a different hash is only partly reused."""
    package = Path(str(resources.files("scapy_chitchat")))
    files = sorted(package.rglob("*.py"))
    return sha256(b"".join(path.read_bytes() for path in files)).hexdigest()


class NotOurs(Exception):
    """The output folder contains something other than this export. The error message is one line."""


class _Identity(NamedTuple):
    """What tells one export from another. It is saved in a note, with one line per field.

    If only the source hash differs, the export's pickles are deleted without being read, so you are free to move or
    change pickled classes. But ``options`` must stay the same from one version to the next, or an unfinished export
    can't be resumed after an upgrade.
    """

    format: str
    options: str
    """``repr(Work)``, followed by the unwrap option, which that repr leaves out."""
    source_hash: str

    @classmethod
    def of(cls, work: Work) -> _Identity:
        """Return the identity that ``work`` has when this version of the package exports it."""
        unwrap = work.captures.unwrap or ""
        return cls(str(FORMAT), f"{work!r}{unwrap}", source_hash())

    @classmethod
    def parse(cls, text: str) -> _Identity:
        """Split a saved note into its fields. The oldest exports have a different layout, so this never fails."""
        format_line, _, rest = text.partition("\n")
        options, _, saved_hash = rest.partition("\n")
        return cls(format_line, options, saved_hash)

    def text(self) -> str:
        """Return the contents of the note."""
        return "\n".join(self)


class _Start(Enum):
    """How an export starts, given what is already in its folder."""

    NEW = auto()
    """There is no unfinished export, so the folder must be empty."""
    OVERWRITE = auto()
    """The user asked us to delete whichever export is there."""
    RESUME = auto()
    """This version of the package started the same export. Keep everything."""
    KEEP_ROWS = auto()
    """Another version started the same export. Keep its message tables, and redo the rest."""
    START_OVER = auto()
    """An export of the same captures is there in an older format, and can't be reused. Delete it."""


def _how_to_start(saved: str, current: _Identity, files: tuple[str, ...]) -> _Start:
    """Decide how to start the ``current`` export of ``files``, given the ``saved`` identity note ("" if none).

    Raises NotOurs if the note is from a different export, and NewerFormat if its format is too new for us.
    """
    if not saved:
        return _Start.NEW
    if saved == current.text():
        return _Start.RESUME
    previous = _Identity.parse(saved)
    version = FORMAT.version_in(previous.format) or 0  # raises NewerFormat; the oldest exports have no version
    if version >= _OLDEST_REUSABLE_FORMAT and previous.options == current.options:
        return _Start.KEEP_ROWS
    # We can't rely on an older format's layout, so we look for the file names anywhere, and ignore the other options.
    if version < FORMAT.version and repr(files) in saved:
        return _Start.START_OVER
    raise NotOurs("the folder holds an unfinished export with different captures or options")


class ExportOutcome(NamedTuple):
    """The result of an export: how many messages were read, and how many files and rows were written."""

    place: CapturePlace
    """The reading position at the end of the captures, which has the message count and any read errors."""
    files: Counter[str]
    rows: Counter[str]
    """The numbers of files and of rows, by table."""
    corrections: list[str]
    """One line for each flaw in the captures that was corrected to find events, such as a wrong clock."""


def outcome_if_empty(work: Work) -> ExportOutcome | None:
    """Return the outcome of an export that has no messages, without writing anything. Return None if it has any."""
    place = place_before(work, 0)
    while not place.is_end:
        if next(iter(CapturePart(work.captures, place)), None) is not None:
            return None
    return ExportOutcome(place, Counter(), Counter(), [])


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
        Otherwise, raise NotOurs if the folder holds something that we can neither continue nor start over, and
        NewerFormat if it holds an export in a newer format.
        """
        self._work = work
        self._store = Store(work.folder, work.permissions)
        identity = _Identity.of(work)
        start = _Start.OVERWRITE if anew else _how_to_start(self._saved_identity(), identity, work.captures.files)
        self.is_carried_over = start is _Start.KEEP_ROWS
        """True if another version of this package started this export. Only its message tables are kept."""
        self.is_started_over = start is _Start.START_OVER
        """True if an earlier version started this export, and none of it can be kept."""

        self._prepare_folder(start, on_deleting)
        self._store.write(notes.path(notes.IDENTITY), identity.text().encode())
        self._earlier_notes = self._store.names(notes.FOLDER)
        """The notes left by an earlier, interrupted run."""
        self._parts_walked = 0
        """The number of parts whose end is known."""
        self._parts_with_events = 0
        """The number of parts whose events are written."""

    def _prepare_folder(self, start: _Start, on_deleting: Callable[[], None]) -> None:
        """Delete whatever can't be reused. Raises NotOurs if a new export finds other files in its folder."""
        if start in (_Start.OVERWRITE, _Start.START_OVER):
            self._store.clear(on_deleting=on_deleting)
            self._remove_notes()
        elif start is _Start.KEEP_ROWS:
            self._store.clear(["events"])  # they can't be continued without the other version's pickled engine
            self._remove_notes(keep_rows=True)
        elif start is _Start.NEW and self._store.names(""):
            raise NotOurs("the folder is not empty")

    def _saved_identity(self) -> str:
        """Return the identity note of the unfinished export in the folder, or "" if there is none."""
        try:
            return self._store.read(notes.path(notes.IDENTITY)).decode(errors="replace")
        except FileNotFoundError:
            return ""

    def run(self, executor: Executor, capacity: Callable[[], int]) -> ExportOutcome:
        """Run all steps of the export on ``executor``. ``capacity`` returns how many it can take at once."""
        ready = [ExportStep(_WALK, 0)]
        running: dict[Future[None], ExportStep] = {}
        while ready or running:
            max_running = capacity()
            while ready and len(running) < max_running:
                step = min(ready, key=lambda step: (step.action.priority, step.part))
                ready.remove(step)
                if notes.name(step.action.note_kind, step.part) in self._earlier_notes:
                    ready += self._complete(step)
                else:
                    future = executor.submit(step.action.function, self._work, step.part)
                    running[future] = step
            if running:
                for future in wait(running, POLL_AFTER, FIRST_COMPLETED).done:
                    future.result()  # raises the step's exception, if any
                    ready += self._complete(running.pop(future))
        return self._finish()

    def _complete(self, step: ExportStep) -> list[ExportStep]:
        """Record that a step is done, and return the steps that were waiting for it."""
        unblocked = []
        # A part's events need both its walk and the previous part's events. Whichever finishes last starts them.
        if step.action is _WALK:
            self._parts_walked += 1
            if self._work.tables_of_messages:
                unblocked.append(ExportStep(_ROWS, step.part))
            if "events" in self._work.tables and self._parts_with_events == step.part:
                unblocked.append(ExportStep(_EVENTS, step.part))
            if not place_before(self._work, step.part + 1).is_end:
                unblocked.append(ExportStep(_WALK, step.part + 1))
        elif step.action is _EVENTS:
            self._parts_with_events += 1
            if self._parts_with_events < self._parts_walked:
                unblocked.append(ExportStep(_EVENTS, step.part + 1))
        return unblocked

    def _finish(self) -> ExportOutcome:
        """Return the result of the export, and delete the notes that its steps have left."""
        files: Counter[str] = Counter()
        rows: Counter[str] = Counter()
        for name in self._store.names(notes.FOLDER):
            if notes.is_of_kind(name, notes.EVENTS) or notes.is_of_kind(name, notes.ROWS):
                sizes = self._store.read_json(f"{notes.FOLDER}/{name}", TableSizes)
                for table, (file_count, row_count) in sizes.items():
                    files[table] += file_count
                    rows[table] += row_count
        corrections: list[str] = []
        if "events" in self._work.tables:
            corrections = self._store.read_json(notes.path(notes.CORRECTIONS), list[str])
        place = place_before(self._work, self._parts_walked)
        if place.messages:
            # Give each table without rows an empty file, so that queries on it still work.
            with local_writer(self._store, self._work.kind) as writer:
                writer.fill([table for table in self._work.tables if not files[table]])
            files += writer.files
        self._remove_notes()
        return ExportOutcome(place, files, rows, corrections)

    def _remove_notes(self, *, keep_rows: bool = False) -> None:
        """Delete our own files in the notes' folder. ``keep_rows``: keep the notes for the message tables."""
        for name in self._store.names(notes.FOLDER):
            if keep_rows and notes.is_of_kind(name, notes.ROWS):
                continue
            if notes.is_note(name) or is_unfinished_file(name):
                self._store.remove(f"{notes.FOLDER}/{name}")
        self._store.remove_if_empty(notes.FOLDER)
