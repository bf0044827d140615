# SPDX-License-Identifier: GPL-2.0-or-later
"""The engine doesn't blame healthy nodes in captures of real clusters that could easily mislead it."""

from pathlib import Path

from tests.support.captures import DIAGNOSIS_CAPTURES
from tests.support.engine_runs import cached_engine_run

CAPTURES = Path(__file__).parent / "captures"

FAR_NODES = CAPTURES / "far-nodes.pcap.gz"
"""Answers from node-2 take 120 ms to reach the capture, while node-1's are captured at once."""
SAME_NAME = DIAGNOSIS_CAPTURES / "one-name-two-living.pcap.gz"
"""Two nodes called indexer-0 are running at the same time."""
CLOCK_SET_BACK = CAPTURES / "clock-back-at-restart.pcap.gz"
"""A node restarts with a lower generation_id, because its clock has been set back."""
ONE_SIDE_OF_A_PARTITION = CAPTURES / "one-host-in-a-split.pcap.xz"
"""Captured on the host of quickwit-searcher-1, which gets cut off from more than five other nodes."""


def test_slow_link_causes_no_unanswered_or_not_read_events():
    assert cached_engine_run(FAR_NODES).events_of("unanswered", "not-read", "contradiction") == []


def test_response_time_of_a_slow_link_is_measured_in_each_direction():
    (coverage,) = cached_engine_run(FAR_NODES).cluster.coverage()
    seconds = {(pair.source, pair.destination): pair.response_time for pair in coverage.pairs}
    assert 0.12 < seconds["node-1", "node-2"] < 0.125
    assert 0 < seconds["node-2", "node-1"] < 0.001


def test_two_live_nodes_with_one_name_are_same_name_rather_than_restarted():
    run = cached_engine_run(SAME_NAME)
    assert [event.node_id for event in run.events_of("same-name")] == ["indexer-0"]
    assert run.events_of("restarted") == []
    (state,) = run.cluster.at()
    assert {node.run for node in state.nodes} == {"current"}


def test_restart_with_a_lower_generation_id_replaces_the_higher_one():
    run = cached_engine_run(CLOCK_SET_BACK)
    (restart,) = run.events_of("restarted")
    assert restart.generation_id < restart.earlier_generation_id
    assert run.events_of("contradiction") == []
    (state,) = run.cluster.at()
    assert [node.generation_id for node in state.nodes if node.run == "earlier"] == [restart.earlier_generation_id]


def test_nodes_behind_a_partition_are_declared_dead_once_and_stay_dead():
    events = cached_engine_run(ONE_SIDE_OF_A_PARTITION).events
    seen_by_host = [event for event in events if event.observer and event.observer.node_id == "quickwit-searcher-1"]
    declared_dead = [event.node_id for event in seen_by_host if event.event == "dead"]
    assert len(declared_dead) == len(set(declared_dead)) > 5
    last_event = {event.node_id: event.event for event in seen_by_host}
    assert {last_event[node_id] for node_id in declared_dead} == {"dead"}


def test_nodes_behind_a_partition_get_no_silent_event():
    """A capture from one side can't show whether the nodes on the other side have stopped sending."""
    assert cached_engine_run(ONE_SIDE_OF_A_PARTITION).events_of("silent") == []
