# SPDX-License-Identifier: GPL-2.0-or-later
"""Takes the manual's screenshot of ``diagnose``, and saves it as docs/pictures/diagnose.svg.

    python -m tools.diagnose_picture

Run this whenever the command's output changes. A test fails if the text in the picture is out of date.
"""

import io

from rich.console import Console
from rich.text import Text

from tests.support import ROOT
from tests.support.captures import STORY_PCAP
from tests.support.processes import run_on_terminal

PICTURE = ROOT / "docs" / "pictures" / "diagnose.svg"
COMMAND = ("diagnose", STORY_PCAP.relative_to(ROOT))
COLUMNS = 100


def take_screenshot() -> str:
    """Run the command in a terminal, and return an SVG image of the command line and its colored output."""
    console = Console(record=True, width=COLUMNS, file=io.StringIO(), color_system="truecolor", force_terminal=True)
    arguments = " ".join(map(str, COMMAND))
    console.print(Text(f"$ scapy-chitchat {arguments}", "bold"))
    output = run_on_terminal(COLUMNS, *COMMAND).replace("\r", "").rstrip()
    console.print(Text.from_ansi(output))
    return console.export_svg(title="scapy-chitchat diagnose", unique_id="diagnose")


def main() -> None:
    PICTURE.write_text(take_screenshot())
    print(PICTURE)


if __name__ == "__main__":
    main()
