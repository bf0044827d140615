# SPDX-License-Identifier: GPL-2.0-or-later
"""The pictures of ``watch`` in docs/pictures: made of the story's capture at one moment, by Textual as SVG.

    python -m tools.watch_pictures

A test makes the same screens again, and compares what stands on them with the text in the pictures.
"""

from __future__ import annotations

import asyncio

from tests.support import ROOT
from tests.support.captures import STORY
from tests.support.watching import stand_at, table, until, watching

PICTURES = ROOT / "docs" / "pictures"
SIZE = (110, 32)


async def _screens() -> dict[str, str]:
    made = {}
    async with watching(STORY, SIZE) as pilot:
        await stand_at(pilot, 50)
        made["watch-members"] = pilot.app.export_screenshot(title="scapy-chitchat watch")
        await pilot.press("j", "j", "j", "enter")
        await until(pilot, lambda: len(table(pilot, "keys").shown) > 0)
        table(pilot, "keys").move(7)
        await until(pilot, lambda: len(table(pilot, "propagation").shown) > 9)
        made["watch-keys"] = pilot.app.export_screenshot(title="scapy-chitchat watch")
        await pilot.press("escape", "l")
        await until(pilot, lambda: len(table(pilot, "peers").shown) > 9)
        table(pilot, "peers").move(3)
        await pilot.press("enter")
        await until(pilot, lambda: len(table(pilot, "messages").shown) > 9)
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
