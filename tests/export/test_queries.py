# SPDX-License-Identifier: GPL-2.0-or-later
"""Runs the queries in examples/queries on an export of story.pcap.gz. Each exists in SQL and in Polars."""

import runpy

import duckdb
import pyarrow as pa
import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.exporting import export
from tests.support import ROOT
from tests.support.captures import STORY_PCAP

QUERIES = ROOT / "examples" / "queries"
EXPECTED_ROW_COUNTS = {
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


@pytest.fixture(scope="module")
def polars_queries(tmp_path_factory):
    """The lazy Polars queries, by name. This also changes to a folder with the ``tables`` that all queries read."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.chdir(tmp_path_factory.mktemp("story"))
        export(read_messages(STORY_PCAP), "tables")
        yield runpy.run_path(str(QUERIES / "with_polars.py"))["queries"]


def comparable_rows(table):
    """Return the rows with times as strings, because DuckDB before version 2 returns them in microseconds."""
    for position, field in enumerate(table.schema):
        if pa.types.is_timestamp(field.type):
            times = table.column(position).cast(pa.timestamp("ns"))
            table = table.set_column(position, field.name, times.cast(pa.string()))
    return table.to_pylist()


@pytest.mark.long
def test_every_query_exists_in_both_sql_and_polars(polars_queries):
    assert {path.stem for path in QUERIES.glob("*.sql")} == polars_queries.keys() == EXPECTED_ROW_COUNTS.keys()


@pytest.mark.parametrize("name", EXPECTED_ROW_COUNTS)
def test_duckdb_and_polars_versions_of_a_query_agree(name, polars_queries):
    with duckdb.connect() as connection:
        from_duckdb = comparable_rows(pa.table(connection.sql((QUERIES / f"{name}.sql").read_text("utf-8"))))
    from_polars = comparable_rows(polars_queries[name].collect().to_arrow())
    assert len(from_duckdb) == EXPECTED_ROW_COUNTS[name]
    assert from_polars == from_duckdb
