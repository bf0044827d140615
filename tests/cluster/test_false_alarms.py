"""Captures of real nodes in situations in which a healthy node is easily accused."""

from __future__ import annotations

from pathlib import Path

from scapy_chitchat import read_messages
from scapy_chitchat.cluster import Cluster, Event
from tests.support.captures import DIAGNOSIS_CAPTURES

CAPTURES = Path(__file__).parent / "captures"


def engine(capture: Path) -> tuple[Cluster, list[Event]]:
    """An engine that has taken a capture, and the events."""
    cluster = Cluster()
    return cluster, list(cluster.events(read_messages(capture)))


def test_slow_link_causes_no_unanswered_or_not_read_events() -> None:
    cluster, events = engine(CAPTURES / "far-nodes.pcap.gz")
    assert not {event.event for event in events} & {"unanswered", "not-read", "contradiction"}
    (coverage,) = cluster.coverage()
    times = {(each.source, each.destination): each.response_time for each in coverage.pairs}
    assert 0.12 < (times["node-1", "node-2"] or 0) < 0.125
    assert (times["node-2", "node-1"] or 1) < 0.001


def test_two_live_nodes_with_one_name_are_same_name_rather_than_restarted() -> None:
    cluster, events = engine(DIAGNOSIS_CAPTURES / "one-name-two-living.pcap.gz")
    assert [event.node_id for event in events if event.event == "same-name"] == ["indexer-0"]
    assert "restarted" not in {event.event for event in events}
    (state,) = cluster.at()
    assert {node.run for node in state.nodes} == {"current"}


def test_restart_with_a_lower_generation_id_replaces_the_higher_one() -> None:
    cluster, events = engine(CAPTURES / "clock-back-at-restart.pcap.gz")
    (restarted,) = (event for event in events if event.event == "restarted")
    assert (restarted.generation_id or 0) < (restarted.earlier_generation_id or 0)
    assert "contradiction" not in {event.event for event in events}
    (state,) = cluster.at()
    assert [node.generation_id for node in state.nodes if node.run == "earlier"] == [restarted.earlier_generation_id]


def test_nodes_behind_a_partition_are_declared_dead_once_and_stay_dead() -> None:
    _, events = engine(CAPTURES / "one-host-in-a-split.pcap.xz")
    host = [event for event in events if event.observer and event.observer.node_id == "quickwit-searcher-1"]
    dead = [event.node_id for event in host if event.event == "dead"]
    assert len(dead) == len(set(dead)) > 5
    last = {event.node_id: event.event for event in host}
    assert {last[each] for each in dead} == {"dead"}
    assert "silent" not in {event.event for event in events}, "cut off or dead: this capture cannot tell"
