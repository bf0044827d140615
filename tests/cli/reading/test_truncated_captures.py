# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that a short snap length is reported as a fault of the capture, and never as a fault of the sender."""

import json
import re
from itertools import islice
from pathlib import Path
from typing import NamedTuple

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.metrics.tally import Tally
from scapy_chitchat.report.traffic import TYPES, Traffic
from scapy_chitchat.util.times import Clock
from tests.support.capture_files import pcap_header, pcap_record_at
from tests.support.captures import FIVE_NODES_PCAP, THREE_NODES_PCAP
from tests.support.commands import run
lazy from scapy_chitchat.watch import rows

BLAME = re.compile(r"refused|invalid|could not be decoded")
MISSING_VALUE = re.compile(r"\b(?:None|UNSET|undefined)\b")


class CapturePair(NamedTuple):
    complete: Path
    truncated: Path


def write_with_snap_length(path, frames, snap_length):
    records = [pcap_record_at(frame.nanoseconds // 1000, frame.data[:snap_length], frame.length) for frame in frames]
    path.write_bytes(pcap_header(frames[0].linktype) + b"".join(records))
    return path


@pytest.fixture(
    scope="module",
    params=[  # The Ethernet, IP and UDP headers take 42 bytes, and chitchat's own header 4 more.
        pytest.param((THREE_NODES_PCAP, 44), id="V0, inside the header"),
        pytest.param((THREE_NODES_PCAP, 46), id="V0, after the header"),
        pytest.param((THREE_NODES_PCAP, 96), id="V0, inside the digest"),
        pytest.param((THREE_NODES_PCAP, 230), id="V0, only long messages"),
        pytest.param((FIVE_NODES_PCAP, 60), id="V1, inside the digest"),
        pytest.param((FIVE_NODES_PCAP, 200), id="V1, only long messages"),
    ],
)
def capture_pair(request, tmp_path_factory):
    """The first 45 frames of a healthy capture, both in full and with a snap length."""
    source, snap_length = request.param
    with CaptureFile(source) as file:
        frames = list(islice(file, 45))
    assert max(frame.length for frame in frames) > snap_length
    folder = tmp_path_factory.mktemp("truncated")
    return CapturePair(
        complete=write_with_snap_length(folder / "complete.pcap", frames, None),
        truncated=write_with_snap_length(folder / "truncated.pcap", frames, snap_length),
    )


def read_both(capture_pair, *options):
    return [run("read", *options, path).stdout for path in capture_pair]


def test_commands_report_truncation_without_calling_messages_invalid(capture_pair):
    for command in (
        "read",
        "read --summary",
        "read --findings",
        "read -v -c 9",
        "read --fields frame,wire_length,error,type,cluster_id,digest.node_id,delta.key,findings.detail",
        "state",
        "timeline",
        "diagnose",
        "follow *",
    ):
        result = run(*command.split(), capture_pair.truncated)
        assert "truncated by the capture" in result.stderr, command
        assert BLAME.findall(result.stdout + result.stderr) == [], command
        assert MISSING_VALUE.findall(result.stdout + result.stderr) == [], command


def test_read_shows_wire_sizes_and_no_wrong_counts_for_truncated_messages(capture_pair):
    size = re.compile(r"\d+ B")
    exact_count = re.compile(r"digest=\d+|delta=\d+ nodes?/\d+")  # A lower bound is written differently.
    complete, truncated = read_both(capture_pair)
    assert size.findall(truncated) == size.findall(complete) != []
    for complete_line, truncated_line in zip(complete.splitlines(), truncated.splitlines(), strict=True):
        assert set(exact_count.findall(truncated_line)) <= set(exact_count.findall(complete_line))


def test_read_summary_of_node_pairs_is_unaffected_by_truncation(capture_pair):
    def node_pairs_table(output):
        return output.partition("Node pairs")[2].partition("Findings")[0].split()

    complete, truncated = read_both(capture_pair, "--summary")
    assert node_pairs_table(truncated) == node_pairs_table(complete) != []


def test_read_json_gives_the_wire_length_of_truncated_messages(capture_pair):
    complete, truncated = (map(json.loads, output.splitlines()) for output in read_both(capture_pair, "--json"))
    wire_lengths = [message.get("wire_length", message["length"]) for message in truncated]
    assert wire_lengths == [message["length"] for message in complete] != []


def bytes_on_the_wire(capture_pair):
    return sum(len(message.data) for message in read_messages(capture_pair.complete))


def test_metrics_count_truncated_messages_as_valid_and_at_their_wire_size(capture_pair):
    tally = Tally()
    for message in read_messages(capture_pair.truncated):
        tally.take(message)
    assert not tally.refused
    assert sum(traffic.bytes for traffic in tally.traffic.values()) == bytes_on_the_wire(capture_pair)


def test_report_counts_truncated_messages_as_valid_and_at_their_wire_size(capture_pair):
    messages = list(read_messages(capture_pair.truncated))
    traffic = Traffic(messages[0].nanoseconds)
    for message in messages:
        traffic.add(message, message.nanoseconds)
    assert sum(counts[TYPES.index("refused")] for counts in traffic.types.all() if counts) == 0
    assert traffic.bytes == bytes_on_the_wire(capture_pair)


def test_watch_shows_truncated_messages_as_valid_and_at_their_wire_size(capture_pair):
    pytest.importorskip("textual")

    def first_conversation(path):
        messages = list(read_messages(path))
        shown = rows.messages(messages, messages[0].source, messages[0].destination, Clock("utc", 0, 0))
        return "\n".join(row.text for row in shown)

    complete, truncated = map(first_conversation, capture_pair)
    assert BLAME.findall(truncated) + MISSING_VALUE.findall(truncated) == []
    assert re.findall(r"[\d,]+ B", truncated) == re.findall(r"[\d,]+ B", complete) != []
