# SPDX-License-Identifier: GPL-2.0-or-later
"""One rule for the cluster of a message, whatever command is asked for it."""

from __future__ import annotations

import json
from collections import Counter
from pathlib import Path

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cli.printing import parallel
from scapy_chitchat.records.classes import Ack, BadCluster, Message, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.report.collector import Collector
from tests.support.capture_files import write_payloads
from tests.support.commands import run
from tests.support.exports import read_table
from tests.support.scripted_messages import Entry, ScriptedNode, digest_records

A, B, C = "10.0.0.1", "10.0.0.2", "10.0.0.3"


def neighbours(path: Path) -> Path:
    """A node of alpha and a node of beta that ask each other three times, and another node of alpha."""
    sent: list[tuple[Message, str, str]] = []
    for heartbeat in (1, 2, 3):
        a, b, c = (
            digest_records(
                {
                    ScriptedNode(1, name=f"node-{address[-1]}", advertised=f"{address}:7280"): Entry(
                        heartbeat=heartbeat, max_version=1
                    )
                }
            )
            for address in (A, B, C)
        )
        sent += [
            (Syn(cluster_id="alpha", digest=a), A, B),
            (Syn(cluster_id="beta", digest=b), B, A),
            (BadCluster(), B, A),
            (BadCluster(), A, B),
            (Syn(cluster_id="alpha", digest=a), A, C),
            (SynAck(digest=c), C, A),
            (Ack(), A, C),
        ]
    return write_payloads(path, [(encode(message), source, destination) for message, source, destination in sent])


@pytest.mark.parametrize("jobs", [1, 2])
def test_read_cluster_filter_and_export_assign_messages_to_the_same_clusters(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, jobs: int
) -> None:
    monkeypatch.setattr(parallel, "MAX_BYTES", 200)
    path = neighbours(tmp_path / "two.pcap")
    run("export", "--tables", "messages", path, "-o", tmp_path / "tables")
    table = Counter((row["cluster_id"], row["type"]) for row in read_table(tmp_path / "tables", "messages"))
    assert table == {
        ("alpha", "Syn"): 6, ("alpha", "SynAck"): 3, ("alpha", "Ack"): 3, ("alpha", "BadCluster"): 3,
        ("beta", "Syn"): 3, ("beta", "BadCluster"): 3,
    }  # fmt: skip
    for cluster_id in ("alpha", "beta"):
        lines = run("read", "--json", "--jobs", jobs, "--cluster", cluster_id, path).stdout.splitlines()
        types = Counter(json.loads(line)["type"] for line in lines)
        assert types == {kind: count for (name, kind), count in table.items() if name == cluster_id}


def test_report_and_engine_count_the_same_messages_per_cluster(tmp_path: Path) -> None:
    """BadCluster is counted for who is refused, also when its Syn was not captured."""
    path = neighbours(tmp_path / "two.pcap")
    for skipped in (0, 1):
        cluster = Cluster()
        collector = Collector(cluster)
        for message in list(read_messages(path))[skipped:]:
            collector.message(message)
            cluster.feed(message)
        counted = {
            name: sum(map(sum, filter(None, cluster.traffic.types.all())))
            for name, cluster in collector.clusters.items()
        }
        assert counted == {state.cluster_id: state.messages for state in cluster.at()}
        assert sum(counted.values()) + collector.unassigned == 21 - skipped
