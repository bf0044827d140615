# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs a distributed export, in this process or on a local Dask cluster."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import Executor, Future
from pathlib import Path
from typing import Any, NamedTuple

from scapy_chitchat.capture.files.reader import first_time
from scapy_chitchat.cluster import Settings
from scapy_chitchat.export.distributed.capture_parts import Captures
from scapy_chitchat.export.distributed.plan import ExportOutcome, ExportPlan
from scapy_chitchat.export.distributed.tasks import Work
from scapy_chitchat.export.schema import TABLES
from scapy_chitchat.wire.protocol import STREAM_LIMIT
from tests.support.commands import COMMAND


class InlineExecutor(Executor):
    """Does each step at once; the last of so many ends in the middle."""

    def __init__(self, interrupt_after: int = 10**9) -> None:
        self.completed_steps: list[str] = []
        self._most = interrupt_after

    def submit(self, task: Callable[..., Any], /, *given: Any, **named: Any) -> Future[Any]:
        _, number = given
        if len(self.completed_steps) == self._most:
            raise KeyboardInterrupt
        self.completed_steps.append(f"{task.__name__} {number}")
        done: Future[Any] = Future()
        done.set_result(task(*given, **named))
        return done


def export_work(files: list[Path], folder: Path | str, *tables: str) -> Work:
    begins = tuple(map(first_time, files))
    captures = Captures(tuple(map(str, files)), begins, stream_limit=STREAM_LIMIT)
    return Work(captures, str(folder), "parquet", tables or tuple(TABLES), Settings())


def run_plan(work: Work, executor: Executor) -> ExportOutcome:
    return ExportPlan(work).run(executor, lambda: 2)


DASK_COMMAND = [sys.executable, "-m", "dask"]
EXPORT_COMMAND: list[str | Path] = [*COMMAND, "export"]


class DaskCluster(NamedTuple):
    """A cluster as one would start it by hand, on this machine alone."""

    address: str
    scheduler: subprocess.Popen[bytes]
    workers: list[subprocess.Popen[bytes]]
