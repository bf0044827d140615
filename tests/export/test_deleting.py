# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``export --force`` deletes the right tables, and admits to it if the export then fails."""

import errno
import shutil
from pathlib import Path
from unittest.mock import Mock

import pytest

from scapy_chitchat.export import folders, formats
from scapy_chitchat.export.distributed import dask
from tests.support import PCAPS
from tests.support.commands import run
from tests.support.released import RELEASED_FOLDER
from tests.support.systems import needs_unix

CAPTURE = PCAPS / "v0-bad-cluster.pcap"
DELETION_WARNING = "tables have been deleted"

with_path_and_url = pytest.mark.parametrize("scheme", ["", "file://"], ids=["path", "URL"])
"""The two kinds of output folder are cleared by different code."""


def add_old_table(folder):
    """Make a folder look like the output of an earlier export, and return the file that was added."""
    path = folder / "messages/cluster=old/hour=2020-01-01T00/part-000007.parquet"
    path.parent.mkdir(parents=True)
    path.write_text("old")
    return path


@pytest.fixture
def full_disk(monkeypatch):
    """Make writing a CSV file fail. Cleaning up fails too, as it can on Windows, and must not hide the first error."""
    real_unlink = Path.unlink

    def unlink_unless_unfinished(path, **options):
        if path.name.endswith(".unfinished"):
            raise PermissionError(errno.EACCES, "Sharing violation", str(path))
        real_unlink(path, **options)

    monkeypatch.setattr(formats._ExactCsv, "write", Mock(side_effect=OSError(errno.ENOSPC, "full")))
    monkeypatch.setattr(Path, "unlink", unlink_unless_unfinished)


@with_path_and_url
def test_force_does_not_treat_the_output_folder_as_a_glob(scheme, tmp_path):
    in_output_folder = add_old_table(tmp_path / "run[1]")
    in_folder_matching_the_glob = add_old_table(tmp_path / "run1")
    result = run("export", CAPTURE, "-o", f"{scheme}{tmp_path / 'run[1]'}", "--force")
    assert result.returncode == 0
    assert DELETION_WARNING not in result.stderr
    assert not in_output_folder.exists()
    assert in_folder_matching_the_glob.exists()


@with_path_and_url
def test_write_error_after_force_warns_that_the_old_tables_are_gone(scheme, tmp_path, full_disk):
    add_old_table(tmp_path)
    result = run("export", CAPTURE, "-o", f"{scheme}{tmp_path}", "--force", "--csv", "--exact")
    assert result.returncode == 1
    assert DELETION_WARNING in result.stderr
    assert result.stderr.endswith("No space left on device\n")


@with_path_and_url
def test_write_error_in_an_empty_folder_does_not_warn_about_old_tables(scheme, tmp_path, full_disk):
    result = run("export", CAPTURE, "-o", f"{scheme}{tmp_path}", "--force", "--csv", "--exact")
    assert result.returncode == 1
    assert DELETION_WARNING not in result.stderr
    assert result.stderr.endswith("No space left on device\n")


def test_nothing_is_deleted_if_the_scheduler_cannot_be_reached(tmp_path, monkeypatch):
    unreachable = Mock(side_effect=dask.NoCluster("no scheduler"))
    monkeypatch.setattr("scapy_chitchat.cli.commands.export_distributed.dask", unreachable)
    old_table = add_old_table(tmp_path)
    result = run("export", CAPTURE, "-o", tmp_path, "--force", "--scheduler", "local")
    assert result.stderr == "scapy-chitchat: no scheduler\n"
    assert old_table.exists()


@needs_unix("colons in file names")
@with_path_and_url
def test_force_does_not_cut_the_output_folder_at_a_double_colon(scheme, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    other_export = add_old_table(tmp_path / "tables-fd00")
    replaced = add_old_table(tmp_path / "tables-fd00::2")
    assert run("export", CAPTURE, "-o", f"{scheme}tables-fd00::2", "--force").returncode == 0
    assert other_export.exists()
    assert not replaced.exists()


@needs_unix("symbolic links")
@with_path_and_url
@pytest.mark.parametrize("level", range(3), ids=["hour", "cluster", "table"])
def test_force_leaves_a_linked_folder_in_place(scheme, level, tmp_path):
    old = add_old_table(tmp_path / "tables")
    link = old.parents[level]
    link.symlink_to(link.rename(tmp_path / "big-disk"))
    assert run("export", CAPTURE, "-o", f"{scheme}{tmp_path / 'tables'}", "--force").returncode == 0
    assert link.is_symlink()
    assert not old.exists()


@needs_unix("symbolic links")
def test_force_deletes_nothing_if_a_table_is_a_broken_link(tmp_path):
    old = add_old_table(tmp_path)
    (tmp_path / "events").symlink_to("unmounted")
    result = run("export", CAPTURE, "-o", tmp_path, "--force")
    assert old.exists()
    assert result.returncode == 1
    assert "events is a broken link" in result.stderr


@with_path_and_url
def test_force_deletes_the_old_tables_even_if_no_message_matches(scheme, tmp_path):
    old = add_old_table(tmp_path)
    result = run("export", CAPTURE, "--port", 9, "-o", f"{scheme}{tmp_path}", "--force")
    assert not old.exists()
    assert result.returncode == 0
    assert "no traffic to or from port 9" in result.stderr


@with_path_and_url
def test_force_keeps_the_old_tables_if_the_capture_is_damaged_before_its_first_message(scheme, tmp_path):
    old = add_old_table(tmp_path / "tables")
    damaged = tmp_path / "damaged.pcap"
    damaged.write_bytes(CAPTURE.read_bytes()[:24] + b"\xff" * 100)
    assert run("export", damaged, "-o", f"{scheme}{tmp_path / 'tables'}", "--force").returncode == 1
    assert old.exists()


@with_path_and_url
def test_force_keeps_the_old_tables_if_a_capture_is_missing(scheme, tmp_path):
    old = add_old_table(tmp_path)
    result = run("export", CAPTURE, tmp_path / "typo.pcap", "-o", f"{scheme}{tmp_path}", "--force")
    assert result.returncode == 1
    assert list(tmp_path.rglob("*.parquet")) == [old]


@with_path_and_url
def test_force_deletes_what_a_killed_export_was_writing(scheme, tmp_path):
    ours = tmp_path / "_part-000003.parquet-0123abcd.unfinished"
    not_ours = tmp_path / "part-000003.parquet"
    ours.touch()
    not_ours.touch()
    assert run("export", CAPTURE, "-o", f"{scheme}{tmp_path}", "--force").returncode == 0
    assert not ours.exists()
    assert not_ours.exists()


@needs_unix("flock")
@pytest.mark.parametrize("options", [[], ["--force"], ["--force", "--scheduler", "local"]], ids=" ".join)
def test_folder_that_another_export_is_writing_to_is_refused(options, tmp_path):
    with folders.locked(str(tmp_path)):
        table = add_old_table(tmp_path)
        result = run("export", CAPTURE, "-o", tmp_path, *options)
    assert result.returncode == 2
    assert "another run is writing" in result.stderr
    assert list(tmp_path.rglob("*.parquet")) == [table]


@pytest.mark.parametrize("chain", ["simplecache::file://", "simplecache::", "filecache::simplecache::file://"])
def test_fsspec_chain_is_still_a_url(chain, tmp_path):
    assert run("export", f"{chain}{CAPTURE}", "-o", tmp_path).returncode == 0
    assert list(tmp_path.glob("messages/*/*/*.parquet"))


def test_force_refuses_a_chain_that_fsspec_would_cut_short(tmp_path):
    other_export = add_old_table(tmp_path / "tables-fd00")
    result = run("export", CAPTURE, "-o", f"simplecache::file://{tmp_path}/tables-fd00::2", "--force")
    assert other_export.exists()
    assert result.returncode == 1


def test_forced_export_deletes_the_notes_of_an_interrupted_distributed_one(tmp_path):
    """Resuming that export would otherwise skip the steps whose tables have just been deleted."""
    folder = shutil.copytree(RELEASED_FOLDER / "unfinished-3", tmp_path / "tables")
    (folder / "_parts" / "mine.txt").write_text("not ours")
    assert run("export", CAPTURE, "-o", folder, "--force").returncode == 0
    assert [path.name for path in (folder / "_parts").iterdir()] == ["mine.txt"]
