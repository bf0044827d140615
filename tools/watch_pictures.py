# SPDX-License-Identifier: GPL-2.0-or-later
"""Takes the screenshots of ``watch`` in docs/pictures, using Textual's SVG export.

    python -m tools.watch_pictures

Run this whenever one of the screens changes. A test fails if the text in the pictures is out of date.
"""

import asyncio

from textual.pilot import Pilot

from tests.support import PCAPS, ROOT
from tests.support.captures import STORY_PCAP
from tests.support.watching import pause_at, paused_watch, screen_text, table_widget, wait_in_app

PICTURES = ROOT / "docs" / "pictures"
TERMINAL_SIZE = (110, 28)


async def _screenshot(pilot: Pilot[None], table: str) -> str:
    """Take a screenshot as soon as the table has rows and the footer shows that playback is paused."""
    await wait_in_app(pilot, lambda: table_widget(pilot, table).shown and "resume" in screen_text(pilot))
    return pilot.app.export_screenshot(title="scapy-chitchat watch")


def _select_row(pilot: Pilot[None], table: str, text: str) -> None:
    """Move a table's cursor to the first row that contains ``text``."""
    widget = table_widget(pilot, table)
    widget.move(next(index for index, row in enumerate(widget.shown) if text in row.text))


async def _take_screenshots() -> dict[str, str]:
    pictures = {}
    async with paused_watch(PCAPS / "quickwit-metastore-killed.pcap.gz", at_second=61, size=TERMINAL_SIZE) as pilot:
        # The times of the first events depend on how far the playback got before we paused it. Seeking backward reads
        # the capture again in one go, which gives the same picture on a slow machine as on a fast one.
        await pause_at(pilot, 60)
        pictures["watch-members"] = await _screenshot(pilot, "members")

    async with paused_watch(STORY_PCAP, at_second=50, size=TERMINAL_SIZE) as pilot:
        _select_row(pilot, "members", "127.0.0.1:7280")
        await pilot.press("enter")
        _select_row(pilot, "keys", "ingester.capacity_score")
        pictures["watch-keys"] = await _screenshot(pilot, "propagation")
        await pilot.press("l")
        _select_row(pilot, "peers", "indexer-2")
        await pilot.press("enter")
        pictures["watch-ladder"] = await _screenshot(pilot, "messages")
    return pictures


def screens() -> dict[str, str]:
    """Take the screenshots, and return the SVG of each by name."""
    return asyncio.run(_take_screenshots())


def main() -> None:
    PICTURES.mkdir(exist_ok=True)
    for name, svg in screens().items():
        path = PICTURES / f"{name}.svg"
        path.write_text(svg, "utf-8")
        print(path)


if __name__ == "__main__":
    main()
