# SPDX-License-Identifier: GPL-2.0-or-later
"""What an export deletes, and what it says if it fails afterwards."""

from __future__ import annotations

import errno
from pathlib import Path
from unittest.mock import Mock

import pytest

from scapy_chitchat.capture.files.sources import expand
from scapy_chitchat.export import formats
from scapy_chitchat.export.distributed import dask
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import run

OLD = "messages/cluster=old/hour=2020-01-01T00/part-000007.parquet"
GONE = "some or all of the earlier export's tables have been deleted"

both_ways = pytest.mark.parametrize("scheme", ["", "file://"], ids=["path", "URL"])


def with_old_table(folder: Path) -> Path:
    (folder / OLD).parent.mkdir(parents=True)
    (folder / OLD).write_text("old")
    return folder


@both_ways
def test_force_does_not_treat_the_output_folder_as_a_glob(scheme, tmp_path):
    named, other = with_old_table(tmp_path / "run[1]"), with_old_table(tmp_path / "run1")
    done = run("export", THREE_NODES_PCAP, "-o", f"{scheme}{named}", "--force")
    assert (done.returncode, GONE in done.stderr) == (0, False)
    assert ((named / OLD).exists(), (other / OLD).exists()) == (False, True)


def test_expand_takes_an_existing_folder_literally_and_skips_subfolders(tmp_path):
    for folder in ("run[1]", "run1", "run[1]/old.pcap"):
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "a.pcap").touch()
    for name in ("run[1]/*.pcap", "run[1]/"):
        assert expand([f"file://{tmp_path.as_posix()}/{name}"]) == [f"file://{tmp_path.as_posix()}/run[1]/a.pcap"]


@both_ways
@pytest.mark.parametrize("has_tables", [True, False])
def test_write_error_after_force_says_whether_old_tables_were_deleted(scheme, has_tables, tmp_path, monkeypatch):
    unlink = Path.unlink

    def locked(path, **options):
        if path.name.endswith(".unfinished"):
            raise PermissionError(errno.EACCES, "Sharing violation", str(path))
        unlink(path, **options)

    monkeypatch.setattr(formats._ExactCsv, "write", Mock(side_effect=OSError(errno.ENOSPC, "full")))
    monkeypatch.setattr(Path, "unlink", locked)
    folder = with_old_table(tmp_path) if has_tables else tmp_path
    done = run("export", THREE_NODES_PCAP, "-o", f"{scheme}{folder}", "--force", "--csv", "--exact")
    assert (done.returncode, GONE in done.stderr) == (1, has_tables)
    assert done.stderr.endswith("No space left on device\n")


def test_nothing_is_deleted_if_the_scheduler_cannot_be_reached(tmp_path, monkeypatch):
    monkeypatch.setattr(dask, "dask", Mock(side_effect=dask.NoCluster("no scheduler")))
    done = run("export", THREE_NODES_PCAP, "-o", with_old_table(tmp_path), "--force", "--scheduler", "local")
    assert (done.stderr, (tmp_path / OLD).exists()) == ("scapy-chitchat: no scheduler\n", True)
