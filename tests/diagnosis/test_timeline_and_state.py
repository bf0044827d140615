# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests how ``timeline`` and ``state`` present a cluster with faults: repeated events, partitions and dead nodes."""

import re

import pytest

from tests.support import PCAPS
from tests.support.captures import DIAGNOSIS_CAPTURES, THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.diagnosing import json_lines

CRASH_AND_SPLIT = DIAGNOSIS_CAPTURES / "one-dead-and-a-split.pcap.xz"
"""Six Quickwit-like nodes. quickwit-searcher-1 is killed at 10 s, and two others are cut off from 30 s to 60 s."""
BAD_CLUSTER_PCAP = PCAPS / "v0-bad-cluster.pcap"
BAD_CLUSTER_EVENTS = 21


def output_lines(*arguments):
    return run(*arguments).stdout.splitlines()


@pytest.mark.parametrize(
    ("arguments", "event_count"),
    [
        pytest.param(["--kind", "changed", "--key", "indexing_plan.revision", CRASH_AND_SPLIT], 38, id="changed"),
        pytest.param(["--kind", "bad-cluster", BAD_CLUSTER_PCAP], BAD_CLUSTER_EVENTS, id="bad-cluster"),
    ],
)
def test_timeline_shows_the_first_three_and_the_last_of_repeated_events(arguments, event_count):
    all_lines = output_lines("timeline", "--all", *arguments)
    assert len(all_lines) == event_count
    last_line = f"{all_lines[-1]} ({event_count - 4} similar events hidden; use --all to see them)"
    assert output_lines("timeline", *arguments) == [*all_lines[:3], last_line]


def test_timeline_json_does_not_hide_repeated_events():
    events = json_lines(run("timeline", "--json", "--kind", "bad-cluster", BAD_CLUSTER_PCAP).stdout)
    assert len(events) == BAD_CLUSTER_EVENTS


@pytest.fixture(scope="module")
def all_events():
    return json_lines(run("timeline", "--json", CRASH_AND_SPLIT).stdout)


def test_timeline_not_key_drops_only_the_events_about_matching_keys(all_events):
    remaining = json_lines(run("timeline", "--json", "--not-key", "*plan*", CRASH_AND_SPLIT).stdout)
    assert remaining == [event for event in all_events if "plan" not in event.get("key", "")]
    assert len(remaining) < len(all_events)


def test_timeline_has_a_line_for_the_start_and_the_end_of_a_split():
    began, ended = output_lines("timeline", "--kind", "split", CRASH_AND_SPLIT)
    assert "the cluster has been partitioned for 11." in began
    assert "messages between 2 nodes (quickwit-indexer-0 and " in began
    assert "has reconnected after 30." in ended


def test_timeline_json_has_until_only_in_the_event_that_ends_a_split(all_events):
    began, ended = [event for event in all_events if event["event"] == "split"]
    assert "until" not in began
    assert began["since"] == ended["since"] < ended["until"]


def test_state_key_marks_the_values_of_dead_nodes():
    rows = [line for line in output_lines("state", "--key", "readiness", CRASH_AND_SPLIT) if "READY" in line]
    first_cells = [re.split(r"\s{2,}", row.strip())[0] for row in rows]
    assert len(rows) == 6
    assert [cell for cell in first_cells if "(gone)" in cell] == ["quickwit-searcher-1 (gone)"]


def test_state_begins_with_the_worst_ongoing_problem():
    first, second, *_ = output_lines("state", CRASH_AND_SPLIT)
    assert first.startswith("warning: quickwit-searcher-1 (10.244.1.13:7280) has been gone")
    assert second.startswith("Cluster quickwit-prod")


def test_state_refers_to_diagnose_if_several_problems_are_ongoing():
    first, *_ = output_lines("state", "--at", "+50", CRASH_AND_SPLIT)
    assert "(1 more: scapy-chitchat diagnose" in first


def test_state_of_a_healthy_cluster_has_no_problem_line():
    first, *_ = output_lines("state", THREE_NODES_PCAP)
    assert first.startswith("Cluster")
