# SPDX-License-Identifier: GPL-2.0-or-later
"""When rows of an export are written, and files to which none was."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from scapy_chitchat.cluster import Cluster
from scapy_chitchat.export import columns
from scapy_chitchat.export.exporting import TableExporter
from scapy_chitchat.export.formats import FORMATS
from scapy_chitchat.export.writer import _File
from scapy_chitchat.records.classes import Ack
from tests.support.scripted_gossip import ScriptedGossip
from tests.support.scripted_messages import A, B, ScriptedEngine, Section, delta_records, kv


def test_file_without_rows_is_never_created(tmp_path: Path) -> None:
    for end in (_File.close, _File.abandon):
        end(_File(tmp_path / "part-0.parquet", FORMATS["parquet"]))
    assert list(tmp_path.iterdir()) == []


def test_full_batch_is_written_before_the_export_ends() -> None:
    written: list[object] = []
    writer: Any = SimpleNamespace(take=lambda columns: written.extend(columns.take()))
    exporter = TableExporter(writer, ("messages",), None)
    for full in (False, True):
        columns: Any = SimpleNamespace(is_full=full, add=lambda *_: None, take=lambda: ["a batch"])
        exporter._columns = columns
        exporter.take(ScriptedGossip().rounds(1)[0])
        assert written == ["a batch"] * full


def test_stopped_export_still_reports_its_corrections() -> None:
    writer: Any = SimpleNamespace(take=lambda columns: None, fill=lambda tables: None)
    exporter = TableExporter(writer, ("events",), Cluster())
    for message in ScriptedGossip().rounds(10):
        for _ in range(2):
            exporter.take(message)
    exporter.stop()
    (correction,) = exporter.corrections
    assert correction.endswith(" duplicate messages")


def test_batch_is_full_once_its_strings_exceed_the_byte_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(columns, "MOST_BYTES", 500)
    for length, full in ((300, False), (600, True)):
        gathered = columns.Columns()
        engine = ScriptedEngine()
        ack = Ack(delta=delta_records([Section(A, [kv("k", version=1, value="v" * length)])]))
        gathered.add(1, engine.next_message(ack, A.address, B.address), "c")
        assert gathered.is_full is full
