# SPDX-License-Identifier: GPL-2.0-or-later
"""Presses keys in ``watch`` and checks what its screens show. Textual's pilot stands in for the terminal.

Tests that need a cluster with problems use story.pcap.gz (see pcaps/README.md). At 50 s, indexer-0 is cut off,
searcher-0 is paused, janitor-0 has a value that can't spread, and searcher-1 has restarted.
"""

from collections import Counter
from contextlib import asynccontextmanager

import pytest

from scapy_chitchat import Cluster, read_messages
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.records.classes import Ack, KeyValueOp, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.watch.rows import COLUMNS
from scapy_chitchat.watch.screens import Help, OneNode, Overview, PeerMessages, PeerScreen
from tests.support import PCAPS
from tests.support.capture_files import write_payloads
from tests.support.captures import FIVE_NODES_PCAP, STORY_PCAP, THREE_NODES_PCAP
from tests.support.watching import (
    app_of,
    async_test,
    pause_at,
    running_watch,
    screen_text,
    screenshot_text,
    table_widget,
    wait_in_app,
)
from tools import watch_pictures

QUICKWIT_PCAP = PCAPS / "quickwit-healthy.pcap.gz"
"""777 messages from seven nodes, over 44 seconds."""


@asynccontextmanager
async def paused_watch(capture, at_second, size=(110, 36)):
    async with running_watch(capture, size) as pilot:
        await pause_at(pilot, at_second)
        yield pilot


def column(pilot, table, heading):
    position = [name.replace("\n", " ") for name in COLUMNS[table]].index(heading)
    return [row.plain[position] for row in table_widget(pilot, table).shown]


async def wait_for_rows(pilot, table, count):
    await wait_in_app(pilot, lambda: len(table_widget(pilot, table).shown) == count)


async def answer_prompt(pilot, key, text):
    """Press a key that opens the input line, and enter some text there."""
    await pilot.press(key)
    pilot.app.focused.value = text  # much faster than pressing each key
    await pilot.press("enter")


def messages_played(pilot, capture):
    now = app_of(pilot).snapshot.now
    return [message for message in read_messages(capture) if message.nanoseconds <= now]


# --- the overview ---


@async_test
async def test_members_table_shows_the_versions_that_the_engine_knows():
    # Between two gossip rounds, no message is still on its way to the engine.
    async with paused_watch(THREE_NODES_PCAP, at_second=3.15) as pilot:
        cluster = Cluster()
        for message in messages_played(pilot, THREE_NODES_PCAP):
            cluster.feed(message)
        (state,) = cluster.at()
        assert column(pilot, "members", "node") == [node.node_id for node in state.nodes]
        assert column(pilot, "members", "max version") == [str(node.max_version) for node in state.nodes]


@pytest.mark.long
@async_test
async def test_overview_puts_current_problems_and_their_nodes_first():
    async with paused_watch(STORY_PCAP, at_second=50, size=(80, 24)) as pilot:
        screen = " ".join(screen_text(pilot).split())
        assert "problem The cluster is partitioned: " in screen
        assert "are being lost. problem searcher-0 (" in screen, "the first problem is shown in full"
        assert "problem janitor-0 has a value" not in screen, "there is only room for two problems"
        assert "more: press p" in screen
        assert column(pilot, "members", "node")[:4] == ["indexer-0", "searcher-0", "janitor-0", "control-plane-0"]
        assert column(pilot, "members", "state")[:4] == ["split", "dead", "stuck", ""]

        await pilot.press("p")
        assert set(column(pilot, "all-problems", "kind")) > {"split", "dead", "stuck"}
        await pilot.press("q")

        await pause_at(pilot, 60)  # the partition has healed
        assert "split" not in column(pilot, "members", "state")
        assert "The cluster" not in screen_text(pilot)


@pytest.mark.long
@async_test
async def test_overview_fits_an_80_by_24_terminal_despite_several_problems():
    async with paused_watch(STORY_PCAP, at_second=50, size=(80, 24)) as pilot:
        screen = screen_text(pilot)
        for text in ("cluster prod", "alive by", "behind", "control-plane-0", "what happened", "? for help"):
            assert text in screen
        assert "127.0.0.1:7280" not in screen, "the address is the least important column"

        members = table_widget(pilot, "members")
        assert len(members.shown) == 12  # 11 nodes, and the earlier generation of searcher-1
        assert members.size.height - members.header_height >= 10

        events = list(zip(column(pilot, "events", "event"), column(pilot, "events", "what happened"), strict=True))
        assert "restarted" in dict(events)
        changes = [text for kind, text in events if kind == "changed"]
        assert len(changes) > 10
        visible_width = 60  # what the time and frame columns leave
        assert [text for text in changes if ' = "' not in text[:visible_width]] == []


@async_test
async def test_wide_terminal_shows_the_address_column():
    async with paused_watch(THREE_NODES_PCAP, at_second=1, size=(200, 24)) as pilot:
        assert "127.0.0.1:7280" in screen_text(pilot)


@async_test
async def test_question_mark_opens_the_help_and_q_closes_it():
    async with running_watch(THREE_NODES_PCAP, size=(80, 24)) as pilot:
        await pilot.press("question_mark")
        assert isinstance(pilot.app.screen, Help)
        assert "this page" in screen_text(pilot)
        assert "not captured" in screen_text(pilot)
        await pilot.press("q")
        assert isinstance(pilot.app.screen, Overview)


@async_test
async def test_c_cycles_through_the_clusters():
    async with paused_watch(PCAPS / "v0-bad-cluster.pcap", at_second=3) as pilot:
        assert column(pilot, "members", "node") == ["node-0", "node-1"]
        await pilot.press("c")
        assert column(pilot, "members", "node") == ["node-2"]
        await pilot.press("c")
        assert column(pilot, "members", "node") == ["node-0", "node-1"]


@async_test
async def test_unchanged_rows_are_not_redrawn():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        members = table_widget(pilot, "members")
        lines_drawn = members.drawn
        app_of(pilot).show()
        assert members.drawn == lines_drawn > 0


# --- moving, sorting, filtering and searching ---


@async_test
async def test_g_moves_the_cursor_to_the_first_row_and_k_stops_there():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        members = table_widget(pilot, "members")
        await pilot.press("G")
        assert members.cursor == 2
        await pilot.press("g", "k")
        assert members.cursor == 0


@async_test
async def test_s_sorts_the_members_and_shift_s_reverses_them():
    async with paused_watch(THREE_NODES_PCAP, at_second=1) as pilot:
        await pilot.press("s", "S")
        assert column(pilot, "members", "node") == ["node-2", "node-1", "node-0"]
        await pilot.press("S")
        assert column(pilot, "members", "node") == ["node-0", "node-1", "node-2"]


@async_test
async def test_f_filters_the_members_and_escape_clears_the_filter():
    async with paused_watch(QUICKWIT_PCAP, at_second=2) as pilot:
        await answer_prompt(pilot, "f", "searcher")
        assert column(pilot, "members", "node") == ["quickwit-searcher-0", "quickwit-searcher-1"]
        await pilot.press("escape")
        assert len(column(pilot, "members", "node")) == 7


@pytest.mark.long
@async_test
async def test_slash_searches_the_members_and_n_moves_between_matches():
    async with paused_watch(FIVE_NODES_PCAP, at_second=1) as pilot:
        members = table_widget(pilot, "members")
        await answer_prompt(pilot, "slash", "node-3")
        assert members.current.key.node_id == "node-3"

        await answer_prompt(pilot, "slash", "node-")
        assert members.current.key.node_id == "node-4"
        await pilot.press("n")  # wraps around
        assert members.current.key.node_id == "node-0"
        await pilot.press("N", "N")
        assert members.current.key.node_id == "node-3"

        await answer_prompt(pilot, "slash", "nowhere")
        assert "not found: nowhere" in screen_text(pilot)


# --- the screens of one node ---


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
        assert [arrow.replace("─", "").strip() for arrow in column(pilot, "messages", "")] == expected


# --- playback ---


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
    async with paused_watch(QUICKWIT_PCAP, at_second=6) as pilot:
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
    async with running_watch(QUICKWIT_PCAP) as pilot:
        app = app_of(pilot)
        await wait_in_app(pilot, lambda: app.snapshot.messages > 0)
        await pilot.press("space")
        await wait_in_app(pilot, lambda: not app.snapshot.playing)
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


# --- hostile input ---

HOSTILE_TEXT = "<script>alert(1)</script>|[red]x[/red]|]]>|\x1b[31mred\x1b[0m|\u202egnp|[@click=app.quit]q[/]"
ESCAPED_TEXT = r"<script>alert(1)</script>|[red]x[/red]|]]>|\x1b[31mred\x1b[0m|\u202egnp|[@click=app.quit]q[/]"


def write_hostile_handshake(path):
    """Write a handshake between two nodes, with HOSTILE_TEXT as the cluster ID and in every name, key and value."""
    nodes = [(f"{HOSTILE_TEXT}{number}", number, f"127.0.0.{number}:7280") for number in (1, 2)]
    digest = tuple(NodeDigest(*node, heartbeat=3, last_gc_version=0, max_version=1) for node in nodes)
    delta = ()
    for node in nodes:
        header = NodeOp(*node, last_gc_version=0, from_version_excluded=0)
        delta += (header, KeyValueOp(key=HOSTILE_TEXT, value=HOSTILE_TEXT, version=1, status="Set"))
    handshake = [
        (encode(Syn(cluster_id=HOSTILE_TEXT, digest=digest)), "127.0.0.1", "127.0.0.2"),
        (encode(SynAck(digest=digest, delta=delta)), "127.0.0.2", "127.0.0.1"),
        (encode(Ack(delta=delta)), "127.0.0.1", "127.0.0.2"),
    ]
    return write_payloads(path, handshake)


def control_characters(pilot):
    """Return the characters on the screen, or anywhere in its tables, that a terminal would interpret."""
    rows = [row.text for table in pilot.app.screen.tables.values() for row in table.shown]
    return {character for text in (screen_text(pilot), *rows) for character in text if not character.isprintable()} - {
        "\n"
    }


@async_test
async def test_markup_and_control_characters_are_shown_as_plain_text(tmp_path):
    async with running_watch(write_hostile_handshake(tmp_path / "hostile.pcap"), size=(300, 24)) as pilot:
        await wait_in_app(pilot, lambda: app_of(pilot).snapshot.ended)
        await wait_for_rows(pilot, "members", 2)
        assert ESCAPED_TEXT in table_widget(pilot, "members").shown[0].text
        assert control_characters(pilot) == set()

        await pilot.press("enter")
        await wait_in_app(pilot, lambda: table_widget(pilot, "propagation").shown)
        assert column(pilot, "keys", "key") == column(pilot, "keys", "value") == [ESCAPED_TEXT]
        assert column(pilot, "propagation", "value")[0] == ESCAPED_TEXT
        assert control_characters(pilot) == set()

        await pilot.press("l")
        await wait_for_rows(pilot, "peers", 1)
        assert control_characters(pilot) == set()

        await pilot.press("enter")
        await wait_for_rows(pilot, "messages", 3)
        assert control_characters(pilot) == set()


@pytest.mark.long
def test_watch_screenshots_in_the_docs_are_up_to_date():
    in_docs = {
        path.stem: screenshot_text(path.read_text("utf-8")) for path in watch_pictures.PICTURES.glob("watch-*.svg")
    }
    current = {name: screenshot_text(svg) for name, svg in watch_pictures.screens().items()}
    assert in_docs == current, "run python -m tools.watch_pictures"
