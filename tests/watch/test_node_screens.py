# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the screens about one node: its keys, its peers, and its messages with one of them."""

import re

import pytest

from scapy_chitchat.watch.backend import model
from scapy_chitchat.watch.screens.node import OneNode, PeerMessages, PeerScreen
from scapy_chitchat.watch.screens.overview import Overview
from tests.support.captures import THREE_NODES_PCAP
from tests.support.watching import (
    app_of,
    async_test,
    column,
    paused_watch,
    screen_text,
    table_widget,
    wait_for_rows,
    wait_in_app,
)
from tests.watch.captures import METASTORE_KILLED_PCAP, messages_played


@async_test
async def test_enter_shows_a_nodes_keys_and_how_they_spread():
    async with paused_watch(THREE_NODES_PCAP, at_second=0.95) as pilot:
        await pilot.press("j", "enter")
        assert isinstance(pilot.app.screen, OneNode)
        await wait_for_rows(pilot, "keys", 6)
        assert column(pilot, "keys", "key") == ["indexer.task:3", "key-0", "key-1", "key-2", "key-3", "key-4"]

        await pilot.press("G")
        last_value = column(pilot, "keys", "value")[-1]
        await wait_in_app(pilot, lambda: last_value in column(pilot, "propagation", "value"))
        owner, *observers = column(pilot, "propagation", "node")
        assert (owner, sorted(observers)) == ("node-1", ["node-0", "node-2"])

        await pilot.press("escape")
        assert isinstance(pilot.app.screen, Overview)


@async_test
async def test_peer_screen_shows_an_arrow_for_each_message_between_two_nodes():
    async with paused_watch(THREE_NODES_PCAP, at_second=0.5) as pilot:
        await pilot.press("l")
        assert isinstance(pilot.app.screen, PeerScreen)
        await wait_for_rows(pilot, "peers", 2)
        await pilot.press("G", "enter")
        assert isinstance(pilot.app.screen, PeerMessages)

        left, right = "127.0.0.1:7280", "127.0.0.3:7280"
        expected = [
            f"{message.message.type} ▶" if message.source == left else f"◀ {message.message.type}"
            for message in messages_played(pilot, THREE_NODES_PCAP)
            if {message.source, message.destination} == {left, right}
        ]
        assert len(expected) > 2
        await wait_for_rows(pilot, "messages", len(expected))
        assert [arrow.replace("─", "").strip() for arrow in column(pilot, "messages", "message")] == expected
        assert table_widget(pilot, "messages").cursor == len(expected) - 1, "the cursor follows the latest message"


@pytest.mark.long
@async_test
async def test_peer_screen_says_when_it_only_counts_recent_messages(monkeypatch):
    monkeypatch.setattr(model, "RECENT_MESSAGES", 50)
    async with paused_watch(THREE_NODES_PCAP, at_second=1, size=(80, 24)) as pilot:
        await pilot.press("l")
        await wait_in_app(pilot, lambda: "last 50 messages" in screen_text(pilot))


@async_test
async def test_enter_on_a_dead_node_shows_its_history_its_problem_and_the_advice():
    async with paused_watch(METASTORE_KILLED_PCAP, at_second=60, size=(80, 24)) as pilot:
        (problem,) = app_of(pilot).cluster.problems
        await pilot.press("enter")
        await wait_in_app(pilot, lambda: problem.check in screen_text(pilot))
        assert "0 of 6 consider it alive" in screen_text(pilot)
        assert re.search(r"history +live \+0\.\d+ → gone \+[78]\.", screen_text(pilot))
