# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests that ``read``, ``export``, ``report`` and the engine agree on which cluster each message belongs to.

Only a Syn contains a cluster ID, so the cluster of any other message has to be inferred. A BadCluster belongs to the
cluster of the node whose Syn it rejects.
"""

from collections import Counter

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cli.printing import parallel
from scapy_chitchat.records.classes import Ack, BadCluster, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.report.collector import Collector
from tests.support.capture_files import write_payloads
from tests.support.commands import json_output_of, output_of
from tests.support.exports import read_table
from tests.support.scripted_messages import Entry, ScriptedNode, digest_records

ALPHA_1, BETA_1, ALPHA_2 = "10.0.0.1", "10.0.0.2", "10.0.0.3"

MESSAGE_COUNTS = {
    "alpha": {"Syn": 6, "SynAck": 3, "Ack": 3, "BadCluster": 3},
    "beta": {"Syn": 3, "BadCluster": 3},
}


def own_digest(host, heartbeat):
    node = ScriptedNode(1, name=f"node-{host}", advertised=f"{host}:7280")
    return digest_records({node: Entry(heartbeat=heartbeat, max_version=1)})


@pytest.fixture
def two_clusters(tmp_path):
    """Three rounds in which ALPHA_1 and BETA_1 reject each other, and the two alpha nodes complete a handshake."""
    messages = []
    for heartbeat in (1, 2, 3):
        alpha_syn = Syn(cluster_id="alpha", digest=own_digest(ALPHA_1, heartbeat))
        beta_syn = Syn(cluster_id="beta", digest=own_digest(BETA_1, heartbeat))
        messages += [
            (alpha_syn, ALPHA_1, BETA_1),
            (beta_syn, BETA_1, ALPHA_1),
            (BadCluster(), BETA_1, ALPHA_1),
            (BadCluster(), ALPHA_1, BETA_1),
            (alpha_syn, ALPHA_1, ALPHA_2),
            (SynAck(digest=own_digest(ALPHA_2, heartbeat)), ALPHA_2, ALPHA_1),
            (Ack(), ALPHA_1, ALPHA_2),
        ]
    datagrams = [(encode(message), source, destination) for message, source, destination in messages]
    return write_payloads(tmp_path / "two-clusters.pcap", datagrams)


@pytest.mark.parametrize("jobs", [1, 2])
def test_read_cluster_filter_selects_the_replies_to_that_clusters_syns(two_clusters, monkeypatch, jobs):
    monkeypatch.setattr(parallel, "MAX_BYTES", 200)  # so that some replies are in a later batch than their Syn
    for cluster_id, expected in MESSAGE_COUNTS.items():
        messages = json_output_of("read", "--jobs", jobs, "--cluster", cluster_id, two_clusters)
        assert Counter(message["type"] for message in messages) == expected


def test_read_cluster_filter_follows_addresses_that_move_to_another_cluster(tmp_path):
    datagrams = [
        (encode(Syn(cluster_id="beta")), ALPHA_1, ALPHA_2),
        (encode(Syn(cluster_id="alpha")), ALPHA_1, BETA_1),
        (encode(Syn(cluster_id="alpha")), ALPHA_2, BETA_1),
        (encode(SynAck()), ALPHA_2, ALPHA_1),  # its Syn wasn't captured
    ]
    capture = write_payloads(tmp_path / "moved.pcap", datagrams)
    assert [message["frame"] for message in json_output_of("read", "--cluster", "alpha", capture)] == [2, 3, 4]


def test_export_assigns_replies_to_the_cluster_of_their_syn(two_clusters, tmp_path):
    output_of("export", "--tables", "messages", two_clusters, "-o", tmp_path / "tables")
    counts = {}
    for row in read_table(tmp_path / "tables", "messages"):
        counts.setdefault(row["cluster_id"], Counter())[row["type"]] += 1
    assert counts == MESSAGE_COUNTS


def message_count(report_cluster):
    time_slots = report_cluster.traffic.types.all()
    return sum(sum(counts_by_type) for counts_by_type in time_slots if counts_by_type)


@pytest.mark.parametrize("skipped", [0, 1], ids=["complete", "first Syn not captured"])
def test_report_and_engine_count_the_same_messages_per_cluster(two_clusters, skipped):
    messages = list(read_messages(two_clusters))[skipped:]
    engine = Cluster()
    report = Collector(engine)
    for message in messages:
        report.message(message)
        engine.feed(message)

    report_counts = {cluster_id: message_count(cluster) for cluster_id, cluster in report.clusters.items()}
    assert report_counts == {state.cluster_id: state.messages for state in engine.at()}
    assert sum(report_counts.values()) + report.unassigned == len(messages)
