# SPDX-License-Identifier: GPL-2.0-or-later
"""A shared export: the tables of a plain one, whoever does the steps and however often it is broken off."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import fsspec
import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.distributed.plan import ExportPlan, NotOurs
from scapy_chitchat.export.distributed.tasks import CapturesChanged
from scapy_chitchat.export.exporting import export
from scapy_chitchat.export.schema import TABLES
from tests.support import PCAPS
from tests.support.distributed import InlineExecutor, export_work, run_plan
from tests.support.exports import Row, read_tables
from tests.support.rotated import split_capture

MIXED = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"


@pytest.fixture(scope="module")
def plain(tmp_path_factory: pytest.TempPathFactory) -> dict[str, list[Row]]:
    """The tables of the whole capture, by one process."""
    folder = tmp_path_factory.mktemp("plain")
    export(read_messages(MIXED), str(folder))
    found = read_tables(folder)
    assert all(found[table] for table in ("messages", "digest_entries", "operations", "events"))
    return found


def _with_frames_of_files(rows: dict[str, list[Row]]) -> dict[str, list[Row]]:
    """Without the frames' numbers, which begin anew in each file."""
    return {
        table: sorted(({name: value for name, value in row.items() if name != "frame"} for row in found), key=repr)
        for table, found in rows.items()
    }


def test_plan_writes_the_same_tables_as_a_plain_export(tmp_path: Path, plain: dict[str, list[Row]]) -> None:
    outcome = run_plan(export_work(split_capture(MIXED, tmp_path / "ring", 4), tmp_path / "tables"), InlineExecutor())
    found = read_tables(tmp_path / "tables")
    assert _with_frames_of_files(found) == _with_frames_of_files(plain)
    assert outcome.rows == {table: len(rows) for table, rows in found.items() if rows}
    assert {path.name for path in (tmp_path / "tables").iterdir()} == set(TABLES)


@pytest.mark.parametrize("most", [1, 4, 7, 11])
def test_interrupted_plan_resumes_without_repeating_a_step(
    tmp_path: Path, plain: dict[str, list[Row]], most: int
) -> None:
    work = export_work(split_capture(MIXED, tmp_path / "ring", 4), tmp_path / "tables")
    first, second = InlineExecutor(most), InlineExecutor()
    with pytest.raises(KeyboardInterrupt):
        run_plan(work, first)
    run_plan(work, second)
    assert len(first.completed_steps) == most
    assert len(set(first.completed_steps) | set(second.completed_steps)) == 12
    assert not set(first.completed_steps) & set(second.completed_steps)
    assert _with_frames_of_files(read_tables(tmp_path / "tables")) == _with_frames_of_files(plain)


def test_step_that_runs_twice_does_not_duplicate_rows(tmp_path: Path, plain: dict[str, list[Row]]) -> None:
    """As after a worker that was given up and worked on."""

    class Twice(InlineExecutor):
        def submit(self, task: Callable[..., Any], /, *given: Any, **named: Any) -> Future[Any]:
            if task.__name__ == "export_messages":
                task(*given)
            return super().submit(task, *given, **named)

    run_plan(export_work([MIXED], tmp_path / "tables"), Twice())
    assert read_tables(tmp_path / "tables") == plain


def test_plan_can_resume_and_start_over_in_an_object_store(tmp_path: Path, plain: dict[str, list[Row]]) -> None:
    """Where nothing can be renamed, and folders are only names."""
    work = export_work([MIXED], "memory://bucket/tables")
    with pytest.raises(KeyboardInterrupt):
        run_plan(work, InlineExecutor(1))
    run_plan(work, InlineExecutor())
    bucket = fsspec.filesystem("memory")
    bucket.get("/bucket/tables", str(tmp_path / "tables"), recursive=True)
    assert read_tables(tmp_path / "tables") == plain
    with pytest.raises(NotOurs):
        ExportPlan(work)
    ExportPlan(work, anew=True)
    assert not bucket.glob("/bucket/tables/**/*.parquet")


def test_resuming_after_a_capture_has_changed_raises_captures_changed(tmp_path: Path) -> None:
    ring = split_capture(MIXED, tmp_path / "ring", 2)
    work = export_work(ring, tmp_path / "tables")
    with pytest.raises(KeyboardInterrupt):
        run_plan(work, InlineExecutor(1))
    ring[0].write_bytes(ring[0].read_bytes()[:-1000])
    with pytest.raises(CapturesChanged, match="the capture is cut off after frame"):
        run_plan(work, InlineExecutor())
    assert not list((tmp_path / "tables").rglob("*.parquet"))


def test_plan_refuses_a_folder_that_contains_other_work(tmp_path: Path) -> None:
    folder = tmp_path / "tables"
    with pytest.raises(KeyboardInterrupt):
        run_plan(export_work([MIXED], folder), InlineExecutor(1))
    with pytest.raises(NotOurs, match="with different captures or options"):
        ExportPlan(export_work([MIXED], folder, "messages"))
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "mine").write_text("")
    with pytest.raises(NotOurs, match="not empty"):
        ExportPlan(export_work([MIXED], tmp_path / "full"))
    ExportPlan(export_work([MIXED], tmp_path / "full"), anew=True)
    assert (tmp_path / "full" / "mine").exists()
