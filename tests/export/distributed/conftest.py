# SPDX-License-Identifier: GPL-2.0-or-later
"""A Dask cluster for each test that wants one."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.distributed import DASK_COMMAND, DaskCluster
from tests.support.waiting import wait_until, wait_until_at_least


@pytest.fixture
def dask(tmp_path: Path) -> Iterator[DaskCluster]:
    """A scheduler and two workers, which are not restarted if they die."""
    file = tmp_path / "scheduler.json"
    log = (tmp_path / "dask.log").open("wb")
    shared = ["--scheduler-file", str(file), "--host", "127.0.0.1", "--no-dashboard"]
    started = [subprocess.Popen([*DASK_COMMAND, "scheduler", *shared, "--port", "0"], stdout=log, stderr=log)]
    try:
        wait_until(file.exists)
        for _ in range(2):
            command = [*DASK_COMMAND, "worker", *shared, "--nthreads", "1", "--no-nanny"]
            started.append(subprocess.Popen(command, stdout=log, stderr=log))
        wait_until_at_least(lambda: (tmp_path / "dask.log").read_text("utf-8").count("Registered to"), 2)
        address = next(
            word for word in (tmp_path / "dask.log").read_text("utf-8").split() if word.startswith("tcp://127.0.0.1")
        )
        yield DaskCluster(address, started[0], started[1:])
    finally:
        for each in reversed(started):
            each.kill()
            each.wait()
        log.close()
