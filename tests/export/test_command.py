# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the ``export`` command: what it writes in each format, how it treats the output folder, and its errors."""

import json
import subprocess
import sys

import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet as pq
import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.exporting import export
from scapy_chitchat.export.schema import TABLES, VERSION
from tests.support import PCAPS
from tests.support.capture_files import pcap_header
from tests.support.captures import THREE_NODES_PCAP
from tests.support.commands import COMMAND, output_of, run
from tests.support.exports import parse_json_row, read_table
from tests.support.hostile_strings import write_hostile_capture
from tests.support.processes import run_and_interrupt
from tests.support.systems import needs_linux, unix_module

SMALL_PCAP = PCAPS / "v0-bad-cluster.pcap"

ARROW_TYPES = {
    "u64": pa.uint64(),
    "f64": pa.float64(),
    "time": pa.timestamp("ns", tz="UTC"),
    "flag": pa.bool_(),
    "text": pa.dictionary(pa.int32(), pa.string()),
    "texts": pa.list_(pa.field("element", pa.string())),
    "lists": pa.list_(pa.field("element", pa.list_(pa.field("element", pa.string())))),
}
"""The type in a Parquet file for each kind of column in schema.py."""


def files_in(folder):
    return sorted(path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file())


def table_of_each_file(folder):
    return [path.partition("/")[0] for path in files_in(folder)]


@pytest.fixture(scope="module")
def full_export(tmp_path_factory):
    """A folder with all the tables of THREE_NODES_PCAP."""
    folder = tmp_path_factory.mktemp("tables")
    output_of("export", THREE_NODES_PCAP, "-o", folder)
    return folder


# --- tables and formats ---


def test_export_prints_the_row_and_file_count_of_each_table(tmp_path):
    result = run("export", THREE_NODES_PCAP, "-o", tmp_path / "new" / "tables")
    assert (result.returncode, result.stderr) == (0, "")
    lines = [line.split() for line in result.stdout.splitlines() if line.strip()]
    rows_and_files = {table: counts for table, *counts in lines if table in TABLES}
    assert rows_and_files.keys() == TABLES.keys()
    assert rows_and_files["messages"] == ["564", "1"]
    assert rows_and_files["findings"] == ["0", "1"]  # an empty table still gets a file, so that queries work


@pytest.mark.parametrize("table", TABLES)
def test_parquet_files_have_the_declared_schema_and_format_version(full_export, table):
    (path,) = full_export.glob(f"{table}/cluster=*/hour=*/part-*.parquet")
    schema = pq.ParquetFile(path).schema_arrow
    assert schema.names == [column.name for column in TABLES[table]]
    assert schema.types == [ARROW_TYPES[column.kind] for column in TABLES[table]]
    assert schema.metadata[b"scapy-chitchat.tables"] == str(VERSION).encode()


@pytest.mark.parametrize(("table", "command"), [("messages", "read"), ("events", "timeline")])
def test_messages_and_events_have_the_same_times_as_read_and_timeline(full_export, table, command):
    printed = map(parse_json_row, run(command, "--json", THREE_NODES_PCAP).stdout.splitlines())
    assert [row["time"] for row in read_table(full_export, table)] == [row["time"] for row in printed] != []


@pytest.mark.parametrize("table", TABLES)
def test_exporting_a_single_table_gives_the_same_rows(full_export, tmp_path, table):
    export(read_messages(THREE_NODES_PCAP), str(tmp_path), tables=[table])
    assert table_of_each_file(tmp_path) == [table]
    assert read_table(tmp_path, table) == read_table(full_export, table)


def read_jsonl(path, table):
    assert b"\x1b" not in path.read_bytes(), "JSON should escape control characters"
    return [json.loads(line) for line in path.read_text("utf-8").splitlines()]


def read_csv(path, table):
    numbers = {"u64": pa.uint64(), "f64": pa.float64()}
    conversion = pyarrow.csv.ConvertOptions(
        column_types={column.name: numbers.get(column.kind, pa.string()) for column in TABLES[table]},
        strings_can_be_null=True,
        quoted_strings_can_be_null=False,
    )
    parsing = pyarrow.csv.ParseOptions(newlines_in_values=True)
    return pyarrow.csv.read_csv(path, parse_options=parsing, convert_options=conversion).to_pylist()


def normalized(row):
    """Return a row from a text file in the form that ``read_table`` uses: time in nanoseconds, and no nulls."""
    nanoseconds = pa.scalar(row["time"].removesuffix("Z")).cast(pa.timestamp("ns")).value
    return {name: value for name, value in {**row, "time": nanoseconds}.items() if value is not None}


@pytest.mark.long
@pytest.mark.parametrize(("kind", "read_rows"), [("jsonl", read_jsonl), ("csv", read_csv)], ids=["jsonl", "csv"])
def test_jsonl_and_csv_have_the_same_rows_as_parquet(tmp_path, kind, read_rows):
    write_hostile_capture(tmp_path / "hostile.pcap")
    messages = list(read_messages(tmp_path / "hostile.pcap"))
    export(messages, str(tmp_path / "parquet"))
    export(messages, str(tmp_path / kind), kind=kind)
    for table in TABLES:
        paths = sorted((tmp_path / kind / table).rglob(f"*.{kind}"))
        rows = [normalized(row) for path in paths for row in read_rows(path, table)]
        assert rows == read_table(tmp_path / "parquet", table), table


# --- the output folder ---


def test_non_empty_folder_is_refused_without_force(tmp_path):
    (tmp_path / "notes.txt").write_text("mine")
    result = run("export", SMALL_PCAP, "-o", tmp_path)
    assert (result.returncode, result.stdout) == (2, "")
    (error,) = result.stderr.splitlines()
    assert "--force" in error
    assert files_in(tmp_path) == ["notes.txt"]


def test_force_replaces_the_tables_but_keeps_other_files(tmp_path):
    output_of("export", SMALL_PCAP, "--csv", "-o", tmp_path)
    (tmp_path / "messages" / "notes.txt").write_text("mine")
    output_of("export", THREE_NODES_PCAP, "--tables", "events", "--force", "-o", tmp_path)
    new_table, notes = files_in(tmp_path)
    assert new_table.startswith("events/")
    assert new_table.endswith(".parquet")
    assert notes == "messages/notes.txt"


def test_force_deletes_nothing_if_the_capture_is_missing(tmp_path):
    output_of("export", SMALL_PCAP, "-o", tmp_path)
    files_before = files_in(tmp_path)
    assert run("export", "missing.pcap", "--force", "-o", tmp_path).returncode == 1
    assert files_in(tmp_path) == files_before


def test_output_that_is_a_file_exits_2(tmp_path):
    (tmp_path / "notes.txt").write_text("mine")
    result = run("export", SMALL_PCAP, "-o", tmp_path / "notes.txt", "--force")
    assert result.returncode == 2
    (error,) = result.stderr.splitlines()
    assert "notes.txt" in error


# --- errors ---


@pytest.mark.parametrize("options", [["--tables", "nodes"], ["--csv", "--jsonl"]], ids=["unknown table", "two formats"])
def test_invalid_options_exit_2_without_writing_anything(tmp_path, options):
    result = run("export", SMALL_PCAP, "-o", tmp_path / "tables", *options)
    assert (result.returncode, result.stdout) == (2, "")
    (error,) = result.stderr.splitlines()
    assert options[-1] in error
    assert files_in(tmp_path) == []


def test_truncated_capture_exports_the_readable_messages_and_exits_1(tmp_path):
    capture = tmp_path / "truncated.pcap"
    capture.write_bytes(THREE_NODES_PCAP.read_bytes()[:50_000])
    from_read = run("read", "--json", capture)
    from_export = run("export", capture, "-o", tmp_path / "tables")
    assert (from_export.returncode, from_export.stderr) == (1, from_read.stderr)
    assert len(read_table(tmp_path / "tables", "messages")) == len(from_read.stdout.splitlines()) > 100


def test_empty_capture_is_reported_and_writes_no_tables(tmp_path):
    (tmp_path / "empty.pcap").write_bytes(pcap_header())
    result = run("export", tmp_path / "empty.pcap", "-o", tmp_path / "tables")
    assert result.stdout == ""
    (error,) = result.stderr.splitlines()
    assert "no chitchat messages" in error
    assert files_in(tmp_path / "tables") == []


def test_missing_export_extra_is_reported_with_install_advice(tmp_path, monkeypatch):
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    result = run("export", SMALL_PCAP, "-o", tmp_path / "tables")
    assert (result.returncode, result.stdout) == (1, "")
    assert "needs pyarrow, from the 'export' extra: run " in result.stderr
    assert list(tmp_path.iterdir()) == []


@pytest.mark.long
@needs_linux("/proc")
def test_ctrl_c_leaves_complete_files(tmp_path):
    exit_code, stderr = run_and_interrupt("export", "-", "-o", tmp_path)
    assert exit_code == 130
    message_count = len(read_table(tmp_path, "messages"))
    assert message_count > 500
    assert stderr == f"scapy-chitchat: interrupted: the tables contain the first {message_count} messages\n"
    assert table_of_each_file(tmp_path) == sorted(TABLES)
    assert [path for path in files_in(tmp_path) if not path.endswith(".parquet")] == []


@pytest.mark.long
@pytest.mark.parametrize(("kind", "options"), [("parquet", []), ("jsonl", ["--jsonl"]), ("csv", ["--csv"])])
def test_write_error_exits_1_and_leaves_no_partial_file(tmp_path, kind, options):
    """A limit on the size of files makes writes fail in the same way as a full disk."""
    resource = unix_module("resource")
    result = subprocess.run(
        [*COMMAND, "export", THREE_NODES_PCAP, *options, "--jobs", "1", "-o", tmp_path],
        capture_output=True,
        text=True,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (6000, 6000)),
    )
    assert result.returncode == 1
    (error,) = result.stderr.splitlines()
    assert error.startswith(f"scapy-chitchat: {tmp_path}/")
    assert error.endswith(f".{kind}: File too large")
    for name in files_in(tmp_path):  # only a Parquet file can be small enough to have been completed
        assert name.endswith(".parquet")
        assert pq.ParquetFile(tmp_path / name).metadata.num_rows > 0
