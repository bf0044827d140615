# SPDX-License-Identifier: GPL-2.0-or-later
"""``export --scheduler``: a cluster of Dask, one of whose workers is killed in the middle."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support import PCAPS
from tests.support.captures import STORY_PCAP
from tests.support.distributed import EXPORT_COMMAND, DaskCluster
from tests.support.exports import read_tables
from tests.support.rotated import split_capture
from tests.support.waiting import wait_until_at_least


@pytest.mark.long
def test_export_is_complete_even_if_a_worker_is_killed(tmp_path: Path, dask: DaskCluster) -> None:
    captures = ("story", "v0-v1-mixed-fragmented", "v0-large-fragmented")
    files = [each for name in captures for each in split_capture(PCAPS / f"{name}.pcap.gz", tmp_path / name, 4)]
    plain, shared = tmp_path / "plain", tmp_path / "shared"
    subprocess.run([*EXPORT_COMMAND, *files, "-o", plain], check=True, capture_output=True)
    command = [*EXPORT_COMMAND, "--scheduler", dask.address, *files, "-o", shared]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as export:
        wait_until_at_least(lambda: len(list(shared.glob("_parts/rows-*"))), 3)
        dask.workers[0].kill()
        left = len(list(shared.glob("_parts/rows-*")))
        _, told = export.communicate(timeout=240)
    assert (export.returncode, told) == (0, b"")
    assert left < len(files)
    expected = read_tables(plain)
    assert all(expected.values())
    assert read_tables(shared) == expected


@pytest.mark.long
def test_export_exits_1_if_the_scheduler_dies_and_can_be_resumed(tmp_path: Path, dask: DaskCluster) -> None:
    files = split_capture(STORY_PCAP, tmp_path / "ring", 8)
    shared = tmp_path / "shared"
    command = [*EXPORT_COMMAND, *files, "-o", shared, "--scheduler"]
    with subprocess.Popen([*command, dask.address], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as export:
        wait_until_at_least(lambda: len(list(shared.glob("_parts/rows-*"))), 2)
        dask.scheduler.kill()
        _, told = export.communicate(timeout=240)
    assert export.returncode == 1
    assert told.decode() == (
        f"scapy-chitchat: {dask.address}: lost contact with the scheduler: run the same command again to continue\n"
    )
    subprocess.run([*command, "local", "--jobs", "2"], check=True, capture_output=True)
    plain = tmp_path / "plain"
    subprocess.run([*EXPORT_COMMAND, *files, "-o", plain], check=True, capture_output=True)
    assert read_tables(shared) == read_tables(plain)


@pytest.mark.long
def test_unreachable_scheduler_exits_1(tmp_path: Path) -> None:
    command = [*EXPORT_COMMAND, "--scheduler", "tcp://127.0.0.1:9", STORY_PCAP, "-o", tmp_path / "tables"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("scapy-chitchat: tcp://127.0.0.1:9: could not reach a Dask scheduler")
    assert done.stderr.count("\n") == 1
