# SPDX-License-Identifier: GPL-2.0-or-later
"""Drives the screens of ``watch`` without a terminal, through Textual's ``Pilot``."""

import asyncio
import functools
import html
import re
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from math import inf
from pathlib import Path
from typing import Any

from textual.pilot import Pilot

from scapy_chitchat import read_messages
from scapy_chitchat.capture import CaptureSet
from scapy_chitchat.cli.commands.watch import WatchOptions, settings_of
from scapy_chitchat.diagnosis.problem import Problem, sort_key
from scapy_chitchat.util.times import Zone
from scapy_chitchat.util.units import SECOND
from scapy_chitchat.watch import rows
from scapy_chitchat.watch.app import WatchApp
from scapy_chitchat.watch.backend.model import WatchModel
from scapy_chitchat.watch.backend.snapshot import ClusterView
from scapy_chitchat.watch.backend.sources import WatchedFiles
from scapy_chitchat.watch.backend.watcher import Snapshot, Watcher
from scapy_chitchat.watch.screens.base import TableScreen
from scapy_chitchat.watch.style.names import NodeNames
from scapy_chitchat.watch.widgets.table import RowView
from tests.support.waiting import wait_until

OPTIONS = WatchOptions()
"""The command's default options."""


def async_test(test: Callable[..., Coroutine[Any, Any, None]]) -> Callable[..., None]:
    """Decorate an ``async def`` test, so that pytest can run it without a plugin."""

    @functools.wraps(test)
    def run_in_event_loop(**fixtures: Any) -> None:
        asyncio.run(test(**fixtures))

    return run_in_event_loop


def watcher_of(path: Path, speed: float = 1.0) -> Watcher:
    """Return a watcher for a capture file, set up in the same way as by the command."""
    return Watcher(WatchedFiles(CaptureSet([path]), OPTIONS.reading_settings), settings_of(OPTIONS), speed=speed)


def last_watch_snapshot(path: Path) -> Snapshot:
    """Play a whole file at full speed, and return what ``watch`` would show at the end."""
    watcher = watcher_of(path, speed=1e9)
    watcher.start()
    # Asking for a snapshot can shift the times of later verdicts, so don't ask until the file has been read.
    wait_until(lambda: watcher.at_end and watcher.ask().ended, timeout=600, evidence=lambda: watcher.latest)
    watcher.stop()
    watcher.join()
    return watcher.latest


def problems_in(snapshot: Snapshot) -> list[Problem]:
    """Return the problems of all clusters, in the order in which ``diagnose`` lists them."""
    return sorted((problem for cluster in snapshot.clusters for problem in cluster.problems), key=sort_key)


@functools.cache
def watch_snapshot_at(path: Path, seconds: float = inf) -> Snapshot:
    """Return what ``watch`` knows this many seconds into a capture, without starting a thread. The result is cached."""
    model = WatchModel(settings_of(OPTIONS), [path.name])
    first = now = 0
    for message in read_messages(path):
        first = first or message.nanoseconds
        if message.nanoseconds - first > seconds * SECOND:
            break
        now = message.nanoseconds
        model.message_captured(message)
    model.capture_ended()
    return model.snapshot(now)._replace(first=first)


def cells_by_heading(table: rows.Table, row: rows.TableRow) -> dict[str, str]:
    return {column.heading: text for column, text in zip(table.columns, row.plain, strict=True)}


def member_table(cluster: ClusterView) -> list[dict[str, str]]:
    """Return the rows of the members table, with unshortened names. Each maps the headings to the cells."""
    return [cells_by_heading(rows.MEMBERS, row) for row in rows.members(cluster, NodeNames())]


@asynccontextmanager
async def running_watch(path: Path, size: tuple[int, int] = (110, 36)) -> AsyncIterator[Pilot[None]]:
    """Start playing a capture on a virtual terminal. ``size`` is its number of columns and lines."""
    app = WatchApp(watcher_of(path), OPTIONS.zone, path.name, live=False)
    async with app.run_test(size=size) as pilot:
        yield pilot
    app.watcher.join()


@asynccontextmanager
async def paused_watch(path: Path, at_second: float, size: tuple[int, int] = (110, 36)) -> AsyncIterator[Pilot[None]]:
    """Like ``running_watch``, but paused this many seconds after the start of the capture."""
    async with running_watch(path, size) as pilot:
        await pause_at(pilot, at_second)
        yield pilot


def text_of_every_screen(path: Path, zone: Zone = "start") -> str:
    """Skip to the end of a capture, visit each kind of screen in each cluster, and return everything that is shown."""

    async def tour() -> str:
        app = WatchApp(watcher_of(path), zone, path.name, live=False)
        async with app.run_test(size=(200, 60)) as pilot:
            await pilot.press("e")
            await wait_in_app(pilot, lambda: app.snapshot.ended)
            screens = [screen_text(pilot)]
            for _ in app.snapshot.clusters:
                for key in ("p", "q", "enter", "l", "enter", "enter", "escape", "escape", "escape", "escape", "c"):
                    await pilot.press(key)
                    await pilot.pause()
                    screens.append(screen_text(pilot))
        app.watcher.join()
        return "\n".join(screens)

    return asyncio.run(tour())


async def answer_prompt(pilot: Pilot[None], key: str, text: str) -> None:
    """Press a key that opens the prompt, and enter some text there."""
    await pilot.press(key)
    pilot.app.focused.value = text  # much faster than pressing each key
    await pilot.press("enter")


async def wait_in_app(pilot: Pilot[None], holds: Callable[[], object]) -> None:
    """Let the app run until a condition holds. If it never does, fail with the contents of the screen."""
    for _ in range(1000):
        await pilot.pause(0.05)
        if holds():
            return
    raise AssertionError(f"the condition never became true, and the screen shows:\n{screen_text(pilot)}")


async def wait_for_rows(pilot: Pilot[None], table: str, count: int) -> None:
    await wait_in_app(pilot, lambda: len(table_widget(pilot, table).shown) == count)


async def pause_at(pilot: Pilot[None], seconds: float) -> None:
    """Pause the playback, and seek to this many seconds after the start of the capture."""
    app = app_of(pilot)
    await wait_in_app(pilot, lambda: app.snapshot.first > 0)
    if not app.paused:
        await pilot.press("space")
    moment = app.snapshot.first + int(seconds * SECOND)
    app.watcher.seek(moment)
    await wait_in_app(pilot, lambda: app.snapshot.now == moment and not app.snapshot.seeking)


def app_of(pilot: Pilot[None]) -> WatchApp:
    assert isinstance(pilot.app, WatchApp)
    return pilot.app


def table_widget(pilot: Pilot[None], name: str) -> RowView:
    """Return a table on the current screen. The modules in watch/rows have the names of the tables."""
    screen = pilot.app.screen
    assert isinstance(screen, TableScreen)
    return screen.tables[name]


def column(pilot: Pilot[None], table: str, heading: str) -> list[str]:
    """Return the cells in one column of a table on the current screen."""
    widget = table_widget(pilot, table)
    return [cells_by_heading(widget.table, row)[heading] for row in widget.shown]


def screen_text(pilot: Pilot[None]) -> str:
    """Return the lines on the screen."""
    return "\n".join(strip.text.rstrip() for strip in pilot.app.screen._compositor.render_strips())


def screenshot_text(svg: str) -> str:
    """Return the text in a screenshot. Spaces are left out, so that column widths don't affect comparisons."""
    return "\n".join(_text_elements(svg)).replace("\xa0", "")


def _text_elements(svg: str) -> list[str]:
    return [html.unescape(text) for text in re.findall(r"<text[^>]*>([^<]*)</text>", svg)]
