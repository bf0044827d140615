# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests for the ``state`` command, run on captures. test_state_tables.py covers the details of its tables."""

import re
from datetime import UTC, datetime
from decimal import Decimal

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureFile
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.records.classes import Syn
from scapy_chitchat.records.codec import encode
from tests.support.capture_files import write_payloads
from tests.support.captures import CRASH_AND_SPLIT_PCAP, THREE_NODES_PCAP
from tests.support.commands import json_output_of, run
from tests.support.rotated import split_capture
from tests.support.scripted_messages import Entry, ScriptedNode, digest_records

ID_KEYS = ["node_id", "generation_id", "gossip_advertise_addr"]


@pytest.fixture(scope="module")
def state(short_capture):
    """The JSON output for ``short_capture``, without any filter."""
    (state,) = json_output_of("state", short_capture)
    return state


def node_ids(rows):
    return [row["node_id"] for row in rows]


# --- JSON ---


def test_state_json_has_the_documented_keys(state):
    node, observer = state["nodes"][0], state["observers"][0]
    assert list(state) == ["cluster_id", "time", "messages", "predicted", "nodes", "observers"]
    assert list(node) == [
        *ID_KEYS, "run", "heartbeat", "last_gc_version", "max_version", "complete", "key_values", "first_seen",
        "last_seen", "last_spoke", "heartbeat_rate", "stuck", "rules",
    ]  # fmt: skip
    assert list(node["key_values"]["key-1"]) == ["value", "version", "status", "since", "certain"]
    assert list(observer) == [*ID_KEYS, "replicas"]
    for replica in observer["replicas"]:
        assert replica.keys() - {"presumed"} == {
            *ID_KEYS, "heartbeat", "last_gc_version", "max_version", "alive", "phi", "in_digest", "key_values",
            "unknown_versions",
        }  # fmt: skip


def test_state_json_lists_each_observer_among_its_own_replicas(state):
    assert node_ids(state["observers"]) == ["node-0", "node-1", "node-2"]
    for observer in state["observers"]:
        replica_ids = [[replica[key] for key in ID_KEYS] for replica in observer["replicas"]]
        assert [observer[key] for key in ID_KEYS] in replica_ids


def test_state_json_times_are_epoch_seconds_with_the_capture_precision(short_capture):
    assert re.search(r'"since":\d{10}\.\d{6}[,}]', run("state", "--json", short_capture).stdout)


# --- filters ---


def test_state_filters_keep_only_matching_nodes_keys_and_observers(state, short_capture):
    (filtered,) = json_output_of("state", "--node", "node-1", "--key", "key-1*", "--observer", "node-2", short_capture)
    assert node_ids(filtered["nodes"]) == ["node-1"]
    assert node_ids(filtered["observers"]) == ["node-2"]
    assert node_ids(filtered["observers"][0]["replicas"]) == ["node-1"]

    (all_keys,) = (node["key_values"] for node in state["nodes"] if node["node_id"] == "node-1")
    matching_keys = {key: value for key, value in all_keys.items() if key.startswith("key-1")}
    assert 0 < len(matching_keys) < len(all_keys)
    assert filtered["nodes"][0]["key_values"] == matching_keys


def test_state_at_accepts_offset_epoch_date_and_time_of_day(state, short_capture):
    epoch_seconds = next(read_messages(short_capture)).time + Decimal("0.3")
    date = datetime.fromtimestamp(float(epoch_seconds), UTC)

    (expected,) = json_output_of("state", "--at", "+0.3", short_capture)
    assert 0 < expected["messages"] < state["messages"]
    for time in (epoch_seconds, f"{date:%Y-%m-%dT%H:%M:%S.%fZ}", f"{date:%H:%M:%S.%f}"):
        assert json_output_of("state", "--at", time, short_capture) == [expected], time


def test_state_at_after_the_last_message_warns_that_nodes_are_silent(short_capture):
    result = run("state", "--at", "+1000", short_capture)
    assert result.returncode == 0
    assert "Cluster prod at +1000.000: 90 messages" in result.stdout
    assert re.fullmatch(r".* no messages after \+\d+\.\d+, .* silent .*\n", result.stderr)


# --- problems ---


def state_lines(*arguments):
    return run("state", *arguments).stdout.splitlines()


def test_state_key_marks_the_values_of_dead_nodes():
    rows = [line for line in state_lines("--key", "readiness", CRASH_AND_SPLIT_PCAP) if "READY" in line]
    first_cells = [re.split(r"\s{2,}", row.strip())[0] for row in rows]
    assert len(rows) == 6
    assert [cell for cell in first_cells if "(dead)" in cell] == ["quickwit-searcher-1 (dead)"]


def test_state_begins_with_the_worst_ongoing_problem():
    first, second, *_ = state_lines(CRASH_AND_SPLIT_PCAP)
    assert first.startswith("warning: quickwit-searcher-1 (10.244.1.13:7280) has been gone")
    assert second.startswith("Cluster quickwit-prod")


def test_state_refers_to_diagnose_if_several_problems_are_ongoing():
    first, *_ = state_lines("--at", "+50", CRASH_AND_SPLIT_PCAP)
    assert "(1 more: scapy-chitchat diagnose" in first


def test_state_of_a_healthy_cluster_has_no_problem_line():
    first, *_ = state_lines(THREE_NODES_PCAP)
    assert first.startswith("Cluster")


# --- different kinds of capture ---


def test_state_reads_split_captures_in_time_order(state, short_capture, tmp_path):
    first_half, second_half = split_capture(short_capture, tmp_path, count=2)
    first_half = first_half.rename(tmp_path / "z.pcapng")  # so that sorting by name would get it wrong
    assert json_output_of("state", second_half, first_half) == [state]
    assert json_output_of("state", tmp_path) == [state]


@pytest.fixture(scope="module")
def late_capture(tmp_path_factory):
    """THREE_NODES_PCAP without its first 400 frames, in which the nodes sent their initial keys."""
    path = tmp_path_factory.mktemp("late") / "late.pcapng"
    with CaptureFile(THREE_NODES_PCAP) as frames, CaptureWriter(path) as writer:
        for frame in list(frames)[400:]:
            writer.frame(frame)
    return path


def test_state_marks_key_counts_with_a_plus_if_the_capture_starts_late(late_capture):
    output = run("state", late_capture).stdout
    assert re.search(r"\d\+ *$", output, re.MULTILINE)
    assert "keys of node-0, node-1 and node-2 are unknown" in output


def test_state_json_marks_nodes_as_incomplete_if_the_capture_starts_late(late_capture):
    (state,) = json_output_of("state", late_capture)
    assert [node["complete"] for node in state["nodes"]] == [False, False, False]


def test_follow_warns_of_later_versions_if_the_capture_starts_late(late_capture):
    assert "there may be later versions" in run("follow", "*", late_capture).stderr


def write_clusters(path, count):
    """Write one Syn each from cluster-0, cluster-1 and so on. The last cluster sends two, so it's the busiest."""
    datagrams = []
    for heartbeat, number in enumerate([*range(count), count - 1], start=2):
        host = f"10.0.{number}.1"
        node = ScriptedNode(number, advertised=f"{host}:7280")
        digest = digest_records({node: Entry(heartbeat=heartbeat, max_version=1)})
        datagrams.append((encode(Syn(cluster_id=f"cluster-{number}", digest=digest)), host, f"10.0.{number}.2"))
    return write_payloads(path, datagrams)


def cluster_ids_in(output):
    return re.findall(r"^Cluster (\S+) at", output, re.MULTILINE)


def test_state_prints_a_few_clusters_in_their_original_order(tmp_path):
    output = run("state", write_clusters(tmp_path / "few.pcap", count=3)).stdout
    assert cluster_ids_in(output) == ["cluster-0", "cluster-1", "cluster-2"]
    assert "more cluster" not in output


def test_state_prints_only_the_20_busiest_clusters_unless_json_is_used(tmp_path):
    capture = write_clusters(tmp_path / "many.pcap", count=23)
    output = run("state", capture).stdout
    assert cluster_ids_in(output) == ["cluster-22", *(f"cluster-{number}" for number in range(19))]
    assert output.splitlines()[-1] == "3 more clusters not shown: use --cluster ID to see one, or --json for all"
    assert len(json_output_of("state", capture)) == 23


def test_state_does_not_wrap_rows_in_a_pipe(short_capture):
    lines = run("state", "--keys", short_capture).stdout.splitlines()
    rows_with_address = [line.split() for line in lines if "127.0.0." in line]
    assert [row[0] for row in rows_with_address] == ["node-0", "node-1", "node-2"]
