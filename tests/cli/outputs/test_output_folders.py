# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that writing to a folder of findings, corpus cases or tables never damages what is already there."""

import os
from pathlib import Path

import pytest
from msgspec.structs import replace

from scapy_chitchat.cluster import Settings
from scapy_chitchat.fuzz.coverage.corpus import Corpus, write_case
from scapy_chitchat.fuzz.findings.finding import remove_finding, write_finding
from scapy_chitchat.fuzz.strategies.pause import Pause
from tests.support.captures import THREE_NODES_PCAP
from tests.support.folders import file_size_limit, folder_contents
from tests.support.fuzzing import sample_finding
lazy from scapy_chitchat.export.distributed.capture_parts import Captures
lazy from scapy_chitchat.export.distributed.plan import ExportPlan
lazy from scapy_chitchat.export.distributed.store import Store
lazy from scapy_chitchat.export.distributed.tasks import Work


@pytest.fixture(autouse=True)
def _in_temporary_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def finding():
    return sample_finding(messages=(b"x",))


# --- findings ---


@pytest.mark.parametrize("folder", ["existing", "new"])
def test_full_disk_leaves_no_partial_finding(finding, folder):
    write_finding(finding, Path("existing"))
    before = folder_contents()
    with file_size_limit(), pytest.raises(OSError, match=rf"{folder}.stderr\.txt"):
        write_finding(replace(finding, stderr="x" * 2000), Path(folder))
    assert folder_contents() == before
    assert os.listdir() == ["existing"]


def test_fuzz_minimize_keeps_the_finding_if_the_target_does_not_start(finding, run_in_folder):
    write_finding(finding, Path("finding"))
    before = folder_contents()
    assert run_in_folder("fuzz minimize", defaults="finding --to {silent_node} --spawn false").returncode == 3
    assert folder_contents() == before


def test_remove_finding_keeps_other_files_in_the_folder(finding, tmp_path):
    write_finding(finding, tmp_path)
    Path("notes.txt").touch()
    remove_finding(finding)
    assert os.listdir() == ["notes.txt"]


# --- the corpus ---


def test_full_disk_leaves_no_partial_corpus_case():
    write_case(Path("corpus"), (b"x",), "")
    before = folder_contents()
    with file_size_limit(), pytest.raises(OSError, match=r"corpus.\w+\.pcapng"):
        write_case(Path("corpus"), (bytes(2000),), "")
    assert folder_contents() == before


def test_corpus_replace_deletes_only_its_own_cases(tmp_path):
    own_case = write_case(tmp_path, (Pause(20), b"x", Pause(5)), "")
    renamed_by_user = tmp_path / "monday.pcapng"
    renamed_by_user.write_bytes(own_case.read_bytes())
    named_like_a_case = tmp_path / "0123456789abcdef.pcapng"
    named_like_a_case.write_bytes(THREE_NODES_PCAP.read_bytes())

    Corpus(tmp_path).replace([])
    assert set(tmp_path.glob("*.pcapng")) == {renamed_by_user, named_like_a_case}


# --- exports ---

USER_FILES = {"mine.csv", "data_0.parquet", "_mine.unfinished"}
EXPORTED_FILES = {
    "part-000000.csv",
    "part-1-000002.exact.csv",
    "rows-000001-000000.parquet",
    "_part-000003.jsonl.unfinished",
}


def create_files(folder, names):
    folder.mkdir(parents=True)
    for name in names:
        (folder / name).touch()
    return folder


@pytest.fixture
def old_partition():
    return create_files(Path("out/messages/cluster=a/hour=b"), USER_FILES | EXPORTED_FILES)


def test_export_force_deletes_only_its_own_tables(old_partition, run_in_folder):
    run_in_folder("export", "--force", "-o", "out")
    assert set(os.listdir(old_partition)) == USER_FILES


def test_export_force_removes_partitions_that_it_has_emptied(run_in_folder):
    partition = create_files(Path("out/messages/cluster=a/hour=b"), EXPORTED_FILES)
    run_in_folder("export", "--force", "-o", "out")
    assert not partition.parent.exists()


def test_store_clear_deletes_only_the_exported_tables(old_partition):
    Store("out").clear()
    assert set(os.listdir(old_partition)) == USER_FILES


def test_new_export_plan_deletes_only_its_own_part_files():
    parts = create_files(Path("out/_parts"), ["rows-000001", "rows-of-mine.txt"])
    captures = Captures(files=(str(THREE_NODES_PCAP),), begins=())
    ExportPlan(Work(captures, folder="out", kind="jsonl", tables=(), settings=Settings()), anew=True)
    assert sorted(os.listdir(parts)) == ["rows-of-mine.txt", "work"]
