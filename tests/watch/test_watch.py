# SPDX-License-Identifier: GPL-2.0-or-later
"""The view, driven by Textual's pilot, on the story's capture and on a hostile one."""

from __future__ import annotations

import asyncio
import itertools
import re
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator
from pathlib import Path

import msgspec
import pytest
from textual.pilot import Pilot

from scapy_chitchat import read_messages
from scapy_chitchat.analysis.formatting.times import Clock
from scapy_chitchat.capture import CapturedMessage, CaptureFile, Counters, Frame
from scapy_chitchat.capture.writing import CaptureWriter
from scapy_chitchat.cli.commands.watch import settings_of
from scapy_chitchat.cluster import Cluster, Event
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.diagnosis import Diagnosis, Problem
from scapy_chitchat.net.packets import Endpoints
from scapy_chitchat.records.classes import Ack, KeyValueOp, Message, NodeDigest, NodeOp, Syn, SynAck
from scapy_chitchat.records.codec import encode
from scapy_chitchat.watch.app import WatchApp
from scapy_chitchat.watch.rows import COLUMNS, first_lines, problems
from scapy_chitchat.watch.screens import Help, OneNode, Overview, PeerMessages, PeerScreen
from scapy_chitchat.watch.sources import WatchedSource
from scapy_chitchat.watch.watcher import Watcher
from tests.support import PCAPS
from tests.support.captures import STORY_PCAP, THREE_NODES_PCAP
from tests.support.trust.frames import delayed
from tests.support.watching import (
    OPTIONS,
    app_of,
    pause_at,
    running_watch,
    screenshot_text,
    table_widget,
    wait_in_app,
    watcher_of,
)
from tools.watch_pictures import PICTURES, screens


def column(pilot: Pilot[None], name: str, place: int) -> list[str]:
    rows = table_widget(pilot, name)
    return [row.plain[place] for row in rows.shown]


def screen_text(pilot: Pilot[None]) -> str:
    """What stands on the screen."""
    svg = pilot.app.export_screenshot()
    return "\n".join(re.findall(r"<text[^>]*>([^<]*)</text>", svg)).replace("&#160;", " ")


def run_script(
    script: Callable[[Pilot[None]], Awaitable[None]], path: Path = STORY_PCAP, size: tuple[int, int] = (110, 36)
) -> None:
    """Run a script of keys against the view."""

    async def run() -> None:
        async with running_watch(path, size) as pilot:
            await script(pilot)

    asyncio.run(run())


@pytest.mark.long
def test_members_table_shows_the_versions_that_the_engine_knows() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 50)
        app = app_of(pilot)
        cluster = Cluster()
        for message in read_messages(STORY_PCAP):
            if message.datagram.nanoseconds > app.snapshot.now:
                break
            cluster.feed(message)
        state = next(state for state in cluster.at() if state.cluster_id == "prod")
        versions = zip(
            column(pilot, "members", 0),
            column(pilot, "members", COLUMNS["members"].index("max\nversion")),
            strict=True,
        )
        assert Counter(versions) == Counter((node.node_id, str(node.max_version)) for node in state.nodes)
        assert "restarted" in {event.event for event in events_in(app)}

    run_script(script)


@pytest.mark.long
def test_overview_puts_current_problems_and_their_nodes_first() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 50)
        lines = screen_text(pilot).split("\n")
        beginnings = ["The cluster is partitioned: ", "searcher-0 (", "janitor-0 has a value "]
        shown = [any(f"problem  {beginning}" in line for line in lines) for beginning in beginnings]
        assert shown == [True, True, False]
        assert "are being lost. problem " in " ".join(" ".join(lines).split()), "the first one is whole"
        assert any("more: press p to see all problems" in line for line in lines)
        assert column(pilot, "members", 0)[:4] == ["indexer-0", "searcher-0", "janitor-0", "control-plane-0"]
        assert column(pilot, "members", COLUMNS["members"].index("state"))[:4] == ["split", "dead", "stuck", ""]
        members = table_widget(pilot, "members")
        assert len(members.shown) == 12
        assert members.size.height - members.header_height >= 10, "the problems leave room for most nodes"
        changes = [row.plain[2] for row in table_widget(pilot, "events").shown if row.plain[3] == "changed"]
        assert len(changes) > 10
        assert all(' = "' in text[:60] for text in changes), "node, key and value are on the screen"
        await pilot.press("p")
        assert set(column(pilot, "all-problems", 2)) > {"split", "dead", "stuck"}
        await pilot.press("q")
        await pause_at(pilot, 60)
        assert column(pilot, "members", COLUMNS["members"].index("state")).count("split") == 0, "it is over"
        assert "The cluster" not in screen_text(pilot)

    run_script(script, size=(80, 24))


def test_first_lines_counts_the_problems_that_do_not_fit() -> None:
    (problem,) = [problem for problem in story_problems() if problem.kind == "split"]
    lacking, *lines, more = first_lines("It lacks something.", [problem] * 5, 80, 4, {}).plain.split("\n")
    assert (lacking, more) == ("It lacks something.", "4 more: press p to see all problems")
    assert " ".join(lines).split() == [problem.severity, *problem.text.split()]
    assert max(map(len, lines)) <= 80
    assert "more" not in first_lines("", [problem] * 2, 80, 6, {}).plain.splitlines()[-1][:7]
    assert first_lines("", [], 40, 4, {}).plain == ""


def test_problem_older_than_the_capture_is_shown_without_a_start_time() -> None:
    older = [msgspec.structs.replace(problem, from_start=True) for problem in story_problems() if problem.until is None]
    assert {row.plain[1] for row in problems(older, Clock(OPTIONS.zone, 0), {})} == {"since before the capture"}


def story_problems() -> list[Problem]:
    cluster = Cluster()
    diagnosis = Diagnosis(cluster)
    for event in cluster.events(read_messages(STORY_PCAP)):
        diagnosis.see(event)
    return diagnosis.problems()


@pytest.mark.long
def test_members_table_can_be_sorted_filtered_and_searched() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 50)
        as_they_come = column(pilot, "members", 0)
        await pilot.press("s", "S")
        assert column(pilot, "members", 0) == sorted(as_they_come, reverse=True) != as_they_come
        await pilot.press("f", *"searcher", "enter")
        assert set(column(pilot, "members", 0)) == {"searcher-0", "searcher-1", "searcher-2"}
        await pilot.press("escape")
        assert len(column(pilot, "members", 0)) == len(as_they_come)
        await pilot.press("S", "g", "slash", *"indexer", "enter")
        found = []
        for _ in range(3):
            found.append(table_widget(pilot, "members").current)
            await pilot.press("n")
        assert [row.key[0] for row in found if row] == ["indexer-0", "indexer-1", "indexer-2"]
        await pilot.press("N", "N")
        now = table_widget(pilot, "members").current
        assert now is not None
        assert now.key[0] == "indexer-1"
        await pilot.press("slash", *"nowhere", "enter")
        assert "not found: nowhere" in screen_text(pilot)

    run_script(script)


@pytest.mark.long
def test_enter_shows_a_nodes_keys_and_how_they_spread() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 50)
        await pilot.press("enter")
        assert isinstance(pilot.app.screen, OneNode)
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "keys").shown) > 0)
        assert "readiness" in column(pilot, "keys", 3)
        await pilot.press("G")
        await wait_in_app(pilot, lambda: "READY" in column(pilot, "propagation", 1))
        assert len(set(column(pilot, "propagation", 2))) > 8, "its owner, and the others"
        await pilot.press("escape")
        assert isinstance(pilot.app.screen, Overview)

    run_script(script)


@pytest.mark.long
def test_peer_screen_shows_an_arrow_for_each_message_between_two_nodes() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 10)
        await pilot.press("l")
        assert isinstance(pilot.app.screen, PeerScreen)
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "peers").shown) > 8)
        await pilot.press("G", "enter")
        assert isinstance(pilot.app.screen, PeerMessages)
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "messages").shown) > 2)
        arrows = column(pilot, "messages", 2)
        left, right = pilot.app.screen.left, pilot.app.screen.right
        ends = {left, right}
        told = [
            message
            for message in read_messages(STORY_PCAP)
            if {message.source, message.destination} == ends
            and message.datagram.nanoseconds <= app_of(pilot).snapshot.now
        ]
        assert [arrow.endswith("▶") for arrow in arrows] == [message.source == left for message in told]
        assert all(
            message.message and message.message.type in arrow for message, arrow in zip(told, arrows, strict=True)
        )

    run_script(script)


def events_in(app: WatchApp) -> list[Event]:
    """The events on the screen, each for itself."""
    return [event for entry in app.snapshot.events for event in entry.events]


def about(event: Event) -> tuple[object, ...]:
    """What happened; not when, which for verdicts depends on when the engine is asked."""
    return event.event, event.node_id, event.observer, event.key, event.version, event.to


@pytest.mark.long
def test_seeking_back_restores_the_earlier_state_and_events() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 16)
        before, before_that = app_of(pilot).snapshot, events_in(app_of(pilot))
        await pause_at(pilot, 40)
        assert app_of(pilot).snapshot.messages > before.messages
        await pause_at(pilot, 16)
        after, after_that = app_of(pilot).snapshot, events_in(app_of(pilot))
        assert (after.states, after.messages) == (before.states, before.messages)
        assert Counter(map(about, after_that)) == Counter(map(about, before_that))

    run_script(script)


@pytest.mark.long
def test_seek_keys_move_the_playback_position() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 6)
        app = app_of(pilot)
        for key, seconds in (("left", 1), ("right", 6), ("shift+right", 36)):
            await pilot.press(key)
            await wait_in_app(pilot, lambda at=seconds: app.snapshot.now == app.snapshot.first + at * SECOND)  # type: ignore[misc]
        await pilot.press("t", *"12.5", "enter")
        await wait_in_app(pilot, lambda: app.snapshot.now == app.snapshot.first + 12_500_000_000)
        await pilot.press("e")
        await wait_in_app(pilot, lambda: app.snapshot.ended)
        assert app.snapshot.messages == 6471

    run_script(script)


@pytest.mark.long
def test_space_pauses_and_resumes_the_playback() -> None:
    async def script(pilot: Pilot[None]) -> None:
        app = app_of(pilot)
        await wait_in_app(pilot, lambda: app.snapshot.messages > 0)
        await pilot.press("space")
        await wait_in_app(pilot, lambda: not app.snapshot.playing)
        held = app.snapshot.now
        await pilot.pause(0.6)
        assert app.snapshot.now == held
        await pilot.press("space")
        await wait_in_app(pilot, lambda: app.snapshot.now > held)

    run_script(script)


@pytest.mark.long
def test_w_saves_the_frames_played_so_far(tmp_path: Path) -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 5)
        path = tmp_path / "s"
        await pilot.press("w", *str(path), "enter")
        await wait_in_app(pilot, lambda: "frames written" in screen_text(pilot))
        seen = [
            message.data
            for message in read_messages(STORY_PCAP)
            if message.datagram.nanoseconds <= app_of(pilot).snapshot.now
        ]
        assert [message.data for message in read_messages(path)] == seen
        await pilot.press("w", *str(path), "enter")
        await wait_in_app(pilot, lambda: "the file already exists" in screen_text(pilot))

    run_script(script, size=(200, 36))


@pytest.mark.long
@pytest.mark.parametrize("size", [(80, 24), (200, 60)])
def test_overview_fits_small_and_wide_terminals(size: tuple[int, int]) -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 50)
        text = screen_text(pilot)
        for said in (
            "considered",
            "alive by",
            "behind",
            "control-plane-0",
            "what happened",
            "? for help",
            "cluster prod",
        ):
            assert said in text
        assert ("127.0.0.1:7280" in text) == (size[0] > 100)
        await pilot.press("question_mark")
        assert isinstance(pilot.app.screen, Help)
        assert "this page" in screen_text(pilot)
        assert "not captured" in screen_text(pilot)
        await pilot.press("q")
        assert isinstance(pilot.app.screen, Overview)

    run_script(script, size=size)


@pytest.mark.long
def test_c_cycles_through_the_clusters() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 30)
        await pilot.press("c")
        assert column(pilot, "members", 0) == ["staging-searcher-0"]
        await pilot.press("c")
        assert "indexer-0" in column(pilot, "members", 0)

    run_script(script)


HOSTILE = (
    "<script>alert(1)</script>",
    "[red]x[/red]",
    "]]>",
    "\x1b[31mred\x1b[0m",
    "\u202egnp",
    "[@click=app.quit]q[/]",
)


def hostile_capture(path: Path) -> None:
    ends = [Endpoints("127.0.0.1", 7280, "127.0.0.2", 7280), Endpoints("127.0.0.2", 7280, "127.0.0.1", 7280)]
    texts = "|".join(HOSTILE)
    entries = [NodeDigest(f"{texts}{n}", n, f"127.0.0.{n}:7280", 3, 0, 1) for n in (1, 2)]
    ops = tuple(
        op
        for entry in entries
        for op in (
            NodeOp(entry.node_id, entry.generation_id, entry.gossip_advertise_addr, 0, 0),
            KeyValueOp(texts, texts, 1, "Set"),
        )
    )
    with CaptureWriter(path) as writer:
        said = (Syn(1, "Syn", texts, tuple(entries)), SynAck(1, "SynAck", tuple(entries), ops), Ack(1, "Ack", ops))
        messages: list[Message] = list(said)
        for n, message in enumerate(messages):
            writer.datagram(ends[n % 2], encode(message), 1_795_600_000 * SECOND + n * 1000)


@pytest.mark.long
def test_markup_and_control_characters_are_shown_as_plain_text(tmp_path: Path) -> None:
    hostile_capture(tmp_path / "hostile.pcapng")

    async def script(pilot: Pilot[None]) -> None:
        await wait_in_app(pilot, lambda: app_of(pilot).snapshot.ended)
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "members").shown) == 2)
        shown = [*(row.text for row in table_widget(pilot, "members").shown), *column(pilot, "events", 2)]
        await pilot.press("enter")
        await wait_in_app(
            pilot,
            lambda: len(table_widget(pilot, "keys").shown) == 1 and len(table_widget(pilot, "propagation").shown) > 0,
        )
        shown += [*column(pilot, "keys", 3), *column(pilot, "keys", 4), *column(pilot, "propagation", 1)]
        await pilot.press("l")
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "peers").shown) == 1)
        await pilot.press("enter")
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "messages").shown) == 3)
        svg = screen_text(pilot)
        for text in (*shown, svg):
            assert all(char.isprintable() or char == "\n" for char in text)
        for said in ("<script>alert(1)</script>", "[red]x[/red]", "]]>", r"\x1b[31mred", r"\u202egnp", "[@click"):
            assert said in shown[0]
            assert said in shown[-1] or said in "".join(column(pilot, "messages", 3)) or said in "".join(shown)

    run_script(script, path=tmp_path / "hostile.pcapng", size=(300, 40))


@pytest.mark.long
def test_engine_reads_to_the_end_even_if_the_view_hangs() -> None:
    """The view hangs, and the engine comes to the end of the capture all the same."""
    watcher = watcher_of(STORY_PCAP, speed=1e9)
    done = threading.Event()
    read = watcher._source.messages

    def counted(frames: Iterator[Frame], counters: Counters) -> Iterator[CapturedMessage]:
        yield from read(frames, counters)
        done.set()

    watcher._source.messages = counted  # type: ignore[assignment]
    first = watcher.ask()
    watcher.start()
    assert done.wait(60), "nobody takes a snapshot, and the engine goes on"
    watcher.stop()
    watcher.join()
    assert first.messages == 0
    assert watcher._model.messages == 6471


class Interface(WatchedSource):
    """Stands for a live capture."""

    def __init__(self, frames: Iterable[Frame | None], dropped: int = 0) -> None:
        super().__init__(OPTIONS.reading_settings)
        self._frames, self._dropped = frames, dropped

    def frames(self, counters: Counters, report: object) -> Iterable[Frame | None]:
        return self._frames

    def dropped(self) -> int:
        return self._dropped


@pytest.mark.long
def test_pausing_a_live_view_freezes_the_screen_but_not_the_engine() -> None:
    """An interface as live.py gives it: frames, and None in quiet moments."""
    with CaptureFile(STORY_PCAP) as opened:
        frames = list(itertools.islice(opened, 400))
    released = threading.Event()

    def interface() -> Iterator[Frame | None]:
        yield from frames[:200]
        while not released.is_set():
            time.sleep(0.01)
            yield None
        yield from frames[200:]
        while True:
            time.sleep(0.01)
            yield None

    async def run() -> None:
        watcher = Watcher(Interface(interface(), dropped=17), settings_of(OPTIONS))
        app = WatchApp(watcher, OPTIONS.zone, "eth0", live=True)
        async with app.run_test(size=(200, 40)) as pilot:
            await wait_in_app(pilot, lambda: app.snapshot.messages == 200)
            assert "the kernel dropped 17 frames" in screen_text(pilot)
            await pilot.press("left")
            assert "cannot be rewound" in screen_text(pilot)
            await pilot.press("space")
            released.set()
            await wait_in_app(pilot, lambda: watcher.ask().messages == 400)
            assert app.snapshot.messages == 200
            await pilot.press("space")
            await wait_in_app(pilot, lambda: app.snapshot.messages == 400)
        watcher.join()

    asyncio.run(run())


def test_live_view_forgets_nodes_that_left_over_an_hour_ago() -> None:
    with CaptureFile(THREE_NODES_PCAP) as one, CaptureFile(PCAPS / "v0-bad-cluster.pcap") as other:
        first, second = list(one), list(other)
    gap = (first[-1].time - second[0].time) // 10 ** second[0].decimals

    def names(hours: float) -> set[tuple[str | None, str]]:
        frames = [*first, *(delayed(frame, gap + hours * 3600) for frame in second)]
        watcher = Watcher(Interface(frames), settings_of(OPTIONS))
        watcher.start()
        while not (watcher.at_end and watcher.ask().ended):
            time.sleep(0.01)
        watcher.stop()
        watcher.join()
        return {(state.cluster_id, node.node_id) for state in watcher.latest.states for node in state.nodes}

    assert names(0.5) - names(1.5) == {("prod", "node-2")}


@pytest.mark.long
def test_unchanged_rows_are_not_redrawn() -> None:
    async def script(pilot: Pilot[None]) -> None:
        await pause_at(pilot, 50)
        members = table_widget(pilot, "members")
        before = members.drawn
        for _ in range(3):
            app_of(pilot).show()
        assert members.drawn == before

    run_script(script)


@pytest.mark.long
def test_missing_watch_extra_is_reported_with_install_advice() -> None:
    script = (
        "import sys; sys.modules['textual'] = None; sys.argv = ['scapy-chitchat', 'watch', 'x.pcap'];"
        "from scapy_chitchat.cli import main; main()"
    )
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.startswith("scapy-chitchat: watch needs textual, from the 'watch' extra: run ")


def test_other_commands_do_not_import_textual() -> None:
    script = "import sys; from scapy_chitchat.cli.commands import sniff, timeline; print('textual' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", script], capture_output=True, text=True).stdout == "False\n"


@pytest.mark.long
def test_watch_screenshots_in_the_docs_are_up_to_date() -> None:
    made = screens()
    assert {path.stem for path in PICTURES.glob("watch-*.svg")} == set(made)
    for name, svg in made.items():
        there = (PICTURES / f"{name}.svg").read_text("utf-8")
        assert screenshot_text(there) == screenshot_text(svg), f"{name}: python -m tools.watch_pictures"
