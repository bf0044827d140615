# SPDX-License-Identifier: GPL-2.0-or-later
"""Clusters and times as strangers send them: every row is kept, in folders that are harmless and not too many."""

from __future__ import annotations

import csv
import json
import os
from collections.abc import Iterable
from pathlib import Path

import duckdb
import polars as pl
import pyarrow as pa
import pytest

from scapy_chitchat.capture import CapturedMessage, Datagram
from scapy_chitchat.export import folders, writer
from scapy_chitchat.export.exporting import export
from scapy_chitchat.records.classes import Ack, KeyValueOp, Message, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from tests.support.exports import read_table

NOON = 1_795_608_000
"""Seconds since the epoch: 2026-11-25T12:00."""


def sent(message: Message, time: int = NOON, source: str = "10.0.0.1") -> CapturedMessage:
    """A message, at so many seconds."""
    return CapturedMessage(Datagram(1, time, 0, source, 7280, "10.0.0.2", 7280, encode(message), cut=False))


def parts(folder: Path) -> set[str]:
    """The folders below that of the messages."""
    return {path.parent.relative_to(folder / "messages").as_posix() for path in folder.glob("messages/*/*/*.parquet")}


def clusters(folder: Path) -> tuple[str | None, str | None]:
    """The cluster_id of the only message, and the cluster that its folder says."""
    found = pa.table(duckdb.sql(f"SELECT cluster_id, cluster FROM '{folder}/messages/**/*.parquet'"))
    (row,) = found.to_pylist()
    return row["cluster_id"], row["cluster"]


@pytest.mark.parametrize(
    ("cluster_id", "name"),
    [
        ("prod", "prod"),
        ("prod/eu west", "prod%2Feu%20west"),
        ("..", ".%2E"),
        ("a=b\0\n", "a%3Db%00%0A"),
        ("日本", "%E6%97%A5%E6%9C%AC"),
        ("", "__other__"),
        ("x" * 60_000, "__other__"),
        ("__HIVE_DEFAULT_PARTITION__", "__other__"),
    ],
    ids=lambda text: text[:20].encode("unicode_escape").decode(),
)
def test_cluster_id_is_escaped_in_the_folder_name_and_read_back_intact(
    tmp_path: Path, cluster_id: str, name: str
) -> None:
    export([sent(Syn(cluster_id=cluster_id))], str(tmp_path))
    assert parts(tmp_path) == {f"cluster={name}/hour=2026-11-25T12"}
    by_duckdb = clusters(tmp_path)
    by_polars = pl.scan_parquet(tmp_path / "messages").select("cluster_id", "cluster").collect().row(0)
    assert by_duckdb[0] == by_polars[0] == cluster_id
    assert by_duckdb[1] == by_polars[1] == (name if name == "__other__" else cluster_id)


def test_only_the_first_200_clusters_get_their_own_folder() -> None:
    made = folders.Folders()
    made.path(None, 0)
    found = [made.path(f"c{number}", 0).split("/")[0] for number in range(202)]
    assert found == [*(f"cluster=c{number}" for number in range(200)), *["cluster=__other__"] * 2]
    assert made.path("c199", 0).startswith("cluster=c199/")


def test_clear_leaves_no_empty_folders_behind(tmp_path: Path) -> None:
    export([sent(Syn(cluster_id="a")), sent(Syn(cluster_id="b"))], str(tmp_path))
    assert list(tmp_path.iterdir())
    folders.clear(str(tmp_path))
    assert not list(tmp_path.iterdir())


def test_message_of_an_unknown_cluster_goes_to_the_default_partition(tmp_path: Path) -> None:
    export([sent(SynAck())], str(tmp_path))
    assert parts(tmp_path) == {"cluster=__HIVE_DEFAULT_PARTITION__/hour=2026-11-25T12"}
    assert clusters(tmp_path) == (None, None)


def test_out_of_range_time_is_exported_as_null(tmp_path: Path) -> None:
    export([sent(Syn(cluster_id="prod"), time) for time in (2**60, NOON)], str(tmp_path))
    assert parts(tmp_path) == {"cluster=prod/hour=2026-11-25T12", "cluster=prod/hour=__HIVE_DEFAULT_PARTITION__"}
    assert sorted(row.get("time", 0) for row in read_table(tmp_path, "messages")) == [0, NOON * 10**9]


FORMULAS = ["=1+1", "+1", "-1", "@SUM(A1)", "\tx", "\rx", "\n=x", "＝1", "'=1", "''@x"]  # noqa: RUF001
HARMLESS = ["a=1", "'quoted'", "1-1", "", "node-0"]


def test_csv_escapes_spreadsheet_formulas_unless_exact(tmp_path: Path) -> None:
    delta = (NodeOp("-n", 1, "10.0.0.1:7280", 0, 0),)
    values = [*FORMULAS, *HARMLESS]
    changes = tuple(KeyValueOp(f"k{place}", value, place + 1, "Set") for place, value in enumerate(values))
    message = sent(Ack(delta=delta + changes))
    found = {}
    for kind in ("csv", "exact.csv", "jsonl"):
        export([message], str(tmp_path / kind), ["operations"], kind=kind)
        (path,) = (tmp_path / kind).rglob(f"*.{kind}")
        found[kind] = (
            path.read_text("utf-8")
            if kind == "jsonl"
            else list(csv.DictReader(path.open(newline="", encoding="utf-8")))
        )
    exact, escaped = found["exact.csv"], found["csv"]
    assert [row["value"] for row in exact[1:]] == values
    assert [row["value"] for row in escaped[1:]] == [*(f"'{each}" for each in FORMULAS), *HARMLESS]
    assert {row["node_id"] for row in escaped} == {"'-n"}
    assert [json.loads(line)["value"] for line in found["jsonl"].splitlines()[1:]] == values
    for name in ("message", "time", "version", "generation_id", "op"):
        assert [row[name] for row in escaped] == [row[name] for row in exact]


def flood(count: int) -> Iterable[CapturedMessage]:
    """Each message of another cluster, and of another hour."""
    return (sent(Syn(cluster_id=f"c{n}"), NOON + n * 3600, f"10.1.{n >> 8}.{n & 255}") for n in range(count))


@pytest.mark.long
def test_flood_of_clusters_does_not_exceed_the_open_file_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(folders, "MAX_CLUSTERS", 50)
    monkeypatch.setattr(folders, "MAX_HOURS", 100)
    monkeypatch.setattr(writer, "MAX_OPEN", 10)
    monkeypatch.setattr(writer, "MAX_WAITING", 1000)
    open_files = []

    def watched() -> Iterable[CapturedMessage]:
        for message in flood(3000):
            open_files.append(len(os.listdir("/proc/self/fd")))
            yield message

    export(watched(), str(tmp_path), ["messages"])
    assert max(open_files) - open_files[0] <= 10
    assert len(parts(tmp_path)) == 101
    assert {row["cluster_id"] for row in read_table(tmp_path, "messages")} == {f"c{n}" for n in range(3000)}
