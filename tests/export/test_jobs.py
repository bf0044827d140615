# SPDX-License-Identifier: GPL-2.0-or-later
"""``export --jobs``: the rows of one process, made by several."""

from __future__ import annotations

import errno
import os
import re
from pathlib import Path
from typing import Any

import pytest

from scapy_chitchat.export import parallel
from scapy_chitchat.export.formats import FORMATS
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.exports import read_tables

MIXED = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"


@pytest.mark.parametrize("wish", [[], ["--tables", "messages,findings"]], ids=["all", "some"])
def test_three_jobs_write_the_same_rows_as_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, wish: list[str]
) -> None:
    monkeypatch.setattr(parallel, "MAX_DATAGRAMS", 31)
    one = run("export", "--jobs", 1, *wish, MIXED, "-o", tmp_path / "one")
    several = run("export", *wish, "--jobs", 3, MIXED, "-o", tmp_path / "several")
    assert (several.returncode, several.stderr) == (one.returncode, one.stderr) == (0, "")
    assert read_tables(tmp_path / "several") == read_tables(tmp_path / "one")
    assert read_tables(tmp_path / "one")["messages"]


class Dying(parallel.MessageExporter):
    """A worker that ends in the middle of its work."""

    def add(self, *_: object) -> None:
        os._exit(3)


class OnFullDisk(parallel.MessageExporter):
    """A worker whose disk is full in the end."""

    def __init__(self, *given: Any) -> None:
        def fail(*_: object) -> None:
            raise OSError(errno.ENOSPC, "Error writing bytes to file")

        FORMATS["jsonl"].close = fail  # type: ignore[method-assign]
        super().__init__(*given)


def test_crashed_worker_is_reported_with_its_exit_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(parallel, "MessageExporter", Dying)
    done = run("export", "--jobs", 2, MIXED, "-o", tmp_path / "tables")
    assert done == (1, "", "scapy-chitchat: a worker process exited with code 3\n")


def test_full_disk_in_a_worker_exits_1_and_leaves_no_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(parallel, "MessageExporter", OnFullDisk)
    done = run("export", "--jobs", 2, "--jsonl", MIXED, "-o", tmp_path)
    assert (done.returncode, done.stdout) == (1, "")
    assert re.fullmatch(
        rf"scapy-chitchat: {re.escape(str(tmp_path))}\S+\.jsonl: No space left on device\n", done.stderr
    )
    assert not [path for path in tmp_path.rglob("*") if path.is_file()]
