# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a distributed export, either in this process or on a local Dask cluster."""

import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import Executor, Future
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.cluster import Settings
from scapy_chitchat.export.distributed.capture_parts import Captures
from scapy_chitchat.export.distributed.plan import ExportOutcome, ExportPlan
from scapy_chitchat.export.distributed.tasks import Work
from scapy_chitchat.export.schema import TABLES
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.support.commands import COMMAND

DASK_COMMAND = [sys.executable, "-m", "dask"]
EXPORT_COMMAND: list[str | Path] = [*COMMAND, "export"]


class DaskCluster(NamedTuple):
    """The processes of a Dask cluster on this machine."""

    address: str
    scheduler: subprocess.Popen[bytes]
    workers: list[subprocess.Popen[bytes]]


class InlineExecutor(Executor):
    """Runs each step as soon as it is submitted. After ``interrupt_after`` steps, it simulates Ctrl-C instead."""

    def __init__(self, interrupt_after: int | None = None) -> None:
        self.completed_steps: list[str] = []
        """The function and the part number of each step, such as "export_messages 0"."""
        self._interrupt_after = interrupt_after

    def submit(self, task: Callable[..., Any], /, *arguments: Any, **keywords: Any) -> Future[Any]:
        if len(self.completed_steps) == self._interrupt_after:
            raise KeyboardInterrupt
        _work, part_number = arguments
        self.completed_steps.append(f"{task.__name__} {part_number}")
        future: Future[Any] = Future()
        future.set_result(task(*arguments, **keywords))
        return future


def export_work(files: list[Path], folder: Path | str, *tables: str) -> Work:
    """Describe a Parquet export of these tables, or of all tables if none are given."""
    start_times = tuple(map(first_time, files))
    captures = Captures(tuple(map(str, files)), start_times, stream_limit=STREAM_LIMIT)
    return Work(captures, str(folder), "parquet", tables or tuple(TABLES), Settings())


def run_plan(work: Work, executor: Executor) -> ExportOutcome:
    """Start or resume an export, with at most two steps queued at a time."""
    return ExportPlan(work).run(executor, lambda: 2)


def interrupt_plan(work: Work, *, after_steps: int) -> list[str]:
    """Start an export and interrupt it. Return the steps that it completed."""
    executor = InlineExecutor(interrupt_after=after_steps)
    with pytest.raises(KeyboardInterrupt):
        run_plan(work, executor)
    return executor.completed_steps
