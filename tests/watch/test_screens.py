# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the layout of the overview, the problems and the help. Textual's pilot stands in for the terminal."""

import re

import pytest

from scapy_chitchat import Cluster
from scapy_chitchat.watch.screens.help import Help
from scapy_chitchat.watch.screens.overview import Overview
from scapy_chitchat.watch.screens.problems import Problems
from scapy_chitchat.watch.style import colors
from scapy_chitchat.watch.widgets.table import HEADER_HEIGHT
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.commands import run
from tests.support.watching import (
    app_of,
    async_test,
    column,
    pause_at,
    paused_watch,
    running_watch,
    screen_text,
    table_widget,
    wait_in_app,
)
from tests.watch.captures import (
    METASTORE_KILLED_PCAP,
    TWO_CLUSTERS_PCAP,
    messages_played,
)


@async_test
async def test_members_table_shows_the_versions_that_the_engine_knows():
    # Between two gossip rounds, no message is still on its way to the engine.
    async with paused_watch(THREE_NODES_PCAP, at_second=3.15) as pilot:
        cluster = Cluster()
        for message in messages_played(pilot, THREE_NODES_PCAP):
            cluster.feed(message)
        (state,) = cluster.at()
        assert column(pilot, "members", "node") == [node.node_id for node in state.nodes]
        assert column(pilot, "members", "version") == [str(node.max_version) for node in state.nodes]


@async_test
async def test_overview_shows_an_outage_and_its_consequences_within_80_by_24():
    async with paused_watch(METASTORE_KILLED_PCAP, at_second=60, size=(80, 24)) as pilot:
        title, *lines, footer = screen_text(pilot).splitlines()
        assert title.strip() == "PROBLEM  cluster logs-quickwit  7 members: 1 gone, 6 NOT_READY"
        members = [line.split()[:2] for line in lines if re.search(r" \d of \d ", line) and "capture" not in line]
        assert members[0] == ["metastore-…x2k4p", "gone"]
        assert [state for _, state in members[1:]] == ["NOT_READY"] * 6
        assert len([line for line in lines if 'readiness = "NOT_READY"' in line]) >= 4
        assert [key for key in ("p problems", "/ search", "f filter", "s sort", "q quit") if key not in footer] == []

        cursor_line = table_widget(pilot, "members").render_line(HEADER_HEIGHT)
        assert {segment.style.color.name for segment in cursor_line} == {colors.RED}


@pytest.mark.long
@async_test
async def test_overview_keeps_room_for_both_tables_despite_several_problems():
    """At 50 s, indexer-0 is cut off, searcher-0 is paused, and janitor-0 has a value that can't spread."""
    async with paused_watch(STORY_PCAP, at_second=50, size=(80, 24)) as pilot:
        assert screen_text(pilot).count("\nproblem ") == 3
        assert set(column(pilot, "members", "node")[:3]) == {"indexer-0", "searcher-0", "janitor-0"}
        assert table_widget(pilot, "members").visible_rows >= 10
        assert table_widget(pilot, "events").visible_rows >= 3
        assert "? for help" in screen_text(pilot)

        await pause_at(pilot, 60)  # the partition has healed
        assert "partitioned" not in screen_text(pilot).partition("Members")[0]


@async_test
async def test_enter_among_the_events_shows_the_hidden_routine_ones():
    async with paused_watch(THREE_NODES_PCAP, at_second=2, size=(80, 24)) as pilot:
        await pilot.press("tab")
        total = len(app_of(pilot).snapshot.events)
        assert len(column(pilot, "events", "event")) < total
        await pilot.press("enter")
        assert len(column(pilot, "events", "event")) == total


@async_test
async def test_problems_screen_shows_the_advice_and_scrolls_evidence_that_does_not_fit():
    async with paused_watch(METASTORE_KILLED_PCAP, at_second=60, size=(80, 16)) as pilot:
        (problem,) = app_of(pilot).cluster.problems
        await pilot.press("p")
        await wait_in_app(pilot, lambda: problem.check in screen_text(pilot))
        assert "\nproblem " in screen_text(pilot)
        assert "+60.000" in screen_text(pilot)

        await pilot.press("tab", "G")
        await wait_in_app(pilot, lambda: pilot.app.screen.details.scroll_y > 0)


@async_test
async def test_question_mark_opens_the_help_and_q_closes_it():
    async with running_watch(THREE_NODES_PCAP, size=(80, 24)) as pilot:
        await pilot.press("question_mark")
        assert isinstance(pilot.app.screen, Help)
        assert "Ctrl-C" in screen_text(pilot)
        await pilot.press("q")
        assert isinstance(pilot.app.screen, Overview)


@async_test
async def test_c_cycles_through_the_clusters():
    async with paused_watch(TWO_CLUSTERS_PCAP, at_second=3) as pilot:
        assert column(pilot, "members", "node") == ["node-0", "node-1"]
        await pilot.press("c")
        assert column(pilot, "members", "node") == ["node-2"]
        await pilot.press("c")
        assert column(pilot, "members", "node") == ["node-0", "node-1"]


@async_test
async def test_overview_shows_the_cluster_in_trouble_instead_of_a_larger_healthy_one():
    async with paused_watch(TWO_CLUSTERS_PCAP, at_second=3) as pilot:
        app = app_of(pilot)
        healthy, stray = sorted(app.snapshot.clusters, key=lambda cluster: -len(cluster.state.nodes))
        stray.problems.clear()  # it keeps its verdict, as if it had some other trouble
        assert app.cluster_id == healthy.state.cluster_id
        app.show()
        assert app.cluster_id == stray.state.cluster_id


@pytest.mark.long
@pytest.mark.parametrize(
    ("key", "expected_screen"), [pytest.param("p", Problems, id="problems"), pytest.param("l", Overview, id="peers")]
)
@async_test
async def test_c_switches_the_cluster_from_other_screens(key, expected_screen):
    async with paused_watch(TWO_CLUSTERS_PCAP, at_second=3) as pilot:
        first_cluster = app_of(pilot).cluster_id
        await pilot.press(key, "c")
        assert app_of(pilot).cluster_id != first_cluster
        assert isinstance(pilot.app.screen, expected_screen)


@async_test
async def test_events_title_says_that_only_the_older_routine_events_are_hidden():
    async with paused_watch(THREE_NODES_PCAP, at_second=2, size=(80, 24)) as pilot:
        assert "older routine hidden" in screen_text(pilot)


@pytest.mark.parametrize(
    ("types", "reason"), [("SynAck,Ack", "there is no valid Syn"), ("Ack", "no valid Syn|no digests")]
)
@async_test
async def test_watch_and_timeline_explain_a_capture_without_syns_as_state_does(tmp_path, types, reason):
    capture = tmp_path / "partial.pcap"
    run("read", "--type", types, "-w", capture, THREE_NODES_PCAP)
    explanation = run("state", capture).stderr
    assert re.search(reason, explanation)
    assert run("timeline", capture).stderr == explanation
    async with running_watch(capture, size=(200, 24)) as pilot:
        await pilot.press("e")
        await wait_in_app(pilot, lambda: explanation.removeprefix("scapy-chitchat: ") in screen_text(pilot))
