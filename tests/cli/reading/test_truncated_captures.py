# SPDX-License-Identifier: GPL-2.0-or-later
"""What a capture lacks is never blamed on a message: in every command, with several snap lengths."""

import json
import re

import pytest
from scapy.utils import RawPcapReader, RawPcapWriter

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.formatting.times import Clock
from tests.support.captures import FIVE_NODES_PCAP, THREE_NODES_PCAP
from tests.support.commands import run

CAPTURES = (THREE_NODES_PCAP, FIVE_NODES_PCAP)
BLAME = re.compile(r"\b(None|UNSET|undefined)\b|refused|invalid|could not be decoded")
COMMANDS = (
    "read",
    "read --summary",
    "read --findings",
    "read -v -c 9",
    "read --fields frame,wire_length,error,type,cluster_id,digest.node_id,delta.key,findings.detail",
    "state",
    "timeline",
    "diagnose",
    "follow *",
)


@pytest.fixture(params=[(0, 44), (0, 46), (0, 96), (0, 230), (1, 60), (1, 200)], ids=str)
def pair(request, tmp_path):
    """The start of a healthy capture: whole, and with a snap length."""
    number, snap_length = request.param
    with RawPcapReader(str(CAPTURES[number])) as reader:
        link, packets = reader.linktype, list(reader)[:150]
    for name, most in (("whole.pcap", None), ("cut.pcap", snap_length)):
        with RawPcapWriter(str(tmp_path / name), linktype=link) as writer:
            writer.write_header(None)
            for data, meta in packets:
                writer.write_packet(data[:most], sec=meta.sec, usec=meta.usec, wirelen=len(data))
    assert any(message.datagram.cut for message in read_messages(tmp_path / "cut.pcap"))
    return tmp_path / "whole.pcap", tmp_path / "cut.pcap"


def test_commands_report_truncation_without_calling_messages_invalid(pair):
    for command in COMMANDS:
        done = run(*command.split(), pair[1])
        assert not BLAME.search(done.stdout + done.stderr), command
        assert "truncated by the capture" in done.stderr, command


def test_read_shows_wire_sizes_for_truncated_messages(pair):
    whole, cut = (run("read", path).stdout.splitlines() for path in pair)
    for before, after in zip(whole, cut, strict=True):
        assert re.findall(r"\d+ B", after) == re.findall(r"\d+ B", before)
        assert all(count in before for count in re.findall(r"digest=\d+|delta=\d+ nodes?/\d+", after))
    whole, cut = (run("read", "--summary", path).stdout.partition("Node pairs")[2] for path in pair)
    assert cut.partition("Findings")[0].split() == whole.split()
    whole, cut = (map(json.loads, run("read", "--json", path).stdout.splitlines()) for path in pair)
    assert [each.get("wire_length", each["length"]) for each in cut] == [each["length"] for each in whole]


def test_metrics_report_and_watch_count_wire_sizes_for_truncated_messages(pair):
    pytest.importorskip("textual")
    from scapy_chitchat.metrics.tally import Tally
    from scapy_chitchat.report.traffic import TYPES, Traffic, figures_of
    from scapy_chitchat.watch import rows

    def sums(path):
        messages = list(read_messages(path))
        first, tally = messages[0], Tally()
        traffic = Traffic(first.nanoseconds)
        for message in messages:
            traffic.add(message, message.nanoseconds, figures_of(message))
            tally.take(message)
        shown = rows.messages(messages, first.source, first.destination, Clock("utc", 0, 0))
        assert not BLAME.search(" ".join(row.text for row in shown))
        assert not tally.refused
        refused = sum(counts[TYPES.index("refused")] for counts in traffic.types.all() if counts)
        sizes = [re.search(r"[\d,]+ B", row.text)[0] for row in shown]
        return refused, traffic.bytes, sum(each.bytes for each in tally.traffic.values()), sizes

    assert sums(pair[1]) == sums(pair[0])
