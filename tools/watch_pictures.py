# SPDX-License-Identifier: GPL-2.0-or-later
"""The pictures of ``watch`` in docs/pictures: made of the story's capture at one moment, by Textual as SVG.

    python -m tools.watch_pictures

A test makes the same screens again, and compares what stands on them with the text in the pictures.
"""

from __future__ import annotations

import asyncio

from tests.support import ROOT
from tests.support.captures import STORY_PCAP
from tests.support.watching import pause_at, running_watch, table_widget, wait_in_app

PICTURES = ROOT / "docs" / "pictures"
SIZE = (110, 32)


async def _screens() -> dict[str, str]:
    made = {}
    async with running_watch(STORY_PCAP, SIZE) as pilot:
        await pause_at(pilot, 50)
        made["watch-members"] = pilot.app.export_screenshot(title="scapy-chitchat watch")
        await pilot.press("j", "j", "j", "enter")
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "keys").shown) > 0)
        table_widget(pilot, "keys").move(7)
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "propagation").shown) > 9)
        made["watch-keys"] = pilot.app.export_screenshot(title="scapy-chitchat watch")
        await pilot.press("escape", "l")
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "peers").shown) > 9)
        table_widget(pilot, "peers").move(3)
        await pilot.press("enter")
        await wait_in_app(pilot, lambda: len(table_widget(pilot, "messages").shown) > 9)
        made["watch-ladder"] = pilot.app.export_screenshot(title="scapy-chitchat watch")
    return made


def screens() -> dict[str, str]:
    """Name and SVG of each picture, made anew."""
    return asyncio.run(_screens())


def main() -> None:
    """Write the pictures."""
    PICTURES.mkdir(exist_ok=True)
    for name, svg in screens().items():
        (PICTURES / f"{name}.svg").write_text(svg)
        print(PICTURES / f"{name}.svg")


if __name__ == "__main__":
    main()
