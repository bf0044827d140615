# SPDX-License-Identifier: GPL-2.0-or-later
"""``read --jobs``: worker processes decode and filter the messages, and the main process prints them in order.

The main process reads the captures and splits the datagrams into batches. A worker runs each batch through the same
``Output`` that a single process would use, with standard output redirected to a buffer, and returns the text.

Some filters depend on earlier messages, so they can't be applied to a batch in isolation:

- For ``--cluster``, the main process works out each message's cluster as it reads, and sends that with the batch.
- ``--from indexer-0`` needs to know who had each address at the time, which takes all the earlier digests. So a batch
  takes two requests. The worker first extracts the *clues* from its batch, in parallel with the others. The main
  process turns those into node IDs, strictly in order, and the worker then filters by them. Each batch's task runs in
  its own thread of the main process (util/workers.py), so it can wait for its turn: a single ``AddressOwners`` is
  passed from task to task through a chain of futures.
"""

import io
import sys
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, TextIO

from scapy_chitchat.capture import CapturedMessage, CaptureSet, Datagram, Frame
from scapy_chitchat.capture.datagrams import bundled, unbundled
from scapy_chitchat.capture.origins.address_owners import AddressOwners, Names
from scapy_chitchat.capture.origins.cluster_ids import ClusterFinder
from scapy_chitchat.capture.origins.owner_clues import Clues, clues_in
from scapy_chitchat.capture.time_range import TimeRange
from scapy_chitchat.cli.common import complain, hush_scapy, prepare_streams, worker_errors
from scapy_chitchat.cli.options.message_filters import Selection
from scapy_chitchat.cli.options.shared import ReadOptions
from scapy_chitchat.cli.printing.message_output import Output, OutputTotals
from scapy_chitchat.records.outlines import excess_growth
from scapy_chitchat.util.workers import Worker, Workers
from scapy_chitchat.wire.encoding.stream import unpacked_size

MAX_BYTES = 1 << 18
"""A batch is closed once it exceeds this size, which is a few hundredths of a second of work."""

DATAGRAM_OVERHEAD = 64
"""Added to each datagram's size when filling a batch, because even an empty datagram takes time to process."""

PIECE_BYTES = 4096
"""The most that is written to standard output at once, unless a single line is longer."""


@dataclass
class DatagramBatch:
    """Consecutive datagrams for a worker to process."""

    datagrams: list[Datagram] = field(default_factory=list)
    frames: list[tuple[Frame, ...]] = field(default_factory=list)
    """With ``-w``, the frames of each datagram. They stay in the main process, which writes the file."""
    clusters: list[str | None] = field(default_factory=list)
    """With ``--cluster``, the cluster ID of each datagram."""
    errors: list[str] = field(default_factory=list)
    """Errors from reading the captures, to be printed after the batch's last message."""


class BatchOutput(NamedTuple):
    """What a worker returns for a batch."""

    text: bytes
    totals: OutputTotals
    passed: list[int]
    """With ``-w``, the positions in the batch of the messages that passed the filters."""


def show_with_workers(
    sources: CaptureSet, output: Output, options: ReadOptions, period: TimeRange
) -> Generator[tuple[Frame, ...]]:
    """Print the messages that pass the filters, using worker processes. With ``-w``, yield the frames of each message.

    This stands in for ``Output.show``, so it is a generator too, and only prints while the caller iterates over it.
    """
    unprinted: list[DatagramBatch] = []  # oldest first; reading runs several batches ahead of printing
    try:
        with worker_errors(), Workers(Worker(BatchPrinter, options) for _ in range(options.jobs)) as workers:
            for batch, result in workers.in_order(_tasks(sources, output, options, period, unprinted)):
                output.add(result.totals)
                _print_batch(batch, result.text)
                unprinted.pop(0)
                if options.write:
                    yield from (batch.frames[position] for position in result.passed)
    finally:
        # If we stop early, the errors that have already been found still affect the exit code, so report them.
        for batch in unprinted:
            complain(*batch.errors)


def _print_batch(batch: DatagramBatch, text: bytes) -> None:
    """Print a batch's messages, and then its errors. Each error is removed, so that it can't be reported twice."""
    sys.stdout.buffer.writelines(_pieces(text))
    while batch.errors:
        sys.stdout.flush()
        complain(batch.errors.pop(0))


def _pieces(text: bytes) -> Iterator[memoryview]:
    """Split ``text`` into pieces of whole lines, so that Ctrl-C never leaves half a line in the output."""
    view = memoryview(text)
    start = 0
    while start < len(text):
        newline = text.rfind(b"\n", start, start + PIECE_BYTES)
        if newline < 0:  # this line is longer than a piece
            newline = text.find(b"\n", start)
        end = newline + 1 if newline >= 0 else len(text)
        yield view[start:end]
        start = end


def _tasks(
    sources: CaptureSet, output: Output, options: ReadOptions, period: TimeRange, unprinted: list[DatagramBatch]
) -> Iterator[Callable[[Worker], tuple[DatagramBatch, BatchOutput]]]:
    """Yield one task per batch. Given a worker, a task returns its batch together with the worker's output."""
    needs_names = options.criteria().selects_ends
    owners: Future[AddressOwners] = Future()
    owners.set_result(AddressOwners())
    for batch in _batches(sources, output, options, unprinted):
        if period:
            _count_in_period(batch, period)
        if needs_names:
            owners_before, owners = owners, Future()
            yield partial(_identify_and_show, batch, period, owners_before, owners)
        else:
            yield partial(_show, batch, period)


def _count_in_period(batch: DatagramBatch, period: TimeRange) -> None:
    """Count a batch's messages in ``period``. The very first message also resolves relative times such as +10.

    Workers can't do this for us, because they only get a copy of the period. It's safe to keep counting while another
    thread makes that copy: a worker only needs the two ends, which don't change once they are resolved.
    """
    for datagram in batch.datagrams:
        period.holds(datagram.nanoseconds)


def _show(batch: DatagramBatch, period: TimeRange, worker: Worker) -> tuple[DatagramBatch, BatchOutput]:
    """Have a worker filter and format a batch."""
    return batch, worker.ask(BatchPrinter.show_bundle.__name__, bundled(batch.datagrams), period, batch.clusters)


def _identify_and_show(
    batch: DatagramBatch, period: TimeRange, before: Future[AddressOwners], after: Future[AddressOwners], worker: Worker
) -> tuple[DatagramBatch, BatchOutput]:
    """Identify the senders and receivers in a batch, and then have a worker filter and format it.

    ``before`` provides the owners once they have seen all earlier batches. We pass them on through ``after``.
    """
    try:
        clues: list[Clues] = worker.ask(BatchPrinter.find_clues.__name__, bundled(batch.datagrams))
        owners = before.result()
        names = list(map(owners.identify, clues))
        after.set_result(owners)
    except BaseException as error:
        after.set_exception(error)  # otherwise the next batch would wait forever
        raise
    return batch, worker.ask(BatchPrinter.show_kept.__name__, period, names, batch.clusters)


def _batches(
    sources: CaptureSet, output: Output, options: ReadOptions, unprinted: list[DatagramBatch]
) -> Iterator[DatagramBatch]:
    """Yield the datagrams of ``sources`` in batches, and count them in ``output``. An error in a file ends a batch.

    Each batch is appended to ``unprinted`` as soon as it is started, so that no error is lost if we stop early.
    """
    cluster_of = ClusterFinder().cluster_of if options.cluster else None
    batch = DatagramBatch()
    unprinted.append(batch)

    def add_to_current_batch(error: str) -> None:
        batch.errors.append(error)

    frames = sources.frames(report=add_to_current_batch)
    keep_frames = bool(options.write)
    size = 0
    for datagram in options.reading_settings().datagrams(frames, output.counters, keep_frames=keep_frames):
        if size > MAX_BYTES or batch.errors:
            yield batch
            batch = DatagramBatch()
            unprinted.append(batch)
            size = 0
        if keep_frames:
            batch.frames.append(datagram.frames)
            datagram = datagram._replace(frames=())
        batch.datagrams.append(datagram)
        if cluster_of is not None:
            batch.clusters.append(cluster_of(CapturedMessage(datagram, options.stream_bytes)))
        size += _weight(datagram.data)
    yield batch


def _weight(data: bytes) -> int:
    """Return how much of a batch a message fills. A batch's output is held in memory, so its expansion counts too."""
    unpacked = unpacked_size(data)
    excess = excess_growth(data, unpacked) if unpacked <= MAX_BYTES else 0
    return DATAGRAM_OVERHEAD + max(len(data), unpacked) + excess


class BatchPrinter:
    """Converts messages to text in a worker process. The main process prints the text."""

    def __init__(self, options: ReadOptions) -> None:
        prepare_streams()
        hush_scapy()
        self._options = options
        self._messages: list[CapturedMessage] = []
        self._text = io.BytesIO()
        sys.stdout = _OutputBuffer(self._text, sys.stdout)

    def find_clues(self, bundle: bytes) -> list[Clues]:
        """Return the clues in each datagram of ``bundle``, and keep the messages for ``show_kept``."""
        self._messages = list(self._captured(bundle))
        return list(map(clues_in, self._messages))

    def show_kept(self, period: TimeRange, names: list[Names], clusters: list[str | None]) -> BatchOutput:
        """Filter and format the batch that ``find_clues`` received. ``names`` has the two ends of each message."""
        return self._show(iter(self._messages), period, names, clusters)

    def show_bundle(self, bundle: bytes, period: TimeRange, clusters: list[str | None]) -> BatchOutput:
        """Filter and format a batch, for filters that don't need to know the senders and receivers."""
        # The bundle is decoded lazily, so that each message can be freed before the next one is created.
        return self._show(self._captured(bundle), period, [], clusters)

    def _show(
        self, messages: Iterator[CapturedMessage], period: TimeRange, names: list[Names], clusters: list[str | None]
    ) -> BatchOutput:
        criteria = self._options.criteria()
        names_of = _prepared_finder(names) if criteria.selects_ends else None
        cluster_of = _prepared_finder(clusters) if criteria.cluster else None
        selection = Selection(criteria, names_of, cluster_of, period)
        output = Output(self._options)
        passed = []
        for _ in output.show(messages, selection):  # yields right after printing a message
            if self._options.write:
                position = output.totals.messages - 1  # the count includes this message and those that didn't pass
                passed.append(position)
        return BatchOutput(self._take_text(), output.totals, passed)

    def _take_text(self) -> bytes:
        """Return everything that has been printed since the last call, and empty the buffer."""
        sys.stdout.flush()
        text = self._text.getvalue()
        self._text.seek(0)
        self._text.truncate()
        return text

    def _captured(self, bundle: bytes) -> Iterator[CapturedMessage]:
        return (CapturedMessage(datagram, self._options.stream_bytes) for datagram in unbundled(bundle))


def _prepared_finder[Found](found: list[Found]) -> Callable[[CapturedMessage], Found]:
    """Return a stand-in for a ``Selection``'s ``cluster_of`` or ``names_of`` that hands out the main process's results.

    It doesn't need to look at the message, because ``Selection.keeps`` asks exactly once per message, in order.
    """
    remaining = iter(found)
    return lambda _message: next(remaining)


class _OutputBuffer(io.TextIOWrapper):
    """A worker's replacement for standard output. It mimics the real one, to get the same encoding and colours."""

    def __init__(self, text: io.BytesIO, stdout: TextIO) -> None:
        super().__init__(text, encoding=stdout.encoding, errors=stdout.errors, newline="\n")
        self._is_terminal = stdout.isatty()

    def isatty(self) -> bool:
        return self._is_terminal
