# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``export --force`` deletes the right tables, and admits to it if the export then fails."""

import errno
from pathlib import Path
from unittest.mock import Mock

import pytest

from scapy_chitchat.export import formats
from scapy_chitchat.export.distributed import dask
from tests.support import PCAPS
from tests.support.commands import run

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
    monkeypatch.setattr(dask, "dask", Mock(side_effect=dask.NoCluster("no scheduler")))
    old_table = add_old_table(tmp_path)
    result = run("export", CAPTURE, "-o", tmp_path, "--force", "--scheduler", "local")
    assert result.stderr == "scapy-chitchat: no scheduler\n"
    assert old_table.exists()
