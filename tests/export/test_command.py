# SPDX-License-Identifier: GPL-2.0-or-later
"""``export`` on the command line: folders, formats, and what goes wrong."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pyarrow as pa
import pyarrow.csv
import pyarrow.parquet as pq
import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.export.exporting import export
from scapy_chitchat.export.schema import TABLES, VERSION
from tests.support.captures import DIAGNOSIS_CAPTURES, THREE_NODES_PCAP
from tests.support.commands import COMMAND, run
from tests.support.exports import parse_json_row, read_table
from tests.support.hostile_strings import write_hostile_capture
from tests.support.processes import run_and_interrupt
from tests.support.systems import unix_module


def files(folder: Path) -> list[str]:
    return sorted(path.relative_to(folder).as_posix() for path in folder.rglob("*") if path.is_file())


def test_export_prints_the_row_and_file_count_of_each_table(tmp_path: Path) -> None:
    done = run("export", THREE_NODES_PCAP, "-o", tmp_path / "new" / "tables")
    assert (done.returncode, done.stderr) == (0, "")
    said = {words[0]: words[1:] for words in map(str.split, done.stdout.splitlines()) if words and words[0] in TABLES}
    assert said["messages"] == ["564", "1"]
    assert said["findings"] == ["0", "1"]
    assert set(said) == set(TABLES)


def test_parquet_files_have_the_declared_schema_and_format_version(tmp_path: Path) -> None:
    run("export", THREE_NODES_PCAP, "-o", tmp_path)
    for table, columns in TABLES.items():
        (path,) = tmp_path.glob(f"{table}/cluster=*/hour=*/part-*.parquet")
        schema = pq.ParquetFile(path).schema_arrow
        assert schema.names == [each.name for each in columns]
        assert schema.metadata[b"scapy-chitchat.tables"] == str(VERSION).encode()
        types = {
            "u64": pa.uint64(),
            "f64": pa.float64(),
            "time": pa.timestamp("ns", tz="UTC"),
            "flag": pa.bool_(),
            "text": pa.dictionary(pa.int32(), pa.string()),
            "texts": pa.list_(pa.field("element", pa.string())),
            "lists": pa.list_(pa.field("element", pa.list_(pa.field("element", pa.string())))),
        }
        assert schema.types == [types[each.kind] for each in columns]


@pytest.mark.long
def test_messages_and_events_have_the_same_times_as_read_and_timeline(tmp_path: Path) -> None:
    run("export", THREE_NODES_PCAP, "-o", tmp_path)
    for command, table in (("read", "messages"), ("timeline", "events")):
        said = [parse_json_row(line)["time"] for line in run(command, "--json", THREE_NODES_PCAP).stdout.splitlines()]
        assert [row["time"] for row in read_table(tmp_path, table)] == said


def test_exporting_a_single_table_gives_the_same_rows(tmp_path: Path) -> None:
    export(read_messages(THREE_NODES_PCAP), str(tmp_path / "all"))
    for name in TABLES:
        export(read_messages(THREE_NODES_PCAP), str(tmp_path / name), [name])
        assert {path.split("/")[0] for path in files(tmp_path / name)} == {name}
        assert read_table(tmp_path / name, name) == read_table(tmp_path / "all", name)


@pytest.mark.parametrize("kind", ["jsonl", "csv"])
@pytest.mark.long
def test_jsonl_and_csv_have_the_same_rows_as_parquet(tmp_path: Path, kind: str) -> None:
    write_hostile_capture(tmp_path / "hostile.pcap")
    export(read_messages(tmp_path / "hostile.pcap"), str(tmp_path / "parquet"))
    export(read_messages(tmp_path / "hostile.pcap"), str(tmp_path / kind), kind=kind)
    for table in TABLES:
        found = []
        for path in sorted((tmp_path / kind).glob(f"{table}/**/*.{kind}")):
            assert b"\x1b" not in path.read_bytes() or kind == "csv"
            found += _json_rows(path) if kind == "jsonl" else _csv_rows(path, table)
        assert found == read_table(tmp_path / "parquet", table), table


def _json_rows(path: Path) -> list[dict[str, object]]:
    rows = [json.loads(line) for line in path.read_text("utf-8").splitlines()]
    return [_in_nanoseconds(row) for row in rows]


def _csv_rows(path: Path, table: str) -> list[dict[str, object]]:
    types = {"u64": pa.uint64(), "f64": pa.float64()}
    rows = pyarrow.csv.read_csv(
        path,
        parse_options=pyarrow.csv.ParseOptions(newlines_in_values=True),
        convert_options=pyarrow.csv.ConvertOptions(
            column_types={each.name: types.get(each.kind, pa.string()) for each in TABLES[table]},
            strings_can_be_null=True,
            quoted_strings_can_be_null=False,
        ),
    )
    return [_in_nanoseconds(row) for row in rows.to_pylist()]


def _in_nanoseconds(row: dict[str, object]) -> dict[str, object]:
    moment = pa.array([str(row["time"]).removesuffix("Z")]).cast(pa.timestamp("ns")).cast(pa.int64())[0].as_py()
    return {name: value for name, value in {**row, "time": moment}.items() if value is not None}


def test_split_event_is_exported_with_its_sides_and_end_time(tmp_path: Path) -> None:
    capture = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"
    export(read_messages(capture), str(tmp_path / "parquet"), tables=["events"])
    found = [row for row in read_table(tmp_path / "parquet", "events") if row["event"] == "split"]
    assert found == list(map(parse_json_row, run("timeline", "--kind", "split", "--json", capture).stdout.splitlines()))
    assert "until" in found[1]
    export(read_messages(capture), str(tmp_path / "csv"), tables=["events"], kind="csv")
    (path,) = (tmp_path / "csv").rglob("*.csv")
    assert (
        ',"quickwit-control-plane-0, quickwit-indexer-1, quickwit-searcher-0; quickwit-indexer-0, '
        in path.read_text("utf-8")
    )


# --- folders ---


def test_non_empty_folder_is_refused_without_force(tmp_path: Path) -> None:
    (tmp_path / "notes").write_text("mine")
    done = run("export", THREE_NODES_PCAP, "-o", tmp_path)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert "--force" in done.stderr
    assert files(tmp_path) == ["notes"]


@pytest.mark.long
def test_force_replaces_the_tables_but_keeps_other_files(tmp_path: Path) -> None:
    mine = tmp_path / "messages" / "notes"
    export(read_messages(THREE_NODES_PCAP), str(tmp_path), kind="csv")
    mine.write_text("mine")
    assert run("export", "missing.pcap", "--force", "-o", tmp_path).returncode == 1
    assert len(files(tmp_path)) == len(TABLES) + 1, "an export of nothing takes nothing away"
    assert run("export", THREE_NODES_PCAP, "--tables", "events", "--force", "-o", tmp_path).returncode == 0
    assert [path.rpartition(".")[2] for path in files(tmp_path)] == ["parquet", "messages/notes"]


def test_output_that_is_a_file_exits_2(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("mine")
    done = run("export", THREE_NODES_PCAP, "-o", tmp_path / "file", "--force")
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)


@pytest.mark.parametrize("words", [["--tables", "nodes"], ["--csv", "--jsonl"]])
def test_invalid_options_exit_2_without_writing_anything(words: list[str], tmp_path: Path) -> None:
    done = run("export", THREE_NODES_PCAP, "-o", tmp_path / "tables", *words)
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)
    assert not files(tmp_path)


# --- what goes wrong ---


@pytest.mark.long
def test_truncated_capture_exports_the_readable_messages_and_exits_1(tmp_path: Path) -> None:
    (tmp_path / "broken.pcap").write_bytes(THREE_NODES_PCAP.read_bytes()[:50_000])
    said = run("read", "--json", tmp_path / "broken.pcap")
    done = run("export", tmp_path / "broken.pcap", "-o", tmp_path / "tables")
    assert (done.returncode, done.stderr) == (1, said.stderr)
    assert len(read_table(tmp_path / "tables", "messages")) == said.stdout.count("\n") > 100


def test_empty_capture_is_reported_and_writes_no_tables(tmp_path: Path) -> None:
    (tmp_path / "empty.pcap").write_bytes(THREE_NODES_PCAP.read_bytes()[:24])
    done = run("export", tmp_path / "empty.pcap", "-o", tmp_path / "tables")
    assert (done.stdout, done.stderr.count("\n")) == ("", 1)
    assert "no chitchat messages" in done.stderr
    assert not files(tmp_path / "tables")


def test_missing_export_extra_is_reported_with_install_advice(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    done = run("export", THREE_NODES_PCAP, "-o", tmp_path / "tables")
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.startswith("scapy-chitchat: an export needs pyarrow, from the 'export' extra: run ")
    assert not list(tmp_path.iterdir())


@pytest.mark.long
def test_ctrl_c_leaves_complete_files(tmp_path: Path) -> None:
    code, error = run_and_interrupt("export", "-", "-o", tmp_path)
    assert code == 130
    messages = read_table(tmp_path, "messages")
    assert error == f"scapy-chitchat: interrupted: the tables contain the first {len(messages)} messages\n"
    assert len(messages) > 500
    assert {path.split("/")[0] for path in files(tmp_path) if path.endswith(".parquet")} == set(TABLES)
    assert len(files(tmp_path)) == len(TABLES)


@pytest.mark.long
@pytest.mark.parametrize("form", ["parquet", "jsonl", "csv"])
def test_write_error_exits_1_and_leaves_no_partial_file(tmp_path: Path, form: str) -> None:
    resource = unix_module("resource")
    # to a program a limit on the size of files is what a full disk is: a write fails
    wish = [] if form == "parquet" else [f"--{form}"]
    done = subprocess.run(
        [*COMMAND, "export", str(THREE_NODES_PCAP), *wish, "--jobs", "1", "-o", str(tmp_path)],
        capture_output=True,
        text=True,
        preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (6000, 6000)),
    )
    assert (done.returncode, done.stderr.count("\n")) == (1, 1)
    assert done.stderr.startswith(f"scapy-chitchat: {tmp_path}/")
    assert done.stderr.endswith(f".{form}: File too large\n")
    for name in files(tmp_path):
        assert name.endswith(".parquet")
        assert pq.ParquetFile(tmp_path / name).metadata.num_rows
