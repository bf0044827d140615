# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the data for the report's main chart. tests/support/member_views.py describes the captures."""

import re

import pytest

from scapy_chitchat.analysis.conditions import MemberHistory, Members, Restart
from scapy_chitchat.analysis.conditions.status import Condition, Span, Status
from scapy_chitchat.report import timeline
from scapy_chitchat.util.times import Clock
from scapy_chitchat.util.units import SECOND
from tests.support import ROOT
from tests.support.member_views import (
    METASTORE_KILLED_PCAP,
    RESTARTS_THEN_DEATH_PCAP,
    ROLLOUT_PCAP,
    THREE_WAY_PARTITION_PCAP,
    cached_report,
    chart_data,
    conditions_in_report,
    timeline_rows,
    trouble_in,
)

METASTORE = "quickwit-metastore-5d8f7c9b6-x2k4p"
HEALTHY = Status(Condition.HEALTHY, "healthy")
GONE = Status(Condition.GONE, "gone", severity="problem")
STALLED = Status(Condition.STALLED, "stalled", severity="warning")


def rows_of(capture, *options):
    """Return the rows of the chart for the first cluster, by name."""
    rows, *_ = timeline_rows(cached_report(*options, capture)).values()
    return rows


def bars_of(row):
    """Return the label of each bar, with the second at which it starts."""
    return [(bar["label"], round(bar["since"])) for bar in row["bars"]]


def test_gone_member_is_only_drawn_in_full_red_if_it_is_a_problem():
    assert timeline.look_of(GONE) == "gone"
    assert timeline.look_of(GONE._replace(severity="warning")) == "gone-warning"


# --- recorded captures ---


def test_three_way_partition_has_three_sides_with_their_rows_together():
    rows = rows_of(THREE_WAY_PARTITION_PCAP)
    assert [(name, row["bars"][-1]["look"]) for name, row in rows.items()] == [
        *((name, "side-a") for name in ("control-plane-0", "janitor-0", "searcher-2")),
        *((name, "side-b") for name in ("indexer-0", "indexer-1", "metastore-0")),
        *((name, "side-c") for name in ("indexer-2", "searcher-0", "searcher-1")),
    ]


def test_nodes_that_a_dead_metastore_made_not_ready_are_in_trouble_from_their_own_times():
    rows = rows_of(METASTORE_KILLED_PCAP)
    assert [(name, *bars_of(row)[-1]) for name, row in rows.items()] == [
        (METASTORE, "gone", 8),
        ("quickwit-control-plane-7c6b5f4d8-m9qzt", "NOT_READY", 42),
        ("quickwit-indexer-0", "NOT_READY", 44),
        ("quickwit-indexer-1", "NOT_READY", 44),
        ("quickwit-janitor-6f9d8b7c5-h4wvn", "NOT_READY", 42),
        ("quickwit-searcher-0", "NOT_READY", 41),
        ("quickwit-searcher-1", "NOT_READY", 42),
    ]
    assert {row["bars"][-1]["look"] for row in rows.values()} == {"gone", "not-ready"}


def test_each_restart_in_a_rollout_is_marked_at_its_own_time():
    rows = rows_of(ROLLOUT_PCAP)
    restarts = {name: round(restart["time"]) for name, row in rows.items() for restart in row["restarts"]}
    assert restarts == {"quickwit-searcher-1": 5, "quickwit-searcher-0": 8, "quickwit-indexer-1": 21}


def test_clean_rollout_only_has_calm_looks():
    (charts,) = chart_data(cached_report(ROLLOUT_PCAP))
    assert [entry["look"] for entry in charts["members"]["legend"]] == ["healthy", "routine", "retired", "restart"]


def test_replaced_pods_are_labelled_and_not_counted_as_members():
    page = cached_report(ROLLOUT_PCAP)
    assert list(conditions_in_report(page).values()).count("replaced") == 3
    assert re.findall(r"(\d+) members</h2>", page) == ["7"]


def test_node_that_dies_after_45_restarts_gets_the_first_row():
    rows = rows_of(RESTARTS_THEN_DEATH_PCAP)
    assert {name: trouble_in(row) for name, row in rows.items() if trouble_in(row)} == {"metastore-0": ["gone"]}
    assert next(iter(rows)) == "metastore-0"


def test_chart_of_a_period_is_cut_to_it_and_ends_with_the_conditions_at_that_time():
    rows = rows_of(METASTORE_KILLED_PCAP, "--since", "+20", "--until", "+30")
    assert [(bar["label"], round(bar["since"]), round(bar["until"])) for bar in rows[METASTORE]["bars"]] == [
        ("gone", 20, 30)
    ]
    assert rows["quickwit-indexer-0"]["outcome"] == "healthy"


def test_chart_of_a_period_leaves_out_pods_that_were_replaced_before_it():
    assert len(rows_of(ROLLOUT_PCAP, "--since", "+15")) == 7


# --- limits ---


def member(name, *changes, restarts=()):
    """Return a member that starts healthy. Each change is a second, and the status from then on."""
    changes = [(0, HEALTHY), *changes]
    ends = [second * SECOND for second, _ in changes[1:]]
    spans = [Span(second * SECOND, end, status) for (second, status), end in zip(changes, [*ends, None], strict=True)]
    return MemberHistory(name, spans, restarts)


def chart_of(*members):
    by_name = {member.node_id: member for member in members}
    return timeline.timeline(Members(by_name), start=0, end=100 * SECOND, clock=Clock("start", 0))


def test_overlapping_faults_are_each_timed_from_their_own_start_to_their_own_end():
    cut_off = Status(Condition.CUT_OFF, "cut off", severity="warning")
    not_ready = Status(Condition.NOT_READY, "NOT_READY", severity="warning")
    both = cut_off._replace(also=("NOT_READY",))
    (row,) = chart_of(member("a", (10, cut_off), (40, both), (60, not_ready), (65, HEALTHY), (90, cut_off))).rows
    assert [bar.totals for bar in row.bars if bar.is_trouble] == [
        {"cut off": "50.0 s"},
        {"cut off": "50.0 s", "NOT_READY": "25.0 s"},
        {"NOT_READY": "25.0 s"},
        {"cut off": "10.0 s"},
    ]


def test_full_chart_keeps_current_trouble_then_past_trouble_then_restarts(monkeypatch):
    members = [
        member("a-uneventful"),
        member("b-restarted", restarts=[Restart(10 * SECOND, is_trouble=False)]),
        member("c-stalled", (10, STALLED), (20, HEALTHY)),
        member("d-gone", (90, GONE)),
    ]
    names_by_limit = {}
    for limit in (1, 2, 3):
        monkeypatch.setattr(timeline, "MAX_ROWS", limit)
        names_by_limit[limit] = [row.name for row in chart_of(*members).rows]
    assert names_by_limit == {1: ["d-gone"], 2: ["d-gone", "c-stalled"], 3: ["d-gone", "c-stalled", "b-restarted"]}


def test_rows_sort_the_numbers_in_names_by_value():
    chart = chart_of(member("node-10"), member("node-2"), member("node-1"))
    assert [row.name for row in chart.rows] == ["node-1", "node-2", "node-10"]


def test_full_chart_counts_the_members_in_trouble_that_it_leaves_out():
    gone = [member(f"gone-{number}", (50, GONE)) for number in range(timeline.MAX_ROWS + 2)]
    chart = chart_of(*gone, member("healthy"))
    assert (len(chart.rows), chart.left_out, chart.left_out_in_trouble) == (timeline.MAX_ROWS, 3, 2)


def test_full_row_keeps_its_trouble_and_its_longest_bars(monkeypatch):
    monkeypatch.setattr(timeline, "MAX_BARS", 2)
    (row,) = chart_of(member("a", (10, STALLED), (11, HEALTHY))).rows
    assert [(bar.label, bar.since) for bar in row.bars] == [("stalled", 10), ("healthy", 11)]


# --- colours ---


def brightness(colour):
    """Return the relative luminance of a colour such as "#c81e1e", as WCAG defines it."""
    red, green, blue = (((channel / 255 + 0.055) / 1.055) ** 2.4 for channel in bytes.fromhex(colour[1:]))
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


@pytest.mark.parametrize("theme", [0, 1], ids=["light", "dark"])
def test_every_look_has_text_with_a_contrast_of_at_least_4_5(theme):
    css = (ROOT / "scapy_chitchat" / "report" / "page.css").read_text("utf-8")
    contrasts = {}
    for look in timeline.Look.__args__:
        colours = (re.findall(rf"--{name}: (#\w+)", css)[theme] for name in (look, f"on-{look}"))
        darker, lighter = sorted(map(brightness, colours))
        contrasts[look] = (lighter + 0.05) / (darker + 0.05)
    assert {look: contrast for look, contrast in contrasts.items() if contrast < 4.5} == {}


def test_bar_of_a_few_minutes_is_labeled_to_the_second():
    gone = member("a", (20, GONE))
    chart = timeline.timeline(Members({"a": gone}), start=0, end=170 * SECOND, clock=Clock("start", 0))
    assert [bar.length for bar in chart.rows[0].bars] == ["20.0 s", "2 min 30 s"]
