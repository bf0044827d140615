# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the tables contain exactly the same data as the output of ``read --json`` and ``timeline --json``."""

import itertools

import pytest

from scapy_chitchat import CaptureError, Cluster, read_messages
from scapy_chitchat.export.exporting import export
from scapy_chitchat.wire.protocol import ProtocolVersion
from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, STORY_PCAP, UNUSUAL_CAPTURES, unusual_capture
from tests.support.commands import run
from tests.support.exports import message_row, operation_rows, parse_json_row, read_table, rows_by_message
from tests.support.hostile_strings import write_hostile_capture
from tests.support.mutator import Mutator
from tests.support.synthetic_cluster import START_MICROSECONDS, write_synthetic_capture

DAMAGED_AFTER_ONE_MESSAGE = ["ng-badif.pcapng", "ng-huge-block.pcapng"]
WITHOUT_MESSAGES = ["dos-fragments.pcap.gz"]
UNUSUAL_BUT_READABLE = sorted(
    {path.name for path in UNUSUAL_CAPTURES.glob("*.pcap*")} - {*DAMAGED_AFTER_ONE_MESSAGE, *WITHOUT_MESSAGES}
)


def assert_export_matches_json(messages, folder):
    """Export the messages, and compare every row of every table with the JSON."""
    messages = list(messages)
    assert messages, "there would be nothing to compare"
    export(messages, str(folder))
    assert_message_tables_match_json(messages, folder)
    assert_events_match_json(messages, folder)


def assert_message_tables_match_json(messages, folder):
    message_rows = sorted(read_table(folder, "messages"), key=lambda row: row["message"])
    digest_entries = rows_by_message(read_table(folder, "digest_entries"))
    operations = rows_by_message(read_table(folder, "operations"))
    findings = rows_by_message(read_table(folder, "findings"))
    for number, (message, row) in enumerate(zip(messages, message_rows, strict=True), 1):
        expected = parse_json_row(message.as_json())
        if "cluster_id" not in expected:  # only a Syn contains it, but the table also infers it for responses
            row.pop("cluster_id", None)
        assert row == {"message": number, **message_row(expected)}
        assert digest_entries.get(number, []) == expected.get("digest", [])
        assert operations.get(number, []) == operation_rows(expected.get("delta", []))
        assert findings.get(number, []) == expected["findings"]


def assert_events_match_json(messages, folder):
    def by_cluster(events):
        """Each cluster has its own files, so events only keep their order within a cluster."""
        return sorted(events, key=lambda event: event.get("cluster_id", ""))

    expected = [parse_json_row(event.as_json()) for event in Cluster().events(messages)]
    assert by_cluster(read_table(folder, "events")) == by_cluster(expected)


@pytest.mark.parametrize(
    "name",
    [
        "v0-bad-cluster.pcap",
        "v0-v1-mixed-fragmented.pcap.gz",
        pytest.param("v0-ipv6.pcap", marks=pytest.mark.long),
        pytest.param("v1-emptied-nodes.pcap.gz", marks=pytest.mark.long),
        pytest.param("story.pcap.gz", marks=pytest.mark.long),
    ],
)
def test_tables_match_the_json_output(name, tmp_path):
    assert_export_matches_json(read_messages(PCAPS / name), tmp_path)


@pytest.mark.parametrize("name", UNUSUAL_BUT_READABLE)
def test_tables_match_the_json_of_unusual_capture_formats(name, tmp_path):
    assert_export_matches_json(read_messages(unusual_capture(name)), tmp_path)


@pytest.mark.parametrize("name", DAMAGED_AFTER_ONE_MESSAGE)
def test_tables_match_the_json_of_the_readable_part_of_a_damaged_capture(name, tmp_path):
    messages = read_messages(unusual_capture(name))
    assert_export_matches_json([next(messages)], tmp_path)
    with pytest.raises(CaptureError):
        next(messages)


def test_tables_match_the_json_of_hostile_strings(tmp_path):
    write_hostile_capture(tmp_path / "hostile.pcap")
    assert_export_matches_json(read_messages(tmp_path / "hostile.pcap"), tmp_path / "tables")


@pytest.mark.long
def test_tables_match_the_json_of_invalid_messages(tmp_path):
    # The tables may leave out the fields of a later version, which test_declared_columns.py keeps track of.
    later_versions = [bytes([version]) for version in ProtocolVersion if version > ProtocolVersion.V1]
    mutants = (data for _, data in itertools.islice(Mutator(14), 1000) if data[2:3] not in later_versions)
    packets = [
        (START_MICROSECONDS + number * 1000, f"10.0.0.{number % 7}:7280", f"10.0.0.{number % 5}:7280", data)
        for number, data in enumerate(mutants)
    ]
    write_synthetic_capture(tmp_path / "mutants.pcap", packets)
    assert_export_matches_json(read_messages(tmp_path / "mutants.pcap"), tmp_path / "tables")

    error_codes = {row["error"] for row in read_table(tmp_path / "tables", "messages") if "error" in row}
    assert len(error_codes) > 10, "the mutants should be invalid in many different ways"


def test_split_event_is_exported_with_its_sides_and_end_time(tmp_path):
    capture = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"
    export(read_messages(capture), str(tmp_path), tables=["events"])
    began, ended = (row for row in read_table(tmp_path, "events") if row["event"] == "split")
    printed = run("timeline", "--kind", "split", "--json", capture).stdout.splitlines()
    assert [began, ended] == [parse_json_row(line) for line in printed]
    assert "sides" in began
    assert "until" in ended


def test_csv_separates_the_sides_of_a_split_with_semicolons(tmp_path):
    export(read_messages(DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"), str(tmp_path), ["events"], kind="csv")
    (path,) = tmp_path.rglob("*.csv")
    first_side = "quickwit-control-plane-0, quickwit-indexer-1, quickwit-searcher-0"
    assert f',"{first_side}; quickwit-indexer-0, ' in path.read_text("utf-8")


@pytest.mark.long
def test_parquet_is_10_times_smaller_than_json(captures, tmp_path):
    json_bytes = 0
    for capture in [*captures, STORY_PCAP]:
        messages = list(read_messages(capture))
        export(messages, str(tmp_path / capture.name))
        json_bytes += sum(len(item.as_json()) + 1 for item in [*messages, *Cluster().events(messages)])
    parquet_bytes = sum(path.stat().st_size for path in tmp_path.rglob("*.parquet"))
    assert 0 < parquet_bytes * 10 <= json_bytes
