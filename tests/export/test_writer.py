# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests when an export passes its rows on to be written, so that it needn't hold a whole capture in memory."""

import errno
import os
from pathlib import Path

import pytest

from scapy_chitchat.cluster import Cluster
from scapy_chitchat.export import columns, writer
from scapy_chitchat.export.exporting import TableExporter
from scapy_chitchat.export.formats import FORMATS
from scapy_chitchat.export.writer import Writer, _File
from scapy_chitchat.records.classes import Ack
from tests.support.scripted_gossip import ScriptedGossip
from tests.support.scripted_messages import A, B, ScriptedEngine, Section, delta_records, kv


class CountingWriter:
    """Stands in for a ``Writer``, and only counts the batches that it gets."""

    def __init__(self):
        self.batches = 0

    def take(self, batch):
        self.batches += 1

    def fill(self, tables):
        pass


@pytest.fixture
def batches_of_500_bytes(monkeypatch):
    monkeypatch.setattr(columns, "MAX_BYTES", 500)


def ack_with_value_of(size):
    ack = Ack(delta=delta_records([Section(A, [kv("k", version=1, value="v" * size)])]))
    return ScriptedEngine().next_message(ack, A.address, B.address)


@pytest.mark.parametrize("finish", [_File.close, _File.abandon])
def test_file_without_rows_is_never_created(tmp_path, finish):
    finish(_File(tmp_path / "part-0.parquet", FORMATS["parquet"], tmp_path, 0o666))
    assert list(tmp_path.iterdir()) == []


def files_in(folder):
    return [path for path in folder.rglob("*") if path.is_file()]


def test_file_stays_out_of_its_table_until_it_is_complete(tmp_path, monkeypatch):
    monkeypatch.setattr(writer, "MAX_WAITING", -1)
    with Writer(tmp_path) as first, Writer(tmp_path) as second:
        first.fill(["messages"])
        second.fill(["events"])
        assert [path.parent for path in files_in(tmp_path)] == [tmp_path, tmp_path]
    assert sorted(path.parents[2].name for path in files_in(tmp_path)) == ["events", "messages"]


def test_file_is_copied_to_a_table_on_another_disk(tmp_path, monkeypatch):
    real_replace = os.replace

    def replace_within_a_folder(source, target):
        if Path(source).parent != Path(target).parent:
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        real_replace(source, target)

    monkeypatch.setattr(os, "replace", replace_within_a_folder)
    with Writer(tmp_path, "csv") as tables:
        tables.fill(["messages"])
    (file,) = files_in(tmp_path)
    assert file.name == "part-000000.csv"
    assert file.read_text().startswith('"message",')


@pytest.mark.parametrize(("value_size", "is_full"), [(300, False), (600, True)])
def test_batch_is_full_once_its_strings_exceed_the_byte_limit(batches_of_500_bytes, value_size, is_full):
    batch = columns.Columns()
    batch.add(1, ack_with_value_of(value_size), "cluster")
    assert batch.is_full is is_full


def test_full_batch_is_written_before_the_export_ends(batches_of_500_bytes):
    counting = CountingWriter()
    exporter = TableExporter(counting, ["operations"], cluster=None)
    exporter.take(ack_with_value_of(300))
    assert counting.batches == 0
    exporter.take(ack_with_value_of(600))
    assert counting.batches == 1


def test_stopped_export_still_reports_its_corrections():
    exporter = TableExporter(CountingWriter(), ["events"], Cluster())
    for message in ScriptedGossip().rounds(10):
        exporter.take(message)
        exporter.take(message)
    exporter.stop()
    (correction,) = exporter.corrections
    assert "duplicate messages" in correction
