# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the contents and the order of the rows in the tables, without drawing them."""

from itertools import groupby

import msgspec
import pytest

from scapy_chitchat.analysis.event_log import MAX_ENTRIES
from scapy_chitchat.diagnosis import Problem
from scapy_chitchat.util.times import Clock
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.backend.recent_events import RecentEvents
from scapy_chitchat.watch.rows.base import number_cell
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.style.names import NodeNames
from tests.support.member_views import THREE_WAY_PARTITION_PCAP
from tests.support.synthetic_cluster import SyntheticCluster, write_synthetic_capture
from tests.support.watching import (
    cells_by_heading,
    member_table,
    watch_snapshot_at,
)
from tests.watch.captures import (
    METASTORE_KILLED_PCAP,
    ROLLOUT_PCAP,
    SPLIT_PCAP,
)


def final_members(capture):
    (cluster,) = watch_snapshot_at(capture).clusters
    return member_table(cluster)


def test_members_that_are_not_ready_say_so_below_the_one_that_is_gone():
    assert [member["state"] for member in final_members(METASTORE_KILLED_PCAP)] == ["gone"] + ["NOT_READY"] * 6


def test_member_in_trouble_shows_how_long_that_has_lasted():
    metastore, *_ = final_members(METASTORE_KILLED_PCAP)
    assert metastore["for"] == "59s"  # diagnose says 58.5 s


def test_dead_member_has_no_heartbeat_rate():
    metastore, *others = final_members(METASTORE_KILLED_PCAP)
    assert metastore["avg beats/s"] == "-"
    assert min(float(member["avg beats/s"]) for member in others) > 1


def test_former_members_are_labelled_and_listed_last():
    states = [member["state"] for member in final_members(ROLLOUT_PCAP)]
    former = {"replaced", "earlier run"}
    assert set(states[:7]) & former == set()
    assert set(states[7:]) == former


def test_members_of_a_partition_show_their_side():
    states = {member["state"] for member in final_members(SPLIT_PCAP)}
    assert sorted(state.partition("(")[2] for state in states) == ["side A)", "side B)"]


def test_members_are_in_natural_order(tmp_path):
    capture = tmp_path / "twelve.pcap"
    write_synthetic_capture(capture, SyntheticCluster(12).rounds(1))
    assert [member["node"] for member in final_members(capture)] == [f"indexer-{number}" for number in range(12)]


def test_number_cells_sort_by_value_with_unknown_ones_first():
    cells = [number_cell(number) for number in (1200, 9, None, 10)]
    assert [cell.text for cell in sorted(cells, key=lambda cell: cell.sort_key)] == ["-", "9", "10", "1,200"]


def test_problem_older_than_the_capture_is_shown_without_a_start_time():
    problem = Problem(
        kind="split", severity="problem", nodes=[], since=0, text="", evidence=[], next="", from_start=True
    )
    (row,) = rows.problems([problem], Clock("start", 0), NodeNames())
    assert cells_by_heading(rows.PROBLEMS, row)["when"] == "since before the capture"


def test_routine_key_changes_do_not_push_a_readiness_change_out_of_the_log():
    events = [event for entry in watch_snapshot_at(METASTORE_KILLED_PCAP).events for event in entry.events]
    readiness_change = next(event for event in events if event.key == "readiness")
    log = RecentEvents()
    log.add(readiness_change)
    for number in range(MAX_ENTRIES + 1):
        log.add(msgspec.structs.replace(readiness_change, key=f"task-{number}", time=readiness_change.time + 1))
    assert log.entries()[0].events == (readiness_change,)


def test_death_of_an_earlier_generation_is_not_blamed_on_the_running_one():
    snapshot = watch_snapshot_at(ROLLOUT_PCAP)
    (cluster,) = snapshot.clusters
    deaths = [entry for entry in snapshot.events if entry.events[0].event == "dead"]
    table = rows.EventRows().rows(deaths, cluster, Clock("start", 0), width=500, names=NodeNames())
    sentences = " ".join(cells_by_heading(rows.EVENTS, row)["what happened"] for row in table)
    assert "quickwit-searcher-1 (earlier)" in sentences


@pytest.mark.parametrize("kind", ["dead", "unanswered"])
def test_events_that_follow_from_a_rollout_are_dimmed_and_marked(kind):
    snapshot = watch_snapshot_at(ROLLOUT_PCAP)
    (cluster,) = snapshot.clusters
    entries = [entry for entry in snapshot.events if entry.events[0].event == kind]
    table = rows.EventRows().rows(entries, cluster, Clock("start", 0), width=80, names=NodeNames())
    assert {row.style for row in table} == {colors.DIM}
    assert "(replaced)" in " ".join(row.text for row in table)


def test_sides_of_an_even_partition_have_different_colors():
    (cluster,) = watch_snapshot_at(THREE_WAY_PARTITION_PCAP).clusters
    colors_from_the_top = [color for color, _ in groupby(row.style for row in rows.members(cluster, NodeNames()))]
    assert colors_from_the_top == [colors.PURPLE, colors.RED, colors.PINK]


def test_list_of_nodes_that_does_not_fit_gets_its_own_column():
    snapshot = watch_snapshot_at(METASTORE_KILLED_PCAP)
    (cluster,) = snapshot.clusters
    deaths = [entry for entry in snapshot.events if entry.events[0].event == "dead" and len(entry.events) > 1]
    (narrow, *_), (wide, *_) = (
        rows.EventRows().rows(deaths, cluster, Clock("start", 0), width, NodeNames()) for width in (80, 500)
    )
    narrow, wide = cells_by_heading(rows.EVENTS, narrow), cells_by_heading(rows.EVENTS, wide)
    assert wide["what happened"] == narrow["what happened"].replace(" nodes", f" nodes: {narrow['nodes']}")
    assert wide["nodes"] == ""


def test_each_readiness_change_has_its_own_entry():
    entries = [entry for entry in watch_snapshot_at(ROLLOUT_PCAP).events if entry.events[0].key == "readiness"]
    assert {(entry.events[0].value, entry.times) for entry in entries} == {("READY", 1), ("NOT_READY", 1)}


def test_count_of_lost_messages_is_a_lower_bound():
    snapshot = watch_snapshot_at(ROLLOUT_PCAP)
    table = rows.EventRows().rows(snapshot.events, snapshot.clusters[0], Clock("start", 0), 500, NodeNames())
    sentences = [cells_by_heading(rows.EVENTS, row)["what happened"] for row in table]
    assert {text.startswith("at least ") for text in sentences if " times: " in text} == {True}
