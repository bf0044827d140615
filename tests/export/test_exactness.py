# SPDX-License-Identifier: GPL-2.0-or-later
"""The tables hold exactly what ``read --json`` and ``timeline --json`` say, and are much smaller."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from scapy_chitchat import CaptureError, Cluster, read_messages
from scapy_chitchat.capture import CapturedMessage
from scapy_chitchat.export.exporting import export
from tests.support import PCAPS
from tests.support.captures import STORY_PCAP, UNUSUAL_CAPTURES
from tests.support.exports import message_row, operation_rows, parse_json_row, read_table, rows_by_message
from tests.support.hostile_strings import write_hostile_capture
from tests.support.mutator import Mutator
from tests.support.synthetic_cluster import START_MICROSECONDS, write_synthetic_capture


def check(capture: Path, folder: Path) -> tuple[int, int]:
    """Compare everything; gives the bytes of the JSON and of the tables."""
    read = list(readable(capture))
    lines = [message.as_json() for message in read]
    happened = [event.as_json() for event in Cluster().events(read)]
    export(read, str(folder))
    messages = read_table(folder, "messages")
    of_message = {row["message"]: row for row in messages}
    entries, operations, findings = (
        rows_by_message(read_table(folder, table)) for table in ("digest_entries", "operations", "findings")
    )
    assert sorted(of_message) == list(range(1, len(lines) + 1))
    for number, line in enumerate(lines, 1):
        expected, row = parse_json_row(line), of_message[number]
        if "cluster_id" not in expected:
            row.pop("cluster_id", None)
        assert row == {"message": number, **message_row(expected)}
        assert entries.get(number, []) == expected.get("digest", [])
        assert operations.get(number, []) == operation_rows(expected.get("delta", []))
        assert findings.get(number, []) == expected["findings"]
    # events of one cluster keep their order
    told = sorted(map(parse_json_row, happened), key=lambda event: event.get("cluster_id", ""))
    assert sorted(read_table(folder, "events"), key=lambda row: row.get("cluster_id", "")) == told
    size = sum(path.stat().st_size for path in folder.rglob("*.parquet"))
    return sum(len(line) + 1 for line in (*lines, *happened)), size


def readable(capture: Path) -> Iterator[CapturedMessage]:
    """The messages of a capture up to where it breaks off."""
    with suppress(CaptureError):
        yield from read_messages(capture)


@pytest.mark.parametrize("name", ["v0-bad-cluster.pcap", "v0-v1-mixed-fragmented.pcap.gz"])
def test_tables_match_the_json_output(name: str, tmp_path: Path) -> None:
    check(PCAPS / name, tmp_path / "tables")


@pytest.mark.long
def test_parquet_matches_json_and_is_10_times_smaller(captures: list[Path], tmp_path: Path) -> None:
    sizes = [check(path, tmp_path / path.name) for path in [*captures, STORY_PCAP]]
    as_json, as_tables = map(sum, zip(*sizes, strict=True))
    assert as_tables * 10 <= as_json, f"{as_tables:,} bytes, JSON {as_json:,}"


@pytest.mark.long
def test_tables_match_the_json_of_invalid_messages(tmp_path: Path) -> None:
    capture = tmp_path / "hostile.pcap"
    mutants = zip(range(2000), Mutator(14), strict=False)
    packets = [
        (START_MICROSECONDS + number * 1000, f"10.0.0.{number % 7}:7280", f"10.0.0.{number % 5}:7280", data)
        for number, (_, data) in mutants
    ]
    write_synthetic_capture(capture, packets)
    check(capture, tmp_path / "tables")
    assert len({row["error"] for row in read_table(tmp_path / "tables", "messages") if "error" in row}) > 10


def test_tables_match_the_json_of_hostile_strings(tmp_path: Path) -> None:
    write_hostile_capture(tmp_path / "hostile.pcap")
    check(tmp_path / "hostile.pcap", tmp_path / "tables")


@pytest.mark.parametrize("capture", sorted(UNUSUAL_CAPTURES.glob("*.pcap*")), ids=lambda path: path.name)
def test_tables_match_the_json_of_unusual_capture_formats(capture: Path, tmp_path: Path) -> None:
    check(capture, tmp_path / "tables")
