# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests moving, sorting, filtering, searching and scrolling in the tables."""

import re
from unittest import mock

import pytest

from scapy_chitchat.watch import rows
from tests.support.captures import THREE_NODES_PCAP
from tests.support.watching import (
    answer_prompt,
    app_of,
    async_test,
    column,
    paused_watch,
    screen_text,
    table_widget,
    wait_in_app,
)


@async_test
async def test_g_moves_the_cursor_to_the_first_row_and_k_stops_there():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        members = table_widget(pilot, "members")
        await pilot.press("G")
        assert members.cursor == 2
        await pilot.press("g", "k")
        assert members.cursor == 0


@async_test
async def test_s_sorts_the_members_and_marks_the_column_and_shift_s_reverses_them():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        await pilot.press("s")
        assert "NODE▲" in screen_text(pilot)
        await pilot.press("S")
        assert "NODE▼" in screen_text(pilot)
        assert column(pilot, "members", "node") == ["node-2", "node-1", "node-0"]


@async_test
async def test_click_on_a_heading_sorts_by_that_column():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        headings = next(line for line in screen_text(pilot).splitlines() if "PHI" in line)
        await pilot.click("#members", offset=(headings.index("PHI"), 1))
        assert "PHI▲" in screen_text(pilot)


@async_test
async def test_narrow_table_shows_that_it_continues_and_keeps_the_names_when_scrolled():
    async with paused_watch(THREE_NODES_PCAP, at_second=1, size=(80, 24)) as pilot:
        caption = next(line for line in screen_text(pilot).splitlines() if "Members" in line)
        assert ">" in caption
        assert "ADDRESS" not in screen_text(pilot)
        await pilot.press("greater_than_sign")
        assert re.search(r"^node-0 .* 127.0.0.1:7280", screen_text(pilot), re.MULTILINE), screen_text(pilot)


@async_test
async def test_sorting_by_a_hidden_column_scrolls_to_it():
    async with paused_watch(THREE_NODES_PCAP, at_second=1, size=(80, 24)) as pilot:
        table_widget(pilot, "members").sort(rows.MEMBERS.columns.index(rows.TableColumn("address")))
        await wait_in_app(pilot, lambda: "ADDRESS▲" in screen_text(pilot))


@async_test
async def test_f_filters_the_members_as_the_user_types_and_escape_clears_the_filter():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        await pilot.press("f", "e", "minus", "2")
        assert column(pilot, "members", "node") == ["node-2"]
        await pilot.press("enter")
        assert column(pilot, "members", "node") == ["node-2"]
        await pilot.press("escape")
        assert len(column(pilot, "members", "node")) == 3


@pytest.mark.long
@pytest.mark.parametrize("key", ["escape", "tab"])
@async_test
async def test_leaving_the_prompt_restores_the_previous_filter(key):
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        await answer_prompt(pilot, "f", "node-1")
        await pilot.press("f", "x", key)
        await wait_in_app(pilot, lambda: column(pilot, "members", "node") == ["node-1"])


@async_test
async def test_search_filter_and_sort_act_on_the_focused_table():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        members, events = table_widget(pilot, "members"), table_widget(pilot, "events")
        await pilot.press("tab")
        await answer_prompt(pilot, "slash", "appeared")
        assert "appeared" in events.current.text

        await answer_prompt(pilot, "f", "joined")
        assert column(pilot, "events", "event") == ["joined"] * 3

        await pilot.press("s")
        assert events.sorted_by == 0
        assert (members.search, members.filter, members.sorted_by) == ("", "", None)


@async_test
async def test_slash_searches_the_members_and_n_moves_between_matches():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        members = table_widget(pilot, "members")
        await answer_prompt(pilot, "slash", "NODE-1")
        assert members.current.key.node_id == "node-1"

        await answer_prompt(pilot, "slash", "node-")
        assert members.current.key.node_id == "node-2"
        await pilot.press("n")  # wraps around
        assert members.current.key.node_id == "node-0"
        await pilot.press("N")
        assert members.current.key.node_id == "node-2"

        await answer_prompt(pilot, "slash", "nowhere")
        assert "Not found" in screen_text(pilot)


@async_test
async def test_unchanged_rows_are_not_redrawn():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        members = table_widget(pilot, "members")
        with mock.patch.object(members, "refresh", wraps=members.refresh) as refresh:
            app_of(pilot).show()
            assert not [call for call in refresh.call_args_list if call.args]  # a line is passed as a region
            members.move(1)
            assert [call for call in refresh.call_args_list if call.args]
