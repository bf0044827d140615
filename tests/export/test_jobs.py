# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``export --jobs``, which shares the work between several processes."""

import errno
import os
from unittest.mock import Mock

import pytest

from scapy_chitchat.export import parallel
from scapy_chitchat.export.formats import FORMATS
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.exports import read_tables

CAPTURE = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"


# Workers don't see what a test patches in its own process, but they do import and use these classes.
class CrashingExporter(parallel.MessageExporter):
    def add(self, *arguments):
        os._exit(3)


class ExporterOnFullDisk(parallel.MessageExporter):
    def __init__(self, *arguments):
        FORMATS["jsonl"].close = Mock(side_effect=OSError(errno.ENOSPC, "Error writing bytes to file"))
        super().__init__(*arguments)


@pytest.mark.parametrize("options", [[], ["--tables", "messages,findings"]], ids=["all tables", "without events"])
def test_three_jobs_write_the_same_rows_as_one(tmp_path, monkeypatch, options):
    monkeypatch.setattr(parallel, "MAX_DATAGRAMS", 31)  # small batches, so that every worker gets some
    for jobs in ("1", "3"):
        result = run("export", "--jobs", jobs, *options, CAPTURE, "-o", tmp_path / jobs)
        assert (result.returncode, result.stderr) == (0, "")
    expected = read_tables(tmp_path / "1")
    assert expected["messages"]
    assert read_tables(tmp_path / "3") == expected


def test_crashed_worker_is_reported_with_its_exit_code(tmp_path, monkeypatch):
    monkeypatch.setattr(parallel, "MessageExporter", CrashingExporter)
    result = run("export", "--jobs", 2, CAPTURE, "-o", tmp_path)
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr == "scapy-chitchat: a worker process exited with code 3\n"


def test_full_disk_in_a_worker_exits_1_and_leaves_no_files(tmp_path, monkeypatch):
    monkeypatch.setattr(parallel, "MessageExporter", ExporterOnFullDisk)
    result = run("export", "--jobs", 2, "--jsonl", CAPTURE, "-o", tmp_path)
    assert (result.returncode, result.stdout) == (1, "")
    (error,) = result.stderr.splitlines()
    assert error.startswith(f"scapy-chitchat: {tmp_path}")
    assert error.endswith(".jsonl: No space left on device")
    assert [path for path in tmp_path.rglob("*") if path.is_file()] == []
