# SPDX-License-Identifier: GPL-2.0-or-later
"""Exports by several machines that another version began: continued, started over or refused."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.distributed import plan
from scapy_chitchat.export.distributed.plan import ExportPlan
from scapy_chitchat.export.distributed.tasks import Work
from scapy_chitchat.export.exporting import export
from scapy_chitchat.export.schema import TABLES
from scapy_chitchat.util.file_formats import Format
from tests.released import unfinished
from tests.support.commands import error_of, run
from tests.support.distributed import InlineExecutor, export_work, run_plan
from tests.support.exports import read_tables
from tests.support.released import NEWER_FORMAT_ERROR, RELEASED_FOLDER


@pytest.fixture
def copied(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A copy of the files; the captures are in the current folder."""
    copy = tmp_path / "released"
    shutil.copytree(RELEASED_FOLDER, copy)
    monkeypatch.chdir(copy / "ring")
    export(read_messages(unfinished.CAPTURES), "../expected")
    return copy


def started_over(work: Work) -> bool:
    made = ExportPlan(work)
    made.run(InlineExecutor(), lambda: 2)
    return made.is_started_over


def without_frames(folder: Path) -> dict[str, list[str]]:
    """The rows of all tables, but for the frames' numbers, which begin anew in each capture."""
    return {table: sorted(repr({**row, "frame": 0}) for row in rows) for table, rows in read_tables(folder).items()}


def test_an_unfinished_export_without_a_version_is_started_over(copied: Path) -> None:
    assert started_over(unfinished.work("unfinished"))
    assert without_frames(copied / "unfinished") == without_frames(copied / "expected")
    assert {path.name for path in (copied / "unfinished").iterdir()} == set(TABLES)


def test_export_interrupted_in_this_version_is_resumed(copied: Path) -> None:
    work = unfinished.work("interrupted")
    with pytest.raises(KeyboardInterrupt):
        run_plan(work, InlineExecutor(5))
    executor = InlineExecutor()
    run_plan(work, executor)
    assert "walk 0" not in executor.completed_steps
    assert without_frames(copied / "interrupted") == without_frames(copied / "expected")


@pytest.mark.parametrize("folder", ["unfinished-2", "unfinished-3"])
def test_an_unfinished_export_of_another_version_is_completed(
    copied: Path, folder: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(plan, "source_hash", lambda: "of another version")
    export_plan = ExportPlan(unfinished.work(folder))
    assert (export_plan.is_carried_over, export_plan.is_started_over) == (True, False)
    export_plan.run(InlineExecutor(), lambda: 2)
    assert without_frames(copied / folder) == without_frames(copied / "expected")


def test_resuming_after_an_upgrade_keeps_messages_and_recomputes_events(
    copied: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    work = unfinished.work("by-an-earlier-version")
    with pytest.raises(KeyboardInterrupt):
        run_plan(work, InlineExecutor(7))
    monkeypatch.setattr(plan, "source_hash", lambda: "of another version")
    rows = {path: path.stat().st_mtime_ns for path in copied.glob("by-an-earlier-version/messages/*/*/*")}
    assert rows
    executor = InlineExecutor()
    run_plan(work, executor)
    assert {"walk 0", "export_events 0"} < set(executor.completed_steps)
    assert "export_messages 0" not in executor.completed_steps
    assert {path: path.stat().st_mtime_ns for path in rows} == rows
    assert without_frames(copied / "by-an-earlier-version") == without_frames(copied / "expected")


def test_unfinished_export_of_other_captures_is_refused_and_kept(copied: Path) -> None:
    work = export_work(unfinished.CAPTURES[:2], "../unfinished")
    with pytest.raises(plan.NotOurs, match="with different captures"):
        ExportPlan(work)
    assert list((copied / "unfinished" / "events").rglob("*.parquet"))


def test_command_reports_when_it_refuses_or_restarts_an_unfinished_export(
    copied: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    @contextmanager
    def here(*_: object) -> Iterator[tuple[InlineExecutor, object]]:
        yield InlineExecutor(), lambda: 2

    monkeypatch.setattr("scapy_chitchat.export.distributed.dask.dask", here)
    notes = copied / "unfinished" / "_parts" / "work"
    files = [str(Path(each).absolute()) for each in unfinished.CAPTURES]
    before = f"0.1.0 Work(captures=Captures(files={tuple(files)!r}, begins=()))"
    notes.write_bytes(f"{Format(plan.FORMAT.name, plan.FORMAT.version + 1)}\n{before}".encode())
    export = ("export", "--scheduler", "local", *unfinished.CAPTURES, "-o", "../unfinished")
    assert re.search(
        rf"unfinished: {plan.FORMAT.name} .* {NEWER_FORMAT_ERROR}, choose another folder, or", error_of(*export)
    )
    assert run(*export, "--force").stderr == ""
    shutil.rmtree(copied / "unfinished")
    shutil.copytree(RELEASED_FOLDER / "unfinished", copied / "unfinished")
    notes.write_text(before)
    assert run(*export).stderr == (
        "scapy-chitchat: ../unfinished: this export was started by an earlier version of scapy-chitchat, "
        "so it will start over\n"
    )
