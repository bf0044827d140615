# SPDX-License-Identifier: GPL-2.0-or-later
"""Starts a real Dask cluster for the tests that ask for one."""

import json
import subprocess

import pytest

from tests.support.distributed import DASK_COMMAND, DaskCluster
from tests.support.waiting import wait_until_at_least, wait_until_contains


@pytest.fixture
def dask(tmp_path):
    """A scheduler and two workers on loopback. The workers have no nanny, so one that is killed stays dead."""
    scheduler_file, log = tmp_path / "scheduler.json", tmp_path / "dask.log"
    processes = []

    def start(*arguments):
        command = [
            *DASK_COMMAND,
            *arguments,
            "--scheduler-file",
            scheduler_file,
            "--host",
            "127.0.0.1",
            "--no-dashboard",
        ]
        with log.open("ab") as output:
            processes.append(subprocess.Popen(command, stdout=output, stderr=output))
        return processes[-1]

    try:
        scheduler = start("scheduler", "--port", "0")
        wait_until_contains(log.read_bytes, b"Scheduler at:")
        workers = [start("worker", "--nthreads", "1", "--no-nanny") for _ in range(2)]
        wait_until_at_least(lambda: log.read_bytes().count(b"Registered to"), len(workers))
        yield DaskCluster(json.loads(scheduler_file.read_bytes())["address"], scheduler, workers)
    finally:
        for process in reversed(processes):
            process.kill()
            process.wait()
