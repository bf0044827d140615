# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``export --scheduler`` copes with failures in a real Dask cluster.

Dask keeps trying to connect to processes that have died, so these tests run in a private network.
"""

import subprocess

import pytest

from tests.support import PCAPS
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import COMMAND, output_of
from tests.support.distributed import EXPORT_COMMAND
from tests.support.exports import read_tables
from tests.support.peers import free_port
from tests.support.rotated import split_capture
from tests.support.waiting import wait_until_at_least

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("private_network")]

EXPORT_TIMEOUT = 240


def start_export(files, folder, scheduler):
    command = [*EXPORT_COMMAND, "--scheduler", scheduler, *files, "-o", folder]
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def finished_parts(folder):
    return len(list(folder.glob("_parts/rows-*")))


def tables_of_plain_export(files, folder):
    output_of("export", "--jobs", 1, *files, "-o", folder)
    return read_tables(folder)


def test_export_is_complete_even_if_a_worker_is_killed(tmp_path, dask):
    files = [
        *split_capture(STORY_PCAP, tmp_path / "story", 8),
        *split_capture(PCAPS / "v0-v1-mixed-fragmented.pcap.gz", tmp_path / "fragmented", 4),
    ]
    folder = tmp_path / "tables"
    with start_export(files, folder, dask.address) as export:
        wait_until_at_least(lambda: finished_parts(folder), 3)
        dask.workers[0].kill()
        assert finished_parts(folder) < len(files), "the worker should be killed in the middle of the export"
        _, stderr = export.communicate(timeout=EXPORT_TIMEOUT)
    assert (export.returncode, stderr) == (0, "")

    expected = tables_of_plain_export(files, tmp_path / "plain")
    assert [table for table, rows in expected.items() if not rows] == []
    assert read_tables(folder) == expected


def test_export_exits_1_if_the_scheduler_dies_and_can_be_resumed(tmp_path, dask):
    files = split_capture(STORY_PCAP, tmp_path / "story", 8)
    folder = tmp_path / "tables"
    with start_export(files, folder, dask.address) as export:
        wait_until_at_least(lambda: finished_parts(folder), 2)
        dask.scheduler.kill()
        _, stderr = export.communicate(timeout=EXPORT_TIMEOUT)
    assert export.returncode == 1
    assert stderr == (
        f"scapy-chitchat: {dask.address}: lost contact with the scheduler: run the same command again to continue\n"
    )

    resume = [*EXPORT_COMMAND, "--scheduler", "local", "--jobs", "2", *files, "-o", folder]
    result = subprocess.run(resume, capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    assert read_tables(folder) == tables_of_plain_export(files, tmp_path / "plain")


def test_unreachable_scheduler_exits_1(tmp_path):
    closed_port = f"tcp://127.0.0.1:{free_port()}"
    with start_export([THREE_NODES_PCAP], tmp_path / "tables", closed_port) as export:
        _, stderr = export.communicate(timeout=EXPORT_TIMEOUT)
    assert export.returncode == 1
    (error,) = stderr.splitlines()
    assert error.startswith(f"scapy-chitchat: {closed_port}: could not reach a Dask scheduler")


def test_invalid_scheduler_address_is_one_line_without_a_traceback(tmp_path):
    arguments = ["export", "--scheduler", "1", THREE_NODES_PCAP, "-o", tmp_path]
    result = subprocess.run([*COMMAND, *arguments], capture_output=True, text=True, timeout=EXPORT_TIMEOUT, check=False)
    assert (result.returncode, result.stderr.count("\n")) == (1, 1), result.stderr
