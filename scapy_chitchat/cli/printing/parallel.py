# SPDX-License-Identifier: GPL-2.0-or-later
"""``read --jobs``: worker processes decode and filter the messages, and the main process prints them in order.

A worker treats a batch of datagrams as a single process treats all of them, and returns the text to print. With
``--from`` and ``--to``, earlier messages decide about later ones: a worker first learns from its batch, and then waits
for what was learned from all earlier batches.
"""

from __future__ import annotations

import io
import sys
from collections.abc import Callable, Generator, Iterator
from concurrent.futures import Future
from functools import partial
from typing import NamedTuple, TextIO

from scapy_chitchat.analysis.formatting.times import TimeRange
from scapy_chitchat.analysis.message_filters import Learned, Selection, cluster_finder
from scapy_chitchat.capture import CapturedMessage, CaptureSet, Datagram, Frame
from scapy_chitchat.capture.datagrams import bundled, unbundled
from scapy_chitchat.cli.common import complain, hush_scapy, prepare_streams, worker_errors
from scapy_chitchat.cli.options.shared import ReadOptions
from scapy_chitchat.cli.printing.message_output import Output, OutputTotals
from scapy_chitchat.util.workers import Worker, Workers

MAX_BYTES = 1 << 18
"""The largest size of a batch: work for some hundredths of a second."""

DATAGRAM_BYTES = 64
"""What each datagram adds to the size of its batch besides its data, because even the smallest one takes some time."""

PIECE = 4096
"""The bytes that are written to standard output at once."""


class DatagramBatch(NamedTuple):
    """Successive datagrams for one worker process, with their frames and cluster_ids, and errors in the captures."""

    datagrams: list[Datagram]
    frames: list[tuple[Frame, ...]]
    """The frames of each datagram, only for ``-w``."""
    errors: list[str]
    """Lines to print after the last message."""
    clusters: list[str | None]
    """The cluster_id of each datagram, only for ``--cluster``."""


class BatchOutput(NamedTuple):
    """The result of a worker process for a batch: the text to print, and the counts."""

    text: bytes
    totals: OutputTotals
    passed: list[int]
    """The positions of the messages that passed the filters, only for ``-w``."""


def show_with_workers(
    sources: CaptureSet, output: Output, options: ReadOptions, period: TimeRange
) -> Generator[tuple[Frame, ...]]:
    """Print the messages that pass the filters, using worker processes. With ``-w``, yield the frames of each message.

    The caller must iterate even without ``-w``, when nothing is yielded: this prints the messages.
    """
    unsaid: list[str] = []
    try:
        with worker_errors(), Workers(Worker(BatchPrinter, options) for _ in range(options.jobs)) as workers:
            for batch, result in workers.in_order(_tasks(sources, output, options, period, unsaid)):
                output.add(result.totals)
                for piece in _pieces(result.text):
                    sys.stdout.buffer.write(piece)
                for _ in batch.errors:
                    sys.stdout.flush()
                    complain(unsaid.pop(0))
                if options.write:
                    yield from (batch.frames[position] for position in result.passed)
    finally:  # reading is ahead of printing, and its errors count for the exit code even after an early end
        for error in unsaid:
            complain(error)


def _pieces(text: bytes) -> Iterator[memoryview]:
    """Split ``text`` into pieces of whole lines, so that Ctrl-C cuts no line."""
    start, view = 0, memoryview(text)
    while start < len(text):
        end = text.rfind(b"\n", start, start + PIECE) + 1 or text.find(b"\n", start) + 1 or len(text)
        yield view[start:end]
        start = end


def _tasks(
    sources: CaptureSet, output: Output, options: ReadOptions, period: TimeRange, errors: list[str]
) -> Iterator[Callable[[Worker], tuple[DatagramBatch, BatchOutput]]]:
    """Yield a function for each batch. Called with a worker process, it returns the batch and the text to print.

    ``errors``: a list to which the errors in the files are added as soon as they are met.
    """
    learns = Selection(options.criteria()).learns
    learned: Future[Learned] = Future()
    learned.set_result(Learned())
    for batch in _batches(sources, output, options, errors):
        for datagram in batch.datagrams if period else ():
            period.holds(datagram.nanoseconds)  # workers get a copy with known ends, and their counts are lost
        if learns:
            learned_before, learned = learned, Future()
            yield partial(_learn_and_show, batch, period, learned_before, learned)
        else:
            yield partial(_show, batch, period)


def _show(batch: DatagramBatch, period: TimeRange, worker: Worker) -> tuple[DatagramBatch, BatchOutput]:
    return batch, worker.ask("show", period, Learned(), batch.clusters, bundled(batch.datagrams))


def _learn_and_show(
    batch: DatagramBatch, period: TimeRange, before: Future[Learned], after: Future[Learned], worker: Worker
) -> tuple[DatagramBatch, BatchOutput]:
    """Let a worker process learn the addresses of nodes from a batch, and then return the text to print for it.

    ``before``: a future with the addresses from all earlier batches. ``after``: the future that this function sets for
    the next batch, with the addresses from this batch added.
    """
    try:
        from_batch: Learned = worker.ask("learn", bundled(batch.datagrams))
        learned = before.result()
        after.set_result(learned.with_more(from_batch))
    except BaseException as error:
        after.set_exception(error)
        raise
    return batch, worker.ask("show", period, learned, batch.clusters)


def _batches(sources: CaptureSet, output: Output, options: ReadOptions, errors: list[str]) -> Iterator[DatagramBatch]:
    """Yield the datagrams of ``sources`` in batches, and count them in ``output``. An error in a file ends a batch."""
    cluster_of = cluster_finder() if options.cluster else None
    batch = DatagramBatch([], [], [], [])

    def report(error: str) -> None:
        batch.errors.append(error)  # to the batch that is open then
        errors.append(error)

    frames = sources.frames(report=report)
    keep_frames = bool(options.write)
    size = 0
    for datagram in options.reading_settings().datagrams(frames, output.counters, keep_frames=keep_frames):
        if size > MAX_BYTES or batch.errors:
            yield batch
            batch = DatagramBatch([], [], [], [])
            size = 0
        if keep_frames:
            batch.frames.append(datagram.frames)
            datagram = datagram._replace(frames=())
        batch.datagrams.append(datagram)
        if cluster_of is not None:
            batch.clusters.append(cluster_of(CapturedMessage(datagram, options.stream_bytes)))
        size += len(datagram.data) + DATAGRAM_BYTES
    yield batch


class BatchPrinter:
    """Converts messages to text in a worker process. The main process prints the text."""

    def __init__(self, options: ReadOptions) -> None:
        prepare_streams()
        hush_scapy()
        self._options = options
        self._messages: list[CapturedMessage] = []
        self._text = io.BytesIO()
        sys.stdout = _OutputBuffer(self._text, sys.stdout)

    def learn(self, bundle: bytes) -> Learned:
        """Return what the filters learn from the datagrams in ``bundle``, and keep the messages for ``show``."""
        self._messages = list(self._captured(bundle))
        selection = Selection(self._options.criteria())
        for message in self._messages:
            selection.learn(message)
        return selection.learned

    def show(
        self, period: TimeRange, learned: Learned, clusters: list[str | None], bundle: bytes | None = None
    ) -> BatchOutput:
        """Return the text to print for the messages that pass the filters, and the counts.

        ``learned``: facts from earlier batches. ``clusters``: the cluster_id of each message; empty without
        ``--cluster``. ``bundle``: the datagrams; None after ``learn``, which has kept the messages.
        """
        cluster_ids = iter(clusters)
        cluster_of = (lambda _: next(cluster_ids)) if self._options.cluster else None
        selection = Selection(self._options.criteria(), learned, cluster_of, period)
        output = Output(self._options)
        # an iterator, so that the memory of each message is free for the next one
        messages = iter(self._messages) if bundle is None else self._captured(bundle)
        passed = []
        for _ in output.show(messages, selection):
            if self._options.write:
                passed.append(output.totals.messages - 1)
        sys.stdout.flush()
        text = self._text.getvalue()
        self._text.seek(0)
        self._text.truncate()
        return BatchOutput(text, output.totals, passed)

    def _captured(self, bundle: bytes) -> Iterator[CapturedMessage]:
        return (CapturedMessage(datagram, self._options.stream_bytes) for datagram in unbundled(bundle))


class _OutputBuffer(io.TextIOWrapper):
    """A buffer in place of standard output. It has the same encoding, and colours if standard output is a terminal."""

    def __init__(self, text: io.BytesIO, stdout: TextIO) -> None:
        super().__init__(text, encoding=stdout.encoding, errors=stdout.errors, newline="\n")
        self._is_terminal = stdout.isatty()

    def isatty(self) -> bool:
        """Return True if the text will be printed on a terminal."""
        return self._is_terminal
