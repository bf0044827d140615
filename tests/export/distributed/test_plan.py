# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``ExportPlan``, which divides an export into steps that can run anywhere and resume after an interruption.

The steps run in this process. test_dask.py runs them on a real cluster.
"""

import fsspec
import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.distributed.plan import ExportPlan, NotOurs
from scapy_chitchat.export.distributed.tasks import CapturesChanged
from scapy_chitchat.export.exporting import export
from scapy_chitchat.export.schema import TABLES
from tests.support import PCAPS
from tests.support.distributed import InlineExecutor, export_work, interrupt_plan, run_plan
from tests.support.exports import read_tables, without_frame_numbers
from tests.support.rotated import split_capture

CAPTURE = PCAPS / "v0-v1-mixed-fragmented.pcap.gz"
STEPS_PER_FILE = 3
"""One step finds where the file's part ends, one exports its messages, and one exports its events."""


@pytest.fixture(scope="module")
def expected_tables(tmp_path_factory):
    """The result of an ordinary export of CAPTURE."""
    folder = tmp_path_factory.mktemp("plain")
    export(read_messages(CAPTURE), str(folder))
    tables = read_tables(folder)
    assert {table for table, rows in tables.items() if rows} >= {"messages", "digest_entries", "operations", "events"}
    return tables


@pytest.fixture(scope="module")
def rotated_files(tmp_path_factory):
    return split_capture(CAPTURE, tmp_path_factory.mktemp("rotated"), 4)


def test_plan_writes_the_same_tables_as_a_plain_export(tmp_path, rotated_files, expected_tables):
    outcome = run_plan(export_work(rotated_files, tmp_path), InlineExecutor())
    tables = read_tables(tmp_path)
    assert without_frame_numbers(tables) == without_frame_numbers(expected_tables)
    assert outcome.rows == {table: len(rows) for table, rows in tables.items() if rows}
    assert {path.name for path in tmp_path.iterdir()} == set(TABLES)


@pytest.mark.parametrize("steps_before_interrupt", [1, 7, 11])
def test_interrupted_plan_resumes_without_repeating_a_step(
    tmp_path, rotated_files, expected_tables, steps_before_interrupt
):
    work = export_work(rotated_files, tmp_path)
    first_steps = interrupt_plan(work, after_steps=steps_before_interrupt)
    executor = InlineExecutor()
    run_plan(work, executor)

    all_steps = first_steps + executor.completed_steps
    assert sorted(all_steps) == sorted(set(all_steps))
    assert len(all_steps) == STEPS_PER_FILE * len(rotated_files)
    assert without_frame_numbers(read_tables(tmp_path)) == without_frame_numbers(expected_tables)


def test_step_that_runs_twice_does_not_duplicate_rows(tmp_path, expected_tables):
    """That happens if the scheduler gives up on a worker that is actually still running."""

    class RepeatingExecutor(InlineExecutor):
        def submit(self, task, /, *arguments):
            if task.__name__ == "export_messages":
                task(*arguments)
            return super().submit(task, *arguments)

    run_plan(export_work([CAPTURE], tmp_path), RepeatingExecutor())
    assert read_tables(tmp_path) == expected_tables


def test_plan_can_resume_and_start_over_in_an_object_store(tmp_path, expected_tables):
    """An object store has no real folders, and can't rename files."""
    store = fsspec.filesystem("memory")
    work = export_work([CAPTURE], "memory://bucket/tables")
    interrupt_plan(work, after_steps=1)
    run_plan(work, InlineExecutor())
    store.get("/bucket/tables", str(tmp_path / "download"), recursive=True)
    assert read_tables(tmp_path / "download") == expected_tables

    with pytest.raises(NotOurs):
        ExportPlan(work)
    ExportPlan(work, anew=True)
    assert store.glob("/bucket/tables/**/*.parquet") == []


def test_resuming_after_a_capture_has_changed_raises_captures_changed(tmp_path):
    first_file, second_file = split_capture(CAPTURE, tmp_path / "rotated", 2)
    work = export_work([first_file, second_file], tmp_path / "tables")
    interrupt_plan(work, after_steps=1)
    first_file.write_bytes(first_file.read_bytes()[:-1000])
    with pytest.raises(CapturesChanged, match="cut off"):
        run_plan(work, InlineExecutor())
    assert list((tmp_path / "tables").rglob("*.parquet")) == []


def test_plan_refuses_to_resume_an_export_with_different_options(tmp_path):
    interrupt_plan(export_work([CAPTURE], tmp_path), after_steps=1)
    with pytest.raises(NotOurs, match="different captures or options"):
        ExportPlan(export_work([CAPTURE], tmp_path, "messages"))


def test_plan_refuses_a_non_empty_folder_and_keeps_its_files_when_forced(tmp_path):
    (tmp_path / "notes.txt").touch()
    work = export_work([CAPTURE], tmp_path)
    with pytest.raises(NotOurs, match="not empty"):
        ExportPlan(work)
    ExportPlan(work, anew=True)
    assert (tmp_path / "notes.txt").exists()
