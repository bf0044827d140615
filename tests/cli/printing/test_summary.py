# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the tables that ``read --summary`` prints."""

import re

import pytest

from scapy_chitchat import Chitchat, ChitchatAck, ChitchatSyn, NodeDigest, NodeOp, encode, read_messages
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.printing.summary import Summary, _Sizes
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Syn

MAX_ROWS = 20


@pytest.fixture
def summarize(tmp_path, capsys):
    """A function that returns the summary of some (Endpoints, payload) pairs."""

    def summarize(datagrams):
        with CaptureWriter(tmp_path / "capture.pcapng") as writer:
            for endpoints, payload in datagrams:
                writer.datagram(endpoints, payload, 10**18)
        summary = Summary()
        for message in read_messages(tmp_path / "capture.pcapng"):
            summary.add(message)
        summary.print(stderr=False)
        return capsys.readouterr().out

    return summarize


def ports(source, destination=7280):
    return Endpoints("10.0.0.1", source, "10.0.0.2", destination)


def syn(cluster_id="c"):
    return encode(Syn(cluster_id=cluster_id))


def table_rows(output, title):
    """Return the words in each row of the table with this title."""
    body = re.search(rf"(?s){title}.*?─ *\n(.*?)(\n *\n|\Z)", output)[1]
    return [line.split() for line in body.splitlines()]


# --- sizes ---


def test_summary_shows_message_sizes_per_type_and_pair(summarize):
    output = summarize([(ports(1), syn()), (ports(1), syn()), (ports(2), syn())])
    size = len(syn())
    assert re.search(rf"Syn +V0 +3 +{3 * size} +{size} +{size}\b", output)
    assert re.search(rf"10\.0\.0\.1:1 +10\.0\.0\.2:7280 +2 +{2 * size} +{size} +{size}\b", output)


def test_size_cells_are_0_without_any_message():
    assert set(_Sizes().cells()) == {"0"}


# --- findings ---


def test_summary_counts_findings_by_pair_and_by_receiver(summarize):
    reset = bytes(Chitchat() / ChitchatAck(delta=[NodeOp(node_id="n", last_gc_version=4)]))
    duplicate_entry = bytes(Chitchat() / ChitchatSyn(digest=[NodeDigest(node_id="a")] * 2))
    output = summarize(
        [
            (ports(source=1, destination=9), reset),
            (ports(source=1, destination=9), reset),
            (ports(source=2, destination=9), reset),
            (ports(source=2, destination=8), duplicate_entry + b"trailing"),
        ]
    )
    assert table_rows(output, "Findings by pair") == [
        ["reset", "10.0.0.1:1", "10.0.0.2:9", "2"],
        ["duplicate-digest", "10.0.0.1:2", "10.0.0.2:8", "1"],
        ["reset", "10.0.0.1:2", "10.0.0.2:9", "1"],
        ["trailing-bytes", "10.0.0.1:2", "10.0.0.2:8", "1"],
    ]
    assert table_rows(output, "Findings by receiver") == [
        ["reset", "10.0.0.2:9", "3"],
        ["duplicate-digest", "10.0.0.2:8", "1"],
        ["trailing-bytes", "10.0.0.2:8", "1"],
    ]


# --- long tables ---


def one_cluster_per_sender(count):
    """Return Syns with trailing bytes from this many senders. The first MAX_ROWS send three, and the others two."""
    datagrams = []
    for number in range(count):
        repeats = 3 if number < MAX_ROWS else 2
        datagrams += [(ports(1000 + number), syn(f"cluster-{number}") + b"trailing")] * repeats
    return datagrams


def test_summary_lists_20_clusters_pairs_and_findings_in_full(summarize):
    output = summarize(one_cluster_per_sender(MAX_ROWS))
    for title in ("Clusters", "Node pairs", "Findings by pair"):
        assert len(table_rows(output, title)) == MAX_ROWS, title
    assert " more " not in output


@pytest.mark.parametrize("extra", [1, 3])
def test_summary_merges_the_smallest_rows_beyond_20_into_one(summarize, extra):
    output = summarize(one_cluster_per_sender(MAX_ROWS + extra))
    for title, noun in (("Clusters", "clusters"), ("Node pairs", "pairs"), ("Findings by pair", "pairs")):
        *rows, last_row = table_rows(output, title)
        assert len(rows) == MAX_ROWS, title
        assert last_row[:4] == [str(extra), "more", noun, str(2 * extra)], title

    all_messages = 3 * MAX_ROWS + 2 * extra
    assert table_rows(output, "Findings by receiver") == [["trailing-bytes", "10.0.0.2:7280", str(all_messages)]]
