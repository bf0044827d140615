# SPDX-License-Identifier: GPL-2.0-or-later
"""``export --scheduler``: a cluster of Dask, one of whose workers is killed in the middle."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.export.distributed.test_plan import tables_in
from tests.support import PCAPS
from tests.support.rotated import rotated

DASK = [sys.executable, "-m", "dask"]
EXPORT: list[str | Path] = [sys.executable, "-m", "scapy_chitchat", "export"]


class Dask(NamedTuple):
    """A cluster as one would start it by hand, on this machine alone."""

    address: str
    scheduler: subprocess.Popen[bytes]
    workers: list[subprocess.Popen[bytes]]


def _until(true: Callable[[], object], seconds: float = 60) -> None:
    end = time.monotonic() + seconds
    while not true():
        assert time.monotonic() < end
        time.sleep(0.02)


@pytest.fixture
def dask(tmp_path: Path) -> Iterator[Dask]:
    """A scheduler and two workers, whom nobody starts anew."""
    file = tmp_path / "scheduler.json"
    log = (tmp_path / "dask.log").open("wb")
    shared = ["--scheduler-file", str(file), "--host", "127.0.0.1", "--no-dashboard"]
    started = [subprocess.Popen([*DASK, "scheduler", *shared, "--port", "0"], stdout=log, stderr=log)]
    try:
        _until(file.exists)
        for _ in range(2):
            command = [*DASK, "worker", *shared, "--nthreads", "1", "--no-nanny"]
            started.append(subprocess.Popen(command, stdout=log, stderr=log))
        _until(lambda: (tmp_path / "dask.log").read_text("utf-8").count("Registered to") >= 2)
        address = next(
            word for word in (tmp_path / "dask.log").read_text("utf-8").split() if word.startswith("tcp://127.0.0.1")
        )
        yield Dask(address, started[0], started[1:])
    finally:
        for each in reversed(started):
            each.kill()
            each.wait()
        log.close()


@pytest.mark.long
def test_a_worker_that_is_killed_costs_nothing_but_time(tmp_path: Path, dask: Dask) -> None:
    captures = ("story", "v0-v1-mixed-fragmented", "v0-large-fragmented")
    files = [each for name in captures for each in rotated(PCAPS / f"{name}.pcap.gz", tmp_path / name, 4)]
    plain, shared = tmp_path / "plain", tmp_path / "shared"
    subprocess.run([*EXPORT, *files, "-o", plain], check=True, capture_output=True)
    command = [*EXPORT, "--scheduler", dask.address, *files, "-o", shared]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as export:
        _until(lambda: len(list(shared.glob("_parts/rows-*"))) >= 3)
        dask.workers[0].kill()
        left = len(list(shared.glob("_parts/rows-*")))
        _, told = export.communicate(timeout=240)
    assert (export.returncode, told) == (0, b"")
    assert left < len(files)
    expected = tables_in(plain)
    assert all(expected.values())
    assert tables_in(shared) == expected


@pytest.mark.long
def test_a_scheduler_that_is_gone_is_told_and_another_one_goes_on(tmp_path: Path, dask: Dask) -> None:
    files = rotated(PCAPS / "story.pcap.gz", tmp_path / "ring", 8)
    shared = tmp_path / "shared"
    command = [*EXPORT, *files, "-o", shared, "--scheduler"]
    with subprocess.Popen([*command, dask.address], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as export:
        _until(lambda: len(list(shared.glob("_parts/rows-*"))) >= 2)
        dask.scheduler.kill()
        _, told = export.communicate(timeout=240)
    assert export.returncode == 1
    assert told.decode() == (
        f"scapy-chitchat: {dask.address}: the scheduler is gone: run the same command again to continue\n"
    )
    subprocess.run([*command, "local", "--jobs", "2"], check=True, capture_output=True)
    plain = tmp_path / "plain"
    subprocess.run([*EXPORT, *files, "-o", plain], check=True, capture_output=True)
    assert tables_in(shared) == tables_in(plain)


@pytest.mark.long
def test_without_workers_or_scheduler_it_says_so(tmp_path: Path) -> None:
    command = [*EXPORT, "--scheduler", "tcp://127.0.0.1:9", PCAPS / "story.pcap.gz", "-o", tmp_path / "tables"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("scapy-chitchat: tcp://127.0.0.1:9: no scheduler of Dask answers there")
    assert done.stderr.count("\n") == 1
