# SPDX-License-Identifier: GPL-2.0-or-later
"""The picture of ``diagnose`` in docs/pictures: what a terminal shows of the story's capture, as SVG.

    python -m tools.diagnose_picture

A test runs the command again, and compares its answer with the text in the picture.
"""

from __future__ import annotations

import io

from rich.console import Console
from rich.text import Text

from tests.support import ROOT
from tests.support.captures import STORY_PCAP
from tests.support.processes import run_on_terminal

PICTURE = ROOT / "docs" / "pictures" / "diagnose.svg"
COMMAND = ("diagnose", STORY_PCAP.relative_to(ROOT))
WIDTH = 100


def picture() -> str:
    """Return the picture, made anew."""
    out = Console(record=True, width=WIDTH, file=io.StringIO(), color_system="truecolor", force_terminal=True)
    words = " ".join(map(str, COMMAND))
    out.print(Text(f"$ scapy-chitchat {words}", "bold"))
    out.print(Text.from_ansi(run_on_terminal(WIDTH, *COMMAND).replace("\r", "").rstrip()))
    return out.export_svg(title="scapy-chitchat diagnose", unique_id="diagnose")


def main() -> None:
    """Write the picture."""
    PICTURE.write_text(picture())
    print(PICTURE)


if __name__ == "__main__":
    main()
