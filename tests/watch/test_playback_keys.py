# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests the keys that pause, seek and save, and the status line that responds to them."""

from collections import Counter

import pytest

from scapy_chitchat import read_messages
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch.screens import host
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.watching import (
    answer_prompt,
    app_of,
    async_test,
    pause_at,
    paused_watch,
    running_watch,
    screen_text,
    wait_in_app,
)
from tests.watch.captures import (
    HEALTHY_PCAP,
    messages_played,
)


def event_counts(snapshot):
    """Count the events without their times, because the time of a verdict depends on when snapshots were taken."""
    events = [event for entry in snapshot.events for event in entry.events]
    return Counter((event.event, event.node_id, event.observer, event.key, event.version, event.to) for event in events)


@pytest.mark.long
@async_test
async def test_seeking_back_restores_the_earlier_state_and_events():
    async with paused_watch(STORY_PCAP, at_second=16) as pilot:
        first_visit = app_of(pilot).snapshot
        await pause_at(pilot, 28)
        assert app_of(pilot).snapshot.messages > first_visit.messages

        await pause_at(pilot, 16)
        second_visit = app_of(pilot).snapshot
        assert second_visit.messages == first_visit.messages
        assert second_visit.states == first_visit.states
        assert event_counts(second_visit) == event_counts(first_visit)


@pytest.mark.long
@async_test
async def test_seek_keys_move_the_playback_position():
    async with paused_watch(HEALTHY_PCAP, at_second=6) as pilot:
        app = app_of(pilot)

        async def wait_for_second(second):
            await wait_in_app(pilot, lambda: app.snapshot.now - app.snapshot.first == second * SECOND)

        await pilot.press("left")
        await wait_for_second(1)
        await pilot.press("right")
        await wait_for_second(6)
        await pilot.press("shift+right")
        await wait_for_second(36)
        await answer_prompt(pilot, "t", "12.5")
        await wait_for_second(12.5)
        await pilot.press("e")
        await wait_in_app(pilot, lambda: app.snapshot.ended)
        assert app.snapshot.messages == 777


@async_test
async def test_space_pauses_and_resumes_the_playback():
    async with running_watch(HEALTHY_PCAP) as pilot:
        app = app_of(pilot)
        await wait_in_app(pilot, lambda: app.snapshot.messages > 0)
        await pilot.press("space")
        for _ in range(2):  # the first snapshot may have been started before the pause
            earlier = app.watcher.latest
            await wait_in_app(pilot, lambda earlier=earlier: app.watcher.latest is not earlier)
        await wait_in_app(pilot, lambda: app.snapshot is app.watcher.latest)
        paused = app.snapshot
        await wait_in_app(pilot, lambda: app.snapshot is not paused)
        assert app.snapshot.now == paused.now

        await pilot.press("space")
        await wait_in_app(pilot, lambda: app.snapshot.now > paused.now)


@async_test
async def test_w_saves_the_frames_played_so_far_but_never_overwrites_a_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        await answer_prompt(pilot, "w", "saved.pcapng")
        await wait_in_app(pilot, lambda: "frames written" in app_of(pilot).message)
        expected = [message.data for message in messages_played(pilot, THREE_NODES_PCAP)]
        assert [message.data for message in read_messages("saved.pcapng")] == expected

        await answer_prompt(pilot, "w", "saved.pcapng")
        await wait_in_app(pilot, lambda: "already exists" in screen_text(pilot))


@async_test
async def test_status_message_goes_away(monkeypatch):
    monkeypatch.setattr(host, "MESSAGE_SECONDS", 0.01)
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        app_of(pilot).say("a message")
        assert "a message" in app_of(pilot).status_line(width=80).plain
        await wait_in_app(pilot, lambda: "a message" not in screen_text(pilot) and "paused" in screen_text(pilot))


@pytest.mark.long
@async_test
async def test_t_rejects_what_is_not_a_time():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        for text in ("soon", "nan", "1e999"):
            await answer_prompt(pilot, "t", text)
            assert app_of(pilot).message.endswith(text)
        assert app_of(pilot).snapshot.now - app_of(pilot).snapshot.first == SECOND


@async_test
async def test_title_withdraws_the_verdict_while_the_tables_are_out_of_date():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        app = app_of(pilot)
        app.snapshot = app.snapshot._replace(seeking=True)
        app.show()
        title = app.screen.query_one("#title").lines[0].plain
        assert "SEEKING" in title
        assert app.clock.text(app.cluster.state.time) in title


@pytest.mark.long
@async_test
async def test_space_pauses_while_the_help_is_open():
    async with running_watch(THREE_NODES_PCAP) as pilot:
        await pilot.press("question_mark", "space")
        assert app_of(pilot).paused
