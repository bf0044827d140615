# SPDX-License-Identifier: GPL-2.0-or-later
"""The queries in examples/queries: DuckDB and Polars give the same answers for pcaps/story.pcap.gz."""

from __future__ import annotations

import runpy
from pathlib import Path
from typing import Any

import duckdb
import pyarrow as pa
import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.exporting import export
from tests.support import ROOT
from tests.support.captures import STORY_PCAP

QUERIES = ROOT / "examples" / "queries"
ROWS = {
    "bad_cluster": 1,
    "behind": 19,
    "changes": 11,
    "deletions": 7,
    "generations": 11,
    "heartbeats": 13,
    "nodes": 13,
    "propagation": 13,
    "readiness": 12,
    "restarts": 1,
    "too_large": 1,
}
"""The number of rows in the answer to each query."""


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("story")
    export(read_messages(STORY_PCAP), str(folder / "tables"))
    return folder


def plain(rows: pa.Table) -> list[dict[str, Any]]:
    """Return the rows with times as text, because DuckDB before version 2 gives them in microseconds."""
    for place, each in enumerate(rows.schema):
        if pa.types.is_timestamp(each.type):
            times = rows.column(place).cast(pa.timestamp("ns"))
            rows = rows.set_column(place, each.name, times.cast(pa.string()))
    found: list[dict[str, Any]] = rows.to_pylist()
    return found


@pytest.mark.parametrize("name", sorted(path.stem for path in QUERIES.glob("*.sql")))
def test_duckdb_and_polars_versions_of_a_query_agree(name: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(folder)
    with duckdb.connect() as connection:
        found = plain(pa.table(connection.sql((QUERIES / f"{name}.sql").read_text("utf-8"))))
    assert len(found) == ROWS[name]
    with_polars = runpy.run_path(str(QUERIES / "with_polars.py"))["queries"]
    assert with_polars.keys() == ROWS.keys()
    assert plain(with_polars[name].collect().to_arrow()) == found
