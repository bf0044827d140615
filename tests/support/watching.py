# SPDX-License-Identifier: GPL-2.0-or-later
"""Drives the screens of ``watch`` without a terminal."""

from __future__ import annotations

import html
import re
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path

from textual.pilot import Pilot

from scapy_chitchat.capture import CaptureSet
from scapy_chitchat.cli.commands.watch import WatchOptions, settings_of
from scapy_chitchat.cluster.base.units import SECOND
from scapy_chitchat.watch.app import WatchApp
from scapy_chitchat.watch.screens import TableScreen
from scapy_chitchat.watch.sources import WatchedFiles
from scapy_chitchat.watch.table_widget import RowView
from scapy_chitchat.watch.watcher import Watcher

OPTIONS = WatchOptions()


def watcher_of(path: Path, speed: float = 1.0) -> Watcher:
    """What watches a file, as the command does."""
    return Watcher(WatchedFiles(CaptureSet([path]), OPTIONS.reading_settings), settings_of(OPTIONS), speed=speed)


@asynccontextmanager
async def running_watch(path: Path, size: tuple[int, int]) -> AsyncIterator[Pilot[None]]:
    """The view of a file, without a terminal."""
    app = WatchApp(watcher_of(path), OPTIONS.zone, path.name, live=False)
    async with app.run_test(size=size) as pilot:
        yield pilot
    app.watcher.join()


async def wait_in_app(pilot: Pilot[None], holds: Callable[[], bool]) -> None:
    """Wait for something, a while at the most."""
    for _ in range(1000):
        await pilot.pause(0.05)
        if holds():
            return
    screen = screenshot_text(pilot.app.export_screenshot())
    raise AssertionError(f"the condition never became true, and the screen shows:\n{screen}")


async def pause_at(pilot: Pilot[None], seconds: float) -> None:
    """Hold the playing at this moment."""
    app = app_of(pilot)
    await wait_in_app(pilot, lambda: app.snapshot.first > 0)
    if not app.paused:
        await pilot.press("space")
    moment = app.snapshot.first + int(seconds * SECOND)
    app.watcher.seek(moment)
    await wait_in_app(pilot, lambda: app.snapshot.now == moment and not app.snapshot.seeking)


def app_of(pilot: Pilot[None]) -> WatchApp:
    """The application."""
    assert isinstance(pilot.app, WatchApp)
    return pilot.app


def table_widget(pilot: Pilot[None], name: str) -> RowView:
    """A table of the screen on top."""
    screen = pilot.app.screen
    assert isinstance(screen, TableScreen)
    return screen.tables[name]


def screenshot_text(svg: str) -> str:
    """What stands on a screen of which this is the picture, without the spaces."""
    return "\n".join(html.unescape(text).replace("\xa0", "") for text in re.findall(r"<text[^>]*>([^<]*)</text>", svg))
